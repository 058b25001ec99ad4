"""Cluster DNS for a real node, which also resolves a host outside the cluster."""

from tools.cluster import access, build
from tools.cluster.node import PORT, Node
from tools.cluster.node_init import ADDRESS

HOST = "db.example.com"
HOST_ADDRESS = "192.0.2.10"
"""An address in the node's own network namespace that is not a node address, so it counts as outside the cluster."""
TTL = 10
"""Seconds for which clients may use a cached CoreDNS response."""

COREFILE = """\
. {{
    bind {address}
    errors
    hosts {folder}/hosts {{
        fallthrough
    }}
    kubernetes cluster.local {{
        kubeconfig {folder}/coredns.kubeconfig
        ttl {ttl}
    }}
    cache {ttl}
}}
"""


def serve_names(node: Node) -> None:
    """Start CoreDNS for all pods that start from now on, and add the outside host's address."""
    node.run("ip", "address", "add", f"{HOST_ADDRESS}/32", "dev", "node0")
    (node.folder / "hosts").write_text(f"{HOST_ADDRESS} {HOST}\n")
    (node.folder / "Corefile").write_text(COREFILE.format(address=ADDRESS, folder=node.folder, ttl=TTL))
    server = f"https://{ADDRESS}:{PORT}"
    token = node.tokens["admin"]
    access.kubeconfig(node.folder / "coredns.kubeconfig", server, node.ca, token)
    node._run("coredns", [str(build.coredns()), "-conf", f"{node.folder}/Corefile"])
    node.run("sh", "-c", f"echo nameserver {ADDRESS} > /etc/resolv.conf")
