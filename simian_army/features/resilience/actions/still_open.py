"""Find the weaknesses that an easier test has left open, and the ways to close them."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, suppress

from simian_army.app.cluster import kubernetes_of
from simian_army.app.context import Context
from simian_army.app.platforms import connect
from simian_army.app.resilience.weaknesses import find_tested, reassess
from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value
from simian_army.features.resilience.actions.retests import Retest, plan_retests, with_used_dependencies
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.results.fleet.readiness import read_weak_workloads
from simian_army.results.resilience.exemptions import accept_command
from simian_army.results.resilience.history import WorkloadTests


class StillOpen(Value):
    """A weakness that a run has neither found nor closed. This is an item of ``still_open`` in the JSON output."""

    id: str
    test: str
    dependency: str
    retests: Sequence[Retest]
    notes: Sequence[str]
    exempt_command: str


def find_still_open(context: Context, report: ResilienceReport, options: TestOptions) -> Iterator[StillOpen]:
    """Yield the weaknesses that are still open although their test has run without finding them.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    whole = (test for test in report.tests if not test.is_cut_short)
    ran = {test.title: test for test in whole if test.result != "not tested" or test.ruled_out}
    found_again = {(title, each.id) for title, test in ran.items() for each in test.weaknesses}
    if not ran or (history := _read_history(context, report, found_again)) is None:
        return
    settings = context.loaded.settings.resilience.as_settings()
    options = with_used_dependencies(options, (past.test for past in history.of_dependencies))
    for each in history.open_weaknesses:
        test = ran.get(each.found.test.title)
        if test is None or (test.title, each.weakness.id) in found_again:
            continue
        if retests := list(plan_retests(test, each.unsettled, options, settings)):
            notes = list(_notes(test, each.unsettled, options))
            exempt = accept_command(report, each.weakness, context.clock.now().date())
            yield StillOpen(each.weakness.id, test.name, test.dependency, retests, notes, exempt)


def _read_history(
    context: Context, report: ResilienceReport, found_again: set[tuple[str, str]]
) -> WorkloadTests | None:
    """Return the workload's results with today's exemptions, or None if it has no other weaknesses."""
    stored = read_weak_workloads(context.ledger, report.name, context.loaded.settings.platforms.cluster_uid)
    history = stored.get(report.workload)
    if history is None or history.weaknesses.keys() <= found_again:
        return None
    with suppress(PlatformError), ExitStack() as closing:  # without the cluster, the stored exemptions apply
        if cluster := kubernetes_of(connect(context.loaded, context.clock, closing).platforms):
            current = reassess(cluster, find_tested(cluster, [report.workload]), stored, context.clock.now().date())
            history = current.get(report.workload, history)
    return history


def _notes(test: ResilienceTest, unsettled: Sequence[Experiment], options: TestOptions) -> Iterator[str]:
    if options.header:
        yield "Add the same --header options as in this run."
    ran = [each.experiment for each in test.experiments]
    requested = {route for each in ran for route in each.routes}
    if any(route not in requested for each in unsettled for route in each.routes):
        yield "If a route no longer exists, replace its --request with --successor OLD=NEW."
    declared_now = {each.event: each.conditions.declared for each in ran}
    changes = ((each.conditions.declared, declared_now[each.event]) for each in unsettled if each.event in declared_now)
    for before, now in dict.fromkeys(changes):
        if before == now:
            continue
        yield (
            f"{test.dependency} was {before or 'undeclared'} when the weakness was found, but {now or 'undeclared'} "
            "in this run. Retest with the earlier declaration, or accept the weakness if the change is intended."
        )
        if not before:  # no option overrides an annotation with "undeclared"
            yield f"If the annotation simian-army/{now}-dependencies lists {test.dependency}, remove it for the retest."
