"""``simian plan``: show when each monkey runs and what it reaches, and predict the faults of each run."""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from importlib.metadata import version
from typing import Annotated, Any

import typer
from icalendar import Calendar, Event

from simian_army.actions.recovered_faults import with_health_check
from simian_army.app.context import open_context, read_config_for_reading
from simian_army.app.fleet import Fleet, build_fleet
from simian_army.app.queries.outlook import Outlook, read_outlooks
from simian_army.app.queries.schedule_warnings import schedule_fixes
from simian_army.app.retests import failure_watcher
from simian_army.cli.common.names import with_short_names
from simian_army.cli.plan_screen import print_summary
from simian_army.cli.why import note_other_configuration
from simian_army.core.events.payloads.runs import SEE_REASON
from simian_army.core.model.denial_keys import key_of
from simian_army.core.model.entities import Halt
from simian_army.core.model.targets import group_label
from simian_army.core.plugins.discovery import runs_tests
from simian_army.core.util.errors import UsageError
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.engine.decisions.advice import CommandBuilder, changes, with_schedule_fix
from simian_army.engine.decisions.guards import denials
from simian_army.engine.model import Candidates
from simian_army.forecast.frequency import WEEK, Frequency, FrequencyEstimate
from simian_army.forecast.one_run import Forecast
from simian_army.forecast.simulation import FIRES, FireList, Simulation
from simian_army.results.base.phrases import workload_names
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile

LONGEST_SEARCH = 15.0
"""The time limit for planning, in seconds. Without it, a schedule such as `every: 2s` would take minutes to plan."""
ASSUMPTION = "assuming that the targets stay the same and recover from every fault"


def plan(
    *,
    config: ConfigFile = DEFAULT_CONFIG,
    days: Annotated[int, typer.Option("--days", metavar="N", min=1, max=366, help="How many days to look ahead.")] = 7,
    ical: Annotated[bool, typer.Option("--ical", help="Print the plan in iCalendar format.")] = False,
    verbose: Annotated[bool, typer.Option("--verbose", help="Also predict the targets of each run.")] = False,
    as_json: AsJson = False,
) -> None:
    """Show when each monkey runs, how often a workload gets a fault, and which never do. Nothing is changed.

    Selection is random but seeded, so the agent selects the predicted targets as long as the cluster does not change.
    With dry_run: true, the plan shows what a live run would do.
    """
    if ical and as_json:
        raise UsageError("--json and --ical cannot be combined")
    with (
        open_context(read_config_for_reading(config)) as context,
        output.working("listing targets and planning runs ..."),
        build_fleet(with_health_check(context), snapshot=True) as fleet,
    ):
        start = context.clock.now()
        length = timedelta(days=days)
        survey = Simulation.of(fleet.engine_context, fleet.monkeys_by_name, start)
        outlooks = read_outlooks(fleet, survey, start, length)
        failures = failure_watcher(fleet)
        note_other_configuration(context)
        is_for_people = not (ical or as_json)
        retests = dict(failures.read_queue(start).predict()) if is_for_people else {}
        if is_for_people and not verbose and not any(status.earliest for status in retests.values()):
            print_summary(fleet, outlooks, retests, verbose=False)
            return

        listed = {name: screening.found for name, screening in survey.screenings.items()}
        simulation = Simulation.of(fleet.engine_context, fleet.monkeys_by_name, start, listed)
        queue = simulation.retests = failures.read_queue(start)
        upcoming = _look_ahead(fleet, simulation, FireList(fleet.monkeys.upcoming, start, start + length), outlooks)
        if is_for_people:  # unlike the prediction, the simulation knows which random faults delay a retest
            retests |= {key: status for key, status in queue.statuses.items() if status.earliest}
            print_summary(fleet, outlooks, retests, verbose=verbose)
    if ical:
        output.document(to_calendar(upcoming))
    elif as_json:
        output.dump(_to_json(upcoming))
    elif verbose:
        _print_predictions(upcoming)


class UpcomingRuns(Value):
    """The runs that `simian plan` predicts for a period. ``is_complete`` is False if planning stopped early.

    ``frequencies`` estimates how often each workload will be targeted. ``schedule_fixes`` has advice for the monkeys
    that run only during blackouts.
    """

    fleet: str
    start: datetime
    until: datetime
    runs: Sequence[Forecast]
    monkeys: Mapping[str, Outlook]
    frequencies: Mapping[str, Frequency]
    halt: Halt | None
    need_approval: frozenset[str] = frozenset()
    after_rollouts: frozenset[str] = frozenset()
    is_complete: bool = True
    schedule_fixes: Mapping[str, str] = {}

    def of(self, monkey: str) -> list[Forecast]:
        """Return the runs of one monkey."""
        return [run for run in self.runs if run.entry == monkey]


def _look_ahead(
    fleet: Fleet, simulation: Simulation, fire_times: FireList, outlooks: Mapping[str, Outlook]
) -> UpcomingRuns:
    clock = fleet.context.clock
    start = fire_times.start
    deadline = clock.monotonic() + LONGEST_SEARCH
    reaches = [outlook.reach for outlook in outlooks.values() if outlook.reach]
    denied = {group for reach in reaches for group in reach.denied}.difference(*(each.possible for each in reaches))
    runs = list[Forecast]()
    estimate = FrequencyEstimate(denied, _cooldowns(fleet))
    is_complete = False
    for run in simulation.fires(fire_times):
        runs.append(run)
        estimate.add(run)
        if clock.monotonic() > deadline:
            break
    else:
        is_complete = len(runs) < FIRES
    until = fire_times.until if is_complete else runs[-1].at
    # A shortened period ends with a run, and may omit nights and weekends, so it must not be scaled up to a week.
    period = max(until - start, timedelta(seconds=1) if is_complete else WEEK)
    weekly = {name: outlook.weekly for name, outlook in outlooks.items() if outlook.weekly}
    return UpcomingRuns(
        fleet=fleet.engine_context.fleet,
        start=start,
        until=until,
        runs=runs,
        monkeys=outlooks,
        frequencies=estimate.over(period, weekly if is_complete else {}),
        halt=fleet.engine_context.halts.read_now().halt,
        need_approval=frozenset(name for name, monkey in fleet.monkeys_by_name.items() if monkey.approval),
        after_rollouts=frozenset(fleet.monkeys.after_rollouts),
        is_complete=is_complete,
        schedule_fixes=schedule_fixes(fleet.context),
    )


def _cooldowns(fleet: Fleet) -> dict[str, timedelta]:
    """Return the longest fixed cooldown that applies to each monkey. None applies to resilience tests."""
    settings = fleet.context.loaded.settings
    cooldowns = {}
    for monkey in settings.monkeys:
        limits = () if runs_tests(monkey.use) else (settings.safety.budget.cooldown, monkey.budget.cooldown)
        cooldowns[monkey.name] = max((each for each in limits if isinstance(each, timedelta)), default=timedelta(0))
    return cooldowns


# --- for people


def _print_predictions(upcoming: UpcomingRuns) -> None:
    for monkey in upcoming.monkeys:
        runs = [run for run in upcoming.of(monkey) if not run.reports_only]
        if runs:
            output.say(f"\n{monkey}: {output.count(len(runs), 'run')} until {format_time(upcoming.until)}", "bold")
            _print_runs(runs, upcoming.schedule_fixes.get(monkey, ""))
    if not upcoming.is_complete:
        why = "there are too many" if len(upcoming.runs) >= FIRES else f"that took {LONGEST_SEARCH:g} s"
        output.say(f"Only the first {len(upcoming.runs)} runs were predicted, because {why}.", "red")
    if upcoming.frequencies:
        _print_frequencies(upcoming)


def _print_runs(runs: Sequence[Forecast], schedule_fix: str) -> None:
    useful = [run for run in runs if run.faults]
    for run in useful[: output.MAX_ROWS]:
        faults = ", ".join(f"{each.fault.kind} on {each.fault.target}" for each in run.faults)
        when = format_time(run.at, TimeForm.WEEKDAY_SECOND)
        output.say(f"  {when}  {faults}{'' if run.exact else '  (estimate)'}", hang=31)
        if retest := run.run.retest:
            output.say(with_short_names(f"    retest of run {retest.run}, for {retest.workload}"))
        for group, reason in run.due.groups.items():
            output.say(with_short_names(f"    due: {group}, {reason}"))
    if len(useful) > output.MAX_ROWS:
        output.say(f"  and {len(useful) - output.MAX_ROWS} more; use --json to see them all")
    for cause, count in Counter(_why_no_fault(run) for run in runs if not run.faults).most_common():
        output.say(f"  {output.count(count, 'run')} will inject nothing, {cause}")
    for row in refusals(runs, schedule_fix, by_key=True):
        denied = f"the {row['guard']} check denies a target in {output.count(row['runs'], 'run')}"
        output.say(f"  {denied}, for example {row['target']}: {with_short_names(row['reason'])}", "cyan")
        if row["change"] != SEE_REASON:
            output.remedy(with_short_names(row["change"]), "to allow it", 4)


def _why_no_fault(run: Forecast) -> str:
    if run.refused:
        return "denied as shown below"
    if run.candidates.eligible:
        return "because the monkey selects none of the eligible targets"
    if run.rates:  # only a monkey that paces each group has rates
        return "because no group is due"
    return "because no target is eligible"


def _print_frequencies(upcoming: UpcomingRuns) -> None:
    names = workload_names(upcoming.frequencies)
    rows = [(names[group], found.planned, f"{found.expected:.2f}") for group, found in upcoming.frequencies.items()]
    columns = 3 if upcoming.is_complete else 2  # a shortened period says little about a week
    output.say(f"\nFaults per workload, {ASSUMPTION}:", "bold")
    output.table(("WORKLOAD", "PLANNED", "EXPECTED PER WEEK")[:columns], (row[:columns] for row in rows))


def refusals(runs: Sequence[Forecast], schedule_fix: str = "", *, by_key: bool = False) -> list[dict[str, Any]]:
    """Summarise the denials in these runs as one row per guard, most frequent first.

    A row has the number of denied faults, the number of runs affected, and one example. With ``by_key``, a guard that
    enforces several settings gets one row per setting, so that the user can see every limit that was hit.
    """
    in_runs = Counter[tuple[str, str]]()
    counts = Counter[tuple[str, str]]()
    examples: dict[tuple[str, str], dict[str, str]] = {}
    for run in runs:
        rows = []
        for checked in run.refused:
            target = checked.fault.target
            denied = denials(checked.decisions)
            own_rows = [(decision.guard, key_of(decision) if by_key else "") for decision in denied]
            rows += own_rows
            if all(row in examples for row in own_rows):  # wording the advice for every denial would be slow
                continue
            advised = with_schedule_fix(denied, schedule_fix)
            for row, decision, found in zip(own_rows, advised, changes(target, advised, CommandBuilder()), strict=True):
                example = {"target": str(target), "reason": found.reason, "change": found.change}
                examples.setdefault(row, {**example, "key": key_of(decision)})
        counts.update(rows)
        in_runs.update(set(rows))
    order = sorted(counts, key=lambda row: (-in_runs[row], -counts[row]))
    return [{"guard": row[0], "runs": in_runs[row], "count": counts[row], **examples[row]} for row in order]


# --- for machines


def _to_json(upcoming: UpcomingRuns) -> dict[str, Any]:
    return {
        "fleet": upcoming.fleet,
        "from": upcoming.start.isoformat(),
        "until": upcoming.until.isoformat(),
        "whole": upcoming.is_complete,
        "halt": str(upcoming.halt) if upcoming.halt else None,
        "monkeys": [
            {
                **_monkey_json(name, upcoming.of(name), upcoming.schedule_fixes.get(name, "")),
                "round": _round_json(upcoming.monkeys[name], upcoming.of(name)) if upcoming.is_complete else None,
                "approval": name in upcoming.need_approval,
                "after": "rollout" if name in upcoming.after_rollouts else None,
            }
            for name in upcoming.monkeys
        ],
        "fires": [_run_json(run) for run in upcoming.runs],
        "groups": [
            {"group": name, "planned": found.planned, "expected_per_week": round(found.expected, 4)}
            for name, found in upcoming.frequencies.items()
        ],
    }


def _monkey_json(name: str, runs: Sequence[Forecast], schedule_fix: str) -> dict[str, Any]:
    candidates = runs[0].candidates if runs else Candidates.none()
    return {
        "monkey": name,
        "fires": len(runs),
        "faults": sum(len(run.faults) for run in runs),
        "found": len(candidates.found),
        "eligible": len(candidates.eligible),
        "spared": [row.data for row in candidates.reasons()],
        "refused": refusals(runs, schedule_fix),
        "exposure": runs[0].exposure.as_json() if runs else None,
    }


def _round_json(outlook: Outlook, runs: Sequence[Forecast]) -> dict[str, Any] | None:
    reached = {group_label(each.fault.target) for run in runs for each in run.faults}
    if not (reached and outlook.reach and outlook.turn and outlook.turn.length):
        return None
    return {
        "groups": len(outlook.reach.possible | reached),
        "reached": len(reached),
        "seconds": round(outlook.turn.length.total_seconds()),
        "limit": outlook.turn.limit,
    }


def _run_json(run: Forecast) -> dict[str, Any]:
    retest = run.run.retest
    return {
        "monkey": run.entry,
        "at": run.at.isoformat(),
        "run": run.run.id,
        "dry_run": run.run.dry_run,
        "exact": run.exact,
        "faults": [
            {
                "name": str(each.fault.target),
                "id": each.fault.target.id,
                "kind": each.fault.kind,
                "group": each.fault.target.group,
                "hold": each.fault.hold.total_seconds(),
                "warnings": list(each.warnings),
            }
            for each in run.faults
        ],
        "eligible": len(run.candidates.eligible),
        "refused": len(run.refused),
        "due": dict(run.due.groups),
        "retest": retest and {"run": retest.run, "workload": retest.workload},
    }


SHORTEST = timedelta(minutes=1)
"""The minimum length of a calendar event, used for momentary faults such as a pod eviction."""


def to_calendar(upcoming: UpcomingRuns) -> str:
    """Return an iCalendar (RFC 5545) document with an event for each run that injects faults or reports findings.

    An event lasts as long as the run's longest fault. Its UID comes from the run ID, so importing a newer plan updates
    the event instead of duplicating it.
    """
    calendar = Calendar()
    calendar.add("prodid", f"-//simian-army//{version('simian-army')}//EN")
    calendar.add("version", "2.0")
    calendar.add("method", "PUBLISH")
    calendar.add("x-wr-calname", f"Chaos schedule for {upcoming.fleet}")
    for run in (run for run in upcoming.runs if run.faults or run.reports_only):
        calendar.add_component(_calendar_event(upcoming, run))
    text: str = calendar.to_ical().decode()
    return text


def _calendar_event(upcoming: UpcomingRuns, run: Forecast) -> Event:
    event = Event()
    faults = [f"{each.fault.kind} on {each.fault.target}" for each in run.faults]
    event.add("uid", f"{run.run.id}@{upcoming.fleet}.simian-army")
    event.add("dtstamp", upcoming.start)
    event.add("dtstart", run.at)
    event.add("dtend", run.at + max([SHORTEST, *(each.fault.hold for each in run.faults)]))
    dry_run, label = ("dry run (nothing will be changed): ", "[dry run] ") if run.run.dry_run else ("", "")
    event.add("summary", f"{label}{run.entry}: {'report only' if run.reports_only else _summary(faults)}")
    event.add("description", f"{dry_run}{'; '.join(faults) or 'report only'}. This is a forecast, {ASSUMPTION}.")
    event.add("status", "CONFIRMED" if run.exact and not upcoming.halt else "TENTATIVE")
    event.add("transp", "TRANSPARENT")
    event.add("categories", ["chaos", run.entry])
    return event


def _summary(faults: list[str]) -> str:
    if len(faults) <= 2:
        return " and ".join(faults)
    return f"{faults[0]} and {len(faults) - 1} more"
