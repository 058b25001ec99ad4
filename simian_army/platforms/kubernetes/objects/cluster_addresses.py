"""List the cluster's internal addresses.

A fault that proxies traffic to an external host uses this list to avoid forwarding traffic back into the cluster.
"""

import socket
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import IPv4Network, IPv6Network, collapse_addresses, ip_network
from typing import Any, Protocol

from simian_army.core.util.text import split_url
from simian_army.platforms.kubernetes.objects.facts import at

type Obj = dict[str, Any]


class ObjectReader(Protocol):
    """The listing methods that this module needs from the ``Kubernetes`` platform class."""

    def listed(self, kind: str) -> Mapping[str, Obj]:
        """Return all objects of a cluster-scoped kind, keyed by UID."""
        ...

    def list_namespace(self, kind: str, scope: str) -> Sequence[Obj]:
        """Return all objects of a kind in one namespace."""
        ...


def inside_addresses(lists: ObjectReader, own_namespaces: Iterable[str], server: str) -> list[str]:
    """Return the CIDRs that cover the cluster's nodes, pods and API server, and Simian Army's own Services.

    ``server`` is the URL at which we reach the API server. It is needed because no cluster object holds the server's
    public address.
    """
    found = [*_of_server(server), *(address for node in lists.listed("node").values() for address in _of_node(node))]
    for namespace in {"default", *own_namespaces}:
        for service in lists.list_namespace("service", namespace):
            if namespace in own_namespaces or service["metadata"]["name"] == "kubernetes":  # the API server
                found += _of_service(service)
        for entry in lists.list_namespace("endpointslice", namespace):
            if namespace in own_namespaces or _service_of(entry) == "kubernetes":
                found += _of_slice(entry)
    networks = [ip_network(address, strict=False) for address in found]
    version4 = collapse_addresses(network for network in networks if isinstance(network, IPv4Network))
    version6 = collapse_addresses(network for network in networks if isinstance(network, IPv6Network))
    return [*map(str, version4), *map(str, version6)]


def _of_server(url: str) -> list[str]:
    with suppress(OSError):  # behind an HTTP proxy, only the proxy may be able to resolve the name
        return [str(entry[4][0]) for entry in socket.getaddrinfo(split_url(url).hostname, None)]
    return []


def _of_node(node: Obj) -> Iterator[str]:
    """Yield a node's addresses and its pod CIDRs, if it has any."""
    addresses = at(node, "status.addresses") or ()
    yield from (entry["address"] for entry in addresses if entry["type"] in ("InternalIP", "ExternalIP"))
    yield from at(node, "spec.podCIDRs") or ()


def _of_service(service: Obj) -> list[str]:
    return [address for address in at(service, "spec.clusterIPs") or () if address != "None"]


def _of_slice(entry: Obj) -> list[str]:
    if entry["addressType"] == "FQDN":
        return []
    return [address for endpoint in entry.get("endpoints") or () for address in endpoint["addresses"]]


def _service_of(entry: Obj) -> str:
    return str((entry["metadata"].get("labels") or {}).get("kubernetes.io/service-name"))
