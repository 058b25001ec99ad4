"""Test how a pod behaves when a dependency refuses connections, recovers, and then hangs."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from simian_army.core.resilience import Weakness, WeaknessId
from simian_army.faults.kubernetes.latency.service_refusals import MESHES
from simian_army.faults.kubernetes.resilience.addresses import Dependency, Endpoint
from simian_army.faults.kubernetes.resilience.lifecycle_tests import (
    ENOUGH,
    LONGEST_GRACE,
    is_serving,
    usual_error,
    weakness,
)
from simian_army.faults.kubernetes.resilience.running_pod import EVENTS_EVERY, NotTested, RunningPod

# All in seconds.
CONNECT_LIMIT = 10.0
QUIET, BUSY = 5.0, 5.0
LONGEST_LIVENESS_WINDOW = 180.0
SLOW = 1.0

RATE = 5
"""The number of test requests to send per second.

Requests are sent one at a time, so that hung requests do not tie up all of the server's workers.
"""


class Stage(NamedTuple):
    """The result of one stage of a dependency test, such as refusing connections.

    ``found`` is the weakness that the stage revealed, if any, and ``container`` is the affected container, if known.
    """

    evidence: str
    found: Weakness | None = None
    ruled_out: tuple[WeaknessId, ...] = ()
    is_complete: bool = True
    container: str = ""


def expect_no_mesh(pod: RunningPod) -> None:
    """Raise ``NotTested`` if a service mesh has injected its proxy into the pod."""
    for container in pod.containers:
        if container["name"] in MESHES:
            raise NotTested(
                f"{container['name']} intercepts the pod's traffic; use the service mesh's fault injection instead"
            )


def expect_connection(pod: RunningPod, dependency: Dependency) -> None:
    """Wait for the application to connect to the dependency through the test sidecar, which acts as a proxy.

    Raises:
        NotTested: the application does not connect in time, or the sidecar cannot reach the dependency.
    """
    opened = pod.tick.opened  # may include an init container's connections
    if not pod.wait_until(lambda: pod.tick.open or pod.tick.opened > opened, CONNECT_LIMIT):
        raise NotTested(
            f"the pod never connected to {dependency.name} through the sidecar; "
            "set --request to a path that uses this dependency, and check that the pod connects by host name"
        )
    if pod.tick.unreachable:
        raise NotTested(
            f"the sidecar cannot reach {dependency.name}; "
            "check that the dependency is up and not blocked by a network policy"
        )


def refuse(pod: RunningPod, dependency: Dependency, endpoint: Endpoint) -> Stage:
    """Make the sidecar refuse connections to the dependency, and watch the application for restarts and crashes."""
    before, window = pod.exits(), _liveness_window(pod)

    def has_restarted() -> bool:
        return pod.exits() != before or bool(pod.containers_with_event("Killing"))

    # The liveness probe gets its turn without requests. Otherwise a request that hangs could be what makes it fail.
    began = pod.send_step("refuse")
    quiet = min(max(window, QUIET), LONGEST_LIVENESS_WINDOW)
    is_quiet = pod.wait_until(has_restarted, quiet)
    if not is_quiet:
        busy = pod.send_step("refuse", RATE)
        if not pod.wait_until(has_restarted, BUSY):
            requests = pod.since(busy)
            failed = sum(bool(request.error) for request in requests)
            evidence = (
                f"kept running while the dependency refused connections "
                f"({failed} of {len(requests)} {endpoint.noun} failed)"
            )
            if window > quiet:
                evidence += f", but the test was too short ({quiet:g} s) to show whether the liveness probe would fail"
                return Stage(evidence, None, (WeaknessId.CRASHES_WITHOUT_DEPENDENCY,), is_complete=False)
            return Stage(
                evidence, None, (WeaknessId.CRASHES_WITHOUT_DEPENDENCY, WeaknessId.LIVENESS_FOLLOWS_DEPENDENCY)
            )

    after = f"{max(0.0, pod.tick.time - began):.0f} s after {dependency.name} began to refuse connections"
    return _explain_restart(pod, before, after, is_quiet=is_quiet)


def restore(pod: RunningPod, dependency: Dependency, limit: float) -> Stage:
    """Restore connections to the dependency, and wait up to ``limit`` seconds for requests to succeed."""
    before, unreachable = pod.exits(), pod.tick.unreachable
    began = pod.send_step("forward", RATE)
    pod.wait_until(lambda: is_serving(pod, began) or pod.exits() != before or pod.tick.time - began > limit, limit + 30)
    requests = pod.since(began)
    if pod.exits() != before or pod.containers_with_event("Killing", fresh=True):
        return Stage("a container restarted, so the pod's ability to reconnect was not tested", is_complete=False)
    if is_serving(pod, began):
        seconds = max((request.end for request in requests if request.error), default=began) - began
        return Stage(f"recovered {seconds:.1f} s after the dependency was restored", None, (WeaknessId.NO_RECONNECT,))
    if pod.tick.unreachable > unreachable:
        return Stage(
            f"the sidecar could not reach {dependency.name}, so reconnection was not tested", is_complete=False
        )
    # A success among the last requests means that a pool is still replacing its connections.
    recent = [request for request in requests if request.end >= began + limit / 2]
    if not recent:  # responses with status 429 are not recorded
        return Stage("the test requests were rate-limited or too slow, so recovery was not verified", is_complete=False)
    if pod.tick.time - began < limit or not all(request.error for request in recent):
        return Stage(f"the pod had only partly recovered after {limit:g} s", is_complete=False)
    error = usual_error(requests) or "no response"
    evidence = f"requests still fail {limit:g} s after {dependency.name} recovered ({error})"
    return Stage(evidence, weakness(WeaknessId.NO_RECONNECT, evidence))


def hang(pod: RunningPod, dependency: Dependency, limit: float) -> Stage:
    """Stall the dependency's connections, and measure how long a request waits, up to ``limit`` seconds."""
    before, normal = pod.exits(), max((each.end - each.start for each in pod.requests[-ENOUGH:]), default=0.0)
    # A request that is in flight when the hang begins would occupy a worker, and add its timeout to that of the next.
    paused = pod.send_step("forward")
    pod.wait_until(lambda: pod.tick.time >= paused + normal, limit)
    closed = pod.tick.opened - pod.tick.open
    began = pod.send_step("hang", RATE)

    def waited() -> float:
        return pod.tick.time - max(pod.tick.waiting_since, began) if pod.tick.waiting_since else 0.0

    def longest() -> float:
        return max((request.end - request.start for request in pod.since(began)), default=0.0)

    def is_over() -> bool:
        is_unaffected = pod.tick.time - began > BUSY and waited() < SLOW
        return waited() >= limit or longest() >= normal + SLOW or is_unaffected or pod.exits() != before

    pod.wait_until(is_over, limit + BUSY + 30)
    if max(waited(), longest()) >= limit:
        evidence = f"requests hang for over {limit:g} s when {dependency.name} is unresponsive"
        return Stage(evidence, weakness(WeaknessId.NO_TIMEOUT, evidence))
    pod.wait_until(lambda: pod.exits() != before, 1)  # a crash ends a request just as a timeout does
    if pod.exits() != before or pod.containers_with_event("Killing", fresh=True):
        return Stage("a container restarted, so the request timeout was not measured", is_complete=False)
    if pod.tick.opened == closed:
        return Stage(f"the pod had no connection to {dependency.name}, so timeouts were not tested", is_complete=False)
    requests = pod.since(began)
    gave_up = longest() >= normal + SLOW or any(request.error for request in requests)
    if not gave_up and len(requests) < ENOUGH:
        return Stage(
            "the timeout test is incomplete, because too few requests finished while the dependency was unresponsive",
            is_complete=False,
        )
    what = "gave up after" if gave_up else f"served all {len(requests)} requests within"
    evidence = f"{what} {longest():.1f} s while the dependency hung"
    return Stage(evidence, None, (WeaknessId.NO_TIMEOUT,))


def _explain_restart(pod: RunningPod, before: Mapping[str, int], after: str, *, is_quiet: bool) -> Stage:
    """Determine whether a container restarted because its liveness probe failed or because it crashed.

    ``is_quiet`` is True if the restart happened before any test requests were sent, which rules them out as the cause.
    """
    pod.wait_until(lambda: pod.containers_with_event("Killing"), 2 * EVENTS_EVERY)  # the Event may follow the status
    if killed := pod.containers_with_event("Killing", fresh=True):
        if not is_quiet:
            return Stage(
                f"container {killed[0]} failed a probe and was restarted, possibly because of the test requests",
                is_complete=False,
            )
        # An eviction by the kubelet causes the same Event, but no restart.
        name, earlier = killed[0], before.get(killed[0], 0)
        if not pod.wait_until(lambda: pod.statuses()[name]["restartCount"] > earlier, LONGEST_GRACE + BUSY):
            return Stage(f"the kubelet began to stop container {name}, but did not restart it", is_complete=False)
        evidence = f"the liveness probe restarted container {name} {after}"
        return Stage(evidence, weakness(WeaknessId.LIVENESS_FOLLOWS_DEPENDENCY, evidence), container=name)
    name = next(name for name, count in pod.exits().items() if count != before.get(name))
    end = pod.last_exit(name)
    if end.get("exitCode") in (137, 143, None) and end.get("reason") != "OOMKilled":
        return Stage(f"container {name} was stopped by a signal from an unknown source", is_complete=False)
    evidence = f"container {name} exited with code {end.get('exitCode')} {after}"
    return Stage(evidence, weakness(WeaknessId.CRASHES_WITHOUT_DEPENDENCY, evidence))


def _liveness_window(pod: RunningPod) -> float:
    """Return the maximum number of seconds until a container restarts if its liveness probe starts failing now."""

    def seconds(probe: dict[str, int]) -> float:
        period, timeout = probe.get("periodSeconds", 10), probe.get("timeoutSeconds", 1)
        delay = max(0.0, pod.started + probe.get("initialDelaySeconds", 0) - pod.tick.time)
        return delay + probe.get("failureThreshold", 3) * max(period, timeout) + timeout + 2 * EVENTS_EVERY

    return max((seconds(probe) for each in pod.containers if (probe := each.get("livenessProbe"))), default=0.0)
