"""What a pod's settings show about its calls to the Service ``shop/redis``."""

import pytest

from simian_army.core.model.callers import strongest
from simian_army.platforms.kubernetes.callers.call_evidence import find_calls
from simian_army.platforms.kubernetes.callers.call_index import ingress_hosts
from simian_army.platforms.kubernetes.objects.pod_settings import pod_settings

REDIS = ("shop", "redis")
CONFIG_MAPS = {"settings": {"cache": "redis", "mode": "fast", "app.yaml": "cache:\n  host: redis\n"}}


def evidence(**container):
    settings = pod_settings({"spec": {"containers": [container]}}, CONFIG_MAPS)
    calls = find_calls(settings, "shop", (), {"cache.shop.example": REDIS})
    found = [evidence for service, evidence in calls if service == REDIS]
    return strongest(found).kind if found else None


@pytest.mark.parametrize(
    ("variable", "kind"),
    [
        ("STORE=redis://redis", "address"),
        ("STORE=redis:6379", "address"),
        ("STORE=redis.shop", "address"),
        ("STORE=$(REDIS_SERVICE_HOST)", "address"),
        ("REDIS_HOST=redis", "address"),
        ("PGHOST=redis", "address"),
        ("cacheAddr2=redis", "address"),
        ("CACHE_SERVERS=other,redis", "address"),
        ("DATABASE=redis://redis/0", "address"),
        ("DATABASE=Host=redis;Username=app", "address"),
        ("STORE=https://cache.shop.example/v1", "ingress"),
        ("STORE=redis", "word"),
        ("BROKER_VHOST=redis", "word"),
        ("ALLOWED_HOSTS=localhost,redis", "word"),
        ("JOB_IMAGE=redis:7", "word"),
        ("HOST_DB=redis", "word"),
        ("DATABASE=Data Source=redis", "word"),
        ("DB_DSN=host=other user=redis", "word"),
        ("NO_PROXY=redis.shop.svc", "word"),
        ("NO_PROXY=localhost,redis", None),
        ("no_proxy=redis", None),
        ("CACHE_DRIVER=redis", None),
        ("DB_USER=redis", None),
        ("DB_PASSWORD=redis", None),
        ("POSTGRES_DB=redis", None),
        ("DATABASE_NAME=redis", None),
        ("PGDATABASE=redis", None),
    ],
)
def test_variables(variable, kind):
    name, _, value = variable.partition("=")
    assert evidence(env=[{"name": name, "value": value}]) == kind


@pytest.mark.parametrize(
    ("args", "kind"),
    [
        (["--cache-host=redis"], "address"),
        (["--cache-host", "redis"], "address"),
        (["-c", "serve --cache-host redis"], "address"),
        (["--cache-host=other", "redis"], "word"),
        (["--wait-for-db", "redis"], "word"),
        (["redis", "https://cache.shop.example", "redis:6379"], "address"),
    ],
)
def test_arguments(args, kind):
    assert evidence(args=args) == kind


def test_only_the_configmap_keys_that_the_pod_uses_count():
    def from_key(variable, key):
        return evidence(env=[{"name": variable, "valueFrom": {"configMapKeyRef": {"name": "settings", "key": key}}}])

    assert evidence(envFrom=[{"configMapRef": {"name": "settings"}}]) == "address"
    assert evidence(envFrom=[{"secretRef": {"name": "settings"}}]) is None
    assert from_key("CACHE_HOST", "cache") == "address"
    assert from_key("MODE", "mode") is None


def ingress(paths, default="", namespace="shop"):
    routes = [{"path": path, "backend": {"service": {"name": name}}} for path, name in paths.items()]
    spec = {"rules": [{"host": "shop.example", "http": {"paths": routes}}]}
    if default:
        spec["defaultBackend"] = {"service": {"name": default}}
    return namespace, {"spec": spec}


@pytest.mark.parametrize(
    ("ingresses", "is_exclusive"),
    [
        ([ingress({"/v1": "web", "/v2": "web"})], True),
        ([ingress({}, default="web")], True),
        ([ingress({"/": "web"}, default="errors")], True),
        ([ingress({"/": "web"}), ingress({"/.well-known/acme-challenge/x": "solver"})], True),
        ([ingress({"/v1": "web"}, default="cart")], False),
        ([ingress({"/": "web", "/cart": "cart"})], False),
        ([ingress({"/": "web"}), ingress({"/pay": "web"}, namespace="bank")], False),
    ],
)
def test_ingress_host_must_lead_to_one_service(ingresses, is_exclusive):
    assert ingress_hosts(ingresses) == ({"shop.example": ("shop", "web")} if is_exclusive else {})
