"""`make cluster`: start a real control plane with a small shop, print what to try, and clean up on Ctrl-C."""

import argparse
import signal
import sys
import threading

from tools.cluster import world
from tools.cluster.build import CannotBuildError, say
from tools.cluster.fleet import SIMIAN, Fleet, FleetOptions, fleet
from tools.cluster.plane import Cluster

IN = {"simian-army/chaos": "enabled"}
OUT = {"simian-army/opt-out": "true"}
NEXT = """
A real Kubernetes runs: 4 nodes, and in the namespace shop
  web       5 pods, opted in                            can be targeted
  search    3 pods, opted in                            can be targeted
  cart      3 pods, opted in, the Deployment opted out  is spared: opt-out wins
  checkout  2 pods, opted in, 2 must stay (PDB)         is spared by the API server
  stock     2 pods, said nothing                        is spared: nobody asked for it

In another terminal:
  export KUBECONFIG={kubeconfig}
  kubectl get pods -n shop --watch
  {simian} check -c {config}
  {simian} plan --days 1 -c {config}
  {simian} once pods -c {config}
  {simian} run -c {config}            # one pod every 30 s; Ctrl-C ends it
  {simian} audit -c {config}

The API server's own record of what was asked of it: {audit}
Ctrl-C here stops the cluster and removes all its files.
"""


def shop(cluster: Cluster) -> Fleet:
    """Create the Deployments that NEXT mentions, and a fleet that may act on them."""
    cluster.namespace("shop")
    for name, replicas, labels, template_labels in (
        ("web", 5, {}, IN),
        ("search", 3, {}, IN),
        ("cart", 3, OUT, IN),
        ("checkout", 2, {}, IN),
        ("stock", 2, {}, {}),
    ):
        cluster.deployment("shop", name, replicas, labels, template_labels)
    cluster.settle("shop")
    budgets = "/apis/policy/v1/namespaces/shop/poddisruptionbudgets"
    cluster.admin.create(budgets, world.budget("checkout", "checkout", 2))
    return fleet(cluster, cluster.folder / "fleet", FleetOptions(namespaces="shop", schedule="every: 30s"))


def main() -> int:
    """Run until Ctrl-C or SIGTERM; 1 when it could not start."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    ended = threading.Event()
    try:
        with Cluster() as cluster:
            made = shop(cluster)
            for number in (signal.SIGINT, signal.SIGTERM):
                signal.signal(number, lambda *_: ended.set())
            names = {"kubeconfig": made.kubeconfig, "simian": SIMIAN, "config": made.config}
            print(NEXT.format(**names, audit=cluster.audit_log), flush=True)
            while not ended.wait(5):
                cluster.check()
            say("stopping ...")
    except CannotBuildError as error:
        say(f"cannot start a real cluster: {error}")
        return 1
    except KeyboardInterrupt:
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
