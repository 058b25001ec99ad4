"""Evaluate NetworkPolicies: which peers they allow on a port, and whether those include a pod or another peer."""

import json
from collections.abc import Sequence
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Literal

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.label_selectors import Labels, compile_selector, selector_implies
from simian_army.core.util.values import Value, replace
from simian_army.faults.kubernetes.common.objects import items_at
from simian_army.faults.kubernetes.common.pods import policy_selects, policy_types

NAMESPACE_NAME = "kubernetes.io/metadata.name"

_ALL_PODS: Json = {"namespaceSelector": {}}
_ALL_IPV4 = {"ipBlock": {"cidr": "0.0.0.0/0"}}
_ALL_IPV6 = {"ipBlock": {"cidr": "::/0"}}
ALL_SOURCES: Sequence[Json] = (_ALL_PODS, _ALL_IPV4, _ALL_IPV6)
"""The peers that are allowed if no policy applies, or if a rule lists none."""


class Port(Value):
    """A TCP port of a pod, and the names by which a NetworkPolicy may refer to it."""

    number: int
    names: frozenset[str] = frozenset()


class Namespace(Value):
    """A namespace and its NetworkPolicies. ``labels`` includes ``NAMESPACE_NAME``."""

    name: str
    labels: Labels
    policies: Sequence[Json]

    def rules(self, direction: Literal["ingress", "egress"], port: Port) -> Rules:
        """Return the rules of all the policies that restrict this direction."""
        policies = [policy for policy in self.policies if direction.title() in policy_types(policy)]
        return Rules(self, policies, direction, port)


class Rules(Value):
    """The combined rules of some policies, for one direction and port. Without policies, all traffic is allowed."""

    namespace: Namespace
    policies: Sequence[Json]
    direction: Literal["ingress", "egress"]
    port: Port

    def __str__(self) -> str:
        """Name the policies, of which there must be at least one."""
        first, *others = (str(policy["metadata"]["name"]) for policy in self.policies)
        return f"NetworkPolicy {first}" + (f" (along with {', '.join(others)})" if others else "")

    def for_pod(self, labels: Labels) -> Rules:
        """Return the rules that apply to a pod with these labels."""
        return replace(self, policies=[policy for policy in self.policies if policy_selects(policy, labels)])

    def for_all_pods_of(self, policy: Json) -> Rules:
        """Return the rules that apply to every pod that one of the policies selects."""
        selector = _pod_selector(policy)
        wider = [other for other in self.policies if selector_implies(selector, _pod_selector(other))]
        return replace(self, policies=wider)

    def peers(self) -> list[Json]:
        """Return the allowed sources or destinations, as written in ``from`` or ``to``."""
        if not self.policies:
            return list(ALL_SOURCES)
        key = "from" if self.direction == "ingress" else "to"
        peers = list[Json]()
        for policy in self.policies:
            for rule in items_at(policy, ("spec", self.direction)):
                if _covers_port(rule, self.port):
                    peers += rule.get(key) or ALL_SOURCES
        return peers

    def is_open(self) -> bool:
        """Return whether all pods are allowed, and all addresses of at least one IP version."""
        return any(not self.missing([_ALL_PODS, addresses]) for addresses in (_ALL_IPV4, _ALL_IPV6))

    def has_ip_block(self) -> bool:
        """Return whether any peer is a range of addresses."""
        return any("ipBlock" in peer for peer in self.peers())

    def allows_pod(self, namespace: Namespace, labels: Labels) -> bool:
        """Return whether a pod is allowed. An ``ipBlock`` does not count, since some plugins never apply it to pods."""
        peers = [peer for peer in self.peers() if "ipBlock" not in peer and self._covers_namespace(peer, namespace)]
        return any(compile_selector(peer.get("podSelector") or {})(labels) for peer in peers)

    def missing(self, wanted: Sequence[Json]) -> list[Json]:
        """Return the peers in ``wanted`` that no single allowed peer includes, whichever pods may exist."""
        allowed = self.peers()
        return [peer for peer in wanted if not any(self._includes(wider, peer) for wider in allowed)]

    def _includes(self, wider: Json, peer: Json) -> bool:
        if "ipBlock" in wider and "ipBlock" in peer:
            return _includes_block(wider["ipBlock"], peer["ipBlock"])
        if "ipBlock" in wider or "ipBlock" in peer:
            return False
        if not selector_implies(peer.get("podSelector") or {}, wider.get("podSelector") or {}):
            return False

        namespaces = self._namespace_selector(peer)
        is_in_own_namespace = selector_implies(namespaces, self._namespace_selector({}))
        if is_in_own_namespace and self._covers_namespace(wider, self.namespace):
            return True
        return selector_implies(namespaces, self._namespace_selector(wider))

    def _covers_namespace(self, peer: Json, namespace: Namespace) -> bool:
        return compile_selector(self._namespace_selector(peer))(namespace.labels)

    def _namespace_selector(self, peer: Json) -> Json:
        """Return a peer's selector. An empty one matches all namespaces, and a missing one the policy's own."""
        selector: Json | None = peer.get("namespaceSelector")
        return {"matchLabels": {NAMESPACE_NAME: self.namespace.name}} if selector is None else selector


def format_peers(peers: Sequence[Json]) -> str:
    """Return distinct peers in a form that can be pasted into a policy."""
    return ", ".join(dict.fromkeys(json.dumps(peer) for peer in peers))


def _pod_selector(policy: Json) -> Json:
    return policy["spec"].get("podSelector") or {}


def _covers_port(rule: Json, port: Port) -> bool:
    entries = items_at(rule, ("ports",))
    return not entries or any(_matches_port(entry, port) for entry in entries)


def _matches_port(entry: Json, port: Port) -> bool:
    if entry.get("protocol", "TCP") != "TCP":
        return False
    first = entry.get("port")
    if isinstance(first, int):
        return first <= port.number <= int(entry.get("endPort") or first)
    return first is None or first in port.names


def _includes_block(wider: Json, block: Json) -> bool:
    network = ip_network(block["cidr"], strict=False)
    if not _is_within(network, wider["cidr"]):
        return False
    for cidr in wider.get("except") or ():
        excluded = ip_network(cidr, strict=False)
        is_excluded_by_both = any(_is_within(excluded, other) for other in block.get("except") or ())
        if excluded.overlaps(network) and not is_excluded_by_both:
            return False
    return True


def _is_within(network: IPv4Network | IPv6Network, cidr: str) -> bool:
    wider = ip_network(cidr, strict=False)
    return network.network_address in wider and network.broadcast_address in wider
