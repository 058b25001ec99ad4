"""Read what ``view_workload`` needs for a single workload, for `simian why` and the console."""

from collections.abc import Iterable, Sequence
from contextlib import ExitStack

from simian_army.app.cluster import kubernetes_of
from simian_army.app.fleet import Fleet
from simian_army.app.halt_sources import halt_reader
from simian_army.app.queries.screening import MonkeyScreening, combine, find_consent, screen_workloads
from simian_army.app.queries.workload_history import WorkloadActivity
from simian_army.app.retests import read_retest_statuses
from simian_army.app.workloads import FACTS
from simian_army.core.model.entities import Selector
from simian_army.core.model.targets import WORKLOAD_KINDS, group_as_target
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.engine.conformity.pod_monkeys import pod_of
from simian_army.forecast.coverage import ANY_FAULT
from simian_army.results.fleet.workload_view import FleetRecords, ScreenedWorkload, WorkloadView, view_workload
from simian_army.safety.halts.reader import SourceAnswer, with_earlier_halts


def read_workload_view(fleet: Fleet, workload: str, monkeys: Iterable[ConfiguredMonkey]) -> WorkloadView:
    """Return a workload's present view. See ``screen_workload`` for the ``monkeys``.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    history = WorkloadActivity(fleet.context, workload, fleet.context.is_led)
    history.update()
    records = with_halts(history.records(), survey_halts(fleet))
    records = replace(records, retests=read_retest_statuses(fleet, workload=workload))
    return view_workload(workload, screen_workload(fleet, workload, monkeys), records)


def screen_workload(fleet: Fleet, workload: str, monkeys: Iterable[ConfiguredMonkey]) -> ScreenedWorkload:
    """Return a workload's consent and plans, given the monkeys of its platform. A failed read is named, not raised."""
    context = fleet.engine_context
    screenings = list[MonkeyScreening]()
    unread = list[str]()
    for monkey in monkeys:
        try:
            screening = screen_workloads(context, monkey, workload) if monkey.plugin.needs.faults else MonkeyScreening()
        except PlatformError as error:
            screening = MonkeyScreening(gaps=[str(error)])
        screenings.append(screening)
        unread += [f"the targets of monkey {monkey.name}: {gap}" for gap in screening.gaps]
    screened = combine(workload, screenings, unread)

    # No monkey has found a pod, but the workload can still have opted in or out.
    wanted = group_as_target(workload)
    cluster = kubernetes_of(fleet.platforms)
    if screened.consent or cluster is None or wanted.kind not in (*WORKLOAD_KINDS, "rollout"):
        return screened
    try:
        found = cluster.find(Selector(wanted.kind, (wanted.scope,), names=(wanted.name,), facts=FACTS))
    except PlatformError as error:
        return replace(screened, unread=[*unread, f"its labels: {error}"])
    return replace(screened, consent=find_consent(context, pod_of(found[0]), [ANY_FAULT]) if found else None)


def survey_halts(fleet: Fleet) -> list[SourceAnswer]:
    """Read all halts. This uses a reader of its own, because a failed read of the engine's would end active faults."""
    with ExitStack() as closing:
        reader = halt_reader(fleet.context, fleet.platforms, closing)
        closing.callback(reader.close)
        return with_earlier_halts(reader.survey())


def with_halts(records: FleetRecords, answers: Sequence[SourceAnswer]) -> FleetRecords:
    """Add the halts that were found, and the sources that could not be read."""
    unread = [f"the halts in {answer.source.where}: {answer.trouble}" for answer in answers if answer.trouble]
    halts = [halt for answer in answers for halt in answer.halts]
    return replace(records, halts=halts, unread=[*records.unread, *unread])
