"""The private interface through which a family of faults attaches its own work to the engine's steps.

The implementations are in ``simian_army/extensions/``. No hook can delay or prevent a revert: ``Hooks`` runs each one
in a thread of its own, and neither the thread that watches the faults nor those that revert them ever call it.
"""

import logging
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, wait
from functools import partial

from msgspec import Struct

from simian_army.core.events.event import AuditEvent
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.fault_evidence import FaultEvidence
from simian_army.core.model.kubernetes.pods import PodReport
from simian_army.core.model.reasons import NO_REASON, Reason
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.threads import in_background, start_thread
from simian_army.core.util.values import Value, replace
from simian_army.engine.model import CheckedFault
from simian_army.measuring.run_measurements import Measured

OBJECTION_LIMIT = 2.0
"""Seconds that a check waits for an objection. The next check must still notice an opt-out within 5 s."""

RESULT_LIMIT = 10.0
"""Seconds to wait for a hook that contributes to a result. These hooks only compute, so this is generous."""


class Collected(Value):
    """An ended fault's evidence, before its verdict is decided.

    - ``pods``: what the result says about the watched pods.
    - ``callers``: the workloads that are known to call the fault's target.
    - ``is_delayed``: for each caller whose connections were seen, whether all of them were delayed.
    """

    evidence: FaultEvidence
    pods: PodReport | None
    callers: frozenset[str]
    is_delayed: Mapping[str, bool] = {}


class Extension(Struct):
    """The work that one active fault needs besides the engine's steps. Every hook does nothing by default."""

    def follow(self) -> None:
        """Follow a fault that was just injected or taken over. This may run for as long as the fault lasts."""

    def take_over_observing(self, checked: CheckedFault) -> bool:
        """Start whatever follows the injection, and return True if that replaces the engine's check of the effect."""
        del checked
        return False

    def note_unrecorded(self, error: Exception) -> None:
        """Handle an injection that could not be recorded, after which ``take_over_observing`` is not called."""

    def objection(self) -> Reason:
        """Return why the fault must end, if it must. Raise ``PlatformError`` if that is unknown."""
        return NO_REASON

    def note_violation(self, why: Reason) -> None:
        """Handle a violated steady state, if this is the run's only active fault."""

    def final_events(self) -> Sequence[AuditEvent]:
        """Return the events to record together with an attempt to revert the fault."""
        return ()

    def add_evidence(self, collected: Collected) -> Collected:
        """Add what the extension has seen to an ended fault's evidence."""
        return collected

    def add_details(self, data: OutcomeData, measured: Measured) -> OutcomeData:
        """Add to the event that stores the fault's verdict."""
        del measured
        return data


class Hooks(Struct):
    """Calls an extension's hooks, so that one that raises or blocks cannot hold up the caller."""

    extension: Extension
    stopping: threading.Event
    _objection: Future[Reason] | None = None

    def follow(self) -> None:
        start_thread(partial(_log_errors, self.extension.follow))

    def take_over_observing(self, checked: CheckedFault) -> bool:
        return unless_stopping(partial(self.extension.take_over_observing, checked), self.stopping, default=True)

    def note_unrecorded(self, error: Exception) -> None:
        _within_limit(partial(self.extension.note_unrecorded, error), None)

    def objection(self) -> Reason:
        """Return the extension's objection. A late one is returned by the next call.

        Raises:
            PlatformError: the extension does not know, or has not responded yet.
        """
        limit = 0 if self._objection else OBJECTION_LIMIT  # a hook that is already late must not hold up other checks
        pending = self._objection = self._objection or in_background(self.extension.objection)
        if not wait([pending], limit).done:
            raise PlatformError("no response yet")
        self._objection = None
        return pending.result()

    def note_violation(self, why: Reason) -> None:
        start_thread(partial(_log_errors, partial(self.extension.note_violation, why)))

    def final_events(self) -> Sequence[AuditEvent]:
        return _within_limit(self.extension.final_events, ())

    def add_evidence(self, collected: Collected) -> Collected:
        """Return the evidence with the extension's part. Without that part, the fault cannot pass."""
        incomplete = replace(collected.evidence, measurement_gap="some of the fault's evidence could not be collected")
        return _within_limit(partial(self.extension.add_evidence, collected), replace(collected, evidence=incomplete))

    def add_details(self, data: OutcomeData, measured: Measured) -> OutcomeData:
        return _within_limit(partial(self.extension.add_details, data, measured), data)


def unless_stopping[T](hook: Callable[[], T], stopping: threading.Event, *, default: T) -> T:
    """Return a hook's result, or ``default`` if the process stops first. The final reverts wait for each run to end."""
    pending = in_background(hook)
    while not wait([pending], 0.5).done:
        if stopping.is_set():
            return default
    return pending.result()


def _within_limit[T](hook: Callable[[], T], default: T) -> T:
    try:
        return in_background(hook).result(RESULT_LIMIT)
    except Exception:  # whatever fails, the fault's end must be recorded
        logging.getLogger(__name__).exception("a fault's extension failed or timed out")
        return default


def _log_errors(hook: Callable[[], None]) -> None:
    try:
        hook()
    except Exception:  # no caller waits for this hook
        logging.getLogger(__name__).exception("a fault's extension failed")
