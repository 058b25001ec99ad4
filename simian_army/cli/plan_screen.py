"""Summarise ``simian plan``: when each monkey runs, how often workloads get a fault, and which never do."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta, tzinfo

from simian_army.app.fleet import Fleet
from simian_army.app.limits import paused_monkeys, read_pauses
from simian_army.app.monkeys import next_runs
from simian_army.app.queries.outlook import Outlook
from simian_army.app.queries.schedule_warnings import schedule_fixes
from simian_army.cli.common.denied import denial_label, describe_denied, print_pauses
from simian_army.cli.common.names import with_short_names
from simian_army.core.model.targets import describe_selectors
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first, plural, span, tally
from simian_army.core.util.times import TimeForm, format_time
from simian_army.forecast.frequency import WEEK
from simian_army.forecast.reach import Reach
from simian_army.forecast.turns import Turn
from simian_army.results.base.phrases import name_list, short_names
from simian_army.results.explain.retest_status import RetestStatus
from simian_army.terminal import output
from simian_army.terminal.stops import halt_text

RETESTS = 3
"""How many of a monkey's requested retests are named."""

WARNINGS = 3
"""How many different warnings are printed for a monkey. A warning may name its workload, so there can be hundreds."""


def print_summary(
    fleet: Fleet, outlooks: Mapping[str, Outlook], retests: Mapping[tuple[str, str], RetestStatus], *, verbose: bool
) -> None:
    """Print what stops the fleet, if anything does, and then a few lines for each monkey."""
    if halt := fleet.engine_context.halts.read_now().halt:
        output.say(f"no faults will be injected: {halt_text(halt)}", "red")
    pauses = read_pauses(fleet.context)
    print_pauses(pauses)
    if not outlooks:
        output.say("the configuration has no monkeys, so no runs are planned", "bold")

    reaches = [outlook.reach for outlook in outlooks.values() if outlook.reach]
    denied = sum(len(reach.denied) for reach in reaches)
    is_folded = not verbose and denied > output.MAX_ROWS
    paused = paused_monkeys(fleet.context.loaded.settings, pauses)
    for name, outlook in outlooks.items():
        monkey = fleet.monkeys_by_name[name]
        is_stopped = bool(halt) or name in paused
        output.say(f"{name}: {_describe_monkey(fleet, monkey)}", "bold")
        _print_row("runs", _describe_runs(fleet, name, outlook, is_stopped=is_stopped))
        _print_retests([(workload, status) for (_, workload), status in retests.items() if status.monkey == name])
        if outlook.reach and outlook.turn:
            _print_turn(monkey, outlook.reach, outlook.turn, outlook.weekly, is_stopped=is_stopped)
            _print_denied(outlook.reach, is_folded=is_folded, verbose=verbose)
            _print_warnings(outlook.reach, verbose=verbose)
    if denied:
        output.say(f"To see what would allow a fault: {simian('why TARGET')}")
    if not verbose and reaches:
        listed = "denied workloads and predicted faults" if is_folded else "predicted faults"
        output.say(f"Add --verbose to list the {listed}.")


def _describe_monkey(fleet: Fleet, monkey: ConfiguredMonkey) -> str:
    faults = monkey.plugin.needs.faults
    if not faults:
        return "report only"
    parts = [", ".join(faults)]
    if fleet.engine_context.is_dry_run(monkey):
        parts.append("dry run: nothing will be changed")
    if monkey.approval:
        parts.append("each fault requires approval")
    elif monkey.announce:
        parts.append(f"owners are notified {span(monkey.announce)} in advance")
    return "; ".join(parts)


def _describe_runs(fleet: Fleet, name: str, outlook: Outlook, *, is_stopped: bool) -> str:
    if name in fleet.monkeys.after_rollouts:
        selects = describe_selectors(fleet.monkeys_by_name[name].selectors)
        return f"after rollouts, so they cannot be predicted; this monkey selects {selects}"
    if outlook.error:
        return f"none while a blackout calendar cannot be read: {outlook.error}"
    if not outlook.runs:
        if fix := schedule_fixes(fleet.context).get(name):
            return f"none outside safety.blackouts; {fix}"
        later = next_runs(fleet.context).get(name)
        return f"none before {format_time(later, TimeForm.WEEKDAY_MINUTE)}" if later else "only on demand"
    zone = fleet.monkeys.zone
    first = "" if is_stopped else f"; next on {format_time(outlook.runs[0], TimeForm.WEEKDAY_MINUTE, zone=zone)}"
    return _describe_times(outlook.runs, zone) + first


def _describe_times(runs: Sequence[datetime], zone: tzinfo) -> str:
    """Return the weekdays and hours of some runs, such as ``Mon-Fri 09:00-14:50 UTC``."""
    local = [at.astimezone(zone) for at in runs]
    days = dict(sorted({at.weekday(): f"{at:%a}" for at in local}.items()))
    names = list(days.values())
    is_range = len(days) > 2 and max(days) - min(days) == len(days) - 1
    hours = sorted({f"{at:%H:%M}" for at in local})
    first_and_last = "-".join(dict.fromkeys((hours[0], hours[-1])))
    return f"{f'{names[0]}-{names[-1]}' if is_range else ', '.join(names)} {first_and_last} {local[0]:%Z}"


def _print_retests(requests: Sequence[tuple[str, RetestStatus]]) -> None:
    """Print the earliest time of each workload's requested retest, or else its stage."""
    texts = dict[str, str]()
    for workload, status in requests:
        when = status.earliest and f"on {format_time(status.earliest, TimeForm.WEEKDAY_MINUTE)}"
        stage = f"{status.stage.replace('-', ' ')}{status.guard and f' by {status.guard}'}"
        texts.setdefault(workload, f"{short_names(workload)} {when or f'({stage})'}")
    if texts:
        _print_row("retests", join_first(list(texts.values()), RETESTS))


def _print_turn(monkey: ConfiguredMonkey, reach: Reach, turn: Turn, weekly: float, *, is_stopped: bool) -> None:
    if not reach.selection.candidates.found:
        _print_row("faults", f"none: no targets found; this monkey looks for {describe_selectors(monkey.selectors)}")
    elif not reach.possible:
        _print_row("faults", "none: every target is denied")
    elif not any(reach.wanted.values()) and not reach.selection.rates:
        _print_row("faults", "none: the monkey selects none of the eligible targets")
    elif turn.length is None:
        _print_row("faults", f"none, limited by {turn.limit}")
    else:
        groups = len(reach.possible)
        example = reach.selection.candidates.found[0]
        noun = "workloads" if example.group and example.kind != "node" else plural(example.kind)
        each = name_list(sorted(reach.possible)) if groups <= 2 else f"{groups} {noun}"
        rate = f"about {weekly:.0f} a week" if weekly >= 1 else "less than one a week"
        share = f"{each}{' each' if groups > 1 else ''} about {_how_often(turn.length)}"
        _print_row("faults", f"{'once allowed again, ' if is_stopped else ''}{rate}: {share}, limited by {turn.limit}")
    if reach.selection.exposure.limit is not None:
        _print_row("stage", str(reach.selection.exposure))


def _how_often(turn: timedelta) -> str:
    """Describe a turn's length. A short one becomes a rate, since nights and weekends make the intervals uneven."""
    return f"{WEEK / turn:.0f} times a week" if 2 * turn <= WEEK else f"every {round(turn / timedelta(days=1))} days"


def _print_denied(reach: Reach, *, is_folded: bool, verbose: bool) -> None:
    for reason in reach.obstacles.values():
        _print_row("denied", with_short_names(reason), "red")
    if is_folded and reach.denied:
        _print_row("denied", tally(map(denial_label, reach.denied.values())), "cyan")
    else:
        is_small = len(reach.possible) + len(reach.denied) <= output.MAX_ROWS
        for line in describe_denied(reach.denied, with_reasons=verbose or is_small):
            _print_row("denied", line, "cyan")
    if reach.unread:
        _print_row("", f"{counted(reach.unread, 'workload')} not checked in full, so more may be denied")


def _print_warnings(reach: Reach, *, verbose: bool) -> None:
    warnings = list(reach.warnings.items())
    shown = warnings if verbose else warnings[:WARNINGS]
    for warning, groups in shown:
        names = join_first(list(map(short_names, groups)), 1)
        _print_row("warning", f"{names}: {with_short_names(warning)}", "yellow")
    if len(warnings) > len(shown):
        _print_row("warning", f"and {len(warnings) - len(shown)} more", "yellow")


def _print_row(title: str, text: str, style: str = "") -> None:
    output.say(f"  {title:<9}{text}", style, hang=11)
