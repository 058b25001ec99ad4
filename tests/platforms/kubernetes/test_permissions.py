"""The agent, the watchdog and `simian leave` get only the permissions that their faults and namespaces need."""

from typing import Any, ClassVar

import pytest

from simian_army.core.plugins.discovery import installed
from simian_army.faults.kubernetes.container_kill import ContainerKill
from simian_army.faults.kubernetes.hogs import CpuHog
from simian_army.faults.kubernetes.node_cordon import NodeCordon
from simian_army.faults.kubernetes.node_drain import NodeDrain
from simian_army.faults.kubernetes.pod_evict import PodEvict
from simian_army.faults.kubernetes.scale_down import ScaleDown
from simian_army.faults.kubernetes.secret_fault.secret_fault import SecretFault
from simian_army.platforms.kubernetes.api.settings import ClusterSettings, OwnNames
from simian_army.platforms.kubernetes.rights.permissions import PROGRAMS, Grant, PermissionNeeds, permissions_for

OWN = OwnNames("shop-eu", "home", "home", "home", "home", "simian-army-halt", ("agent", "watchdog"))
KINDS: tuple[Any, ...] = tuple(
    plugin.make for plugin in installed("fault").values() if getattr(plugin.make, "platform", "") == "kubernetes"
)


def needs(*kinds: object, namespaces: tuple[str, ...] = ("shop",), **more: Any) -> PermissionNeeds:
    return PermissionNeeds(ClusterSettings(namespaces=namespaces, own=OWN, **more), kinds)


def verbs(grants: tuple[Grant, ...], resource: str, namespace: str) -> set[str]:
    """The verbs on a resource in a namespace; in the whole cluster for an empty one."""
    return {grant.verb for grant in grants if (grant.resource, grant.scope) == (resource, namespace)}


@pytest.mark.slow
def test_no_permission_is_a_wildcard_or_given_twice() -> None:
    for namespaces in (("*",), ("shop", "till"), ("!kube-*",)):
        everything = needs(*KINDS, namespaces=namespaces, floors=("pdb", "hpa"), webhooks=True, pressure=True)
        for who in PROGRAMS:
            grants = permissions_for(who, everything)
            assert len(grants) == len(set(grants))
            assert not [grant for grant in grants if "*" in "".join(grant)]
            in_whole_cluster = {grant[1:] for grant in grants if not grant.scope}
            assert not [grant for grant in grants if grant.scope and grant[1:] in in_whole_cluster]


@pytest.mark.slow
def test_only_the_faults_that_need_it_may_read_secrets_or_run_commands() -> None:
    for kind in KINDS:
        grants = permissions_for("agent", needs(kind, exec=True))
        runs_commands = ("create", "", "pods", "exec") in kind.permissions
        assert ("pods/exec" in {grant.resource for grant in grants}) is runs_commands
        assert bool(verbs(grants, "secrets", "shop")) is (kind is SecretFault)
        assert verbs(grants, "secrets", "") == set()
        assert verbs(grants, "secrets", "home") == {"get", "list", "create", "patch", "delete"}
    assert verbs(permissions_for("agent", needs(ContainerKill, exec=True)), "pods/exec", "shop") == {"get", "create"}
    for who in PROGRAMS:
        on, off = (set(permissions_for(who, needs(*KINDS, exec=enabled))) for enabled in (True, False))
        expected = {Grant("shop", "", "pods/exec", verb) for verb in ("get", "create")}
        expected.add(Grant("shop", "", "pods/ephemeralcontainers", "patch"))
        assert on - off == (expected if who == "agent" else set())
        assert off <= on


@pytest.mark.parametrize(
    ("kinds", "resource", "in_namespace", "in_cluster"),
    [
        ([PodEvict], "pods", {"get", "list", "watch"}, set()),
        ([PodEvict], "pods/eviction", {"create"}, set()),
        ([PodEvict, NodeCordon], "pods", {"get"}, {"list", "watch"}),
        ([NodeCordon], "namespaces", set(), {"get", "list", "watch"}),
        ([PodEvict, NodeCordon], "pods/eviction", {"create"}, set()),
        ([NodeDrain], "pods/eviction", set(), {"create"}),
        ([CpuHog], "pods", {"get", "create", "delete"}, {"list", "watch"}),
        ([NodeCordon], "poddisruptionbudgets", set(), set()),
        ([PodEvict, NodeCordon], "poddisruptionbudgets", {"list"}, set()),
        ([NodeDrain], "poddisruptionbudgets", set(), {"list"}),
    ],
)
def test_a_fault_on_a_node_reads_pods_everywhere_and_others_in_their_namespaces(
    kinds: list[object], resource: str, in_namespace: set[str], in_cluster: set[str]
) -> None:
    grants = permissions_for("agent", needs(*kinds, floors=("pdb",)))
    assert (verbs(grants, resource, "shop"), verbs(grants, resource, "")) == (in_namespace, in_cluster)


def test_what_a_guard_reads_may_be_listed_only_if_it_is_on() -> None:
    for on in (True, False):
        grants = permissions_for("agent", needs(PodEvict, floors=("pdb",) if on else ("hpa",), webhooks=on))
        listed = {"poddisruptionbudgets", "mutatingwebhookconfigurations"} & {grant.resource for grant in grants}
        assert len(listed) == (2 if on else 0)


def test_policy_reports_may_be_written_only_in_the_configured_namespaces_and_if_asked_for() -> None:
    for program, expected in {
        "agent": {"list", "create", "patch", "delete"},
        "leaver": {"list", "delete"},
        "watchdog": set(),
    }.items():
        for reports in (True, False):
            grants = permissions_for(program, needs(NodeCordon, reports=reports))
            for resource in ("policyreports", "reports"):
                assert verbs(grants, resource, "shop") == (expected if reports else set())
                assert verbs(grants, resource, "") == set()


def test_policy_reports_of_others_may_be_read_where_a_fault_may_harm_pods() -> None:
    for kind, place in ((PodEvict, "shop"), (NodeCordon, "")):
        grants = permissions_for("agent", needs(kind, policies=True))
        assert {grant.scope for grant in grants if grant.resource in ("policyreports", "reports")} == {place}


class UndeclaredRevert:
    """A reversible fault of a third party that does not say what its revert needs."""

    platform: ClassVar[str] = "kubernetes"
    reversible: ClassVar[bool] = True
    target_kind: ClassVar[str] = "pod"
    permissions: ClassVar[list[list[str]]] = [["get", "", "pods", ""], ["patch", "shop.example", "ovens", ""]]


def test_a_watchdog_may_do_what_reverts_need() -> None:
    grants = permissions_for("watchdog", needs(PodEvict, ScaleDown, NodeDrain))
    assert {grant.resource for grant in grants} == {
        "deployments",
        "statefulsets",
        "replicasets",
        "nodes",
        "secrets",
        "events",
    }
    own_secrets = tuple(Grant("home", "", "secrets", verb) for verb in ("get", "list", "create", "patch"))
    assert permissions_for("watchdog", needs(PodEvict)) == own_secrets
    assert verbs(permissions_for("watchdog", needs(UndeclaredRevert)), "ovens", "shop") == {"patch"}


def test_simian_leave_may_change_only_our_own_objects() -> None:
    grants = permissions_for("leaver", needs(PodEvict))
    for who, names in (("leaver", {"shop"}), ("agent", {"shop", "kube-system"})):
        found = permissions_for(who, needs(PodEvict))
        assert {grant.name for grant in found if grant.resource == "namespaces"} == names
    patched = {(grant.resource, grant.name) for grant in grants if grant.scope == "home" and grant.verb == "patch"}
    own = {("configmaps", "simian-army-halt"), ("deployments", "agent"), ("deployments", "watchdog")}
    assert patched == own
    assert Grant("home", "coordination.k8s.io", "leases", "delete", "simian-army-shop-eu") in grants
    outside = permissions_for("agent", PermissionNeeds(ClusterSettings(namespaces=("shop",)), (PodEvict,)))
    assert {grant.resource for grant in outside}.isdisjoint({"leases", "configmaps", "secrets"})
