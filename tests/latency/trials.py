"""Deploy the scenarios of `make latency`, and run each with the chart's agent while its callers get steady traffic."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from math import inf
from pathlib import Path

from simian_army.core.events import AuditEvent, Phase
from tests.fleet.release import AGENT, POLL, SIMIAN, Release
from tests.helm.chart import HOME
from tests.latency.criteria import RATE, Measurement, Trial
from tests.latency.dns import HOST, HOST_ADDRESS
from tests.latency.scenarios import ROUTE, Scenario
from tests.latency.world import PROGRAMS, PROXIES, Result, parse
from tools.cluster.node import Node
from tools.cluster.plane import CORE
from tools.cluster.waiting import CLOCK, pause, until
from tools.weaknesses.installation import PYTHON
from tools.weaknesses.testbed import Testbed

BASELINE_SECONDS = 5
RUN_SECONDS = 1200
"""A run that takes longer is taken to be stuck."""
PROXY_EXIT_SECONDS = 180
"""Proxy pods keep open connections for up to 90 s, and a busy kubelet needs time to remove them."""
AFTERMATH_SECONDS = 3
"""Traffic continues this long after the proxy pods are gone, so that it meets any connection that they cut."""


@contextmanager
def install(release: Release, scenarios: Sequence[Scenario]) -> Iterator[None]:
    """Deploy the scenarios, and install the chart with their monkeys and the default guards. The node needs DNS."""
    root = Testbed(release.node, release.helm.folder, {})
    with ExitStack() as stack:
        testbeds = [stack.enter_context(root.in_namespace(scenario.namespace)) for scenario in scenarios]
        if any(scenario.is_outside for scenario in scenarios):
            options = ("--bind", HOST_ADDRESS, "--protected-mode", "no", "--save", "")
            stack.enter_context(release.node.running("outside-redis", "redis-server", *options))
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(_deploy, testbeds, scenarios))

        release.prepare()
        stack.callback(release.node.remove_namespace, HOME)
        monkeys = [scenario.monkey for scenario in scenarios]
        release.install([scenario.namespace for scenario in scenarios], {"monkeys": monkeys}, [HOST])
        stack.callback(release.save_ledger)
        with release.background("agent", "logs", "--follow", "-n", HOME, AGENT):
            yield


def run(release: Release, scenario: Scenario) -> Trial:
    """Run a scenario's monkey, and measure its callers from before the command until the proxy pods are gone."""
    node = release.node
    old_pods = {caller: _pod_names(node, scenario, caller) for caller in scenario.callers}
    with ExitStack() as clients:
        logs = {caller: clients.enter_context(_traffic(release, scenario, caller)) for caller in scenario.callers}
        pause(BASELINE_SECONDS)
        started = CLOCK.now().timestamp()
        with release.background(scenario.name, *SIMIAN, "once", scenario.name, "--json") as command:
            until(f"the run of {scenario.name}", lambda: command.code is not None, RUN_SECONDS, 0.5)
        proxy_pods = f"{CORE}/namespaces/{scenario.namespace}/pods?labelSelector={PROXIES}"
        until("the proxy pods to exit", lambda: not node.admin.get(proxy_pods)["items"], PROXY_EXIT_SECONDS, POLL)
        pause(AFTERMATH_SECONDS)
        requests = {caller: _finished_requests(log) for caller, log in logs.items()}

    start, end = _delay_period(scenario, release.events())
    exposed = _reported_exposure(command.log)
    measurements = [
        Measurement(
            caller,
            requests[caller],
            before=[request for request in requests[caller] if request.at < started],
            during=[request for request in requests[caller] if start <= request.at < end],
            was_restarted=_pod_names(node, scenario, caller) != old_pods[caller],
            reported_exposed=exposed.get(f"{scenario.namespace}/Deployment/{caller}"),
        )
        for caller in scenario.callers
    ]
    assert command.code is not None
    return Trial(scenario, command.code, measurements)


def _deploy(testbed: Testbed, scenario: Scenario) -> None:
    """Deploy the callers and their dependency, and opt them in."""
    admin = testbed.node.admin
    opt_in = {f"simian-army/{scenario.monkey_type}": "enabled"}
    if scenario.is_outside:
        spec = {"type": "ExternalName", "externalName": HOST, "ports": [{"port": 6379}]}
        admin.create(f"{testbed.objects}/services", {"metadata": {"name": scenario.target}, "spec": spec})

    for name, caller in scenario.callers.items():
        testbed.deploy(name, caller)
        labels = {**opt_in, "simian-army/chaos": "enabled"}  # the second label allows restarts
        metadata = {"labels": labels, "annotations": {"simian-army/request": ROUTE}}
        admin.patch(f"{testbed.deployments}/{name}", {"metadata": metadata})

    admin.patch(f"{testbed.objects}/services/{scenario.target}", {"metadata": {"labels": opt_in}})
    if not scenario.is_outside:
        admin.patch(f"{testbed.deployments}/{scenario.target}", {"metadata": {"labels": opt_in}})
    testbed.node.settle(scenario.namespace)


@contextmanager
def _traffic(release: Release, scenario: Scenario, caller: str) -> Iterator[Path]:
    """Send requests to a caller's Service until the block ends, and yield the client's log.

    The client runs on the node rather than in a pod, so no fault can affect it.
    """
    service = release.node.admin.get(f"{CORE}/namespaces/{scenario.namespace}/services/{caller}")["spec"]
    address = f"{service['clusterIP']}:{service['ports'][0]['port']}{ROUTE}"
    client = (str(PYTHON), "-I", "-u", str(PROGRAMS / "client.py"), "new", address, str(RATE))
    with release.node.running(f"requests-{scenario.name}-{caller}", *client) as log:
        try:
            until(f"the first response of {caller}", log.read_text)
            yield log
        finally:
            shutil.copy(log, release.results)


def _finished_requests(log: Path) -> list[Result]:
    """Return the requests that have started by now. Waits for them, so that one that hangs counts as a failure."""
    now = CLOCK.now().timestamp()

    def read() -> list[Result]:
        *lines, _incomplete = log.read_text().split("\n")
        return sorted(map(parse, lines), key=lambda request: request.at)

    def are_finished() -> bool:
        requests = read()
        return requests[-1].at > now and len(requests) > round((requests[-1].at - requests[0].at) * RATE)

    until("the last responses", are_finished, every=0.5)
    return [request for request in read() if request.at <= now]


def _delay_period(scenario: Scenario, events: Sequence[AuditEvent]) -> tuple[float, float]:
    """Return the Unix times at which the delay started and ended, or an empty period if it never started."""
    first, last = (Phase.DELAYED, Phase.RESTORED) if scenario.restarts_callers else (Phase.INJECTED, Phase.REVERTED)
    times = {event.phase: event.at.timestamp() for event in events if event.entry == scenario.name}
    start = times.get(first, inf)
    # The end is recorded only once it is verified, but the delay never outlasts the hold.
    return start, min(times.get(last, inf), start + scenario.hold_seconds)


def _reported_exposure(output: Path) -> dict[str, bool]:
    """Return whether each caller was exposed, according to the result of ``simian once --json``."""
    documents = [json.loads(line) for line in output.read_text().splitlines() if line.startswith("{")]
    callers = documents[-1].get("verdict", {}).get("callers", ()) if documents else ()
    return {caller["name"]: caller["exposed"] for caller in callers}


def _pod_names(node: Node, scenario: Scenario, caller: str) -> set[str]:
    return {pod["metadata"]["name"] for pod in node.pods(scenario.namespace, f"app={caller}")}
