"""Find the workloads that the counters in Prometheus measured during a fault, and those that were harmed."""

from collections.abc import Container, Iterable

from simian_army.core.evidence.fault_evidence import FaultEvidence
from simian_army.core.evidence.real_work import RequestGap, UserRequests, WorkerProgress
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import replace
from simian_army.results.verdict.real_requests import RequestJudgement, is_covered, judge_requests

UNCOUNTED_OUTAGE: tuple[RequestGap, ...] = ("vanished traffic", "no ready pod")
"""The gaps that point to an outage whose requests the proxy did not count."""

INTERRUPTIONS: tuple[RequestGap, ...] = ("prometheus down", "missing scrape", "earlier fault", *UNCOUNTED_OUTAGE)
"""The gaps of counters that usually measure their workload. Test requests to another route cannot fill them.

If Prometheus is down, it is unknown what it usually measures, and doubt weakens a pass.
"""

SMALLEST_CLUMP = 10
"""The errors from which a clump keeps a failure open. That is half as many as fail a run, and no stray error."""


def with_readiness(counted: UserRequests, without_ready_pod: Container[str]) -> UserRequests:
    """Add a gap if a Service's workload had no ready pod at some time, and yet its counters show no unusual errors.

    A proxy may count nothing for a Service without endpoints, and irregular traffic hides the missing requests.
    This misses an outage of a Service that selects only some of the pods, such as a database's primary.
    """
    may_hide_outage = counted.gap in ("", "little traffic", "missing scrape")
    looks_harmless = may_hide_outage and judge_requests(counted) in ("unchanged", "unproven")
    return replace(counted, gap="no ready pod") if looks_harmless and counted.workload in without_ready_pod else counted


def failing_services(evidence: FaultEvidence) -> list[UserRequests]:
    """Return the Services whose real requests fail the fault."""
    return [each for each in evidence.user_requests if _judge(evidence, each) == "failed"]


def lossy_services(evidence: FaultEvidence) -> list[UserRequests]:
    """Return the Services that lost real requests without failing the fault."""
    return [each for each in evidence.user_requests if _judge(evidence, each) == "lost requests"]


def inconclusive_services(evidence: FaultEvidence) -> list[UserRequests]:
    """Return the Services whose errors may have another cause, or were not seen to end."""
    return [each for each in evidence.user_requests if _judge(evidence, each) == "inconclusive"]


def covered_services(evidence: FaultEvidence) -> list[UserRequests]:
    """Return the Services that lost real requests only within an allowance or a tolerance."""
    return [each for each in lossy_services(evidence) if is_covered(each, _allowance(evidence))]


def clumped_services(evidence: FaultEvidence) -> list[UserRequests]:
    """Return the Services with a clump of errors beyond an allowance or a tolerance, even if they often have one."""
    clumped = [each for each in evidence.user_requests if each.clumped_errors >= SMALLEST_CLUMP]
    return [each for each in clumped if not is_covered(each, _allowance(evidence))]


def stalled_workers(evidence: FaultEvidence) -> list[WorkerProgress]:
    """Return the workers with a pod that made no progress after the fault."""
    return [worker for worker in evidence.progress if worker.stalled]


def measured_services(evidence: FaultEvidence) -> list[UserRequests]:
    """Return the Services whose counters can earn their workload a plain pass."""
    doubtful = doubtful_workloads(evidence)
    return [each for each in evidence.user_requests if each.is_conclusive and each.workload not in doubtful]


def doubtful_workloads(evidence: FaultEvidence) -> set[str]:
    """Return the workloads that may have had an uncounted outage, which no other counter can rule out."""
    return {each.workload for each in _able_to_pass(evidence) if each.gap in UNCOUNTED_OUTAGE or each.is_ambiguous}


def interrupted_workloads(evidence: FaultEvidence) -> set[str]:
    """Return the workloads whose counters or routes usually measure them, but have a gap during the fault."""
    if evidence.has_unread_counters:
        return {workload.name for workload in evidence.workloads}
    counters: list[UserRequests | WorkerProgress] = [*_able_to_pass(evidence), *evidence.progress]
    interrupted = {counter.workload for counter in counters if counter.gap in INTERRUPTIONS}
    return interrupted | {probe.workload for probe in evidence.probes if probe.has_gap}


def has_counters(evidence: FaultEvidence) -> bool:
    """Return True if real requests or a worker's progress measured a workload."""
    return bool(measured_services(evidence)) or any(not worker.gap for worker in evidence.progress)


def measured_workloads(evidence: FaultEvidence) -> set[str]:
    """Return the workloads whose test requests, real requests or progress were measured.

    The empty name is among them if a probe from the configuration sent requests. Redirects measure nothing, because
    they usually come before any work, as with a login or an upgrade to HTTPS.
    """
    routes = [probe for probe in evidence.probes if probe.requests and not probe.only_redirects]
    measured = {name for route in routes for name in (route.workload, route.recipient)}
    measured.update(service.workload for service in measured_services(evidence))
    measured.update(worker.workload for worker in evidence.progress if not worker.gap)
    return measured


def counter_name(counter: UserRequests | WorkerProgress) -> str:
    """Return the name by which retests and write-offs refer to a counter. The ledger stores it, so do not reword it."""
    if isinstance(counter, WorkerProgress):
        return f"{counter.metric} of {counter.workload}"
    if counter.is_from_balancer:
        return f"requests to {counter.workload} through {counter.service}"
    return f"{counter.source or counter.counted_by} counter of Service {counter.service}"


def retested_names(counter: UserRequests | WorkerProgress) -> set[str]:
    """Return the names of the counters that this one can retest. Any source retests an older failure of its kind."""
    older = replace(counter, source="") if isinstance(counter, UserRequests) else counter
    return {counter_name(counter), counter_name(older)}


def without_duplicates(services: Iterable[UserRequests]) -> list[UserRequests]:
    """Return each workload's counts from the source with the most errors, or else requests, so that they add up.

    Several sources may count the same request.
    """

    def totals(counts: list[UserRequests]) -> tuple[int, int]:
        return sum(each.errors for each in counts), sum(each.requests for each in counts)

    distinct = list[UserRequests]()
    for own in group_by(services, lambda service: service.workload).values():
        distinct += max(group_by(own, lambda service: service.source).values(), key=totals)
    return distinct


def _able_to_pass(evidence: FaultEvidence) -> list[UserRequests]:
    return [each for each in evidence.user_requests if not each.can_only_fail]


def _judge(evidence: FaultEvidence, counted: UserRequests) -> RequestJudgement:
    """Judge a Service's requests. If a fault takes a whole service away, only errors that last can count against it."""
    judgement = judge_requests(counted, _allowance(evidence))
    is_expected = evidence.criteria.removes_service and not counted.is_still_failing
    return "lost requests" if is_expected and judgement in ("failed", "inconclusive") else judgement


def _allowance(evidence: FaultEvidence) -> float:
    """Return how many seconds' worth of requests the fault may cost a sound service."""
    if evidence.criteria.cut_port:  # counters cannot tell that pod's errors from its siblings'
        return evidence.hold
    allowance = evidence.criteria.allowance or 0.0
    if evidence.criteria.stays_in_service:  # after the allowance, callers may still lose up to half of their requests
        return allowance + max(0.0, evidence.hold - allowance) / 2
    return allowance
