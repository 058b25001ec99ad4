"""Run resilience tests in the background while their test pod exists, and record their results.

The rest of the engine treats a test pod as a reversible fault: the pod is recorded before it is created, and is deleted
if the fleet is halted or the process crashes. Because no existing pod is harmed, the result is recorded as a TESTED
event instead of a JUDGED event.
"""

import logging
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

from msgspec import Struct, field

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, HeldFault, Phase, target_name
from simian_army.core.events.fault_events import subjects_data
from simian_army.core.events.origin import cluster_of
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.findings import ChangeData
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.resilience.overlaps import ActiveFault
from simian_army.core.model.resilience.request_plots import Plot
from simian_army.core.model.targets import owners_of
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.util.errors import SimianError, Yielded
from simian_army.core.util.threads import start_thread
from simian_army.core.util.values import replace
from simian_army.engine.context import EngineContext
from simian_army.engine.model import CheckedFault
from simian_army.extensions.attached import Attached
from simian_army.results.resilience.history import WorkloadTests, read_tests

FINISHED = Reason(Code.COMPLETED, "the tests have finished")
OUT_OF_TIME = Reason(Code.TIME_OVER, "the tests have reached their time limit")


class FaultFeed(Struct):
    """Reads the faults in the ``cluster`` with this UID, and on other platforms.

    A fault lasts from its intent until its recovery is judged.
    """

    ledger: Ledger
    cluster: str
    _read_to: int | None = None
    _active: Sequence[AuditEvent] = ()

    def read(self) -> list[ActiveFault]:
        """Return the faults that have been active at any time since the previous successful call.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        ledger = self.ledger
        newest = ledger.last_seq()  # first, so that a fault that begins meanwhile is reported twice rather than never
        active = [intent for intent, _ in (*ledger.open_faults(), *ledger.without_outcome())]
        begun = () if self._read_to is None else ledger.query(phase=Phase.INTENDED, after=self._read_to)
        # Merge the faults that were active at the previous call, have begun since, or are active now.
        intents = {intent.seq: intent for intent in (*self._active, *begun, *active)}
        self._read_to = newest
        self._active = active
        faults = map(self._fault_of, intents.values())
        return [fault for fault in faults if fault]

    def _fault_of(self, intent: AuditEvent) -> ActiveFault | None:
        data = IntentData.of(intent)
        if data.is_test or is_other_cluster(data.cluster, self.cluster):
            return None
        affects = (intent.target, data.group, *data.reached)
        return ActiveFault(data.fault, target_name(intent), intent.run, affects, data.platform)


class ResilienceRun(Struct):
    """Tracks the resilience tests that are running for one workload. Implements ``FleetProgress``.

    ``is_ending`` returns True once cleanup of the test pod has been requested. ``plots`` are those that the ledger
    already has. ``began`` is in monotonic time.
    """

    context: EngineContext
    held: HeldFault
    write: Callable[..., None]
    is_ending: Callable[[], bool]
    began: float
    pool_lock: Callable[[str], threading.Lock]
    recent_faults: Callable[[], Sequence[ActiveFault]]
    report: ResilienceReport | None = None
    history: WorkloadTests = field(default_factory=WorkloadTests)
    plots: tuple[Plot, ...] = ()

    @property
    def known_dependencies(self) -> list[str]:
        return self.history.dependencies

    @property
    def was_overlapped(self) -> bool:
        return bool(self.history.overlap)

    def update(self, report: ResilienceReport, activity: str = "") -> None:
        if not self.is_ending():  # a test that lost its pod to the revert has measured nothing
            new = tuple(plot for plot in report.plots if plot not in self.plots)
            self.report = replace(report, plots=())
            self.plots = report.plots
            self.write(self.event(Phase.OBSERVED, activity, new))

    def last_tested(self, title: str) -> float:
        at = self.history.attempted.get(title)
        return at.timestamp() if at else 0.0

    def wait(self, seconds: float) -> bool:
        clock = self.context.clock
        return self.is_ending() or clock.wait(threading.Event(), seconds) or self.is_ending() or self.is_out_of_time()

    def is_out_of_time(self) -> bool:
        """Return whether the tests have exceeded their current limit, which may come before the fault's deadline."""
        limit = self.report.time_limit if self.report else 0.0
        return 0 < limit < self.context.clock.monotonic() - self.began

    def event(self, phase: Phase, activity: str = "", plots: tuple[Plot, ...] = ()) -> AuditEvent:
        """Return a ledger event with the test results so far."""
        fault = self.held.fault
        data = ResilienceData(fault=fault.kind, detail=activity, report=self.report, plots=plots)
        return self.context.event_factory.create(
            phase, self.held.run, fault.target, data | subjects_data((), fault.origin)
        )

    def final_events(self) -> Iterator[AuditEvent]:
        """Yield the TESTED event, and a CHANGED event if a weakness has appeared or been resolved.

        The CHANGED event notifies the workload's owners.
        """
        if self.report is None:
            return
        yield self.event(Phase.TESTED)
        before = _open_weaknesses(self.history)
        self.history.add(self.report, self.held.run.id, self.context.clock.now())
        after = _open_weaknesses(self.history)
        new = sorted(after - before)
        gone = sorted(before - after)
        if not new and not gone:
            return

        changes = list[str]()
        if new:
            changes.append(f"new: {', '.join(new)}")
        if gone:
            changes.append(f"resolved: {', '.join(gone)}")
        change = ChangeData(
            owners=owners_of(self.held.fault.target),
            new=len(new),
            gone=len(gone),
            severity="error" if new else "info",
            detail=f"weaknesses of {self.report.name}: {'; '.join(changes)}",
        )
        yield self.context.event_factory.create(Phase.CHANGED, self.held.run, payload=change)


class PoolLocks(Struct):
    """The locks that let one test at a time fill a connection pool to each server."""

    _locks: dict[str, threading.Lock] = field(default_factory=dict)

    def of(self, server: str) -> threading.Lock:
        """Return the lock for this server."""
        return self._locks.setdefault(server, threading.Lock())


class ResilienceExtension(Attached):
    """Runs the tests on one test pod, in a thread of their own.

    The engine tracks the test pod like an active fault, and reverting that fault deletes the pod. When the tests
    finish, their thread requests the revert.
    """

    pool_locks: PoolLocks
    _unrecorded: ResilienceRun | None = None

    def take_over_observing(self, checked: CheckedFault) -> bool:
        del checked
        self.start()
        return True

    def start(self) -> None:
        """Start running the tests on a test pod that has just been created."""
        held = self.held
        faults = FaultFeed(self.context.ledger, cluster_of(held.fault.origin))  # read only by the tests' own thread
        run = ResilienceRun(
            self.context,
            held,
            self.holder.write,
            lambda: self.holder.active.is_ending(held),
            self.context.clock.monotonic(),
            self.pool_locks.of,
            faults.read,
        )
        self._unrecorded = run
        start_thread(lambda: self._run(run))

    def final_events(self) -> Sequence[AuditEvent]:
        """Return how the tests ended, after the first attempt to delete the pod, whether or not that succeeded."""
        run = self._unrecorded
        self._unrecorded = None
        return list(run.final_events()) if run else ()

    def _run(self, run: ResilienceRun) -> None:
        held = run.held
        reason = FINISHED
        run_tests = self.context.kinds.options[held.fault.kind].run_tests
        assert run_tests is not None  # noqa: S101 - the engine has checked it
        try:
            # Read now, because no revert may wait for the ledger.
            tested = read_tests(self.context.ledger, cluster_of(held.fault.origin))
            run.history = tested.get(held.fault.target.group, run.history)
            run_tests(held.fault, held.mark, run)
            reason = OUT_OF_TIME if run.is_out_of_time() else FINISHED
        except Yielded as cause:
            reason = Reason(Code.YIELDED, str(cause))
        except Exception as error:  # whatever fails, the pod must be deleted
            logging.getLogger(__name__).exception(
                "the resilience test runner crashed while testing %s", held.fault.target
            )
            reason = Reason(Code.NOT_AS_PLANNED, f"the test runner crashed: {type(error).__name__}: {error}")
        if run.is_ending():  # the revert does not wait for this thread, which may have been creating the next pod
            with suppress(SimianError):
                self.context.kinds[held.fault.kind].revert(held.fault, held.mark)
        self.holder.end(held.run.id, reason, held.fault.target.id)


def _open_weaknesses(tests: WorkloadTests) -> set[str]:
    return {f"{unfixed.weakness.id} ({unfixed.found.test.title})" for unfixed in tests.open_weaknesses}
