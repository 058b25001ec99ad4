"""Run the game days that GameDay resources define.

Each game day runs in its own thread, and only one can run in a namespace at a time.
"""

import logging
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from hashlib import sha256
from typing import Protocol

from msgspec import Struct, field

from simian_army.agent.game_day_steps import GameDayPlan, Step
from simian_army.agent.temporary_monkeys import monkey_for_step
from simian_army.app.day_locks import DayLocks
from simian_army.core.events.backends import HaltSwitch
from simian_army.core.model.reasons import Code
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import LedgerError, SimianError, UsageError
from simian_army.core.util.log import warn
from simian_army.core.util.patterns import matches_patterns
from simian_army.core.util.printed_commands import for_others
from simian_army.core.util.text import one_line
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value, replace
from simian_army.engine.find import find_and_warn, find_selected
from simian_army.features.gameday.control import OrderRequest, give_order
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.objects.messages import LONGEST
from simian_army.features.gameday.objects.model import Spec
from simian_army.features.gameday.objects.starts import Starts, key_of
from simian_army.platforms.kubernetes.records.game_days import GameDayObject
from simian_army.results.runs.game_day_progress import STOP
from simian_army.scheduler.monkeys import Monkeys

HALTED = "Fault injection is halted in this namespace or fleet."
ASK_THE_FLEET = "The agent could not start the game day. The fleet's administrators can find the reason in the ledger."


class DueDay(Value):
    """A game day that is due to start at step ``first``.

    If ``is_attended`` is True, a halt pauses the game day instead of ending it.
    """

    occasion: str
    first: int
    is_attended: bool = True


class ObjectDayLeader(Protocol):
    """Runs game days with this agent's engine."""

    def lead(self, plan: GameDayPlan, day: RunningDay, spec: Spec, due: DueDay) -> None:
        """Run a game day to completion, and store its ID in ``day``."""
        ...

    def give_up(self, day: str) -> None:
        """End a game day whose process has died, and revert its faults."""
        ...


class RunningDay(Struct):
    """The in-memory state of a game day that was launched from a GameDay custom resource.

    ``id`` is empty until the game day starts. Timestamps come from the monotonic clock.
    """

    obj: GameDayObject
    since: float
    last_read: float
    id: str = ""
    stop: threading.Event = field(default_factory=threading.Event)
    ended: Future[None] = field(default_factory=Future)

    def begin(self, day: str) -> None:
        """Store the game day's ID."""
        self.id = day


class Days(Struct):
    """Starts, stops and tracks the game days that this agent runs for GameDay resources.

    ``running`` holds the game days in progress. ``abandoned`` holds the background tasks that clean up game days left
    unfinished by a previous leader. Both are keyed by namespace.
    """

    leader: ObjectDayLeader
    monkeys: Monkeys
    starts: Starts
    log: GameDayLog
    locks: DayLocks
    halts: HaltSwitch
    running: dict[str, RunningDay] = field(default_factory=dict)
    abandoned: dict[str, Future[None]] = field(default_factory=dict)

    def start(self, obj: GameDayObject, spec: Spec, due: DueDay, now: float) -> None:
        """Start a game day in the background.

        The ledger records either that the game day started or why it was refused. ``now`` is a monotonic clock reading.
        """
        key = key_of(obj, due.occasion)
        plan = GameDayPlan(f"{obj.namespace}/{obj.name}", str(obj), sha256(key.encode()).hexdigest(), spec.steps, key)
        day = self.running[obj.namespace] = RunningDay(obj, now, now)
        day.ended = in_background(lambda: self._run(plan, day, spec, due))

    def stop(self, day: RunningDay, why: str) -> None:
        """Stop a game day and revert its faults, even if the reason (``why``) cannot be recorded."""
        if day.id and not day.stop.is_set():
            with suppress(SimianError):
                give_order(self.log, self.locks, day.id, OrderRequest(STOP, reason=why, code=Code.BY_OBJECT))
        day.stop.set()

    def end_abandoned(self, namespace: str, day: str) -> None:
        """End a game day that a previous leader agent left unfinished, and revert its faults in the background.

        The game day is not resumed, because there may be no one watching it.
        """
        self.abandoned[namespace] = in_background(lambda: self._give_up(day))

    def is_busy(self, namespace: str) -> bool:
        """Return True if a game day is running or stopping in the namespace."""
        return namespace in self.running or (namespace in self.abandoned and not self.abandoned[namespace].done())

    def _run(self, plan: GameDayPlan, day: RunningDay, spec: Spec, due: DueDay) -> None:
        def refuse(details: str, refusal: str = ASK_THE_FLEET) -> None:
            with suppress(LedgerError):
                self.starts.refuse(day.obj, plan.key, refusal, details)

        with _logging_errors(plan.file, refuse):
            namespace = day.obj.namespace
            if halt := self.halts.read_now("kubernetes", [namespace]).halt_for(namespace):
                refuse(str(halt), HALTED)  # the day would wait for a person, and so would `kubectl wait`
            elif missing := _missing_target(self.monkeys, namespace, plan, due.first):
                refuse("", missing)
            else:
                self.leader.lead(plan, day, spec, due)

    def _give_up(self, day: str) -> None:
        with _logging_errors(day):
            self.leader.give_up(day)


def monkey_in(monkeys: Monkeys, namespace: str, step: Step) -> ConfiguredMonkey:
    """Return the monkey that runs a step, restricted to one namespace.

    The engine denies any of this monkey's faults that would affect something outside the namespace.

    Raises:
        UsageError: see ``monkey_for_step``.
    """
    monkey = monkey_for_step(monkeys, step)
    selectors = [each for each in monkey.selectors if matches_patterns(namespace, each.scopes)]
    return replace(monkey, selectors=tuple(replace(each, scopes=(namespace,)) for each in selectors), only_in=namespace)


def _missing_target(monkeys: Monkeys, namespace: str, plan: GameDayPlan, first: int) -> str:
    """Describe the first step whose target does not exist, and suggest similar names; empty if all targets exist.

    Raises:
        PlatformError, UsageError: the targets cannot be listed, or a step is invalid.
    """
    for number, step in list(enumerate(plan.steps))[first - 1 :]:
        if not step.target:
            continue
        monkey = monkey_in(monkeys, namespace, step)
        found = find_and_warn(monkey)
        try:
            find_selected(monkey, step.target, found)
        except UsageError as error:
            where = f"spec.steps[{number}].target: within namespace {namespace}"
            return one_line(for_others(f"{where}, {error}"), LONGEST)
    return ""


@contextmanager
def _logging_errors(day: str, record: Callable[[str], None] = lambda _error: None) -> Iterator[None]:
    try:
        yield
    except SimianError as error:
        warn("failed to run the game day", day=day, why=str(error))
        record(str(error))
    except Exception as error:  # a plug-in may raise anything, and the object still needs a status
        logging.getLogger(__name__).exception("%s failed", day)
        record(type(error).__name__)
