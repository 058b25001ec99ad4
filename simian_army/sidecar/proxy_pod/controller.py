"""The proxy pod's control loop, which runs several times a second.

Each iteration reconciles the actual state with the desired state, so the pod recovers if any of its containers
restarts.
"""

import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value, replace
from simian_army.sidecar.proxy_pod.connections import (
    accepted_connections,
    find_hanging,
    read_connections,
    source_addresses,
)
from simian_army.sidecar.proxy_pod.ending import Ending, Progress, read_progress, write_progress
from simian_army.sidecar.proxy_pod.measurements import SETTLE, Measurements
from simian_army.sidecar.proxy_pod.messages import (
    ANNOTATIONS_FILE,
    CLIENT_SEEN,
    FIRST_PORT,
    FOLDER,
    READY,
    ProxySpec,
    ProxyStatus,
    State,
    forwarded_ports,
)
from simian_army.sidecar.proxy_pod.toxiproxy import (
    API,
    ToxiproxyApi,
    create_proxies,
    read_toxics,
    remove_toxics,
    zero_short_delay,
)
from simian_army.sidecar.proxy_pod.upstreams import check_upstreams

STEP = 0.2
"""Seconds between two iterations of the control loop."""

MAX_SOURCES = 200
"""The most client addresses to report. It keeps a status line well below the 16 KiB at which a log line is split."""

_CHECK = 1.0  # seconds between checks of toxiproxy, and between measuring requests
_REPORT = 2.0  # seconds between two reports that differ only in numbers


class Locations(Value):
    """The file paths that the controller uses, and the addresses of toxiproxy and the forwarder."""

    toxiproxy: str = API
    forwarder_port: int = FIRST_PORT
    annotations: Path = Path(ANNOTATIONS_FILE)
    ready: Path = Path(READY)
    progress: Path = Path(FOLDER) / "progress"
    network: Path = Path("/proc/net")
    client_seen: Path = Path(CLIENT_SEEN)


class ProxyController:
    """Slows connections down until the fault is over, then forwards them unchanged until the pod is deleted."""

    def __init__(
        self,
        spec: ProxySpec,
        clock: Clock,
        report: Callable[[ProxyStatus], None],
        locations: Locations | None = None,
    ) -> None:
        self._spec = spec
        self._clock = clock
        self._report = report
        self._locations = locations or Locations()
        self._api = ToxiproxyApi(self._locations.toxiproxy)
        self._ports = forwarded_ports(spec.ports, self._locations.forwarder_port)
        first = Progress(clock.monotonic(), accepted_connections(self._locations.network))
        self._save_progress(read_progress(self._locations.progress) or first)
        self._ending = Ending(spec, clock, self._locations.annotations, self._progress.began)
        self._measurements = Measurements(spec, self._ports, clock, self._progress.before)
        self._state: State = "starting"
        self._problem = ""
        self._check_due = clock.monotonic()
        self._deleted_at: float | None = None
        self._is_bypassed = False  # whether new connections go elsewhere, so that only open ones matter
        self._open = self._total = 0
        self._sources = set[str]()
        self._reported = ProxyStatus("starting")
        self._report_due = clock.monotonic()

    def run(self, deleted: threading.Event) -> None:
        """Run the controller's main loop until the pod is deleted and its connections have closed.

        The ``deleted`` event is set when the process receives SIGTERM.
        """
        try:
            while self.step(deleted=deleted.is_set()):
                self._clock.wait(threading.Event(), STEP)
        except Exception as error:
            # An unexpected error must end the fault, so save the reason before the container restarts.
            why = self._progress.over or f"the sidecar failed: {error!r}"
            self._save_progress(replace(self._progress, over=why))  # the next process removes the toxics
            raise
        finally:
            self.close()

    def close(self) -> None:
        """Close the connection to toxiproxy."""
        self._api.close()

    def step(self, *, deleted: bool = False) -> bool:
        """Run the control loop once. Return False if the pod is being deleted and the controller can now exit."""
        if deleted and self._deleted_at is None:
            self._deleted_at = self._clock.monotonic()
        self._end_if_over()
        self._start_deferred_toxics()
        if self._state == "slow":  # at every step, because many connections last for only one request
            self._sample_sources()
        if self._clock.monotonic() >= self._check_due:
            self._count_connections()
            self._update_proxies()
            if self._state == "slow" and not self._progress.over:
                self._measurements.measure_during(in_use=self._total > 0)
            self._check_due = self._clock.monotonic() + _CHECK
        measured = self._measurements.measure_after()
        self._report_changes()
        return self._deleted_at is None or self._must_stay(self._deleted_at, measured=measured)

    def _end_if_over(self) -> None:
        why = self._ending.check(unused=self._total == 0, delayed=self._progress.delayed)
        if self._deleted_at is not None:
            why = why or "the pod is being deleted"
        # an external host's clients keep connecting until their cached DNS records expire
        is_bypassed = self._spec.outside is None and (self._ending.by_agent or self._deleted_at is not None)
        if is_bypassed == self._is_bypassed and (self._progress.over or not why):
            return
        self._is_bypassed = is_bypassed
        self._save_progress(replace(self._progress, over=self._progress.over or why))
        self._check_due = self._clock.monotonic() + (SETTLE if is_bypassed else 0)
        self._measurements.plan_after()

    def _start_deferred_toxics(self) -> None:
        if self._is_waiting() and self._ending.delay_until and not self._progress.over:
            self._check_due = self._clock.monotonic()
            self._save_progress(replace(self._progress, delayed=self._check_due))

    def _is_waiting(self) -> bool:
        return self._spec.deferred is not None and self._progress.delayed is None

    def _sample_sources(self) -> None:
        new_sources = source_addresses(self._locations.network, self._spec.ports) - self._sources
        self._sources.update(sorted(new_sources)[: MAX_SOURCES - len(self._sources)])

    def _has_clients(self) -> bool | None:
        """Return whether anything but Simian Army's own probes has connected, or None if that is unknown."""
        if self._spec.outside:  # the only probes never leave this pod, and are not included in the total
            return self._total > 0
        # The forwarder recognises a probe by its first data, which these toxics may split or withhold.
        if any(toxic.get("stream") == "upstream" and toxic["type"] != "latency" for toxic in self._spec.all_toxics):
            return None if self._spec.request else self._total > 0
        return self._locations.client_seen.exists()

    def _count_connections(self) -> None:
        network = self._locations.network
        listened = {port.listen for port in self._spec.ports}
        open_here = [connection.local_port for connection in read_connections(network) if not connection.left]
        self._open = sum(port in listened for port in open_here)
        # connections from an earlier controller process count as clients
        ours = self._api.opened + self._measurements.accepted
        accepted = accepted_connections(network) - self._progress.accepted - ours
        self._total = max(0, accepted // 2)  # the forwarder accepts each one a second time

    def _update_proxies(self) -> None:
        """Reconcile the proxies, and mark the pod ready if that succeeds."""
        state = self._desired_state()
        self._problem = ""
        try:
            if state != "ended" and not self._progress.tested:
                check_upstreams(self._spec)
                self._measurements.measure_before()
                self._save_progress(replace(self._progress, tested=True, before=self._measurements.before))
            if state == "ended" and self._state != "ended":
                self._end_toxics()
            create_proxies(self._api, self._ports, self._spec.all_toxics if state == "slow" else ())
        except OSError as error:
            self._problem = str(error)
            if not (self._is_bypassed and isinstance(error, TimeoutError)):  # otherwise let open connections continue
                self._state = "starting"
                self._locations.ready.unlink(missing_ok=True)
                return
        self._state = state
        self._locations.ready.touch()

    def _desired_state(self) -> State:
        if self._progress.over:
            return "ended"
        return "waiting" if self._is_waiting() else "slow"

    def _end_toxics(self) -> None:
        """Disable the toxics, so that traffic flows normally again.

        Removing a toxic can make toxiproxy hang. If the proxies can still receive new connections, this method uses two
        workarounds. A toxic that adds a short delay has its delay set to zero instead of being removed. A proxy that is
        at risk of hanging is deleted, and later recreated without toxics.
        """
        toxics = read_toxics(self._api)
        if self._is_bypassed and not self._spec.deferred:  # restarted callers still need their open connections
            remove_toxics(self._api, toxics)
        elif others := [toxic for toxic in toxics if not zero_short_delay(self._api, toxic)]:
            remove_toxics(self._api, others, find_hanging(self._locations.network, self._ports, self._clock))

    def _must_stay(self, deleted_at: float, *, measured: bool) -> bool:
        passed = self._clock.monotonic() - deleted_at
        return passed < self._spec.drain and (passed < self._spec.linger or self._open > 0 or not measured)

    def _save_progress(self, progress: Progress) -> None:
        self._progress = progress
        with suppress(OSError):  # a full disk must not keep the fault from ending
            write_progress(self._locations.progress, progress)

    def _report_changes(self) -> None:
        """Report state changes immediately, but report updated counters and measurements only periodically."""
        status = ProxyStatus(
            state="draining" if self._deleted_at is not None else self._state,
            why="; ".join(filter(None, (self._progress.over, self._problem))),
            open=self._open,
            total=self._total,
            before=self._progress.before,
            during=self._measurements.during,
            after=self._measurements.after,
            has_clients=self._has_clients(),
            sources=tuple(sorted(self._sources)),
        )
        now = self._clock.monotonic()
        last = self._reported
        urgent = (status.state, status.why, status.after) != (last.state, last.why, last.after)
        urgent = urgent or status.has_clients != last.has_clients
        if urgent or (status != last and now >= self._report_due):
            self._report(status)
            self._reported = status
            self._report_due = now + _REPORT
