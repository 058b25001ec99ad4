"""An embedded Kubernetes cluster for the demo and tests: a small API server on 127.0.0.1, plus controllers."""

from simian_army.embedded.kube.server import KubeServer

__all__ = ["KubeServer"]
