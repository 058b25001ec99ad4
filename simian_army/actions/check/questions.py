"""Flag settings that are valid but often do not do what their author intended.

`simian check` prints each such setting as a warning marked with ``?``. The code calls these warnings *questions*.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from random import Random
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo

from simian_army.actions.check.by_hand import bypassed_limits
from simian_army.actions.check.eligibility import never_eligible, turned_off_by_labels
from simian_army.actions.check.reach import groups_at_minimum, limits_on_reach, selection_too_small
from simian_army.app.queries.schedule_warnings import schedule_warnings
from simian_army.config.plugin_checks import fault_names, likely_typos
from simian_army.core.model.entities import ASKED, Evidence, Target
from simian_army.core.model.kubernetes.workload_facts import SOURCES
from simian_army.core.model.targets import OPT_OUT, OWNER, owners_of
from simian_army.core.plugins.discovery import installed, runs_tests
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import CalendarError, SimianError
from simian_army.core.util.grouping import group_by
from simian_army.core.util.patterns import Scopes, is_any_of, matches_patterns
from simian_army.core.util.text import join_first, span
from simian_army.engine.screen import screen_targets
from simian_army.engine.select import pace_of
from simian_army.monkeys.conformity import ConformityMonkey
from simian_army.platforms.kubernetes.rights.permissions import is_powerful
from simian_army.scheduler.calendars.blackout_windows import covering_windows, free_from_all
from simian_army.scheduler.calendars.holidays import LEAP_YEAR, holidays_of_parts
from simian_army.scheduler.windows import WEEKDAYS

if TYPE_CHECKING:
    from simian_army.config.blackouts import BlackoutSection
    from simian_army.config.load import LoadedConfig
    from simian_army.engine.context import EngineContext
    from simian_army.platforms.kubernetes.platform import Kubernetes
    from simian_army.safety.blackout import BlackoutGuard

type OddSetting = tuple[str, str, str]
"""A suspicious setting, as (configuration key, problem, suggestion)."""

DAY = timedelta(days=1)
DECEMBER = 12
KUBE_SYSTEM = "kube-system"
MOST_DAYS = 20
"""The maximum number of holidays listed in a warning."""
WEEKS = 53
"""A day of the week counts as always closed after this many weeks, which no temporary freeze lasts."""
WITHOUT_SUMMER_TIME = re.compile(r"EST|MST|(?:Etc/)?GMT[+-][1-9]\d?")


def setting_questions(loaded: LoadedConfig, blackouts: BlackoutGuard, now: datetime) -> Iterator[Evidence]:
    """Yield a warning, with its line number, for each setting that is valid but probably a mistake.

    If a yearly blackout starts on an ambiguous date such as ``01-06``, also report how the date was interpreted ("06
    January"), so that the user can spot a swapped day and month.
    """
    odd_settings = (
        *_about_zones(loaded),
        *_about_blackouts(loaded, blackouts, now),
        *_about_workdays(loaded, blackouts, now),
        *_about_holidays(loaded, blackouts, now),
        *_about_schedules(loaded),
        *schedule_warnings(loaded.settings, blackouts.windows, now),
        *_about_last_minutes(loaded),
        *_about_protection(loaded),
        *bypassed_limits(loaded.settings),
        *likely_typos(loaded.settings),
    )
    yield from _ask_all(loaded, odd_settings)
    for key, window in _windows(loaded).items():
        for days in window.days.ranges if window.days else ():
            if max(days.first) <= DECEMBER:  # some countries write the day first
                yield Evidence(holds=True, detail=f"{key}.days: {days} begins on {date(LEAP_YEAR, *days.first):%d %B}")


def target_questions(
    loaded: LoadedConfig, monkeys: Sequence[ConfiguredMonkey], context: EngineContext, watched: Sequence[Target] = ()
) -> Iterator[Evidence]:
    """Compare the settings with the targets that actually exist, and yield warnings about likely mistakes.

    Warn if some or all of a monkey's runs would inject nothing, because the monkey finds no eligible target, its
    configured percentage of targets rounds down to zero, or the monkey runs more often than the cooldown allows. Also
    warn if the notification settings (`notices`) name an owner that does not match any target or ``watched`` workload.
    """
    number_of = {section.name: number for number, section in enumerate(loaded.settings.monkeys)}
    all_found = list(watched)
    is_complete = True
    for monkey in monkeys:
        try:
            found, gaps = monkey.search()
        except SimianError:
            is_complete = False
            continue  # the platform check reports this
        all_found += found
        is_complete = is_complete and not gaps
        if gaps or not monkey.plugin.needs.faults:
            continue
        number = number_of[monkey.name]
        key = f"monkeys[{number}]"
        if not found:
            yield _ask(
                loaded, f"{key}.select", f"{monkey.name} matches no targets", "check the names and labels in `select`"
            )
            continue
        yield from _ask_all(loaded, never_eligible(key, monkey, found, context))
        if not loaded.settings.monkeys[number].schedule.manual:
            yield from _ask_all(loaded, turned_off_by_labels(key, monkey, found, context))
        if not runs_tests(monkey.use):  # tests have no mode, and use neither the fault budget nor the cooldown
            yield from _ask_all(loaded, _about_limits(loaded, number, monkey, found, context))
    if is_complete and not any(target.kind == "node" for target in all_found):  # a node can run any team's pods
        yield from _ask_all(loaded, _about_owners(loaded, all_found))


def _about_limits(
    loaded: LoadedConfig, number: int, monkey: ConfiguredMonkey, found: Sequence[Target], context: EngineContext
) -> Iterator[OddSetting]:
    """Yield warnings about settings that limit a monkey's faults, such as a `mode` that selects no targets.

    ``number`` is the monkey's index in the configuration, and ``found`` holds the targets that match the monkey's
    selector.
    """
    members = _largest_group(found) if monkey.pace else found  # with a pace, the mode counts within each group
    is_selected_by_mode = monkey.group_pace(()) is None and not loaded.settings.monkeys[number].schedule.after
    if is_selected_by_mode and not monkey.plugin.want(members, _Highest()):
        problem = f"the monkey's `mode` setting selects 0 of {len(members)} targets"
        yield f"monkeys[{number}].with", problem, "increase the number or percentage in `mode`"
    else:
        yield from selection_too_small(loaded.settings, number, monkey, found)
    eligible = screen_targets(context, monkey, found).eligible
    if pace_of(monkey, ()) is None:  # a paced monkey runs often on purpose, and most of its runs have nothing due
        yield from _about_cooldown(loaded, number, eligible)
    yield from limits_on_reach(loaded.settings, number, monkey, eligible, context)
    yield from groups_at_minimum(monkey, eligible, context)


def _about_cooldown(loaded: LoadedConfig, number: int, eligible: Sequence[Target]) -> Iterator[OddSetting]:
    """Yield a warning if a monkey runs so often that some runs will find every group still in its cooldown."""
    monkey = loaded.settings.monkeys[number]
    groups = {target.group for target in eligible}
    cooldowns = {
        "safety.budget": loaded.settings.safety.budget.cooldown,
        f"monkeys[{number}].budget": monkey.budget.cooldown,
    }
    for where, cooldown in cooldowns.items():
        every = monkey.schedule.every
        if every and groups and isinstance(cooldown, timedelta) and len(groups) * every < cooldown:
            count = "its only workload" if len(groups) == 1 else f"each of its {len(groups)} workloads"
            message = (
                f"the monkey runs every {span(every)}, but the cooldown limits it to one fault every {span(cooldown)} "
                f"on {count}"
            )
            yield f"monkeys[{number}].schedule", message, f"run the monkey less often, or lower `cooldown` in `{where}`"


def _about_owners(loaded: LoadedConfig, found: Sequence[Target]) -> Iterator[OddSetting]:
    """Yield a warning if an owner filter in ``notices`` matches none of the ``found`` targets."""
    owners = {owner for target in found for owner in owners_of(target)}
    for number, section in enumerate(loaded.settings.notices):
        for pattern in section.owners:
            if not pattern.startswith("!") and not is_any_of(owners, (pattern,)):
                message = f"none of the selected targets is owned by {pattern}"
                suggestion = f"check the name and `owner_labels`, or label a workload or namespace {OWNER}={pattern}"
                yield f"notices[{number}].owners", message, suggestion


def check_rules(monkeys: Sequence[ConfiguredMonkey]) -> Iterator[Evidence]:
    """Report conformity rules that depend on unreadable data, and therefore cannot be checked."""
    for monkey in monkeys:
        plugin = monkey.plugin
        targets = list[Target]()
        if (
            not isinstance(plugin, ConformityMonkey) or monkey.platform.name != "kubernetes"
        ):  # only Kubernetes provides these facts
            continue
        with suppress(SimianError):  # the platform check reports this
            targets = [target for target in monkey.find() if target.kind != "pod"]  # pods lack most of these facts
        for fact, source in SOURCES.items() if targets else ():
            rules = [rule.name for rule in plugin.rules if fact in rule.facts]
            if rules and all(target.facts.get(fact) is None for target in targets):
                problem = f"monkey {monkey.name} cannot check {', '.join(rules)}: {source} cannot be read"
                yield Evidence(
                    holds=False, detail=f"{problem}; grant read access, or omit these rules from `with.rules`"
                )


def cluster_questions(loaded: LoadedConfig, cluster: Kubernetes) -> Iterator[Evidence]:
    """Yield warnings about protected namespaces that do not exist, ineffective opt-outs and risky permissions.

    Objects that we have no permission to read are skipped.
    """
    monkeys = [monkey for monkey in loaded.settings.monkeys if monkey.on == cluster.name]
    faults = dict.fromkeys(name for monkey in monkeys for name in fault_names(monkey))
    powerful = [name for name in faults if is_powerful(installed("fault")[name].make)]
    powerful += ["immune.rollback"] if loaded.settings.immune.rollback else []  # it may patch pod templates
    if powerful and Scopes((cluster.settings.namespaces,)).exact() is None:
        problem = (
            f"the permissions required by {', '.join(powerful)} are equivalent to cluster-admin when granted in all "
            "namespaces"
        )
        yield _ask(loaded, "platforms.kubernetes.namespaces", problem, "list only the required namespaces")
    for name in loaded.settings.safety.protected:
        with suppress(SimianError):
            if not set(name) & set("*?[") and cluster.find_by_name("namespace", "", name) is None:
                yield _ask(loaded, "safety.protected", f"namespace {name} does not exist", "check the name")
    for kind in ("node", "service"):
        with suppress(SimianError):
            names = [str(found["metadata"]["name"]) for found in cluster.list_namespace(kind, "", OPT_OUT)]
            if names:
                detail = (
                    f"the label {OPT_OUT} on {kind} {', '.join(names)} has no effect on pods; to exclude pods, also "
                    "add the label to their workload"
                )
                yield Evidence(holds=True, detail=detail, facts={ASKED: True})


def _ask_all(loaded: LoadedConfig, odd_settings: Iterable[OddSetting]) -> Iterator[Evidence]:
    return (_ask(loaded, *odd_setting) for odd_setting in odd_settings)


def _ask(loaded: LoadedConfig, key: str, message: str, suggestion: str) -> Evidence:
    return Evidence(holds=True, detail=str(loaded.mistake(key, message, suggestion)), facts={ASKED: True})


class _Highest(Random):
    """A fake random generator that always returns the highest value.

    It is used to find the largest number of targets that a monkey could select.
    """

    def random(self) -> float:
        return 1 - 2**-53  # the largest float below 1, since random() never returns 1


def _largest_group(found: Sequence[Target]) -> list[Target]:
    groups = group_by(found, lambda target: target.group or target.id)
    return max(groups.values(), key=len)


def _windows(loaded: LoadedConfig) -> dict[str, BlackoutSection]:
    """Return all blackout windows by configuration key, such as ``safety.blackouts[0]``."""
    lists = {"safety.blackouts": loaded.settings.safety.blackouts}
    lists |= {f"calendars.{name}": windows for name, windows in loaded.settings.calendars.items()}
    return {f"{key}[{number}]": window for key, windows in lists.items() for number, window in enumerate(windows)}


def _about_zones(loaded: LoadedConfig) -> Iterator[OddSetting]:
    zones = {f"{key}.zone": window.zone for key, window in _windows(loaded).items()}
    for key, zone in ({"timezone": loaded.settings.timezone} | zones).items():
        if WITHOUT_SUMMER_TIME.fullmatch(zone):
            offset = f"{datetime(2026, 1, 1, tzinfo=ZoneInfo(zone)):%z}"
            yield (
                key,
                f"{zone} is UTC{offset} all year, without daylight saving time",
                "use a city-based time zone, such as America/New_York",
            )


def _about_blackouts(loaded: LoadedConfig, guard: BlackoutGuard, now: datetime) -> Iterator[OddSetting]:
    today = now.astimezone(guard.zone).date()
    for key, window in _windows(loaded).items():
        for dates in window.dates or ():
            if dates.last < today:
                yield f"{key}.dates", f"{dates} is in the past", "update the dates, or use `days` for a yearly blackout"
        night = next((daily for daily in window.daily or () if daily.over_midnight), None)
        if not (night and len(window.weekdays) > 1 and key.startswith("safety")):
            continue
        for weekday in window.weekdays - {(day + 1) % 7 for day in window.weekdays}:
            first = today + (weekday - today.weekday()) % 7 * DAY
            if not covering_windows(guard.windows, datetime.combine(first, time(0), guard.zone), guard.zone):
                message = (
                    f"{first:%A} has no blackout from midnight to {night.end:%H:%M}, because an overnight blackout "
                    f"belongs to the day it starts on, and {first - DAY:%A} is not in `weekdays`"
                )
                yield f"{key}.weekdays", message, f"add {first - DAY:%a}".lower()


def _about_workdays(loaded: LoadedConfig, guard: BlackoutGuard, now: datetime) -> Iterator[OddSetting]:
    """Yield a warning if the blackouts describe another working week than ``workdays``."""
    today = now.astimezone(guard.zone).date()
    open_days = set[int]()
    for first in (today + days * DAY for days in range(7)):
        if any(_is_open(guard, first + timedelta(weeks=weeks)) for weeks in range(WEEKS)):
            open_days.add(first.weekday())

    workdays = set(loaded.settings.safety.budget.workdays)
    if (closed := workdays - open_days) and (unused := open_days - workdays):
        problem = (
            f"the blackouts always close {_weekdays(closed)}, but leave {_weekdays(unused)} open, so faults that are "
            "planned by working days fall on the wrong days"
        )
        yield "safety.budget.workdays", problem, f"list your working days, as in `workdays: {_weekdays(open_days)}`"


def _weekdays(days: Iterable[int]) -> str:
    return f"[{', '.join(WEEKDAYS[day] for day in sorted(days))}]"


def _about_schedules(loaded: LoadedConfig) -> Iterator[OddSetting]:
    for number, monkey in enumerate(loaded.settings.monkeys):
        window = monkey.schedule.between
        if window and time(0) < window.end < window.start <= time(12):
            afternoon = f"{window.start:%H:%M}-{window.end.hour + 12}:{window.end:%M}"
            yield (
                f"monkeys[{number}].schedule.between",
                f"{window} spans midnight",
                f"did you mean {afternoon}?",
            )


def _about_last_minutes(loaded: LoadedConfig) -> Iterator[OddSetting]:
    """Yield a warning for each time window that seems to end a minute early, such as at 13:59 instead of 14:00.

    End times are exclusive, so such a window does not include the minute from 13:59 to 14:00.
    """
    windows = {f"{key}.daily": window.daily or () for key, window in _windows(loaded).items()}
    for number, monkey in enumerate(loaded.settings.monkeys):
        windows[f"monkeys[{number}].schedule.between"] = (monkey.schedule.between,) if monkey.schedule.between else ()
    for key, times in windows.items():
        for daily in times:
            if daily.meant_end:
                is_whole_day = (daily.start, daily.meant_end) == (time(0), "24:00")
                suggestion = (
                    "to cover the whole day, omit the window" if is_whole_day else f"did you mean {daily.meant_end}?"
                )
                yield key, f"{daily} excludes the minute {daily.end:%H:%M}", suggestion


def _about_holidays(loaded: LoadedConfig, guard: BlackoutGuard, now: datetime) -> Iterator[OddSetting]:
    """Warn about each ``holidays`` setting that has no ``subdivision`` and therefore omits regional holidays."""
    budget = loaded.settings.safety.budget
    sections = {f"{key}.holidays": window.holidays for key, window in _windows(loaded).items()}
    for key, section in (sections | {"safety.budget.holidays": budget.holidays}).items():
        if section is None or section.subdivision:
            continue
        today = now.astimezone(guard.zone).date()
        days = {
            day: names
            for day, names in holidays_of_parts(section.public_holidays, (today.year, today.year + 1)).items()
            if day >= today
            and (day.weekday() in budget.workdays if section is budget.holidays else _is_open(guard, day))
        }
        if days:
            are = "are treated as working days" if section is budget.holidays else "do not fall within a blackout"
            listed = join_first([_in_parts(day, names) for day, names in days.items()], MOST_DAYS)
            part = min(part for names in days.values() for part in names)
            yield (
                key,
                f"`country: {section.country}` covers only national holidays. These regional holidays {are}: {listed}",
                f"set a region, as in {{country: {section.country}, subdivision: {part}}}, or set `subdivision: none`",
            )


def _in_parts(day: date, names: Mapping[str, str]) -> str:
    """Format a regional holiday, for example ``2027-03-29 Easter Monday (ENG NIR WLS)``.

    The holiday's name is omitted if the regions have different names for it.
    """
    name = f" {next(iter(names.values()))}" if len(set(names.values())) == 1 else ""
    return f"{day}{name} ({' '.join(names)})"


def _is_open(guard: BlackoutGuard, day: date) -> bool:
    """Return True if part of the day is outside every fleet-wide blackout, or if a calendar cannot be read."""
    windows = [window for window in guard.windows if not window.monkeys]
    start, end = (datetime.combine(each, time(0), guard.zone) for each in (day, day + DAY))
    try:
        free = free_from_all(windows, start, guard.zone)
    except CalendarError:
        return True
    return free is not None and free < end


def _about_protection(loaded: LoadedConfig) -> Iterator[OddSetting]:
    protected = loaded.settings.safety.protected
    if loaded.settings.platforms.kubernetes and not (protected and matches_patterns(KUBE_SYSTEM, protected)):
        yield (
            "safety.protected",
            f"{KUBE_SYSTEM} is not protected, because this list replaces the default",
            f"add {KUBE_SYSTEM}",
        )
