"""Find the failures that either of two runs may have caused, end both runs, and add that to the evidence of each."""

import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial

from msgspec import Struct, field

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.payloads.game_days import StepStartData
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.evidence.fault_evidence import FaultEvidence, SharedFailure
from simian_army.core.model.callers import may_name
from simian_army.core.model.entities import Target
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.values import Value, replace
from simian_army.engine.evidence.findings import Key
from simian_army.engine.evidence.tracked_fault import NoticedFailure, TrackedFault
from simian_army.measuring.run_measurements import MeasureContext
from simian_army.results.explain.outcomes import read_outcome, revise

SUSPECTED = Reason(Code.SHARED_FAILURE, "either this run or another one may have caused a failure")


class Suspect(Value):
    """A run's fault on a target. ``is_judged`` is True if its outcome is already stored.

    ``removes_service`` is True if it takes a whole service away, to learn who needs it.
    """

    run: Run
    target: Target
    is_judged: bool = False
    injected: datetime | None = None
    removes_service: bool = False

    @property
    def key(self) -> Key:
        """The run ID and target ID, which identify the fault."""
        return self.run.id, self.target.id


class SharedFailures(Struct):
    """Notes each fault's failures in its record. A fault that has no record any more needs no note."""

    context: MeasureContext
    write: Callable[..., None]
    end_run: Callable[[str, Reason], object]
    records: Mapping[Key, TrackedFault]
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def note(self, name: str, suspects: Sequence[Suspect]) -> None:
        """Record that the first of these faults saw a workload or probe fail. This may read the ledger.

        A repeated call may reveal another suspect, because a new fault's callers are looked up in the background.
        """
        if not suspects:
            return
        witness, *others = suspects
        if noticed := self._failures(witness.key).get(name):
            if noticed.shared:
                return
            others = [other for other in others if noticed.follows(other.injected)]
        others = [other for other in others if not self._is_same_game_day(witness.run, other.run)]
        if not others:
            with self._lock:
                self._failures(witness.key).setdefault(name, NoticedFailure(self.context.clock.now()))
            return

        is_expected = any(other.removes_service and not other.is_judged for other in others)
        self._share(witness, others[0], SharedFailure(name, _describe(others[0], witness.run), is_expected))
        self.end_run(witness.run.id, SUSPECTED)
        for other in others:
            self.end_run(other.run.id, SUSPECTED)
            # Tenants can read a GameDay object's result, so it must name nothing outside their namespace.
            may_be_named = may_name(name, other.run.only_in)
            failure = SharedFailure(name if may_be_named else "another workload", _describe(witness, other.run))
            if other.is_judged:
                self._revise(other, failure)
            else:
                self._share(other, witness, failure)

    def evidence(self, key: Key) -> tuple[SharedFailure, ...]:
        """Return a fault's shared failures."""
        with self._lock:
            return tuple(noticed.shared for noticed in self._failures(key).values() if noticed.shared)

    def _failures(self, key: Key) -> dict[str, NoticedFailure]:
        tracked = self.records.get(key)
        return tracked.failures if tracked else {}

    def _share(self, suspect: Suspect, other: Suspect, failure: SharedFailure) -> None:
        """Add a shared failure to a suspect's evidence, unless it saw that failure before ``other`` began."""
        with self._lock:
            failures = self._failures(suspect.key)
            noticed = failures.setdefault(failure.name, NoticedFailure(self.context.clock.now(), failure))
            if noticed.shared is None and noticed.follows(other.injected):
                noticed.shared = failure

    def _revise(self, suspect: Suspect, failure: SharedFailure) -> None:
        with suppress(LedgerError):  # the run that saw the failure still blocks the workload
            judged = read_outcome(self.context.ledger, *suspect.key)
            if judged and not is_bad_outcome(judged):
                self.write(revise(self.context.event_factory, judged, "shared", partial(_with_failure, failure)))

    def _is_same_game_day(self, first: Run, second: Run) -> bool:
        try:
            day = _game_day_of(self.context.ledger, first.id)
            return bool(day) and day == _game_day_of(self.context.ledger, second.id)
        except LedgerError:
            return False


def _game_day_of(ledger: Ledger, run: str) -> str:
    """Return the game day that ran this step itself, or requested it from the agent; empty for any other run."""
    fired = next(iter(ledger.query(run=run, phase=Phase.FIRED)), None)
    if fired and (row := RunData.of(fired).request):
        request = next(iter(ledger.query(phase=Phase.REQUESTED, after=row - 1)), None)
        return RequestData.of(request).day if request else ""
    steps = ledger.read({"phase": Phase.GAMEDAY}, json=f'"{run}"')
    return next((step.run for step in steps if StepStartData.of(step).run == run), "")


def _describe(suspect: Suspect, reader: Run) -> str:
    return "another fault" if reader.only_in else f"the one on {suspect.target} (run {suspect.run.id})"


def _with_failure(failure: SharedFailure, evidence: FaultEvidence) -> FaultEvidence:
    return replace(evidence, shared_failures=(*evidence.shared_failures, failure))
