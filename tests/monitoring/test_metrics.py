"""Metrics have the documented names and labels, correct values, and bounded label cardinality."""

import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.model.entities import Target
from simian_army.core.util.values import replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.monitoring.coverage_counts import CoverageCounts
from simian_army.monitoring.health import AgentStatus
from simian_army.monitoring.metrics import Metrics
from simian_army.monitoring.open_faults import MAX_OPEN, SHOWN_AFTER, FaultLabels, OpenFaultCounts
from simian_army.results.explain.outcomes import revise
from simian_army.testing.fakes import FakeClock

DOCS = Path(__file__).parents[2] / "docs" / "reference/metrics-and-events.md"
DOCUMENTED = re.compile(r"^\| `(simian_\w+)` \| (\w+) \| (.*?) ?\| ", re.MULTILINE)
NOW = datetime(2026, 11, 23, 12, 0, tzinfo=UTC)
LEADER = AgentStatus(lambda: 12.5, lambda: 0.4, lambda: False, lambda: {"pods": NOW})


def event(phase: Phase, second: float = 0.0, target: str = "uid-1", **data: Any) -> AuditEvent:
    at = NOW + timedelta(seconds=second)
    return AuditEvent(at, "run-1", phase, "ann@host", "pods", target, dry_run=False, data=data)


def metrics_after(*events: AuditEvent, status: AgentStatus = LEADER) -> Metrics:
    metrics = Metrics("shop-eu", "1.2.3", agent_status=status)
    for one in events:
        metrics.handle(one)
    return metrics


VERDICTS = [{"guard": "budget", "allowed": False}, {"guard": "halt", "allowed": True}]
SOME_FAULTS = (
    event(Phase.FIRED, target="", spared=[{"guard": "opt-in", "reason": "no", "count": 7}]),
    event(Phase.INTENDED, 0, kind="node-cordon"),
    event(Phase.INJECTED, 0.2, kind="node-cordon"),
    event(Phase.REVERTED, 60.2, kind="node-cordon", took=2.0),
    event(Phase.CLOSED, 9, kind="pod-evict", recovered=8.5),
    event(Phase.DENIED, target="", drawn=[{"name": "pod shop/web-1", "verdicts": VERDICTS}]),
    event(Phase.JUDGED, 10, kind="pod-evict", outcome="clean", recovered=8.5),
)


def intent(
    name: str, group: str = "", *reached: str, scope: str = "", kind: str = "pod-evict", uid: str = "uid-1"
) -> AuditEvent:
    """Return the event before a fault on the target with this name, which has other groups in reach."""
    scope = scope or name.partition(" ")[2].rpartition("/")[0]
    about = {"target": {"name": name}, "kind": kind, "scope": scope, "group": group, "reached": list(reached)}
    return replace(event(Phase.INTENDED, target=uid), data=about)


def finding(name: str, run: str = "run-1", **data: Any) -> AuditEvent:
    """Return the event of a missing readiness probe in the namespace ``shop``."""
    about = {"name": f"deployment shop/{name}"}
    data = {"target": about, "rule": "readiness-probe", "severity": "error", "state": "fix", **data}
    return replace(event(Phase.FOUND, 0, f"uid-{name}"), run=run, data=data)


def value(metrics: Metrics, name: str, **labels: str) -> float | None:
    families = text_string_to_metric_families(metrics.reply().body.decode())
    samples = {(s.name, *sorted(s.labels.items())): s.value for family in families for s in family.samples}
    return samples.get((name, *sorted(labels.items())))


def test_the_documentation_has_exactly_these_metrics_with_their_labels() -> None:
    metrics = metrics_after(*SOME_FAULTS, event(Phase.INTENDED, kind="node-cordon"), finding("web"))
    metrics.handle(event(Phase.JUDGED, target="uid-2", outcome="bad", group="shop/Deployment/web"))
    metrics.count_notice("sent")
    metrics.coverage = lambda: CoverageCounts({"passed": 1}, {"shop": 0}, {"shop": 1})
    shown: dict[str, tuple[str, set[str]]] = {}
    for family in text_string_to_metric_families(metrics.reply().body.decode()):
        name = f"{family.name}_total" if family.type == "counter" else family.name
        assert family.samples, f"{name} has no sample, so its labels cannot be compared"
        shown[name] = (family.type, {label for sample in family.samples for label in sample.labels} - {"le"})
    rows = DOCUMENTED.findall(DOCS.read_text())
    assert shown == {name: (kind, set(re.findall(r"`(\w+)`", labels))) for name, kind, labels in rows}


def test_events_and_denials_are_counted_and_steps_are_timed() -> None:
    metrics = metrics_after(*SOME_FAULTS)
    assert value(metrics, "simian_events_total", phase="injected", monkey="pods", fault="node-cordon") == 1
    assert value(metrics, "simian_events_total", phase="fired", monkey="pods", fault="none") == 1
    denials = {guard: value(metrics, "simian_denials_total", guard=guard) for guard in ("opt-in", "budget", "halt")}
    assert denials == {"opt-in": 7, "budget": 1, "halt": None}
    steps = {"injection": 0.2, "hold": 58.0, "revert": 2.0, "recovery": 8.5}
    assert {step: value(metrics, f"simian_{step}_seconds_sum") for step in steps} == steps


def test_findings_are_those_of_the_latest_run_that_saw_all_targets() -> None:
    metrics = metrics_after(event(Phase.FIRED), finding("web"), finding("cart"), finding("till", state="proved"))

    def found() -> float | None:
        return value(metrics, "simian_findings", namespace="shop", rule="readiness-probe", severity="error")

    assert found() == 2
    for later in (replace(event(Phase.FIRED, single=True), run="run-2"), finding("web", "run-2")):
        metrics.handle(later)
    assert found() == 2
    for later in (replace(event(Phase.FIRED), run="run-3"), finding("web", "run-3")):
        metrics.handle(later)
    assert found() == 1
    assert "uid-" not in metrics.reply().body.decode()


@pytest.mark.parametrize(
    ("platform", "kind", "scope", "name", "label"),
    [
        ("aws", "service", "123456789012/eu-north-1", "shop/web", "123456789012/eu-north-1"),
        ("aws", "task", "123456789012/eu-north-1", "shop/web/0f3a", "123456789012/eu-north-1"),
        ("aws", "asg", "123456789012/eu-north-1", "web", "123456789012/eu-north-1"),
        ("aws", "asg", "123456789012/eu-north-1", "shop/web", "123456789012/eu-north-1/shop"),  # as released
        ("kubernetes", "service", "shop", "web", "shop"),
        ("kubernetes", "node", "", "node-a", "none"),
    ],
)
def test_findings_are_counted_by_scope(platform: str, kind: str, scope: str, name: str, label: str) -> None:
    target = Target(platform, kind, "uid-1", name, scope, "", None, {})
    about = EventFactory(FakeClock(), "ann@host").create(Phase.FOUND, target=target).data
    metrics = metrics_after(event(Phase.FIRED), finding(name, **about))
    assert value(metrics, "simian_findings", namespace=label, rule="readiness-probe", severity="error") == 1


def test_the_state_of_the_agent_is_read_for_each_request() -> None:
    seconds_left = [12.5]
    status = replace(LEADER, lease_left=lambda: seconds_left[0], heartbeat_age=lambda: None, is_halted=lambda: True)
    metrics = metrics_after(status=replace(status, ledger_trouble=lambda: "away"))
    assert value(metrics, "simian_leader") == 1
    seconds_left[0] = 0.0
    assert value(metrics, "simian_leader") == 0
    assert value(metrics, "simian_halted") == 1
    assert value(metrics, "simian_ledger_reachable") == 0
    assert value(metrics, "simian_heartbeat_age_seconds") is None


def test_no_label_names_a_member_or_grows_without_end() -> None:
    faults = [intent(f"pod shop/web-{n}", "shop/Deployment/web", kind=f"kind-{n}", uid=f"uid-{n}") for n in range(1000)]
    metrics = metrics_after(*faults)
    text = metrics.reply().body.decode()
    assert "uid-" not in text and "web-" not in text
    assert len(set(re.findall(r'fault="([^"]+)"', text))) == 101
    assert value(metrics, "simian_open_faults", fault="other", namespace="shop", workload="web") == 900


def test_counters_begin_with_0_for_all_that_may_be_counted() -> None:
    metrics = Metrics("shop-eu", "1.2.3")
    metrics.begin({"pods": ["pod-evict"], "rules": []}, ["budget"])
    stuck = {"phase": "stuck", "monkey": "pods", "fault": "pod-evict"}
    for name, labels in (
        ("notices", {"result": "failed"}),
        ("outcomes", {"outcome": "bad"}),
        ("denials", {"guard": "budget"}),
        ("events", stuck),
        ("events", {"phase": "found", "monkey": "rules", "fault": "none"}),
        ("events", {"phase": "halted", "monkey": "none", "fault": "none"}),
    ):
        assert value(metrics, f"simian_{name}_total", **labels) == 0, name


def with_later_harm(judged: AuditEvent) -> AuditEvent:
    factory = EventFactory(FakeClock(), "ann@host")
    return revise(factory, judged, "later", lambda known: replace(known, later_harm="the error rate rose"))


@pytest.mark.parametrize(
    ("first", "counted", "revisions"),
    [
        ({"outcome": "clean"}, "clean", 1),
        ({"outcome": "bad"}, "bad", 0),
        ({"outcome": "clean", "awaits_probes": True}, "bad", 0),
    ],
)
def test_a_revised_outcome_counts_once(first: dict[str, Any], counted: str, revisions: int) -> None:
    judged = event(Phase.JUDGED, group="shop/Deployment/web", **first)
    metrics = metrics_after(judged, with_later_harm(judged))
    counts = {outcome: value(metrics, "simian_outcomes_total", outcome=outcome) for outcome in ("clean", "bad")}
    assert counts == {"clean": 0, "bad": 0, counted: 1}
    assert value(metrics, "simian_revised_outcomes_total", outcome="bad") == revisions
    assert value(metrics, "simian_stopped_lines") == 1


@pytest.mark.parametrize(
    ("group", "target", "labels"),
    [
        ("shop/Deployment/web", "pod shop/web-1", ("shop", "deployment", "web")),
        ("", "pod shop/lone", ("shop", "pod", "lone")),
        ("", "node worker-1", ("", "node", "worker-1")),
        ("123/eu-west-1/AutoScalingGroup/web a/b", "instance i-1", ("123/eu-west-1", "asg", "web a/b")),
    ],
)
def test_whatever_awaits_an_analysis_is_labelled_for_routing(group: str, target: str, labels: tuple[str, ...]) -> None:
    about = {"name": target, "owners": ["team_b", "team_a"]}
    counts = OpenFaultCounts()
    counts.handle(replace(event(Phase.JUDGED), data={"outcome": "bad", "group": group, "target": about}))
    assert counts.awaiting_analysis() == [(*labels, "team_a,team_b")]


def test_a_group_with_a_bad_outcome_is_stopped_until_it_is_analysed() -> None:
    bad = {"kind": "pod-evict", "outcome": "bad", "group": "shop/Deployment/web"}
    metrics = metrics_after(*(event(Phase.JUDGED, 10, target, **bad) for target in ("uid-2", "uid-3")))
    assert value(metrics, "simian_outcomes_total", outcome="bad") == 2
    assert value(metrics, "simian_stopped_lines") == 1
    metrics.handle(event(Phase.ANALYSED, 20, target=""))
    assert value(metrics, "simian_stopped_lines") == 0


# Open and stuck faults are counted from events, and corrected from the ledger

STUCK = Attempt(
    "run-1",
    "nodes",
    "node-cordon",
    "uid-1",
    "",
    "",
    NOW,
    Phase.STUCK,
    open=True,
    name="node n1",
    groups=("shop/Deployment/web",),
)
NODE = FaultLabels("node-cordon", "", "n1")


def test_a_fault_is_open_from_its_intent_to_its_end_and_each_step_is_timed() -> None:
    counts = OpenFaultCounts()
    intended = intent("node n1", kind="node-cordon")
    counts.handle(replace(intended, dry_run=True))
    assert counts.by_target() == {}, "a dry run opens nothing"
    counts.handle(intended)
    assert counts.by_target() == {NODE: 1}
    assert counts.handle(event(Phase.INJECTED, 2)) == {"injection": 2.0}
    counts.correct([replace(STUCK, phase=Phase.INJECTED)])
    assert counts.handle(event(Phase.REVERTED, 1, took=0.5)) == {"revert": 0.5, "hold": 0.0}, "no time is negative"
    assert counts.by_target() == {}


def test_a_stuck_fault_is_stuck_until_it_ends_and_the_ledger_corrects_the_counts() -> None:
    counts = OpenFaultCounts()
    for phase in (Phase.INTENDED, Phase.STUCK, Phase.ADOPTED):
        counts.handle(event(phase, target="uid-2"))
    assert counts.stuck() == 1
    counts.handle(event(Phase.CLOSED, target="uid-2"))
    assert counts.stuck() == 0
    counts.correct([STUCK, replace(STUCK, target="uid-3", open=False)])
    assert (counts.by_target(), counts.stuck()) == ({NODE: 1}, 1)
    assert counts.handle(event(Phase.REVERTED, 12)) == {}, "an earlier process injected it: its time is unknown"
    for number in range(MAX_OPEN + 5):
        counts.handle(event(Phase.INTENDED, target=f"uid-{number}"))
    assert counts.by_target().total() == MAX_OPEN


@pytest.mark.parametrize(
    ("intended", "affected"),
    [
        (intent("pod shop/web-1", "shop/Deployment/web"), [("shop", "web")]),
        (intent("pod shop/alone"), [("shop", "alone")]),
        (intent("node n1", "", "shop/Deployment/web", "till/Job/sum"), [("", "n1"), ("shop", "web"), ("till", "sum")]),
        (intent("instance 12/eu-west-1/i-7", "12/eu-west-1/AutoScalingGroup/a/b"), [("12/eu-west-1", "a/b")]),
        (
            intent("instance 12/eu-west-1/i-7", "", "12/eu-west-1/Tag/x"),
            [("12/eu-west-1", "i-7"), ("12/eu-west-1", "x")],
        ),
        (intent("proxy toxi:8474/a/b", scope="toxi:8474"), [("toxi:8474", "a/b")]),
    ],
)
def test_a_fault_has_namespace_and_workload_of_its_target_and_of_others_that_it_affects(
    intended: AuditEvent, affected: list[tuple[str, str]], tmp_path: Path
) -> None:
    counts = OpenFaultCounts(FakeClock())
    labels = [FaultLabels("pod-evict", *pair) for pair in affected]
    counts.handle(intended)
    assert counts.by_target() == {labels[0]: 1}, "the sum is the number of faults"
    assert counts.affected() == set(labels)
    with SqlLedger.open(f"sqlite:///{tmp_path / 'ledger.db'}", b"k" * 32) as ledger:
        ledger.append(intended)
        counts.correct(ledger.attempts(NOW))
    assert (counts.by_target(), counts.affected()) == ({labels[0]: 1}, set(labels)), "the ledger says the same"


def test_a_workload_is_affected_until_every_prometheus_has_seen_it() -> None:
    clock = FakeClock()
    counts = OpenFaultCounts(clock)
    counts.handle(intent("pod shop/web-1", "shop/Deployment/web"))
    counts.handle(event(Phase.CLOSED))
    assert counts.by_target() == {}
    clock.advance(SHOWN_AFTER - 1)
    assert counts.affected() == {("pod-evict", "shop", "web")}
    clock.advance(1)
    assert counts.affected() == set()
    counts.correct([STUCK])
    counts.correct([])
    assert counts.affected() == {NODE, ("node-cordon", "shop", "web")}, "another process has reverted it"
