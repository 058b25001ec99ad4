"""Find out which EC2 instances are nodes of the fleet's Kubernetes cluster. Self-managed nodes need not have tags."""

from collections.abc import Callable, Iterator, Sequence

from simian_army.core.model.entities import ASKED, Evidence, Selector, Target
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value

PROVIDER_ID = "spec.providerID"
NODES = Selector("node", facts=(PROVIDER_ID,))


class ClusterNodes(Value):
    """``list_nodes`` returns the targets that ``NODES`` selects, or None if the fleet may not list them."""

    list_nodes: Callable[[], Sequence[Target] | None] = tuple

    def find(self, instances: Sequence[Target]) -> dict[str, str]:
        """Return the name of each instance's Node, keyed by instance ID.

        Raises:
            PlatformError: the Nodes could not be listed, for a reason other than a missing permission.
        """
        nodes = {_identifier(node): node.name for node in self.list_nodes() or ()}
        found = dict[str, str]()
        for instance in instances:
            short_host_name = str(instance.facts.get("host") or "").partition(".")[0]
            if node := nodes.get(instance.name) or nodes.get(short_host_name):
                found[instance.name] = node
        return found

    def check(self) -> Iterator[Evidence]:
        """Yield a result for `simian check` if the Nodes cannot be listed."""
        try:
            if self.list_nodes() is None:
                detail = "the fleet may not list Nodes, so an instance is recognised as a node only by its tags"
                yield Evidence(holds=True, detail=f"{detail}; grant `list` on nodes", facts={ASKED: True})
        except PlatformError as error:
            yield Evidence(holds=False, detail=f"faults on instances are denied until Nodes can be listed: {error}")


def _identifier(node: Target) -> str:
    """Return the instance ID in a Node's provider ID, or else its short name, which is an instance ID or a host name.

    Host names such as ``ip-10-0-1-7`` repeat across VPCs, so they count only without a provider ID from AWS.
    """
    provider_id = str(node.facts.get(PROVIDER_ID) or "")
    return provider_id.rpartition("/")[2] if provider_id.startswith("aws:") else node.name.partition(".")[0]
