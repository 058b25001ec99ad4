"""The `counters` section names a Prometheus server, and a preset or selectors for requests."""

import json
import re
from pathlib import Path

import pytest

from simian_army.core.util.errors import ConfigError
from simian_army.counters.presets import PRESETS
from simian_army.counters.request_sources import CountedService, RequestSource
from tests.config.complete_config import load_with, mistakes_with

SERVER = {"prometheus": "http://p.example:9090"}
OWN = {"requests": 'hits{app="$group"}', "errors": 'hits{app="$group", code="500"}', "counted_by": "server"}


def section(folder, **keys):
    return load_with(folder, {"counters": json.dumps(SERVER | keys)}).settings.counters


def source(folder: Path, **keys: str) -> RequestSource:
    (named,) = section(folder, **keys).named_sources
    return named


def test_server_alone_discovers_every_source(tmp_path):
    assert section(tmp_path).presets == list(PRESETS.values())


@pytest.mark.registry
@pytest.mark.parametrize("preset", PRESETS)
def test_every_preset_can_be_named(tmp_path, preset):
    assert PRESETS[preset].source() in section(tmp_path, preset=preset).named_sources


@pytest.mark.parametrize(
    ("keys", "names"),
    [
        ({"preset": ["haproxy", "spring"]}, ["haproxy", "spring-client", "spring-server"]),
        ({"preset": "istio"}, ["istio", "istio-waypoint"]),
        ({"preset": "opentelemetry-http-client"}, ["opentelemetry-http-client"]),
        ({"preset": "none"}, []),
        (OWN, []),
    ],
)
def test_discovery_can_be_restricted(tmp_path, keys, names):
    assert [preset.name for preset in section(tmp_path, **keys).presets] == names


def test_unrouted_requests_need_no_placeholder(tmp_path):
    assert source(tmp_path, **OWN, unrouted='rejected{code="503"}').unrouted.text == 'rejected{code="503"}'


def test_own_selectors_are_filled_for_each_service(tmp_path: Path) -> None:
    own = source(tmp_path, **OWN | {"requests": 'hits{cluster=~"$namespace/$port", app="$group"}'})
    assert own
    service = CountedService("shop", "api", ("80", "http"), "shop/Deployment/backend")
    assert service.fill(own.variants[0].requests) == 'hits{cluster=~"shop/(80|http)", app="backend"}'


@pytest.mark.parametrize(
    ("name", "is_counted"),
    [
        ("shop-api-80@kubernetes", True),
        ("shop-www-example-com-api-http@kubernetesingressnginx", True),
        ("shop-api-http-80@kubernetesgateway", True),
        ("httproute-shop-web-gw-infra-main-ep-web-0-95b064ae9808f10000f4-svc-shop-api-1@kubernetesgateway", True),
        ("shop-www-example-com-admin-api-http@kubernetesingressnginx", False),
        ("shop-admin-api-http-80@kubernetesgateway", False),
        ("httproute-shop-api-gw-infra-main-ep-web-0-95b064ae9808f10000f4-svc-shop-api-2-0@kubernetesgateway", False),
    ],
)
def test_traefik_preset_selects_every_providers_name_in_one_query(name: str, *, is_counted: bool) -> None:
    service = CountedService("shop", "api", ("80", "http"), "shop/Deployment/api", ("www.example.com",))
    selector = service.fill(PRESETS["traefik"].source().variants[0].requests)
    pattern = json.loads(selector.partition("=~")[2].removesuffix("}"))
    assert bool(re.fullmatch(pattern, name)) is is_counted


def test_service_without_an_ingress_matches_no_empty_label(tmp_path: Path) -> None:
    own = source(tmp_path, **OWN | {"requests": 'hits{ingress=~"$ingress", app="$group"}'})
    assert own
    assert '"()"' not in CountedService("shop", "api", ("80",), "shop/Deployment/api").fill(own.variants[0].requests)


def test_placeholder_in_braces_may_touch_other_letters(tmp_path: Path) -> None:
    own = source(tmp_path, **OWN | {"requests": 'hits{proxy="${namespace}_${service}_80"}'})
    assert own
    service = CountedService("shop", "api", ("80",), "shop/Deployment/api")
    assert service.fill(own.variants[0].requests) == 'hits{proxy="shop_api_80"}'


@pytest.mark.parametrize(
    ("keys", "place", "hint"),
    [
        ({"preset": "trafik"}, "counters.preset[0]", "traefik"),
        ({"preset": "istio", "counted_by": "proxy"}, "counters.counted_by", "preset"),
        ({"preset": ["none", "istio"]}, "counters.preset", "remove"),
        ({"preset": []}, "counters.preset", "empty"),
        ({"unrouted": 'rejected{code="503"}'}, "counters", "requests"),
        (OWN | {"unrouted": "sum(rejected)"}, "counters.unrouted", "selector"),
        ({"requests": OWN["requests"]}, "counters", "errors"),
        (OWN | {"requests": 'rate(hits{app="$group"}[1m])'}, "counters.requests", "selector"),
        (OWN | {"requests": 'hits{namespace="$namespace"}'}, "counters.requests", "$service"),
        (OWN | {"requests": 'hits{app="$group", port="$port"}'}, "counters.requests", "=~"),
        (OWN | {"requests": 'hits{app="$servise"}'}, "counters.requests", "$service"),
        (OWN | {"requests": 'hits{proxy="$service_80"}'}, "counters.requests", "${service}_80"),
        ({"matchers": "cluster=staging"}, "counters.matchers[0]", 'cluster="staging"'),
        ({"matchers": 'a="b"} or {c="d"'}, "counters.matchers[0]", 'cluster="staging"'),
        ({"bearer": "token", "sigv4": "eu-west-1"}, "counters.sigv4", "only one"),
        ({"query": "up"}, "counters.query", "remove"),
    ],
)
def test_mistake_names_its_key_and_a_fix(tmp_path: Path, keys: dict[str, str], place: str, hint: str) -> None:
    (mistake,) = mistakes_with(tmp_path, {"counters": json.dumps(SERVER | keys)})
    assert mistake.startswith(f"{place}:")
    assert hint in mistake


def test_unknown_key_lists_only_keys_that_the_section_accepts(tmp_path):
    with pytest.raises(ConfigError, match="available: .*preset") as caught:
        load_with(tmp_path, {"counters": json.dumps(SERVER | {"zzz": 1})})
    assert "alertmanager" not in str(caught.value)
