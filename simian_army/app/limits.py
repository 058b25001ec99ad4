"""Build the configured fault limits: how many faults, on which targets, how often and on which days."""

from collections.abc import Sequence
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo

from simian_army.core.model.waivers import COOLDOWN
from simian_army.core.plugins.discovery import CONFORMITY, runs_tests
from simian_army.core.util.values import replace
from simian_army.engine.due_after import DueAfter, OptInHistory
from simian_army.results.fleet.ramp_up import Stages, StageTracker
from simian_army.safety.budget import BudgetGuard, Limits
from simian_army.safety.segment import Segment
from simian_army.scheduler.working_days import WorkingWeek

if TYPE_CHECKING:
    from simian_army.app.context import Context
    from simian_army.config.monkey_section import MonkeySection
    from simian_army.config.schema import Settings
    from simian_army.core.events.attempts import Pause
    from simian_army.core.events.backends import Ledger


def budget_guard(settings: Settings) -> BudgetGuard:
    """Return the guard that enforces the fleet's budget and any per-monkey budgets."""
    by_monkey = {monkey.name: _monkey_limits(monkey) for monkey in settings.monkeys}
    own_limits = {name: limits for name, limits in by_monkey.items() if limits != Limits()}
    budget = settings.safety.budget
    return BudgetGuard(
        budget.as_value(Limits),
        working_week(settings),
        own_limits,
        settings.resilience.concurrent,
        budget.at_least_one,
        is_waivable=COOLDOWN in settings.safety.waivable,
        paced={monkey.name for monkey in settings.monkeys if monkey.each_group},
    )


def read_pauses(context: Context) -> list[Pause]:
    """Return the pauses of the fleet and its monkeys."""
    return budget_guard(context.loaded.settings).pauses(context.ledger.attempts(context.clock.now()))


def paused_monkeys(settings: Settings, pauses: Sequence[Pause]) -> set[str]:
    """Return the monkeys that these pauses stop. Resilience tests have their own slots, and conformity needs none."""
    injecting = [monkey.name for monkey in settings.monkeys if monkey.use != CONFORMITY and not runs_tests(monkey.use)]
    return {name for name in injecting for pause in pauses if pause.monkey in ("", name)}


def _monkey_limits(monkey: MonkeySection) -> Limits:
    limits = monkey.budget.as_value(Limits)
    return replace(limits, cooldown=monkey.each_group.least) if monkey.each_group else limits


def working_week(settings: Settings) -> WorkingWeek:
    """Return the calendar of working days, built from the configured weekdays, public holidays and time zone."""
    budget = settings.safety.budget
    week = WorkingWeek(ZoneInfo(settings.timezone), weekdays=budget.workdays)
    return replace(week, is_holiday=budget.holidays.public_holidays.has) if budget.holidays else week


def segments(settings: Settings) -> dict[str, Segment]:
    """Return the ``segment`` settings by monkey name. A segment restricts a monkey to a subset of its targets."""
    return {monkey.name: monkey.segment.as_value(Segment) for monkey in settings.monkeys if monkey.segment}


def stage_tracker(settings: Settings, ledger: Ledger) -> StageTracker:
    """Return the tracker for each monkey's ramp-up stage.

    The ``stages`` setting lets a monkey select more targets after successful runs.
    """
    configured = {monkey.name: monkey.stages.as_value(Stages) for monkey in settings.monkeys if monkey.stages}
    return StageTracker(ledger, configured, cluster_uid=settings.platforms.cluster_uid)


def due_after(settings: Settings, ledger: Ledger) -> DueAfter:
    """Return the ``due_after`` rule, which makes monkeys prefer workloads that have not had a fault for a long time."""
    configured = {monkey.name: monkey.budget.due_after for monkey in settings.monkeys}
    by_monkey = {name: duration for name, duration in configured.items() if duration is not None}
    cluster_uid = settings.platforms.cluster_uid
    return DueAfter(ledger, OptInHistory(ledger), settings.safety.budget.due_after, by_monkey, cluster_uid)
