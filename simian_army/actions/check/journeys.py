"""Report what each journey covers, and make a single visit to try one."""

from collections.abc import Iterator

from simian_army.app.fleet import Fleet
from simian_army.app.journey_traffic import find_objection
from simian_army.app.queries.journey_tables import find_journey
from simian_army.core.model.entities import ASKED, NOTE, Evidence
from simian_army.core.model.journeys import BASELINE_VISITS, JourneyReach, probe_name
from simian_army.core.model.reasons import Code
from simian_army.core.util.printed_commands import kubectl, simian
from simian_army.core.util.text import counted, join_first
from simian_army.measuring.sampling import AFTER
from simian_army.measuring.visit import Visit
from simian_army.measuring.visit_stream import VISIT_RATE
from simian_army.results.base.phrases import describe_halt, short_names

NAMED = 20


def check_journeys(fleet: Fleet) -> Iterator[Evidence]:
    """Yield each journey's problems, what it covers, and its visits per fault. No visit is made."""
    for reach in fleet.engine_context.find_journeys():
        name = reach.journey.name
        yield from _check_names(fleet, reach)
        if reach.obstacle and reach.start:
            is_elsewhere = reach.obstacle.code is Code.OUTSIDE_CLUSTER  # the agent may still reach the Service
            yield Evidence(holds=is_elsewhere, detail=f"{probe_name(name)}: {reach.obstacle}", facts={NOTE: True})
        if not reach.covered:
            continue

        covered = join_first(sorted(map(short_names, reach.covered)), NAMED)
        yield Evidence(
            holds=True, detail=f"{probe_name(name)}: covers {counted(len(reach.covered), 'workload')}: {covered}"
        )
        visits = (
            f"about {BASELINE_VISITS + AFTER * VISIT_RATE:.0f} visits per fault, plus one for each second that it lasts"
        )
        advice = f"Its writes are real; `{simian('check --journey {}', name)}` makes one visit"
        yield Evidence(holds=True, detail=f"{probe_name(name)}: {visits}. {advice}", facts={NOTE: True})


def try_journey(fleet: Fleet, name: str) -> Iterator[Evidence]:
    """Make one visit, even in a dry run, and yield each step's status and time.

    Raises:
        UsageError: there is no such journey.
    """
    reach = find_journey(fleet, name)
    yield from _check_names(fleet, reach)
    if reach.journey.workload in reach.unknown or find_objection(fleet, reach):
        return
    start = reach.targets.get(reach.start)
    platform, scope = (start.platform, start.scope) if start else ("", "")
    if halt := fleet.engine_context.halts.read_now(platform, {scope} - {""}).halt_for(scope):
        yield Evidence(holds=False, detail=f"no visit was made, because faults were halted {describe_halt(halt)}")
        return
    if reach.obstacle:
        yield Evidence(holds=False, detail=f"{probe_name(name)}: {reach.obstacle}")
        return

    for result in Visit(reach.url, fleet.context.clock).run(reach.journey.steps):
        yield Evidence(holds=not result.problem, detail=f"{result} ({result.milliseconds:,.0f} ms)")


def _check_names(fleet: Fleet, reach: JourneyReach) -> Iterator[Evidence]:
    journey = reach.journey
    loaded = fleet.context.loaded
    keys = {journey.workload: "workload"}
    keys |= {name: f"required[{number}]" for number, name in enumerate(journey.required)}
    keys |= {name: f"optional[{number}]" for number, name in enumerate(journey.optional)}
    for name, why in reach.unknown.items():
        yield Evidence(holds=False, detail=str(loaded.mistake(f"journeys.{journey.name}.{keys[name]}", why)))
    for workload in sorted(filter(reach.requires, reach.optional)):
        why = f"{short_names(workload)} is both required and optional"
        yield Evidence(
            holds=False, detail=str(loaded.mistake(f"journeys.{journey.name}.optional", why, "remove it here"))
        )
    for gap in reach.gaps:
        detail = f"{probe_name(journey.name)}: it may cover more, because {gap}"
        yield Evidence(holds=True, detail=detail, facts={ASKED: True})

    if reach.start and (objection := find_objection(fleet, reach)):
        start = reach.targets[reach.start]
        advice = "tag it with simian-army/chaos=enabled"
        if start.platform == "kubernetes":
            label = "label {} {} --namespace {} simian-army/chaos=enabled"
            advice = f"run `{kubectl(label, start.kind, start.name, start.scope)}`"
        yield Evidence(holds=False, detail=f"{probe_name(journey.name)}: {objection}; {advice}")
