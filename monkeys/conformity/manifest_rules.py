"""Rules that check a workload's own manifest: replicas, probes and resources."""

from collections.abc import Mapping, Sequence
from typing import Any

from simian_army import Json, Target
from simian_army.core.model.kubernetes.data_loss import DATA_STORE, ERASED_VOLUMES, would_erase_data
from simian_army.core.model.kubernetes.fields import items_at
from simian_army.core.model.kubernetes.workload_facts import (
    API_EXTENSIONS,
    DECLARED_REPLICAS,
    DEFAULT_REQUESTS,
    SERVICES,
    ServedBy,
    autoscalers_of,
    extensions_of,
    services_of,
)
from simian_army.core.util.printed_commands import kubectl
from simian_army.monkeys.conformity.exemptions import PREFIX
from simian_army.monkeys.conformity.remedies import ROLLOUT, SCALING, change_pods, least_pods, more_pods
from simian_army.monkeys.conformity.rule import ALL_WORKLOADS, POD, REPLICATED, Problem, Rule

CONTAINERS = "spec.template.spec.containers"
POD_RESOURCES = "spec.template.spec.resources"
PROBE_KINDS = ("httpGet", "grpc", "exec")
"""The probes that a slow dependency can fail. A TCP probe still passes, because the kernel accepts the connection."""

COSMETIC_HEADERS = ("accept", "authorization", "cache-control", "connection", "cookie", "user-agent", "x-request-id")
"""The headers that do not choose what a probe checks. Any other might, such as ``Host`` or an application's own."""

# Kubernetes' defaults for a probe.
DEFAULT_PERIOD = 10  # seconds
DEFAULT_TIMEOUT = 1  # seconds
DEFAULT_FAILURE_THRESHOLD = 3

REQUIRED = frozenset({"cpu", "memory"})
PLACEHOLDERS = {"cpu": "CPU", "memory": "MEMORY"}
"""Placeholders for the CPU and memory requests in a suggested command. The user replaces them with real amounts."""


def check_replicas(target: Target) -> Problem | None:
    """Report a workload with a single pod (the severity is `info` if no Service routes to it)."""
    if least_pods(target) != 1:
        return None
    advice = more_pods(target, 2)
    severity = ""
    effect = "an outage"
    if services_of(target.facts) == []:  # None would mean that the Services are unknown
        severity = "info"
        effect = "an interruption (no Service routes traffic to the pod)"
    elif extensions := extensions_of(target.facts, API_EXTENSIONS):
        sources = " or ".join(dict.fromkeys(extension.source for extension in extensions))
        effect = f"an outage, during which Kubernetes API requests that need {sources} fail"

    if autoscalers_of(target.facts):
        detail = f"the autoscaler can scale down to one pod, and any fault would then cause {effect}; {advice.detail}"
        return Problem(detail, advice.remedy, severity=severity)
    remedy = advice.detail if target.facts.get(DATA_STORE) else f"{advice.detail} or more"
    if would_erase_data(target):
        effect += ", and erases the data in its emptyDir"
    return Problem(
        f"the workload has one pod, so any fault causes {effect}; {remedy}. If the workload cannot run multiple "
        f"replicas, exempt it from this rule with the annotation {PREFIX}replicas: 'REASON, until YYYY-MM-DD'",
        advice.remedy,
        ("spec.replicas",),
        severity,
    )


def check_fixed_replicas(target: Target) -> Problem | None:
    """Report a manifest whose `replicas` is below its autoscaler's minimum. This rule applies only to files."""
    declared = target.facts.get(DECLARED_REPLICAS)
    autoscaler = next(iter(autoscalers_of(target.facts) or ()), None)
    if autoscaler is None or not isinstance(declared, int) or declared >= autoscaler.least:
        return None
    return Problem(
        f"spec.replicas is {declared}, but {autoscaler.kind} {autoscaler.name} keeps at least {autoscaler.least} pods, "
        "so applying this manifest removes pods, whatever a disruption budget allows; remove spec.replicas (the "
        "first deployment without it may reset the count one last time)",
        parts=("spec.replicas",),
    )


def check_readiness(target: Target) -> Problem | None:
    """Report containers without a readiness probe (the severity is `info` if no Service routes by readiness).

    Init containers, including sidecars, are not checked.
    """
    services = services_of(target.facts)
    containers = _containers(target.facts)
    ports = {_name(container): _served_ports(container, services or ()) for container in containers}
    # Check the containers that receive traffic, or all of them if none is known to.
    serving = [container for container in containers if ports[_name(container)]] or containers
    unprobed = [container for container in serving if not container.get("readinessProbe")]
    if not unprobed:
        return None

    parts = _parts(target, unprobed, "readinessProbe")
    where = "these containers" if len(unprobed) > 1 else "this container"
    problem = f"no readiness probe on {_list_containers([_name(container) for container in unprobed])}"
    if services is not None and all(service.publishes_unready for service in services):  # None means unknown
        routing = "every Service publishes unready pods" if services else "no Service routes traffic to the pods"
        why = f"{routing}, so readiness affects only rollouts and drains"
        return Problem(f"{problem} ({why}); if startup is slow, set readinessProbe on {where}", "", parts, "info")

    detail = f"{problem}; set readinessProbe on {where}, so that a pod is ready only when it can serve requests"
    probes = []
    for container in unprobed:
        tcp_ports = [port for port, protocol in ports[_name(container)] if protocol == "TCP"]
        if not tcp_ports:  # a TCP probe on a UDP port would always fail, so leave the choice to the user
            return Problem(detail, kubectl("edit {} {} -n {}", target.kind, target.name, target.scope), parts)
        probes.append({"name": _name(container), "readinessProbe": {"tcpSocket": {"port": tcp_ports[0]}}})
    return change_pods(target, detail, {"containers": probes}, parts)


def check_liveness(target: Target) -> Problem | None:
    """Report a non-TCP liveness probe that runs the same check as the readiness probe and fails at least as quickly.

    Kubernetes recommends using the same endpoint with a higher ``failureThreshold``, so that a pod is taken out of
    service before it is restarted.
    """
    containers = [container for container in _containers(target.facts) if _restarts_too_soon(container)]
    if not containers:
        return None

    names = [_name(container) for container in containers]
    detail = (
        f"in {_list_containers(names)}, the liveness probe runs the same check as the readiness probe, and fails at "
        "least as quickly; set a higher failureThreshold on livenessProbe, so that a slow dependency takes pods out of "
        "service without restarting them"
    )
    patches = [
        {"name": _name(container), "livenessProbe": {"failureThreshold": _patient_threshold(container)}}
        for container in containers
    ]
    return change_pods(target, detail, {"containers": patches}, _parts(target, containers, "livenessProbe"))


def check_requests(target: Target) -> Problem | None:
    """Report containers that lack a CPU or memory request.

    A limit counts as a request, because the API server uses the limit if the request is missing. Pod-level resources
    and the defaults of a LimitRange count too.
    """
    containers = _containers(target.facts)
    missing = _missing_requests(target)
    if not missing:
        return None

    descriptions = [f"{name} ({' and '.join(resources)})" for name, resources in missing.items()]
    all_resources = sorted(set().union(*missing.values()))
    fields = " and ".join(f"resources.requests.{resource}" for resource in all_resources)
    doubt = " unless a LimitRange adds them" if target.facts.get(DEFAULT_REQUESTS, ()) is None else ""
    detail = (
        f"no resource requests for {_list_containers(descriptions)}{doubt}; set {fields}, "
        "so that nodes reserve capacity for the workload's pods"
    )
    parts = _parts(target, [container for container in containers if _name(container) in missing], "resources")
    if target.kind not in ("deployment", "rollout"):
        # Suggest no patch: other kinds delete the old pod first, and its replacement may not fit on any node.
        return Problem(detail, parts=parts)

    patches = []
    for name, resources in missing.items():
        requests = {resource: PLACEHOLDERS[resource] for resource in resources}
        patches.append({"name": name, "resources": {"requests": requests}})
    problem = change_pods(target, detail, {"containers": patches}, parts)
    has_readiness_probes = all(container.get("readinessProbe") for container in containers)
    if problem.remedy and not has_readiness_probes:
        return Problem(f"{problem.detail}, so add readiness probes first to avoid downtime", parts=parts)
    return problem


RULES = (
    Rule(
        "replicas",
        "warning",
        "The workload has a single pod, so it is down while that pod is replaced.",
        check_replicas,
        facts=(*SCALING, SERVICES, API_EXTENSIONS, ERASED_VOLUMES),
        kinds=REPLICATED,
        survives=POD,
    ),
    Rule(
        "fixed-replicas",
        "warning",
        "The manifest sets fewer replicas than its autoscaler's minimum, so applying it removes pods.",
        check_fixed_replicas,
        facts=(*SCALING, DECLARED_REPLICAS),
        kinds=REPLICATED,
    ),
    Rule(
        "readiness-probe",
        "error",
        "Without a readiness probe, pods count as ready as soon as they start.",
        check_readiness,
        facts=(CONTAINERS, SERVICES, *ROLLOUT),
        kinds=ALL_WORKLOADS,
    ),
    Rule(
        "liveness-probe",
        "warning",
        "The liveness probe runs the same check as the readiness probe, so all pods restart together when a "
        "dependency is slow.",
        check_liveness,
        facts=(CONTAINERS, *ROLLOUT),
        kinds=ALL_WORKLOADS,
    ),
    Rule(
        "resource-requests",
        "warning",
        "Nodes do not reserve capacity for a container that has no CPU or memory requests.",
        check_requests,
        facts=(CONTAINERS, POD_RESOURCES, DEFAULT_REQUESTS, *ROLLOUT),
        kinds=ALL_WORKLOADS,
    ),
)


def _served_ports(container: Mapping[str, Any], services: Sequence[ServedBy]) -> list[tuple[int | str, str]]:
    """Return the container's ports that receive traffic from Services, TCP ports first."""
    declared: set[tuple[int | str, str]] = set()
    for port in items_at(container, "ports"):
        protocol = port.get("protocol", "TCP")
        declared.update((name, protocol) for name in _names_of(port))

    served: set[tuple[int | str, str]] = set()
    for service in services:
        served.update(port for port in service.ports if port in declared)
    return sorted(served, key=lambda port: (port[1] != "TCP", str(port[0])))


def _missing_requests(target: Target) -> dict[str, list[str]]:
    """Return the containers that lack a required resource request, as in ``{"web": ["cpu", "memory"]}``."""
    reserved_for_pod = _reserved(target.facts.get(POD_RESOURCES))
    if isinstance(defaults := target.facts.get(DEFAULT_REQUESTS), list):
        reserved_for_pod.update(map(str, defaults))
    missing = {
        _name(container): REQUIRED - reserved_for_pod - _reserved(container.get("resources"))
        for container in _containers(target.facts)
    }
    return {name: sorted(resources) for name, resources in missing.items() if resources}


def _list_containers(names: Sequence[str]) -> str:
    """Format container names for a message, as in ``container web`` or ``containers web, proxy``."""
    noun = "containers" if len(names) > 1 else "container"
    return f"{noun} {', '.join(names)}"


def _names_of(port: Mapping[str, Any]) -> list[int | str]:
    """Return a port's number and name, omitting whichever is not set."""
    return [name for name in (port.get("containerPort"), port.get("name")) if isinstance(name, int | str)]


def _containers(facts: Json) -> list[Mapping[str, Any]]:
    containers = facts.get(CONTAINERS)
    if not isinstance(containers, list):
        return []
    return [container for container in containers if isinstance(container, Mapping)]


def _parts(target: Target, containers: Sequence[Mapping[str, Any]], field: str) -> tuple[str, ...]:
    """Return the manifest path of ``field`` in each container, such as ``spec.template.spec.containers[0].image``."""
    numbers = [number for number, container in enumerate(target.facts[CONTAINERS]) if container in containers]
    return tuple(f"{CONTAINERS}[{number}].{field}" for number in numbers)


def _restarts_too_soon(container: Mapping[str, Any]) -> bool:
    """Return True if the liveness probe runs the same check as the readiness probe, and fails at least as quickly."""
    liveness = container.get("livenessProbe")
    readiness = container.get("readinessProbe")
    if not isinstance(liveness, Mapping) or not isinstance(readiness, Mapping):
        return False

    port_numbers = {port.get("name"): port.get("containerPort") for port in items_at(container, "ports")}
    liveness_handler = _handler(liveness, port_numbers)
    readiness_handler = _handler(readiness, port_numbers)
    if not liveness_handler or liveness_handler != readiness_handler:
        return False

    if _seconds_to_fail(liveness) != _seconds_to_fail(readiness):
        return _seconds_to_fail(liveness) < _seconds_to_fail(readiness)
    # A longer timeout tolerates responses that fail the readiness probe.
    liveness_timeout = _number(liveness, "timeoutSeconds", DEFAULT_TIMEOUT)
    readiness_timeout = _number(readiness, "timeoutSeconds", DEFAULT_TIMEOUT)
    return liveness_timeout <= readiness_timeout


def _handler(probe: Mapping[str, Any], port_numbers: Mapping[Any, object]) -> Mapping[str, object]:
    """Return a probe's handler, such as its ``httpGet``, so that two probes can be compared.

    A named port is replaced with its number, which is looked up in ``port_numbers``. Cosmetic headers are omitted.
    """
    handler: dict[str, object] = {}
    for kind in PROBE_KINDS:
        action = probe.get(kind)
        if isinstance(action, Mapping) and isinstance(action.get("port"), str):
            port_name = action["port"]
            action = {**action, "port": port_numbers.get(port_name, port_name)}
        if isinstance(action, Mapping) and kind == "httpGet":
            action = {**action, "httpHeaders": _significant_headers(action)}
        if action:
            handler[kind] = action
    return handler


def _significant_headers(request: Json) -> set[tuple[str, str]]:
    headers = {(str(each.get("name")).lower(), str(each.get("value"))) for each in items_at(request, "httpHeaders")}
    return {(name, value) for name, value in headers if name not in COSMETIC_HEADERS}


def _seconds_to_fail(probe: Mapping[str, Any]) -> int:
    """Return how many seconds of consecutive failures it takes for a probe to reach its failureThreshold."""
    period = _number(probe, "periodSeconds", DEFAULT_PERIOD)
    return period * _number(probe, "failureThreshold", DEFAULT_FAILURE_THRESHOLD)


def _patient_threshold(container: Mapping[str, Any]) -> int:
    """Return a ``failureThreshold`` for the container's liveness probe.

    With this value, the liveness probe takes three times as long to fail as the readiness probe.
    """
    period = _number(container["livenessProbe"], "periodSeconds", DEFAULT_PERIOD)
    wanted_seconds = 3 * _seconds_to_fail(container["readinessProbe"])
    return -(-wanted_seconds // period)  # rounded up


def _number(probe: Mapping[str, Any], field: str, default: int) -> int:
    """Return a probe's numeric field, or the API server's default if the manifest omits the field."""
    value = probe.get(field)
    return value if isinstance(value, int) and value > 0 else default


def _name(container: Mapping[str, Any]) -> str:
    return str(container.get("name"))


def _reserved(resources: object) -> set[str]:
    """Return the resource names, such as ``cpu``, for which a ``resources`` block sets a request or a limit."""
    if not isinstance(resources, Mapping):
        return set()

    names: set[str] = set()
    for section in ("requests", "limits"):
        amounts = resources.get(section)
        if isinstance(amounts, Mapping):
            names.update(name for name, amount in amounts.items() if amount is not None)
    return names
