"""Rules that check a workload's own manifest: replicas, probes and resources."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from simian_army import Json, Target
from simian_army.core.kubernetes.workload_facts import SERVICES, ServedBy, autoscalers_of, services_of
from simian_army.core.printed_commands import kubectl
from simian_army.monkeys.conformity.exemptions import PREFIX
from simian_army.monkeys.conformity.remedies import ROLLOUT, SCALING, change_pods, least_pods, more_pods
from simian_army.monkeys.conformity.rule import ALL_WORKLOADS, POD, Problem, Rule

CONTAINERS = "spec.template.spec.containers"
POD_RESOURCES = "spec.template.spec.resources"
PROBE_KINDS = ("httpGet", "tcpSocket", "grpc", "exec")
REQUIRED = frozenset({"cpu", "memory"})
PLACEHOLDERS = {"cpu": "CPU", "memory": "MEMORY"}
"""Placeholders for the CPU and memory requests in a suggested command. The user replaces them with real amounts."""


def check_replicas(target: Target) -> Problem | None:
    """Report a workload with a single pod. A workload with zero pods is assumed to be scaled down on purpose."""
    if least_pods(target) != 1:
        return None
    advice = more_pods(target, 2)
    if autoscalers_of(target.facts):
        return Problem(
            f"the autoscaler can scale down to one pod, and any fault would then cause an outage; {advice.detail}",
            advice.remedy,
        )
    return Problem(
        f"the workload has one pod, so any fault causes an outage; {advice.detail} or more. If the workload cannot "
        f"run multiple replicas, exempt it from this rule with the annotation {PREFIX}replicas: 'REASON, until "
        "YYYY-MM-DD'",
        advice.remedy,
        ("spec.replicas",),
    )


def check_readiness(target: Target) -> Problem | None:
    """Report containers without a readiness probe (the severity is `info` if no Service selects the pods).

    Init containers, including sidecars, are not checked.
    """
    services = services_of(target.facts)
    containers = _containers(target.facts)
    ports = {_name(container): _served_ports(container, services or ()) for container in containers}
    serving = [container for container in containers if ports[_name(container)]] or containers
    without = [container for container in serving if not container.get("readinessProbe")]
    if not without:
        return None
    parts = _parts(target, without, "readinessProbe")
    where = "these containers" if len(without) > 1 else "this container"
    found = f"no readiness probe on container{'s' * (len(without) > 1)} {', '.join(map(_name, without))}"
    if services == []:
        why = "no Service routes traffic to the pods, so readiness affects only rollouts and drains"
        return Problem(f"{found} ({why}); if startup is slow, set readinessProbe on {where}", "", parts, "info")
    probes = [
        {"name": _name(container), "readinessProbe": {"tcpSocket": {"port": port}}}
        for container in without
        for port, protocol in ports[_name(container)][:1]
        if protocol == "TCP"
    ]
    detail = f"{found}; set readinessProbe on {where}, so that a pod is ready only when it can serve requests"
    if len(probes) < len(without):  # no TCP port is known, and a TCP probe on a UDP port would always fail
        return Problem(detail, kubectl("edit {} {} -n {}", target.kind, target.name, target.scope), parts)
    return change_pods(target, detail, {"containers": probes}, parts)


def check_liveness(target: Target) -> Problem | None:
    """Report a liveness probe that runs the same check as the readiness probe and fails at least as quickly.

    Kubernetes recommends using the same endpoint with a higher ``failureThreshold``, so that a pod is taken out of
    service before it is restarted.
    """
    same = [container for container in _containers(target.facts) if _restarts_too_soon(container)]
    if not same:
        return None
    patient = [
        {"name": _name(container), "livenessProbe": {"failureThreshold": _patient_threshold(container)}}
        for container in same
    ]
    return change_pods(
        target,
        f"in container{'s' * (len(same) > 1)} {', '.join(map(_name, same))}, the liveness probe runs the same check "
        "as the readiness probe, and fails at least as quickly; set a higher failureThreshold on livenessProbe, so "
        "that a slow dependency takes pods out of service without restarting them",
        {"containers": patient},
        _parts(target, same, "livenessProbe"),
    )


def check_requests(target: Target) -> Problem | None:
    """Report containers that lack a CPU or memory request.

    A limit counts as a request, because the API server uses the limit if the request is missing. Pod-level resources
    count too.
    """
    shared = _reserved(target.facts.get(POD_RESOURCES))
    missing = {
        _name(container): REQUIRED - shared - _reserved(container.get("resources"))
        for container in _containers(target.facts)
    }
    problems = [f"{name} ({' and '.join(sorted(resources))})" for name, resources in missing.items() if resources]
    if not problems:
        return None
    write = " and ".join(f"resources.requests.{resource}" for resource in sorted(set().union(*missing.values())))
    requests = [
        {"name": name, "resources": {"requests": {resource: PLACEHOLDERS[resource] for resource in sorted(resources)}}}
        for name, resources in missing.items()
        if resources
    ]
    parts = _parts(target, [each for each in _containers(target.facts) if missing[_name(each)]], "resources")
    detail = (
        f"no resource requests for container{'s' * (len(problems) > 1)} {', '.join(problems)}; set {write}, "
        "so that nodes reserve capacity for the workload's pods"
    )
    if target.kind != "deployment":  # the old pod is deleted first, and its replacement may not fit on any node
        return Problem(detail, parts=parts)
    problem = change_pods(target, detail, {"containers": requests}, parts)
    if problem.remedy and not all(container.get("readinessProbe") for container in _containers(target.facts)):
        return Problem(f"{problem.detail}, so add readiness probes first to avoid downtime", parts=parts)
    return problem


RULES = (
    Rule(
        "replicas",
        "warning",
        "The workload has a single pod, so replacing that pod causes an outage.",
        check_replicas,
        facts=SCALING,
        survives=POD,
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
        facts=(CONTAINERS, POD_RESOURCES, *ROLLOUT),
        kinds=ALL_WORKLOADS,
    ),
)


def _served_ports(container: Mapping[str, Any], services: Sequence[ServedBy]) -> list[tuple[int | str, str]]:
    """Return the container's ports that receive traffic from Services, TCP ports first."""
    own = {(key, port.get("protocol", "TCP")) for port in _ports(container) for key in _names_of(port)}
    found = {port for service in services for port in service.ports if port in own}
    return sorted(found, key=lambda port: (port[1] != "TCP", str(port[0])))


def _ports(container: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    ports = container.get("ports")
    return [port for port in ports if isinstance(port, Mapping)] if isinstance(ports, list) else []


def _names_of(port: Mapping[str, Any]) -> list[int | str]:
    """Return a port's number and name, omitting whichever is not set."""
    return [name for name in (port.get("containerPort"), port.get("name")) if isinstance(name, int | str)]


def _containers(facts: Json) -> list[Mapping[str, Any]]:
    containers = facts.get(CONTAINERS)
    return (
        [container for container in containers if isinstance(container, Mapping)]
        if isinstance(containers, list)
        else []
    )


def _parts(target: Target, containers: Sequence[Mapping[str, Any]], field: str) -> tuple[str, ...]:
    """Return the manifest path of ``field`` in each container, such as ``spec.template.spec.containers[0].image``."""
    numbers = [number for number, each in enumerate(target.facts[CONTAINERS]) if each in containers]
    return tuple(f"{CONTAINERS}[{number}].{field}" for number in numbers)


def _restarts_too_soon(container: Mapping[str, Any]) -> bool:
    liveness = container.get("livenessProbe")
    readiness = container.get("readinessProbe")
    if not isinstance(liveness, Mapping) or not isinstance(readiness, Mapping):
        return False
    numbers = {port.get("name"): port.get("containerPort") for port in _ports(container)}
    questions = [_question(probe, numbers) for probe in (liveness, readiness)]
    if not questions[0] or questions[0] != questions[1]:
        return False
    if _seconds(liveness) == _seconds(readiness):  # a longer timeout tolerates responses that fail the readiness probe
        return _number(liveness, "timeoutSeconds", 1) <= _number(readiness, "timeoutSeconds", 1)
    return _seconds(liveness) < _seconds(readiness)


def _question(probe: Mapping[str, Any], numbers: Mapping[Any, object]) -> Mapping[str, object]:
    """Return a probe's handler, such as its ``httpGet``, so that two probes can be compared.

    A named port is replaced with its number, which is looked up in ``numbers``.
    """
    found: dict[str, object] = {}
    for kind in PROBE_KINDS:
        asked = probe.get(kind)
        if isinstance(asked, Mapping) and isinstance(asked.get("port"), str):
            asked = {**asked, "port": numbers.get(asked["port"], asked["port"])}
        if asked:
            found[kind] = asked
    return found


def _seconds(probe: Mapping[str, Any]) -> int:
    """Return how many seconds of consecutive failures it takes for a probe to reach its failureThreshold."""
    return _number(probe, "periodSeconds", 10) * _number(probe, "failureThreshold", 3)


def _patient_threshold(container: Mapping[str, Any]) -> int:
    """Return a ``failureThreshold`` for the container's liveness probe.

    With this value, the liveness probe takes three times as long to fail as the readiness probe.
    """
    period = _number(container["livenessProbe"], "periodSeconds", 10)
    return -(-3 * _seconds(container["readinessProbe"]) // period)


def _number(probe: Mapping[str, Any], field: str, default: int) -> int:
    """Return a probe's numeric field, or the API server's default if the manifest omits the field."""
    value = probe.get(field)
    return value if isinstance(value, int) and value > 0 else default


def _name(container: Mapping[str, Any]) -> str:
    return str(container.get("name"))


def _reserved(resources: object) -> set[str]:
    """Return the resource names, such as ``cpu``, for which a ``resources`` block sets a request or a limit."""
    parts = [resources.get(part) for part in ("requests", "limits")] if isinstance(resources, Mapping) else []
    return {name for part in parts if isinstance(part, Mapping) for name, amount in part.items() if amount is not None}
