"""Write the events of a run or game day to a ledger, without running an agent."""

from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec

from simian_army.agent.game_day_steps import GameDayPlan, Step
from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.core.events.fault_events import fault_json, subjects_data
from simian_army.core.model.entities import Fault, Identity, Target
from simian_army.core.model.kubernetes.pods import PodChange, PodEvent, PodReport
from simian_army.core.model.tested_workloads import Subject
from simian_army.core.util.values import replace
from simian_army.features.gameday.log import GameDayLog
from simian_army.judge.model import Judgement, MetricResult
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.model import Report
from simian_army.report.runs import read_run
from simian_army.results.base.measurements import (
    Conclusion,
    Measurement,
    ProbeConclusion,
    Sample,
    SteadyStateResult,
    to_data,
)
from simian_army.testing.fakes import FakeClock

IMAGE = f"registry.example/shop/web:1.4@sha256:{'0123456789abcdef' * 4}"
CLUSTER = Identity("kubernetes", "5f1c0a52-93d1-4d43-8a52-0c9d5b0d7c11", "https://10.0.0.1:6443", name="prod")
NOON = datetime(2026, 3, 4, 12, tzinfo=UTC)


def game_days(ledger: SqlLedger) -> GameDayLog:
    return GameDayLog(ledger, EventFactory(FakeClock(NOON), "ann"))


class Recorder:
    """Writes what happens to one pod to the ledger, as an agent does."""

    def __init__(self, ledger: SqlLedger, pod: str = "web-1") -> None:
        self.ledger = ledger
        self.clock = FakeClock(NOON)
        self.pod = Target("kubernetes", "pod", "web-1", pod, "shop", "shop/Deployment/web", None, {})
        self.about = subjects_data([Subject(self.pod.group, {"web": IMAGE}, "4")], CLUSTER).data

    def record(self, run: str, phase: Phase, target: Target | None = None, **data: Any) -> None:
        event = EventFactory(self.clock, "ann@laptop").create(phase, Run(run, "pods", NOON, ""), target, **data)
        self.ledger.append(event)

    def fault(
        self,
        run: str,
        *,
        outcome: str,
        effect: Phase = Phase.OBSERVED,
        detail: str = "4 of 4 are ready",
        recovered: float | None = 3.5,
        seconds: int = 60,
        **judged: Any,
    ) -> None:
        """Record a fault that was to take a minute, and was reverted after so many seconds."""
        fault = Fault("pod-failure", self.pod, {}, {}, timedelta(minutes=1))
        self.record(run, Phase.FIRED, candidates=3, eligible=2, want=1, spared=[])
        intent = fault_json(fault, self.clock.now() + fault.hold)
        self.record(run, Phase.INTENDED, self.pod, **intent, recovery_limit=300, **self.about)
        self.record(run, effect, self.pod, detail="its image is gone")
        self.clock.advance(seconds)
        self.record(run, Phase.REVERTED, self.pod, detail="its image is back", kind=fault.kind, why="it is slow")
        self.record(
            run,
            Phase.JUDGED,
            self.pod,
            outcome=outcome,
            recovered=recovered,
            detail=detail,
            group=self.pod.group,
            **judged,
        )

    def steady_state(self, run: str, result: SteadyStateResult, *samples: Sample, **about: int) -> None:
        """Record what a probe measured during the fault."""
        probe = Measurement("health page shop", "during", samples, "at most 500 ms", high=500, unit="ms", detail="slow")
        conclusion = Conclusion(result, "slow", (ProbeConclusion(probe.probe, result, "slow"),))
        self.record(run, Phase.MEASURED, **to_data(probe), **about)
        self.record(run, Phase.CONCLUDED, **to_data(conclusion), **about)

    def report(self, run: str) -> Report:
        return read_run(self.ledger, list(self.ledger.query(run=run)), "shop")


def record_failed_run(recorder: Recorder, run: str) -> None:
    """Record a run with everything that a report can show: a slow page, a comparison, a cause, and spared targets."""
    recorder.fault(run, outcome="bad", detail="3 of 4 are ready", recovered=None)
    start = NOON.timestamp()
    end = recorder.clock.now().timestamp()
    slow = [Sample(start + second, 40.0 + 15 * second, fine=second < 31) for second in range(0, 60, 2)]
    recorder.steady_state(run, "broken", *slow, Sample(end - 1, None, fine=None))
    pods = Measurement("workload shop/web", "during", (Sample(start, 4.0, fine=True), Sample(end, 3.0, fine=True)))
    recorder.record(run, Phase.MEASURED, **to_data(pods))
    judge = msgspec.to_builtins(slow_latency(start))
    recorder.record(run, Phase.CONCLUDED, **to_data(Conclusion("broken", "latency got worse", judge=judge)))
    verdict = {"guard": "quorum", "allowed": False, "reason": "2 of 2 must stay"}
    denied = [{"name": "pod shop/cart-1", "id": "cart-1", "verdicts": [verdict], "changes": {"quorum": "add a pod"}}]
    recorder.record(run, Phase.DENIED, taken=1, drawn=denied, spared=[], reports=False)
    recorder.record(run, Phase.ANALYSED, whys=[{"why": "no room", "remedy": "add a node", "owner": "ann"}])


def record_eviction(recorder: Recorder, run: str) -> None:
    """Record a run without requests, in which a pod is evicted and replaced."""
    changes = ((0, PodChange.EVICTED, 1), (12, PodChange.TERMINATED, 1), (40, PodChange.REPLACEMENT_READY, 2))
    events = [PodEvent(NOON + timedelta(seconds=after), each, f"shop/web-{pod}", "") for after, each, pod in changes]
    recorder.fault(run, outcome="clean", pods=msgspec.to_builtins(PodReport(tuple(events))))


def record_findings(recorder: Recorder, run: str) -> None:
    """Record a conformity run with findings of every severity."""
    recorder.record(run, Phase.FIRED, candidates=3, eligible=3, want=3, spared=[], reports=True)
    for name, severity, rule in (
        ("ads", "info", "one-replica"),
        ("cart", "warning", "no-budget"),
        ("web", "info", "no-limits"),
        ("web", "warning", "one-zone"),
        ("web", "error", "no-probe"),
    ):
        target = Target("kubernetes", "deployment", name, name, "shop", f"shop/Deployment/{name}", None, {})
        remedy = f"kubectl --context prod --namespace shop edit deployment {name}"
        finding = {"rule": rule, "severity": severity, "detail": "users would notice the loss of a node"}
        recorder.record(run, Phase.FOUND, target, **finding, state="fix", remedy=remedy)


def record_weeks(recorder: Recorder) -> None:
    """Record three weeks of tests, in which web is fixed, cart keeps failing and ads never fails."""
    for week, outcomes in enumerate(
        (("bad", "bad", "clean"), ("clean", "bad", "clean"), ("clean", "bad", "inconclusive"))
    ):
        for name, outcome in zip(("web", "cart", "ads"), outcomes, strict=True):
            recorder.pod = replace(recorder.pod, group=f"shop/Deployment/{name}")
            recorder.about = subjects_data([Subject(recorder.pod.group, {name: IMAGE}, "4")], CLUSTER).data
            recorder.fault(f"{name}-{week}", outcome=outcome)
        recorder.clock.advance(7 * 86400)


def record_game_day(recorder: Recorder) -> str:
    """Record a game day with a failed step and one that was not started, and return its id."""
    log = GameDayLog(recorder.ledger, EventFactory(recorder.clock, "ann"))
    steps = (Step(name="A pod fails", monkey="pods"), Step(name="A node is lost", monkey="nodes"))
    day = log.start(GameDayPlan("The shop survives the loss of a node", "day.yaml", "digest", steps))
    log.start_step(day, 1, "step-1")
    record_failed_run(recorder, "step-1")
    recorder.steady_state(day.id, "held", *(Sample(NOON.timestamp() + second, 40.0, fine=True) for second in range(60)))
    log.end_step(day, 1, "bad", "3 of 4 are ready")
    log.end(day, "bad", "step 1: 3 of 4 are ready")
    return day.id


def slow_latency(start: float) -> Judgement:
    """Return a comparison that finds harm 30 s after the start of a fault. It has samples from a minute before on."""
    usual = tuple(40.0 + 7 * number % 5 for number in range(24))
    slow = tuple(value * (2 if number >= 12 else 1) for number, value in enumerate(usual))
    evidence = (*[None] * 12, *(2.0**number for number in range(12)))
    latency = MetricResult(
        "latency",
        "guard",
        "harmed",
        "102 % higher in the affected group",
        affected=slow,
        unaffected=usual,
        evidence=evidence,
    )
    errors = MetricResult("errors", "scored", "inconclusive", "too few samples")
    metrics = (errors, latency)
    return Judgement("fail", "latency got worse", 50.0, 1.0, metrics, 12, start=start - 60, every=5.0, threshold=64.0)
