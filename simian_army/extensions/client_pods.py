"""Find the pods behind the source addresses that a proxy pod or an injector has seen."""

from collections.abc import Collection, Iterator

from simian_army.core.model.entities import Selector, Target
from simian_army.core.plugins.protocols import Platform
from simian_army.engine.callers import find_live_pods

MAX_LOOKUPS = 20
"""The most new addresses to look up in one sample, since each takes a request to the API server."""

_OUR_LABEL = ("app.kubernetes.io/name", "simian-army")
_FIRST_ADDRESS = "status.podIP"
_ALL_ADDRESSES = "status.podIPs"
_POD_NETWORK = ("spec.hostNetwork", "false")
"""A pod on the host network has its node's address, which is also the source of all masqueraded connections."""


def find_pods(platform: Platform, addresses: Collection[str], namespace: str) -> dict[str, Target]:
    """Return the running or starting pod that has each IP address, if there is one in a managed namespace.

    The API server can select pods only by their first address, so finding a dual-stack pod by its second means reading
    all pods. To do that only for addresses of the second family, this checks the pods in the fault's ``namespace``.
    """
    pods = dict[str, Target]()
    for address in addresses:
        selector = Selector("pod", fields=((_FIRST_ADDRESS, address), _POD_NETWORK))
        if pod := next(find_live_pods(platform, selector), None):
            pods[address] = pod

    missing = set(addresses) - pods.keys()
    if missing and _may_include_second_address(platform, missing, namespace):
        pods |= {address: pod for address, pod in _all_addresses(platform) if address in missing}
    return pods


def is_ours(pod: Target) -> bool:
    """Return True for Simian Army's own pods, which are not callers."""
    label, value = _OUR_LABEL
    return bool(pod.facts.get("made")) or pod.labels.get(label) == value


def _may_include_second_address(platform: Platform, addresses: Collection[str], namespace: str) -> bool:
    pods = platform.find(Selector("pod", (namespace,), fields=(_POD_NETWORK,), facts=(_FIRST_ADDRESS,)))
    first_families = {_family(pod.facts.get(_FIRST_ADDRESS) or "") for pod in pods}
    return any(first_families != {_family(address)} for address in addresses)


def _all_addresses(platform: Platform) -> Iterator[tuple[str, Target]]:
    for pod in find_live_pods(platform, Selector("pod", fields=(_POD_NETWORK,), facts=(_ALL_ADDRESSES,))):
        for entry in pod.facts.get(_ALL_ADDRESSES) or ():
            yield entry["ip"], pod


def _family(address: str) -> str:
    return "IPv6" if ":" in address else "IPv4"
