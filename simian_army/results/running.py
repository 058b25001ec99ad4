"""Describe the current activity of a run that has no result yet."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta, tzinfo

from simian_army.core.text import join_first
from simian_army.core.values import Value
from simian_army.results.record import FaultRecord, RunRecord

BEGINNING = timedelta(minutes=5)
"""If a new run has injected no fault after this long, it is no longer shown as running.

Until then, it may still be checking its targets and measuring the steady state.
"""

STILL_MEASURING = timedelta(minutes=1)
"""A run counts as measuring for this long after it last stored samples, which it does every ten seconds."""

HELD = "held"
"""The label shown while a run waits for an active fault to reach its deadline."""

TESTING = "running resilience tests"
"""The status text shown while resilience tests run.

The end time shown with this text is an upper bound, because the tests usually finish much earlier.
"""


class Wait(Value):
    """Something that a command or run is waiting for, with the end time if known.

    If ``at_most`` is true, the wait may end before that time. ``obstacle`` says what prolongs it, in full sentences.
    """

    what: str
    until: datetime | None = None
    at_most: bool = False
    obstacle: str = ""

    def text(self, zone: tzinfo) -> str:
        """Describe what the command or run is waiting for, and until when, for example ``held until 14:00:00 CET``."""
        if self.until is None:
            return self.what
        until = f"until {self.until.astimezone(zone):%H:%M:%S %Z}"
        return f"{self.what}, {until} at the latest" if self.at_most else f"{self.what} {until}"


def running_text(run: RunRecord, now: datetime, zone: tzinfo) -> str:
    """Describe what a run is doing now, for example ``held until 14:00:00 CET``.

    Return an empty string if the run has finished, or should have finished by now.
    """
    wait = current_wait(run, now)
    if wait:
        return wait.text(zone)
    return "running: no fault has been injected yet" if _is_beginning(run, now) else ""


def current_wait(run: RunRecord, now: datetime) -> Wait | None:
    """Return what a run is waiting for after injecting its faults; None if the run has finished or is overdue."""
    open_faults = [fault for fault in run.injected if not fault.over]
    if wait := _wait_for_end(open_faults, now):
        return wait
    recovering = [fault for fault in open_faults if _recovers_until(fault) > now]
    if any(fault.is_held and not fault.end for fault in recovering):
        return Wait("reverting")
    if recovering:
        until = max(map(_recovers_until, recovering))
        obstacle = next(
            (fault.obstacle for fault in recovering if fault.obstacle and fault.ending.recovered is None), ""
        )
        return Wait(_describe_aftermath(run, recovering), until, at_most=True, obstacle=obstacle)
    return Wait("measuring the steady state after the fault") if _is_measuring(run, now) else None


def _is_measuring(run: RunRecord, now: datetime) -> bool:
    """Return True if a run's probes, or its game day's, have yet to finish. They can outlast the recovery limit."""
    recent = [fault for fault in run.injected if _recovers_until(fault) > now]
    if any(fault.judgement.awaits_probes and not fault.harm for fault in recent):
        return True
    if run.conclusions or not (run.measured and run.injected):
        return False
    return bool(recent) or (run.last_measured is not None and now - run.last_measured < STILL_MEASURING)


def _wait_for_end(open_faults: Sequence[FaultRecord], now: datetime) -> Wait | None:
    """Return what the faults that are still active are waiting for; None if there are none, or they are overdue."""
    restarting = [fault for fault in open_faults if _is_restarting(fault) and fault.deadline > now]
    if restarting:
        return Wait("moving any restarted callers back" if restarting[0].restored else "restarting the callers")
    held = [fault.delay_until or fault.deadline for fault in open_faults if fault.is_held and not fault.end]
    if not held or max(held) <= now:
        return None
    if all(fault.is_test for fault in open_faults):
        return Wait(TESTING, max(held), at_most=True)
    return Wait(HELD, max(held))


def _describe_aftermath(run: RunRecord, faults: Sequence[FaultRecord]) -> str:
    """Describe the wait for the results of faults that are momentary or have been reverted."""
    # Only a momentary fault records its recovery. After a revert, the result is the next event.
    unconfirmed = [fault for fault in faults if fault.ending.recovered is None]
    if unhealthy := [fault for fault in unconfirmed if fault.obstacle or not fault.end]:
        return f"waiting for {_name_groups(unhealthy)} to recover"

    activities = ["watching the pods"] if any(fault.platform == "kubernetes" for fault in faults) else []
    if run.measured:
        activities.append("measuring the steady state")
    counted = {fault.platform for fault in faults if fault.reads_counters}
    if counted - {"aws"}:
        activities.append("waiting for Prometheus")
    if "aws" in counted:
        activities.append("waiting about 6 minutes for CloudWatch to publish the load balancer's metrics")

    if unconfirmed:
        return ", ".join([f"checking the recovery of {_name_groups(unconfirmed)}", *activities])
    return f"{_name_groups(faults)} recovered; {', '.join(activities) or 'collecting the evidence'}"


def _name_groups(faults: Sequence[FaultRecord]) -> str:
    return join_first(list(dict.fromkeys(fault.group or fault.name for fault in faults)), 2)


def _is_restarting(fault: FaultRecord) -> bool:
    return fault.has_restarts and not fault.end and (fault.delayed is None or fault.restored is not None)


def _recovers_until(fault: FaultRecord) -> datetime:
    return (fault.ended or fault.deadline) + fault.outcome_limit


def _is_beginning(run: RunRecord, now: datetime) -> bool:
    """Return True if the run started recently and appears to be still preparing its first fault.

    A run whose fault is already waiting for approval does not count.
    """
    is_new = run.began is not None and now - run.began < BEGINNING
    return is_new and not (run.injected or run.would_be_injected or run.pending or run.all_injected or run.reports)
