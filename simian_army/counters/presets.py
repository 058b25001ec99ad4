"""The table of known request counters. The key ``counters.preset``, discovery and the reference are derived from it.

To add a source, follow the recipe in this folder's README.
"""

from collections.abc import Collection, Mapping

from simian_army.counters.request_sources import Preset
from simian_army.counters.waiting import PROXY_TIMEOUT

_TRAEFIK_NAMES = (
    "$namespace-$service-$port@kubernetes",
    "$namespace-$ingress-$service-$port@kubernetesingressnginx",  # since 3.6.4
    "$namespace-$service-http-$port@kubernetesgateway",  # from 3.3 to 3.7.5
    "httproute-.+-svc-$namespace-$service-[0-9]+@kubernetesgateway",  # since 3.7.6; it ends with the backend's index
)
"""A Service's name in each of Traefik's providers. During a migration, several of them serve it at the same time."""

_TRAEFIK_SERVICE = "|".join(_TRAEFIK_NAMES)

_GRPC_ERRORS = "1|2|4|12|13|14|15"
_GRPC_ERROR_NAMES = "CANCELLED|UNKNOWN|DEADLINE_EXCEEDED|UNIMPLEMENTED|INTERNAL|UNAVAILABLE|DATA_LOSS"
"""CANCELLED, and the gRPC statuses that point to the server rather than to the request."""

_ISTIO_SERVICE = 'destination_service_namespace="$namespace", destination_service_name="$service"'

_ISTIO_FAILURES = ('response_code=~"5..|0"', f'grpc_response_status=~"{_GRPC_ERRORS}"')
"""The code is 0 if the client disconnected before the response (the flag DC)."""

_COLLECTOR = ".*(collector|alloy).*"

_SCRAPED_DIRECTLY = f'k8s_namespace_name="", exported_namespace="", exported_job="", pod!~"{_COLLECTOR}"'
"""The scraper's ``namespace`` and ``pod`` are the application's own only if no collector relays its series."""

_PODS = "$group-([0-9a-f]{5,10}-)?[a-z0-9]{5}|$group-[0-9]+"
"""The names of a workload's pods, but not those of a workload with a longer name."""

_SERVER = (
    'k8s_namespace_name="$namespace", k8s_deployment_name="$group"',
    f'k8s_namespace_name="$namespace", k8s_pod_name=~"{_PODS}"',
    'exported_job="$namespace/$group"',
    f'job="$namespace/$group", pod=~"|{_COLLECTOR}"',  # a PodMonitor's job has the same form, whatever it selects
    f'namespace="$namespace", pod=~"{_PODS}", {_SCRAPED_DIRECTLY}',
    f'namespace="$namespace", service="$service", pod="", {_SCRAPED_DIRECTLY}',
)
"""The ways in which an application's own series name its workload."""

_HEALTH_ROUTES = "(.*/)?(actuator|healthz?|health.?check|readyz?|readiness|livez?|liveness|metrics)(/.*)?"
"""Users do not request these routes, and a pod that starts or stops fails them on purpose."""

_NO_HEALTH_CALLS = 'rpc_service!="grpc.health.v1.Health", rpc_method!~"grpc.health.v1.Health/.*"'


def _called_host(label: str) -> tuple[str, ...]:
    """Return the ways in which a client's series name a Service. A short host name needs the caller's namespace."""
    return (
        f'{label}=~"$service[.]$namespace([.]svc([.].*)?)?"',
        f'{label}="$service", k8s_namespace_name="$namespace"',
        f'{label}="$service", k8s_namespace_name="", exported_namespace="$namespace"',
        f'{label}="$service", namespace="$namespace", {_SCRAPED_DIRECTLY}',
    )


# If the scraper attaches its own `namespace` or `service` label, it renames the proxy's to `exported_...`.
_TABLE = (
    Preset(
        name="traefik",
        counted_by="proxy",
        metric="traefik_service_requests_total",
        # IngressRoutes are not covered, because their services are named after a hash of the route.
        # `shop/api-v2` and `shop-api/v2` get the same name if they use the same port.
        services=(f'service=~"{_TRAEFIK_SERVICE}"', f'exported_service=~"{_TRAEFIK_SERVICE}"'),
        # A gRPC call's code is its gRPC status: DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE and DATA_LOSS are errors.
        failures=('code=~"5..|499|4|13|14|15"',),
        # Traefik reads that status from a header, and counts 2 (UNKNOWN) without one. That could be a success whose
        # status is in a trailer, or Traefik's own 502.
        ambiguous='code="2"',
        unrouted='traefik_entrypoint_requests_total{code=~"404|503"}',
        run_with="Traefik 3.7",
    ),
    Preset(
        name="ingress-nginx",
        counted_by="proxy",
        metric="nginx_ingress_controller_requests",
        services=(
            'exported_namespace="$namespace", exported_service="$service"',
            'exported_namespace="$namespace", exported_service="", service="$service"',
            'exported_namespace="", exported_service="", namespace="$namespace", service="$service"',
        ),
        # With --report-status-classes, 499 becomes `4xx`, so abandoned requests are not counted as errors.
        failures=('status=~"5..|499"',),
        proxy_timeout=3 * PROXY_TIMEOUT,  # by default, it tries a request three times
    ),
    Preset(
        name="haproxy",
        counted_by="proxy",
        # The counters for each server miss the requests that reached no server.
        metric="haproxy_backend_http_responses_total",
        # A standalone backend also has its Ingress's name.
        services=('proxy=~"${namespace}_([a-z0-9.-]+_)?svc_${service}_$port"',),
        failures=('code="5xx"',),
        run_with="HAProxy 2.6",
    ),
    Preset(
        name="envoy-gateway",
        counted_by="proxy",
        metric="envoy_cluster_upstream_rq",
        # With `mergeBackends`, a cluster is named after its Service instead of a route's rule.
        services=('envoy_cluster_name=~"$route(/backend/0)?|service/$namespace/$service/$port(/.+)?"',),
        failures=('envoy_response_code=~"5.."',),
        misses_outages=True,  # a route without endpoints returns 503 itself, which no cluster counts
    ),
    Preset(
        name="istio",
        counted_by="client",
        metric="istio_requests_total",
        only='reporter="source"',
        services=(_ISTIO_SERVICE,),
        failures=_ISTIO_FAILURES,
    ),
    Preset(
        # A sidecar or a gateway may count the same request, so the two sources are never added up.
        name="istio-waypoint",
        counted_by="proxy",
        metric="istio_requests_total",
        only='reporter="waypoint"',
        services=(_ISTIO_SERVICE,),
        failures=_ISTIO_FAILURES,
    ),
    Preset(
        name="linkerd",
        counted_by="client",
        # A request that never gets a response is not counted, and can show only as vanished traffic.
        metric="response_total",
        only='direction="outbound"',
        services=('dst_namespace="$namespace", dst_service="$service"',),
        failures=('classification="failure"',),
    ),
    Preset(
        name="opentelemetry-http-client",
        counted_by="client",
        metric="http_client_request_duration_seconds_count",
        services=_called_host("server_address"),
        # A refusal or a timeout has no status. `error_type` alone would include 4xx, which is not an outage.
        failures=('http_response_status_code=~"5..|"', 'http_response_status_code=~"2..", error_type!=""'),
        run_with="Python SDK 1.46, Java agent 2.34",
    ),
    Preset(
        name="opentelemetry-http-client-old",
        counted_by="client",
        metric="http_client_duration_milliseconds_count",
        services=_called_host("net_peer_name"),
        failures=('http_status_code=~"5..|"',),
        misses_outages=True,  # the conventions have no label for a refusal, so a library may not count it at all
        run_with="Python SDK 1.46",
    ),
    Preset(
        name="opentelemetry-grpc-client",
        counted_by="client",
        metric="rpc_client_call_duration_seconds_count",
        services=_called_host("server_address"),
        failures=(f'rpc_response_status_code=~"{_GRPC_ERROR_NAMES}|"',),
        run_with="Java agent 2.34",
    ),
    Preset(
        name="opentelemetry-grpc-client-old",
        counted_by="client",
        metric="rpc_client_duration_milliseconds_count",
        only='rpc_system="grpc"',
        services=_called_host("server_address"),
        failures=(f'rpc_grpc_status_code=~"{_GRPC_ERRORS}|"',),
        run_with="Java agent 2.34",
    ),
    Preset(
        name="opentelemetry-http-server",
        counted_by="server",
        metric="http_server_request_duration_seconds_count",
        only=f'http_route!~"{_HEALTH_ROUTES}"',
        services=_SERVER,
        failures=('http_response_status_code=~"5.."',),
        run_with="Python SDK 1.46, Java agent 2.34",
    ),
    Preset(
        name="opentelemetry-http-server-old",
        counted_by="server",
        metric="http_server_duration_milliseconds_count",
        only=f'http_route!~"{_HEALTH_ROUTES}", http_target!~"{_HEALTH_ROUTES}"',
        services=_SERVER,
        failures=('http_status_code=~"5.."',),
        run_with="Python SDK 1.46",
    ),
    Preset(
        name="opentelemetry-grpc-server",
        counted_by="server",
        metric="rpc_server_call_duration_seconds_count",
        only=_NO_HEALTH_CALLS,
        services=_SERVER,
        failures=(f'rpc_response_status_code=~"{_GRPC_ERROR_NAMES}"',),
        run_with="Java agent 2.34",
    ),
    Preset(
        name="opentelemetry-grpc-server-old",
        counted_by="server",
        metric="rpc_server_duration_milliseconds_count",
        only=_NO_HEALTH_CALLS,
        services=_SERVER,
        failures=(f'rpc_grpc_status_code=~"{_GRPC_ERRORS}"',),
        run_with="Java agent 2.34",
    ),
    Preset(
        name="spring-client",
        counted_by="client",
        metric="http_client_requests_seconds_count",
        services=_called_host("client_name"),
        failures=('status=~"5..|IO_ERROR|CLIENT_ERROR"',),  # the last two mean that no response arrived
        run_with="Spring Boot 4.2",
    ),
    Preset(
        name="spring-server",
        counted_by="server",
        metric="http_server_requests_seconds_count",
        only=f'uri!~"{_HEALTH_ROUTES}"',
        services=_SERVER,
        failures=('status=~"5.."',),
        run_with="Spring Boot 4.2",
    ),
)

PRESETS: Mapping[str, Preset] = {preset.name: preset for preset in _TABLE}

FAMILIES = ("istio", "opentelemetry", "spring")
"""Each of these names stands for all the sources whose names begin with it."""


def select_presets(names: Collection[str]) -> list[Preset]:
    """Return the presets that these names of sources or families stand for."""
    families = tuple(f"{name}-" for name in names if name in FAMILIES)
    return [preset for preset in _TABLE if preset.name in names or preset.name.startswith(families)]
