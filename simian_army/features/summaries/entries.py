"""Reduce a workload's view to the codes of its entry in a summary, and word those codes again for its owner."""

from msgspec import structs

from simian_army.core.events.event import BY_INJECT
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.util.values import Value, replace
from simian_army.features.summaries.texts import code_text
from simian_army.features.summaries.workloads import Workload
from simian_army.results.base.cause_texts import CAUSE_TEXTS
from simian_army.results.base.explanation import UNKNOWN, Explanation
from simian_army.results.base.result import sentence
from simian_army.results.explain.cause_advice import advice_for
from simian_army.results.fleet.namespace_summary import (
    MAX_FAULTS,
    MAX_INDIRECT_FAULTS,
    Consent,
    PastFault,
    PendingFault,
    Plan,
    Screening,
    SummaryFailure,
    WorkloadSummary,
)
from simian_army.results.fleet.workload_faults import WorkloadFault
from simian_army.results.fleet.workload_view import MonkeyPlan, WorkloadConsent, WorkloadView
from simian_army.results.runs.failures import WorkloadFailure


def to_entry(workload: Workload, view: WorkloadView) -> WorkloadSummary:
    """Return a view without any text, author or name from another namespace."""
    namespace = workload.namespace
    plans = [_confined(_codes_of(plan, Plan), namespace) for plan in view.plans]
    faults = [_past_fault(fault, namespace) for fault in view.faults]
    consent = view.consent
    retest = view.retest
    named = {plan.monkey for plan in plans} | {fault.monkey for fault in faults}
    if retest and retest.monkey not in named:
        retest = replace(retest, monkey="")
    return WorkloadSummary(
        kind=workload.kind,
        name=workload.name,
        screenings=tuple(_codes_of(plan, Screening) for plan in plans if plan.role == "target"),
        denial=view.denial,
        faults=tuple(fault for fault in faults if fault.role != "indirect-caller")[-MAX_FAULTS:],
        indirect_faults=tuple(fault for fault in faults if fault.role == "indirect-caller")[-MAX_INDIRECT_FAULTS:],
        consent=consent and Consent(consent.code, consent.label if consent.label.startswith("simian-army/") else ""),
        plans=tuple(plans),
        is_halted=bool(view.halts),
        blocked_by=tuple(view.blocked_by),
        pending=tuple(_confined(pending, namespace) for pending in view.pending),
        failures=tuple(map(_coded_failure, view.failures[-MAX_FAULTS:])),
        retest=retest,
    )


def to_view(workload: str, entry: WorkloadSummary, *, is_complete: bool) -> WorkloadView:
    """Return the view that an entry describes. An earlier release's entry has only screenings, a denial and faults."""
    plans = entry.plans or [Plan(**structs.asdict(screening)) for screening in entry.screenings]
    faults = sorted((*entry.faults, *entry.indirect_faults), key=lambda fault: fault.at)
    return WorkloadView(
        workload,
        consent=WorkloadConsent(entry.consent.code, entry.consent.label) if entry.consent else None,
        plans=[MonkeyPlan(**structs.asdict(plan), reason=code_text(plan.code)) for plan in plans],
        halts=["A halt covers this workload; an operator can see who set it, and why"] if entry.is_halted else [],
        blocked_by=entry.blocked_by,
        pending=entry.pending,
        faults=[WorkloadFault(**structs.asdict(fault), explanation=_explain_result(fault)) for fault in faults],
        denial=entry.denial,
        failures=[_worded_failure(workload, failure, faults) for failure in entry.failures],
        retest=entry.retest,
        unread=[] if is_complete else ["all workloads and halts in the agent's latest search"],
    )


def _codes_of[Coded: Value](value: Value, kind: type[Coded]) -> Coded:
    """Return only those fields of a value that ``kind`` has."""
    return kind(**{name: getattr(value, name) for name in kind.__struct_fields__})


def _confined[Targeted: (Plan, PastFault, PendingFault)](entry: Targeted, namespace: str) -> Targeted:
    """Omit a target in another namespace. Its monkey is omitted too, because it may be named after that tenant."""
    scope, _, name = entry.target.partition(" ")[2].partition("/")
    if not name or scope == namespace:
        return entry
    return replace(entry, target="") if isinstance(entry, PendingFault) else replace(entry, target="", monkey="")


def _past_fault(fault: WorkloadFault, namespace: str) -> PastFault:
    via = tuple(hop.removeprefix(f"{namespace}/") if hop.startswith(f"{namespace}/") else "" for hop in fault.via)
    monkey = "" if fault.monkey == BY_INJECT else fault.monkey
    return _confined(replace(_codes_of(fault, PastFault), via=via, monkey=monkey), namespace)


def _coded_failure(failure: WorkloadFailure) -> SummaryFailure:
    coded = SummaryFailure(failure.at, failure.run, failure.fault, failure.is_open, failure.is_analysed)
    cause = failure.diagnosis
    if cause is None:
        return coded
    coded = replace(coded, cause=cause.code, is_inferred=cause.is_inferred, is_caller=cause.is_caller)
    namespace, _, pod = cause.pod.partition("/")
    is_inspectable = failure.workload.startswith(f"{namespace}/") and not cause.was_restarted
    return replace(coded, pod=pod, container=cause.container) if is_inspectable else coded


def _explain_result(fault: PastFault) -> Explanation:
    cause = CAUSE_TEXTS.get(CauseCode(fault.cause or CauseCode.UNKNOWN), "")
    return Explanation(sentence(code_text(fault.code)), sentence(cause), cause_code=fault.cause)


def _worded_failure(workload: str, failure: SummaryFailure, faults: list[PastFault]) -> WorkloadFailure:
    code = next((fault.code for fault in faults if fault.run == failure.run and fault.result == "failed"), "")
    headline = f"under {failure.fault or 'a fault'}, {code_text(code) if code else 'the workload failed'}"
    text = CAUSE_TEXTS.get(failure.cause, "")
    pod = f"{workload.partition('/')[0]}/{failure.pod}" if failure.pod else ""
    cause = FailureCause(workload, failure.cause, "", pod=pod, container=failure.container, is_caller=failure.is_caller)
    explanation = Explanation(
        sentence(headline),
        sentence(f"probably, {text}" if text and failure.is_inferred else text) or UNKNOWN,
        next=tuple(advice_for(cause, for_owner=True)),
        notes=("Its cause has been recorded.",) if failure.is_analysed else (),
        cause_code=failure.cause,
    )
    about = workload, failure.run, failure.at, failure.fault, explanation
    return WorkloadFailure(*about, analyse_command="", is_analysed=failure.is_analysed, is_open=failure.is_open)
