"""A fault is denied if too few of a group's members would stay ready, or if the group is already degraded.

This file tests the denial reasons. ``tests/safety/oracle`` checks the verdicts against the documentation, with random counts.
"""

from typing import Any

import pytest

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase
from simian_army.core.fault_options import BLAST_RADIUS, NOBODY, TARGET
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Fault, Floor, Health, Level
from simian_army.core.util.amounts import Amount
from simian_army.core.util.values import replace
from simian_army.safety.quorum import QuorumGuard, SparedMembers
from tests.safety.scenes import HOUR, WEB, allowed, attempt, denied, instance, node, pod, scene

STOPS = {"pod-evict": TARGET, "instance-stop": TARGET, "node-drain": BLAST_RADIUS, "node-cordon": NOBODY}
GUARD = QuorumGuard(STOPS)
CART = "shop/Deployment/cart"


def health(ready: int = 3, wanted: int = 3, group: str = WEB, **more: Any) -> Health:
    """The pods web-1, web-2 ... are ready. The target of a scene is web-1."""
    up = frozenset(f"uid-{group.rpartition('/')[2]}-{number}" for number in range(1, ready + 1))
    return Health(ready >= wanted, ready, wanted, f"{ready} of {wanted} pods of {group} are ready", up=up, **more)


def evict(state: Health | None, *recent: Attempt, guard: QuorumGuard = GUARD) -> Decision:
    """Check an eviction of web-1."""
    return guard(scene(health=state, recent=recent))


def open_fault(name: str, kind: str = "pod-evict", phase: Phase = Phase.OBSERVED) -> Attempt:
    return replace(attempt(f"uid-{name}", WEB, HOUR, phase, still=True), kind=kind, name=f"pod shop/{name}")


@pytest.mark.parametrize(
    ("state", "recent", "reason"),
    [
        (health(2, 2), ["web-2"], "are ready, earlier faults are about to stop 1 of them, and 1 must stay"),
        (health(1, 1), [], "and the group has no other pod (safety.quorum.spare_lone)"),
        (health(4, 5), [], "and 1 is missing for reasons unrelated to fault injection (safety.quorum.whole)"),
        (health(3, 5), [], "and 2 are missing for reasons unrelated to fault injection (safety.quorum.whole)"),
        (
            health(moving="1 of 3 pods are new"),
            [],
            "the workload is not stable: 1 of 3 pods are new (safety.quorum.whole)",
        ),
        (health(floors=(Floor("PDB", 0, "PDB shop/web: 0 allowed"),)), [], "PDB shop/web: 0 allowed"),
        (health(floors=(Floor("PDB", None, "PDB: unknown"),)), [], "PDB: unknown"),
        (health(floors=(Floor("PDB", 1, "PDB: 1"),)), ["web-2"], "PDB: 1; earlier faults are about to stop 1"),
        (Health(None, 0, 0, "a Rollout has no known size"), [], "a Rollout has no known size"),
        (None, [], f"the state of {WEB} is unknown"),
    ],
)
def test_a_group_is_denied_with_the_rule_that_it_would_break(
    state: Health | None, recent: list[str], reason: str
) -> None:
    verdict = evict(state, *(open_fault(name) for name in recent))
    assert reason in denied(verdict)
    assert verdict.fix


def test_denial_names_the_setting_only_if_waiting_does_not_lift_it() -> None:
    shifted = replace(evict(health(shifted=frozenset({"uid-web-2"}))), setting=GUARD.setting)
    unknown_size = replace(evict(Health(None, 0, 0, "a Rollout has no known size")), setting=GUARD.setting)
    assert explain(shifted) == denied(shifted)
    assert GUARD.setting in explain(unknown_size)


def test_all_broken_rules_are_named() -> None:
    reason = denied(evict(health(1, 2, floors=(Floor("PDB", 0, "PDB shop/web: 0"),), moving="it rolls out")))
    for rule in ("1 must stay", "(safety.quorum.whole)", "it rolls out", "PDB shop/web: 0"):
        assert rule in reason


def test_a_group_with_enough_members_is_allowed() -> None:
    assert allowed(evict(health())) == f"3 of 3 pods of {WEB} are ready and 1 must stay ready"
    assert allowed(evict(health(2, 2), open_fault("web-1"))), "the target itself has a fault"
    assert allowed(evict(health(2, 2), open_fault("web-2", "node-cordon"))), "a fault that stops nothing"
    assert allowed(evict(health(2, 2), replace(open_fault("web-2"), open=False))), "a fault that is over"
    keep_2 = replace(GUARD, keep=Amount(2))
    assert allowed(evict(health(3, 4), open_fault("web-4"), guard=keep_2)), "a member that we stopped counts once"
    half = replace(GUARD, keep=Amount.parse("50%"), whole=False)
    assert allowed(evict(health(3, 4), guard=half))
    assert "2 must stay" in denied(evict(health(2, 3), guard=half)), "rounded up"


def test_a_group_that_cannot_be_counted_is_allowed_if_nothing_is_to_be_counted() -> None:
    uncountable = Health(None, 0, 0, "a Rollout has no known size")
    fix = evict(uncountable).fix
    assert fix and "simian rbac --owner" in fix.text, "no advice switches the guard off for others"
    assert allowed(evict(uncountable, guard=QuorumGuard(STOPS, Amount(0), spare_lone=False, whole=False)))


def test_what_a_fault_stops_decides_what_is_checked() -> None:
    assert (
        allowed(GUARD(scene(node(), "node-cordon")))
        == "not applicable: node-cordon does not reduce the number of ready replicas"
    )
    assert (
        allowed(GUARD(scene(instance(), "instance-stop")))
        == "not applicable: the target is not part of a group of replicas"
    )
    assert (
        denied(GUARD(scene(kind="odd")))
        == "cannot determine what the odd fault would make unavailable (its `unavailable` option is not set)"
    )
    by_effect = replace(GUARD, stops_by={"node-drain": lambda fault: NOBODY if fault.params else BLAST_RADIUS})
    assert denied(drain("web-1", guard=by_effect, group_health={}))
    assert allowed(drain("web-1", guard=by_effect, group_health={}, fault=Fault("node-drain", node(), {"effect": "x"})))


def test_leaders_and_the_first_pod_of_a_stateful_set_are_spared() -> None:
    guard = replace(GUARD, spared=SparedMembers.of("role in (leader)", ordinal_zero=True))
    leader = pod(labels={"role": "leader"})
    for seen in (
        scene(leader, health=health()),
        scene(instance({"role": "leader"}), "instance-stop"),
        scene(node(), "node-drain", blast_radius=[leader], group_health={WEB: health()}),
    ):
        assert "matches role in (leader) (spare.labels)" in denied(guard(seen))
    in_set = (Level("StatefulSet", "db", {}),)
    for name, index, is_first in (("db-0", "3", True), ("db-7", "0", True), ("db-10", "10", False)):
        labels = {"apps.kubernetes.io/pod-index": index}
        assert bool(guard.spared.why(pod(name, labels, in_set))) is is_first
        assert not guard.spared.why(pod(name, labels)), "it is in no StatefulSet"
    counted_from_1 = {WEB: health(4, 4, first=1)}
    assert "db-1 is the first pod of its StatefulSet" in denied(
        drain(guard=guard, blast_radius=[pod("db-1", levels=in_set)], group_health=counted_from_1)
    )


# Faults that stop several pods


def drain(*names: str, guard: QuorumGuard = GUARD, **more: Any) -> Decision:
    """Check a drain of a node with these pods. The Deployment web has 4 ready pods, cart has 1."""
    groups = {"web": WEB, "cart": CART}
    reach = [pod(name, group=groups[name.partition("-")[0]]) for name in names]
    states = {WEB: health(4, 4), CART: health(1, 1, CART)}
    return guard(scene(node(), "node-drain", **{"blast_radius": reach, "group_health": states, **more}))


def test_each_group_must_do_without_all_its_pods_on_a_node() -> None:
    assert (
        allowed(drain("web-1", "web-2", "web-3"))
        == "every affected workload (1 in total) would still have enough ready replicas"
    )
    assert "are ready, this fault stops 4, and 1 must stay" in denied(drain("web-1", "web-2", "web-3", "web-4"))
    assert f"1 of 1 pods of {CART} are ready, and the group has no other pod" in denied(drain("web-1", "cart-1"))
    reason = denied(drain("web-1", "web-2", "web-3", recent=(open_fault("web-4"),)))
    assert "this fault stops 3 and earlier faults are about to stop 1 of them, and 1 must stay" in reason
    room_for_one = health(4, 4, floors=(Floor("PDB", 1, "PDB: 1 allowed"),))
    assert (
        denied(drain("web-1", "web-2", group_health={WEB: room_for_one}))
        == "PDB: 1 allowed; this fault would stop 2 replicas at the same time"
    )
    stays = [pod(facts={"terminating": True}), pod(facts={"phase": "Failed"}), pod(group="")]
    assert allowed(drain(blast_radius=stays, group_health={})).startswith("every affected workload (0 in total)")


def test_if_only_some_pods_stop_the_worst_case_counts() -> None:
    """One of the pods on the node stops, and 3 must stay."""
    keep_3 = replace(GUARD, keep=Amount(3), whole=False)
    for earlier, is_allowed in (("web-1", False), ("web-3", False), ("cart-1", True)):
        verdict = drain("web-1", "web-2", most_unavailable=1, recent=(open_fault(earlier),), guard=keep_3)
        assert verdict.allowed is is_allowed, earlier
    three_ready = {WEB: health(3, 4)}
    assert allowed(drain("web-4", most_unavailable=1, group_health=three_ready, guard=keep_3)), "it is not ready"
    assert denied(drain("web-3", "web-4", most_unavailable=1, group_health=three_ready, guard=keep_3))


def test_groups_in_an_unknown_state_deny() -> None:
    assert denied(drain("web-1", group_health={})) == f"the state of {WEB} is unknown"
    for unknown in ({"group_health": None}, {"blast_radius": None}):
        assert denied(drain("web-1", **unknown)) == "the state of the affected workloads is unknown"
    beginning = replace(open_fault("n2", "node-drain", Phase.INTENDED), group="", name="node n2")
    for verdict in (drain("web-1", recent=(beginning,)), evict(health(), beginning)):
        assert denied(verdict) == "node-drain on node n2 is still being injected, so more replicas may go down"
    assert allowed(evict(health(), replace(beginning, phase=Phase.OBSERVED)))


def test_ten_reasons_are_named_and_the_others_counted() -> None:
    groups = [f"shop/Deployment/g{number:02}" for number in range(11)]

    def reason(count: int) -> str:
        reach = [pod(group, group=group) for group in groups[:count]]
        return denied(drain(blast_radius=reach, group_health={}))

    assert " more" not in reason(10)
    assert reason(11).endswith("; and 1 more")
