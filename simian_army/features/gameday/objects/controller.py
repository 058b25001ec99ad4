"""Reconcile GameDay objects while this agent is the leader: start game days, forward commands and update statuses.

The objects have no webhook or finalizer, so they can be edited and deleted while the agent is down.
"""

import threading
from collections import Counter, deque
from collections.abc import Callable, Iterator
from concurrent.futures import wait
from contextlib import contextmanager
from datetime import timedelta

from msgspec import Struct, field
from msgspec.structs import replace

from simian_army.config.gameday_status import OrderStatus, Status
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Conflict, Gone, PlatformError, SimianError
from simian_army.core.util.log import warn
from simian_army.core.util.text import counted
from simian_army.core.util.values import Value
from simian_army.engine.context import EngineContext
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.objects import status as statuses
from simian_army.features.gameday.objects.days import Days, RunningDay
from simian_army.features.gameday.objects.model import Spec
from simian_army.features.gameday.objects.orders import NOT_NOW, day_commands, follow_order, is_held_back
from simian_army.features.gameday.objects.outlook import Known, outlook_of
from simian_army.features.gameday.objects.starts import Start
from simian_army.features.gameday.objects.status import NOT_TESTED, as_json, day_status, status_in, with_conditions
from simian_army.platforms.kubernetes.records.game_days import GameDayObject, GameDayObjects
from simian_army.scheduler.fire_times import upcoming

LIST_EVERY = 2.0  # seconds; a new object waits this long to be noticed, but each list loads the API server
LIST_AT_LEAST_EVERY = 60.0
IDLE_SHARE = 50
"""Slows down polling for GameDay resources when the API server is slow.

The polling interval is the time it takes to list the resources, multiplied by this factor. The result is clamped to
between ``LIST_EVERY`` and ``LIST_AT_LEAST_EVERY`` seconds.
"""

ROUND = 0.5
"""The time budget, in seconds, for processing queued objects in one reconciliation round.

The remaining objects wait for the next round, so that they do not delay game days that are in progress.
"""

UNREAD = 30.0
"""A running game day is stopped if its GameDay resource cannot be read for this many seconds."""

LAST_WORDS = 5.0
"""Seconds that a stopping agent waits for its game days to end, after reverting their faults."""


class ObjectLimits(Value):
    """The limits that are configured under ``game_day_objects``."""

    at_once: int
    per_hour: int
    per_namespace: int
    longest: timedelta


class Controller(Struct):
    """The controller for GameDay resources. ``read_spec`` returns an object's spec, or an error if it is invalid.

    - ``_queue``: the objects from the last listing that have not been processed yet.
    - ``_counts``: the number of objects in each namespace.
    - ``_unended``: the ID of each namespace's latest game day, kept until that game day is known to have ended. One ID
      is enough, because a namespace runs only one game day at a time.
    - ``_answers``: responses to the commands that users send with the ``simian-army/order`` annotation, by object UID.
      Each response is stored until it has been written to the object's status.
    - ``_troubles``, ``_earlier_troubles``: the problems logged since the last listing, and those logged before it.
      They ensure that each problem is logged only once.
    """

    objects: GameDayObjects
    days: Days
    read_spec: Callable[[GameDayObject], Spec | str]
    limits: ObjectLimits
    context: EngineContext
    clock: Clock
    _known: dict[str, Known] = field(default_factory=dict)
    _queue: deque[GameDayObject] = field(default_factory=deque)
    _counts: Counter[str] = field(default_factory=Counter)
    _unended: dict[str, str] = field(default_factory=dict)
    _answers: dict[str, OrderStatus] = field(default_factory=dict)
    _next_list: float = 0.0
    _list_took: float = 0.0
    _troubles: set[str] = field(default_factory=set)
    _earlier_troubles: set[str] = field(default_factory=set)
    _turn: threading.Lock = field(default_factory=threading.Lock)

    def run_once(self) -> None:
        """Run one reconciliation pass.

        Running game days are handled first, followed by as many queued objects as time allows.
        """
        clock = self.clock
        with self._turn, self._logging_trouble():
            self._follow_days()
            self._read_starts()
            self._end_abandoned_days()
            if not self._queue and clock.monotonic() >= self._next_list:
                self._list()
            deadline = clock.monotonic() + ROUND
            while self._queue and clock.monotonic() < deadline and self.context.leads:
                with self._logging_trouble():
                    self._look_at(self._queue.popleft())

    def stop_days(self) -> None:
        """Signal all game days to stop, without waiting."""
        for day in list(self.days.running.values()):
            day.stop.set()

    def finish(self) -> None:
        """Stop the game days, wait briefly for them to end, and write their statuses.

        The next leader cleans up any game day that has not ended by then.
        """
        self.stop_days()
        wait([day.ended for day in list(self.days.running.values())], LAST_WORDS)
        if self._turn.acquire(timeout=1.0):
            try:
                self._follow_days()
            finally:
                self._turn.release()

    # Running game days

    def _follow_days(self) -> None:
        for day in list(self.days.running.values()):
            with self._logging_trouble():
                self._follow(day)

    def _follow(self, day: RunningDay) -> None:
        """Reconcile a running game day, and update the status of its GameDay object in Kubernetes.

        Stop the game day if ``_reason_to_stop`` finds a reason, such as a deleted or changed object. Otherwise, pass on
        any command that a user has set in the ``simian-army/order`` annotation.
        """
        has_ended = day.ended.done()
        if has_ended:
            del self.days.running[day.obj.namespace]
            self._known.pop(day.obj.uid, None)  # skip the scheduled times that passed while it ran
        obj = self._read_object(day)
        if why := self._reason_to_stop(day, obj):
            self.days.stop(day, why)
        if obj is None or not self._is_ours(obj):
            return
        if has_ended or obj.generation != day.obj.generation:
            self._read_starts()
            self._look_at(obj, may_start=False)
        elif day.id:
            self._steer(obj, day.id)

    def _steer(self, obj: GameDayObject, day: str) -> None:
        before = status_in(obj)
        answer = self._unwritten_answer(obj)
        if not answer and _is_new_order(obj, before) and not is_held_back(obj):
            log = GameDayLog(self.context.ledger, replace(self.context.event_factory, actor=f"kubectl, on {obj}"))
            answer = self._answers[obj.uid] = OrderStatus(obj.order, follow_order(obj, day, log, self.days.locks))
        progress = self.days.log.read(day)
        if not progress.result:  # otherwise the next round writes the result and its commands
            status = day_status(progress, self.context.ledger, ())
            self._write(obj, replace(status, commands=day_commands(obj, progress), order=answer), before)
        elif answer:
            self._write(obj, replace(before, order=answer), before)

    def _unwritten_answer(self, obj: GameDayObject) -> OrderStatus | None:
        answer = self._answers.get(obj.uid)
        return answer if answer and answer.given == obj.order else None

    def _read_object(self, day: RunningDay) -> GameDayObject | None:
        now = self.clock.monotonic()
        try:
            obj = self.objects.get(day.obj)
        except PlatformError:
            if now - day.last_read > UNREAD:
                self.days.stop(day, statuses.UNREADABLE)
            raise
        day.last_read = now
        return obj

    def _reason_to_stop(self, day: RunningDay, obj: GameDayObject | None) -> str:
        if obj is None:
            return statuses.DELETED
        reasons = {
            statuses.CHANGED: obj.generation != day.obj.generation,
            statuses.NOT_OURS: not self._is_ours(obj),
            statuses.HELD_BACK: is_held_back(obj),
            statuses.TOO_LONG: day.last_read - day.since > self.limits.longest.total_seconds(),
        }
        return next((why for why, applies in reasons.items() if applies), "")

    def _read_starts(self) -> None:
        self._unended |= {start.namespace: start.day for start in self.days.starts.read() if start.day}

    def _end_abandoned_days(self) -> None:
        for namespace, day in list(self._unended.items()):
            if self.days.is_busy(namespace) or not self.context.leads:
                continue
            if self.days.log.read(day).result:
                del self._unended[namespace]
            else:
                self.days.end_abandoned(namespace, day)

    # Objects without a running game day

    def _list(self) -> None:
        """List the GameDay objects, and queue them so that namespaces take turns.

        The namespace that has gone longest without starting a game day comes first.
        """
        clock = self.clock
        starts = self.days.starts
        began = clock.monotonic()
        listing = self.objects.list(self.limits.per_namespace + 1)
        # ignore a single slow listing
        earlier = self._list_took
        self._list_took = clock.monotonic() - began
        rest = min(max(LIST_EVERY, IDLE_SHARE * min(earlier, self._list_took)), LIST_AT_LEAST_EVERY)
        self._next_list = began + rest
        self._counts = listing.counts
        self._earlier_troubles = self._troubles
        self._troubles = set()
        for error in listing.errors:
            self._log_trouble(error)
        places = Counter[str]()
        turns = {}
        for obj in listing.objects:
            places[obj.namespace] += 1
            turns[obj.uid] = places[obj.namespace], starts.last_row(obj.namespace)
        self._queue.extend(sorted(filter(self._is_ours, listing.objects), key=lambda obj: turns[obj.uid]))
        if not listing.errors:
            self._known = {uid: known for uid, known in self._known.items() if uid in turns}

    def _is_ours(self, obj: GameDayObject) -> bool:
        """Return whether this fleet is responsible for a GameDay resource.

        The object belongs to the fleet named in its spec, or else to the one named in its status. If neither names a
        fleet, any fleet may claim it.
        """
        return (obj.spec.get("fleet") or obj.status.get("fleet") or self.context.fleet) == self.context.fleet

    def _look_at(self, obj: GameDayObject, *, may_start: bool = True) -> None:
        """Reconcile one GameDay resource: update its status, and start its game day if one is due.

        Do nothing if a game day is already running for the object's current generation.
        """
        running = self.days.running.get(obj.namespace)
        last = self.days.starts.latest(obj)
        if running and (running.obj.uid, running.obj.generation) == (obj.uid, obj.generation):
            return
        is_unended = last and last.day == self._unended.get(obj.namespace)
        if last and is_unended and not self.days.log.read(last.day).result:
            return  # the game day was abandoned, and is being ended
        known = self._know(obj)
        now = self.clock.now()
        state = (obj.version, last, known.problem, known.next_time, bool(known.next_time and known.next_time <= now))
        if state == known.settled:
            return
        before = status_in(obj)
        outlook = outlook_of(obj, known, last, self._past(last, known), now)
        if outlook.due is None:
            self._write(obj, outlook.status, before)
            known.settled = state
            return
        obstacle = self._obstacle(obj.namespace)
        starts = may_start and not obstacle
        # This write fails if the object has changed since it was listed, or if another fleet claimed it first.
        self._write(
            obj, replace(outlook.status, phase="Pending", message=obstacle or "Starting."), before, always=starts
        )
        if starts and known.spec:
            self.days.start(obj, known.spec, outlook.due, self.clock.monotonic())

    def _know(self, obj: GameDayObject) -> Known:
        """Update and return the cached state for a GameDay resource."""
        known = self._known.get(obj.uid)
        now = self.clock.now()
        if known is None or known.generation != obj.generation:
            spec = self.read_spec(obj)
            known = Known(obj.generation, None, spec) if isinstance(spec, str) else Known(obj.generation, spec)
            self._known[obj.uid] = known
        if known.spec:
            most = self.limits.per_namespace
            too_many = f"This namespace has more than {most} GameDay objects, so none can start. Delete unused ones."
            known.problem = too_many if self._counts[obj.namespace] > most else ""
        monkeys = self.days.monkeys
        known.advance(now, lambda times: next(upcoming(times, now, monkeys.zone, f"{monkeys.seed}/{obj.uid}"), None))
        return known

    def _past(self, last: Start | None, known: Known) -> Status:
        """Return the status from the last attempt to start this GameDay.

        If that attempt was refused, the status gives the reason. If there was no attempt, the status is empty.
        """
        if last is None:
            return Status()
        if not last.day:
            return Status(phase="Finished", message=last.refusal, result=NOT_TESTED)
        probes = {name for names in known.spec.probes.values() for name in names} if known.spec else ()
        return day_status(self.days.log.read(last.day), self.context.ledger, probes)

    def _obstacle(self, namespace: str) -> str:
        """Return why no game day can currently start in a namespace; empty if one can."""
        limits = self.limits
        if self.days.is_busy(namespace) or namespace in self._unended:
            return "Waiting for another game day in this namespace to finish."
        if self.days.starts.in_last_hour(namespace, self.clock.now()) >= limits.per_hour:
            return f"Waiting: this namespace has reached its limit of {counted(limits.per_hour, 'game day')} per hour."
        if len(self.days.running) >= limits.at_once:
            return f"Waiting for another game day to end: the fleet runs at most {limits.at_once} at a time."
        return ""

    def _write(self, obj: GameDayObject, status: Status, before: Status, *, always: bool = False) -> None:
        """Write a GameDay resource's status if it has changed, or unconditionally if ``always`` is set.

        Common fields, such as the observed generation, the fleet and the conditions, are filled in first.
        """
        order = status.order or before.order
        if _is_new_order(obj, before) and not status.order:
            usual = (
                "Done: the GameDay is suspended until you remove the `stop` annotation."
                if is_held_back(obj)
                else NOT_NOW
            )
            order = self._unwritten_answer(obj) or OrderStatus(obj.order, usual)
        is_dry_run = status.dry_run if status.steps else self.context.dry_run
        status = replace(status, observed_generation=obj.generation, fleet=self.context.fleet, dry_run=is_dry_run)
        status = replace(status, order=order if obj.order else None)
        written = as_json(with_conditions(status, before, obj.spec, self.clock.now()))
        if always or written != obj.status:
            self.objects.write_status(obj, written)
        self._answers.pop(obj.uid, None)

    @contextmanager
    def _logging_trouble(self) -> Iterator[None]:
        """Log errors instead of raising them, because the next reconciliation retries the operation."""
        try:
            yield
        except Conflict, Gone:  # the object was just changed or deleted
            return
        except SimianError as error:
            self._log_trouble(str(error))

    def _log_trouble(self, text: str) -> None:
        if text not in self._troubles and text not in self._earlier_troubles:
            warn("cannot reconcile GameDay objects", why=text)
        self._troubles.add(text)


def _is_new_order(obj: GameDayObject, before: Status) -> bool:
    return bool(obj.order) and (before.order is None or before.order.given != obj.order)
