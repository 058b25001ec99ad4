"""With only a URL, faults are judged by every source that counts the Service ``api``."""

import json
import math
import re
from dataclasses import dataclass, field
from urllib.parse import parse_qs

import pytest

from simian_army.cli.check import check
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.counters import waiting
from simian_army.counters.presets import PRESETS
from simian_army.counters.request_reader import RequestReader
from simian_army.engine.evidence import real_work
from simian_army.platforms.kubernetes.counted_workloads import read_counted_workloads
from simian_army.results.runs.failures import FailureLog
from tests.faults.routes import definition
from tests.stories.pooled_caller import verdict_of
from tests.stories.shop import OPT_IN, events, monkey, run_monkey, workload
from tests.stub_server import Reply, serving

pytestmark = pytest.mark.slow

API = "shop/Deployment/api"
LABELS = {
    "haproxy": {"proxy": "shop_svc_api_80"},
    "spring-client": {"client_name": "api.shop"},
    "spring-server": {"namespace": "shop", "pod": "api-0"},
    "envoy-gateway": {"envoy_cluster_name": "httproute/shop/www/rule/1"},
}


@dataclass
class Prometheus:
    """Each of the ``sources`` counts 100 requests a second, and 500 errors after its Unix time in ``outages``."""

    sources: tuple[str, ...] = ("haproxy", "spring-client", "spring-server")
    outages: dict[str, float] = field(default_factory=dict)
    clusters: tuple[str, ...] = ("staging",)
    discovers: bool = True
    url: str = ""
    queries: list[str] = field(default_factory=list)

    def answer(self, request):
        form = parse_qs(request.content.decode())
        (query,) = form["query"]
        self.queries.append(query)
        if "time" in form:
            return self._reply(self._samples(query, int(float(form["time"][0]))))
        found = [LABELS[name] | {"simian_source": name} for name in self.sources]
        series = [{"metric": labels | {"cluster": cluster}} for labels in found for cluster in self.clusters]
        return self._reply(series) if self.discovers else Reply(503)

    def _samples(self, query, end):
        times = range(end - 120, end + 1)
        for name in self.sources:
            if query.startswith(PRESETS[name].metric):
                outage = self.outages.get(name, math.inf)
                is_for_errors = re.search(r'(code|status)=~?"5', query)
                return [{"values": [[at, str(500 * (at > outage) if is_for_errors else 100 * at)] for at in times]}]
        return []

    def _reply(self, series):
        return Reply(200, {"status": "success", "data": {"resultType": "matrix", "result": series}})


@pytest.fixture
def prometheus(shop, monkeypatch):
    monkeypatch.setattr(real_work, "FIRST_READS", 10_000)  # for a busy machine
    monkeypatch.setattr(waiting, "READ_EVERY", 0.2)
    deployment = workload("Deployment", "api", {OPT_IN: "enabled"}, replicas=3)
    deployment["metadata"]["labels"] = {OPT_IN: "enabled"}
    shop.create(deployment)
    for name in ("api", "api-internal"):
        spec = {"selector": {"app": "api"}, "clusterIP": "None", "ports": [{"port": 80}]}
        metadata = {"name": name, "namespace": "shop"}
        shop.create({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})

    prometheus = Prometheus()
    with serving(prometheus.answer) as server:
        prometheus.url = server.url
        configure(shop, prometheus)
        yield prometheus


def configure(shop, prometheus, more=""):
    shop.configure(
        monkey("evict", "pod-evict", select="{labels: app=api}"),
        safety="min_age: 0s\nquorum: {keep: 0}",
        budget="cooldown: 0s, max_percent: 100",
        more=f"counters: {{prometheus: '{prometheus.url}', proxy_timeout: 0s, {more}}}",
    )


def evict(app, prometheus, failing=()):
    """Evict a pod while these sources count an outage, and return the verdict and the event that stores it."""
    run = run_monkey(app, "evict").run.id
    (intent,) = events(app, Phase.INTENDED, run=run)
    prometheus.outages = dict.fromkeys(failing, intent.at.timestamp())
    return verdict_of(app, run), events(app, Phase.JUDGED, run=run)[-1]


def sources_of(judged):
    return [counted.source for counted in OutcomeData.of(judged).evidence.user_requests if counted.source]


def checked(shop, capsys):
    capsys.readouterr()
    check(config=shop.config, as_json=True)
    details = [json.loads(line)["detail"] for line in capsys.readouterr().out.splitlines()]
    return "\n".join(detail for detail in details if detail.startswith("counters: "))


def test_pass_names_its_sources(shop, prometheus):
    with shop.app() as app:
        verdict, judged = evict(app, prometheus)
    assert sources_of(judged) == ["haproxy", "spring-client", "spring-server"]
    assert (verdict.kind, verdict.qualifier) == ("passed", "")
    assert "haproxy and spring-client" in verdict.explanation.users


def test_failure_stores_its_sources_and_counts_each_error_once(shop, prometheus):
    with shop.app() as app:
        verdict, judged = evict(app, prometheus, failing=("haproxy", "spring-server"))
        failures = FailureLog.of(app.context.ledger, [judged])
        (required,) = [failures.requirements(app.context.ledger, failure) for failure in failures]
    assert verdict.kind == "failed"
    assert verdict.explanation.users.startswith("500 of ")
    assert required.counters == ("haproxy counter of Service api", "spring-server counter of Service api")


def test_without_any_discovery_prometheus_is_down(shop, prometheus):
    prometheus.discovers = False
    with shop.app() as app:
        _, judged = evict(app, prometheus)
    assert {counted.gap for counted in OutcomeData.of(judged).evidence.user_requests} == {"prometheus down"}


def test_named_preset_is_read_even_if_discovery_fails(shop, prometheus):
    prometheus.discovers = False
    configure(shop, prometheus, "preset: haproxy")
    with shop.app() as app:
        verdict, _ = evict(app, prometheus, failing=["haproxy"])
    assert verdict.kind == "failed"


def test_discovery_is_refreshed_and_outlives_a_failure(shop, prometheus):
    with shop.app() as app:
        workloads = list(read_counted_workloads(app.counters().cluster, [API]).values())

        def sources_an_hour_later():
            shop.clock.passed += 3600
            return [source.name for source in app.counters().find_series(workloads)[API].services["api"]]

        assert len(sources_an_hour_later()) == 3
        prometheus.sources = ("haproxy",)
        assert sources_an_hour_later() == ["haproxy"]
        prometheus.discovers = False
        assert sources_an_hour_later() == ["haproxy"]
    assert len(prometheus.queries) == 3


@pytest.mark.parametrize(
    ("backends", "is_counted"),
    [
        ([{"name": "api"}], True),
        ([{"name": "api"}, {"name": "canary"}], False),
        ([{"name": "api", "namespace": "blog"}], False),
        ([{"name": "api", "group": "gateway.envoyproxy.io", "kind": "Backend"}], False),
    ],
)
def test_envoy_gateway_counts_rules_with_one_backend(shop, prometheus, capsys, backends, is_counted):
    prometheus.sources = ("envoy-gateway",)
    version = "gateway.networking.k8s.io/v1"
    shop.create(definition(version, "HTTPRoute", "httproutes"))
    spec = {"rules": [{"backendRefs": [{"name": "web"}]}, {"backendRefs": backends}]}
    shop.create(
        {"apiVersion": version, "kind": "HTTPRoute", "metadata": {"name": "www", "namespace": "shop"}, "spec": spec}
    )
    assert ("envoy-gateway counts 1 of" in checked(shop, capsys)) is is_counted


def test_check_counts_each_sources_services_with_two_queries(shop, prometheus, capsys):
    prometheus.sources = ("haproxy",)
    report = checked(shop, capsys)
    assert "haproxy counts 1 of" in report
    assert re.search("no source counts .*shop/api-internal", report)
    assert len(prometheus.queries) == 2


def test_several_clusters_are_not_used_until_one_is_selected(shop, prometheus, capsys):
    prometheus.clusters = ("production", "staging")
    assert """['cluster="staging"']""" in checked(shop, capsys)
    with shop.app() as app:
        verdict, judged = evict(app, prometheus, failing=["haproxy"])
    assert sources_of(judged) == []
    assert "counters.matchers" in verdict.explanation.users


@pytest.mark.parametrize(
    ("setting", "seconds"),
    [("", [60, 180]), ("proxy_timeout: 10m", [600, 600]), ("proxy_timeout: 0s", [0, 0])],
)
def test_each_source_has_its_own_wait_for_hung_requests(shop, prometheus, monkeypatch, setting, seconds):
    monkeypatch.setattr(RequestReader, "measure", lambda *arguments: arguments[-1].proxy_timeout)
    shop.configure(more=f"counters: {{prometheus: '{prometheus.url}', preset: [traefik, ingress-nginx], {setting}}}")
    with shop.app() as app:
        api = read_counted_workloads(app.counters().cluster, [API])[API]
        readings = app.counters().request_readings(None, api, "api", is_taken_down=False)
    assert [reading.read(None, (), 300) for reading in readings] == seconds
