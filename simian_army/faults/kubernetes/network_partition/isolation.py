"""Build the NetworkPolicy that isolates a pod, and detect whether the cluster enforces it."""

import ipaddress
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from simian_army.core.model.entities import Evidence, Fault, Json
from simian_army.core.model.kubernetes.label_selectors import KEY, VALUE
from simian_army.core.plugins.ports.kubernetes import KubernetesCreatePort
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.pods import policy_selects, policy_types

DIRECTIONS = {"ingress": ("Ingress",), "egress": ("Egress",), "both": ("Ingress", "Egress")}
_PEER_FIELDS = {"Ingress": "from", "Egress": "to"}


class Isolation(Value):
    """The traffic that a partition blocks.

    - ``directions``: ``Ingress``, ``Egress`` or both.
    - ``peers``: block traffic to or from pods that have all of these labels.
    - ``cidrs``: block traffic to or from these networks.

    Without ``peers`` or ``cidrs``, all traffic in those directions is blocked.
    """

    directions: tuple[str, ...]
    peers: Mapping[str, str]
    cidrs: tuple[str, ...]

    @classmethod
    def from_params(cls, fault: Fault) -> Isolation:
        """Build an ``Isolation`` from the fault's ``direction``, ``peers`` and ``cidrs`` parameters.

        Raises:
            Refused: a parameter is invalid.
        """
        direction = fault.params.get("direction") or "both"
        peers = _peers(fault)
        cidrs = _cidrs(fault)
        if peers and cidrs:
            raise Refused(
                f"{fault.kind}: set `peers` or `cidrs`, not both. NetworkPolicy rules are additive, "
                "so the two settings would cancel each other out"
            )
        return cls(DIRECTIONS[direction], peers, cidrs)

    @property
    def is_partial(self) -> bool:
        """True if some traffic is still allowed."""
        return bool(self.peers or self.cidrs)

    def policy_spec(self, labels: Mapping[str, str]) -> dict[str, Any]:
        """Return the spec of a policy for the pods with these labels.

        NetworkPolicies have no deny rules, so the policy allows everything except the traffic to be blocked.
        """
        rules = {
            direction.lower(): [{_PEER_FIELDS[direction]: self._allowed_peers()}] if self.is_partial else []
            for direction in self.directions
        }
        return {"podSelector": {"matchLabels": dict(labels)}, "policyTypes": list(self.directions), **rules}

    def _allowed_peers(self) -> list[Json]:
        if self.peers:
            # Peers in a rule are ORed, so this allows every pod that lacks at least one of the labels.
            others = [{"key": key, "operator": "NotIn", "values": [value]} for key, value in self.peers.items()]
            return [{"namespaceSelector": {}, "podSelector": {"matchExpressions": [other]}} for other in others]
        networks = (("0.0.0.0/0", 4), ("::/0", 6))
        return [{"ipBlock": {"cidr": network, **_except(self.cidrs, version)}} for network, version in networks]


def _peers(fault: Fault) -> dict[str, str]:
    peers = fault.params.get("peers") or {}
    if not all(KEY.fullmatch(key) and VALUE.fullmatch(value) for key, value in peers.items()):
        raise Refused(
            f"{fault.kind}: `peers` must be a mapping of valid pod labels, such as {{app: cart}}; got {peers!r}"
        )
    return dict(peers)


def _cidrs(fault: Fault) -> tuple[str, ...]:
    cidrs = fault.params.get("cidrs") or ()
    try:
        networks = [ipaddress.ip_network(cidr) for cidr in cidrs]
    except ValueError as error:
        advice = "use a list of networks, such as [10.1.0.0/16]"
        raise Refused(f"{fault.kind}: `cidrs` is not valid ({error}); {advice}") from error
    if any(network.prefixlen == 0 for network in networks):
        raise Refused(
            f"{fault.kind}: `cidrs` must not include a /0 network (got {cidrs!r}); "
            "list narrower networks, or omit `cidrs` to block all traffic"
        )
    return tuple(map(str, networks))


def _except(cidrs: Sequence[str], version: int) -> dict[str, list[str]]:
    same_version = [cidr for cidr in cidrs if ipaddress.ip_network(cidr).version == version]
    return {"except": same_version} if same_version else {}


def policies_on(pod: Json, policies: Sequence[Json], isolation: Isolation) -> dict[str, list[str]]:
    """Find the existing NetworkPolicies that restrict a pod's traffic in a direction that ``isolation`` would block.

    The result maps each policy's name to those directions (``Ingress``, ``Egress``). A policy with an invalid selector
    is assumed to select the pod.
    """
    labels = pod["metadata"].get("labels") or {}
    directions = {
        str(policy["metadata"]["name"]): [each for each in isolation.directions if each in policy_types(policy)]
        for policy in policies
        if policy_selects(policy, labels)
    }
    return {name: shared for name, shared in directions.items() if shared}


KNOWN_ENFORCERS: Mapping[str, frozenset[str]] = {
    "kube-system": frozenset(
        {
            "calico-node",
            "canal",
            "cilium",
            "anetd",
            "antrea-agent",
            "kube-router",
            "weave-net",
            "azure-npm",
            "kube-ovn-cni",
        }
    ),
    "calico-system": frozenset({"calico-node"}),
    "openshift-ovn-kubernetes": frozenset({"ovnkube-node"}),
}
"""DaemonSets that enforce NetworkPolicies, by namespace."""


def observe_enforcement(port: KubernetesCreatePort, enforcer: str) -> Evidence:
    """Check whether a network plugin enforces NetworkPolicies, by looking for its DaemonSet.

    ``enforcer`` names the DaemonSet as ``NAMESPACE/NAME``. If ``enforcer`` is empty, look for the DaemonSets of
    well-known network plugins.

    The DaemonSet must be ready on all of its nodes, not just the target's node, because checking an individual
    DaemonSet pod would need more permissions. A DaemonSet that we are not allowed to read counts as missing.
    """
    namespace, _, name = enforcer.partition("/")
    wanted = {namespace: frozenset({name})} if enforcer else KNOWN_ENFORCERS
    rollouts = [(f"{found}/{daemons['metadata']['name']}", *_nodes(daemons)) for found, daemons in _find(port, wanted)]
    rollouts = [(daemon_set, ready, nodes) for daemon_set, ready, nodes in rollouts if nodes > 0]
    for daemon_set, ready, nodes in rollouts:
        if ready >= nodes:
            detail = f"NetworkPolicies are probably enforced, because {daemon_set} is ready on {ready} of {nodes} nodes"
            return Evidence(holds=True, detail=detail)
    if not rollouts:
        detail = (
            "could not detect a network plugin that enforces NetworkPolicies; set `enforcer` to your plugin's DaemonSet"
        )
        return Evidence(holds=False, detail=detail)
    states = ", ".join(f"{daemon_set} is ready on {ready} of {nodes} nodes" for daemon_set, ready, nodes in rollouts)
    return Evidence(
        holds=False, detail=f"the policy may not be enforced on the pod's node yet: {states}", under_way=True
    )


def _find(port: KubernetesCreatePort, wanted: Mapping[str, frozenset[str]]) -> Iterator[tuple[str, Json]]:
    for namespace, names in wanted.items():
        with suppress(PlatformError):
            daemon_sets = port.list_namespace("daemonset", namespace)
            yield from ((namespace, found) for found in daemon_sets if found["metadata"]["name"] in names)


def _nodes(daemon_set: Json) -> tuple[int, int]:
    """Return a DaemonSet's ready and desired pod counts (one pod per node)."""
    status = daemon_set.get("status") or {}
    return int(status.get("numberReady") or 0), int(status.get("desiredNumberScheduled") or 0)
