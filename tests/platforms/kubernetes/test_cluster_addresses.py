"""The in-cluster addresses to which a fault on an external host must never connect."""

from collections.abc import Mapping, Sequence
from typing import Any

from simian_army.platforms.kubernetes.objects.cluster_addresses import inside_addresses

Obj = dict[str, Any]


class Cluster:
    """A node, the API server, and the same two Services in three namespaces."""

    def listed(self, kind: str) -> Mapping[str, Obj]:
        assert kind == "node"
        addresses = [("Hostname", "node-a"), ("InternalIP", "192.0.2.7"), ("ExternalIP", "2001:db8::7")]
        status = {"addresses": [{"type": name, "address": address} for name, address in addresses]}
        return {"uid": {"spec": {"podCIDRs": ["10.1.4.0/24", "fd00:4::/64"]}, "status": status}}

    def list_namespace(self, kind: str, scope: str) -> Sequence[Obj]:
        place = {"default": 1, "simian-army": 2, "shop": 3}[scope]
        numbers = {"kubernetes": 1, "other": 2}
        if kind == "service":
            return [
                {"metadata": {"name": name}, "spec": {"clusterIPs": [f"10.96.{place}.{number}"]}}
                for name, number in numbers.items()
            ]
        return [
            {
                "metadata": {"labels": {"kubernetes.io/service-name": name}},
                "addressType": "IPv4",
                "endpoints": [{"addresses": [f"198.51.100.{10 * place + number}"]}],
            }
            for name, number in numbers.items()
        ]


def test_nodes_pods_the_api_server_and_our_own_services_are_inside() -> None:
    assert inside_addresses(Cluster(), {"simian-army"}, "https://203.0.113.9:6443") == [
        "10.1.4.0/24",
        "10.96.1.1/32",  # the Service of the API server
        "10.96.2.1/32",
        "10.96.2.2/32",
        "192.0.2.7/32",
        "198.51.100.11/32",  # the API server itself
        "198.51.100.21/32",
        "198.51.100.22/32",
        "203.0.113.9/32",  # the API server as we reach it
        "2001:db8::7/128",
        "fd00:4::/64",
    ]
