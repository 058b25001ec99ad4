"""Run a probe against a test server."""

from simian_army.core.model.entities import Json, Target
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.platforms.probe_server import Credentials, ProbeServer
from simian_army.safety.probes.probe import Probe, ProbeResult
from simian_army.safety.probes.runner import ProbeRunner
from tools.cluster.waiting import BUSY

CLOCK = SystemClock()


def pod(name: str = "web-1", namespace: str = "shop", facts: Json | None = None) -> Target:
    """Return a pod of the Deployment web."""
    group = f"{namespace}/Deployment/web"
    return Target("kubernetes", "pod", f"uid-{name}", name, namespace, group, None, {}, (), facts or {})


def server(url: str, timeout: float = BUSY, bearer: str = "", ca: str = "", clock: Clock = CLOCK) -> ProbeServer:
    return ProbeServer(url, clock, lambda: Credentials.of(url, bearer), ca, timeout)


def run_probe(probe: Probe, target: Target | None = None) -> ProbeResult:
    """Return what the probe says of the target now."""
    request = probe.check_for(target or pod())
    if isinstance(request, ProbeResult):
        return request
    (result,) = ProbeRunner(CLOCK).now([request])
    return result
