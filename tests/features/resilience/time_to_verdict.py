"""Measure how long `simian test` takes. The arguments select from ``MEASUREMENTS``, of which node needs root.

On the node, the service is a healthy Go server with one route, one dependency and probes with the default timing. The
baseline runs the same experiments in virtual time on a scripted service with the same timeouts, probes and preStop
sleep. There, computing, API requests, the kubelet and the container runtime take no time.
"""

import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from simian_army.features.resilience.replicas.kubernetes.lifecycle import probe_window
from tests.features.resilience import simulation
from tests.features.resilience.local import quick_loop
from tests.features.resilience.scripted_app import App
from tests.features.resilience.simulation import Pod, World
from tests.real.cluster import machine, stock_programs
from tools.cluster.node import Node
from tools.figures import Figure, report_figures
from tools.weaknesses.images import SIDECAR
from tools.weaknesses.services import CACHE, Service, http_probe
from tools.weaknesses.testbed import open_testbed

DEFAULT_PERIOD = 10
PROBES = {
    "livenessProbe": http_probe("/healthz", 8080),
    "readinessProbe": http_probe("/ready", 8080),
}


def required_waiting() -> float:
    """Return the seconds that the procedures take in virtual time."""
    app = App(listens_after=0, listens_after_sigterm=0, timeout=1)
    with patch.multiple(simulation, PERIOD=DEFAULT_PERIOD, WINDOW=probe_window(PROBES["livenessProbe"])):
        tests = World(app, Pod(sleep=6, liveness="http")).run()
    assert [test.result for test in tests] == ["passed"] * 3, tests
    print("required:", ", ".join(f"{test.name} {test.seconds:.0f} s" for test in tests))
    return sum(test.seconds for test in tests)


def time_on_node() -> float:
    """Return the seconds from the start of the command to its exit."""
    machine.ready()
    stock_programs.install({"go"})
    with TemporaryDirectory() as folder, Node() as node, open_testbed(node, Path(folder), {"go"}) as testbed:
        testbed.deploy("web", Service("go", redis=CACHE, container=PROBES))
        run = testbed.test_as_engineer("web", "--request", "/products", sidecar=SIDECAR)
    assert [test["result"] for test in run.tests] == ["passed"] * 3, run
    print("measured:", ", ".join(f"{test['name']} {test['seconds']:.0f} s" for test in run.tests))
    return run.seconds


def on_node() -> Iterator[Figure]:
    """Compare the whole command, including its startup and shutdown tests, with the targets for one dependency."""
    required = required_waiting()
    seconds = time_on_node()
    yield Figure("simian test with one dependency", seconds, "s", target=360)
    yield Figure("time to a verdict", seconds / required, "x the required waiting", limit=1.6, target=1.2)


MEASUREMENTS = {
    "node": on_node,
    "retest": quick_loop.retest,
    "parallel": quick_loop.parallel,
    "dead": quick_loop.dead_connections,
    "dead-parallel": quick_loop.dead_connections_in_parallel,
    "worker": quick_loop.stuck_worker,
}


def main(names: Sequence[str]) -> int:
    if unknown := set(names) - MEASUREMENTS.keys():
        sys.exit(f"unknown measurement {min(unknown)}; choose from {', '.join(MEASUREMENTS)}")
    return report_figures(figure for name in names or MEASUREMENTS for figure in MEASUREMENTS[name]())


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
