"""Add results, plots and notes to a report, along with the paths and dependencies that the replicas have revealed."""

from collections.abc import Iterator, Sequence

from msgspec import Struct, field

from simian_army.core.model.resilience.discovery import RequestPath
from simian_army.core.model.resilience.model import Detail, ResilienceReport, ResilienceTest
from simian_army.core.model.resilience.request_plots import MAX_PLOTS, merge_plots
from simian_army.core.util.values import replace
from simian_army.features.resilience.harness.response import REDIRECTS
from simian_army.features.resilience.judging import JudgedExperiment, failures_in
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.planning.discovery import Discovery, Peer, describe_outside, describe_path
from simian_army.features.resilience.procedures.context import ExperimentContext
from simian_army.features.resilience.running.plots import plots_of


class ContextReporter(Struct):
    """Reports what the ``context`` has learned, and adds each dependency that ``discovery`` identifies to its plan."""

    context: ExperimentContext
    discovery: Discovery | None
    _identified: set[Peer] = field(default_factory=set)

    def add_findings(self, report: ResilienceReport) -> ResilienceReport:
        """Return the report with everything that has been found so far."""
        report = replace(report, inconclusive=self.context.breakdown)
        report = self._add_paths(report)
        report = report.with_notes(*self.context.warnings)
        if (timing := self.context.job_timing) and timing.problem:
            report = report.with_notes(f"The busy worker is not tested: {timing.problem}.")
        if not self.discovery:
            return report
        if self.context.plan.watches_connections:
            report = self._add_dependencies(report, self.discovery)
            is_alone = not (self.context.plan.dependencies or report.outside_addresses)
            is_certain = self.context.has_seen_all_peers and report.finished == len(report.tests)
            report = replace(report, has_no_dependencies=is_alone and is_certain)
        if self.context.plan.failures:  # a retest has only some of the routes and dependencies
            return report
        return replace(report, annotations=self.discovery.annotations(report))

    def _add_paths(self, report: ResilienceReport) -> ResilienceReport:
        context = self.context
        route = context.routes[0]
        endpoint = context.plan.endpoint
        if context.has_served:
            report = replace(report, no_request_succeeded=context.lacks_path)
        notes = list(_describe_redirects(context.routes))
        if route.found_in:
            report = replace(report, paths=(RequestPath(route.path, route.found_in),))
            notes.append(describe_path(report.paths[0]))
        elif endpoint.possible_paths and context.has_searched and not route.path:
            report = replace(report, unused_paths=endpoint.paths)
            why = "No path worked" if context.lacks_path else "The port does not serve HTTP"
            notes.append(f"{why}, so the tests only open connections to {endpoint.port_name}.")
        return report.with_notes(*notes)

    def _add_dependencies(self, report: ResilienceReport, discovery: Discovery) -> ResilienceReport:
        """Identify the servers that the replicas have newly connected to, and plan a test for each dependency."""
        context = self.context
        new_peers = context.peers - self._identified
        self._identified |= new_peers
        findings = discovery.identify(sorted(new_peers))
        context.plan = replace(context.plan, dependencies=(*context.plan.dependencies, *findings.dependencies))

        notes: list[str] = []
        new_tests = []
        for dependency in findings.dependencies:
            notes.append(Detail(f"Found the dependency {dependency.label} through {dependency.source}."))
            new_tests.append(dependency.test)
        if findings.outside:
            notes.append(describe_outside(findings.outside))

        return replace(
            report.with_notes(*notes),
            tests=(*report.tests, *new_tests),
            outside_addresses=(*report.outside_addresses, *map(str, findings.outside)),
            expected=context.plan.expected,
            time_limit=context.plan.time_limit,
        )


def with_test(report: ResilienceReport, index: int, test: ResilienceTest) -> ResilienceReport:
    """Return the report with a new result for the test at this index."""
    return replace(report, tests=(*report.tests[:index], test, *report.tests[index + 1 :]))


def with_plots(
    report: ResilienceReport, title: str, outcome: JudgedExperiment, fixed: tuple[str, ...] = ()
) -> ResilienceReport:
    """Return the report with an experiment's plots. Half of the room is reserved for weaknesses and their fixes."""
    if not outcome.observed:
        return report
    plots = (replace(plot, test=title, fixed=fixed) for plot in plots_of(outcome.observed))
    limit = MAX_PLOTS if fixed or failures_in(outcome.verdicts) else MAX_PLOTS // 2
    return replace(report, plots=merge_plots(report.plots, plots, limit))


def _describe_redirects(routes: Sequence[Route]) -> Iterator[str]:
    """Yield a note for each route that redirects. A write's target is not recorded, since it may repeat the body."""
    for route in routes:
        statuses = route.statuses.intersection(REDIRECTS)
        if route.location:
            yield (
                f"{route.path} redirects to {route.location}. The tests do not follow it, so they miss that page. "
                "Name it with --request, or if it is a login, add --header."
            )
        elif route.is_write and statuses:
            yield (
                f"{route.path} redirects with HTTP {min(statuses)}. The tests do not follow it, so check that the "
                "write takes effect. If it does not, correct the path in --request, or add --header for a login."
            )
