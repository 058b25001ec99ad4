"""Which Services a workload names, and which select its pods."""

import pytest

from simian_army.core.model.kubernetes.services import selecting_services
from simian_army.platforms.kubernetes.services.service_names import named_services

CACHE = ("shop", "cache")


def pod(**container):
    return {"spec": {"containers": [container]}}


def names(text, namespace="shop"):
    return named_services(pod(env=[{"name": "X", "value": text}]), namespace)


@pytest.mark.parametrize(
    "text",
    [
        "cache",
        "cache:6379",
        "cache:$(PORT)",
        "cache.shop",
        "cache.shop.svc",
        "cache.shop.svc.cluster.local.",
        "cache-0.cache.shop.svc:6379",
        "redis://user:secret@cache:6379/0",
        "jdbc:postgresql://cache/orders",
        "dns:///cache:50051",
        "user:secret@tcp(cache:3306)/orders",
        "other:9092,cache:9092",
        "Host=cache;Port=5432",
        '{"url": "http://cache"}',
        "exec server --cache=cache:6379",
        "$(CACHE_SERVICE_HOST)",
    ],
)
def test_named(text):
    assert CACHE in names(text)


@pytest.mark.parametrize(
    "text",
    [
        "cache-admin",
        "memcache:11211",
        "my_cache",
        "cache.example.com",
        "cache.shop.example.com",
        "example.cache",
        "cache.other",
        "/var/cache",
        "cache/data",
        "http://other/cache",
        "cache://other",
        "postgres://cache:cache@db/cache",
        "cache@example.com",
        "--cache",
        "--cache=off",
        "cache=off",
        "http://other/?mode=cache",
        "$(MEMCACHE_SERVICE_HOST)",
    ],
)
def test_not_named(text):
    assert CACHE not in names(text)


def test_other_namespaces_need_the_qualified_name():
    assert CACHE not in names("cache", "billing")
    assert CACHE in names("cache.shop", "billing")


def test_commands_arguments_and_sidecars_count():
    assert CACHE in named_services(pod(command=["wait-for", "cache:6379"]), "shop")
    assert CACHE in named_services({"spec": {"initContainers": [{"args": ["cache"]}]}}, "shop")


def test_selecting_services():
    web = {"spec": {"selector": {"app": "web"}}}
    canary = {"spec": {"selector": {"app": "web", "track": "canary"}}}
    external = {"spec": {"selector": {"app": "web"}, "type": "ExternalName"}}

    assert selecting_services([web, canary, external, {"spec": {}}], {"app": "web", "track": "stable"}) == [web]
