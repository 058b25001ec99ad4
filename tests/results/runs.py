"""The possible results of a run, and the events that an agent would write for each."""

from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Any, NamedTuple

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.core.events.fault_events import fault_json
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.reasons import Code, Reason, reason_json
from simian_army.core.util.values import replace
from simian_army.results.base.measurements import (
    Conclusion,
    Measurement,
    ProbeConclusion,
    Sample,
    SteadyStateResult,
    to_data,
)
from simian_army.results.base.run_record import TIME_IS_OVER

WEB = "shop/Deployment/web"
DENIED = [
    {"name": "pod shop/cart-1", "id": "x", "verdicts": [{"guard": "quorum", "allowed": False, "reason": "2 must stay"}]}
]


class Recording:
    """Writes the events of one run. Times are seconds since it began."""

    def __init__(self, ledger: Ledger, factory: EventFactory, run: Run) -> None:
        self.ledger = ledger
        self.factory = factory
        self.run = run
        self.began = factory.clock.now()
        # a new pod for each run: the ledger takes no second open fault on one target
        self.pod = Target("kubernetes", "pod", f"uid-{run.id}", "web-1", "shop", WEB, None, {})

    def add(self, phase: Phase, second: float = 0, target: Target | None = None, **data: Any) -> None:
        event = self.factory.create(phase, self.run, target, **data)
        self.ledger.append(replace(event, at=self.began + timedelta(seconds=second)))

    def fire(self) -> None:
        self.add(Phase.FIRED, candidates=2, eligible=1, want=1, spared=[], request=self.run.request)

    def inject(self, hold: float = 60, effect: Phase = Phase.OBSERVED) -> None:
        self.fire()
        kind, undo = ("pod-failure", {"image": "web:1"}) if hold else ("pod-evict", None)
        fault = Fault(kind, self.pod, {}, undo, timedelta(seconds=hold))
        self.add(Phase.INTENDED, 0, self.pod, **fault_json(fault, self.began + fault.hold), recovery_limit=300)
        self.add(Phase.INJECTED, 0, self.pod, kind=kind)
        self.add(effect, 1, self.pod, kind=kind, detail="it waits for its image")

    def revert(self, second: float, why: Reason | str) -> None:
        stored = (
            {"why": why} if isinstance(why, str) else reason_json("why", why)
        )  # a text: as released ledgers have it
        self.add(Phase.REVERTED, second, self.pod, kind="pod-failure", detail="its image is back", **stored)

    def judge(self, outcome: str, detail: str = "4 of 4 are ready", second: float = 64, **more: Any) -> None:
        recovered = None if outcome == "bad" else 3.5
        about = {"kind": "pod-failure", "group": WEB, "scope": "shop"}
        self.add(
            Phase.JUDGED,
            second,
            self.pod,
            outcome=outcome,
            detail=detail,
            recovered=recovered,
            limit=300,
            **about,
            **more,
        )

    def measure(self, result: SteadyStateResult, reason: str) -> None:
        fine = {"held": True, "broken": False, "inconclusive": None}[result]
        sample = Sample(self.began.timestamp() + 5, 1.0, fine)
        self.add(Phase.MEASURED, 5, **to_data(Measurement("health page", "during", (sample,), detail=reason)))
        self.add(
            Phase.CONCLUDED,
            95,
            **to_data(Conclusion(result, reason, (ProbeConclusion("health page", result, reason),))),
        )

    def deny(self, *, taken: int = 0, drawn: Sequence[Any] = DENIED, spared: Sequence[Any] = ()) -> None:
        counts = {"candidates": 2, "eligible": 1, "want": 1, "taken": taken}
        self.add(Phase.DENIED, **counts, drawn=list(drawn), spared=list(spared), reports=False)


class Happened(NamedTuple):
    """What happened in a run, the result that this is, and the exit code of a command that waited for it.

    ``notified``: owners get a notice, since their workload gets no more faults.
    """

    what: str
    events: Callable[[Recording], None]
    word: str
    code: int
    notified: bool = False
    dry_run: bool = False


def lasted(run: Recording) -> None:
    run.inject()
    run.revert(60, TIME_IS_OVER)
    run.judge("clean")


def was_denied_beside(run: Recording) -> None:
    lasted(run)
    run.deny(taken=1)


def held_steady(run: Recording) -> None:
    lasted(run)
    run.measure("held", "every answer was good")


def recovered_at_once(run: Recording) -> None:
    run.inject(hold=0)
    run.add(Phase.CLOSED, 3, run.pod, detail="4 of 4 are ready", recovered=3.5, kind="pod-evict")
    run.judge("clean", second=3)


def did_not_recover(run: Recording) -> None:
    run.inject(hold=0)
    run.judge("bad", "did not recover within 20 s; last check: 3 of 4 are ready", second=20)


def recovered_too_late(run: Recording) -> None:
    did_not_recover(run)
    run.add(Phase.CLOSED, 70, run.pod, detail="4 of 4 are ready", recovered=70.0, kind="pod-evict")


def broke_the_steady_state(run: Recording) -> None:
    run.inject()
    run.revert(5, Reason(Code.STEADY_STATE_BROKEN, "it answers 500"))
    run.judge("bad", "the steady state was violated: it answers 500")
    run.measure("broken", "it answers 500")


def could_not_be_reverted(run: Recording) -> None:
    run.inject()
    run.add(Phase.STUCK, 75, run.pod, kind="pod-failure", detail="denied by a webhook", tries=6)
    run.judge("bad", "it could not be reverted; denied by a webhook", second=75)


def was_reverted_later(run: Recording) -> None:
    could_not_be_reverted(run)
    run.revert(600, TIME_IS_OVER)


def ended_by(why: Reason | str, second: float = 5) -> Callable[[Recording], None]:
    def ended(run: Recording) -> None:
        run.inject()
        run.revert(second, why)
        run.judge("inconclusive", f"it ended early: {why}")

    return ended


def had_no_effect(run: Recording) -> None:
    run.inject(effect=Phase.NO_EFFECT)
    run.revert(10, "it has no effect: nothing changed")
    run.judge("inconclusive", "it had no effect: nothing changed")


def was_not_measured(run: Recording) -> None:
    run.inject()
    run.revert(60, TIME_IS_OVER)
    run.judge("inconclusive", "the steady state is unknown: no answer")
    run.measure("inconclusive", "no answer")


def is_unknown(run: Recording) -> None:
    run.inject(hold=0)
    run.add(Phase.UNKNOWN, 1, run.pod, kind="pod-evict", detail="the answer was lost")
    run.judge("bad", "it is unknown whether it happened; the answer was lost", second=1, result="inconclusive")


def was_denied(run: Recording) -> None:
    run.fire()
    run.deny()


def found_nothing(run: Recording) -> None:
    run.fire()
    run.deny(drawn=[], spared=[{"guard": "opt-in", "reason": "no label", "count": 2}])


def was_rehearsed(run: Recording) -> None:
    run.fire()
    run.add(Phase.SKIPPED, 0, run.pod, reason="dry run", kind="pod-failure")


def only_reported(run: Recording) -> None:
    run.add(Phase.FIRED, candidates=1, eligible=1, want=0, spared=[], reports=True, request=run.run.request)
    run.add(Phase.FOUND, 0, run.pod, rule="replicas", severity="warning", detail="it has one pod", state="fix")


TABLE = (
    Happened("the group did not recover", did_not_recover, "failed", 1, notified=True),
    Happened("the group recovered too late", recovered_too_late, "failed", 1, notified=True),
    Happened("the steady state was violated", broke_the_steady_state, "failed", 1, notified=True),
    Happened("it could not be reverted", could_not_be_reverted, "failed", 1, notified=True),
    Happened("it was reverted long after its time", was_reverted_later, "failed", 1, notified=True),
    Happened("somebody reverted it early", ended_by("reverted by ann@laptop: enough"), "inconclusive", 4),
    Happened("somebody halted the fleet", ended_by("halted by ann: the shop is down"), "inconclusive", 4),
    Happened("its target opted out", ended_by("opt-in: simian-army/opt-out=true"), "inconclusive", 4),
    Happened(
        "somebody uncordoned the node", ended_by(Reason(Code.EFFECT_GONE, "undone", "not cordoned")), "inconclusive", 4
    ),
    Happened("Ctrl-C ended the command", ended_by("the command was ended"), "inconclusive", 4),
    Happened("the agent crashed", ended_by(Reason(Code.BY_WATCHDOG, "its image is back"), 3600), "inconclusive", 4),
    Happened("it had no effect", had_no_effect, "inconclusive", 4),
    Happened("measurements are missing", was_not_measured, "inconclusive", 4),
    Happened("nobody knows whether it happened", is_unknown, "inconclusive", 4, notified=True),
    Happened("guards denied every fault", was_denied, "not tested", 3),
    Happened("there was no candidate", found_nothing, "not tested", 3),
    Happened("it was a dry run", was_rehearsed, "not tested", 0, dry_run=True),
    Happened("it was a dry run, and would be denied", was_denied, "not tested", 3, dry_run=True),
    Happened("the fault lasted, and all recovered", lasted, "passed", 0),
    Happened("the target was replaced in time", recovered_at_once, "passed", 0),
    Happened("the steady state held", held_steady, "passed", 0),
    Happened("one was denied, and the other passed", was_denied_beside, "passed", 0),
)
"""The table of results in docs/reference/results.md, row by row."""

REPORTED = Happened("the monkey injects no faults", only_reported, "not tested", 0)
"""A step of a game day with such a monkey passes, since it goes as expected."""
