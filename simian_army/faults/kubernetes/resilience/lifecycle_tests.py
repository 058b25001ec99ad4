"""Test how a pod starts up and shuts down.

If the measurements are ambiguous, a test reports "not tested" rather than a weakness.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from simian_army.core.resilience import SHUTDOWN, STARTUP, ResilienceTest, Weakness, WeaknessId
from simian_army.core.text import one_line
from simian_army.faults.kubernetes.common.pods import waiting_reason
from simian_army.faults.kubernetes.resilience.addresses import Endpoint
from simian_army.faults.kubernetes.resilience.manifest import PARALLEL, RATE
from simian_army.faults.kubernetes.resilience.running_pod import NotTested, Request, RunningPod, unix_time
from simian_army.platforms.kubernetes.facts import at

# All in seconds.
PENDING_LIMIT, START_LIMIT = 120.0, 300.0
WARM_UP_LIMIT, CLIENT_ERROR_LIMIT = 60.0, 15.0
BASELINE = 3.0
LONGEST_GRACE = 60
LOG_DELAYS = (3.0, 6.0, 12.0, 24.0)
"""The log delay that the shutdown test tolerates on each attempt, in seconds.

The test waits for the sidecar to log that traffic has started. If that takes too long, the test restarts the traffic
and allows the next, longer delay.
"""

ENOUGH = 3
"""The minimum number of observations (requests, failures or container exits) that a test needs to draw a conclusion."""

NO_PATH = (
    "the port serves HTTP, but no URL path was given; "
    "set one with --request /PATH or the simian-army/request annotation"
)
_CLIENT_ERRORS = frozenset({"HTTP 400", "HTTP 401", "HTTP 403", "HTTP 404", "HTTP 405"})
_KILLED = 137
_SAME_AS_REAL = "check that the workload can start new pods"

ADVICE = {
    WeaknessId.DROPS_REQUESTS: "Keep serving requests for a few seconds after the pod starts terminating, until "
    "kube-proxy and load balancers stop routing to it: add a preStop sleep, or delay the shutdown after SIGTERM.",
    WeaknessId.IGNORES_SIGTERM: "Handle SIGTERM: finish in-flight requests, close connections, cancel timers, and "
    "exit. If the program is started from a shell, use `exec` so that it receives the signal.",
    WeaknessId.READY_TOO_EARLY: "Add a readiness probe that succeeds only once the application can serve requests.",
    WeaknessId.KILLED_WHILE_STARTING: "Add a startup probe that allows enough time for the slowest startup.",
    WeaknessId.LIVENESS_FOLLOWS_DEPENDENCY: "Make the liveness probe check only the process, not its dependencies.",
    WeaknessId.CRASHES_WITHOUT_DEPENDENCY: "Handle connection errors: fail the request, keep running, and reconnect.",
    WeaknessId.NO_TIMEOUT: "Set connect and read timeouts for calls to this dependency.",
    WeaknessId.NO_RECONNECT: "Reconnect when a connection fails, or use a connection pool that does so automatically.",
}


class KilledWhileStarting(NotTested):
    """Raised if ``container`` failed a probe and was restarted before the pod could serve requests.

    The container may just be slow to start. To find out, the caller can retry with a startup probe that allows more
    time.
    """

    def __init__(self, container: str) -> None:
        super().__init__(f"a failing probe causes container {container} to restart before it is ready")
        self.container = container


def weakness(weakness_id: WeaknessId, evidence: str) -> Weakness:
    """Create a ``Weakness`` with the given evidence and the standard remediation advice."""
    return Weakness(weakness_id, evidence, ADVICE[weakness_id])


def usual_error(requests: Sequence[Request]) -> str:
    """Return the most frequent error; empty if there is none."""
    errors = Counter(request.error for request in requests if request.error)
    return errors.most_common(1)[0][0] if errors else ""


def is_serving(pod: RunningPod, since: float) -> bool:
    """Return whether the pod has been serving requests without an error for at least ``BASELINE`` seconds.

    Requests that began before ``since`` are ignored.
    """
    requests = pod.since(since)
    last_failure = max((number for number, request in enumerate(requests) if request.error), default=-1)
    clean = requests[last_failure + 1 :]
    return len(clean) >= ENOUGH and clean[-1].end - clean[0].start >= BASELINE


def wait_for_baseline(pod: RunningPod, endpoint: Endpoint) -> None:
    """Wait until the pod is ready and serves requests without errors.

    Raises:
        NotTested: the pod does not start, become ready or serve requests in time.
        KilledWhileStarting: a probe restarted a container during startup.
    """
    if not pod.wait_until(lambda: pod.tick.number, PENDING_LIMIT):
        raise NotTested(f"the test pod did not start within {PENDING_LIMIT:g} s: {_waiting(pod)}")
    if not pod.wait_until(lambda: _expect_running(pod, endpoint) and pod.ready, START_LIMIT):
        raise NotTested(f"the test pod did not become ready within {START_LIMIT:g} s: {_waiting(pod)}; {_SAME_AS_REAL}")

    def is_rejected() -> bool:
        errors = {request.error for request in pod.since(pod.ready)}
        return bool(errors) and errors <= _CLIENT_ERRORS and pod.tick.time - pod.ready > CLIENT_ERROR_LIMIT

    pod.wait_until(
        lambda: _expect_running(pod, endpoint) and (is_serving(pod, pod.ready) or is_rejected()), WARM_UP_LIMIT
    )
    if not is_serving(pod, pod.ready):
        requests = pod.since(pod.ready)
        failed = f"{_failed(requests, endpoint)} ({usual_error(requests) or 'no response'})"
        raise NotTested(
            f"the baseline check failed on port {endpoint.port}: {failed}; check --request, --port and --header"
        )


def check_startup(pod: RunningPod, endpoint: Endpoint) -> ResilienceTest:
    """Test whether the pod could serve requests as soon as it became ready. Call after ``wait_for_baseline``."""
    requests = pod.since(pod.ready)
    failures = [request for request in requests if request.error]
    ready = f"ready after {max(0.0, pod.ready - pod.started):.1f} s"
    ruled_out = (WeaknessId.KILLED_WHILE_STARTING,)
    early = [request for request in requests if failures and request.start <= failures[-1].start]
    if len(failures) >= ENOUGH and requests[0].error and len(failures) >= 0.8 * len(early):
        seconds = failures[-1].end - pod.ready
        evidence = f"{len(failures)} {endpoint.noun} failed in the {seconds:.1f} s after the pod became ready"
        evidence += f" ({usual_error(failures)})"
        return ResilienceTest(STARTUP, "", evidence, (weakness(WeaknessId.READY_TOO_EARLY, evidence),), ruled_out)
    evidence = f"{ready}; {_failed(requests, endpoint)}"
    if len(failures) >= ENOUGH:
        return ResilienceTest(
            STARTUP, "", f"{evidence}, but the failures were intermittent, so the cause is unclear", (), ruled_out
        )
    if endpoint.lacks_path:
        return ResilienceTest(STARTUP, "", f"{evidence}; {NO_PATH}", (), ruled_out)
    return ResilienceTest(STARTUP, "", evidence, (), (*ruled_out, WeaknessId.READY_TOO_EARLY), is_complete=True)


def check_shutdown(pod: RunningPod, endpoint: Endpoint, drain: float) -> ResilienceTest:
    """Delete a healthy test pod, and test whether it keeps serving for ``drain`` seconds and then exits."""
    own_grace = at(pod.obj, "spec.terminationGracePeriodSeconds")
    own_grace = 30 if own_grace is None else int(own_grace)
    grace = min(max(own_grace, 1), LONGEST_GRACE)  # with 0, the pod would vanish before its containers do
    deleted = start_last_requests(pod, drain)
    pod.delete(grace)

    requests = [request for request in sorted(pod.requests) if request.end >= deleted]
    serving, drops = _judge_serving(requests, deleted, drain, endpoint)
    exiting, ignores = _judge_exit(pod, deleted, grace, is_capped=grace < own_grace)
    if ignores and requests and requests[-1].start - deleted > drain + LOG_DELAYS[0] + 1:
        exiting, ignores = "was killed, possibly because test traffic delayed its exit; run the test again", None
    if drops is False and endpoint.lacks_path:
        serving, drops = f"{serving} ({NO_PATH})", None
    verdicts = {WeaknessId.DROPS_REQUESTS: (serving, drops), WeaknessId.IGNORES_SIGTERM: (exiting, ignores)}
    found = tuple(weakness(name, evidence) for name, (evidence, is_weak) in verdicts.items() if is_weak)
    ruled_out = tuple(name for name, (_, is_weak) in verdicts.items() if is_weak is False)
    evidence = "; ".join(each.evidence for each in found) or f"{serving}, then {exiting}"
    return ResilienceTest(SHUTDOWN, "", evidence, found, ruled_out, is_complete=len(ruled_out) == len(verdicts))


def _expect_running(pod: RunningPod, endpoint: Endpoint) -> bool:
    """Raise ``NotTested`` if a container keeps exiting, or was restarted after failing a probe.

    Otherwise, return True so that the call can be part of a ``wait_until`` condition.
    """
    if pod.started and (killed := pod.containers_with_event("Killing")):
        if pod.ready and any(not request.error for request in pod.since(pod.ready)) and not endpoint.lacks_path:
            raise NotTested(
                f"the baseline check failed: container {killed[0]} failed a probe and was restarted before the test "
                "began"
            )
        raise KilledWhileStarting(killed[0])
    for name, count in pod.exits().items():
        if count >= ENOUGH:
            code = pod.last_exit(name).get("exitCode")
            raise NotTested(f"container {name} keeps exiting with code {code} in the test pod; {_SAME_AS_REAL}")
    return True


def start_last_requests(pod: RunningPod, drain: float) -> float:
    """Start the traffic for the shutdown test, and return the current time on the node.

    Real traffic stops soon after a pod is deleted, and some servers do not exit while requests are still arriving. The
    sidecar therefore stops sending requests after a little more than ``drain`` seconds.

    We must set this duration in advance. The sidecar reads its instructions from a volume, which the kubelet stops
    updating once the pod is terminating.

    Raises:
        NotTested: requests were already failing before the test began, or the test pod's log lags too far behind.
    """
    for delay in LOG_DELAYS:
        began = pod.send_step("forward", RATE, PARALLEL, seconds=drain + delay + 1)
        if any(request.error for request in pod.since(began)):
            raise NotTested("requests were already failing before the shutdown test began; run the test again")
        if (now := pod.node_time()) - began <= delay:
            return now
    raise NotTested(f"the test pod's log is delayed by more than {LOG_DELAYS[-1]:g} s; run the test again")


def _judge_serving(
    requests: Sequence[Request], deleted: float, drain: float, endpoint: Endpoint
) -> tuple[str, bool | None]:
    """Check whether the pod stopped serving less than ``drain`` seconds after it was deleted.

    Return a description of what happened, and a flag: True if the pod stopped too early, False if it kept serving, or
    None if the result is unclear.
    """
    last = max((number for number, request in enumerate(requests) if not request.error), default=-1)
    served, lost = requests[: last + 1], requests[last + 1 :]
    served_until = max((request.end for request in served if not request.error), default=deleted)
    stopped = max(served_until, lost[0].start if lost else served_until) - deleted
    if stopped < drain and len(lost) >= ENOUGH:
        error = usual_error(lost[:ENOUGH])
        what = "refuses connections" if error == "connection refused" else f"fails {endpoint.noun} ({error})"
        evidence = f"{what} {stopped:.2f} s after deletion"
        if endpoint.is_readiness_path and error.startswith("HTTP "):  # a draining application does that on purpose
            return (
                f"{evidence}, but only the readiness probe's path was tested (use --request to test another path)",
                None,
            )
        return evidence, True
    succeeded = sum(not request.error for request in served)
    evidence = f"served {succeeded} of {len(served)} {endpoint.noun} for {stopped:.1f} s after deletion"
    return evidence, False if stopped >= drain and len(served) - succeeded < ENOUGH else None


def _judge_exit(pod: RunningPod, deleted: float, grace: int, *, is_capped: bool) -> tuple[str, bool | None]:
    """Check whether a container had to be killed at the end of the grace period.

    Return a description of the exit, and a flag: True if a container was killed, False if none was, or None if the
    result is unclear. ``is_capped`` means that the test used a shorter grace period than the pod's own.
    """
    ends = {name: at(status, "state.terminated") or {} for name, status in pod.statuses().items()}
    # The kubelet makes up an exit code, with another reason, for a container that it has lost track of.
    if not ends or not all(
        end.get("finishedAt") and end.get("reason") != "ContainerStatusUnknown" for end in ends.values()
    ):
        return "the pod's exit was not observed", None
    killed = [
        name
        for name, end in ends.items()
        if (end.get("exitCode"), end.get("reason")) == (_KILLED, "Error")
        and unix_time(end["finishedAt"]) + 1 >= deleted + grace
    ]
    if killed and is_capped:
        return f"was still running after {grace} s; the test did not wait for the pod's full grace period", None
    if killed:
        # Native sidecars are signalled after the other containers, so they had no chance if one of those was killed.
        main = [each["name"] for each in at(pod.obj, "spec.containers") if each["name"] in killed]
        names = main or killed
        subject = f"container {names[0]} was" if len(names) == 1 else f"containers {', '.join(names)} were"
        return f"{subject} killed when the {grace} s grace period expired", True
    # 143 is the default action of SIGTERM, and what a JVM returns after its shutdown hooks.
    codes = sorted({int(end["exitCode"]) for end in ends.values()} - {0, 143})
    return f"exited with code {codes[0]}" if codes else "exited cleanly", False


def _failed(requests: Sequence[Request], endpoint: Endpoint) -> str:
    return f"{sum(bool(request.error) for request in requests)} of {len(requests)} {endpoint.noun} failed"


def _waiting(pod: RunningPod) -> str:
    return one_line(waiting_reason(pod.obj), 200) or "the readiness probe is failing"
