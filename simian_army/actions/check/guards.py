"""Check that the guards' dependencies work: plug-ins, calendars, probes and judges."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from random import Random

from simian_army.core.model.entities import ASKED, Evidence, Fault
from simian_army.core.plugins.protocols import ConfiguredMonkey, Guard, Scene
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import CalendarError, SimianError
from simian_army.core.util.values import replace
from simian_army.engine.check import scene_of
from simian_army.engine.context import EngineContext
from simian_army.engine.decisions.guards import MissingGuard, ThirdPartyGuard
from simian_army.engine.model import Candidates, Neighbours
from simian_army.results.base.measurements import JUDGE
from simian_army.safety.blackout import BlackoutGuard
from simian_army.safety.probes.cloudwatch import CloudWatchMetricProbe
from simian_army.safety.probes_guard import ProbesGuard
from simian_army.scheduler.calendars.feed import CalendarFeed

GROUPS = 10
"""The maximum number of workloads that `simian check` samples when it checks a monkey's ``judge`` settings."""


def check_guard_plugins(guards: Sequence[Guard]) -> Iterator[Evidence]:
    """Report whether each configured guard plug-in can be loaded."""
    for guard in guards:
        if isinstance(guard, MissingGuard):
            hint = "every fault is denied until you fix this guard or remove it from `safety.guards`"
            yield Evidence(holds=False, detail=f"guard {guard.name}: failed to load ({guard.error}); {hint}")
        if isinstance(guard, ThirdPartyGuard):
            yield Evidence(holds=True, detail=f"guard {guard.name}: loaded successfully")


def check_calendars(guards: Sequence[Guard], clock: Clock) -> Iterator[Evidence]:
    """Fetch each blackout calendar, and report whether it can be read and whether one of its events is in progress."""
    now = clock.now()
    for guard in guards:
        if not isinstance(guard, BlackoutGuard):
            continue
        windows = [*guard.windows, *(window for calendar in guard.calendars.values() for window in calendar.windows)]
        calendars = [calendar for window in windows for calendar in getattr(window, "calendars", ())]
        for feed in dict.fromkeys(calendar for calendar in calendars if isinstance(calendar, CalendarFeed)):
            try:
                covers_now = feed.covers(now, guard.zone)
                ahead = feed.next_event(now, guard.zone)
                early = feed.ending_early(now, guard.zone)
            except CalendarError as error:
                yield Evidence(holds=False, detail=f"blackout: {error}")
                continue
            if covers_now:
                yield Evidence(holds=True, detail=f"blackout: {feed.describe(now, guard.zone)} is active now")
            elif ahead:
                yield Evidence(
                    holds=True, detail=f"blackout: {feed} is readable and has no event in progress; next event: {ahead}"
                )
            else:
                detail = f"blackout: {feed} has no events in the next year; check that this is the right calendar"
                yield Evidence(holds=True, detail=detail, facts={ASKED: True})
            if early:
                detail = (
                    f"blackout: {feed}: {early}. End times are exclusive, which may leave a gap in the blackout; "
                    "consider extending the event by one minute"
                )
                yield Evidence(holds=True, detail=detail, facts={ASKED: True})


def check_probes(guards: Sequence[Guard]) -> Iterator[Evidence]:
    """Run each probe that does not depend on the target, and report its result.

    This tests whether the probes work, not whether the system is healthy. Only an inconclusive result counts as a
    problem.
    """
    for guard in guards:
        if isinstance(guard, ProbesGuard):
            for probe, result in guard.survey():
                yield Evidence(holds=not result.doubt, detail=f"{probe.name}: {result.words}")
                warning = result.caveat if probe.name.startswith("monkeys") else ""  # only a steady state waits
                if isinstance(probe.probe, CloudWatchMetricProbe):
                    warning = probe.probe.describe_missing_data()
                if warning:
                    yield Evidence(holds=True, detail=f"{probe.name}: {warning}", facts={ASKED: True})


def check_judges(context: EngineContext, monkeys: Mapping[str, ConfiguredMonkey]) -> Iterator[Evidence]:
    """Report whether each monkey's ``judge`` would be able to compare affected replicas with unaffected ones.

    Replicas are the pods of a workload or the instances of an Auto Scaling group. ``GROUPS`` limits how many workloads
    or groups are checked per monkey.
    """
    probes = next((guard for guard in context.guards if isinstance(guard, ProbesGuard)), None)
    if probes is None:
        return
    for name in probes.judges:
        found = {str(scene.fault.target): probes.cannot_compare(scene) for scene in _scenes(context, monkeys[name])}
        problems = [f"{target}: {problem.removeprefix(f'{JUDGE}: ')}" for target, problem in found.items() if problem]
        if problems:
            count = (
                f"metrics cannot be compared for {len(problems)} of {len(found)} workloads, so faults on those "
                "workloads are denied"
            )
            yield Evidence(holds=False, detail=f"the judge for {name}: {count}; {problems[0]}")
        elif found:
            checked = f"can compare affected replicas with unaffected ones (workloads checked: {len(found)})"
            yield Evidence(holds=True, detail=f"the judge for {name} {checked}")


def _scenes(context: EngineContext, monkey: ConfiguredMonkey) -> Iterator[Scene]:
    """Yield sample inputs for the guards, each describing a fault that the monkey could propose.

    One pod or instance is sampled from each group, for up to ``GROUPS`` groups. Errors from reading the targets are
    ignored, because `simian check` reports them when it checks the platform.
    """
    with suppress(SimianError):
        neighbours = Neighbours.of(Candidates(monkey.find(), (), Counter()))
        for group in list(neighbours.groups.values())[:GROUPS]:
            for fault in monkey.plugin.propose(group[:1], Random(0)):  # noqa: S311 - not used for security
                if isinstance(fault, Fault):
                    target = monkey.platform.read(fault.target) or fault.target
                    yield scene_of(context, monkey, replace(fault, target=target, hold=monkey.hold), neighbours)
