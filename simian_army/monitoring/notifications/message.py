"""Compose the text of a notification: what happened to which target, and what to do next.

Names, labels and annotations come from tenants and are untrusted. They are sanitised, so that chat and mail clients do
not render them as markup or links.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from enum import Enum
from typing import Any

from msgspec import Struct

from simian_army.core.events.approvals import approval_key, from_event
from simian_army.core.events.event import AuditEvent, EventFactory, Phase, owners_by_workload, target_name
from simian_army.core.events.payloads.base import AnyData, EventData
from simian_army.core.events.payloads.faults import EndData, PendingData
from simian_army.core.events.payloads.findings import ChangeData, FindingData
from simian_army.core.events.payloads.fleet import ComparisonData
from simian_army.core.events.payloads.results import AnalysisData, CaseRow, OutcomeData
from simian_army.core.events.payloads.runs import AnnouncedWorkloadRow, AnnouncementData
from simian_army.core.events.severity import severity_of
from simian_army.core.evidence.causes import CauseCode
from simian_army.core.model.callers import MOST_NAMED
from simian_army.core.model.spared_days import SPARE_ON
from simian_army.core.plugins.protocols import Notice
from simian_army.core.util.printed_commands import config_option, with_plugin
from simian_army.core.util.text import join_first, one_line
from simian_army.core.util.times import format_time
from simian_army.core.util.values import replace
from simian_army.results.base.authors import author_of
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.phrases import monkey_text
from simian_army.results.base.result import qualified
from simian_army.results.explain.outcome_explanations import (
    explain_in_message,
    explain_outcome,
    kind_for_owner,
    qualifier_for_owner,
)
from simian_army.results.explain.outcomes import outcome_kind
from simian_army.results.fleet.failure_updates import FailureUpdate
from simian_army.results.runs.pending_runs import PendingRun
from simian_army.results.runs.view import label_of_outcome

MAX_VALUE = 300  # the maximum length of one value, such as an error message
MAX_TITLE = 160
MAX_DETAILS = 10  # chat services limit a message's length, and the run's report has the rest
MAX_COMMANDS = 20
_LONG_FIELDS = ("cause", "text")  # an explanation's cause and its advice may have several sentences
_COMMAND = re.compile(r"[\w ./:=@,'+-]{1,1000}")
"""Matches a shell command that is safe to include in a notification unescaped, between backticks.

Commands cannot be escaped like other text, because users must be able to paste them.
"""
NEXT_STEPS = {
    Phase.STUCK: (
        "the agent is still retrying the revert. If `simian status{config}` continues to show the fault as stuck, "
        "repair the target manually, then close the fault: `simian revert {run} --force --reason TEXT{config}`."
    ),
    Phase.PENDING: "approve the fault with `{approve}`, or reject it with `simian revert {run}{config}`.",
    Phase.ANALYSED: (
        "this failure no longer blocks faults or releases. `simian audit --run {run}{config}` shows the analysis."
    ),
    Phase.CHANGED: "run `simian conform{config}` to list all findings and the commands to fix them.",
    Phase.HALTED: (
        "new faults are blocked, and active faults are being reverted (see `simian status{config}`). To lift the "
        "halt, run `simian resume --reason TEXT{config}`. If other halts remain, the command lists them."
    ),
    Phase.RESUMED: "scheduled runs will resume, unless another halt is in effect; see `simian status{config}`.",
    Phase.COMPARED: "run `simian audit --phase compared{config}` to list previous comparisons.",
}
OWNERS_STEPS = {
    Phase.STUCK: "the agent is still retrying the revert. If the fault stays stuck, an operator has to repair it.",
    Phase.ANALYSED: "this failure no longer blocks faults or releases.",
    Phase.CHANGED: "fix the new findings. An operator can list all of them, with their fixes.",
    Phase.HALTED: "new faults are blocked, and active faults are being reverted.",
    Phase.RESUMED: "scheduled runs will resume, unless another halt is in effect.",
}
"""The steps that owners get in place of ``NEXT_STEPS``, whose commands need an operator."""


def notice_of(event: AuditEvent, fleet: str, callers: Sequence[str] = (), *, has_other_faults: bool = False) -> Notice:
    """Return an operator's notification for an event. ``callers`` are the fault's callers."""
    if event.phase is not Phase.JUDGED:
        return _event_notice(event, fleet, callers, _details(event), _next_step(event))
    explanation = explain_outcome(event, has_other_faults=has_other_faults)
    label = _label(event, outcome_kind(event), OutcomeData.of(event).shown_qualifier)
    return _explained_notice(event, fleet, label, explanation)


def owner_notice(event: AuditEvent, fleet: str, callers: Sequence[str], *, with_details: bool) -> Notice:
    """Return an owner's notification for any event but an outcome. ``callers`` are those that the owner may see."""
    return _event_notice(event, fleet, callers, _details(event) if with_details else "", _owners_step(event))


def outcome_notice(judged: AuditEvent, fleet: str, workloads: Sequence[str]) -> Notice:
    """Return the notification for the owner of some workloads, with their result in a fault or a failed rollout."""
    kind = kind_for_owner(judged, workloads)
    label = _label(judged, kind, qualifier_for_owner(judged, workloads))
    notice = _explained_notice(judged, fleet, label, explain_in_message(judged, workloads))
    if len(workloads) == 1 and workloads[0] in OutcomeData.of(judged).to_analyse:
        owners = owners_by_workload(judged).get(workloads[0], ())
        notice = _with_failure(notice, judged, workloads[0], owners, kind)
    return notice if kind == outcome_kind(judged) else replace(notice, severity="info")


def update_notice(update: FailureUpdate, fleet: str, owners: Sequence[str]) -> Notice:
    """Return the notification that a failure is closed, or that its retest left it open."""
    # The event's own target may belong to another tenant.
    event = replace(update.event, target="", data=EventData(owners=owners).data)
    label = qualified(update.result, update.qualifier)
    notice = _explained_notice(event, fleet, label, update.explanation, update.name)
    notice = replace(notice, severity="info" if update.is_closed else "warning")
    return _with_failure(notice, update.failed, update.workload, owners, update.result)


def caller_notice(event: AuditEvent, fleet: str, callers: Sequence[str]) -> Notice:
    """Return the notification for the owners of some of a fault's callers.

    It leaves out the event's details, which could reveal other tenants' callers.
    """
    headline = f"{AnyData.of(event).fault or 'a fault'} on {target_name(event)} affects {join_first(callers, 1)}"
    step = f"Next: to stop faults on the Services that a workload calls, set its {SPARE_ON} annotation to the date."
    lines = [*_context_lines(event, fleet), *_caller_lines(callers), step]
    return _notice(event, fleet, headline, lines, [step])


def trial_notice(fleet: str, event_factory: EventFactory) -> Notice:
    """Return a test notification, for checking delivery."""
    event = event_factory.create(Phase.FOUND)
    body = f"This is a test notification from {plain(event.actor)}. No fault was injected, and no action is required."
    return Notice(f"({fleet}) TEST", body, "info", {**_facts(event, fleet), "phase": "test"})


MARKUP = "<>&@#*_~`|[]{}\\"
LOOKALIKES = "\u2039\u203a+\uff20\uff03\u2217\uff3f\u223c'\u00a6()()\u2216"
_REPLACE_MARKUP = str.maketrans(MARKUP, LOOKALIKES)
_INNER_UNDERSCORE = re.compile(r"(?<=[A-Za-z0-9])_(?=[A-Za-z0-9])")  # no chat reads it as emphasis


def plain(value: object, max_length: int = MAX_VALUE) -> str:
    """Return a value as one line of plain text, truncated if it is too long.

    Markup characters are replaced with similar-looking Unicode characters, except in a name such as ``team_a``.
    """
    line = one_line(str(value)[: 4 * max_length], max_length).replace("://", ":\u2215\u2215")
    return "_".join(part.translate(_REPLACE_MARKUP) for part in _INNER_UNDERSCORE.split(line))


def _event_notice(event: AuditEvent, fleet: str, callers: Sequence[str], details: str, next_step: str) -> Notice:
    steps = f"Next: {next_step}".splitlines() if next_step else []
    lines = [
        *_context_lines(event, fleet),
        *_caller_lines(callers),
        *_approval_lines(event),
        *([f"What: {plain(details)}"] if details else []),
        *steps,
    ]
    return _notice(event, fleet, _headline(event), lines, steps)


def _explained_notice(
    event: AuditEvent, fleet: str, label: str, explanation: Explanation, phase: str = Phase.JUDGED
) -> Notice:
    explanation = _as_plain_text(explanation)
    outcome = OutcomeData.of(event)
    steps = [f"Next: {step.text}" + (f" `{step.command}`" if step.command else "") for step in explanation.next]
    lines = [
        *(f"{name.capitalize()}: {text}" for name, text in explanation.rows()),
        *steps,
        *(_rollout_lines(outcome.case, outcome.response) if outcome.case else ()),
        *_context_lines(event, fleet),
        *(f"Detail: {detail}" for detail in explanation.details),
    ]
    key_steps = [*steps[-1:], *steps[:1]]  # the last one unblocks the workload, and the first is the most urgent
    title = _title(event, fleet, f"{label}: {explanation.headline}", phase)
    facts = {**_facts(event, fleet), "phase": str(phase), "explanation": explanation.as_json()}
    return Notice(title, "\n".join(lines), severity_of(event), facts, (_run_line(event), *key_steps))


def _notice(event: AuditEvent, fleet: str, headline: str, lines: Sequence[str], key_steps: Sequence[str]) -> Notice:
    title = _title(event, fleet, headline, event.phase)
    return Notice(title, "\n".join(lines), severity_of(event), _facts(event, fleet), (_run_line(event), *key_steps))


def _with_failure(notice: Notice, failed: AuditEvent, workload: str, owners: Sequence[str], result: str) -> Notice:
    """Add the facts that all notifications about one workload's failure in the outcome ``failed`` have."""
    cause = OutcomeData.of(failed).cause_of(workload)
    failure = {
        "id": f"{notice.facts['fleet']}/{failed.run}/{workload}",
        "run": failed.run,
        "workload": workload,
        "owners": list(owners),
        "result": result,
        "cause": str(cause.code if cause else CauseCode.UNKNOWN),
    }
    return replace(notice, facts={**notice.facts, "failure": failure})


def _label(judged: AuditEvent, kind: str, qualifier: str) -> str:
    outcome = OutcomeData.of(judged)
    if outcome.awaits_probes or outcome.tested_nothing:  # the same for every recipient
        return label_of_outcome(judged)
    return qualified(kind, qualifier) if kind == "passed" else kind


def _as_plain_text(value: Any, field: str = "") -> Any:
    """Neutralise the markup in every text of an explanation, however deeply it is nested.

    A ``command`` must stay pasteable, so it is dropped if it would have to be escaped.
    """
    match value:
        case str() if field == "command":
            return value if _COMMAND.fullmatch(value.replace(config_option(), "")) else ""  # no tenant sets that path
        case str() if not isinstance(value, Enum):
            return plain(value, 2 * MAX_VALUE if field in _LONG_FIELDS else MAX_VALUE)
        case tuple() | list():
            items = value[: MAX_COMMANDS if field == "next" else MAX_DETAILS]
            return tuple(_as_plain_text(item, field) for item in items)
        case Mapping():
            return {_as_plain_text(key): _as_plain_text(item, field) for key, item in value.items()}
        case Struct():
            fields = {name: _as_plain_text(getattr(value, name), name) for name in value.__struct_fields__}
            return replace(value, **fields)
    return value


def _title(event: AuditEvent, fleet: str, headline: str, phase: str) -> str:
    phase = phase.upper().replace("_", " ")
    modes = (", dry run" if event.dry_run else "") + (", embedded" if event.embedded else "")
    return f"({fleet}{modes}) {plain(f'{phase}: {headline}', MAX_TITLE)}"


def _approval_lines(event: AuditEvent) -> Iterator[str]:
    if event.phase is not Phase.PENDING:
        return
    with suppress(KeyError, TypeError, ValueError):  # a damaged event must still be notified
        for label, text in PendingRun([from_event(event)]).rows(is_public=True):
            if label != "waiver":  # every notification has that line
                yield f"{label.capitalize()}: {plain(text, 2 * MAX_VALUE)}"


def _caller_lines(callers: Sequence[str]) -> list[str]:
    return [f"Callers: {join_first([plain(caller) for caller in callers], MOST_NAMED)}"] if callers else []


def _headline(event: AuditEvent) -> str:
    data = AnyData.of(event)
    fault = data.fault or "a fault"
    target = target_name(event) or "an unknown target"
    match event.phase:
        case Phase.STUCK:
            return f"{fault} on {target} could not be reverted"
        case Phase.HALTED | Phase.RESUMED:
            author = author_of(event)
            return f"{data.scope or 'the fleet'} was {event.phase}{f' by {author}' if author else ''}"
        case Phase.ANALYSED | Phase.APPROVED:
            workload = AnalysisData.of(event).workload
            subject = f"the failure of {workload} in run" if workload else "run"
            return f"{subject} {event.run} was {event.phase} by {_author(event)}"
        case Phase.FOUND | Phase.CHANGED:
            return _finding_headline(event, target)
    later = (
        f" is waiting for approval (the request expires at {format_time(PendingData.of(event).until)})"
        if event.phase is Phase.PENDING
        else ""
    )
    if event.phase is Phase.ANNOUNCED:
        announced = AnnouncementData.of(event)
        more = len(announced.faults) - 1
        later = f"{f' and {more} more' if more > 0 else ''} at {announced.when}"
    return (
        f"{fault} on {target}{later}" if event.target else event.entry or ComparisonData.of(event).name or "the fleet"
    )


def _finding_headline(event: AuditEvent, target: str) -> str:
    if event.phase is Phase.CHANGED:
        change = ChangeData.of(event)
        return f"{change.new} new findings, {change.gone} resolved"
    return f"{FindingData.of(event).rule or 'a finding'} on {target if event.target else 'no specific target'}"


def _context_lines(event: AuditEvent, fleet: str) -> list[str]:
    modes = [
        *(["dry run: no target was changed"] if event.dry_run else []),
        *(["embedded mode: the cluster is simulated"] if event.embedded else []),
    ]
    owners = EventData.of(event).notified_owners
    return [
        f"Fleet: {fleet}" + (f" ({'; '.join(modes)})" if modes else ""),
        _run_line(event),
        *([f"Target: {plain(target_name(event))}"] if event.target else []),
        *([f"Owner: {join_first([_name(owner) for owner in owners], MAX_DETAILS)}"] if owners else []),
        *([f"Waiver: {plain(waiver, 2 * MAX_VALUE)}"] if (waiver := EventData.of(event).waiver) else []),
    ]


def _run_line(event: AuditEvent) -> str:
    time = format_time(event.at)
    if event.run:
        return f"Run: {plain(event.run)}, {plain(monkey_text(event.entry))}, {time}"
    return f"When: {time}, written by {_name(event.actor)}"


def _name(name: str) -> str:
    """Return a name that can be pasted. One that ``plain`` would change, such as an email address, is set as code."""
    is_code = plain(name) != name and name[0].isalnum() and _COMMAND.fullmatch(name) and " " not in name
    return f"`{name}`" if is_code else plain(name)


def _rollout_lines(case: CaseRow, response: str) -> Iterator[str]:
    for name, release in (("Old", case.old), ("New", case.new)):
        commit = f", commit {release.commit}" if release.commit else ""
        images = "".join(f", image {image}" for image in release.images.values())
        yield f"{name}: {plain(f'revision {release.revision}{commit}{images}', 2 * MAX_VALUE)}"
    yield f"Response: {plain(response, 2 * MAX_VALUE)}"


def _details(event: AuditEvent) -> str:
    data = AnyData.of(event)
    tries = EndData.of(event).tries
    parts = filter(None, (data.reason, data.detail, data.why, data.error))
    return "; ".join([*parts, *([f"after {tries} attempts"] if tries else [])])


def _next_step(event: AuditEvent) -> str:
    run = plain(event.run)
    if event.phase is Phase.ANNOUNCED:
        return _how_to_spare(AnnouncementData.of(event).workloads)
    default = "use `simian audit --run {run}{config}` to see this run's events."
    if not run:
        default = "run `simian status{config}` to see the fleet's current state."
    approve = PendingData.of(event).approve
    step = NEXT_STEPS.get(event.phase, default)
    if event.phase is Phase.PENDING and not _COMMAND.fullmatch(approve):
        step = "run `simian status{config}` to see how to approve or reject the fault."
    return with_plugin(step.format(run=run, approve=approve, config=config_option()))


def _owners_step(event: AuditEvent) -> str:
    if event.phase is not Phase.PENDING:
        return OWNERS_STEPS.get(event.phase, "")
    with suppress(KeyError, TypeError, ValueError):  # a damaged event must still be notified
        pending = from_event(event)
        if not pending.needs_operator:  # the ``edit`` role may annotate neither a namespace nor a node
            place = plain(" ".join(pending.annotated))
            key = approval_key(plain(event.run))
            return f"a user who may annotate the {place} can approve the fault by setting {key}=true."
    return "the fault is injected only if an operator approves it."


def _how_to_spare(workloads: Sequence[AnnouncedWorkloadRow]) -> str:
    """Return instructions for excluding each workload from faults on the day of an announced run."""
    lines = [
        f"to exclude {plain(workload.name)} from faults on the day of the run, use `{workload.spare}`"
        for workload in workloads[:MAX_COMMANDS]
        if _COMMAND.fullmatch(workload.spare)
    ]
    left = len(workloads) - len(lines)
    if left or not lines:
        lines.append(
            f"to exclude {f'any other workload ({left} not shown)' if lines else 'a workload'} from faults "
            f"on the day of the run, set its {SPARE_ON} annotation to that date."
        )
    return "\n".join(lines)


def _author(event: AuditEvent) -> str:
    return AnyData.of(event).author or event.actor


def _facts(event: AuditEvent, fleet: str) -> dict[str, object]:
    """Return the event's fields, for notifiers that send structured data instead of a text message."""
    return {
        "fleet": fleet,
        "phase": str(event.phase),
        "run": plain(event.run),
        "monkey": plain(event.entry),
        "target": plain(target_name(event)),
        "owners": [plain(owner) for owner in EventData.of(event).notified_owners],
        "fault": plain(AnyData.of(event).fault),
        "at": event.at.isoformat(timespec="seconds"),
        "actor": plain(event.actor),
        "dry_run": event.dry_run,
        "embedded": event.embedded,
        **({"rollout": case.data} if (case := OutcomeData.of(event).case) and event.phase is Phase.JUDGED else {}),
    }
