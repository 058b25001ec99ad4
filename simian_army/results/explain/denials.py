"""Explain why a run skipped some targets or injected no fault at all.

This module also summarises the findings of monkeys that only inspect targets and never inject faults.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.runs import IneligibleRow, SummaryData
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.model.waivers import needed_waivers
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first, tally
from simian_army.core.util.values import replace
from simian_army.results.base.advice import to_allow
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.phrases import short_names
from simian_army.results.base.result import REFUSED, Result, sentence
from simian_army.results.base.run_record import RunRecord

NAMED = 3
"""The maximum number of targets or denials to name when explaining a run's result."""

GAPS_NAMED = 20
"""The maximum number of names in a message that lists unreadable namespaces, regions or servers."""

STATES: Mapping[str, str] = {"prove": "unproven", "proved": "proved", "exempt": "exempt"}
"""Maps a finding's state to its display label, for the states that do not count as problems.

``prove`` means that the target has yet to survive a measured fault, ``proved`` that it has, and ``exempt`` that its
owner has accepted the finding.
"""


class Refusal(NamedTuple):
    """The reason why a safety guard denied a fault on a target.

    ``change`` describes what the user could change to allow the fault; empty if there is no suggestion.
    """

    target: str
    guard: str
    reason: Reason
    change: str


def refusals(summary: SummaryData) -> Sequence[Refusal]:
    """Return the safety guards' denials that are recorded in a run's summary, without duplicates."""
    rows = (
        Refusal(fault.name, decision.guard, decision.coded_reason, fault.change_for(decision.guard))
        for fault, decision in summary.denials()
    )
    return list(dict.fromkeys(rows))


def waivers_to_allow(run: RunRecord) -> tuple[str, ...]:
    """Return the fewest waivers, including the run's own, that would allow one of its faults; empty if none would."""
    if run.injected or run.would_be_injected or run.pending:
        return ()
    options = filter(None, (needed_waivers(fault.decisions) for fault in run.summary.denied))
    needed = min(options, key=len, default=())
    return (*needed, *run.fired.waiver.what) if needed and run.fired.waiver else needed


def denials(run: RunRecord) -> Mapping[str, str]:
    """Return the safety guards' reasons for denying faults in this run, keyed by target name."""
    reasons: dict[str, list[str]] = {}
    for name, guard, reason, _ in refusals(run.summary):
        reasons.setdefault(name, []).append(f"{guard}: {reason}")
    for name, text in _denied_at_last(run):
        reasons.setdefault(name, [text])
    return {name: "; ".join(found) for name, found in reasons.items()}


def denials_text(run: RunRecord) -> str:
    """Describe the targets that were selected but then skipped, grouped by reason. Empty if there are none."""
    reasons = _reasons_text(run)
    return reasons and f"no fault was injected into {reasons}"


def _reasons_text(run: RunRecord) -> str:
    names: dict[str, list[str]] = {}
    for name, reason in _without_fault(run).items():
        names.setdefault(reason, []).append(name)
    texts = [f"{join_first(some, 1)} ({reason})" for reason, some in names.items()]
    return join_first(texts, NAMED, "; ") if texts else ""


def explain_denial(run: RunRecord) -> Explanation:
    """Explain why a run injected no fault, and what would change that."""
    skipped = _without_fault(run)
    reasons = set(skipped.values())
    steps = tuple(to_allow((refusal.target, refusal.change) for refusal in refusals(run.summary)))
    if len(reasons) == 1:
        headline = f"No fault was injected into {join_first(list(skipped), 1)}."
        return Explanation(headline, sentence(reasons.pop()), next=steps)
    if skipped:
        return Explanation("No fault was injected.", sentence(f"skipped {_reasons_text(run)}"), next=steps)

    if run.fired and not run.fired.found:
        steps = (Advice("Check which targets the monkey selects", simian("check")),)
    elif rows := not_eligible(run):
        steps = (Advice("Find out why a target is not eligible", simian("why {}", rows[0].target or "TARGET")),)
    return Explanation("No fault was injected.", sentence(nothing_selected_text(run)), next=steps)


def denied_counts(summary: SummaryData) -> str:
    """Count a run's denied faults by the first guard that denied each: ``7 by budget, 1 by quorum``."""
    denied_by = ([each.guard for each in fault.decisions if not each.allowed] for fault in summary.denied)
    return tally(f"by {guards[0]}" for guards in denied_by if guards)


def ineligible_counts(rows: Iterable[IneligibleRow]) -> str:
    """Count a run's ineligible targets by guard: ``40 by opt-in, 2 by min-age``."""
    return tally(f"by {row.guard}" if row.guard else "for other reasons" for row in rows for _ in range(row.count))


def brief_denial_text(run: RunRecord) -> str:
    """Say in one line why a run injected no fault. Guards are only named, because their reasons are long."""
    if any(decision.coded_reason.code is Code.PAUSED for _, decision in run.summary.denials()):
        return f"paused by unrecovered failures; see `{simian('status')}`"
    denied = run.summary.denied
    names = {short_names(fault.group or fault.name) for fault in denied}
    if len(names) == 1:
        guards = dict.fromkeys(decision.guard for _, decision in run.summary.denials())
        return f"{names.pop()} by {', '.join(guards)}"
    if denied:
        return f"{len(denied)} targets: {denied_counts(run.summary)}"
    if not_eligible(run) and not run.fired.eligible:
        return f"no target is eligible: {ineligible_counts(not_eligible(run))}"
    return short_names(explain_denial(run).cause)


def gaps_text(gaps: Sequence[str]) -> str:
    """Return a sentence that names the namespaces, regions or servers that could not be read."""
    return sentence(f"could not read {join_first(gaps, GAPS_NAMED, '; ')}")


def without_reasons(found: Result, run: RunRecord) -> Result:
    """Return the run's result without its denials and their remedies. Use this if they have already been printed."""
    explanation = found.explanation
    if found.state == REFUSED and was_refused(run):
        explanation = Explanation("No fault was injected, for the reasons above.", notes=explanation.notes)
    printed = (sentence(denials_text(run)), explain_denial(run).cause)
    notes = tuple(note for note in explanation.notes if note not in printed)
    steps = () if found.state == REFUSED else explanation.next
    return replace(found, explanation=replace(explanation, notes=notes, next=steps))


def was_refused(run: RunRecord) -> bool:
    """Return True if a guard ruled out any of this run's targets, or if a fault is waiting for approval.

    Return False if the run simply found no targets. Also return False if some targets were ineligible but the monkey
    would have selected none anyway, for example because its percentage rounds down to 0.
    """
    return bool(_without_fault(run)) or (bool(not_eligible(run)) and not _selects_none(run))


def nothing_selected_text(run: RunRecord) -> str:
    """Explain why no target was selected."""
    if _selects_none(run):
        return f"the monkey's `mode` setting selects 0 of {run.summary.eligible} eligible targets"
    reasons = [f"{row.count} not eligible, {row.guard}: {row.reason}" for row in not_eligible(run)]
    reason = join_first(reasons, NAMED, "; ")
    announced = run.fired.announced
    if announced:
        return (
            f"the targets announced for this run ({join_first(announced, NAMED)}) are no longer eligible: "
            f"{reason or 'not found'}"
        )
    return reason or "no target was found"


def _without_fault(run: RunRecord) -> Mapping[str, str]:
    """Return an explanation for each fault that was denied or is awaiting approval, keyed by target name."""
    waiting = {name: f"waiting for approval: {command}" for name, command in run.pending.values()}
    return {**denials(run), **waiting}


def _denied_at_last(run: RunRecord) -> Iterator[tuple[str, str]]:
    """Yield the target name and the reason for each fault that was denied just before its injection."""
    yield from run.withdrawn
    withdrawn = [fault for fault in run.faults.values() if fault.end_phase == Phase.DENIED and not fault.is_restart]
    yield from ((fault.name, fault.why.text) for fault in withdrawn)


def not_eligible(run: RunRecord) -> Sequence[IneligibleRow]:
    """Return the number of ineligible targets for each reason."""
    return run.summary.not_eligible or run.fired.not_eligible


def _selects_none(run: RunRecord) -> bool:
    """Return True if the monkey's mode selects none of the eligible targets, as when a percentage rounds down to 0."""
    return bool(run.summary.eligible) and not run.summary.wanted


def findings_text(states: Iterable[str]) -> str:
    """Count findings by their states, as in ``2 problems, 1 exempt``. Any state outside ``STATES`` is a problem."""
    counts = Counter(STATES.get(state, "") for state in states)
    problems = counted(counts[""], "problem") if counts[""] else "no problems"
    return f"{problems}, {counts['exempt']} exempt" if counts["exempt"] else problems
