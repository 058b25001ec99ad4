"""Send test requests to the Services of the workloads that a fault affects."""

import socket
from collections.abc import Iterator, Sequence
from contextlib import closing
from datetime import timedelta
from functools import partial
from http.client import BadStatusLine, RemoteDisconnected
from ipaddress import ip_address

from simian_army.core.evidence.delay_times import LONGEST_WAIT
from simian_army.core.model.entities import Target
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.model.targets import MOST_WORKLOADS, endpoints_of, is_harmed
from simian_army.core.util.clock import Clock
from simian_army.core.util.http_client import HttpClient, HttpResponse
from simian_army.core.util.http_deadline import root_cause
from simian_army.core.util.values import Value, replace
from simian_army.measuring.owner_limits import DEFAULT_TIMEOUT, NO_LIMITS, OwnerLimits, limits_of_workload
from simian_army.measuring.request_stream import RequestSource, Response, error_of
from simian_army.measuring.slow_requests import SlowRequestTimer
from simian_army.measuring.stalls import STALLS
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.service_address import ServiceAddress, find_workload_address, workload_of
from simian_army.platforms.probe_server import LIMIT
from simian_army.results.base.measurements import Answer, Sample
from simian_army.results.base.sent_requests import Unit
from simian_army.sidecar.proxy_pod.messages import OWN_PROBE

SUCCESS = range(200, 400)
"""The status codes that count as success, as in the kubelet's HTTP probes. Redirects are not followed."""

UNKNOWN_PROTOCOL = "a protocol other than HTTP"

GATEWAY_ERRORS = (502, 503, 504)


class ServiceClient(Value):
    """Sends requests to a Kubernetes Service, using a new connection for each.

    A reused connection would stay with one pod, and never reach that pod's replacement. ``caller`` names the
    workload if it is measured as a caller, in which case each of its routes has a client. ``limits`` come from
    the workload's annotations.
    """

    address: ServiceAddress
    clock: Clock
    caller: str = ""
    shortest_timeout: float = 0.0
    limits: OwnerLimits = NO_LIMITS

    @property
    def usual_timeout(self) -> float:
        """The seconds to wait for a response if the workload has no annotations."""
        return max(DEFAULT_TIMEOUT, self.shortest_timeout)

    @property
    def timeout(self) -> float:
        """The seconds to wait for a response."""
        annotated = self.limits.applied_to(self.usual_timeout).timeout
        if annotated and self.limits.replaces_outage_rules:
            return annotated
        return max(self.usual_timeout, annotated or 0)  # the usual rules must still see a hang

    @property
    def name(self) -> str:
        """The name under which this Service appears in results."""
        return f"caller {self.caller} {self.address.path}" if self.caller else f"Service {self.address.name}"

    def source(self, group: str) -> RequestSource:
        """Return a ``RequestSource`` that uses this client. ``group`` names the workload behind the Service."""
        limit = "status 200 to 399" if self.address.path else "a connection"
        template = Answer(self.name, Sample(0.0, None, None), limit, unit="ms")
        unit: Unit = "requests" if self.address.path else "connections"
        limits = self.limits.applied_to(self.usual_timeout)
        return RequestSource(
            template,
            self.send,
            self.timeout,
            unit=unit,
            group=group,
            limits=limits,
            read_stalls=STALLS.read,
            other_protocol=self.address.other_protocol,
            find_fallback=partial(self._find_fallback, group),
        )

    def timed_source(self, group: str) -> RequestSource:
        """Return ``source``, but keep a few of its requests open after their timeout, to learn how long they take."""
        source = self.source(group)
        if self.timeout >= LONGEST_WAIT:
            return source
        patient = replace(self, shortest_timeout=LONGEST_WAIT, limits=NO_LIMITS)
        detail = f"{self.name}: the request did not complete within {self.timeout:g} s"
        timed_out = Response(fine=False, detail=detail, error="timed out")
        timer = SlowRequestTimer(self.send, patient.send, self.timeout, timed_out, self.clock)
        return replace(source, send=timer.send, late=timer.late)

    def send(self) -> Response:
        """Send one HTTP request to the Service. If the Service's address has no URL path, just open a connection."""
        started = self.clock.monotonic()
        try:
            response = self._exchange()
        except OSError as error:
            return Response(fine=False, detail=f"{self.name}: {error.strerror or error}", error=error_of(error))
        took = round((self.clock.monotonic() - started) * 1000, 1)
        if response is None:
            return Response(fine=True, detail=f"{self.name}: connected", took=took)
        request = self.name if self.caller else f"{self.name}: GET {self.address.path}"
        detail = f"{request} returned {response.status}"
        if response.status in SUCCESS:
            return Response(fine=True, detail=detail, took=took, status=response.status)
        return replace(Response.of_error_status(response.status, detail, took), is_from_mesh=_is_from_mesh(response))

    def _find_fallback(self, group: str) -> RequestSource | Reason:
        """If the server does not respond in HTTP, return a source of connections, or why a caller gets none."""
        protocol = self.address.other_protocol
        try:
            self._exchange()
        except OSError as error:
            cause = root_cause(error.__cause__ or error)
            is_garbled = isinstance(cause, BadStatusLine) and not isinstance(cause, RemoteDisconnected)
            # A mesh cuts the connections that it does not allow, so that alone shows nothing about the protocol.
            if self.address.path and (is_garbled or (protocol and error_of(error) == "cut")):
                return self._connections(group, protocol or UNKNOWN_PROTOCOL)
        return NO_REASON

    def _connections(self, group: str, protocol: str) -> RequestSource | Reason:
        if self.caller or self.address.blocking_server:
            gap = not_http(protocol)
            return replace(gap, text=f"{group}: {gap}", seen=gap.text)
        return replace(self, address=replace(self.address, path="", other_protocol=protocol)).source(group)

    def _exchange(self) -> HttpResponse | None:
        """Send the request and return the response. If there is no URL path, just connect and return None."""
        if not self.address.path:
            socket.create_connection((self.address.ip, self.address.port), self.timeout).close()
            return None
        with closing(HttpClient(self.address.url)) as client:
            headers = {"Connection": "close"}
            if not self.caller:  # a latency fault must not count these requests as a client's
                headers[OWN_PROBE] = "1"
            return client.request("GET", self.address.path, None, headers, timeout=self.timeout, limit=LIMIT)


def not_http(protocol: str) -> Reason:
    """Return why a workload that speaks another protocol gets no test requests."""
    return Reason(Code.NOT_HTTP, f"it speaks {protocol}, so it is measured through an HTTP caller or a journey")


def _is_from_mesh(response: HttpResponse) -> bool:
    """Return True if a mesh's proxy marked a gateway error as its own.

    Linkerd adds a header to such a response, but only for a meshed client. Envoy adds one to every response that it
    has only passed on, unless ``suppress_envoy_headers`` is set. Then all gateway errors seem to be its own.
    """
    headers = response.headers
    is_from_envoy = "envoy" in headers.get("server", "") and "x-envoy-upstream-service-time" not in headers
    return response.status in GATEWAY_ERRORS and (is_from_envoy or "l5d-proxy-error" in headers)


def reachable(address: ServiceAddress | Reason, cluster: Kubernetes) -> ServiceAddress | Reason:
    """Return an address from the cluster's API if it may get requests from this process, or else the reason why not.

    On any network but the cluster's own, the address may belong to an unrelated host. Trying it would prove nothing,
    because that host may respond too.
    """
    if isinstance(address, Reason) or ip_address(address.ip).is_loopback:
        return address
    if cluster.settings.is_simulated:
        return Reason(Code.NO_SERVICE, "the simulated cluster has no real containers to send requests to")
    if not cluster.settings.is_on_cluster_network:
        text = "test requests are sent only from inside the cluster, or with `cluster_network: true`"
        return Reason(Code.OUTSIDE_CLUSTER, text)
    return address


def find_traffic(
    cluster: Kubernetes | None,
    clock: Clock,
    affected: Sequence[Target],
    *,
    max_tolerance: timedelta | None = None,
) -> Iterator[RequestSource | Reason]:
    """Yield a ``RequestSource`` for each affected workload, or the reason why requests cannot be sent to it.

    The first item of ``affected`` must be the fault's target, whose workload is yielded first.
    """
    harmed = [*affected[:1], *filter(is_harmed, affected[1:])]
    workloads = {target.group: target for target in harmed if target.platform == "kubernetes" and workload_of(target)}
    if cluster and endpoints_of(affected[0]):
        return  # only a database's callers get requests
    if affected[0].platform != "kubernetes":
        yield Reason(Code.NO_SERVICE, "only workloads in Kubernetes get test requests")
        return
    if cluster is None or not workloads:
        yield Reason(Code.NO_SERVICE, f"the fault on {affected[0]} does not affect any Kubernetes workload")
        return

    for group, target in list(workloads.items())[:MOST_WORKLOADS]:
        pod = affected[0] if affected[0].kind == "pod" and affected[0].group == group else None
        workload, found = find_workload_address(cluster, target, pod)
        address = reachable(found, cluster)
        if isinstance(address, Reason):
            yield replace(address, text=f"{group}: {address}", seen=address.text)
        elif address.blocking_server and not address.path:
            text = f"no connections are opened, because {address.blocking_server} may block clients that do not log in"
            yield Reason(Code.NO_SERVICE, f"{group}: {text}")
        else:
            yield ServiceClient(address, clock, limits=limits_of_workload(workload, max_tolerance)).source(group)

    skipped = len(workloads) - MOST_WORKLOADS
    if skipped > 0:
        yield Reason(
            Code.TOO_MANY_WORKLOADS,
            f"the fault affects too many workloads: only the first {MOST_WORKLOADS} are measured ({skipped} skipped)",
        )
