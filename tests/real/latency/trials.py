"""Deploy the scenarios of `make latency`, and run each with the chart's agent while its callers get steady traffic."""

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from math import inf

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import DelayData
from tests.real.harness.dns import HOST, HOST_ADDRESS
from tests.real.harness.release import ON_REQUEST, POLL, Release
from tests.real.harness.traffic import send_traffic
from tests.real.latency.criteria import RATE, Measurement, Trial
from tests.real.latency.scenarios import ROUTE, Scenario
from tests.real.latency.self_heal import self_heal
from tests.real.latency.world import PROXIES
from tools.cluster.api import Obj
from tools.cluster.node import Node
from tools.cluster.plane import CORE
from tools.cluster.waiting import CLOCK, pause, until
from tools.weaknesses.testbed import Testbed

CPU_REQUEST = {"resources": {"requests": {"cpu": "15m"}}}
"""With the testbed's smaller request, the proxy pods and the agent would starve the callers."""
BASELINE_SECONDS = 5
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
        with ThreadPoolExecutor(len(scenarios)) as pool:
            deployments = pool.map(_deploy, testbeds, scenarios)
            namespaces = [scenario.namespace for scenario in scenarios]
            stack.enter_context(release.installed(namespaces, {"monkeys": list(_monkeys(scenarios))}, [HOST]))
            list(deployments)
        yield


def run(release: Release, scenario: Scenario) -> Trial:
    """Run a scenario's monkey, and measure its callers from before the command until the proxy pods are gone."""
    node = release.node
    old_pods = {caller: _pod_names(node, scenario, caller) for caller in scenario.callers}
    with ExitStack() as stack:
        clients = {
            caller: stack.enter_context(send_traffic(release, scenario.namespace, caller, ROUTE, RATE))
            for caller in scenario.callers
        }
        overwritten = []
        if scenario.expectation == "undone":
            overwritten = stack.enter_context(self_heal(node.admin, scenario.namespace, scenario.target))
        pause(BASELINE_SECONDS)
        started = CLOCK.now().timestamp()
        finished = release.once(*scenario.once_arguments())
        proxy_pods = f"{CORE}/namespaces/{scenario.namespace}/pods?labelSelector={PROXIES}"
        until("the proxy pods to exit", lambda: not node.admin.get(proxy_pods)["items"], PROXY_EXIT_SECONDS, POLL)
        pause(AFTERMATH_SECONDS)
        requests = {caller: client.results() for caller, client in clients.items()}

    start, end = _delay_period(release, scenario)
    exposed = {caller["name"]: caller["exposed"] for caller in finished.verdict.get("callers", ())}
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
    cause = finished.verdict.get("explanation", {}).get("cause_code", "")
    return Trial(scenario, finished.exit_code, measurements, len(overwritten), cause)


def latest_events(release: Release, scenario: Scenario) -> dict[Phase, AuditEvent]:
    """Return the latest event of each phase in the scenario's run."""
    monkey = scenario.once_arguments()[0]
    return {event.phase: event for event in release.events() if event.entry == monkey}


def _monkeys(scenarios: Sequence[Scenario]) -> Iterator[Obj]:
    for scenario in scenarios:
        for monkey in scenario.monkeys():
            select = {**monkey.get("select", {}), "namespaces": [scenario.namespace]}
            yield {**monkey, "select": select, "schedule": ON_REQUEST}


def _deploy(testbed: Testbed, scenario: Scenario) -> None:
    """Deploy the callers and their dependency, and opt them in."""
    admin = testbed.node.admin
    if scenario.is_outside:
        spec = {"type": "ExternalName", "externalName": HOST, "ports": [{"port": 6379}]}
        admin.create(f"{testbed.objects}/services", {"metadata": {"name": scenario.target}, "spec": spec})
    if scenario.backend:
        testbed.deploy(scenario.target, scenario.backend)
    for name, caller in scenario.callers.items():
        testbed.deploy(name, replace(caller, container={**CPU_REQUEST, **caller.container}))
    for command in scenario.opt_in_commands():
        testbed.node.kubectl(*command)
    testbed.node.settle(scenario.namespace)


def _delay_period(release: Release, scenario: Scenario) -> tuple[float, float]:
    """Return the Unix times at which the delay started and ended, or an empty period if it never started."""
    first, last = (Phase.DELAYED, Phase.RESTORED) if scenario.restarts_callers else (Phase.INJECTED, Phase.REVERTED)
    events = latest_events(release, scenario)
    if first not in events:
        return inf, inf

    # Both events are recorded only once they are verified, which can take seconds, so the deadline may come earlier.
    start = events[first].at.timestamp()
    ends = [start + scenario.hold_seconds]
    if last in events:
        ends.append(events[last].at.timestamp())
    if scenario.restarts_callers:
        ends.append(DelayData.of(events[first]).until.timestamp())
    return start, min(ends)


def _pod_names(node: Node, scenario: Scenario, caller: str) -> set[str]:
    return {pod["metadata"]["name"] for pod in node.pods(scenario.namespace, f"app={caller}")}
