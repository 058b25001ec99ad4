"""Query the ledger for release blockers: unfinished faults, and failed runs that have not been analysed."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from typing import Any, Literal

from simian_army.core.events.analyses import is_analysed
from simian_army.core.events.event import AuditEvent, HeldFault, Phase, target_name
from simian_army.core.events.origin import cluster_of
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.model.entities import Target
from simian_army.core.model.reasons import Code
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.times import format_time
from simian_army.core.util.values import Value, replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.base.advice import to_record_cause
from simian_army.results.base.run_record import read_record
from simian_army.results.runs.failures import failures_in, read_analyses

type State = Literal["held", "stuck", "recorded", "recovering", "unchecked", "failed"]

REASONS: dict[State, str] = {
    "held": "{fault} (run {run}) is active until {time}",
    "stuck": "{fault} (run {run}) could not be reverted",
    "recorded": "{fault} (run {run}) is not in the ledger, but the watchdog reports it as active until {time}",
    "recovering": "the workload has not yet recovered from {fault} (run {run}); it has until {time} to recover",
    "unchecked": "{fault} (run {run}) counts as failed, because no recovery was observed before {time}",
    "failed": "{fault} (run {run}) failed at {time} and has not been reviewed with `simian analyse`: {detail}",
}

ANALYSE = (
    "Releases of this workload, including fixes, are blocked. To unblock them, record why the run failed",
    "analyse {} --cause TEXT",
)
NEXT_STEPS: dict[State, tuple[str, str]] = {
    "held": ("Wait until the fault ends, or revert it now", "revert {}"),
    "stuck": (
        "If the fault cannot be reverted, restore the target manually and then run",
        "revert {} --force --reason TEXT",
    ),
    "recorded": ("To revert the fault and verify that the target is restored", "revert {}"),
    "recovering": (
        "Wait for the agent to confirm that the workload has recovered. To check that the agent is running",
        "status",
    ),
    "unchecked": ANALYSE,
    "failed": ANALYSE,
}
"""The advice for each state that blocks a release: an introductory sentence and a command template."""


class ReleaseWait(Value):
    """A fault that blocks releases of the workloads in ``groups``.

    The meaning of ``time`` depends on ``state``. For an active fault, it is the fault's deadline. If recovery has not
    been observed, it is the deadline for recovery. For a failure, it is when the failure occurred.
    ``blocks_target`` is False if the failure is another workload's, such as a caller's. ``analyse_target`` is the value
    for ``--target``, if the run has several failures.
    """

    state: State
    run: str
    kind: str
    target: Target
    groups: tuple[str, ...]
    time: datetime
    detail: str = ""
    blocks_target: bool = True
    analyse_target: str = ""

    @property
    def reason(self) -> str:
        """The reason why the release must wait, as a clause that does not name the workload."""
        fault = f"{self.kind or 'a fault'} on {self.target}"
        time = format_time(self.time)
        return REASONS[self.state].format(fault=fault, run=self.run, time=time, detail=self.detail)

    @property
    def advice(self) -> str:
        """The sentence that explains how to unblock the release, shown before ``command``."""
        return NEXT_STEPS[self.state][0]

    @property
    def command(self) -> str:
        """The suggested command for unblocking the release, or ``simian status`` if the user just has to wait."""
        if self.analyse_target:
            return to_record_cause(self.run, target=self.analyse_target).command
        return simian(NEXT_STEPS[self.state][1], self.run)

    def as_json(self) -> dict[str, Any]:
        """Return this release blocker as a dictionary for JSON output."""
        about = {"state": self.state, "run": self.run, "fault": self.kind, "target": str(self.target)}
        return {**about, "time": self.time.isoformat(), "reason": self.reason, "command": self.command}


def read_waits(ledger: SqlLedger, recorded: Iterable[HeldFault], now: datetime, cluster: str = "") -> list[ReleaseWait]:
    """Return every condition that blocks a release. ``recorded`` holds the faults from the watchdog's records.

    Dry runs never block a release. If ``cluster`` (a UID) is given, neither do faults in other clusters.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    # Read the states in the order in which a fault passes through them, so that one that advances is not missed.
    open_faults = [(intent, phase) for intent, phase in ledger.open_faults() if not IntentData.of(intent).is_test]
    held = [(intent, phase) for intent, phase in open_faults if IntentData.of(intent).is_held]
    momentary = [(intent, None) for intent, _ in open_faults if not IntentData.of(intent).is_held]
    are_open = {(intent.run, intent.target) for intent, _ in open_faults}
    over = [(intent, end) for intent, end in ledger.without_outcome() if (intent.run, intent.target) not in are_open]
    recorded = [each for each in recorded if not is_other_cluster(cluster_of(each.fault.origin), cluster)]
    waits = [
        *(_wait("stuck" if phase is Phase.STUCK else "held", intent) for intent, phase in held),
        *(_of_record(fault) for fault in recorded if fault.key not in are_open and not fault.fault.is_test),
        *_recovering(ledger, [*momentary, *over], now),
        *_failed(ledger, now),
    ]
    intents = ledger.read_runs({wait.run for wait in waits}, Phase.INTENDED) if cluster else ()
    elsewhere = {intent.run for intent in intents if is_other_cluster(IntentData.of(intent).cluster, cluster)}
    return [wait for wait in waits if wait.run not in elsewhere]


def groups_in(intent: AuditEvent) -> tuple[str, ...]:
    """Return the workload that a fault targets and any others that it affects, given the fault's INTENDED event."""
    data = IntentData.of(intent)
    return _distinct(data.group, *data.reached, *data.undisturbed)


def target_in(intent: AuditEvent) -> Target:
    """Return the target recorded in an INTENDED event, with only its identifying fields set."""
    return _target(intent.target, target_name(intent), IntentData.of(intent).scope)


def _wait(state: State, intent: AuditEvent) -> ReleaseWait:
    (fault,) = read_record([intent]).faults.values()
    return ReleaseWait(state, intent.run, fault.kind, target_in(intent), groups_in(intent), fault.deadline)


def _of_record(held: HeldFault) -> ReleaseWait:
    fault = held.fault
    # Unlike the ledger, the watchdog's records omit workloads that need no recovery, such as those on a cordoned node.
    # A cordon therefore blocks their releases only if it is in the ledger.
    groups = _distinct(fault.target.group, *fault.groups)
    return ReleaseWait("recorded", held.run.id, fault.kind, fault.target, groups, held.end)


def _recovering(
    ledger: SqlLedger, faults: Sequence[tuple[AuditEvent, AuditEvent | None]], now: datetime
) -> Iterator[ReleaseWait]:
    """Yield a release blocker for each fault whose outcome is not known yet.

    ``faults`` holds a ``(start event, end event)`` pair for each fault.

    Some faults never get an outcome, for example if a pod never comes back or no agent is running. Such a fault would
    block releases forever, including the one that fixes the problem. A user can therefore lift the block with
    ``simian analyse`` once the recovery time limit has passed.
    """
    runs = {intent.run for intent, _ in faults}
    judged = {(event.run, event.target) for event in ledger.read_runs(runs, Phase.JUDGED)}
    analyses = read_analyses(ledger) if faults else []
    for intent, end in faults:
        (fault,) = read_record([intent]).faults.values()
        limit = (end.at if end else fault.deadline) + fault.outcome_limit
        groups = _distinct(fault.group, *IntentData.of(intent).reached)
        waiting = [name for name in groups or [fault.name] if now <= limit or not is_analysed(name, intent, analyses)]
        if waiting and (intent.run, intent.target) not in judged:
            groups = tuple(name for name in groups if name in waiting)
            yield replace(_wait("recovering" if now <= limit else "unchecked", intent), groups=groups, time=limit)


def _failed(ledger: SqlLedger, now: datetime) -> Iterator[ReleaseWait]:
    """Yield a release blocker for each failure that no user has analysed with ``simian analyse`` yet.

    A crash or a failure to recover blocks only the workloads where it occurred, plus the targeted workload. Other
    failures, such as a failed probe, cannot be traced to one workload, so they block every workload that the fault
    affected. If only callers failed, only they are blocked.
    """
    blocks = [(attempt, attempt.stopped) for attempt in ledger.attempts(now) if attempt.stopped]
    failures = failures_in(ledger.read_runs({attempt.run for attempt, _ in blocks}, Phase.JUDGED))
    for attempt, stop in blocks:
        others = stop.groups if stop.code in (Code.NOT_RECOVERED, Code.POD_CRASHED) else attempt.groups
        reached = attempt.blocked if stop.only_callers_failed else _distinct(attempt.group, *others, *stop.callers)
        bystanders = [name for name in reached if name not in (*attempt.to_analyse, *stop.analysed)]
        target = _target(attempt.target, attempt.name or attempt.target, attempt.scope)
        for workload in attempt.to_analyse:
            groups = _distinct(workload if workload != attempt.name else "", *bystanders)
            wait = ReleaseWait("failed", attempt.run, attempt.kind, target, groups, stop.since, stop.outcome)
            blocks_target = not stop.only_callers_failed and attempt.group in ("", *groups)
            failure = failures.get((attempt.run, workload))
            if failure and failure.target:
                wait = replace(wait, detail=failure.explanation.headline, analyse_target=failure.target)
            yield replace(wait, blocks_target=blocks_target)


def _target(target_id: str, full_name: str, scope: str) -> Target:
    """Return the target whose display name is ``full_name``, such as ``pod shop/web-1``."""
    kind, _, name = full_name.partition(" ")
    return Target("", kind, target_id, name.removeprefix(f"{scope}/"), scope, "", None, {})


def _distinct(*groups: object) -> tuple[str, ...]:
    return tuple(dict.fromkeys(str(group) for group in groups if group))
