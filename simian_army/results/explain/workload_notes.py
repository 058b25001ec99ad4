"""Describe who felt a run's faults, who was not tested, and which failures they closed."""

from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.fault_evidence import WorkloadResult
from simian_army.core.evidence.pass_criteria import Sign
from simian_army.core.model.partial_drains import describe_left_running
from simian_army.core.model.reasons import Code
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first
from simian_army.core.util.values import replace
from simian_army.results.base.result import sentence
from simian_army.results.explain.packet_notes import packet_notes
from simian_army.results.explain.pod_notes import NAMED

_SIGNS: Mapping[Sign, str] = {
    "effect": "the fault took effect on it",
    "pod removed": "a pod was removed",
    "pod evicted": "a pod was evicted",
    "pod unready": "a pod turned unready",
    "new container": "a container started",
    "route": "its route slowed down or failed",
    "caller's route": "a caller was exposed",
    "probe": "a probe was exposed",
    "delayed connections": "its connections were delayed, and its route once failed",
    "dropped packets": "it was measured, and its packets were dropped",
    "measured": "it was measured as a caller",
    "retest": "the fault reached it, and what once failed held",
}


def workload_notes(outcomes: Sequence[OutcomeData]) -> Iterator[str]:
    """Yield sentences that name the workloads which felt the faults, and pods that could not be scheduled."""
    felt = dict[str, Sign]()
    for outcome in outcomes:
        evidence = outcome.evidence
        if evidence is None or evidence.criteria.fails_together:
            continue
        felt |= {name: workload.felt for name, workload in outcome.results.items() if workload.felt}
        yield from _partial_drain_notes(outcome)
        yield from packet_notes(evidence.packets, evidence.criteria.delay_ms)
        for workload in evidence.workloads:
            for pod in workload.unschedulable:
                if pod.is_pinned:
                    yield f"{workload.name} was not tested, because its volume or zone spread binds it: {pod}."
                elif outcome.coded_detail.code is not Code.UNSCHEDULABLE:
                    yield sentence(str(pod))
    if felt:
        yield f"Felt by: {join_first([f'{name} ({_SIGNS[sign]})' for name, sign in felt.items()], NAMED)}."


def retest_notes(results: Mapping[str, WorkloadResult], *, with_reasons: bool) -> Iterator[str]:
    """Yield a sentence for each failure that a fault closed, or repeated without closing it.

    The reasons may name the configuration's probes, which tenants must not see.
    """
    for workload, result in results.items():
        for retest in result.retests or ():
            failure = f"the failure of {workload} in run {retest.run}"
            if retest.state == "closed":
                yield f"This run closes {failure}{retest.reason and f', but {retest.reason}'}."
            elif not with_reasons:
                yield f"This run does not close {failure}."
            else:
                command = retest.route and simian("analyse {} --write-off {}", retest.run, retest.route)
                write_off = f" If it no longer applies, run `{command}`." if command else ""
                yield f"This run does not close {failure}: {retest.reason}.{write_off}"


def run_retest_notes(outcomes: Sequence[OutcomeData]) -> Iterator[str]:
    """Yield the ``retest_notes`` of a run. If one fault closed a failure, it is irrelevant that another did not."""
    results = [item for outcome in outcomes for item in outcome.results.items()]
    closed = {(name, each.fault) for name, result in results for each in result.retests or () if each.state == "closed"}
    for name, result in results:
        retests = [each for each in result.retests or () if each.state == "closed" or (name, each.fault) not in closed]
        yield from retest_notes({name: replace(result, retests=tuple(retests))}, with_reasons=True)


def is_closed_by(outcomes: Sequence[OutcomeData], workload: str, fault: str) -> bool:
    """Return True if these outcomes close a workload's failure. Each may test the loss of another of its pods."""
    results = [outcome.results[workload] for outcome in outcomes if workload in outcome.results]
    retests = [retest for result in results for retest in result.retests or () if retest.fault == fault]
    untested = [set(retest.members) for retest in retests if retest.members]
    has_tested_all = bool(untested) and not set.intersection(*untested)
    return has_tested_all or any(retest.state == "closed" for retest in retests)


def side_effect_notes(outcome: OutcomeData) -> Iterator[str]:
    """Name the evictions that a webhook refused, and a preemption unless it is already the reason for the result."""
    yield from map(sentence, outcome.evidence.refused_evictions if outcome.evidence else ())
    if outcome.evidence and outcome.evidence.preemption and outcome.coded_detail.code is not Code.PREEMPTED:
        yield sentence(outcome.evidence.preemption)


def _partial_drain_notes(outcome: OutcomeData) -> Iterator[str]:
    yield from map(sentence, describe_left_running(outcome.left_running))
    for workload in outcome.evidence.workloads if outcome.evidence else ():
        if not workload.remaining:
            continue
        if "pod removed" in workload.pod_signs:
            pods = counted(workload.remaining, "pod")
            yield f"{workload.name} was not tested, because it still had {pods} on the node or in the zone."
        elif workload.role == "affected":
            yield (
                f"{workload.name} was not tested, because none of its pods was evicted although the guards allowed it. "
                "A PodDisruptionBudget may have refused the eviction."
            )
