"""Control one test pod, and track its status, its Events and its sidecar's measurements."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any, NamedTuple

import msgspec
from msgspec import Struct, field

from simian_army.core.errors import Conflict, Forbidden, Gone, PlatformError, SimianError
from simian_army.core.model import Json, Target
from simian_army.core.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.resilience import SIDECAR, STEP, Progress
from simian_army.core.text import one_line
from simian_army.core.threads import start_thread
from simian_army.faults.kubernetes.common.objects import is_terminating, pointer
from simian_army.faults.kubernetes.common.pods import containers_of, waiting_reason
from simian_army.faults.kubernetes.resilience.manifest import step_text
from simian_army.platforms.kubernetes.facts import at, items_at

POLL_EVERY, EVENTS_EVERY = 0.5, 2.0  # seconds
STEP_TIMEOUT = 90.0
"""How many seconds to wait for the sidecar to acknowledge a new instruction.

This usually takes a second, but can take as long as the kubelet's sync period.
"""

SILENCE = 30.0
"""How many seconds to wait for an update from the test pod before aborting the test.

This applies when the pod cannot be read, or when its sidecar is running but logs nothing.
"""


class NotTested(SimianError):
    """Raised when a test cannot continue. The message gives the reason and, if known, a fix."""


class Stopped(SimianError):
    """Raised to abort a resilience test when the engine ends the run."""


class Request(NamedTuple):
    """A finished request or connection.

    Times are Unix times on the node's clock. ``error`` is empty on success.
    """

    start: float
    end: float
    error: str


class Tick(Struct):
    """A status report that the test sidecar periodically writes to its log, with its latest measurements.

    ``Tick`` in sidecar/resilience.py describes the fields.
    """

    number: int = 0
    time: float = 0.0
    step: int = -1
    step_began: float = 0.0
    requests: Sequence[Request] = ()
    waiting_since: float = 0.0
    opened: int = 0
    open: int = 0
    unreachable: int = 0


_TICK = msgspec.json.Decoder(Tick)


class RunningPod(Struct):
    """A running test pod, and its state when it was last polled.

    - ``obj``: the Kubernetes Pod object.
    - ``tick``: the latest status line that the sidecar logged.
    - ``requests``: all test requests that have finished.
    - ``started``, ``ready``: when the application's containers first started and first became ready, or 0 until then.

    Times come from the node's clock, unless they are described as monotonic.
    """

    port: KubernetesResiliencePort
    progress: Progress
    obj: Json
    tick: Tick = field(default_factory=Tick)
    requests: list[Request] = field(default_factory=list)
    started: float = 0.0
    ready: float = 0.0
    is_deleted: bool = False
    is_gone: bool = False
    _offset: float | None = None
    _step: int = 0
    _last_news: float = 0.0
    _events: Sequence[Json] = ()
    _events_due: float = 0.0

    def __post_init__(self) -> None:
        self._last_news = self.port.clock.monotonic()

    @property
    def target(self) -> Target:
        """The pod as a ``Target``, for use in API requests."""
        metadata = self.obj["metadata"]
        return Target("kubernetes", "pod", metadata["uid"], metadata["name"], metadata["namespace"], "", None, {})

    @property
    def containers(self) -> list[dict[str, Any]]:
        """The application's long-running containers, including its own native sidecars."""
        own = [each for each in containers_of(self.obj) if each["name"] != SIDECAR]
        return [
            each for each in own if each in at(self.obj, "spec.containers") or each.get("restartPolicy") == "Always"
        ]

    def statuses(self) -> Mapping[str, Json]:
        """Return the status of each container in ``containers``, by name. Containers without a status are omitted."""
        names = {each["name"] for each in self.containers}
        return {name: status for name, status in _statuses(self.obj) if name in names}

    def exits(self) -> Mapping[str, int]:
        """Return how many times each container has exited, omitting containers that never have."""
        counts = {
            name: int(status.get("restartCount") or 0)
            + bool(at(status, "state.terminated") or (at(status, "state.waiting") and status.get("lastState")))
            for name, status in self.statuses().items()
        }
        return {name: count for name, count in counts.items() if count}

    def last_exit(self, container: str) -> Json:
        """Return a container's most recent ``terminated`` state; empty if it has never terminated."""
        status = self.statuses().get(container, {})
        return at(status, "state.terminated") or at(status, "lastState.terminated") or {}

    def containers_with_event(self, reason: str, *, fresh: bool = False) -> list[str]:
        """Return the names of the containers that have a Kubernetes Event with this reason.

        For example, ``Killing`` finds the containers that were killed after a failed probe. Events are cached briefly;
        pass ``fresh=True`` to bypass the cache.
        """
        now = self.port.clock.monotonic()
        if fresh or now >= self._events_due:
            self._events, self._events_due = self.port.pod_reads().events(self.target), now + EVENTS_EVERY
        paths = [str(at(each, "involvedObject.fieldPath")) for each in self._events if each.get("reason") == reason]
        names = (each["name"] for each in self.containers)
        return [name for name in names if any(path.endswith(f"{{{name}}}") for path in paths)]

    def since(self, start: float) -> list[Request]:
        """Return the finished requests that began at or after ``start``, sorted by start time."""
        return sorted(request for request in self.requests if request.start >= start)

    def node_time(self) -> float:
        """Estimate the current time on the node from the timestamps in the sidecar's log.

        The estimate is slightly behind the node's clock. The error equals the shortest delay so far between the sidecar
        writing a log line and this process reading it.
        """
        return self.port.clock.monotonic() + (self._offset or 0.0)

    def wait_until(self, condition: Callable[[], object], seconds: float) -> bool:
        """Poll for up to ``seconds``, and return whether the condition was met.

        Raises:
            NotTested: the pod failed, was deleted or stopped sending updates, or its sidecar exited.
            Stopped: the run has ended.
        """
        deadline = self.port.clock.monotonic() + seconds
        while not condition():
            if self.port.clock.monotonic() >= deadline:
                return False
            if self.progress.wait(POLL_EVERY):
                raise Stopped
            self._poll()
        return True

    def send_step(self, mode: str, rate: float = 0, parallel: int = 1, seconds: float = 0) -> float:
        """Send the sidecar new instructions, and wait until it has applied them.

        ``mode`` sets how the sidecar handles connections to the dependency, and the other arguments set how much test
        traffic it sends. Return the time at which the instructions took effect, on the node's clock.
        """
        self._step += 1
        value = step_text(self._step, mode, rate, parallel, seconds)
        self.port.patch(
            self.target, [{"op": "add", "path": pointer(("metadata", "annotations", STEP)), "value": value}]
        )
        if not self.wait_until(lambda: self.tick.step == self._step, STEP_TIMEOUT):
            raise NotTested(f"the sidecar did not acknowledge the next test step within {STEP_TIMEOUT:g} s")
        return self.tick.step_began

    def delete(self, grace: int) -> bool:
        """Delete the pod, wait until it is gone, and store its final state in ``obj``. Return False on timeout."""
        target, version, ended = self.target, str(self.obj["metadata"]["resourceVersion"]), list[Json]()
        is_watching = [True]

        def watch() -> None:  # polling would miss the final state, which exists for a moment only
            with suppress(PlatformError):
                ended.extend(self.port.pod_reads().watch(target, version, grace + int(SILENCE)))
            is_watching.clear()

        start_thread(watch)
        self.is_deleted = True
        with suppress(Gone, Conflict):
            self.port.delete(target, grace)
        if self.wait_until(lambda: self.is_gone, grace + SILENCE):
            self.wait_until(lambda: not is_watching, 5)
        self.obj = ended[-1] if ended else self.obj
        return self.is_gone

    def _poll(self) -> None:
        if self.is_gone:
            return
        try:
            self._read_pod()
            if not self.is_gone and self._is_sidecar_running():
                self._read_log()
            else:
                self._last_news = self.port.clock.monotonic()
            problem = "the sidecar has stopped reporting"
        except Forbidden:
            raise
        except PlatformError as error:  # the kubelet serves no log while a container starts or is removed
            problem = str(error)
        if self.is_deleted:
            return
        if self.port.clock.monotonic() - self._last_news > SILENCE:
            raise NotTested(f"received no updates from the test pod for {SILENCE:g} s: {problem}")
        self._check_pod()
        self._note_start()

    def _read_pod(self) -> None:
        obj = self.port.get(self.target)
        self.obj, self.is_gone = obj or self.obj, obj is None

    def _is_sidecar_running(self) -> bool:
        return bool(at(dict(_statuses(self.obj)).get(SIDECAR, {}), "state.running"))

    def _check_pod(self) -> None:
        if self.is_gone or is_terminating(self.obj):
            raise NotTested("another user or controller deleted the test pod")
        if at(self.obj, "status.phase") == "Failed":
            raise NotTested(f"Kubernetes stopped the test pod: {one_line(waiting_reason(self.obj), 200)}")
        if ended := at(dict(_statuses(self.obj)).get(SIDECAR, {}), "lastState.terminated"):
            raise NotTested(
                f"the sidecar exited with code {ended.get('exitCode')}; check that python3 is installed in the image "
                "specified by resilience.image"
            )

    def _read_log(self) -> None:
        clock = self.port.clock
        # The sidecar prints four lines a second. The margin saves a second read when the API server is slow.
        count = int((clock.monotonic() - self._last_news) * 5) + 20
        for lines in (count, 10_000):
            log = self.port.pod_reads().log_lines(self.target, SIDECAR, lines)
            ticks = [tick for tick in _ticks(log) if tick.number > self.tick.number]
            if not ticks or ticks[0].number == self.tick.number + 1:
                break
        for tick in ticks:
            # A server that limits our rate says nothing about its health.
            self.requests += [request for request in tick.requests if request.error != "HTTP 429"]
            self.tick, self._last_news = tick, clock.monotonic()
            offset = tick.time - self._last_news
            self._offset = offset if self._offset is None else max(offset, self._offset)

    def _note_start(self) -> None:
        if self._offset is None:
            return
        statuses = self.statuses()
        running = [at(each, "state.running.startedAt") for each in statuses.values()]
        if not self.started and len(running) == len(self.containers) and all(running):
            self.started = self._no_later_than(max(running))
        # Unlike Ready, this condition ignores the readiness gate.
        for condition in items_at(self.obj, "status.conditions") if not self.ready else ():
            if (condition.get("type"), condition.get("status")) == ("ContainersReady", "True"):
                self.ready = self._no_later_than(condition.get("lastTransitionTime"))

    def _no_later_than(self, timestamp: str | None) -> float:
        """Return the latest time at which a newly observed change in the pod's status could have happened.

        Kubernetes truncates ``timestamp`` to whole seconds, so the change may have happened up to a second later.
        """
        seen = self.node_time() + 0.25
        return min(seen, unix_time(timestamp) + 1) if timestamp else seen  # Kubernetes truncates to seconds


def unix_time(timestamp: str) -> float:
    """Parse a Kubernetes timestamp."""
    return datetime.fromisoformat(timestamp).timestamp()


def _statuses(pod: Json) -> Iterator[tuple[str, Json]]:
    for part in ("initContainerStatuses", "containerStatuses"):
        yield from ((str(status.get("name")), status) for status in items_at(pod, f"status.{part}"))


def _ticks(lines: Sequence[bytes]) -> Iterator[Tick]:
    for line in lines:
        with suppress(msgspec.DecodeError, UnicodeDecodeError):  # a warning from Python, or half a line
            tick = _TICK.decode(line)
            tick.requests = [each._replace(error=one_line(each.error, 40)) for each in tick.requests]
            yield tick
