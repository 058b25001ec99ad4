"""Find the workloads that use a dependency, in the ledger, their published summaries and their manifests."""

from collections import defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from datetime import datetime

from simian_army.app.cluster import kubernetes_of
from simian_army.app.fleet import Fleet
from simian_army.app.queries.coverage import cluster_uid
from simian_army.app.resilience.self_reports import is_in_ledger, self_report_of, why_expired
from simian_army.app.resilience.weaknesses import reassess
from simian_army.app.workloads import dependencies_in_annotations, search_cluster
from simian_army.core.model.entities import Json, Target
from simian_army.core.model.targets import owners_of
from simian_army.core.util.errors import Forbidden, UsageError
from simian_army.core.util.text import quoted, suggest
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.engine.conformity.pod_monkeys import pod_of
from simian_army.platforms.kubernetes.api.kinds import PLATFORM
from simian_army.platforms.kubernetes.callers.callers import CallerSearch
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.results.base.phrases import short_names
from simian_army.results.fleet.coverage import why_outdated
from simian_army.results.fleet.dependency_impact import Dependent, Impact, host_of, is_host, parse_dependency
from simian_army.results.fleet.latest_results import read_test_results
from simian_army.results.resilience.dependency_effects import effects_of
from simian_army.results.resilience.history import PastTest, WorkloadTests
from simian_army.results.resilience.published import PublishedTest

DECLARED = "an annotation lists it as a dependency"
MENTIONED = "its manifest mentions the Service"


def read_impact(fleet: Fleet, name: str, *, must_exist: bool = True) -> Impact:
    """Return what is known about the users of a Service (``shop/redis``) or an external host.

    Raises:
        UsageError: the name is invalid, or it is unknown and ``must_exist``, or no cluster is configured.
        LedgerError, PlatformError: the ledger or the cluster cannot be read.
    """
    host = parse_dependency(name)
    cluster = _cluster(fleet)
    now = fleet.context.clock.now()
    workloads, gaps = _read_workloads(fleet, cluster, now)
    service = _read_service(cluster, host, gaps)
    callers = _find_callers(cluster, service, gaps) if service else set()
    measured = list[Dependent]()
    reported = list[Dependent]()
    untested = list[Dependent]()
    for workload in workloads:
        stored = workload.measured(host, now)
        published = workload.self_reported(host, now)
        measured += filter(None, [stored])
        reported += filter(None, [published])
        if not (stored or published) and (evidence := workload.evidence(host, callers)):
            untested.append(replace(workload.row, evidence=evidence))
    if must_exist and not (service or measured or reported or untested or gaps):
        hint = suggest(name, _count_users(workloads)) or "check the name"
        raise UsageError(f"{quoted(name)} is not a Service, and no workload is known to depend on it; {hint}")
    for rows in (measured, reported, untested):
        rows.sort(key=lambda row: (-len(row.harm), row.name))
    return Impact(fleet.engine_context.fleet, now, name, measured, reported, untested, gaps)


def read_dependencies(fleet: Fleet) -> tuple[Mapping[str, int], Sequence[str]]:
    """Return the dependencies that tests or annotations name, with their number of users, and what could not be read.

    Raises:
        UsageError: no cluster is configured.
        LedgerError, PlatformError: the ledger or the cluster cannot be read.
    """
    workloads, gaps = _read_workloads(fleet, _cluster(fleet), fleet.context.clock.now())
    return _count_users(workloads), gaps


class _Workload(Value):
    """A workload's dependencies by host name: those in the ledger, in its summary and in its annotations."""

    target: Target
    results: WorkloadTests
    stored: Mapping[str, PastTest]
    published: Mapping[str, PublishedTest]
    declared: frozenset[str]

    @classmethod
    def of(cls, target: Target, results: WorkloadTests, now: datetime) -> _Workload:
        scope = target.scope
        report = self_report_of(target, results, (), now)
        stored = (past for past in results.latest.values() if past.test.dependency)
        return cls(
            target,
            results,
            {host_of(past.test.dependency, scope): past for past in stored},
            {host_of(test.dependency, scope): test for test in (report.tests if report else ()) if test.dependency},
            frozenset(host_of(each, scope) for each in dependencies_in_annotations(target)),
        )

    @property
    def row(self) -> Dependent:
        group = self.target.group
        return Dependent(group, short_names(group), self.target.scope, owners_of(pod_of(self.target)))

    def measured(self, host: str, now: datetime) -> Dependent | None:
        if not (past := self.stored.get(host)) or not (effects := effects_of(past.test.facts)):
            return None
        weaknesses = [weakness for title, weakness in self.results.weaknesses if title == past.test.title]
        outdated = why_outdated(past.at, past.revision, self.target, now)
        row = replace(self.row, at=past.at, revision=past.revision or None, outdated=outdated)
        return replace(row, effects=effects, weaknesses=weaknesses, run=past.run, table=past.test.facts)

    def self_reported(self, host: str, now: datetime) -> Dependent | None:
        if not (test := self.published.get(host)) or not test.effects or is_in_ledger(test, self.results):
            return None
        row = replace(
            self.row, at=test.at, revision=test.revision or None, outdated=why_expired(test, self.target, now)
        )
        return replace(row, effects=test.effects, weaknesses=test.weaknesses)

    def evidence(self, host: str, callers: Container[str]) -> str:
        """Return how an untested workload is known to use the host; empty if it is not."""
        if past := self.stored.get(host):
            return f"the test on {format_time(past.at, TimeForm.DATE)} stored no measurements: {past.test.evidence}"
        if host in self.declared or self.target.group in callers:
            return DECLARED if host in self.declared else MENTIONED
        return "a self-reported test has no measurements" if host in self.published else ""


def _cluster(fleet: Fleet) -> Kubernetes:
    if (cluster := kubernetes_of(fleet.platforms)) is None:
        raise UsageError("dependencies are tested only on Kubernetes; add `platforms.kubernetes` to the configuration")
    return cluster


def _read_workloads(fleet: Fleet, cluster: Kubernetes, now: datetime) -> tuple[list[_Workload], list[str]]:
    found, gaps = search_cluster(cluster)
    targets = {each.group: each for each in found}.values()
    embedded = fleet.engine_context.event_factory.embedded
    stored = read_test_results(fleet.context.ledger, cluster_uid(fleet), embedded=embedded)
    results = reassess(cluster, targets, stored, now.date())
    return [_Workload.of(each, results.get(each.group) or WorkloadTests(), now) for each in targets], gaps


def _read_service(cluster: Kubernetes, host: str, gaps: list[str]) -> Json | None:
    name, _, namespace = host.partition(".")
    try:
        return None if "." in namespace else cluster.find_by_name("service", namespace, name)
    except Forbidden:
        gaps.append(f"Service {namespace}/{name}, so the manifests were not searched for its name")
        return None


def _find_callers(cluster: Kubernetes, service: Json, gaps: list[str]) -> set[str]:
    """Return the workloads whose manifests mention a Service, except those that provide it."""
    uid, name, scope = (service["metadata"][key] for key in ("uid", "name", "namespace"))
    target = Target(PLATFORM, "service", uid, name, scope, "", None, {})
    search = CallerSearch(cluster.finder, cluster.settings)
    callers = search.find([target])
    gaps += callers.gaps
    return set(callers.groups) - search.providers(service)


def _count_users(workloads: Sequence[_Workload]) -> dict[str, int]:
    namespaces = {each.target.scope for each in workloads}
    counts = defaultdict[str, int](int)
    for host in _hosts(workloads):
        name, _, rest = host.partition(".")
        counts[f"{rest}/{name}" if rest in namespaces else host] += 1
    return dict(sorted(counts.items(), key=lambda pair: (-pair[1], pair[0])))


def _hosts(workloads: Sequence[_Workload]) -> Iterator[str]:
    """Yield each workload's dependencies, except the mistyped entries that a report lists as not tested."""
    for workload in workloads:
        yield from filter(is_host, {*workload.stored, *workload.published, *workload.declared})
