"""A real Prometheus scrapes a real agent using the chart's monitor, and the alerts, dashboard and examples work."""

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import pytest

from simian_army.monitoring.metrics import Metrics
from simian_army.platforms.probe_server import ProbeServer
from tests.helm.chart import CHART, Helm, of_kind
from tests.helm.metrics_values import values
from tests.safety.probes.monitoring import binary, running
from tests.safety.probes.probing import server
from tests.stories.failures import run_that_fails_two
from tests.stories.shop import CORDON_NODES, EVICT_PODS, Shop, open_shop
from tests.stub_server import Reply, serving
from tools.cluster.process import Part, free_port
from tools.cluster.waiting import until
from tools.docs.observing import ALERTS, PAGE

pytestmark = pytest.mark.real
TOKEN = "fedcba9876543210fedcba9876543210"
DASHBOARD = json.loads((CHART / "files/dashboard.json").read_text())
VARIABLES = {"namespace": "shop", "workload": "web", "__interval": "1m", "__rate_interval": "1m", "__range": "1h"}

CLUSTER = """
kube_namespace_created{namespace="shop"} 1
kube_deployment_created{namespace="shop",deployment="web"} 1
kube_statefulset_created{namespace="shop",statefulset="db"} 1
kube_daemonset_created{namespace="shop",daemonset="log"} 1
kube_replicaset_owner{namespace="shop",replicaset="app-6c5d7d9f8b",owner_kind="Rollout",owner_name="app"} 1
kube_replicaset_status_ready_replicas{namespace="shop",replicaset="app-6c5d7d9f8b"} 5
kube_replicaset_status_ready_replicas{namespace="shop",replicaset="web-7d9f8b6c5d"} 1
kube_replicaset_status_ready_replicas{namespace="shop",replicaset="web-primary-7d9f8b6c5d"} 2
kube_replicaset_status_ready_replicas{namespace="shop",replicaset="web-admin-7d9f8b6c5d"} 9
kube_replicaset_spec_replicas{namespace="shop",replicaset="web-7d9f8b6c5d"} 4
"""
POD_METRICS = (
    "kube_pod_container_status_restarts_total",
    "container_network_receive_bytes_total",
    "container_network_transmit_bytes_total",
    "container_cpu_usage_seconds_total",
    "container_memory_working_set_bytes",
)
"""What kube-state-metrics and cAdvisor show, as far as the dashboard reads it."""
PODS = ("web-7d9f8b6c5d-x2x4z", "web-primary-7d9f8b6c5d-x2x4z", "web-admin-7d9f8b6c5d-x2x4z")


@dataclass(frozen=True)
class Prometheus:
    """A server, and a small part of what Grafana asks it."""

    http: ProbeServer

    def ask(self, path: str, **query: str) -> Any:
        reply = self.http.get(f"/api/v1/{path}?{urlencode(query)}")
        answer = json.loads(reply.body)
        assert answer["status"] == "success", (query, answer)
        return answer["data"]

    def query(self, expression: str) -> dict[tuple[str, ...], float]:
        """Return the value of each series by its labels, such as ``fault=pod-evict``."""
        result = self.ask("query", query=expression)["result"]
        return {_labels(series["metric"]): float(series["value"][1]) for series in result}

    def variable(self, definition: str, regex: str) -> set[str]:
        """Return the values of a variable of a dashboard."""
        function, inner = fill(definition)[:-1].split("(", 1)
        if function == "label_values":
            selector, label = inner.rsplit(", ", 1)
            return {series.get(label) for series in self.ask("series", **{"match[]": selector})}
        found = (
            "{" + ",".join(re.sub("=(.*)", r'="\1"', label) for label in labels) + "}" for labels in self.query(inner)
        )
        return {re.search(regex.strip("/"), text)[1] for text in found}


def _labels(metric: dict[str, str]) -> tuple[str, ...]:
    return tuple(f"{name}={value}" for name, value in sorted(metric.items()))


def fill(query: str) -> str:
    """Replace the variables of a dashboard."""
    return re.sub(r"\$\{?([a-z_]+)\}?", lambda found: VARIABLES[found[1]], query)


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    with open_shop(tmp_path) as shop:
        yield shop


@pytest.fixture
def agent(shop: Shop) -> Iterator[str]:
    """Start an agent that cannot send its notices, and return its address."""
    address = f"127.0.0.1:{free_port()}"
    nobody = f"json://127.0.0.1:{free_port()}/"
    config = shop.configure(
        CORDON_NODES,
        EVICT_PODS,
        more=f'observe: {{listen: "{address}", token: {TOKEN}}}\n'
        f"notices:\n  - {{use: apprise, on: [denied], with: {{urls: ['{nobody}']}}}}",
    )
    part = Part([sys.executable, "-m", "simian_army", "run", "-c", str(config)], shop.folder / "agent.txt")
    yield address
    part.stop()


@pytest.fixture
def prometheus(agent: str, helm: Helm, tmp_path: Path) -> Iterator[Prometheus]:
    """Start a Prometheus with the scrape rules and alerts that the operator makes of the chart's objects."""
    on = {"enabled": True}
    settings = values(podMonitor=on, prometheusRule=on)
    settings["config"]["fleet"] = "test"
    made = helm.template(settings)
    (monitor,) = of_kind(made, "PodMonitor")
    (rules,) = of_kind(made, "PrometheusRule")
    (endpoint,) = monitor["spec"]["podMetricsEndpoints"]
    (tmp_path / "alerts.json").write_text(json.dumps(rules["spec"]))
    assert endpoint["authorization"]["credentials"]["key"] == "token"
    pod = {"namespace": "chaos", "pod": "army-agent-x", "container": "agent", "endpoint": endpoint["port"]}
    pods = "".join(
        f'{name}{{namespace="shop",pod="{pod}",container="main"}} 1\n' for name in POD_METRICS for pod in PODS
    )
    with serving(lambda _: Reply(200, CLUSTER + pods, {"Content-Type": "text/plain"})) as cluster:
        config = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.json"],
            "scrape_configs": [
                {
                    "job_name": "chaos/army-simian-army",
                    "honor_labels": endpoint["honorLabels"],
                    "authorization": {"credentials": TOKEN},
                    "static_configs": [{"targets": [agent], "labels": pod}],
                },
                {
                    "job_name": "cluster",
                    "honor_labels": True,
                    "static_configs": [{"targets": [cluster.url.removeprefix("http://")]}],
                },
            ],
        }
        with running("prometheus", tmp_path, json.dumps(config), f"--storage.tsdb.path={tmp_path / 'data'}") as url:
            yield Prometheus(server(url))


@pytest.fixture
def once(shop: Shop) -> Iterator[Callable[..., None]]:
    """Return `simian once`, which the agent carries out. Nobody waits for the end."""
    with ExitStack() as closing:

        def run(*words: str) -> None:
            command = [sys.executable, "-m", "simian_army", "once", *words, "-c", str(shop.config)]
            closing.callback(Part(command, shop.folder / "once.txt").kill)

        yield run


def test_faults_are_seen_by_workload_in_the_dashboard_and_in_alerts(
    prometheus: Prometheus, once: Callable[..., None]
) -> None:
    until("an agent to lead", lambda: prometheus.query("simian_leader == 1"), 120)
    once("nodes")
    once("pods", "--target", "shop/cart")  # it has opted out
    once("pods", "--target", "shop/web")

    cordoned = {("fault=node-cordon", "workload=node-a"): 1}  # without the namespace of the agent
    faults = "max without (container, endpoint, instance, job, pod) (simian_open_faults)"
    until("the held fault alone to be open", lambda: prometheus.query(faults) == cordoned, 60)
    affected = "sum by (fault, namespace, workload) (simian_affected_workloads)"
    web = ("fault=pod-evict", "namespace=shop", "workload=web")
    until("the short fault", lambda: web in prometheus.query(affected), 60)
    until("the first outcome", lambda: prometheus.query("increase(simian_outcomes_total[1h]) > 0"), 60)
    until("the first denial", lambda: prometheus.query("increase(simian_denials_total[1h]) > 0"), 60)
    until("the coverage", lambda: prometheus.query("simian_coverage_workloads"), 60)

    (annotation,) = DASHBOARD["annotations"]["list"]
    assert prometheus.query(fill(annotation["expr"])) == {web: 1}
    empty = [
        (panel["title"], target["expr"])
        for panel in DASHBOARD["panels"]
        for target in panel.get("targets", ())
        if not prometheus.query(fill(target["expr"]))
    ]
    assert [(title, expr) for title, expr in empty if "simian_revised_outcomes" not in expr] == []  # none was revised
    memory = next(panel for panel in DASHBOARD["panels"] if panel["title"] == "Memory")["targets"][0]["expr"]
    assert prometheus.query(fill(memory)) == {(f"pod={pod}",): 1 for pod in PODS[:2]}, "not those of another workload"
    ready = next(panel for panel in DASHBOARD["panels"] if panel["title"] == "Pods")["targets"][0]["expr"]
    assert [prometheus.query(fill(ready).replace("web", name)) for name in ("web", "app")] == [{(): 3}, {(): 5}]
    variables = {one["name"]: one for one in DASHBOARD["templating"]["list"] if one["type"] == "query"}
    found = {name: prometheus.variable(one["query"], one["regex"]) for name, one in variables.items()}
    assert found == {"namespace": {"shop", None}, "workload": {"web", "db", "log", "app"}}

    (example,) = re.findall(r"query `(.*?)`", PAGE.read_text())
    assert len(prometheus.query(example)) == 1
    (suffix,) = re.findall(r"`(unless on .*?)`", PAGE.read_text())
    assert prometheus.query(f"kube_deployment_created {suffix}"), "it has no workload"
    alert = 'label_replace(kube_deployment_created, "workload", "$1", "deployment", "(.*)")'
    assert (bool(prometheus.query(alert)), prometheus.query(f"{alert} {suffix}")) == (True, {})

    def firing() -> set[str]:
        rules = prometheus.ask("rules")["groups"][0]["rules"]
        assert [rule["lastError"] for rule in rules if rule.get("lastError")] == []
        return {rule["name"] for rule in rules if rule["state"] == "firing"}

    until("the first lost notice after the start to raise an alert", lambda: firing() == {"SimianNoticesLost"}, 120)


def test_promtool_finds_no_mistake_in_the_alerts() -> None:
    binary("prometheus")  # promtool comes with it
    said = subprocess.run(
        [shutil.which("promtool") or "promtool", "check", "rules", str(ALERTS)],
        capture_output=True,
        text=True,
        check=False,
    )
    assert said.returncode == 0, said.stdout + said.stderr


def test_two_agents_raise_one_alert_for_each_failed_workload(shop: Shop, tmp_path: Path) -> None:
    binary("prometheus")
    run_that_fails_two(shop)
    series = []
    for instance in ("leader", "standby"):
        metrics = Metrics("test", "1.0")
        with shop.app() as app:
            metrics.open_counts.correct(app.context.ledger.attempts(shop.clock.now()))
        for name, labels in re.findall(r"^(simian_\w+)\{(.*)\} 1.0$", metrics.reply().body.decode(), re.MULTILINE):
            series.append({"series": f'{name}{{{labels},job="agents",instance="{instance}"}}', "values": "1x10"})
    common = 'alertname="SimianBadOutcome",alertstate="firing",severity="warning",fleet="test",namespace="shop"'
    alerts = [
        {"labels": f'ALERTS{{{common},kind="deployment",workload="{name}",owner="{owner}"}}', "value": 1}
        for name, owner in (("one", "ann"), ("two", "bob"))
    ]
    firing = {"expr": 'ALERTS{alertname="SimianBadOutcome"}', "eval_time": "5m", "exp_samples": alerts}

    check_rules(tmp_path, [str(ALERTS)], series, firing)


def test_alerts_of_a_release_are_about_its_own_fleet(helm: Helm, tmp_path: Path) -> None:
    binary("prometheus")
    for fleet in ("shop", "bank"):
        made = helm.template({"config": {"fleet": fleet}, "monitoring": {"prometheusRule": {"enabled": True}}})
        (tmp_path / f"{fleet}.json").write_text(json.dumps(of_kind(made, "PrometheusRule")[0]["spec"]))
    only_shop_runs = [
        {"series": f'simian_{name}job="agents",instance="a"}}', "values": "1x10"}
        for name in ('build_info{fleet="shop",', "leader{", "stuck_faults{")
    ]
    firing = {
        "expr": "count by (alertname, fleet) (ALERTS)",
        "eval_time": "10m",
        "exp_samples": [
            {"labels": '{alertname="SimianFaultStuck",fleet="shop"}', "value": 1},
            {"labels": '{alertname="SimianNoLeader",fleet="bank"}', "value": 1},
        ],
    }

    check_rules(tmp_path, ["shop.json", "bank.json"], only_shop_runs, firing)


def check_rules(folder: Path, rule_files: list[str], series: list[dict[str, str]], expected: dict[str, Any]) -> None:
    tests = [{"interval": "1m", "input_series": series, "promql_expr_test": [expected]}]
    (folder / "test.json").write_text(json.dumps({"rule_files": rule_files, "tests": tests}))

    command = [shutil.which("promtool") or "promtool", "test", "rules", str(folder / "test.json")]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)

    assert done.returncode == 0, done.stdout + done.stderr
