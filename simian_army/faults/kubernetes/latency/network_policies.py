"""Check that NetworkPolicies allow traffic from clients to the proxy pods, and from the proxy pods to the backends."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.kubernetes.label_selectors import Labels, compile_selector
from simian_army.core.model import Json
from simian_army.core.values import Value
from simian_army.faults.kubernetes.common.created_object import MANAGED
from simian_army.faults.kubernetes.common.objects import items_at
from simian_army.faults.kubernetes.common.pods import policy_selects, policy_types

PROXIES = ",".join(f"{key}={value}" for key, value in MANAGED.items())
"""The proxy pods' labels, formatted as a selector for use in messages."""

_PEERS = {"ingress": "from", "egress": "to"}


class Traffic(Value):
    """The destination of some network traffic: one ``port`` on the pods in ``namespace`` that have these ``labels``.

    ``port_names`` are the names by which a NetworkPolicy may refer to that port.
    """

    namespace: str
    labels: Labels
    port: int
    port_names: frozenset[str] = frozenset()


def policy_problems(policies: Sequence[Json], traffic: Traffic) -> Iterator[str]:
    """Yield a message, with a fix, for each problem that NetworkPolicies would cause for the latency fault.

    The fault routes ``traffic`` through proxy pods. A policy may block these pods, or clients may be able to bypass a
    policy through them. ``policies`` are all NetworkPolicies in the traffic's namespace.

    Only the name of that namespace is known here, so a ``namespaceSelector`` is matched against
    ``kubernetes.io/metadata.name`` and no other label.
    """
    ingress = [policy for policy in policies if "Ingress" in policy_types(policy)]
    egress = [policy for policy in policies if "Egress" in policy_types(policy)]
    for_proxies = [
        policy for policy in policies if policy_selects(policy, MANAGED) and not policy_selects(policy, traffic.labels)
    ]

    on_pods = [policy for policy in ingress if policy_selects(policy, traffic.labels)]
    only_on_pods = [policy for policy in on_pods if not policy_selects(policy, MANAGED)]
    if only_on_pods and not any(policy in ingress for policy in for_proxies):
        yield (
            f"{_names(only_on_pods)} restricts access to the Service's pods, but clients could bypass it through the "
            f"proxy pods: add a NetworkPolicy with the same ingress rules for pods labelled {PROXIES}"
        )
    if on_pods and not any(_admits(policy, "ingress", MANAGED, traffic) for policy in on_pods):
        why = _why(on_pods, "ingress", traffic)
        yield (
            f"{_names(on_pods)} blocks traffic from the proxy pods to the Service's pods{why}: allow ingress from "
            f"pods labelled {PROXIES}"
        )

    on_proxies = [policy for policy in egress if policy_selects(policy, MANAGED)]
    if on_proxies and not any(_admits(policy, "egress", traffic.labels, traffic) for policy in on_proxies):
        why = _why(on_proxies, "egress", traffic)
        yield (
            f"{_names(on_proxies)} prevents proxy pods from connecting to the pods behind the Service{why}: allow "
            f"this egress traffic for pods labelled {PROXIES}"
        )
    # The proxy pods send their probes through the Service, which routes back to them during the fault.
    for direction, limiting in (
        ("ingress", [p for p in ingress if policy_selects(p, MANAGED)]),
        ("egress", on_proxies),
    ):
        if limiting and not any(_admits(policy, direction, MANAGED, traffic) for policy in limiting):
            yield (
                f"{_names(limiting)} prevents proxy pods from connecting to each "
                f"other{_why(limiting, direction, traffic)}, so they cannot measure the fault's effect: allow "
                f"{direction} traffic between pods labelled {PROXIES}"
            )
    on_clients = [policy for policy in egress if policy not in for_proxies]
    cut_off = [
        policy
        for policy in on_clients
        if _admits(policy, "egress", traffic.labels, traffic) and not _admits(policy, "egress", MANAGED, traffic)
    ]
    if cut_off:
        yield (
            f"{_names(cut_off)} allows egress to the Service's pods, but not to the proxy pods: "
            f"also allow egress to pods labelled {PROXIES}"
        )


def outside_policy_problems(policies: Sequence[Json], namespace: str, port: int) -> Iterator[str]:
    """Describe the NetworkPolicies that would stop clients from reaching an external host via the proxy pods."""
    traffic = Traffic(namespace, {}, port)
    on_proxies = [
        policy for policy in policies if "Ingress" in policy_types(policy) and policy_selects(policy, MANAGED)
    ]
    if on_proxies and not any(_admits(policy, "ingress", {}, traffic) for policy in on_proxies):
        yield (
            f"{_names(on_proxies)} prevents clients from connecting to the proxy pods: "
            f"allow ingress from all pods to pods labelled {PROXIES}"
        )

    egress = [policy for policy in policies if "Egress" in policy_types(policy)]
    admitting = [policy for policy in egress if _admits(policy, "egress", MANAGED, traffic)]
    cut_off = [policy for policy in egress if policy not in admitting and _has_addresses(policy, "egress", traffic)]
    if cut_off and not any(policy_selects(policy, {}) for policy in admitting):
        yield (
            f"{_names(cut_off)} allows egress from clients to the external host, but not to the proxy pods: add an "
            f"egress rule for pods labelled {PROXIES}"
        )


def _why(policies: Sequence[Json], direction: str, traffic: Traffic) -> str:
    """Return a hint that some network plugins do not apply ``ipBlock`` rules to pods.

    Return an empty string if none of the policies has an ``ipBlock`` rule for this traffic.
    """
    is_by_address = any(_has_addresses(policy, direction, traffic) for policy in policies)
    return " (some network plugins, such as Cilium, never apply ipBlock rules to pods)" if is_by_address else ""


def _has_addresses(policy: Json, direction: str, traffic: Traffic) -> bool:
    """Return whether a policy has an ``ipBlock`` rule for this traffic's port in the given direction."""
    return any(
        _has_port(items_at(rule, ("ports",)), traffic)
        and any("ipBlock" in entry for entry in items_at(rule, (_PEERS[direction],)))
        for rule in items_at(policy, ("spec", direction))
    )


def _names(policies: Sequence[Json]) -> str:
    first, *others = (str(policy["metadata"]["name"]) for policy in policies)
    return f"NetworkPolicy {first}" + (f" (along with {', '.join(others)})" if others else "")


def _matches(selector: Mapping[str, object] | None, labels: Labels) -> bool:
    """Return whether a selector matches. A missing selector matches everything; an invalid one matches nothing."""
    try:
        return compile_selector(selector or {})(labels)
    except ValueError:
        return False


def _admits(policy: Json, direction: str, peer: Labels, traffic: Traffic) -> bool:
    """Return whether a NetworkPolicy allows ``traffic`` to or from a peer pod in the same namespace.

    ``direction`` is ``ingress`` or ``egress``, and ``peer`` holds the pod's labels.
    """
    peers = _PEERS[direction]
    return any(
        _has_port(items_at(rule, ("ports",)), traffic)
        and (not rule.get(peers) or any(_is_peer(entry, peer, traffic.namespace) for entry in items_at(rule, (peers,))))
        for rule in items_at(policy, ("spec", direction))
    )


def _is_peer(entry: Json, labels: Labels, namespace: str) -> bool:
    if "ipBlock" in entry:  # whether that covers pods depends on the network plugin
        return False
    same_namespace = {"kubernetes.io/metadata.name": namespace}
    return _matches(entry.get("namespaceSelector"), same_namespace) and _matches(entry.get("podSelector"), labels)


def _has_port(ports: Sequence[Json], traffic: Traffic) -> bool:
    return not ports or any(
        entry.get("protocol", "TCP") == "TCP" and _is_port(entry.get("port"), entry.get("endPort"), traffic)
        for entry in ports
    )


def _is_port(port: object, end: object, traffic: Traffic) -> bool:
    if isinstance(port, int):
        return port <= traffic.port <= (end if isinstance(end, int) else port)
    return port is None or port in traffic.port_names
