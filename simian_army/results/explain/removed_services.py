"""Explain what the outage of a whole service showed about the journeys that cover it."""

from collections.abc import Sequence

from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence
from simian_army.core.model.journeys import BASELINE_VISITS
from simian_army.core.util.text import join_first
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.phrases import name_list, short_names
from simian_army.results.verdict.removed_services import broken_promises, broken_routes, works_without_target

NAMED = 3
"""The most journeys that a sentence names."""


def explain_answer(evidence: FaultEvidence) -> Explanation | None:
    """Explain a passed outage. Return None for any other fault, or if the evidence has no journey."""
    journeys = [probe for probe in evidence.probes if probe.visits]
    if not (evidence.criteria.removes_service and journeys):
        return None
    target = short_names(evidence.workloads[0].name)
    broken = broken_routes(evidence)
    failing = [journey for journey in journeys if journey in broken]
    working = [journey for journey in journeys if works_without_target(evidence, journey)]
    undecided = [journey for journey in journeys if journey not in (*failing, *working)]

    answers = list[str]()
    if failing:
        answers.append(f"{_subject(failing, 'fails', 'fail')} without {target}.")
    if routes := [route.recipient for route in broken if not route.visits and not failing]:
        answers.append(f"Requests to {name_list(list(dict.fromkeys(routes)))} fail without {target}.")
    if working:
        answers.append(f"{_subject(working, 'works', 'work')} without {target}.")
    if undecided:
        reason = f"that takes {BASELINE_VISITS} visits without a failure, after its last pod has gone"
        answers.append(f"{_subject(undecided, 'was', 'were')} not shown to work without {target}: {reason}.")
    headline, *notes = answers
    return Explanation(headline, notes=tuple(notes))


def broken_promise_cause(evidence: FaultEvidence, workload: str) -> FailureCause | None:
    """Return why a workload failed, if a journey that it is accountable for needs a service that is optional."""
    target = evidence.workloads[0].name
    if not any((route.workload or target) == workload for route in broken_promises(evidence)):
        return None
    # The caller's owner reads this too, and may not learn the names of other namespaces or of journeys.
    text = "A journey lists the missing service as optional, but failed without it."
    return FailureCause(workload, CauseCode.OPTIONAL_DEPENDENCY, text)


def broken_promise_headline(evidence: FaultEvidence) -> str:
    """Return the headline of an outage that broke a journey whose configuration says otherwise; else empty."""
    journeys = broken_promises(evidence)
    target = short_names(evidence.workloads[0].name)
    return f"{_subject(journeys, 'fails', 'fail')} without {target}, which is listed as optional." if journeys else ""


def _subject(journeys: Sequence[ProbeEvidence], singular: str, plural: str) -> str:
    names = [journey.visits.journey for journey in journeys if journey.visits]
    return (
        f"The journey {names[0]} {singular}" if len(names) == 1 else f"The journeys {join_first(names, NAMED)} {plural}"
    )
