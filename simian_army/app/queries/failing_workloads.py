"""Read the failing workloads: their failures from the ledger, and their current owners from the platforms."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from functools import partial

from simian_army.app.cluster import kubernetes_of
from simian_army.app.context import Context
from simian_army.app.halt_sources import CLUSTER_TIMEOUT
from simian_army.app.platforms import connect
from simian_army.core.events.event import Phase, owners_by_workload
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.targets import WORKLOAD_KINDS, group_as_target, owners_of
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.errors import Forbidden, SimianError, WrongPlace
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.phrases import short_names, workload_names
from simian_army.results.base.result import sentence
from simian_army.results.fleet.fleet_summary import FailureRow
from simian_army.results.fleet.latest_results import read_test_results
from simian_army.results.resilience.history import WorkloadTests
from simian_army.results.runs.failures import WorkloadFailure, read_failures

PATIENCE = 2 * CLUSTER_TIMEOUT
"""Seconds to wait for the workloads. The ledger alone says what failed, so a silent cluster must not hold that up."""


class FailingWorkloads(Value):
    """A row for each failure, oldest first. If there is an ``error``, the workloads' current state is unknown."""

    rows: Sequence[FailureRow] = ()
    error: str = ""


class _Current(Value):
    """The workloads that were looked up, with None for a deleted one, and their test results as they stand today."""

    workloads: Mapping[str, Target | None]
    tests: Mapping[str, WorkloadTests]


def read_failing(context: Context, platforms: Mapping[str, Platform] | None = None) -> FailingWorkloads:
    """Return the failures of faults and of resilience tests. Without ``platforms``, this connects if there are any.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    section = context.loaded.settings.platforms
    embedded = context.event_factory.embedded
    failures = read_failures(context.ledger, context.clock.now(), section.cluster_uid, embedded=embedded)
    tests = read_test_results(context.ledger, section.cluster_uid, embedded=embedded)
    weak = {workload: results for workload, results in tests.items() if results.weaknesses}
    workloads = {*weak, *(failure.workload for failure in failures)}

    current = _Current({}, weak)
    error = ""
    if workloads and (platforms or not section.embedded):  # embedded platforms belong to another process
        try:
            current = in_background(partial(_read_current, context, platforms, workloads, weak)).result(PATIENCE)
        except (SimianError, TimeoutError) as problem:
            error = f"cannot read the failing workloads: {str(problem) or 'no response'}"

    recorded = _recorded_owners(context, failures)
    failures = sorted([*failures, *_weaknesses(current.tests)], key=lambda failure: failure.at)
    names = workload_names(failure.workload for failure in failures)
    rows = []
    for failure in failures:
        target = current.workloads.get(failure.workload)
        owners = owners_of(target) if target else recorded.get(failure.workload, ())
        is_deleted = target is None and failure.workload in current.workloads
        rows.append(FailureRow(failure, names[failure.workload], owners, is_deleted))
    return FailingWorkloads(rows, error)


def _read_current(
    context: Context,
    platforms: Mapping[str, Platform] | None,
    names: Collection[str],
    tests: Mapping[str, WorkloadTests],
) -> _Current:
    # Without a failure, `simian status` starts faster without these.
    from simian_army.app.queries.tested_workloads import find_tested, is_searchable
    from simian_army.app.resilience.weaknesses import reassess
    from simian_army.app.workloads import FACTS

    with ExitStack() as closing:
        platforms = platforms or connect(context.loaded, context.clock, closing).platforms
        on_aws, gaps = find_tested(platforms, names)
        is_complete = "aws" in platforms and not gaps
        workloads: dict[str, Target | None] = dict.fromkeys(filter(is_searchable, names) if is_complete else ())
        workloads |= {target.group: target for target in on_aws}
        cluster = kubernetes_of(platforms)
        if cluster is None:
            return _Current(workloads, {})

        _check_identity(cluster, context.loaded.settings.platforms.cluster_uid)
        namespaces = Scopes((cluster.settings.namespaces,))
        for wanted in map(group_as_target, names):
            if wanted.kind in (*WORKLOAD_KINDS, "rollout") and wanted.scope in namespaces:
                selector = Selector(wanted.kind, (wanted.scope,), fields=(("metadata.name", wanted.name),), facts=FACTS)
                workloads[wanted.group] = next(iter(cluster.find(selector)), None)
        existing = filter(None, workloads.values())
        return _Current(workloads, reassess(cluster, existing, tests, context.clock.now().date()))


def _check_identity(cluster: Platform, expected: str) -> None:
    """Raise ``WrongPlace`` in another cluster, where every workload would seem to have been deleted."""
    with suppress(Forbidden):
        if expected and (found := cluster.identities()[0].id) != expected:
            raise WrongPlace(f"the kubeconfig context points to cluster {found}, but `cluster_uid` is {expected}")


def _recorded_owners(context: Context, failures: Sequence[WorkloadFailure]) -> Mapping[str, Sequence[str]]:
    """Return the owners that the workloads had when they failed."""
    owners = dict[str, Sequence[str]]()
    for intent in context.ledger.read_runs({failure.run for failure in failures}, Phase.INTENDED):
        owners |= owners_by_workload(intent)
    return owners


def _weaknesses(tests: Mapping[str, WorkloadTests]) -> Iterator[WorkloadFailure]:
    """Yield the open weaknesses that resilience tests found. They name their cause, so they need no analysis."""
    for workload, results in tests.items():
        for each in results.open_weaknesses:
            found = each.found
            steps = (
                Advice("See the evidence and the fix", simian("report {}", found.run)),
                Advice("Then test it again", simian("test {}", short_names(workload))),
            )
            headline = f"{short_names(workload)} failed the test {found.test.title}."
            cause = sentence(each.weakness.evidence)
            explanation = Explanation(headline, cause, next=steps, cause_code=each.weakness.id)
            about = workload, found.run, found.at, found.test.title
            yield WorkloadFailure(*about, explanation, analyse_command="", is_analysed=True, is_open=True)
