"""Read and print the unfinished game days, scheduled runs and announced faults for ``simian status``."""

from collections.abc import Mapping, Sequence
from datetime import datetime, tzinfo
from typing import TYPE_CHECKING, Any

from simian_army.actions.fleet_state import WHEN, fleet_halt_in
from simian_army.actions.open_days import OpenDay, how_to_go_on, open_days, resume_command
from simian_army.agent.announcements import Announcement, announced_runs
from simian_army.agent.awaited_runs import AwaitedRun, read_awaited_runs
from simian_army.agent.config_in_force import Leader
from simian_army.app.blackouts import blackout_guard
from simian_army.app.context import Context
from simian_army.app.monkeys import next_runs
from simian_army.app.queries.current_blackout import CurrentBlackout, read_blackout
from simian_army.core.util.grouping import group_by
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value
from simian_army.results.fleet.fleet_summary import FleetSummary
from simian_army.results.runs.game_day_progress import FOR_RESUME, FOR_TIME
from simian_army.terminal import output

if TYPE_CHECKING:
    from simian_army.safety.halts.reader import SourceAnswer

SPARED = 3
"""The maximum number of workloads listed for an announced fault. Each is shown with a command that exempts it."""


class Coming(Value):
    """The fleet's unfinished game days, upcoming runs and announced faults.

    - ``game_days``: the game days that are running or were recently interrupted.
    - ``runs``: each monkey's next run, soonest first.
    - ``announced``: the faults that have been announced to their targets' owners.
    - ``awaited``: the runs that are waiting to start after a rollout.
    - ``blackout``: the blackout that is in effect, if any.
    """

    game_days: Sequence[OpenDay]
    runs: Mapping[str, datetime]
    announced: Sequence[Announcement]
    awaited: Sequence[AwaitedRun]
    blackout: CurrentBlackout | None = None

    def as_json(self) -> dict[str, Any]:
        """Return the game days, upcoming runs and announced faults as data for ``--json``."""
        return {
            "game_days": [day.as_json() for day in self.game_days],
            "next_runs": dict(self.runs),
            "announced": [fault.as_json() for fault in self.announced],
            "awaited": [
                {"monkey": each.run.entry, "run": each.run.id, "workload": str(each.workload), "since": each.run.at}
                for each in self.awaited
            ],
            "blackout": self.blackout.as_json() if self.blackout else None,
        }


def read_coming(context: Context, agent: Leader | None, halts: Sequence[SourceAnswer]) -> Coming:
    """Read the unfinished game days, upcoming runs and announced faults for `simian status`.

    Scheduled runs are omitted if no ``agent`` is running, or if ``halts`` shows that the fleet is halted.
    """
    now = context.clock.now()
    ledger = context.ledger
    runs = _next_runs(context, agent, halts)
    days = list(open_days(ledger, now, context.day_locks))
    blackout = _blackout(context, agent)
    return Coming(days, runs, announced_runs(ledger, now), read_awaited_runs(ledger, now), blackout)


def print_coming(coming: Coming, summary: FleetSummary, now: datetime, zone: tzinfo) -> None:
    """Print the game days, the next scheduled run, the announced faults and the runs that will follow a rollout."""
    for day in sorted(coming.game_days, key=lambda day: not day.is_running):
        _print_game_day(day, now, zone)
    if runs := {monkey: at for monkey, at in coming.runs.items() if summary.may_run(monkey)}:
        output.section("next run", [next_run_text(runs, now, zone)])
    elif not summary.conditions:
        output.section("next run", ["none is scheduled"])
    for fault in coming.announced:
        names = join_first([workload.name for workload in fault.workloads], SPARED)
        at = output.with_distance(fault.at, now, zone)
        output.section("", [f"announced: {fault.kind} on {names} at {at}"])
        for workload in fault.workloads[:SPARED]:
            output.remedy(workload.spare, f"To exclude {workload.name} from faults on that day", output.TITLE_WIDTH + 2)
    for monkey, awaited in group_by(coming.awaited, lambda each: each.run.entry).items():
        workloads = join_first([str(each.workload) for each in awaited], 3)
        output.section("waiting", [f"monkey {monkey} will run after the rollout of {workloads}"])


def next_run_text(runs: Mapping[str, datetime], now: datetime, zone: tzinfo) -> str:
    """Describe which monkeys run next, and when."""
    soonest = min(runs.values())
    names = join_first([name for name, at in runs.items() if at == soonest], 3)
    return f"{names} at {output.with_distance(soonest, now, zone)}"


def _next_runs(context: Context, agent: Leader | None, halts: Sequence[SourceAnswer]) -> Mapping[str, datetime]:
    """Return the time of each monkey's next run, if an agent is known to follow this file's schedule."""
    if agent is None or agent.config is None or agent.config.by_command or fleet_halt_in(halts):
        return {}
    return {} if WHEN.intersection(agent.config.different) else next_runs(context)


def _blackout(context: Context, agent: Leader | None) -> CurrentBlackout | None:
    """Return the current blackout, unless an agent runs with other blackouts or monkeys than those of this file."""
    is_outdated = agent and agent.config and WHEN.intersection(agent.config.different)
    if is_outdated or not context.loaded.settings.safety.blackouts:
        return None
    return read_blackout(context, blackout_guard(context.loaded, context.clock).windows)


def _print_game_day(found: OpenDay, now: datetime, zone: tzinfo) -> None:
    """Print a game day's state. If the game day is waiting or interrupted, also print the command to continue it."""
    day = found.day
    lead = "To continue:"
    command = ""
    if found.is_running is False:
        command = resume_command(day)
    elif day.wait and day.wait.what != FOR_TIME and day.next_step:
        command = how_to_go_on(day)
        lead = "To continue once the halt is lifted:" if day.wait.what == FOR_RESUME else lead
    text = _game_day_text(found, now, zone) + (f". {lead}" if command else "")
    output.section("game day", [text], "" if found.is_running and not command else "yellow")
    if command:
        output.command(command, output.TITLE_WIDTH)


def _game_day_text(found: OpenDay, now: datetime, zone: tzinfo) -> str:
    day = found.day
    about = f"{day.id} (dry run)" if day.dry_run else day.id
    step = f"step {found.step} of {len(day.planned)}"
    since = output.near(found.since, now, zone)
    if found.is_running is False:
        heard = output.with_distance(found.last_heard, now, zone)
        where = f"before {step}" if found.pause_until or day.wait else f"during {step}"
        return f"{about} was interrupted {where}: last activity at {heard}"
    if day.wait and day.wait.what != FOR_TIME:
        until = output.near(day.wait.until, now, zone)
        where = f"waiting since {since} to start {step} ({day.wait.why}; times out at {until})"
    elif found.pause_until is None:
        where = f"{step} since {since}"
    elif found.pause_until > now:
        where = f"paused until {output.with_distance(found.pause_until, now, zone)}, then {step}"
    else:
        where = f"before {step} since {since}"
    unknown = "" if found.is_running else "; the game day might no longer be running"
    leader = "" if day.leader == day.by else f", led by {day.leader}"
    return f"{about}, {where}, started by {day.by}{leader}{unknown}"
