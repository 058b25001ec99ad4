"""Observe how a real replica starts, how it ends in a rolling restart, and whether it survives a quiet minute."""

from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from http import HTTPStatus
from typing import Literal

from msgspec.structs import replace

from tools.cluster.api import Obj
from tools.cluster.waiting import CLOCK, NeverError, pause, until
from tools.weaknesses.reference.client import CONNECT, Connection, Load, Request, Target
from tools.weaknesses.reference.criteria import READ_AFTER, by_probe, is_ready_too_early, was_killed
from tools.weaknesses.reference.facts import OK, Ending, Requests, Shutdown, Startup
from tools.weaknesses.reference.machine import UnreliableError
from tools.weaknesses.reference.pods import Pod
from tools.weaknesses.reference.replica import SLOW, START_LIMIT, Replica
from tools.weaknesses.reference.server import PAUSE, FailingServer, RealServer
from tools.weaknesses.reference.workload import Workload

RESTARTS = 3

# New connections race with kube-proxy, so 40 a second are opened around the deletion of the old pod.
BURST_INTERVAL = 0.025
BURST_SECONDS = 5
TIMEOUT = 20
IDLE = 60
DRAIN = 2
"""For this many seconds after its deletion, a pod may still get new connections."""


def observe_startup(workload: Workload) -> Startup:
    """Replace the pod, and send requests from the moment that the new one is ready."""

    def scenario() -> Startup:
        _set_warm_up(workload, workload.service.warm_up)
        try:
            pod = _start(workload, workload.template)
            if killed := not pod.readiness and by_probe(pod.first_restart(pod.created)):
                pod = _start(workload, workload.variant(livenessProbe=None, startupProbe=None))
        finally:
            _set_warm_up(workload, 0)
        if not pod.readiness:
            raise UnreliableError(f"a new pod of {workload.name} did not become ready")
        requests, serves = _first_requests(workload)
        return Startup(round(pod.readiness[0][0] - pod.created, 1), killed, requests, serves)

    _set_warm_up(workload, 0)
    return workload.observe(scenario)


def observe_shutdown(workload: Workload, startup: Startup | None) -> Shutdown:
    """Restart the Deployment under load. If a container is killed, find out why.

    A pod that is ready too early loses requests of its own. If ``startup`` shows that, a copy with a strict readiness
    probe is restarted.
    """
    _set_warm_up(workload, 0)
    strict = workload.variant(readinessProbe=_strict_probe(workload))
    template = strict if is_ready_too_early(startup) else workload.template
    restarts = [workload.observe(partial(_restart, workload), template) for _ in range(RESTARTS)]
    endings = [ending for ending, _ in restarts]
    requests = [each for _, outcomes in restarts for each in outcomes.items()]
    outcome = dict(requests).__getitem__
    new = workload.tally((request for request, _ in requests if request.previous is None), outcome)
    reused = workload.tally((request for request, _ in requests if request.previous is not None), outcome)
    without_reuse = longer = None
    if any(map(was_killed, endings)):
        period = endings[0].grace_period
        without_reuse = workload.observe(partial(_delete, workload, period), template)
        if was_killed(without_reuse):
            longer = workload.observe(partial(_delete, workload, period + max(period, 30)), template)
    slowed = []
    has_slow_route = any(each.seconds > SLOW for each in workload.baselines.values())
    if workload.service.dependencies and not has_slow_route:
        slowed = [workload.observe(partial(_delete_while_slow, workload), template) for _ in range(RESTARTS)]
    return Shutdown(endings, new, reused, without_reuse, longer, slowed)


def observe_idling(workload: Replica) -> Requests:
    """Send one request to each route after a minute without any."""

    def scenario() -> Requests:
        pause(IDLE)
        return workload.tally(Connection(workload.target()).get(path, TIMEOUT) for path in workload.paths)

    return workload.observe(scenario)


def is_cut(request: Request, stopped_listening: float | None) -> bool:
    """Return whether a failed request counts as ``cut``; see ``Shutdown``."""
    if request.previous is None:
        return request.end in ("closed", "partial") and request.seconds >= READ_AFTER
    return request.end != "answered" and stopped_listening is not None and request.previous >= stopped_listening


def is_misrouted(request: Request, reachable_until: float) -> bool:
    """Return whether a new connection failed with an unreachable host, although the old pod was still reachable."""
    is_unreachable = request.end == "unanswered" and request.seconds < TIMEOUT
    return is_unreachable and request.previous is None and request.began < reachable_until


def classify_error(request: Request, deleted: float, probes: Collection[str]) -> Literal["error", "rejected", ""]:
    """Return ``error`` if a request in flight got an error status, or ``rejected`` if one that came later did.

    Rate limiting and the paths of ``probes`` fail on purpose, and do not count.
    """
    is_error = request.end == "answered" and request.status >= HTTPStatus.BAD_REQUEST
    is_deliberate = request.status == HTTPStatus.TOO_MANY_REQUESTS or request.path in probes
    if not is_error or is_deliberate or request.ended < deleted:
        return ""
    return "error" if request.began < deleted or request.seconds >= READ_AFTER else "rejected"


def _start(workload: Workload, template: Obj) -> Pod:
    pod = workload.replace_pod(template)
    until(f"{pod.name} to start", lambda: pod.readiness or pod.first_restart(pod.created), START_LIMIT, 0.1)
    return pod


def _first_requests(workload: Workload) -> tuple[Requests, bool]:
    def all_work() -> bool:
        ended = ([each for each in load.requests(path) if each.end != "unanswered"] for path in workload.paths)
        return all(requests and workload.outcome(requests[-1]) == OK for requests in ended)

    with Load() as load:
        for path in workload.paths:
            load.one_at_a_time(workload.target(), path, 0.2, 3 * TIMEOUT)
        pause(5)
        try:
            serves = until("every route to work", all_work, 120, 0.5)
        except NeverError:
            serves = False
        return workload.tally(load.finish()), serves


def _restart(workload: Workload) -> tuple[Ending, dict[Request, str]]:
    """Return how the old pod ended, and the outcome of every request."""
    old = workload.pod
    service = workload.service_target()
    baselines = workload.baselines
    fastest = min(baselines, key=lambda path: baselines[path].seconds)
    began = CLOCK.monotonic()
    until("kube-proxy's rules", lambda: Connection(service).get(fastest, TIMEOUT).end == "answered", every=0.5)
    workload.machine.wait_for_capacity()
    with Load() as steady, Load() as burst:
        _keep_busy(workload, service, steady)
        workload.begin_rolling_restart()
        until(f"{workload.pod.name} to be ready", lambda: workload.pod.readiness, START_LIMIT, 0.05)
        burst.one_at_a_time(service, fastest, BURST_INTERVAL, baselines[fastest].seconds + TIMEOUT)
        if baselines[fastest].seconds > 2 * BURST_INTERVAL:
            burst.one_at_a_time(service, CONNECT, BURST_INTERVAL, TIMEOUT)
        deleted = until(f"the deletion of {old.name}", lambda: old.deleted or 0.0, every=0.02)
        with Load() as listening:
            listening.one_at_a_time(workload.target(old), CONNECT, 0.1, 1)
            pause(BURST_SECONDS)
            requests = burst.finish()
            period = workload.template["spec"]["terminationGracePeriodSeconds"]
            ending, stopped_listening = _wait_for_end(old, period, listening)
        requests += steady.finish()
    new_failed = workload.pod.first_restart(workload.pod.created) or len(workload.pod.readiness) > 1
    # If the old pod is unready before its deletion, the Service has no endpoint and refuses every connection.
    old_failed = len(old.exits) > 1 or any(began < time < deleted and not ready for time, ready in old.readiness)
    if new_failed or old_failed:
        raise UnreliableError(f"a pod of {workload.name} failed its probes under the load")
    if any(is_misrouted(each, stopped_listening or deleted) for each in requests):
        raise UnreliableError(f"the node routed a connection to neither pod of {workload.name}")
    errors = [classify_error(each, deleted, workload.probe_paths) for each in requests if each.previous is None]
    ending = replace(ending, errors_in_flight=errors.count("error"), rejected=errors.count("rejected"))
    return ending, {each: "cut" if is_cut(each, stopped_listening) else workload.outcome(each) for each in requests}


def _keep_busy(workload: Workload, service: Target, load: Load) -> None:
    """Keep a connection busy on each route, and requests on new connections in flight on each slow route."""
    for path, baseline in workload.baselines.items():
        timeout = baseline.seconds + TIMEOUT
        if baseline.keeps_alive:
            load.one_at_a_time(service, path, 0.1, timeout, reuse=True)
        if baseline.seconds > SLOW:
            # Stay within the capacity of a few synchronous workers, or of a small connection pool.
            limit = 1 if not baseline.keeps_alive else 2 if workload.service.dependencies else 20
            clients = min(limit, round(baseline.seconds / 0.25))
            for _ in range(clients):
                load.one_at_a_time(service, path, 0.1, timeout)
                pause(baseline.seconds / clients)


def _delete(workload: Workload, grace_period: int) -> Ending:
    """Delete the pod while it serves requests on new connections only."""
    old = workload.pod
    workload.machine.wait_for_capacity()
    with Load() as load, Load() as listening:
        for path in workload.paths:
            load.one_at_a_time(workload.target(), path, 0.2, workload.baselines[path].seconds + TIMEOUT)
        pause(1)
        listening.one_at_a_time(workload.target(), CONNECT, 0.5, 1)
        workload.delete_pod(grace_period)
        load.finish()  # as when kube-proxy has removed the pod
        return _wait_for_end(old, grace_period, listening)[0]


def _delete_while_slow(workload: Workload) -> Requests:
    """Delete the pod while its requests wait for paused servers. The control has the same pause without a deletion."""
    servers = [RealServer(workload.machine, workload.testbed, each) for each in workload.service.dependencies]
    send = partial(send_slow_requests, workload.target(), workload.paths, servers)
    workload.machine.wait_for_capacity()
    if any(workload.outcome(each) != OK for each in send()):
        raise UnreliableError(f"requests to {workload.name} fail when its dependencies pause for {PAUSE} s")
    deleted = CLOCK.monotonic() + READ_AFTER

    def send_until_drained() -> list[Request]:
        requests = []
        while CLOCK.monotonic() < deleted + DRAIN:
            requests += send()
        return requests

    def outcome(request: Request) -> str:
        if is_cut(request, None):
            return "cut"
        return classify_error(request, deleted, workload.probe_paths) or workload.outcome(request)

    with ThreadPoolExecutor(1) as thread:
        sending = thread.submit(send_until_drained)
        pause(READ_AFTER)
        workload.delete_pod(workload.template["spec"]["terminationGracePeriodSeconds"])
        return workload.tally(sending.result(), outcome)


def send_slow_requests(target: Target, paths: Sequence[str], servers: Sequence[FailingServer]) -> list[Request]:
    """Send two requests to each route while the servers pause."""
    with Load() as load:
        with ExitStack() as paused:
            for server in servers:
                paused.enter_context(server.frozen())
            for path in paths:
                load.burst(target, path, 2, TIMEOUT)
            pause(PAUSE)
        return load.finish()


def _wait_for_end(pod: Pod, grace_period: int, listening: Load) -> tuple[Ending, float | None]:
    """Return how a deleted pod ended, and the time at which it first refused a connection."""
    until(f"{pod.name} to exit", lambda: pod.exits or pod.is_gone, grace_period + 60)
    refused = next((each.ended for each in listening.requests() if each.end == "refused"), None)
    pause(1)  # for the Event of a failed hook
    if not pod.exits:
        raise UnreliableError(f"the kubelet did not report how {pod.name} ended")
    exited, code = max(pod.exits.values())
    deleted = pod.deleted or CLOCK.monotonic()
    stopped_after = None if refused is None else round(refused - deleted, 1)
    return Ending(grace_period, code, round(exited - deleted, 1), stopped_after, pod.hook_failed), refused


def _strict_probe(workload: Workload) -> Obj:
    service = workload.service
    request = {"path": workload.paths[0], "port": service.port, "scheme": "HTTPS" if service.https else "HTTP"}
    action = {"httpGet": request} if service.is_http else {"tcpSocket": {"port": service.port}}
    return {**action, "periodSeconds": 2, "timeoutSeconds": 10}


def _set_warm_up(workload: Workload, seconds: int) -> None:
    """Set the warm-up of our own programs for future pods. It matters only to the observation of the startup."""
    if workload.service.warm_up:
        path = f"{workload.testbed.objects}/configmaps/{workload.name}"
        workload.machine.node.admin.patch(path, {"data": {"WARM_UP": str(seconds)}})
