"""A real Prometheus evaluates the discovery's query, and the sources that it finds are the ones that can be read."""

import pytest

from simian_army.counters.discovery import Discovery
from simian_army.counters.presets import PRESETS
from simian_army.counters.request_reader import RequestReader
from simian_army.counters.request_sources import CountedService
from simian_army.counters.samples import Period
from simian_army.testing.fakes import FakeClock
from tests.counters.backfill import prometheus_with
from tests.safety.probes.probing import server

pytestmark = pytest.mark.real

NOW = int(FakeClock().now().timestamp())
API = CountedService("shop", "api", ("80", "http"), "shop/Deployment/api", routes=("httproute/shop/www/rule/0",))

CLIENT = "http_client_request_duration_seconds_count"
SERVER = "http_server_request_duration_seconds_count"
ISTIO = 'destination_service_namespace="shop",destination_service_name="api"'
POD = 'namespace="shop",pod="api-7d9c6b5f48-x2k4q"'

SERIES = (
    ("traefik_service_requests_total", 'service="shop-api-80@kubernetes"', "traefik"),
    ("nginx_ingress_controller_requests", 'exported_namespace="shop",exported_service="api"', "ingress-nginx"),
    ("haproxy_backend_http_responses_total", 'proxy="shop_svc_api_http"', "haproxy"),
    ("haproxy_backend_http_responses_total", 'proxy="shop_www_svc_api_80"', "haproxy"),
    ("haproxy_backend_http_responses_total", 'proxy="shop_svc_api-v2_http"', None),
    ("haproxy_server_http_responses_total", 'proxy="shop_svc_api_http"', None),
    ("envoy_cluster_upstream_rq", 'envoy_cluster_name="httproute/shop/www/rule/0"', "envoy-gateway"),
    ("envoy_cluster_upstream_rq", 'envoy_cluster_name="service/shop/api/80"', "envoy-gateway"),
    ("envoy_cluster_upstream_rq", 'envoy_cluster_name="httproute/shop/api/rule/0"', None),
    ("istio_requests_total", f'{ISTIO},reporter="source"', "istio"),
    ("istio_requests_total", f'{ISTIO},reporter="waypoint"', "istio-waypoint"),
    ("istio_requests_total", f'{ISTIO},reporter="destination"', None),
    ("response_total", 'direction="outbound",dst_namespace="shop",dst_service="api"', "linkerd"),
    (CLIENT, 'server_address="api.shop"', "opentelemetry-http-client"),
    (CLIENT, 'server_address="api.shop.svc.cluster.local."', "opentelemetry-http-client"),
    (CLIENT, 'server_address="api.shop.example.com"', None),
    (CLIENT, 'server_address="api"', None),
    (CLIENT, 'server_address="api",namespace="shop"', "opentelemetry-http-client"),
    (CLIENT, 'server_address="api",namespace="monitoring",k8s_namespace_name="shop"', "opentelemetry-http-client"),
    (CLIENT, 'server_address="api",namespace="shop",k8s_namespace_name="blog"', None),
    (CLIENT, 'server_address="api",namespace="shop",exported_job="blog/front"', None),
    (CLIENT, 'server_address="api",namespace="shop",pod="otel-collector-0"', None),
    (SERVER, 'k8s_namespace_name="shop",k8s_deployment_name="api"', "opentelemetry-http-server"),
    (SERVER, 'job="shop/api"', "opentelemetry-http-server"),
    (SERVER, 'job="shop/api",namespace="shop",pod="api-worker-7d9c6b5f48-x2k4q"', None),
    (SERVER, f'{POD},http_route="/healthz"', None),
    ("http_server_requests_seconds_count", f'{POD},uri="/delivery"', "spring-server"),
    ("http_server_requests_seconds_count", f'{POD},uri="/actuator/health/**"', None),
)
"""Each series, and the source under which it counts requests to ``API``."""

SPECIAL = {
    'case="idle"': lambda _age: 7,
    'case="retired"': lambda age: -age if age > 1000 else None,
    'case="deleted"': lambda age: -age if age > 300 else None,
    'case="clusters",cluster="staging"': lambda age: -age,
    'case="clusters",cluster="production"': lambda age: -age,
}
"""More labels for HAProxy's series, and its value by the sample's age."""


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory):
    haproxy = 'haproxy_backend_http_responses_total{{proxy="shop_svc_api_http",{}}}'
    values = {haproxy.format(labels): value for labels, value in SPECIAL.items()}
    for number, (metric, labels, _) in enumerate(SERIES):
        values[f'{metric}{{{labels},case="{number}"}}'] = lambda age: -age

    lines = []
    for series, value in values.items():
        lines += [f"{series} {2000 + value(age)} {NOW - age}" for age in range(1800, 0, -60) if value(age)]
    with prometheus_with(tmp_path_factory.mktemp("prometheus"), lines) as url:
        yield server(url, clock=FakeClock())


def discover(prometheus, *matchers):
    return Discovery(prometheus, list(PRESETS.values()), matchers).find(NOW)


def names(traffic):
    return [source.name for source in traffic.sources_of(API)]


@pytest.mark.parametrize("number", range(len(SERIES)), ids=[labels for _, labels, _ in SERIES])
def test_series_belongs_to_its_source(prometheus, number):
    matchers = [f'case="{number}"']
    *_, source = SERIES[number]
    readers = {name: RequestReader(prometheus, preset.source(), matchers) for name, preset in PRESETS.items()}
    readable = [name for name, reader in readers.items() if reader.read(API, Period(NOW - 300, NOW)).requests]
    assert names(discover(prometheus, *matchers)) == readable == ([source] if source else [])


def test_every_source_of_a_service_is_found(prometheus):
    assert set(names(discover(prometheus, 'case=~"[0-9]+"'))) == {source for *_, source in SERIES if source}


@pytest.mark.parametrize(("case", "sources"), [("idle", []), ("retired", []), ("deleted", ["haproxy"])])
def test_only_recent_traffic_counts(prometheus, case, sources):
    assert names(discover(prometheus, f'case="{case}"')) == sources


def test_several_clusters_need_a_matcher(prometheus):
    traffic = discover(prometheus, 'case="clusters"')
    assert names(traffic) == []
    assert traffic.clusters == ['cluster="production"', 'cluster="staging"']
    assert names(discover(prometheus, traffic.clusters[1])) == ["haproxy"]
