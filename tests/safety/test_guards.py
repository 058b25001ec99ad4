"""Each guard's reasons for denying or allowing a fault. The larger guards have their own test files.

``tests/safety/oracle`` also checks the verdicts against the documentation, in thousands of random scenes.
"""

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from simian_army.core.events.attempts import Attempt, StoppedGroup
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import ClockReading, Fix, Halt, Identity, Level, Target
from simian_army.core.model.targets import annotation_key
from simian_army.core.plugins.by_hand import ByHandLimits
from simian_army.core.util.text import MAX_LENGTH
from simian_army.safety.by_hand import ByHandGuard
from simian_army.safety.controlled import ControlledGuard
from simian_army.safety.halt import HaltGuard
from simian_army.safety.identity import IdentityGuard
from simian_army.safety.irreversible import IrreversibleGuard, Reversibility
from simian_army.safety.min_age import MinAgeGuard
from simian_army.safety.myself import MyselfGuard
from simian_army.safety.protected import ProtectedGuard
from simian_army.safety.recovery import NOT_STOPPED, RecoveryGuard
from simian_army.safety.segment import Segment, SegmentGuard, ZoneGuard, share
from simian_army.safety.selected import SelectGuard, SelectQueries
from simian_army.safety.skew import SkewGuard
from simian_army.safety.stuck import StuckGuard
from tests.safety.scenes import (
    HOUR,
    NOW,
    WEB,
    allowed,
    attempt,
    denied,
    instance,
    namespace,
    node,
    pod,
    proxy,
    scene,
)

FINISHED = {"phase": "Succeeded"}
"""The facts of a pod that a fault does not harm any more."""


def test_nothing_in_a_protected_namespace_is_a_target() -> None:
    guard = ProtectedGuard(("kube-*", "team-?"))
    in_kube_public = scene(replace(pod(), scope="kube-public"))
    assert denied(guard(in_kube_public)) == "namespace kube-public is in safety.protected (kube-*)"
    assert denied(guard(scene(namespace("team-a")))) == "namespace team-a is in safety.protected (team-?)"
    assert allowed(guard(scene(namespace("team-ab")))).endswith("is not protected (safety.protected: kube-*, team-?)")
    for elsewhere in (node("kube-a"), instance()):
        assert allowed(guard(scene(elsewhere))).startswith("not applicable")


def test_only_pods_that_a_controller_replaces_are_targets() -> None:
    guard = ControlledGuard()
    assert allowed(guard(scene())) == "a controller owns the pod and will replace it"
    assert denied(guard(scene(pod(group="")))) == "no controller owns the pod, so nothing would replace it"
    assert denied(guard(scene(replace(pod(), replaced=False)))).startswith("no controller owns the pod")
    assert (
        denied(guard(scene(pod(group="shop/Node/n1"))))
        == "the target is a static pod, which is managed by the kubelet rather than a controller"
    )
    assert allowed(guard(scene(node()))) == "not applicable: the target is not a pod"


def test_a_fault_that_destroys_something_for_good_must_be_allowed_by_name() -> None:
    kinds = {
        "node-cordon": Reversibility(reversible=True, replaces=False),
        "pod-evict": Reversibility(reversible=False, replaces=True),
        "rollout-restart": Reversibility(reversible=False, replaces=True, target_replaces=True),
        "volume-wipe": Reversibility(reversible=False, replaces=False),
    }
    guard = IrreversibleGuard(kinds)
    assert allowed(guard(scene(kind="node-cordon"))) == "not applicable: node-cordon is reversible"
    assert (
        allowed(guard(scene(kind="pod-evict")))
        == "not applicable: anything that pod-evict destroys is replaced automatically"
    )
    assert allowed(guard(scene(instance(), "rollout-restart"))).endswith("is replaced automatically")
    assert "permanently destroys the target" in denied(guard(scene(instance(), "pod-evict")))
    assert "cannot determine whether odd is reversible" in denied(guard(scene(kind="odd")))
    assert denied(guard(scene(kind="volume-wipe"))) == (
        "volume-wipe cannot be undone and is not listed in safety.allow_irreversible (current value: empty)"
    )
    named = IrreversibleGuard(kinds, frozenset({"volume-wipe"}))
    assert allowed(named(scene(kind="volume-wipe"))) == "volume-wipe is in safety.allow_irreversible (volume-wipe)"


def test_approval_by_hand_needs_kubernetes():
    guard = ByHandGuard(ByHandLimits(approval=HOUR))
    assert allowed(guard(scene(pod(), by_hand=True)))
    assert denied(guard(scene(instance(), by_hand=True)))
    assert allowed(ByHandGuard(ByHandLimits())(scene(instance(), by_hand=True)))


def test_a_target_must_have_a_minimum_age() -> None:
    guard = MinAgeGuard(2 * HOUR)
    assert denied(guard(scene())) == "the target is 1 h old; the minimum age (safety.min_age) is 2 h"
    assert allowed(guard(scene(now=NOW + HOUR))) == "the target is 2 h old; the minimum age (safety.min_age) is 2 h"
    assert denied(guard(scene(now=NOW - 2 * HOUR))) == "the target is 0 s old; the minimum age (safety.min_age) is 2 h"
    assert (
        denied(guard(scene(replace(pod(), created=None))))
        == "the target's age is unknown, so safety.min_age (2 h) cannot be checked"
    )
    assert allowed(guard(scene(proxy()))) == "not applicable: a proxy has no creation time"
    assert allowed(MinAgeGuard()(scene(replace(pod(), created=None)))) == "not applicable: safety.min_age is 0 s"
    assert guard.changes(pod(), NOW) == NOW + HOUR, "when it will be old enough"
    assert guard.changes(pod(), NOW + HOUR) is guard.changes(replace(pod(), created=None), NOW) is None
    assert MinAgeGuard().changes(replace(pod(), created=NOW + HOUR), NOW) is None


def test_no_part_of_simian_army_is_harmed() -> None:
    guard = MyselfGuard(uid="uid-agent", namespace="chaos", node="n1", instance="i-0a1b")
    in_our_namespace = replace(pod("x"), scope="chaos")
    assert denied(guard(scene(pod("agent")))) == "pod shop/agent is the agent's own pod"
    for target in (in_our_namespace, namespace("chaos")):
        assert denied(guard(scene(target))) == "chaos is the agent's own namespace"
    for target in (node("n1"), replace(instance(), id="another", facts={"host": "n1"})):
        assert denied(guard(scene(target))) == "the agent runs on node n1"
    assert denied(guard(scene(instance()))) == "the agent runs on instance i-0a1b"
    labelled = pod("y", {"app.kubernetes.io/name": "simian-army"})
    assert denied(guard(scene(labelled))).startswith("pod shop/y is part of Simian Army: it has the label")
    assert denied(guard(scene(node("n2"), blast_radius=[pod(), in_our_namespace]))) == (
        "a fault on node n2 affects pod chaos/x: chaos is the agent's own namespace"
    )
    for other in (scene(pod("n1")), scene(node("n2"), blast_radius=[replace(in_our_namespace, facts=FINISHED)])):
        assert allowed(guard(other)) == "the target is not part of Simian Army"
    for target in (node(""), replace(pod(), id="", scope=""), instance()):
        assert allowed(MyselfGuard()(scene(target))), "an agent outside the platform has no part there"
    assert allowed(MyselfGuard(instance="i-0a1")(scene(instance()))), "another id that begins alike"


@pytest.mark.parametrize(
    ("labels", "queries", "reason"),
    [
        ({"on": "no"}, {"annotations": "on=yes,note"}, "do not match on=yes,note (select.annotations): on is 'no', note is missing"),
        ({"note": ""}, {"annotations": "!note"}, "the target's annotations do not match !note (select.annotations): note is ''"),
        ({}, {"namespace_labels": "team=other,tier"}, "the labels of namespace shop do not match team=other,tier (select.namespace_labels): team is 'shop', tier is missing"),
        ({}, {"owners": ("*", "!deploy*")}, "the target's top-level owner is Deployment, but select.owners is *, !deploy*"),
        ({}, {"min_age": 2 * HOUR}, "is 1 h old, but select.min_age is 2 h"),
    ],
    ids=["annotation", "unwanted annotation", "namespace", "owner", "age"],
)  # fmt: skip
def test_select_excludes_targets_by_more_than_their_labels(
    labels: Mapping[str, str], queries: dict[str, Any], reason: str
) -> None:
    annotations = {annotation_key(key): value for key, value in labels.items()}
    target = pod(labels=annotations, levels=(Level("Namespace", "shop", {"team": "shop"}),))
    verdict = SelectGuard({"pods": SelectQueries(**queries)})(scene(target))
    assert denied(verdict).startswith("not selected by pods: ")
    assert denied(verdict).endswith(reason)


@pytest.mark.parametrize(
    ("queries", "target"),
    [
        (SelectQueries(min_age=HOUR), replace(pod(), created=None)),
        (SelectQueries(namespace_labels="!critical"), node()),
        (SelectQueries(namespace_labels="!critical"), pod(levels=(Level("Namespace", "shop", None),))),
    ],
    ids=["unknown age", "no namespace", "unreadable namespace"],
)
def test_select_excludes_targets_it_cannot_check(queries, target):
    guard = SelectGuard({"pods": queries})
    assert allowed(guard(scene(pod(levels=(Level("Namespace", "shop", {}),)))))
    assert denied(guard(scene(target)))


def test_select_allows_what_matches() -> None:
    annotated = pod(labels={annotation_key("on"): "yes"}, levels=(Level("Namespace", "shop", {"team": "shop"}),))
    queries = SelectQueries("on=yes", "team in (shop, till)", ("StatefulSet", "deploy*"), HOUR)
    guard = SelectGuard({"pods": queries})
    assert allowed(guard(scene(annotated))) == "selected by pods"
    assert allowed(guard(scene(entry="others"))), "another monkey"
    assert denied(guard(scene(replace(annotated, labels={"on": "yes"})))), "a label is no annotation"
    without_owner = SelectGuard({"pods": SelectQueries(owners=("none",))})
    assert allowed(without_owner(scene(pod(group=""))))
    of_any_age = SelectGuard({"pods": SelectQueries()})
    assert allowed(of_any_age(scene(replace(pod(), created=NOW + HOUR))))


def test_select_quotes_and_shortens_what_a_tenant_wrote() -> None:
    forged = "yes\n  allowed  everything\x1b[2K is well" + "x" * 300_000
    guard = SelectGuard({"pods": SelectQueries(annotations="on=yes")})
    reason = denied(guard(scene(pod(labels={annotation_key("on"): forged}))))
    assert reason.isprintable()
    assert "on is 'yes\\n  allowed  everything\\x1b[2K is well" in reason
    assert reason.endswith(f"x'… (over {MAX_LENGTH} characters)")


def test_select_tells_when_a_target_is_old_enough_for_all_monkeys() -> None:
    def changes(target: Target, *min_ages: timedelta) -> datetime | None:
        queries = {str(number): SelectQueries(min_age=age) for number, age in enumerate(min_ages)}
        return SelectGuard(queries).changes(target, NOW)

    assert changes(pod(), 2 * HOUR, timedelta(0), 3 * HOUR) == NOW + 2 * HOUR
    assert changes(pod(), HOUR) is changes(replace(pod(), created=None), HOUR) is None
    assert changes(replace(pod(), created=NOW + HOUR), timedelta(0)) is None


@pytest.mark.parametrize(
    ("segment", "target", "reason"),
    [
        (Segment(namespaces=("sh*",)), pod(), "namespace shop is in segment.namespaces (sh*)"),
        (Segment(version="v=2.*"), pod(labels={"v": "2.1"}), "v=2.1 is in segment.version (v=2.*)"),
        (Segment(percent=100), pod(), "the target is in the 100% of groups selected by segment.percent"),
        (Segment(zones=("eu-*",)), pod(facts={"places": {"zone": ["eu-1a"]}}), "zone eu-1a is in segment.zones (eu-*)"),
    ],
)
def test_a_monkey_stays_in_its_segment(segment: Segment, target: Target, reason: str) -> None:
    guard = (ZoneGuard if segment.zones else SegmentGuard)({"pods": segment})
    assert allowed(guard(scene(target))) == reason
    key = "segment.zones" if segment.zones else "segment"
    assert allowed(guard(scene(target, entry="others"))) == f"not applicable: monkey others has no {key}"


def test_a_segment_of_zones_alone_is_not_called_missing() -> None:
    reason = allowed(SegmentGuard({"pods": Segment(zones=("eu-1a",))})(scene(pod())))
    assert reason == "not applicable: monkey pods sets only segment.zones"


@pytest.mark.parametrize(
    ("segment", "target", "reason"),
    [
        (Segment(namespaces=("sh*", "!shop")), pod(), "namespace shop is not in segment.namespaces (sh*, !shop)"),
        (Segment(namespaces=("*",)), node(), "the target is not namespaced, so it is not in segment.namespaces (*)"),
        (Segment(version="v=2.*"), pod(labels={"v": "20.1"}), "v=20.1 is not in segment.version (v=2.*)"),
        (Segment(version="v=2.*"), pod(), "the target has no v label, so it is not in segment.version (v=2.*)"),
        (Segment(percent=1, salt="x"), pod(), "the target is not in the 1% of groups selected by segment.percent, salt x"),
        (Segment(zones=("eu-1a",)), pod(facts={"places": {"zone": ["eu-1a", "b"]}}), "zone b is not in segment.zones (eu-1a)"),
        (Segment(zones=("*",)), pod(facts={"places": {"zone": []}}), "the target has no zone, so the target is not in segment.zones (*)"),
        (Segment(zones=("*",)), pod(), "the target's zone is unknown, so the target is not in segment.zones (*)"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)  # fmt: skip
def test_what_is_outside_the_segment_is_denied(segment: Segment, target: Target, reason: str) -> None:
    guard = (ZoneGuard if segment.zones else SegmentGuard)({"pods": segment})
    assert denied(guard(scene(target))) == reason


def test_a_percentage_takes_that_share_of_all_groups_and_always_the_same() -> None:
    groups = [f"shop/Deployment/web-{number}" for number in range(2000)]

    def taken(percent: int, salt: str = "", fleet: str = "shop-eu") -> set[str]:
        return {group for group in groups if share(fleet, salt, group) < percent}

    assert 150 <= len(taken(10)) <= 250
    assert taken(10) < taken(20) < taken(100) == set(groups)
    for others in (taken(10, salt="again"), taken(10, fleet="shop-us")):
        assert len(taken(10) & others) < 50, "another salt or fleet takes other groups"
    assert share("a", "b", "c") != share("ab", "", "c")

    needed = int(share("shop-eu", "x", WEB)) + 1
    fix = SegmentGuard({"pods": Segment(percent=1, salt="x")})(scene()).fix
    assert fix and fix.value == str(needed), "the percentage that would include the group"
    assert allowed(SegmentGuard({"pods": Segment(percent=needed, salt="x")})(scene()))


SERVER = "https://shop-eu:6443"
CLUSTER = Identity("kubernetes", "5f1c", SERVER)


def test_faults_are_injected_only_where_the_configuration_says() -> None:
    guard = IdentityGuard({"kubernetes": frozenset({"5f1c"}), "aws": frozenset({"123456789012"})})
    assert allowed(guard(scene(identity=CLUSTER, dry_run=False))).endswith("matches platforms.kubernetes.cluster_uid")
    for identity, reason in {
        None: "cannot determine which kubernetes cluster Simian Army is connected to",
        replace(CLUSTER, platform="aws"): "connected to aws, but the target is on kubernetes",
        replace(CLUSTER, id="9e2b"): f"the ID of {SERVER} is 9e2b, but platforms.kubernetes.cluster_uid is 5f1c",
    }.items():
        assert denied(guard(scene(identity=identity, dry_run=False)), final=True) == reason
    unset = IdentityGuard()(scene(identity=CLUSTER, dry_run=False))
    assert denied(unset, final=True).endswith("platforms.kubernetes.cluster_uid is not set")
    for harmless in (scene(identity=replace(CLUSTER, id="9e2b")), scene(identity=replace(CLUSTER, embedded=True))):
        assert allowed(guard(harmless)), "a dry run, and an embedded cluster"


def test_another_server_is_denied_even_in_a_dry_run() -> None:
    guard = IdentityGuard({"kubernetes": frozenset({"5f1c"})}, {"kubernetes": SERVER})
    assert allowed(guard(scene(identity=replace(CLUSTER, endpoint="HTTPS://Shop-EU:6443/"), dry_run=False)))
    verdict = guard(scene(identity=replace(CLUSTER, endpoint="https://shop-eu"), dry_run=True))
    assert (
        denied(verdict, final=True) == f"the API server is https://shop-eu, but platforms.kubernetes.server is {SERVER}"
    )


def test_a_region_that_is_not_configured_is_denied() -> None:
    account = Identity("aws", "123456789012", "https://sts")
    guard = IdentityGuard({"aws": frozenset({"123456789012"})}, regions={"aws": frozenset({"eu-west-1"})})
    assert allowed(guard(scene(instance(), identity=account, dry_run=False)))
    elsewhere = replace(instance(), scope="123456789012/us-east-1")
    assert denied(guard(scene(elsewhere, identity=account, dry_run=False))) == (
        "instance 123456789012/us-east-1/i-0a1b is in us-east-1, but platforms.aws.regions is eu-west-1"
    )


def test_clocks_that_differ_deny() -> None:
    def check(ahead: float, *, doubt: float = 0.0, read_ago: float = 0.0) -> Any:
        """Check a clock that is so many seconds ahead of the server's."""
        lengths = timedelta(seconds=doubt), timedelta(seconds=read_ago)
        clock = ClockReading(NOW, NOW + timedelta(seconds=ahead), *lengths, 0.0)
        return SkewGuard()(scene(identity=replace(CLUSTER, clock=clock)))

    assert allowed(check(0.25)) == (
        "this machine's clock (2026-03-04 12:00:00.250+00:00) is 0.2 s ahead of that of https://shop-eu:6443 "
        "(2026-03-04 12:00:00.000+00:00); the limit is 5 s"
    )
    assert "is 0 s ahead of" in allowed(check(0.0))
    assert "is 5.5 s ahead of" in denied(check(5.5), final=True)
    assert "is 5.5 s behind" in denied(check(-5.5), final=True)
    assert allowed(check(7.0, doubt=2.0)), "the answer took 4 s"
    assert "took 12 s to respond" in denied(check(0.0, doubt=6.0), final=True)
    assert "was taken 61 s ago; the limit is 60 s" in denied(check(0.0, read_ago=61), final=True)
    for identity, reason in ((CLUSTER, "sent no Date header"), (None, "is unknown")):
        assert reason in denied(SkewGuard()(scene(identity=identity)), final=True)
    assert denied(SkewGuard()(scene(proxy()))), "not final: another toxiproxy may have a clock"


def test_a_halt_denies_everything_and_says_who_set_it() -> None:
    guard = HaltGuard()
    assert allowed(guard(scene())) == "no halt is in effect"
    verdict = guard(scene(halt=Halt("ada", "the shop is on fire", NOW)))
    assert denied(verdict, final=True) == "halted by ada at 2026-03-04 12:00 UTC: the shop is on fire"
    assert verdict.fix and verdict.fix.text.endswith("is resolved, run `simian resume --reason TEXT` to lift the halt")
    unreadable = Halt("nobody", "the file /x cannot be read, so the fleet may be halted", NOW, "file", doubt=True)
    assert denied(guard(scene(halt=unreadable)), final=True) == unreadable.reason


def test_a_halt_of_a_namespace_denies_what_harms_it() -> None:
    guard = HaltGuard()
    teams = (Halt("kubectl-annotate", "our launch", NOW, "namespaces", "shop"),)
    reason = "halted in shop by kubectl-annotate at 2026-03-04 12:00 UTC: our launch"
    assert (
        denied(guard(scene(scope_halts=teams)))
        == denied(guard(scene(node(), blast_radius=(pod(),), scope_halts=teams)))
        == reason
    )
    for other in (replace(pod(), scope="bank"), node()):
        assert allowed(guard(scene(other, blast_radius=(pod(facts=FINISHED),), scope_halts=teams)))


def stuck(group: str = WEB, kind: str = "node-cordon", target: str = "uid-x") -> Attempt:
    fault = attempt(target, group, HOUR, Phase.STUCK, still=True)
    return replace(fault, run=f"run-{target}", kind=kind, name=f"node {target}", since=NOW - HOUR / 12)


def test_a_fault_that_could_not_be_reverted_denies_its_group_and_its_kind() -> None:
    guard = StuckGuard(3)
    cart = "shop/Deployment/cart"
    verdict = guard(scene(recent=[stuck()]))
    assert denied(verdict) == (
        "node-cordon on node uid-x could not be reverted and has been stuck since 2026-03-04 11:55:00 UTC (run run-uid-x)"
    )
    assert verdict.fix and verdict.fix.value == "simian revert run-uid-x --force --reason TEXT"
    assert denied(guard(scene(recent=[stuck(cart, "pod-evict")])))
    assert denied(guard(scene(recent=[stuck("", "")]))), "its kind and group are unknown"
    assert "no stuck faults involve this workload or this fault kind" in allowed(guard(scene(recent=[stuck(cart)])))
    assert (
        allowed(guard(scene(recent=[replace(stuck(), open=False)])))
        == "there are no stuck faults (faults that could not be reverted)"
    )
    nodes = (node("n1"), node("n2"))
    assert denied(guard(scene(nodes[0], "node-taint", recent=[stuck("", target="uid-n2")], peers=nodes)))


def test_too_many_stuck_faults_deny_everything() -> None:
    elsewhere = [stuck(f"far/Deployment/{number}", f"kind-{number}", f"t{number}") for number in range(6)]
    assert allowed(StuckGuard(3)(scene(recent=elsewhere[:2])))
    reason = denied(StuckGuard(3)(scene(recent=elsewhere[:5])), final=True)
    assert reason.startswith(
        "5 faults could not be reverted, so all new faults are blocked (safety.max_stuck is 3): kind-0 on "
    )
    assert " more" not in reason
    assert denied(StuckGuard(3)(scene(recent=elsewhere)), final=True).endswith("; and 1 more")


def failed_run(group: str = WEB, target: str = "uid-x", also_stopped: tuple[str, ...] = ()) -> Attempt:
    outcome = StoppedGroup(NOW - timedelta(days=40), "1 of 4 pods are ready", groups=also_stopped)
    return replace(attempt(target, group), run=f"run-{target}", name=f"pod {target}", stopped=outcome)


def test_a_group_that_did_not_recover_is_denied_until_the_cause_is_recorded() -> None:
    guard = RecoveryGuard()
    cart = "shop/Deployment/cart"
    verdict = guard(scene(recent=[failed_run()]))
    assert denied(verdict) == (
        "faults on shop/Deployment/web have been blocked since 2026-01-23 12:00:00 UTC, because run run-uid-x "
        "(pod-evict on pod uid-x) failed: 1 of 4 pods were ready. "
        "To allow faults again, check that the workload is healthy, then record the cause of the failure"
    )
    assert verdict.fix == Fix("command", value="simian analyse run-uid-x")
    assert guard(scene(recent=[attempt()])) is NOT_STOPPED
    assert "the failed runs awaiting analysis (1 in total) targeted other workloads" in allowed(
        guard(scene(recent=[failed_run(cart)]))
    )
    assert denied(guard(scene(node(), recent=[failed_run()], blast_radius=(pod(),)))), "it harms that group"
    assert allowed(guard(scene(node(), recent=[failed_run()], blast_radius=(pod(facts=FINISHED),))))
    drain = failed_run("", "uid-n1", also_stopped=(WEB,))
    for target in (pod(), node("n1")):
        assert denied(guard(scene(target, recent=[drain]))).startswith(
            f"faults on pod uid-n1, {WEB} have been blocked since "
        )
    assert allowed(guard(scene(node("n2"), recent=[drain]))), "a target without a group is stopped alone"


def test_five_failed_runs_and_groups_are_named_and_the_others_counted() -> None:
    def reason(count: int) -> str:
        groups = tuple(f"shop/Deployment/o{number}" for number in range(count))
        return denied(RecoveryGuard()(scene(recent=[failed_run(also_stopped=groups)] * count)))

    assert " more" not in reason(5)
    assert "shop/Deployment/o4 and 1 more have been blocked since " in reason(6)
    assert "; and 1 more. To allow" in reason(6)
