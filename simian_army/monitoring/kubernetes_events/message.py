"""Convert a run's ledger events into Kubernetes Events about the targets, their workloads and callers."""

import hashlib
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

from simian_army.core.events.event import ENDS, AuditEvent, Phase
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.callers import Caller
from simian_army.core.model.reasons import Code
from simian_army.core.model.spared_days import SPARE_ON
from simian_army.core.model.targets import ObjectReference
from simian_army.core.plugins.ports.kubernetes import ObjectEvent
from simian_army.core.util.printed_commands import for_others, simian, without_context
from simian_army.core.util.text import join_first, one_line
from simian_army.core.util.times import format_time
from simian_army.core.util.values import Value
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.result import Result
from simian_army.results.base.run_record import MAY_NAME_BYSTANDERS, FaultRecord, RunRecord, detail_of
from simian_army.results.explain.fault_results import fault_result
from simian_army.results.explain.outcome_explanations import explain_in_message
from simian_army.results.explain.outcomes import workload_results
from simian_army.results.explain.revert_failures import RevertFailure
from simian_army.results.fleet.failure_updates import FailureUpdate
from simian_army.results.runs.view import RunView

MOST_TARGETS = 10
"""If a run has more targets than this, its start and end Events are written per workload instead of per target.

This keeps a large run from flooding the API server with Events.
"""

MEMBERS = frozenset({"pod", "node"})
"""The target kinds that are not workloads. A single run may have thousands of such targets."""

LONGEST_MESSAGE = 1024
"""The maximum message size in bytes that the API server accepts."""

LONGEST_COMMAND = 640
"""The longest repair command to include in an Event's message, in bytes.

A command that names many nodes can exceed this limit. Instead of truncating the command, the Event refers the user to
`simian status`.
"""

NEWS = frozenset({Phase.INJECTED, Phase.REVERTED, Phase.CLOSED, Phase.STUCK, Phase.UNKNOWN})
"""The fault phases that are reported as Kubernetes Events."""

type FindWorkloads = Callable[[Collection[str]], Mapping[str, ObjectReference]]
"""Looks up workloads by their full names, such as ``shop/Deployment/web``. Deleted workloads are left out."""


def events_of_run(fleet: str, run: RunView, new: Iterable[AuditEvent]) -> Iterator[ObjectEvent]:
    """Yield the Kubernetes Events to write for the ledger records in ``new``, which ``run`` already includes."""
    intents = {event.target: event for event in run.events if event.phase is Phase.INTENDED}
    intents = {target: event for target, event in intents.items() if IntentData.of(event).platform == "kubernetes"}
    callers = {target: _callers_by_name(intent) for target, intent in intents.items()}
    news = _News(fleet, run.record, run.started_by, intents, callers)
    for event in new:
        if event.phase in NEWS and event.target in news.intents:
            yield from news.about_workloads(event) if news.is_large else news.about_target(event)
            yield from news.about_callers(event)


def events_of_failures(
    fleet: str, run: Sequence[AuditEvent], new: Iterable[AuditEvent], find_workloads: FindWorkloads
) -> Iterator[ObjectEvent]:
    """Yield a Warning Event for each workload that failed, according to the outcomes in ``new``.

    A workload's Event has the same name throughout a run, so neither a revised outcome nor another fault repeats it.
    """
    latest = {event.target: event for event in run if event.phase is Phase.JUDGED}
    outcomes = dict[str, AuditEvent]()
    for judged in (latest[event.target] for event in new if event.phase is Phase.JUDGED):
        if OutcomeData.of(judged).target.platform == "kubernetes" and not judged.dry_run:
            outcomes |= {name: judged for name, own in workload_results(judged).items() if own.result == "failed"}
    if not outcomes:
        return

    references = _find_references(run, outcomes, find_workloads)
    for workload, judged in outcomes.items():
        if about := references.get(workload):
            message = _explained_message(explain_in_message(judged, [workload]), fleet, judged.run)
            name = _event_name(judged, about, "")
            yield ObjectEvent(name, about, "ChaosTestFailed", message, judged.at, fleet, is_warning=True)


def events_of_updates(
    fleet: str, run: Sequence[AuditEvent], updates: Iterable[FailureUpdate], find_workloads: FindWorkloads
) -> Iterator[ObjectEvent]:
    """Yield an Event for each failure that a run's events have closed, or that its retest has left open."""
    for update in updates:
        if OutcomeData.of(update.failed).target.platform != "kubernetes":
            continue
        if about := _find_references(run, [update.workload], find_workloads).get(update.workload):
            reason = "ChaosTestFixed" if update.is_closed else "ChaosTestStillOpen"
            message = _explained_message(update.explanation, fleet, update.event.run)
            name = _event_name(update.event, about, f"{update.failed.run} {reason}")
            yield ObjectEvent(name, about, reason, message, update.event.at, fleet, is_warning=not update.is_closed)


class _News(Value):
    """Builds the Kubernetes Events for one run.

    ``intents`` maps each target ID to its INTENDED event, the ledger record that was written before the fault began.
    ``callers`` maps each target ID to that fault's callers, by name.
    """

    fleet: str
    record: RunRecord
    started_by: str
    intents: Mapping[str, AuditEvent]
    callers: Mapping[str, Mapping[str, Caller]]

    @property
    def is_large(self) -> bool:
        """True if the run has, or will have, more than ``MOST_TARGETS`` targets."""
        targets = sum(not IntentData.of(intent).is_restart for intent in self.intents.values())
        return max(targets, self.record.fired.wanted) > MOST_TARGETS

    def about_target(self, event: AuditEvent) -> Iterator[ObjectEvent]:
        """Create an Event for the fault's target, and one for each workload that the fault affects."""
        for about in (self._target(event.target), *self._workloads(event.target)):
            yield self._event(event, about, [self.record.faults[event.target]], event.target)

    def about_workloads(self, event: AuditEvent) -> Iterator[ObjectEvent]:
        """Create Events for the affected workloads rather than for each target.

        A workload gets an Event when its faults begin and when all of them have ended.
        """
        target = self._target(event.target)
        for about in self._workloads(event.target) or (() if target.kind in MEMBERS else (target,)):
            faults = [each for each in self.record.injected if about in self._workloads(each.target)]
            if event.phase not in ENDS or all(fault.end for fault in faults):
                yield self._event(event, about, faults or [self.record.faults[event.target]])

    def about_callers(self, event: AuditEvent) -> Iterator[ObjectEvent]:
        """Create an Event for each known caller. In a large run, a caller gets one for all of its faults together.

        These Events give no reasons or details, which could name another tenant's workloads.
        """
        for caller in self.callers[event.target].values():
            faults = [self.record.faults[event.target]]
            if self.is_large:
                faults = [fault for fault in self.record.injected if caller.group in self.callers.get(fault.target, ())]
            if not faults or (event.phase in ENDS and not all(fault.end for fault in faults)):
                continue
            reason, text = _describe_to_caller(event, faults)
            stop = ". To stop this test and opt out for today: " if event.phase is Phase.INJECTED else ""
            end = f" (fleet {self.fleet}, run {event.run})" + (stop + caller.spare if stop and caller.spare else "")
            name = _event_name(event, caller.workload, "" if self.is_large else event.target)
            is_warning = reason not in ("FaultEnded", "FaultStopped")
            yield ObjectEvent(name, caller.workload, reason, _message(text, end), event.at, self.fleet, is_warning)

    def _target(self, target: str) -> ObjectReference:
        return _target_of(self.intents[target])

    def _workloads(self, target: str) -> tuple[ObjectReference, ...]:
        """Return the workloads that a fault affects, except its callers, which get their own Events."""
        callers = {caller.workload for caller in self.callers[target].values()}
        return tuple(workload for workload in IntentData.of(self.intents[target]).workloads if workload not in callers)

    def _event(
        self, event: AuditEvent, about: ObjectReference, faults: Sequence[FaultRecord], target: str = ""
    ) -> ObjectEvent:
        fault_target = self._target(event.target)
        # The details of a fault on a node may name any tenant's workloads, and those of harm may name a caller.
        is_private = about.namespace != fault_target.namespace or faults[0].why.code in MAY_NAME_BYSTANDERS
        detail = _detail(event, fault_target, faults[0])
        reason, text = _describe(event, faults, "" if is_private and event.phase is not Phase.STUCK else detail)
        aim = ""
        command = ""
        if event.phase is Phase.INJECTED:
            aim = "To stop this test and opt out for today" if faults[0].is_held else "To opt out of tests for today"
            command = IntentData.of(self.intents[event.target]).spare
            if about.namespace != fault_target.namespace:  # the workload's owner may not annotate the target
                command = f"set this workload's {SPARE_ON} annotation to the date"
        elif event.phase is Phase.STUCK:
            aim, command = _repair(event, fault_target, about)
        origin = "scheduled" if self.record.fired.is_scheduled else f"by {self.started_by}"
        who = f"fleet {self.fleet}, run {event.run}" + (f", {origin}" if event.phase is Phase.INJECTED else "")
        end = f" ({who}){f'. {aim}: {command}' if command else ''}"
        has_failed = event.phase in ENDS and (verdict := _verdict(faults[0])) is not None and verdict.kind == "failed"
        is_warning = has_failed or reason not in ("FaultEnded", "FaultStopped")
        name = _event_name(event, about, target)
        return ObjectEvent(name, about, reason, _message(text, end), event.at, self.fleet, is_warning)


def _target_of(intent: AuditEvent) -> ObjectReference:
    data = IntentData.of(intent)
    return ObjectReference("", data.target_kind, data.scope, data.name, intent.target)


def _find_references(
    run: Sequence[AuditEvent], names: Iterable[str], find_workloads: FindWorkloads
) -> dict[str, ObjectReference]:
    """Return these workloads, and the objects that a run's intents refer to, by their names in its outcomes."""
    references = dict[str, ObjectReference]()
    for intent in (event for event in run if event.phase is Phase.INTENDED):
        data = IntentData.of(intent)
        references[data.group or data.target.name] = _target_of(intent)
        for workload in (*data.workloads, *(caller.workload for caller in data.callers)):
            references[f"{workload.namespace}/{workload.kind}/{workload.name}"] = workload
    # An intent lists only ten workloads, and only some faults' callers.
    return references | dict(find_workloads(set(names) - references.keys()))


def _explained_message(explanation: Explanation, fleet: str, run: str) -> str:
    """Render one workload's explanation with its most urgent step, and its last one, which leads to the retest."""
    steps = [_describe_step(step) for step in dict.fromkeys((*explanation.next[:1], *explanation.next[-1:]))]
    if len("".join(steps).encode()) > LONGEST_COMMAND:  # a command is either complete or left out
        steps = steps[-1:]
    text = one_line(str(explanation), LONGEST_MESSAGE).removesuffix(".")
    return _message(text, f" (fleet {fleet}, run {run}).{''.join(steps)}")


def _describe_step(step: Advice) -> str:
    text = one_line(step.text, LONGEST_MESSAGE)
    return f" {text}: `{without_context(step.command)}`." if step.command else f" {text}."


def _callers_by_name(intent: AuditEvent) -> dict[str, Caller]:
    return {caller.group: caller for caller in IntentData.of(intent).callers}


def _event_name(event: AuditEvent, about: ObjectReference, target: str) -> str:
    """Return a deterministic name, so that an agent and a watchdog that both revert create only one Event."""
    moment = "end" if event.phase in ENDS else str(event.phase)
    digest = hashlib.sha256(f"{event.run} {moment} {about.uid} {target}".encode()).hexdigest()
    return f"simian-army-{digest[:20]}"


def _message(text: str, end: str) -> str:
    """Join the parts of a message, and truncate only ``text``, because ``end`` may hold a command."""
    room = max(0, LONGEST_MESSAGE - len(end.encode()))
    # errors="ignore" drops a multi-byte character that the cut has split.
    return text.encode()[:room].decode(errors="ignore") + end


def _describe_to_caller(event: AuditEvent, faults: Sequence[FaultRecord]) -> tuple[str, str]:
    """Return the ``reason`` and ``message`` fields for a Kubernetes Event on a caller of these faults."""
    fault = faults[0]
    what = f"{fault.kind} on {join_first([each.name for each in faults], 3)}"
    test = f"Simian Army test on a dependency of this workload ({what})"
    match event.phase:
        case Phase.INJECTED:
            return "FaultInjected", f"A {test} is running {_until(fault)}"
        case Phase.STUCK:
            return "FaultStuck", f"A {test} has not been reverted yet"
        case Phase.UNKNOWN:
            return "FaultUnknown", f"It is not known whether a {test} took effect"
    if fault.early or EndData.of(event).is_forced:
        return "FaultStopped", f"A {test} was stopped"
    return "FaultEnded", f"A {test} has ended"


def _describe(event: AuditEvent, faults: Sequence[FaultRecord], detail: str) -> tuple[str, str]:
    """Return the ``reason`` and ``message`` fields for a Kubernetes Event about these faults."""
    fault = faults[0]
    what = f"{fault.kind} on {join_first([each.name for each in faults], 3)}"
    detail = f": {detail}" if detail else ""
    match event.phase:
        case Phase.INJECTED:
            until = f" {_until(fault)}" if fault.is_held else ""
            return "FaultInjected", f"Simian Army is running a test: {what}{until}"
        case Phase.STUCK:
            return (
                "FaultStuck",
                f"Simian Army has not yet been able to revert a fault that it injected ({what}){detail}",
            )
        case Phase.UNKNOWN:
            return "FaultUnknown", f"It is not known whether a Simian Army test ({what}) took effect{detail}"
    is_stopped = fault.early or EndData.of(event).is_forced
    if verdict := _verdict(fault):
        text = f"Resilience test of {fault.name}: {verdict.label}: {one_line(verdict.reason, 700)}"
        return "FaultStopped" if is_stopped else "FaultEnded", text
    if is_stopped:
        return "FaultStopped", f"A Simian Army test ({what}) was stopped{detail}"
    return "FaultEnded", f"A Simian Army test ({what}) has ended{detail}"


def _until(fault: FaultRecord) -> str:
    until = f"until {format_time(fault.deadline)}"
    if fault.has_restarts:
        return f"{until} at the latest, with {fault.hold:.0f} s of delay between two restarts of the opted-in callers"
    return until


def _verdict(fault: FaultRecord) -> Result | None:
    """Return a resilience test's result; None for other faults, and in a watchdog, which does not know the result."""
    return fault_result(fault) if fault.is_test and fault.report else None


def _detail(event: AuditEvent, target: ObjectReference, fault: FaultRecord) -> str:
    """Return the details of a ledger event, for use in a Kubernetes Event's message.

    If the target is a Secret, error text from other components is left out, because it could quote the Secret's value.
    """
    is_our_text = RevertFailure.from_data(EndData.of(event)).reason.code in (Code.LOST_MARK, Code.EDIT_CONFLICT)
    if target.kind == "secret" and event.phase in (Phase.STUCK, Phase.UNKNOWN) and not is_our_text:
        return "see the agent's log for the error"  # an admission webhook or a plug-in may quote the value
    if event.phase in (Phase.REVERTED, Phase.CLOSED) and (fault.early or EndData.of(event).is_forced):
        return one_line(fault.why.text, 200)
    return one_line(detail_of(event), 400 if event.phase is Phase.STUCK else 200)


def _repair(stuck: AuditEvent, target: ObjectReference, about: ObjectReference) -> tuple[str, str]:
    """Return an instruction and a command for cleaning up after a fault that could not be reverted.

    An Event in a namespace is read by owners, so it has a command only if that repairs a target in the namespace.
    """
    instruction, command = RevertFailure.from_data(EndData.of(stuck)).repair(target.kind, target.namespace, target.name)
    if command and len(command.encode()) <= LONGEST_COMMAND and about.namespace == target.namespace:
        return instruction, without_context(command)
    if about.namespace:
        return "If the fault stays stuck", "ask an operator to repair it"
    if command:
        return "To get the repair command", for_others(simian("status"))
    return "To retry the revert after fixing the cause", for_others(simian("revert {}", stuck.run))
