"""Read all halt sources concurrently. Faults are stopped if any source reports a halt or cannot be read."""

import threading
from collections.abc import Callable, Collection, Iterable, Sequence

from msgspec import Struct, field

from simian_army.core.events.backends import HaltState, HaltSwitch
from simian_army.core.events.event import AuditEvent
from simian_army.core.model.entities import Halt
from simian_army.core.util.clock import Clock
from simian_army.core.util.threads import start_thread
from simian_army.core.util.values import Value, replace
from simian_army.safety.halts.recorder import HaltRecorder
from simian_army.safety.halts.sources import BrokenSource, HaltSource, LedgerSource
from simian_army.safety.halts.state import FLEET, TIMEOUT, SourceReading, SourceState

CLOSING = 2.0
"""The seconds that ``close`` waits for reads in progress. A hung source must not keep the process from exiting."""


class SourceAnswer(Value):
    """The halts found in one source. ``trouble`` is the read error, or empty if the read succeeded."""

    source: HaltSource
    halts: tuple[Halt, ...] = ()
    trouble: str = ""


def unreadable(results: Sequence[SourceAnswer]) -> list[str]:
    """Return an error message for each fleet-wide halt source that could not be read.

    If there are any errors, we cannot tell whether the fleet is halted.
    """
    return [result.trouble for result in results if result.trouble and not result.source.platform]


def with_earlier_halts(answers: Sequence[SourceAnswer]) -> list[SourceAnswer]:
    """Add the ledger's earlier halts that are still in force, for display. The guards read only the latest."""
    result = []
    for answer in answers:
        source = answer.source
        earlier = source.earlier_halts() if isinstance(source, LedgerSource) and answer.halts else []
        distinct = {(halt.author, halt.reason): halt for halt in [*answer.halts, *earlier]}
        result.append(replace(answer, halts=tuple(distinct.values())) if earlier else answer)
    return result


class HaltReader(Struct):
    """A thread-safe reader of all halt sources.

    Each read runs in its own thread, started by ``spawn``, so that a hung source does not delay the others.
    """

    sources: Sequence[HaltSource]
    clock: Clock
    recorder: HaltRecorder | None = None
    spawn: Callable[[Callable[[], None]], None] = start_thread
    _states: list[SourceState] = field(default_factory=list)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _reading: set[int] = field(default_factory=set)
    _idle: threading.Event = field(default_factory=threading.Event)
    _closed: bool = False

    def __post_init__(self) -> None:
        self._states = [SourceState(source) for source in self.sources]

    def read_now(self, platform: str = "", scopes: Collection[str] = ()) -> HaltState:
        """Read the current halt state, blocking until the sources respond or time out.

        The result covers fleet-wide halts, and halts on the given ``scopes`` (namespaces) of ``platform``.
        """
        reads = []
        for state in self._states:
            if wanted := _wanted_scopes(state, platform, scopes):
                reading = self._begin(state, wanted)
                reads.append((reading, wanted))
        self._await(reading for reading, _ in reads)

        halts: list[Halt] = []
        unknown: list[Halt] = []
        for reading, wanted in reads:
            # Look only once: a read that has timed out may still finish at any moment.
            if trouble := reading.trouble:
                unknown.append(self._unknown_halt(reading.source, trouble, wanted))
            else:
                halts += [halt for scope, halt in reading.found.items() if scope in wanted]
        return _summarize(halts, unknown)

    def last_read(self, platform: str = "", scopes: Collection[str] = (), max_wait: float = 0.0) -> HaltState:
        """Return the cached halt state without blocking.

        If a source of halts, such as the halt file, has been unreadable for ``max_wait`` seconds, assume that a halt is
        set.
        """
        now = self.clock.monotonic()
        halts = list[Halt]()
        unknown = list[Halt]()
        with self._lock:
            for state in self._states:
                wanted = _wanted_scopes(state, platform, scopes)
                if not wanted:
                    continue
                if state.source.platform:
                    state.interest.update(dict.fromkeys(wanted, now))
                halts += [state.found[scope] for scope in wanted if scope in state.found]
                trouble, seconds = state.trouble(now)
                if trouble and seconds >= max_wait:
                    unknown.append(self._unknown_halt(state.source, trouble, wanted))
        return _summarize(halts, unknown)

    def refresh(self) -> None:
        """Start a background read of each halt source that is due to be polled."""
        now = self.clock.monotonic()
        with self._lock:
            due = [(state, scopes) for state in self._states if (scopes := state.due(now))]
        for state, scopes in due:
            self._begin(state, scopes, watched=True)

    def new_events(self) -> Sequence[AuditEvent]:
        """Return an audit event for each halt that was set or lifted since the last call.

        This covers only the halt file and halt annotations, because other halts are already recorded in the ledger.
        """
        if self.recorder is None:
            return ()
        self.recorder.remember()
        now = self.clock.monotonic()
        with self._lock:
            for state in self._states:
                if state.source.platform:  # keep polling halted scopes, so that the end of each halt is recorded too
                    state.interest.update(dict.fromkeys(self.recorder.scopes(state.source.name), now))
            return self.recorder.of(self._states)

    def survey(self) -> list[SourceAnswer]:
        """Read every halt source now, for all namespaces."""
        readings = [self._begin(state, None) for state in self._states]
        self._await(readings)

        results = []
        for reading in readings:
            trouble = reading.trouble  # only once, as in ``read_now``
            halts = () if trouble else tuple(reading.found.values())
            results.append(SourceAnswer(reading.source, halts, trouble))
        return results

    def close(self) -> None:
        """Prevent new reads, and wait briefly for those in progress to finish."""
        with self._lock:
            self._closed = True
            busy = bool(self._reading)
        if busy:
            self.clock.wait(self._idle, CLOSING)

    def _begin(self, state: SourceState, scopes: frozenset[str] | None, *, watched: bool = False) -> SourceReading:
        """Start reading a halt source in a new thread.

        Set ``watched`` if this is one of the periodic reads. Each source has at most one periodic read in progress.
        """
        reading = SourceReading(state.source, scopes, self.clock.monotonic())
        with self._lock:
            if refusal := self._why_not_read(state, reading.begun):
                reading.error = refusal
                reading.done.set()
                return reading
            if watched:
                state.under_way = reading
            self._reading.add(id(reading))
            self._idle.clear()
        self.spawn(lambda: self._carry_out(state, reading))
        return reading

    def _why_not_read(self, state: SourceState, now: float) -> str:
        """Return why no read of this source may start, or an empty string if one may. The caller holds the lock."""
        if self._closed:
            return "cannot check the halt status while shutting down"
        if state.under_way is None:
            return ""
        error, _ = state.trouble(now)  # do not pile up threads on a hung source
        return error

    def _carry_out(self, state: SourceState, reading: SourceReading) -> None:
        # Read without the lock, so that a slow source never blocks ``last_read``.
        reading.carry_out()
        with self._lock:
            state.learn(reading, self.clock.monotonic())
            self._reading.discard(id(reading))
            if not self._reading:
                self._idle.set()
        reading.done.set()

    def _await(self, readings: Iterable[SourceReading]) -> None:
        deadline = self.clock.monotonic() + TIMEOUT
        for reading in readings:
            if not reading.done.is_set():
                self.clock.wait(reading.done, deadline - self.clock.monotonic())

    def _unknown_halt(self, source: HaltSource, why: str, scopes: frozenset[str]) -> Halt:
        reason = f"{source.where} cannot be read, so fault injection is halted as a precaution: {why}"
        place = ", ".join(sorted(scopes)) if source.platform else ""
        advice = "restore read access so that Simian Army can check whether a halt is in effect"
        if not isinstance(source, BrokenSource):  # a placeholder has no command that could be run
            advice += f". To lift a halt, run `{source.command(place)}`"
        return Halt("nobody", reason, self.clock.now(), source.name, place, advice, doubt=True)


def _wanted_scopes(state: SourceState, platform: str, scopes: Collection[str]) -> frozenset[str]:
    """Return the namespaces to check for halts when reading this source.

    A fleet-wide source, such as the halt file, has no namespaces, so return the placeholder ``FLEET``. Otherwise,
    return the namespaces in ``scopes`` if the source belongs to ``platform``, and an empty set if it does not.
    """
    if not state.source.platform:
        return FLEET
    return frozenset(scopes) if state.source.platform == platform else frozenset()


def _summarize(halts: Sequence[Halt], unknown: Sequence[Halt]) -> HaltState:
    """Combine the halts from all sources into one ``HaltState``.

    ``unknown`` has an entry for each source that could not be read. Such a source halts the whole fleet, but is
    reported as the cause only if ``halts`` has no fleet-wide halt.
    """
    fleet = [halt for halt in halts if not halt.scope]
    first = next(iter([*fleet, *unknown]), None)
    return HaltState(first, tuple(halt for halt in halts if halt.scope))


class Interruption(Struct):
    """A callable that returns why this process must stop changing the cluster, or "" if it may continue.

    The Kubernetes platform calls it during changes that take several API requests, such as bulk evictions.

    ``halts`` is assigned after construction, because the platforms are created before the halt reader.
    """

    is_blackout: Callable[[], bool]
    stopping: threading.Event
    halts: HaltSwitch | None = None

    def __call__(self) -> str:
        if self.stopping.is_set():
            return "the agent is shutting down"
        if self.halts is not None and (halt := self.halts.last_read().halt) is not None:
            return "the halt status is unknown" if halt.doubt else "the fleet is halted"
        return "a blackout is active" if self.is_blackout() else ""
