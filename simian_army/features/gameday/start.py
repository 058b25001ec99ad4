"""Run a game day file, through the agent if one is running and otherwise in this process."""

import secrets
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

from simian_army.actions.check.identities import check_identities
from simian_army.actions.lead_fleet import leading
from simian_army.actions.runs.client import ask_agent_or_run_here
from simian_army.agent.client import AgentClient, AgentWatch
from simian_army.agent.game_day_steps import GameDayPlan
from simian_army.agent.temporary_monkeys import monkey_for_step
from simian_army.app.build import build_app
from simian_army.app.context import Context
from simian_army.config.gameday import missing_targets
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.model.entities import Selector, Target
from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.engine.find import find_and_warn, find_selected
from simian_army.features.gameday.build import find_later_releases, open_steady_states
from simian_army.features.gameday.executors import AgentExecutor, LocalExecutor
from simian_army.features.gameday.leader import DayLeader, DayOptions, RunnerDependencies
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.running_steps import StepExecutor
from simian_army.results.base.result import Result
from simian_army.scheduler.monkeys import Monkeys


def lead_day(context: Context, plan: GameDayPlan, options: DayOptions, stop: threading.Event) -> Result:
    """Run a game day and its steady-state probes. See ``DayLeader.lead`` for details and errors.

    The running agent carries out the steps. If no agent is running, this process acts as the fleet's leader until the
    game day ends.
    """
    log = GameDayLog(context.ledger, context.event_factory, options.dry_run or context.loaded.settings.dry_run)
    return DayLeader(log, context.day_locks).lead(
        plan, options, stop, partial(_open_dependencies, context, plan, log, stop)
    )


@contextmanager
def _open_dependencies(
    context: Context, plan: GameDayPlan, log: GameDayLog, stop: threading.Event, first: int | None
) -> Iterator[RunnerDependencies]:
    """Yield the factories for a game day's step executor and steady-state monitors.

    ``first`` is the number of the first step to run, or None when a game day is resumed.
    """
    with ExitStack() as closing:

        def ask_agent(agent: AgentClient) -> RunnerDependencies:
            steady_states, alert_watches = closing.enter_context(open_steady_states(context, plan))
            watch = AgentWatch(context.lease, context.clock)
            lock = closing.enter_context(ExitStack())
            attendance = lock.enter_context(_attending_steps(context))
            return RunnerDependencies(
                lambda log: AgentExecutor(context, agent, log, watch, attendance, lock.close),
                steady_states,
                alert_watches=alert_watches,
                find_releases=partial(find_later_releases, context, None),
            )

        def run_here() -> RunnerDependencies:
            return closing.enter_context(_lead_here(context, plan, log, stop, first))

        yield ask_agent_or_run_here(context, ask_agent, run_here, dry_run=log.dry_run)


@contextmanager
def _attending_steps(context: Context) -> Iterator[RequestData]:
    """Hold a lock, and yield its details for each step's request.

    The agent reverts the steps once the lock is released. Otherwise, if this process died or lost the ledger, their
    faults would continue with no probe or person to end them.
    """
    locks = context.day_locks
    name = f"steps-{secrets.token_hex(8)}"
    with locks.keep(name) as lock:
        is_shared = bool(lock and lock.is_lock_shared)
        # Behind a pooler, the agent cannot see the lock, and would refuse the steps.
        is_visible = is_shared or not locks.on_server
        try:
            yield RequestData(lock=name, is_lock_shared=is_shared) if is_visible else RequestData()
        finally:
            locks.remove(name)


@contextmanager
def _lead_here(
    context: Context, plan: GameDayPlan, log: GameDayLog, stop: threading.Event, first: int | None
) -> Iterator[RunnerDependencies]:
    with (
        build_app(context, dry_run=log.dry_run, stopping=stop) as app,
        open_steady_states(context, plan, app.connected) as (steady_states, alert_watches),
    ):
        check_identities(app)
        if first:  # otherwise finished steps may have removed their targets
            check_targets(app.monkeys, plan, first)
        with leading(app, "the game day was ended") as leadership:
            monkey_of = partial(monkey_for_step, app.monkeys)
            # a dry run needs no approval, and must not consume the approvals that the agent is waiting for
            approve = (lambda: None) if log.dry_run else app.approval_watcher().run_once

            def executor(log: GameDayLog) -> StepExecutor:
                return LocalExecutor(app.engine, app.fault_holder, context.clock, log, monkey_of, approve)

            find_releases = partial(find_later_releases, context, app.connected)
            yield RunnerDependencies(
                executor, steady_states, lambda: leadership.not_reverted, alert_watches, find_releases
            )


def check_targets(monkeys: Monkeys, plan: GameDayPlan, first: int = 1) -> None:
    """Check that the targets named in the steps exist, from step number ``first`` onwards.

    Raises:
        ConfigError: a name matches no target, or several. The error gives the line number and suggests similar names.
        PlatformError: a platform could not be read.
    """
    found: dict[tuple[str, tuple[Selector, ...]], Sequence[Target]] = {}
    errors: dict[int, str] = {}
    for number, step in enumerate(plan.steps):
        if number + 1 < first:
            continue
        monkey = monkey_for_step(monkeys, step)
        if not step.target:
            continue
        key = monkey.name, tuple(monkey.selectors)
        if key not in found:
            found[key] = find_and_warn(monkey)
        try:
            find_selected(monkey, step.target, found[key])
        except UsageError as error:
            why = simian("why {}", step.target)
            errors[number] = (
                f"{error} (run `{why}` to see whether monkey {step.monkey} selects this target)"
                if step.monkey
                else str(error)
            )
    if errors:
        raise missing_targets(plan, errors)
