"""The protocol between the procedures and a replica, which is one running copy of the service with its sidecar.

Times are Unix times on the replica's clock, and durations are in seconds.
"""

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Protocol

import msgspec

from simian_army.core.model.resilience.model import Progress, VerifiedPatch
from simian_army.core.model.resilience.nouns import POD, Nouns
from simian_army.core.util.clock import Clock
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.errors import PlatformError, Refused, SimianError
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.fixes import Fix
from simian_army.features.resilience.harness.messages import FORWARD, TICK, Headers, Request, Step, Tick
from simian_army.features.resilience.observations.lifecycle import Lifecycle, Termination
from simian_army.features.resilience.observations.timeline import Period, Restart, Timeline

type Waiting = Callable[[str, float], AbstractContextManager[None]]
"""Shows the user what a block waits for, and for how many seconds at most."""

# A long wait polls less and less often. Measurements are timed by the sidecar, so they lose no precision.
POLL_EVERY = 0.5
POLL_RARELY = 3.0

_POLL_SHARE = 1 / 8
"""The interval between polls as a share of the wait so far, which limits how late a wait can end."""

STEP_TIMEOUT = 90.0
"""How long to wait for the sidecar to begin a step. In a pod, this can take as long as the kubelet's sync period."""

OUT_OF_WRITES = "the run reached its maximum number of writes; raise --max-writes"

_LAST_COUNT = 2.0
"""How long an interrupted run, or a replica that has failed, may take to report its final count of writes."""

_TICK = create_decoder(Tick)


class NotTested(SimianError):
    """Raised when a procedure cannot continue. The message gives the reason and, if known, a remedy."""


class NotApplicable(NotTested):
    """Raised if an experiment could show nothing about this service, so that its test can pass without it.

    ``uncovered`` is a phrase for the list of what a pass did not cover, if the gap belongs there.
    """

    def __init__(self, reason: str, uncovered: str = "") -> None:
        super().__init__(reason)
        self.uncovered = uncovered


class WritesEnded(SimianError):
    """Raised if the run may send no more writes. Unlike after ``NotTested``, another replica cannot help."""


class Stopped(SimianError):
    """Raised to abort the tests when the engine ends the run."""


class Setup(Value):
    """How to start a replica: its sidecar's first step, the dependency to proxy, and changes to its manifest.

    ``is_disposable`` is True if the replica's shutdown will not be observed.
    """

    step: Step
    dependency: str = ""
    fixes: tuple[Fix, ...] = ()
    is_disposable: bool = False


def wait_silently(_subject: str, _seconds: float) -> AbstractContextManager[None]:
    """Implement ``Waiting`` without showing anything."""
    return nullcontext()


class Replica(ABC):
    """A running replica, and its state when it was last polled.

    - ``timeline``: everything that it has done so far.
    - ``started``, ``ready``: when the application first started and first became ready, or 0 until then.
    - ``unready``: the containers whose readiness probe is failing now.
    - ``mode``, ``mode_began``: the proxy's current mode, and when it last changed.
    - ``after_poll``: a callback that may end any wait by raising an error.
    - ``waiting``: shows its waits to the user.
    - ``writes``, ``is_out_of_writes``: how many writes it has been sent, and whether an experiment needed more.
    - ``warnings``: notes for the report, about behaviour that is not a weakness.
    - ``nouns``: the terms for this kind of replica.
    """

    nouns: Nouns = POD

    poll_speed = 1
    """How many times more often it is polled than a pod, for which each poll is an API request."""

    is_signalled_directly = False
    """True if ``stop`` sends the signal itself, and ends the traffic once it is delivered. False for a pod."""

    def __init__(self, clock: Clock, progress: Progress) -> None:
        self.clock = clock
        self.progress = progress
        self.timeline = Timeline()
        self.started = self.ready = 0.0
        self.unready: Sequence[str] = ()
        self.mode = FORWARD
        self.mode_began = 0.0
        self.after_poll: Callable[[], None] = lambda: None
        self.waiting: Waiting = wait_silently
        self.writes = 0
        self.is_out_of_writes = False
        self.warnings: list[str] = []
        self._failed_starts = 0
        self._offset: float | None = None
        self._step = 0

    @abstractmethod
    def lifecycle(self) -> Lifecycle:
        """Return the replica's grace period, and the timing of its hooks and probes."""

    @abstractmethod
    def restarts(self) -> int:
        """Return a count that grows whenever a container exits, or is stopped because it failed a probe."""

    @abstractmethod
    def killed_by_probe(self) -> str:
        """Return the name of a container that is being stopped because it failed a probe; empty if none has."""

    @abstractmethod
    def last_restart(self) -> Restart:
        """Find out why a container was last restarted. This may wait for the platform to report it."""

    @abstractmethod
    def waiting_reason(self) -> str:
        """Return why the replica has not started or is not ready."""

    @abstractmethod
    def stop(self, grace: int) -> Termination:
        """Stop the replica as a rolling restart would, and wait until it is gone."""

    @abstractmethod
    def _write_step(self, step: Step) -> None:
        """Pass a step to the sidecar."""

    @abstractmethod
    def _poll(self) -> None:
        """Update the replica's state, and pass the sidecar's output to ``_add_ticks``.

        Raises:
            NotTested: the replica has failed, or can no longer be observed.
        """

    @property
    def tick(self) -> Tick:
        """The sidecar's latest report."""
        return self.timeline.tick

    def now(self) -> float:
        """Estimate the time on the replica's clock. It lags by the shortest delay with which a tick has arrived."""
        return self.clock.monotonic() + (self._offset or 0.0)

    def requests(self, since: float = 0.0) -> list[Request]:
        """Return the requests that began at or after ``since``, oldest first, including those still in flight."""
        return self.timeline.requests(since)

    def programs(self) -> Sequence[str]:
        """Return the names of the processes that serve the requests, if they can be seen."""
        return ()

    def log_in(self) -> Headers:
        """Run the user's login command against the ready replica, and return its headers, or raise ``NotTested``."""
        raise NotTested(f"--login cannot reach a {self.nouns.test_replica}; use --secret-header")

    def note_healthy_start(self) -> None:
        """Count the exits so far as attempts to start, which no later failure can have caused."""
        self._failed_starts += self.timeline.exits
        self.timeline.exits = 0

    def period_since(self, began: float) -> Period:
        """Return the timeline from ``began`` until now, with the cause of any exit.

        Raises:
            NotTested: neither the application nor its probes are known to have caused the exit.
        """
        period = self.timeline.since(began)  # finding the cause takes time
        if self.timeline.exits and not self.timeline.restart:
            self.timeline.restart = self.last_restart()
        restart = self.timeline.restart
        if restart and restart.cause == "unknown":
            raise NotTested(f"{self.nouns.container(restart.container)} was stopped for an unknown reason")
        return replace(period, restart=restart)

    def wait_until(self, condition: Callable[[], object], seconds: float, every: float = 0.0) -> bool:
        """Poll for up to ``seconds``, and return whether the condition was met. ``every`` sets a fixed interval.

        Raises:
            NotTested: the replica has failed, or can no longer be observed.
            Stopped: the run has ended.
            WritesEnded: the sidecar has just withheld a write, so its traffic is no longer evidence.
        """
        began = self.clock.monotonic()
        while not condition():
            waited = self.clock.monotonic() - began
            if waited >= seconds:
                return False

            # Poll less often as the wait grows, but at least every ``POLL_RARELY`` seconds.
            growing_interval = max(POLL_EVERY, waited * _POLL_SHARE) / self.poll_speed
            # The sidecar reports once per ``TICK``, so its last report can come that long after the deadline.
            until_last_report = seconds - waited + TICK
            self.pause(min(every or growing_interval, POLL_RARELY, until_last_report))

            self._poll()
            self.timeline.add_state(self.unready, self.restarts() - self._failed_starts)
            if self.tick.writes.is_exhausted and not self.is_out_of_writes:
                self.is_out_of_writes = True
                raise WritesEnded(OUT_OF_WRITES)
            self.after_poll()
        return True

    def wait_for(self, subject: str, condition: Callable[[], object], seconds: float, every: float = 0.0) -> bool:
        """Wait like ``wait_until``, and meanwhile show the limit and the ``subject``, such as ``the pod to exit``."""
        with self.waiting(subject, seconds):
            return self.wait_until(condition, seconds, every)

    def pause(self, seconds: float) -> None:
        """Wait without polling.

        Raises:
            Stopped: the run has ended.
        """
        if self.progress.wait(seconds):
            raise Stopped

    def begin(self, step: Step) -> float:
        """Set the dependency's state and the test traffic. Wait until that has taken effect, and return when it did."""
        self._step += 1
        if step.mode != self.mode:
            self.mode_began = self.now()
        self.mode = step.mode
        self._write_step(step._replace(number=self._step))
        if not self.wait_until(lambda: self.tick.step == self._step, STEP_TIMEOUT):
            raise NotTested(f"the {self.nouns.proxy} did not acknowledge the next test step within {STEP_TIMEOUT:g} s")
        return self.tick.step_began

    def end_writes(self) -> bool:
        """Stop sending writes, even if the run has ended. Return whether the sidecar confirmed their final count."""
        if self.tick.writes.is_final and self.tick.step == self._step:
            return True
        last_step = self._step
        deadline = self.clock.monotonic() + STEP_TIMEOUT
        try:
            self._step += 1
            self._write_step(Step(self._step, self.mode, ends_writes=True))
        except NotTested, PlatformError, Refused:
            return False
        while self.clock.monotonic() < deadline:
            self.clock.wait(threading.Event(), TICK)
            try:
                self._poll()
                self.pause(0)
            except NotTested, PlatformError, Stopped:
                deadline = min(deadline, self.clock.monotonic() + _LAST_COUNT)
            if self.tick.writes.is_final and self.tick.step >= last_step:
                return True
        return False

    def _end_traffic(self) -> None:
        """Start no more requests on new connections. Persistent connections and delayed replies continue."""
        self._step += 1
        self._write_step(Step(self._step, self.mode, ends_traffic=True))

    def _new_ticks(self, lines: Iterable[bytes]) -> list[Tick]:
        """Parse the sidecar's output, and return the reports that have not been added yet."""
        ticks = []
        for line in lines:
            with suppress(msgspec.DecodeError, UnicodeDecodeError):  # a warning from Python, or half a line
                ticks.append(_TICK.decode(line))
        return [tick for tick in ticks if tick.number > self.tick.number]

    def _add_ticks(self, ticks: Iterable[Tick]) -> None:
        for tick in ticks:
            self.timeline.add_tick(tick)
            self.writes = max(self.writes, tick.writes.sent)  # a restarted sidecar reports 0
            offset = tick.time - self.clock.monotonic()
            self._offset = offset if self._offset is None else max(offset, self._offset)


class Replicas(Protocol):
    """Starts the replicas of one service, one at a time."""

    def start(self, setup: Setup, waiting: Waiting = wait_silently) -> Replica:
        """Remove the previous replica, and return a new one without waiting for it to start.

        ``waiting`` shows the waits of this call, and those of the new replica.

        Raises:
            NotTested: the replica cannot be started, or cannot be tested with this setup.
        """
        ...

    def patch(self, fixes: Sequence[Fix]) -> VerifiedPatch | None:
        """Return the patch that makes these changes to the service, for the caller to verify.

        Return None if the last change cannot be made, or would have no effect.
        """
        ...
