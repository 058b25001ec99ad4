"""A test pod as a replica: control it through the API server, and follow its status, its Events and its log."""

from collections.abc import Sequence
from contextlib import suppress

from simian_army.core.model.entities import Json, Target
from simian_army.core.model.resilience.model import Progress
from simian_army.core.model.resilience.names import SIDECAR, STEP
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import Conflict, Forbidden, Gone, PlatformError, Unknown
from simian_army.core.util.printed_commands import setting
from simian_army.core.util.text import one_line
from simian_army.core.util.threads import start_thread
from simian_army.core.util.values import replace
from simian_army.features.resilience.harness.messages import TICK, Step, encode
from simian_army.features.resilience.observations.lifecycle import Lifecycle, Termination
from simian_army.features.resilience.observations.timeline import Restart
from simian_army.features.resilience.replica import POLL_EVERY, NotTested, Replica
from simian_army.features.resilience.replicas.kubernetes import pod_status
from simian_army.features.resilience.replicas.kubernetes.events import (
    covers_exit,
    seconds_without_kill,
    unverified_hook,
)
from simian_army.features.resilience.replicas.kubernetes.lifecycle import grace_of, lifecycle_of
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_states import waiting_reason

EVENTS_EVERY = 2.0
"""The shortest time between reads of the pod's Events, in seconds. Each read scans all Events in the namespace."""

SILENCE = 30.0
"""How many seconds to wait for an update from the test pod before aborting the test.

This applies when the pod cannot be read, or when its sidecar is running but logs nothing.
"""

_LONGEST_RESTART = 90
_STEP_POINTER = f"/metadata/annotations/{STEP.replace('/', '~1')}"


class RunningPod(Replica):
    """A test pod. ``obj`` is its Pod object, as it was last read."""

    def __init__(self, port: KubernetesResiliencePort, progress: Progress, obj: Json) -> None:
        super().__init__(port.clock, progress)
        self.port = port
        self.obj = obj
        self.is_deleted = self.is_gone = False
        self._last_news = self.clock.monotonic()
        self._events: Sequence[Json] = ()
        self._events_read = float("-inf")
        self._safe_for = 0.0
        self._restarts = 0

    @property
    def target(self) -> Target:
        """The pod as a ``Target``, for use in API requests."""
        metadata = self.obj["metadata"]
        return Target("kubernetes", "pod", metadata["uid"], metadata["name"], metadata["namespace"], "", None, {})

    def lifecycle(self) -> Lifecycle:
        return lifecycle_of(self.obj, pod_status.long_running(self.obj), self.tick.time - self.started)

    def restarts(self) -> int:
        if not self.is_deleted:  # a deletion causes the same Event and status as a failed probe
            self._restarts = sum(pod_status.exits_of(self.obj).values()) + bool(self.killed_by_probe())
        return self._restarts

    def killed_by_probe(self) -> str:
        events = self._read_events() if self._probed_containers() else ()
        return next((each["name"] for each, _ in pod_status.with_event(self.obj, events, "Killing")), "")

    def last_restart(self) -> Restart:
        if not self.killed_by_probe():
            restart = self._confirmed_exit()
            if not self.killed_by_probe():
                return restart
        name = self.killed_by_probe()
        # An eviction by the kubelet causes the same Event, but fails the pod instead of restarting the container.
        patience = min(grace_of(self.obj), _LONGEST_RESTART) + SILENCE
        is_restarted = self.wait_until(lambda: pod_status.statuses_of(self.obj)[name].get("restartCount"), patience)
        return Restart(name, "probe" if is_restarted else "unknown")

    def waiting_reason(self) -> str:
        return one_line(waiting_reason(self.obj), 200) or "the readiness probe is failing"

    def stop(self, grace: int) -> Termination:
        target = self.target
        version = str(self.obj["metadata"]["resourceVersion"])
        states = list[Json]()
        is_watching = [True]

        def watch() -> None:  # polling would miss the final state, which exists for a moment only
            with suppress(PlatformError):
                states.extend(self.port.pod_reads().watch(target, version, grace + int(SILENCE)))
            is_watching.clear()

        start_thread(watch)
        deleted = self.now()
        self._request_deletion(grace)
        if self.wait_for("the pod to exit", lambda: self.is_gone, grace + SILENCE, POLL_EVERY):
            self.wait_until(lambda: not is_watching, 5)
        self.obj = states[-1] if states else self.obj
        events = self.port.pod_reads().events(target)
        termination = pod_status.termination_of(self.obj, events, deleted, grace)
        if termination.failed_hook:
            return termination
        return replace(termination, unverified_hook=unverified_hook(self.obj, events, deleted))

    def delete(self, grace: int) -> bool:
        """Delete the pod, and wait until it is gone. Return False on timeout."""
        self._request_deletion(grace)
        return self.wait_until(lambda: self.is_gone, grace + SILENCE, POLL_EVERY)  # the log is removed with the pod

    def _request_deletion(self, grace: int) -> None:
        self.is_deleted = True
        with suppress(Gone, Conflict):
            self.port.delete(self.target, grace)

    def _write_step(self, step: Step) -> None:
        operations = [{"op": "add", "path": _STEP_POINTER, "value": encode(step)}]
        try:
            self.port.patch(self.target, operations)
        except Unknown:  # the sidecar ignores a step that it has already begun
            self.port.patch(self.target, operations)

    def _poll(self) -> None:
        if self.is_gone:
            return
        try:
            self._read()
            problem = "the sidecar has stopped reporting"
        except Forbidden:
            raise
        except PlatformError as error:  # the kubelet serves no log while a container starts or is removed
            problem = str(error)
        if self.is_deleted:
            return
        if self.clock.monotonic() - self._last_news > SILENCE:
            raise NotTested(f"received no updates from the test pod for {SILENCE:g} s: {problem}")
        self._check_pod()
        self._note_readiness()

    def _read(self) -> None:
        obj = self.port.get(self.target)
        self.obj = obj or self.obj
        self.is_gone = obj is None
        sidecar = pod_status.statuses_of(self.obj).get(SIDECAR, {})
        if self.is_gone or not (at(sidecar, "state.running") or (self.is_deleted and self.tick.number)):
            self._last_news = self.clock.monotonic()
            return
        # The margin saves a second read when the API server is slow.
        count = int((self.clock.monotonic() - self._last_news) / TICK) + 8
        for lines in (count, 10_000):
            ticks = self._new_ticks(self.port.pod_reads().log_lines(self.target, SIDECAR, lines))
            if not ticks or ticks[0].number == self.tick.number + 1:
                break
        self._add_ticks(ticks)
        self._last_news = self.clock.monotonic() if ticks else self._last_news

    def _probed_containers(self) -> list[str]:
        """Return the names of the containers that a probe can restart."""
        containers = pod_status.long_running(self.obj)
        return [each["name"] for each in containers if each.get("livenessProbe") or each.get("startupProbe")]

    def _confirmed_exit(self) -> Restart:
        """Return the latest exit. The status never names a probe, so the cause is unknown until Events rule one out."""
        restart = pod_status.last_exit(self.obj)
        end = pod_status.last_end(pod_status.statuses_of(self.obj)[restart.container])
        if restart.container not in self._probed_containers() or end.get("reason") == "OOMKilled":
            return restart
        exited = pod_status.unix_time(end["finishedAt"]) if end.get("finishedAt") else self.now()

        def is_explained() -> bool:
            return bool(self.killed_by_probe()) or covers_exit(self.obj, self._events, restart.container, exited)

        return restart if self.wait_until(is_explained, SILENCE) else replace(restart, cause="unknown")

    def _read_events(self) -> Sequence[Json]:
        is_healthy = self.ready and not self.unready and not pod_status.exits_of(self.obj)
        interval = max(EVENTS_EVERY, self._safe_for if is_healthy else 0.0)
        if (now := self.clock.monotonic()) - self._events_read >= interval:
            self._events = self.port.pod_reads().events(self.target)
            self._events_read = now
            self._safe_for = seconds_without_kill(self.obj, self._events, self.now())
        return self._events

    def _check_pod(self) -> None:
        if self.is_gone or at(self.obj, "metadata.deletionTimestamp"):
            raise NotTested("another user or controller deleted the test pod")
        if at(self.obj, "status.phase") == "Failed":
            raise NotTested(f"Kubernetes stopped the test pod: {one_line(waiting_reason(self.obj), 200)}")
        ended = pod_status.last_end(pod_status.statuses_of(self.obj).get(SIDECAR, {}))
        if ended.get("reason") == "OOMKilled":
            raise NotTested(
                "the sidecar ran out of memory; lower resilience.outstanding, or raise the memory in "
                f"{setting('resilience.sidecar_limits')}"
            )
        if ended:
            raise NotTested(
                f"the sidecar exited with code {ended.get('exitCode')}; check that python3 is installed in the image "
                f"specified by {setting('resilience.image', '--image')}"
            )

    def _note_readiness(self) -> None:
        if not self.tick.number:
            return
        known = pod_status.statuses_of(self.obj)
        statuses = {each["name"]: known.get(each["name"], {}) for each in pod_status.long_running(self.obj)}
        self.unready = [name for name, status in statuses.items() if not status.get("ready")]
        running = [at(each, "state.running.startedAt") for each in statuses.values()]
        if not self.started and all(running):
            self.started = self._no_later_than(max(running))
        # Unlike Ready, this condition ignores the readiness gate.
        for condition in items_at(self.obj, "status.conditions") if not self.ready else ():
            if (condition.get("type"), condition.get("status")) == ("ContainersReady", "True"):
                self.ready = self._no_later_than(condition.get("lastTransitionTime"))

    def _no_later_than(self, timestamp: str | None) -> float:
        """Return the latest time at which a newly observed change in the pod's status could have happened.

        Kubernetes truncates ``timestamp`` to whole seconds, so the change may have happened up to a second later.
        """
        seen = self.now() + TICK
        return min(seen, pod_status.unix_time(timestamp) + 1) if timestamp else seen
