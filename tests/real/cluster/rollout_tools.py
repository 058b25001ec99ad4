"""Run the real Argo Rollouts and Flagger controllers on a real control plane."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import yaml

from tests.real.cluster.policy import needs
from tools.cluster import build
from tools.cluster.mesh import defined
from tools.cluster.plane import Cluster
from tools.cluster.process import Part, free_port


@contextmanager
def argo_rollouts(cluster: Cluster) -> Iterator[None]:
    """Define its resources and run its controller. That would listen on every address, so it gets no valid ports."""
    with _controller(cluster, build.argo_rollouts, ["--leader-elect=false", "--metricsPort=-1", "--healthzPort=-1"]):
        yield


@contextmanager
def flagger(cluster: Cluster) -> Iterator[None]:
    """Define its resources and those of Istio that it writes, and run its controller, which asks no Prometheus itself."""
    everything = yaml.load_all(build.definitions().read_text(), yaml.CSafeLoader)
    istio = [one for one in everything if one and one["spec"]["names"]["kind"] in ("VirtualService", "DestinationRule")]
    options = [f"-port={free_port()}", "-control-loop-interval=1s", "-metrics-server=http://127.0.0.1:1"]
    with defined(cluster.admin, istio), _controller(cluster, build.flagger, options):
        yield


@contextmanager
def _controller(cluster: Cluster, built: Callable[[], Path], options: Sequence[str]) -> Iterator[None]:
    try:
        program = built()
    except build.CannotBuildError as error:
        needs(f"the controller cannot be built: {error}")
    definitions = filter(None, yaml.load_all(program.with_name("definitions.yaml").read_text(), yaml.CSafeLoader))
    with defined(cluster.admin, list(definitions)):
        command = [str(program), f"--kubeconfig={cluster.kubeconfig}", *options]
        part = Part(command, cluster.folder / f"{program.name}.log")
        try:
            yield
            part.check()
        finally:
            part.kill()
