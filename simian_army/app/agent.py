"""Build the long-running agent by adding a scheduler and background tasks to an ``App``."""

from collections.abc import Callable, Iterable
from functools import partial

from simian_army.agent.after_rollouts import AfterRollouts
from simian_army.agent.agent import Agent, LeaderTask, Trigger
from simian_army.agent.announcer import Announcer
from simian_army.agent.config_in_force import republish_lost_config
from simian_army.agent.ledger_keeper import LedgerKeeper
from simian_army.agent.requested_fault import find_monkey
from simian_army.agent.retest_series import RetestSeries
from simian_army.agent.revisions import OPTIONAL, RevisionReader
from simian_army.agent.search_ahead import search_ahead
from simian_army.agent.temporary_monkeys import monkey_for_request
from simian_army.app.build import App
from simian_army.app.cluster import kubernetes_of
from simian_army.config.compared_settings import compared_settings
from simian_army.config.schema import Settings
from simian_army.core.util.values import replace
from simian_army.scheduler.monkeys import Monkeys
from simian_army.scheduler.trigger import Callbacks, MonkeyScheduler

type FeatureTasks = Callable[[App, RevisionReader | None], Iterable[LeaderTask]]
"""Returns the features' tasks, given the workload reader that all rollout watchers share."""


def build_agent(app: App, feature_tasks: FeatureTasks = lambda _app, _workloads: ()) -> Agent:
    """Build an agent from the components in ``app``. The entry point supplies the tasks of any features."""
    app.kinds.load_all()
    loaded = app.context.loaded
    monkeys = app.monkeys
    workloads = revision_reader(app)
    announces = any(monkey.announce for monkey in app.monkeys_by_name.values())
    settings = compared_settings(loaded, dry_run=app.engine.context.dry_run)
    republish = partial(republish_lost_config, app.context.fleet_access, settings)
    return Agent(
        monkeys=app.monkeys_by_name,
        engine=app.engine,
        recovery=app.recovery,
        force_close=app.force_close,
        ledger_keeper=LedgerKeeper(app.context.ledger, app.context.event_factory, app.engine.context.halts, republish),
        make_trigger=partial(_trigger, monkeys),
        make_approval_watcher=app.approval_watcher,
        monkey_for_step=partial(monkey_for_request, monkeys),
        monkey_for_injection=partial(find_monkey, app.engine.context, monkeys),
        is_attended=app.context.day_locks.is_attended,
        settings=settings,
        search_ahead=search_ahead(app.monkeys_by_name, app.engine.context),
        failures=app.failures,
        retests=RetestSeries(app.engine, app.failures),
        make_rollout_watcher=_runs_after_rollouts(loaded.settings, monkeys, workloads),
        make_announcer=(lambda agent: Announcer(agent, monkeys.upcoming, monkeys.zone)) if announces else None,
        feature_tasks=tuple(feature_tasks(app, workloads)),
        stopping=app.stopping,
        waivable=loaded.settings.safety.waivable,
    )


def revision_reader(app: App) -> RevisionReader | None:
    """Return the workload reader that all rollout watchers share, or None if no cluster is configured."""
    cluster = kubernetes_of(app.platforms)
    section = app.context.loaded.settings.immune
    optional = OPTIONAL if section.after_rollout else ()
    return RevisionReader(cluster, optional, section.commit_annotations) if cluster else None


def _trigger(monkeys: Monkeys, agent: Agent) -> Trigger:
    upcoming = {name: partial(monkeys.upcoming, name) for name in monkeys.by_name}
    callbacks = Callbacks(agent.fire, agent.skip, agent.failed, agent.prepare)
    return MonkeyScheduler(upcoming, callbacks, agent.context.clock)


def _runs_after_rollouts(
    settings: Settings, monkeys: Monkeys, workloads: RevisionReader | None
) -> Callable[[Agent], AfterRollouts] | None:
    """Return a factory for the task that runs monkeys after rollouts, or None if no monkey needs that task.

    The agent calls the factory each time it becomes the leader.
    """
    schedules = monkeys.after_rollouts
    if not schedules or not workloads:
        return None

    youngest = {section.name: max(settings.safety.min_age, section.select.min_age) for section in settings.monkeys}
    # wait at least min_age after a rollout, or all of the workload's pods would be too young
    rested = {name: replace(each, rest=max(each.rest, youngest[name])) for name, each in schedules.items()}
    return lambda agent: AfterRollouts(agent, rested, monkeys.zone, workloads)
