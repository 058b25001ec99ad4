"""Build the agent's GameDay controller from the ``game_day_objects`` section."""

from collections.abc import Sequence
from contextlib import nullcontext, suppress
from functools import partial

from simian_army.agent.agent import LeaderTask
from simian_army.agent.game_day_steps import GameDayPlan
from simian_army.app.build import App
from simian_army.app.cluster import KUBERNETES, kubernetes_of
from simian_army.app.limits import working_week
from simian_army.app.monkeys import schedule_of
from simian_army.app.probes import ProbeFactory
from simian_army.config.changes import SecretReader
from simian_army.config.gameday_objects import KEY
from simian_army.config.gameday_spec import read_spec
from simian_army.config.model import LocatedError
from simian_army.core.model.entities import Target
from simian_army.core.util.text import join_first, one_line
from simian_army.core.util.values import Value, replace
from simian_army.features.gameday.build import find_later_releases, known_names, open_monitors
from simian_army.features.gameday.executors import LocalExecutor
from simian_army.features.gameday.leader import DayLeader, DayOptions, RunnerDependencies
from simian_army.features.gameday.log import AlreadyLed, GameDayLog
from simian_army.features.gameday.objects.controller import Controller, ObjectLimits
from simian_army.features.gameday.objects.days import Days, DueDay, RunningDay, monkey_in
from simian_army.features.gameday.objects.messages import LONGEST
from simian_army.features.gameday.objects.model import Spec
from simian_army.features.gameday.objects.starts import Starts
from simian_army.features.gameday.waits import DEFAULT_PATIENCE
from simian_army.platforms.kubernetes.records.game_days import GameDayObject, GameDayObjects
from simian_army.results.base.measurements import Measure
from simian_army.safety.probes.runner import ProbeRunner

INTERVAL = 1.0
"""The polling interval for running GameDay resources, in seconds."""

NAMED = 5
"""The maximum number of spec errors listed in a GameDay's status."""


def game_day_task(app: App) -> LeaderTask | None:
    """Return the task that runs the controller for GameDay resources, or None if there is no controller."""
    controller = game_day_controller(app)
    if controller is None:
        return None
    return LeaderTask(lambda: controller, INTERVAL, on_step_down=controller.stop_days, on_exit=controller.finish)


def game_day_controller(app: App) -> Controller | None:
    """Return the controller for GameDay resources.

    Return None if no cluster is configured, or if ``game_day_objects.monkeys`` is empty.
    """
    context = app.context
    cluster = kubernetes_of(app.platforms)
    section = context.loaded.settings.game_day_objects
    if not (section.monkeys and cluster):
        return None
    starts = Starts(context.ledger, context.event_factory)
    log = GameDayLog(context.ledger, context.event_factory)
    locks = context.day_locks
    leader = _Leader(app, DayLeader(replace(log, dry_run=app.engine.context.dry_run), locks))
    days = Days(leader, app.monkeys, starts, log, locks, app.engine.context.halts)
    objects = GameDayObjects(cluster.client, cluster.settings.namespaces)
    limits = section.as_value(ObjectLimits)
    return Controller(objects, days, partial(_read_spec, app), limits, app.engine.context, context.clock)


def _read_spec(app: App, obj: GameDayObject) -> Spec | str:
    settings = app.context.loaded.settings
    try:
        spec = read_spec(obj.spec, obj.namespace, settings)
    except LocatedError as error:
        mistakes = [f"spec.{key}: {', '.join(filter(None, texts))}" for key, *texts in error.found]
        return one_line(join_first(mistakes, NAMED, "; "), LONGEST)
    lasts = known_names(app.context.loaded).lasts
    probes = enumerate((spec.probes, *(step.probes for step in spec.steps)))
    return Spec(
        steps=tuple(replace(step.as_step(), lasts=lasts(step.monkey, "", step.hold)) for step in spec.steps),
        probes={number: tuple(dict.fromkeys(names)) for number, names in probes if names},
        first=spec.first,
        schedule=schedule_of(spec.schedule, working_week(settings)) if spec.schedule else None,
        suspend=spec.suspend,
    )


class _Leader(Value):
    """Runs game days with the agent's engine."""

    app: App
    leader: DayLeader

    def lead(self, plan: GameDayPlan, day: RunningDay, spec: Spec, due: DueDay) -> None:
        context = self.app.context
        namespace = day.obj.namespace
        patience = DEFAULT_PATIENCE if due.is_attended else None
        options = DayOptions(due.first, patience=patience, on_begin=day.begin)

        def measures(runner: ProbeRunner) -> dict[int, Measure]:
            return {number: self._measure(names, namespace, runner) for number, names in spec.probes.items()}

        try:
            with open_monitors(context, measures) as steady_states:
                executor = partial(self._executor, namespace)
                find_releases = partial(find_later_releases, context, self.app.connected)
                dependencies = RunnerDependencies(executor, steady_states, find_releases=find_releases)
                self.leader.lead(plan, options, day.stop, lambda _first: nullcontext(dependencies))
        finally:  # after an error such as a ledger outage, nothing else would notice that its object was deleted
            holder = self.app.fault_holder
            for run in {held.run.id for held in holder.active.held() if held.run.only_in == namespace}:
                holder.end(run, "the game day has ended")

    def give_up(self, day: str) -> None:
        with suppress(AlreadyLed):  # its leader was only slow, and has ended it
            self.leader.give_up(day, partial(self._executor, ""), "the agent that was running the game day has stopped")

    def _executor(self, namespace: str, log: GameDayLog) -> LocalExecutor:
        app = self.app
        monkey_of = partial(monkey_in, app.monkeys, namespace)
        # the agent itself injects approved faults
        return LocalExecutor(app.engine, app.fault_holder, app.context.clock, log, monkey_of, lambda: None)

    def _measure(self, names: Sequence[str], namespace: str, runner: ProbeRunner) -> Measure:
        """Return a steady-state monitor that runs the named probes from the ``game_day_objects.probes`` setting.

        ``namespace`` replaces the placeholder ``$namespace`` in those probes.
        """
        loaded = self.app.context.loaded
        factory = ProbeFactory(SecretReader(loaded), self.app.context.clock, self.app.connected)
        sections = {f"{KEY}.probes.{name}": loaded.settings.game_day_objects.probes[name] for name in names}
        measure = factory.steady_state(sections, runner)
        place = Target(KUBERNETES, "", "", "", namespace, "", None, {})
        probes = tuple(replace(probe, name=name) for name, probe in zip(names, measure.probes, strict=True))
        return replace(measure, probes=probes, default_target=place)
