"""Determine where the sidecar of a test pod sends its requests."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.discovery import RequestPath, Source
from simian_army.core.model.resilience.masking import PAYLOADS
from simian_army.core.model.resilience.routes import GET, MAX_BODY_BYTES, MAX_ROUTES, PATH, REQUESTS, HttpRequest
from simian_army.core.util.errors import Refused
from simian_army.core.util.manual_pages import manual_page
from simian_army.core.util.text import maybe_quoted, quoted
from simian_army.core.util.values import Value
from simian_army.features.resilience.planning.languages import Language, infer_language
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.plan import Endpoint, candidate_paths
from simian_army.features.resilience.replicas.kubernetes.secret_headers import SecretHeader, find_secret_headers
from simian_army.features.resilience.replicas.kubernetes.workload import Workload
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_states import containers_of
from simian_army.platforms.kubernetes.service_address import REQUEST, annotated_path, is_path, ranked_services
from simian_army.platforms.kubernetes.workloads.workload_facts import is_for_clients

PROBES = ("readinessProbe", "livenessProbe", "startupProbe")
HEADER = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]{1,100}: [ -~]{0,8000}")
_OTHER_PROTOCOLS = ("grpc", "h2c", "http2", "kubernetes.io/h2c", "redis", "mysql", "postgres", "mongo")


class RequestTarget(Value):
    """A workload's endpoint, with what the sidecar needs to know to send requests to it.

    ``headers`` are the user's. They override the ``probe_headers``, which are keyed by the path of their probe. The
    sidecar itself adds the ``secret_headers``.
    """

    endpoint: Endpoint
    host: str
    headers: Mapping[str, str] = {}
    tls: bool = False
    probe_headers: Mapping[str, Mapping[str, str]] = {}
    secret_headers: Sequence[SecretHeader] = ()


def find_target(workload: Workload, services: Iterable[Json], options: TestOptions) -> RequestTarget:
    """Return the target port of the workload's Service, or the port in the ``options``, and the paths to request.

    An ``attended`` test also uses the probes on that port: their Host header, and their paths if none was given.

    Raises:
        Refused: no Service selects the pods, or the port, a path or a header is invalid.
    """
    selecting = ranked_services(services, at(workload.template, "metadata.labels") or {}, workload.obj)
    ports = [(each, port) for each in selecting for port in tcp_ports(each)]
    if not ports:
        raise Refused(
            "the workload has no Service with a TCP port, so it cannot be tested in a cluster, where a queue worker "
            "would take real jobs; test a worker locally or in Compose with --job, as described in "
            f"{manual_page('guides/test-a-worker.md')}"
        )
    ports.sort(key=lambda pair: (_is_for_metrics(pair[1]), not _protocol(pair[1]).startswith("http")))
    service, port = ports[0]
    if wanted := options.port:
        named = (pair for pair in ports if wanted in (str(pair[1].get(key)) for key in ("port", "name", "targetPort")))
        service, port = next(named, (service, {"targetPort": int(wanted) if wanted.isdigit() else wanted}))
    number = port_number(workload.template, port.get("targetPort") or port["port"])
    if number is None:
        known = ", ".join(str(each["port"]) for _, each in ports)
        missing = maybe_quoted(str(port.get("targetPort")))
        raise Refused(f"the workload's pods have no port named {missing}; set --port to one of {known}")
    protocol = _protocol(port)
    probes = list(_http_probes(workload.template, number))
    is_http = protocol in ("http", "https") or bool(probes)
    paths = tuple(options.routes.names or _annotated_paths(workload, service))
    # A name is only a hint. A port that answers HTTP after all must not pass on connections alone.
    is_other = protocol.startswith(_OTHER_PROTOCOLS) and bool(paths or port.get("appProtocol"))
    usable = _usable(probes) if options.attended else {}
    searches = options.attended and not paths and (probes or not is_other)
    endpoint = Endpoint(
        port=number,
        paths=paths,
        requests=given_requests(options),
        source=Source("option", "--request") if options.routes.names else Source("annotation", REQUEST),
        candidates=candidate_paths(usable) if searches else (),
        protocol="other" if is_other and (paths or not probes) else "http" if is_http else "unknown",
        readiness_paths=tuple(probe.get("path", "/") for name, probe in probes if name == "readinessProbe"),
    )
    hosts = (headers["Host"] for headers in usable.values() if headers.get("Host"))
    return RequestTarget(
        endpoint,
        host=next(hosts, f"{at(service, 'metadata.name')}.{workload.namespace}.svc"),
        probe_headers={each.path: usable[each] for each in endpoint.candidates if each in usable},
        headers=options.header,
        secret_headers=find_secret_headers(workload.obj, options) if endpoint.possible_paths else (),
        tls=protocol == "https" or any(probe.get("scheme") == "HTTPS" for _, probe in probes),
    )


def given_requests(options: TestOptions) -> tuple[HttpRequest, ...]:
    """Return the requests of the given routes.

    Raises:
        Refused: a request is invalid, exceeds a limit, or is not a GET although no user has started the test.
    """
    names = options.routes.names
    if len(names) > MAX_ROUTES:
        raise Refused(f"{len(names)} request paths were given, and the limit is {MAX_ROUTES}; test the rest separately")
    try:
        requests = options.routes.requests
    except ValueError as error:
        raise Refused(f"the parameter {PAYLOADS} is not valid; use `simian test --request`") from error
    for name, request in zip(names, requests, strict=True):
        if not request.is_valid or request.name != name:
            raise Refused(f"the request path {quoted(request.name)} is not valid; use a path such as /products")
        if (request.method != GET or request.body) and not options.attended:
            raise Refused(f"a scheduled test sends only GET requests; to send {name}, use `simian test --request`")
    if (size := sum(len(each.body) for each in requests)) > MAX_BODY_BYTES:
        raise Refused(f"the request bodies total {size:,} bytes, and the limit is {MAX_BODY_BYTES:,}; use smaller ones")
    return requests


def used_ports(template: Json, endpoint: Endpoint) -> set[int]:
    """Return the ports on which the application is known to listen."""
    containers = containers_of(template)
    declared = [port.get("containerPort") for each in containers for port in items_at(each, "ports")]
    kinds = ("httpGet", "tcpSocket", "grpc")
    probed = [at(each, f"{probe}.{kind}.port") for each in containers for probe in PROBES for kind in kinds]
    return {port for port in (endpoint.port, *declared, *probed) if isinstance(port, int)}


def serving_language(template: Json, endpoint: Endpoint) -> Language:
    """Return the language of the container that serves the endpoint, if the manifest shows both."""
    containers = items_at(template, "spec.containers")
    for container in containers:
        ports = [each.get("containerPort") for each in items_at(container, "ports")]
        if endpoint.port in ports or len(containers) == 1:
            words = (*(container.get("command") or ()), *(container.get("args") or ()))
            variables = (str(each.get("name")) for each in items_at(container, "env"))
            return infer_language(map(str, words), variables)
    return ""


def tcp_ports(service: Json) -> list[Json]:
    """Return a Service's TCP ports."""
    return [port for port in items_at(service, "spec.ports") if port.get("protocol", "TCP") == "TCP"]


def port_number(template: Json, port: object) -> int | None:
    """Return the number of a port that a Service or probe refers to; None if no container has a port of that name."""
    if isinstance(port, int):
        return port
    declared = (each for container in containers_of(template) for each in items_at(container, "ports"))
    return next((int(each["containerPort"]) for each in declared if each.get("name") == port), None)


def _annotated_paths(workload: Workload, service: Json) -> Sequence[str]:
    first = annotated_path(workload.obj, service)
    more = workload.listed(REQUESTS)
    if first and not is_path(first):
        raise Refused(f"the annotation {REQUEST} must contain only a path, such as /products")
    paths = list(dict.fromkeys(filter(None, (first, *more))))
    if len(paths) > MAX_ROUTES or not all(map(is_path, more)):
        raise Refused(f"the annotation {REQUESTS} must list at most {MAX_ROUTES} paths, such as '/products, /cart'")
    return paths


def _is_for_metrics(port: Json) -> bool:
    return not is_for_clients(port) or "prometheus" in str(port.get("name"))


def _protocol(port: Json) -> str:
    return str(port.get("appProtocol") or port.get("name") or "").lower().partition("-")[0]


def _usable(probes: Iterable[tuple[str, Json]]) -> Mapping[RequestPath, Mapping[str, str]]:
    """Return the path and headers of each probe that the sidecar can repeat. Tenants write both."""
    usable: dict[RequestPath, Mapping[str, str]] = {}
    for name, probe in probes:
        path = "/" + str(probe.get("path", "")).removeprefix("/")
        headers = {str(each.get("name")).title(): str(each.get("value", "")) for each in items_at(probe, "httpHeaders")}
        lines = [f"{key}: {value}" for key, value in headers.items()]
        is_valid = PATH.fullmatch(path) and all(map(HEADER.fullmatch, lines)) and sum(map(len, lines)) <= 8000
        if is_valid and not probe.get("host"):
            usable.setdefault(RequestPath(path, Source("probe", name.replace("Probe", " probe"))), headers)
    return usable


def _http_probes(template: Json, number: int) -> Iterator[tuple[str, Json]]:
    for container in containers_of(template):
        for name in PROBES:
            if (request := at(container, f"{name}.httpGet")) and port_number(template, request.get("port")) == number:
                yield name, request
