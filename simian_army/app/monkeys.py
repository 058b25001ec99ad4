"""Load the configured monkeys and compute their schedules."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo

from simian_army.app.blackouts import fixed_windows
from simian_army.app.context import Context, fleet_seed
from simian_army.app.limits import working_week
from simian_army.config.plugin_checks import monkey_of
from simian_army.config.selector_checks import check_selectors
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Pace, Selector
from simian_army.core.plugins.discovery import installed, pick, runs_tests
from simian_army.core.plugins.optional_methods import needs_of, optional_kinds_of
from simian_army.core.plugins.protocols import ConfiguredMonkey, Platform
from simian_army.core.util.errors import ConfigError, PluginError
from simian_army.core.util.log import warn
from simian_army.core.util.values import replace
from simian_army.scheduler.calendars.blackout_windows import BlackoutWindow
from simian_army.scheduler.fire_times import (
    CronSchedule,
    IntervalSchedule,
    ManualSchedule,
    MtbfSchedule,
    RolloutSchedule,
    Schedule,
    fires_on,
)
from simian_army.scheduler.monkeys import Monkeys, first_run_outside, seed_of
from simian_army.scheduler.pacing import Pacing
from simian_army.scheduler.working_days import WorkingWeek

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig
    from simian_army.config.monkey_section import MonkeySection
    from simian_army.config.schedule import Schedule as ScheduleSection


def load_monkeys(loaded: LoadedConfig, seed: str, kinds: FaultKinds, platforms: Mapping[str, Platform]) -> Monkeys:
    """Load every configured monkey.

    A monkey that fails to load is disabled. The process keeps running, because it may still have faults to revert.

    Raises:
        ConfigError: a monkey's selector is invalid for its target kind, such as a namespace filter for nodes.
    """
    settings = loaded.settings
    monkeys: dict[str, ConfiguredMonkey] = {}
    disabled: dict[str, str] = {}
    for section in settings.monkeys:
        try:
            monkeys[section.name] = monkey = _load_monkey(section, settings.monkeys, kinds, platforms)
            if runs_tests(section.use):
                monkeys[section.name] = replace(monkey, hold=settings.resilience.base_time_limit)
            elif settings.journeys and section.traffic is None and monkey.plugin.needs.faults:  # on any platform
                monkeys[section.name] = replace(monkey, measures=replace(monkey.measures, usual_traffic=True))
        except PluginError as error:
            disabled[section.name] = str(error)
            warn("disabled", monkey=section.name, why=str(error))
    check_selectors(loaded, monkeys, kinds)
    week = working_week(settings)
    schedules = {
        section.name: schedule_of(section.schedule, week) for section in settings.monkeys if section.name in monkeys
    }
    zone = ZoneInfo(settings.timezone)
    return Monkeys(monkeys, disabled, schedules, zone, seed, kinds, platforms, settings.safety.by_hand_limits)


def _load_monkey(
    section: MonkeySection,
    fleet: Sequence[MonkeySection],
    kinds: FaultKinds,
    platforms: Mapping[str, Platform],
) -> ConfiguredMonkey:
    monkey = monkey_of(section)
    needs = needs_of(monkey, section.on)
    for fault in needs.faults:
        if fault not in kinds:
            reason = pick("fault", fault).error or "its plug-in failed to load, or its platform is not configured"
            raise PluginError(f"the fault {fault} cannot be used: {reason}")
    selectors, optional = selectors_of(section, fleet)
    return ConfiguredMonkey(
        name=section.name,
        use=section.use,
        plugin=monkey,
        platform=platforms[section.on],
        selectors=selectors,
        hold=section.hold,
        dry_run=section.dry_run,
        approval=section.approval.expires if section.approval else None,
        needs_operator=bool(section.approval and section.approval.needs_operator),
        announce=section.announce,
        pace=_pace(section),
        optional=optional,
        measures=section.measures,
    )


def selectors_of(
    section: MonkeySection, fleet: Sequence[MonkeySection]
) -> tuple[tuple[Selector, ...], tuple[str, ...]]:
    """Return the selectors that find a monkey's targets, and the monkey's optional target kinds.

    If targets of an optional kind cannot be listed, the run continues without them.

    Raises:
        PluginError: the monkey or one of its faults is not installed.
    """
    monkey = monkey_of(section)
    select = section.select
    affected = set[str]()
    needs = needs_of(monkey, section.on)
    for other in () if needs.faults else fleet:
        with suppress(PluginError):  # only that monkey is disabled
            affected.update(_affected_kinds(other) if other.on == section.on else ())
    optional = optional_kinds_of(monkey, section.on, affected)
    selectors = tuple(
        Selector(kind, select.scopes, select.labels, names=select.names, facts=needs.facts, placement=select.placement)
        for kind in dict.fromkeys(_affected_kinds(section) or select.kinds or (*needs.kinds, *optional))
    )
    return selectors, optional


def _affected_kinds(section: MonkeySection) -> Sequence[str]:
    """Return the kinds of target that a monkey injects faults into."""
    faults = needs_of(monkey_of(section), section.on).faults
    usual = [kind for fault in faults for kind in pick("fault", fault).options.usual_target_kinds]
    return usual and (section.select.kinds or usual)


def _pace(section: MonkeySection) -> Pace | None:
    """Return how often the monkey should target each workload, or None if it has no ``each_group`` setting."""
    if section.each_group is None:
        return None
    mean = section.each_group.mean
    least = section.each_group.least
    return Pace(mean.count, least.count, working=mean.working, steady=True)


def schedule_of(section: ScheduleSection, week: WorkingWeek) -> Schedule:
    """Return the schedule that the configuration describes."""
    if section.cron is not None:
        return CronSchedule(section.cron, section.between, section.jitter)
    if section.mtbf is not None and section.between is not None:
        return MtbfSchedule(section.mtbf, section.between, section.jitter, week.may_be_working_day)
    if section.after is not None:
        return RolloutSchedule(section.rest, section.between)
    if section.manual:
        return ManualSchedule()
    assert section.every is not None  # noqa: S101 - the schema requires exactly one kind of schedule
    return IntervalSchedule(section.every, section.between, section.jitter)


def pacing_of(loaded: LoadedConfig, monkeys: Monkeys) -> Pacing:
    """Return the object that decides which groups (workloads) are due for a fault in each run.

    It applies to monkeys with the ``each_group`` setting, which specifies how often each group is targeted.

    Raises:
        ConfigError: a monkey's ``each_group`` conflicts with its schedule, or with per-target frequencies.
    """

    def fires(name: str, day: date) -> Iterator[datetime]:
        return fires_on(monkeys.schedules[name], day, monkeys.zone, seed_of(monkeys.seed, name))

    pacing = Pacing(monkeys.zone, working_week(loaded.settings), fires)
    mistakes = []
    for number, section in enumerate(loaded.settings.monkeys):
        monkey = monkeys.by_name.get(section.name)
        if monkey is None or monkey.pace is None:
            continue
        problem = pacing.find_conflict(section.name, monkey.pace)
        hint = "increase the mean interval between faults, or schedule the monkey more often"
        if monkey.group_pace(()) is not None:
            problem = "conflicts with `with.labels`, which lets each target set its own fault frequency"
            hint = "remove `each_group` or `with.labels`"
        if problem:
            mistakes.append(loaded.mistake(f"monkeys[{number}].each_group", problem, hint))
    if mistakes:
        raise ConfigError(mistakes)
    return pacing


def blackouts_of(section: MonkeySection, blackouts: Sequence[BlackoutWindow]) -> list[BlackoutWindow]:
    """Return the blackouts that stop a monkey. A monkey that only reports, such as conformity, runs during them all."""
    windows = [window for window in blackouts if window.applies_to(section.name)]
    with suppress(PluginError):  # the monkey is disabled, which is reported when it is loaded
        if windows and not needs_of(monkey_of(section), section.on).faults:
            return []
    return windows


def next_runs(context: Context, blackouts: Sequence[BlackoutWindow] = ()) -> Mapping[str, datetime]:
    """Return the time of each monkey's next run, soonest first.

    Runs that the ``blackouts`` stop are skipped. The default is the fixed windows, which need no external calendar.

    The times are derived from the configuration and the fleet's secret key, so an agent with the same monkeys and
    blackouts computes the same times.
    """
    settings = context.loaded.settings
    now = context.clock.now()
    zone = ZoneInfo(settings.timezone)
    seed = fleet_seed(context.loaded)
    week = working_week(settings)
    if settings.safety.blackouts and not blackouts:
        blackouts = fixed_windows(context.loaded, context.clock)
    found: dict[str, datetime] = {}
    for monkey in settings.monkeys:
        if installed("monkey")[monkey.use].make is None:
            continue  # the agent runs without it
        windows = blackouts_of(monkey, blackouts)
        at = first_run_outside(windows, schedule_of(monkey.schedule, week), now, zone, seed_of(seed, monkey.name))
        if at:
            found[monkey.name] = at
    return dict(sorted(found.items(), key=lambda item: item[1]))
