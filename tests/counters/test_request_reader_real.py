"""A real Prometheus evaluates each preset's selectors on series that have the labels of its proxy."""

from collections.abc import Iterator

import pytest

from simian_army.core.evidence.real_work import UserRequests
from simian_army.counters.presets import PRESETS
from simian_army.counters.request_reader import RequestReader
from simian_army.counters.request_sources import CountedService
from simian_army.counters.samples import Period
from simian_army.counters.waiting import WaitLimits
from simian_army.testing.fakes import FakeClock
from tests.counters.backfill import prometheus_with
from tests.safety.probes.probing import server

pytestmark = pytest.mark.real

NOW = int(FakeClock().now().timestamp())
FAULT = Period(NOW - 85, NOW - 75)

TRAEFIK = "traefik_service_requests_total"
NGINX = "nginx_ingress_controller_requests"
ENVOY = "envoy_cluster_upstream_rq"
ISTIO = 'istio_requests_total{destination_service_namespace="shop",destination_service_name="api"'
LINKERD = 'response_total{dst_namespace="shop",dst_service="api"'
SCRAPER = 'namespace="ingress",service="controller"'

SUCCESSES = (
    f'{TRAEFIK}{{service="shop-api-80@kubernetes",code="200"}}',
    f'{TRAEFIK}{{{SCRAPER},exported_service="shop-cart-80@kubernetes",code="200"}}',
    f'{NGINX}{{namespace="shop",service="api",status="200"}}',
    f'{NGINX}{{{SCRAPER},exported_namespace="shop",exported_service="cart",status="200"}}',
    f'{NGINX}{{namespace="ingress",exported_namespace="shop",service="search",status="200"}}',
    f'{ISTIO},reporter="source",response_code="200"}}',
    f'{ISTIO},reporter="waypoint",response_code="200"}}',
    f'{ENVOY}{{envoy_cluster_name="httproute/shop/www/rule/1",envoy_response_code="200"}}',
    f'{LINKERD},direction="outbound",classification="success"}}',
)
"""Each of these counts 30 requests in every scrape."""

BURSTS = (
    f'{TRAEFIK}{{service="shop-api-80@kubernetes",code="502"}}',
    f'{TRAEFIK}{{service="shop-api-http@kubernetes",code="499"}}',
    f'{TRAEFIK}{{service="shop-api-80@kubernetes",code="404"}}',
    f'{TRAEFIK}{{service="shop-api-80@kubernetes",code="2",protocol="grpc"}}',
    f'{TRAEFIK}{{service="shop-api-80@kubernetes",code="5",protocol="grpc"}}',
    f'{TRAEFIK}{{service="shop-api-80@kubernetes",code="14",protocol="grpc"}}',
    f'{TRAEFIK}{{service="shop-www-api-80@kubernetesingressnginx",code="502"}}',
    f'{TRAEFIK}{{service="shop-www-admin-api-80@kubernetesingressnginx",code="502"}}',
    f'{TRAEFIK}{{service="shop-api-http-80@kubernetesgateway",code="502"}}',
    f'{TRAEFIK}{{service="httproute-shop-www-gw-a-b-ep-web-0-95b0-svc-shop-api-0@kubernetesgateway",code="502"}}',
    f'{TRAEFIK}{{service="shop-api-v2-80@kubernetes",code="502"}}',
    f'{TRAEFIK}{{service="old-shop-api-80@kubernetes",code="502"}}',
    f'{NGINX}{{namespace="shop",service="api",status="499"}}',
    f'{NGINX}{{{SCRAPER},exported_namespace="shop",exported_service="cart",status="503"}}',
    f'{ISTIO},reporter="source",response_code="0",response_flags="DC"}}',
    f'{ISTIO},reporter="source",response_code="200",grpc_response_status="14"}}',
    f'{ISTIO},reporter="source",response_code="503",grpc_response_status="14"}}',
    f'{ISTIO},reporter="waypoint",response_code="503"}}',
    f'{ISTIO},reporter="destination",response_code="503"}}',
    f'{LINKERD},direction="outbound",classification="failure"}}',
    f'{ENVOY}{{envoy_cluster_name="httproute/shop/www/rule/1",envoy_response_code="503"}}',
    f'{ENVOY}{{envoy_cluster_name="httproute/shop/www/rule/10",envoy_response_code="503"}}',
    f'{LINKERD},direction="inbound",classification="failure"}}',
)
"""Each of these appears with 10 requests in the scrape after the fault."""


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("prometheus")
    lines = [f"{series} {30 * scrape} {NOW - 600 + 30 * scrape}" for series in SUCCESSES for scrape in range(1, 21)]
    lines += [f"{series} 10 {NOW - age}" for series in BURSTS for age in (60, 30, 0)]
    with prometheus_with(folder, lines) as url:
        yield url


def measure(url: str, preset: str, namespace: str, name: str, *matchers: str) -> UserRequests:
    reader = RequestReader(server(url, clock=FakeClock()), PRESETS[preset].source(), matchers)
    routes = (f"httproute/{namespace}/www/rule/1",)
    service = CountedService(namespace, name, ("80", "http"), f"{namespace}/Deployment/{name}", ("www",), routes)
    limits = WaitLimits(proxy_timeout=0)  # the samples end before a hung request could have timed out
    counted = reader.measure(UserRequests(service.workload, name, "proxy"), service, FAULT, limits=limits)
    assert isinstance(counted, UserRequests)
    return counted


@pytest.mark.parametrize(
    ("preset", "name", "requests", "errors"),
    [
        ("traefik", "api", 120, 60),
        ("traefik", "cart", 30, 0),
        ("ingress-nginx", "api", 40, 10),
        ("ingress-nginx", "cart", 40, 10),
        ("ingress-nginx", "search", 30, 0),
        ("istio", "api", 60, 30),
        ("istio-waypoint", "api", 40, 10),
        ("envoy-gateway", "api", 40, 10),
        ("linkerd", "api", 40, 10),
    ],
)
def test_preset_counts_only_its_service(prometheus: str, preset: str, name: str, requests: int, errors: int) -> None:
    counted = measure(prometheus, preset, "shop", name)
    later_scrapes = counted.seconds - 30  # which count one request a second
    assert (counted.requests - later_scrapes, counted.errors) == (requests, errors)
    assert counted.usual_requests == counted.seconds


@pytest.mark.parametrize(("matcher", "is_ambiguous"), [('code=~"200|2"', True), ('code!="2"', False)])
def test_only_grpc_status_unknown_is_ambiguous(prometheus: str, matcher: str, is_ambiguous: bool) -> None:
    assert measure(prometheus, "traefik", "shop", "api", matcher).is_ambiguous == is_ambiguous


def test_matchers_narrow_every_query(prometheus: str) -> None:
    assert measure(prometheus, "traefik", "shop", "api", 'code!="502"').errors == 20
    assert measure(prometheus, "traefik", "shop", "api", 'cluster="other"').gap == "no series"


def test_scrapers_labels_do_not_name_a_service(prometheus: str) -> None:
    assert measure(prometheus, "ingress-nginx", "ingress", "controller").gap == "no series"


@pytest.mark.parametrize("name", [".*", "a.i", 'api"} or {a="', "api\\"])
def test_names_stay_text(prometheus: str, name: str) -> None:
    assert measure(prometheus, "traefik", "shop", name).gap == "no series"


def test_server_that_cannot_respond_is_a_gap(prometheus: str) -> None:
    assert measure(f"{prometheus}/wrong", "traefik", "shop", "api").gap == "prometheus down"
