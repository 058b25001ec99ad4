"""Explain one fault's outcome from its JUDGED event alone, for operators or for the owner of some workloads."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from enum import Enum

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.events.severity import BAD
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.fault_evidence import (
    FaultEvidence,
    ProbeEvidence,
    ResultKind,
    WorkloadEvidence,
    WorkloadResult,
)
from simian_army.core.model.callers import may_name
from simian_army.core.model.outbound_ports import describe_port
from simian_army.core.model.reasons import Code
from simian_army.core.util.text import join_first
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.results.base.advice import (
    TO_MEASURE,
    TO_PROVE_USE,
    TO_SEE_HARM,
    to_finish_revert,
    to_measure_callers,
    to_record_cause,
)
from simian_army.results.base.explanation import UNKNOWN, Advice, Explanation
from simian_army.results.base.phrases import LOSSES, FaultWords, duration_text, name_list, short_names, workload_names
from simian_army.results.base.result import sentence, worst_qualifier
from simian_army.results.base.run_record import ROLLOUT
from simian_army.results.explain.call_chains import chain_notes, routes_for_owner
from simian_army.results.explain.caller_notes import connection_notes
from simian_army.results.explain.cause_advice import advice_for, advice_for_user_errors, to_end_outage
from simian_army.results.explain.causes import restarted_callers
from simian_army.results.explain.cloud_causes import cloud_notes, to_declare_callers
from simian_army.results.explain.outcomes import outcome_kind, read_outcome, workload_results
from simian_army.results.explain.packet_notes import packet_warnings
from simian_army.results.explain.past_tense import in_past_tense
from simian_army.results.explain.pod_notes import NAMED, crash_reason, excuse_notes
from simian_army.results.explain.removed_services import broken_promise_headline, explain_answer
from simian_army.results.explain.retest_status import RetestStage, RetestStatus, retest_advice
from simian_army.results.explain.user_impact import (
    NOT_MEASURED,
    describe_counter_gaps,
    describe_unmeasured_callers,
    describe_unproven_routes,
    describe_users,
    distinct_probes,
    totals_of,
)
from simian_army.results.explain.workload_notes import retest_notes, side_effect_notes
from simian_army.results.verdict.known_use import unmeasured_callers, unproven_routes
from simian_army.results.verdict.outbound import (
    cut_route,
    describe_pass,
    has_hung,
    needs_optional_dependency,
    outbound_notes,
)
from simian_army.results.verdict.real_work import failing_services, stalled_workers
from simian_army.results.verdict.real_work_notes import annotation_notes
from simian_army.results.verdict.removed_services import broken_promises
from simian_army.results.verdict.rules import counter_gaps, lacks_witness, waited_too_long

_DOUBTS: Mapping[Code, str] = {
    **dict.fromkeys((Code.ENDED_EARLY, Code.EFFECT_GONE, Code.BY_WATCHDOG), "the test was cut short"),
    **dict.fromkeys((Code.NOT_EXPOSED, Code.NO_TRAFFIC), "nothing was tested"),
    **dict.fromkeys((Code.STEADY_STATE_UNKNOWN, Code.RECOVERY_UNSEEN, Code.TAKEN_OVER), "evidence is missing"),
    Code.UNSCHEDULABLE: "not every pod was replaced",
    Code.SCALED_IN: "not every replica was replaced",
    Code.RELEASED: "a release interfered with the test",
}
"""How the headline of an inconclusive fault ends."""

ENDED_EARLY = "The fault was ended as soon as the harm was seen, so a lasting one could fail many more requests."

NO_EVENTS = "Kubernetes Events may explain more, but Simian Army has no permission to list them."

_ASK_FOR_ANALYSIS = Advice("The workload gets no more faults until an operator records the cause")
_ASK_FOR_REVERT = Advice("Ask an operator to undo the change that remains")

_IN_FRONT_OF_PODS = {"service": "Service", **dict.fromkeys(("virtualservice", "backendtrafficpolicy"), "route")}
"""The kinds of target that route requests to the affected workloads, and so are not their dependencies."""

_MAY_NOT_HAVE_HAPPENED = (Code.NO_EFFECT, Code.EFFECT_UNSEEN, Code.INJECTION_UNKNOWN, Code.NOT_AS_PLANNED)


class _Harm(Enum):
    """How a workload failed, as the start of a sentence. If several apply, the first is the headline."""

    RESTART = "{workloads} became unhealthy"
    CRASH = "{workloads} crashed"
    LATE = "{workloads} did not recover"
    UNSCHEDULABLE = "{workloads} could not replace every pod"
    STALLED = "{workloads} stopped making progress"
    REQUESTS = "Requests to {workloads} failed"
    UNREADY = "{workloads} had no ready pod"
    DEPENDENT = "{workloads} stopped serving"
    HEALTH_CHECK = "{workloads} failed a health check"


def explain_outcome(judged: AuditEvent, *, has_other_faults: bool = False) -> Explanation:
    """Explain a fault's outcome to an operator, who may see everything. Its run's other faults may fail too."""
    return replace(_Outcome.of(judged, None), has_other_faults=has_other_faults).explain()


def explain_in_message(judged: AuditEvent, workloads: Collection[str]) -> Explanation:
    """Return ``explain_for_owner`` with the owner's own next steps, whose commands need only the ``edit`` role."""
    is_rollout = bool(OutcomeData.of(judged).case)  # it involves only one workload, so nothing has to be hidden
    return replace(_Outcome.of(judged, None if is_rollout else workloads), is_edit_only=True).explain()


def explain_for_owner(judged: AuditEvent, workloads: Collection[str]) -> Explanation:
    """Explain what a fault did to these workloads, such as ``shop/Deployment/web``, and reveal nothing about others.

    Stored messages may name any workload or probe, so only typed evidence about these workloads is used.
    """
    return _Outcome.of(judged, workloads).explain()


def kind_for_owner(judged: AuditEvent, workloads: Collection[str]) -> ResultKind:
    """Return the worst result among these workloads, which may be better than the fault's."""
    kinds = {result.result for name, result in workload_results(judged).items() if name in workloads}
    worst_first: tuple[ResultKind, ...] = ("failed", "inconclusive", "passed")
    return next((kind for kind in worst_first if kind in kinds), "not tested")


def qualifier_for_owner(judged: AuditEvent, workloads: Collection[str]) -> str:
    """Return what the passes of these workloads leave unproven."""
    results = workload_results(judged)
    return worst_qualifier(result.shown_qualifier for name, result in results.items() if name in workloads)


def explain_block(ledger: Ledger, attempt: Attempt) -> Explanation:
    """Explain the failure that still blocks a fault's workloads.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    judged = read_outcome(ledger, attempt.run, attempt.target)
    if judged and OutcomeData.of(judged).outcome == BAD:
        return explain_outcome(judged)
    cause = attempt.stopped.cause if attempt.stopped else "failed"
    return Explanation(sentence(f"the run {cause}"), next=(to_record_cause(attempt.run),))


def doubt_headline(fault: FaultWords, code: Code) -> str:
    """Return the headline of a fault that is inconclusive for this reason, to be finished by ``sentence``."""
    if code in _MAY_NOT_HAVE_HAPPENED:
        return f"The {fault.kind} fault on {fault.subject} proved nothing."
    return f"{fault}, but {_DOUBTS.get(code, 'the result is unclear')}"


def stuck_headline(kind: str, target: str) -> str:
    """Return the headline of a fault that was not reverted."""
    return f"The {kind} fault on {target} was not reverted."


class _Outcome(Value):
    """The part of an outcome that one reader may see. ``owned`` is None for an operator.

    If ``is_edit_only``, the reader cannot run an operator's commands.
    """

    judged: AuditEvent
    data: OutcomeData
    evidence: FaultEvidence
    owned: Collection[str] | None
    results: Mapping[str, WorkloadResult]
    has_other_faults: bool = False
    is_edit_only: bool = False

    @classmethod
    def of(cls, judged: AuditEvent, owned: Collection[str] | None) -> _Outcome:
        data = OutcomeData.of(judged)
        results = workload_results(judged)
        visible = {name: result for name, result in results.items() if owned is None or name in owned}
        return cls(judged, data, data.evidence or _released_evidence(data, results), owned, visible)

    def explain(self) -> Explanation:
        kind = self._kind()
        explanation = self._with_continuing_outage(self._explain(kind), kind)
        notes = [*explanation.notes, *retest_notes(self.results, with_reasons=self.owned is None)]
        notes += chain_notes(self.evidence, None if self.owned is None else self.results)
        notes += connection_notes(self.evidence, self._with("failed"))
        notes += annotation_notes(self._visible_evidence)
        events = self.data.pods.events if self.data.pods else ()
        notes += excuse_notes([event for event in events if self.owned is None or event.group in self.results])
        if self.owned is None:
            notes += side_effect_notes(self.data)
            notes += cloud_notes(self.evidence.workloads)
            notes += [sentence(probe.caveat) for probe in self.evidence.probes if probe.caveat]
        if self.owned is None or self._target in self.results:
            notes += packet_warnings(self.evidence)
        if self._lacks_events():
            notes.append(NO_EVENTS)
        is_blocked = self.data.outcome == BAD and (self.owned is None or kind == "failed") and not self.judged.dry_run
        steps = [*explanation.next, *(to_declare_callers(self.data.pods) if self.owned is None else ())]
        if is_blocked:
            steps += self._to_record_causes()
        names = {short_names(workload.name) for workload in self.evidence.workloads}  # AWS names may look like words
        return replace(
            explanation,
            headline=sentence(explanation.headline, names),
            cause=short_names(in_past_tense(explanation.cause)),
            details=tuple(map(in_past_tense, explanation.details)),
            users=self._users(),
            notes=tuple(map(short_names, notes)),
            next=tuple(dict.fromkeys(steps)),
        )

    def _to_record_causes(self) -> Iterator[Advice]:
        """Yield a command for each workload. An owner's command never covers another team's failure."""
        workloads = [name for name in self.data.to_analyse if self.owned is None or name in self.owned]
        if self.is_edit_only:
            yield from map(self._to_annotate, workloads[:NAMED])
            return
        if self.owned is None and len(workloads) <= 1 and not self.has_other_faults:
            yield to_record_cause(self.judged.run, self.data.cause_of(workloads[0]) if workloads else None)
            return
        for workload, name in list(workload_names(workloads).items())[:NAMED]:
            yield to_record_cause(self.judged.run, self.data.cause_of(workload), name)

    def _to_annotate(self, workload: str) -> Advice:
        """Return the next step that the view of a workload has when it has just failed."""
        stage = RetestStage.AWAITS_ANALYSIS if self._is_rollout else RetestStage.NOT_REQUESTED
        advice = retest_advice(workload, RetestStatus(stage, self.judged.run))
        return advice if advice and advice.command else _ASK_FOR_ANALYSIS

    def _explain(self, kind: ResultKind) -> Explanation:
        if kind == "failed":
            return self._failure()
        if kind == "inconclusive":
            return self._doubt()
        if self.owned is None and (answer := explain_answer(self.evidence)):
            limits = self._explain_measurement(answer.headline)
            return replace(limits, notes=(*answer.notes, *limits.notes))
        is_outbound = self.evidence.criteria.cut_port and self._target in self._with("passed")
        return self._outbound_pass() if is_outbound else self._pass()

    def _kind(self) -> ResultKind:
        return outcome_kind(self.judged) if self.owned is None else kind_for_owner(self.judged, self.owned)

    def _with_continuing_outage(self, explanation: Explanation, kind: ResultKind) -> Explanation:
        """Make an outage that had not ended the headline, and ending it the first step."""
        evidence = self._visible_evidence
        failing = evidence.still_failing
        # If a stall fails the run, it already has its own headline and advice.
        stalled = [worker.workload for worker in stalled_workers(evidence)] if kind == "inconclusive" else []
        if not (failing or stalled) or kind not in ("failed", "inconclusive") or evidence.ending == "not reverted":
            return explanation

        names = list(dict.fromkeys(filter(None, failing or stalled)))
        subject = f"Requests to {name_list(names)} were" if names else "A health check was"
        if journey := next((each.visits for each in evidence.probes if each.visits and each.is_still_failing), None):
            subject = f"The journey {journey.journey} is"
        outage = f"{subject} still failing" if failing else f"Work in {name_list(names)} had not resumed"
        is_repeated = kind == "failed" and next(iter(self._harmed())) in (_Harm.REQUESTS, _Harm.HEALTH_CHECK)
        at = format_time(self.judged.at, TimeForm.SECOND)
        return replace(
            explanation,
            headline=f"{outage} at {at}, after {self._fault.seen_by(name_list(names))}",
            notes=explanation.notes if is_repeated else (sentence(explanation.headline), *explanation.notes),
            next=(to_end_outage(names), *explanation.next),
        )

    # Failures

    def _failure(self) -> Explanation:
        if self.evidence.ending == "not reverted":
            cause = sentence(self.data.detail) if self.owned is None else ""
            step = _ASK_FOR_REVERT if self.is_edit_only else to_finish_revert()
            return Explanation(stuck_headline(self.data.fault, self.data.target.name), cause, next=(step,))

        if self._is_rollout:
            cause = sentence(self.data.detail) if self.owned is None else ""
            headline = f"The rollout of {short_names(self._target)} violated the steady state."
            return Explanation(headline, cause, next=self._advice((), [self._target]), cause_code=CauseCode.UNKNOWN)

        harmed = self._harmed()
        harm, names = next(iter(harmed.items()))
        failed = [name for some in harmed.values() for name in some]
        causes = self._causes(failed)
        observed = sentence(self._observation(harm, names))
        has_evidence = any(cause.code is not CauseCode.UNKNOWN or cause.pod or cause.resource for cause in causes)
        described = _describe_causes(causes, failed)
        others = [other.value.format(workloads=name_list(some)) for other, some in list(harmed.items())[1:]]
        with_user_errors = {service.workload for service in failing_services(self.evidence)}
        with_logs = with_user_errors - restarted_callers(self.evidence)
        explained = {cause.workload for cause in self.data.causes if cause.code is not CauseCode.UNKNOWN or cause.pod}
        unexplained = [name for name in failed if name in with_logs and name not in explained]
        logs = [step for name in unexplained[:NAMED] for step in advice_for_user_errors(name)]
        notes = [sentence(f"{text}, too") for text in others]
        if harm is _Harm.REQUESTS and self.evidence.hold and self.evidence.ending == "for harm":
            notes.append(ENDED_EARLY)
        return Explanation(
            self._failure_headline(harm, name_list(names)),
            (described if has_evidence else f"{described} {observed}".strip()) or UNKNOWN,
            next=(*logs, *self._advice(causes, failed)),
            notes=tuple(notes),
            details=(observed,) if has_evidence and observed else (),
            cause_code=causes[0].code if causes else CauseCode.UNKNOWN,
        )

    def _harmed(self) -> dict[_Harm, list[str]]:
        """Group the failed workloads by how they failed. One without evidence of its own only shares a failure."""
        failed = self._with("failed") or [self._target]
        harms = {each.name: self._harm_to(each) for each in self.evidence.workloads if each.name in failed}
        grouped = {harm: [name for name in harms if harms[name] is harm] for harm in _Harm}
        return {harm: names for harm, names in grouped.items() if names} or {_Harm.HEALTH_CHECK: failed}

    def _harm_to(self, workload: WorkloadEvidence) -> _Harm | None:
        has_restart_problem = any(problem.caller == workload.name for problem in self.evidence.restart_problems)
        failing = {service.workload for service in failing_services(self.evidence)}
        signs = {
            _Harm.RESTART: has_restart_problem,
            _Harm.CRASH: workload.crashed,
            _Harm.LATE: workload.recovery == "late",
            _Harm.UNSCHEDULABLE: waited_too_long(workload, self.evidence.recovery_limit),
            _Harm.STALLED: any(worker.workload == workload.name for worker in stalled_workers(self.evidence)),
            _Harm.REQUESTS: self._broken([workload.name]) or workload.name in failing,
            _Harm.UNREADY: workload.outage and workload.outage.service,
            _Harm.DEPENDENT: needs_optional_dependency(self.evidence) or broken_promises(self.evidence),
        }
        return next((harm for harm, is_shown in signs.items() if is_shown), None)

    def _failure_headline(self, harm: _Harm, workloads: str) -> str:
        fault = self._fault
        start = harm.value.format(workloads=workloads)
        if harm is _Harm.DEPENDENT and self.owned is None and (headline := broken_promise_headline(self.evidence)):
            return headline
        if harm is _Harm.RESTART and self.data.coded_detail.code is Code.RESTART_HARM:
            return f"{start} after the run restarted its pods."
        broken = [probe for probe in self.evidence.probes if probe.state == "broken" and probe.workload in self.results]
        if harm is _Harm.REQUESTS and broken and all(probe.recipient != probe.workload for probe in broken):
            start = f"Requests through {workloads} failed"
        journeys = [probe.visits.journey for probe in self._broken(["", *self._with("failed")]) if probe.visits]
        if journeys and harm in (_Harm.REQUESTS, _Harm.HEALTH_CHECK):
            return f"The journey{'s' * (len(journeys) > 1)} {name_list(journeys)} failed after {fault}"
        if harm is _Harm.LATE and self.data.limit:
            start += f" within {duration_text(self.data.limit)}"
            if workloads == fault.subject and fault.kind in LOSSES:
                return f"{start} of losing {LOSSES[fault.kind]}"
        return f"{start} after {fault.seen_by(workloads)}"

    def _observation(self, harm: _Harm, names: Sequence[str]) -> str:
        """Return the evidence for the harm to these workloads."""
        evidence = self.evidence
        if harm is _Harm.CRASH and self.data.pods:
            return crash_reason(event for event in self.data.pods.events if event.group in names).seen
        if harm in (_Harm.UNSCHEDULABLE, _Harm.UNREADY):
            harmed = [each for each in evidence.workloads if each.name in names]
            pods = [str(pod) for each in harmed for pod in each.unschedulable]
            return join_first(
                pods if harm is _Harm.UNSCHEDULABLE else [str(each.outage) for each in harmed], NAMED, "; "
            )
        if broken := self._broken(names if harm is _Harm.REQUESTS else [""] if harm is _Harm.HEALTH_CHECK else []):
            details = [probe.detail for probe in broken if not probe.visits]  # the `users` line has a journey's step
            return join_first(details, NAMED, "; ")
        if harm in (_Harm.STALLED, _Harm.REQUESTS, _Harm.DEPENDENT):  # the cause or the `users` line has the counters
            return ""
        owns_blast_radius = all(each.name in self.results for each in evidence.workloads if each.role != "caller")
        if harm is _Harm.LATE and evidence.recovery_detail.seen and owns_blast_radius:
            return f"at the last check, {evidence.recovery_detail.seen}"
        return self.data.detail if self.owned is None else ""

    # Other results

    def _doubt(self) -> Explanation:
        reason = self.data.coded_detail
        waiting = self._with("inconclusive")
        causes = self._causes(waiting)
        described = _describe_causes(causes, waiting)
        steps = self._advice(causes, ())
        if self.owned is not None:
            is_own_doubt = self._target in self.results and outcome_kind(self.judged) == "inconclusive"
            is_own_doubt = is_own_doubt and not self._has_release_elsewhere()
            incomplete = f"{self._fault}, but the test of {name_list(waiting)} is incomplete"
            headline = doubt_headline(self._fault, reason.code) if is_own_doubt else incomplete
            return Explanation(headline, described, next=steps)

        headline = doubt_headline(self._fault, reason.code)
        if reason.code is Code.NOT_EXPOSED and reason.seen:
            return Explanation(headline, sentence(reason.seen), next=self._to_be_felt())
        if described and reason.code is Code.UNSCHEDULABLE:
            return Explanation(headline, described, next=steps, details=(sentence(reason.text),))
        return Explanation(headline, sentence(reason.text), next=steps)

    def _has_release_elsewhere(self) -> bool:
        """Return True if a dependency was released in another namespace than the target's."""
        namespace = self._target.partition("/")[0]
        releases = [release for each in self.evidence.workloads for release in each.dependency_releases]
        return not all(may_name(release.workload, namespace) for release in (*releases, *self.evidence.nearby_releases))

    def _outbound_pass(self) -> Explanation:
        evidence = self.evidence
        headline = f"{self._fault.subject} had a pod cut off from {describe_port(evidence.criteria.cut_port)}"
        steps: tuple[Advice, ...] = (TO_MEASURE,) if self.owned is None and not cut_route(evidence) else ()
        if has_hung(evidence):
            steps = self._advice([FailureCause(self._target, CauseCode.DEPENDENCY_HANG, "")], ())
        return Explanation(f"{headline}, and {describe_pass(evidence)}", next=steps, notes=outbound_notes(evidence))

    def _pass(self) -> Explanation:
        passed = self._with("passed")
        if not passed and self.owned is not None:
            return Explanation(f"{self._fault}, but that did not test {name_list(self.results or self.owned)}")
        if not passed and lacks_witness(self.evidence):
            headline = f"{self._fault}, but nothing measured its clients"
            return Explanation(headline, next=(Advice(f"To test them, turn measuring on, and {TO_SEE_HARM}"),))
        if not passed:
            headline = f"{self._fault}, but no workload was seen to feel it"
            return Explanation(headline, next=self._to_be_felt())

        headline = self._pass_headline(passed)
        if causes := [cause for cause in self._causes(passed) if cause.code is not CauseCode.UNKNOWN]:
            described = _describe_causes(causes, [cause.workload for cause in causes])
            return Explanation(headline, described, next=self._advice(causes, ()), cause_code=causes[0].code)
        if stopping := [name for name in self.data.lost_at_shutdown if name in self.results]:
            observed = f"A pod of {name_list(stopping)} was terminating when requests failed."
            emptied = {each.name for each in self.evidence.workloads if each.lowest_ready == 0}
            draining = [name for name in stopping if name not in emptied]  # the others' traffic had nowhere to go
            steps = self._advice([FailureCause(name, CauseCode.CUT_AT_SHUTDOWN, "") for name in draining], ())
            return Explanation(headline, observed, next=steps, cause_code=CauseCode.UNKNOWN)
        return self._explain_measurement(headline)

    def _explain_measurement(self, headline: str) -> Explanation:
        """Explain a pass without lost requests, with whatever was not measured."""
        is_unmeasured = self.owned is None and self.data.qualifier == "unmeasured"
        if gaps := self._counter_gaps():
            return Explanation(headline, notes=(sentence(describe_counter_gaps(self._visible(gaps))),))
        if self._is_partly_measured():
            return self._explain_partial_pass(headline)
        return Explanation(headline, next=(TO_MEASURE,) if is_unmeasured else ())

    def _explain_partial_pass(self, headline: str) -> Explanation:
        """Explain a pass that rests on routes which may not use the workload, or on only some of its callers."""
        notes = list[str]()
        steps = list[Advice]()
        workloads = self._partly_measured() or [self._target]
        if unproven := unproven_routes(self.evidence, workloads):
            notes.append(describe_unproven_routes(self._visible(unproven), workloads))
            steps.append(TO_PROVE_USE)
        unmeasured = unmeasured_callers(self.evidence)
        if unmeasured or not unproven:
            notes.append(describe_unmeasured_callers(self._visible(unmeasured)))
            steps += [to_measure_callers()] if self.owned is None else []
        return Explanation(headline, next=tuple(steps), notes=tuple(map(sentence, notes)))

    def _visible(self, workloads: Sequence[str]) -> list[str]:
        return [name for name in workloads if self.owned is None or name in self.results]

    def _counter_gaps(self) -> Sequence[str]:
        if self.owned is None:
            return self.data.counter_gaps
        return counter_gaps(self.evidence, [name for name, result in self.results.items() if result.is_partly_measured])

    def _partly_measured(self) -> list[str]:
        """Return the workloads whose pass is only partly measured, without the callers if there are others."""
        names = [name for name, result in self.results.items() if result.is_partly_measured]
        return [name for name in names if self.results[name].role != "caller"] or names

    def _is_partly_measured(self) -> bool:
        if self.owned is None:
            return bool(self.data.unmeasured_callers or self.data.unproven_routes)
        return any(result.is_partly_measured for result in self.results.values())

    def _pass_headline(self, passed: Sequence[str]) -> str:
        fault = self._fault
        if self._target in passed and (self.data.recovered is not None or len(passed) == 1):
            has_recovered = self.data.recovered or fault.kind in (*LOSSES, "instance-stop")
            ending = f"recovered{_speed(self.data.recovered)}" if has_recovered else "stayed healthy"
            return f"{fault}, and {ending}"

        others = [name for name in passed if name != self._target]
        losses = ("pod removed", "pod evicted", "pod unready")
        if recovered := [name for name in others if self.results[name].felt in losses]:
            seconds = max(self.data.group_seconds.get(name) or 0.0 for name in recovered)
            return f"{fault}, and {name_list(recovered)} recovered{_speed(seconds or None)}"
        return f"{fault}, and {name_list(others)} stayed healthy"

    def _to_be_felt(self) -> tuple[Advice, ...]:
        advice = self.evidence.criteria.advice
        return (Advice(f"To make a workload feel the fault, {advice}"),) if advice else ()

    # What the reader may see

    @property
    def _target(self) -> str:
        """The target's workload, or the target if it has none."""
        return self.evidence.workloads[0].name

    @property
    def _is_rollout(self) -> bool:
        return self.data.fault == ROLLOUT or bool(self.data.case)

    @property
    def _fault(self) -> FaultWords:
        if self.owned is None or self._target in self.results:
            return FaultWords(self.data.fault, short_names(self._target), is_lone=not self.data.group)
        kind = self.data.target.kind
        if kind in ("node", "zone"):
            return FaultWords(self.data.fault, f"a {kind}")
        is_caller = all(result.role == "caller" for result in self.results.values())
        if kind in _IN_FRONT_OF_PODS and not (is_caller or self.evidence.criteria.is_external):
            backends = [name for name, result in self.results.items() if result.role != "caller"]
            return FaultWords(self.data.fault, f"the {_IN_FRONT_OF_PODS[kind]} of {name_list(backends)}")
        return FaultWords(self.data.fault, "another workload" if kind == "pod" and not is_caller else "a dependency")

    @property
    def _visible_evidence(self) -> FaultEvidence:
        """The evidence, without the measurements that the reader may not see."""
        if self.owned is None:
            return self.evidence
        return replace(
            self.evidence,
            probes=routes_for_owner(self.evidence.probes, self.results),
            user_requests=tuple(service for service in self.evidence.user_requests if service.workload in self.results),
            progress=tuple(worker for worker in self.evidence.progress if worker.workload in self.results),
        )

    def _with(self, kind: ResultKind) -> list[str]:
        return [name for name, result in self.results.items() if result.result == kind]

    def _broken(self, workloads: Sequence[str]) -> list[ProbeEvidence]:
        return [
            probe for probe in self._visible_evidence.probes if probe.state == "broken" and probe.workload in workloads
        ]

    def _causes(self, workloads: Sequence[str]) -> list[FailureCause]:
        """Return the causes for these workloads in their order, but the known ones first."""
        causes = [cause for name in workloads for cause in self.data.causes if cause.workload == name]
        return sorted(causes, key=lambda cause: cause.code is CauseCode.UNKNOWN)[:NAMED]

    def _advice(self, causes: Sequence[FailureCause], failed: Sequence[str]) -> tuple[Advice, ...]:
        """Return the advice for each cause, and for the ``failed`` workloads that have none."""
        explained = {cause.workload for cause in causes}
        unknown = [FailureCause(name, CauseCode.UNKNOWN, "") for name in failed if name not in explained]
        named = [*causes, *unknown][:NAMED]
        return tuple(step for cause in named for step in advice_for(cause, for_owner=self.is_edit_only))

    def _lacks_events(self) -> bool:
        problems = [each.problems for each in self.evidence.workloads if each.name in self.results]
        return any(each and each.are_events_forbidden for each in problems)

    def _users(self) -> str:
        if self.data.evidence is None or self._is_rollout:  # the counts are stored with the run
            return ""
        evidence = self._visible_evidence
        callers = [name for name, result in self.results.items() if result.role == "caller"]
        probes = distinct_probes(evidence.probes)
        return describe_users(list(map(totals_of, probes)), probes, callers, [evidence]) or NOT_MEASURED


def _released_evidence(data: OutcomeData, results: Mapping[str, WorkloadResult]) -> FaultEvidence:
    """Return the evidence that an earlier release's outcome implies."""
    target = data.group or data.target.name
    late = (data.unrecovered or [target]) if data.coded_detail.code is Code.NOT_RECOVERED else []
    names = dict.fromkeys((target, *results))
    workloads = (WorkloadEvidence(name, results[name].role, "late" if name in late else "in time") for name in names)
    return FaultEvidence(tuple(workloads))


def _describe_causes(causes: Sequence[FailureCause], workloads: Sequence[str]) -> str:
    """Join the causes' texts. With several workloads, each text starts with those that it explains."""
    is_any_known = any(cause.code is not CauseCode.UNKNOWN for cause in causes)
    texts = {(cause.workload, cause.code): cause.text for cause in causes}
    explained: dict[str, list[str]] = {}
    for cause in causes:
        text = texts.get((cause.dependency, cause.code), cause.text)  # a caller would repeat its dependency's cause
        # A stored text opens with that sentence, whose place the label of the row takes.
        text = text.removeprefix(UNKNOWN).strip()
        if text and is_any_known and cause.code is CauseCode.UNKNOWN:
            text = f"Observed: {text}"
        if text:
            explained.setdefault(text, []).append(cause.workload)
    if all(set(names) == set(workloads) for names in explained.values()):
        return " ".join(explained)
    return " ".join(f"{name_list(names)}: {text}" for text, names in explained.items())


def _speed(seconds: float | None) -> str:
    if seconds is None:
        return ""
    return f" in {duration_text(seconds)}" if seconds else " immediately"
