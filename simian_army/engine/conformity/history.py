"""Add a ``history`` entry to each workload's ``Target.facts``.

The entry lists the workload's past faults, and the commands that a user can run to inject a new one.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from datetime import datetime, timedelta

import msgspec

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.origin import ClusterPlatform
from simian_army.core.events.payloads.results import OutcomeData, SteadyStateData
from simian_army.core.events.severity import BAD, CLEAN, INCONCLUSIVE
from simian_army.core.evidence.fault_evidence import FaultEvidence
from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.workload_facts import HISTORY, HISTORY_DAYS, History, PastFault
from simian_army.core.model.resilience.names import LAST_TEST
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.engine.conformity.pod_monkeys import ReplicaBudget, commands_for, find_pod_monkeys, is_opted_in, pod_of
from simian_army.engine.context import CheckContext
from simian_army.results.base.measurements import conclusion_of
from simian_army.results.base.sent_requests import RequestTotals, requests_to
from simian_army.results.explain.outcomes import OUTCOMES, workload_results
from simian_army.results.resilience.history import read_tests
from simian_army.results.runs.failures import FailureLog, OpenFailure
from simian_army.results.verdict.real_work import lossy_services, measured_services, without_duplicates

DAY = timedelta(days=1)


def add_history(context: CheckContext, monkey: ConfiguredMonkey, targets: Sequence[Target]) -> list[Target]:
    """Return the targets with their test history added to ``Target.facts``, if the monkey needs it.

    A monkey can request each target's latest resilience test (``LAST_TEST``) or its past faults (``HISTORY``). If it
    requests both, only the latest test is added.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    if targets and any(LAST_TEST in selector.facts for selector in monkey.selectors):
        return _with_last_tests(context, targets)
    kinds = {selector.kind for selector in monkey.selectors if HISTORY in selector.facts}
    if not kinds or not targets:
        return list(targets)
    now = context.clock.now()
    faults = read_faults(
        context.ledger, now, embedded=context.event_factory.embedded, ignored=_runs_elsewhere(context, monkey, now)
    )
    monkeys = find_pod_monkeys(context)
    budget = ReplicaBudget(context)

    def with_history(target: Target) -> Target:
        pod = pod_of(target)
        commands = commands_for(monkeys, pod, target)
        history = History(
            faults=faults.get(target.group, ()),
            opted_in=bool(commands) or is_opted_in(context, pod),
            days=(now - target.created) / DAY if target.created else None,
            commands=commands if commands and budget.is_large_enough(pod) else {},  # omit denied commands
        )
        return replace(target, facts={**target.facts, HISTORY: msgspec.to_builtins(history)})

    return [with_history(target) if target.kind in kinds else target for target in targets]


def _with_last_tests(context: CheckContext, workloads: Sequence[Target]) -> list[Target]:
    """Add the fact ``LAST_TEST`` to each workload: the time and revision of its last resilience test, or None."""
    tested = read_tests(context.ledger, context.cluster_uid, context.clock.now() - HISTORY_DAYS * DAY)
    last_tests = dict[str, tuple[float, str | None]]()
    for group, tests in tested.items():
        if tests.last_run:
            revision = None if tests.is_due_again else tests.last_revision  # None makes the revision count as untested
            last_tests[group] = (tests.last_run.timestamp(), revision)
    return [
        replace(workload, facts={**workload.facts, LAST_TEST: last_tests.get(workload.group)}) for workload in workloads
    ]


def read_faults(
    ledger: Ledger, now: datetime, *, embedded: bool, ignored: Container[str] = ()
) -> Mapping[str, Sequence[PastFault]]:
    """Return each group's faults from the last ``HISTORY_DAYS`` days, newest first.

    If ``embedded`` is True, return faults from simulated platforms, such as the demo cluster; otherwise, return faults
    from real platforms. The two are never mixed, because a simulation proves nothing about a real system. ``ignored``
    holds the IDs of the runs to leave out.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    since = now - HISTORY_DAYS * DAY
    steady_states, requests = _read_conclusions(ledger, since)

    faults: dict[tuple[str, str, str], PastFault] = {}  # by group, run and target, oldest first
    outcomes = list[AuditEvent]()  # only those that can open or close a failure
    failed = set[str]()
    for event in ledger.read({"phase": Phase.JUDGED}, since=since):
        if event.embedded != embedded or event.dry_run or event.run in ignored:
            continue
        workloads = workload_results(event)
        failed.update(name for name, workload in workloads.items() if workload.result == "failed")
        if not failed.isdisjoint(workloads):
            outcomes.append(event)
        steady_state = steady_states.get(event.run, "")
        has_requests_by_workload = any(totals.group for totals in requests.get(event.run, ()))
        if has_requests_by_workload and OutcomeData.of(event).outcome == CLEAN:
            # The requests were measured per workload, and this fault passed. If the run's steady state broke, then it
            # did so for another fault's workload.
            steady_state = "held"
        days_ago = max(0.0, (now - event.at) / DAY)
        results = OutcomeData.of(event).results
        has_failed_caller = any((other.role, other.result) == ("caller", "failed") for other in results.values())
        for group, outcome, seconds in _outcomes(event, steady_state):
            key = group, event.run, event.target
            faults.pop(key, None)  # a revision replaces the first outcome
            fault = PastFault(OutcomeData.of(event).fault, event.run, days_ago, outcome, seconds, steady_state)
            fault = replace(fault, date=event.at.date().isoformat())
            members = results[group].members if results else ()
            fault = replace(fault, qualifier=results[group].shown_qualifier if results else "")
            if evidence := OutcomeData.of(event).evidence:
                fault = _with_real_requests(fault, group, evidence)
            faults[key] = replace(fault, members=members, broke_caller=bool(members) and has_failed_caller)
    return _by_group(_with_closures(faults, FailureLog.of(ledger, outcomes)), requests)


def _with_real_requests(fault: PastFault, group: str, evidence: FaultEvidence) -> PastFault:
    """Count the real requests to a group, and the unusual errors that it or the fault's callers had."""
    clients = {group, *(workload.name for workload in evidence.workloads if workload.role == "caller")}
    measured = without_duplicates(measured_services(evidence))
    lossy = without_duplicates(lossy_services(evidence))
    requests = sum(service.requests for service in measured if service.workload == group)
    lost = sum(service.errors for service in lossy if service.workload in clients)
    return replace(fault, requests=requests, lost=lost)


def _with_closures(
    faults: Mapping[tuple[str, str, str], PastFault], failures: FailureLog
) -> dict[tuple[str, str, str], PastFault]:
    """Mark the failures that are closed, and add to the others why their latest retest did not count."""
    by_fault = defaultdict[tuple[str, str], list[OpenFailure]](list)
    for failure in failures:
        by_fault[failure.judged.run, failure.judged.target].append(failure)

    marked = dict(faults)
    for (group, run, target), fault in faults.items():
        if fault.outcome == BAD:
            still_open = [failure for failure in by_fault[run, target] if failure.workload == group]
        elif fault.broke_caller:
            still_open = [failure for failure in by_fault[run, target] if failure.dependency]
        else:
            continue
        last_retest = still_open[0].last_retest if still_open else ""
        marked[group, run, target] = replace(fault, is_closed=not still_open, last_retest=last_retest)
    return marked


def _read_conclusions(ledger: Ledger, since: datetime) -> tuple[Mapping[str, str], Mapping[str, list[RequestTotals]]]:
    """Return each run's steady-state result and its measured requests, both by run ID."""
    steady_states = dict[str, str]()
    requests = defaultdict[str, list[RequestTotals]](list)
    for event in ledger.read({"phase": Phase.CONCLUDED}, since=since):
        data = SteadyStateData.of(event)
        steady_states[event.run] = data.result
        runs = [event.run]
        if data.result == "held":  # the requests then count for every run of the game day
            runs += data.runs
        for run in runs:
            requests[run] += conclusion_of(event.data).requests
    return steady_states, requests


def _by_group(
    faults: dict[tuple[str, str, str], PastFault], requests: Mapping[str, list[RequestTotals]]
) -> Mapping[str, Sequence[PastFault]]:
    """List each group's faults, newest first, and add the requests that were sent to the group in each fault's run.

    ``faults`` is keyed by (group, run, target), oldest first. ``requests`` is keyed by run.
    """
    affected = {(group, run) for group, run, _ in faults}
    groups_per_run = Counter(run for _, run in affected)

    by_group: defaultdict[str, list[PastFault]] = defaultdict(list)
    for (group, run, _), fault in reversed(faults.items()):
        sent, probes = requests_to(group, requests.get(run, ()), is_alone=groups_per_run[run] == 1)
        routes = [totals for totals in requests.get(run, ()) if totals.is_evidence]
        lost = sum(route.failed for route in routes if route.group == group or (route.group, run) not in affected)
        # A proxy may have counted the test requests too, so the two kinds are not added up.
        by_group[group].append(replace(fault, requests=sent or fault.requests, probes=probes, lost=lost or fault.lost))
    return by_group


def _runs_elsewhere(context: CheckContext, monkey: ConfiguredMonkey, now: datetime) -> set[str]:
    """Return the IDs of recent runs that injected faults into clusters other than this monkey's cluster."""
    if not isinstance(monkey.platform, ClusterPlatform):
        return set()
    since = now - (HISTORY_DAYS + 1) * DAY  # a fault starts before it is judged
    clusters = {attempt.run: attempt.cluster for attempt in context.ledger.attempts(since) if attempt.cluster}
    if not clusters:
        return set()
    try:
        current = monkey.platform.identities()[0].id
    except PlatformError:  # manifests on disk have no uid
        current = context.cluster_uid
    return {run for run, cluster in clusters.items() if is_other_cluster(cluster, current)}


def _outcomes(event: AuditEvent, steady_state: str) -> Iterator[tuple[str, str, float | None]]:
    """Yield each affected group with its outcome and its recovery time in seconds.

    ``event`` is a fault's JUDGED event. ``steady_state`` is the result of its run's probes, such as "held" or "broken".
    """
    data = OutcomeData.of(event)
    if not data.results:
        yield from _released_outcomes(data, steady_state)
    for name, workload in data.results.items():
        is_in_blast_radius = name == data.group or workload.role == "affected" or name in data.group_seconds
        if is_in_blast_radius and workload.result != "not tested":
            seconds = data.recovered if name == data.group else data.group_seconds.get(name)
            yield name, OUTCOMES[workload.result], seconds


def _released_outcomes(data: OutcomeData, steady_state: str) -> Iterator[tuple[str, str, float | None]]:
    """Yield the same for an outcome from an earlier release, which stored no result for each workload."""
    outcome = BAD if steady_state == "broken" else data.outcome
    if data.only_callers_failed:  # the fault was cut short, but its target did not fail
        outcome = INCONCLUSIVE
    seconds = data.recovered
    unrecovered = data.unrecovered
    recovery_times = data.group_seconds

    if group := data.group:  # the target's own group
        # A pass needs evidence: a measured recovery, or probes that kept passing.
        proves_nothing = outcome == CLEAN and seconds is None and steady_state != "held"
        yield group, INCONCLUSIVE if proves_nothing else outcome, seconds
    for name in unrecovered:
        yield name, BAD, None

    # A group that recovered is not blamed for the groups that did not.
    failed_elsewhere = outcome == BAD and unrecovered and steady_state != "broken"
    outcome_if_recovered = CLEAN if failed_elsewhere else outcome
    for name, recovery_time in recovery_times.items():
        yield name, outcome_if_recovered, recovery_time
