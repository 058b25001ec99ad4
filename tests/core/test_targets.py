"""Resolving the target names that users type."""

import pytest

from simian_army.core.model import Target
from simian_army.core.targets import NamedScope, resolve

WEB = Target("kubernetes", "pod", "uid-1", "web-1", "shop", "shop/Deployment/web", None, {})
REDIS = Target("toxiproxy", "proxy", "eu/redis", "redis", "eu", "", None, {})


@pytest.mark.parametrize("name", ["shop", "ns shop", "ns/shop", "namespace shop", "namespace/shop"])
def test_a_namespace_is_named_as_in_kubectl(name: str) -> None:
    assert resolve(name, [WEB]) == NamedScope("shop")


@pytest.mark.parametrize("name", ["proxy redis", "proxy/redis", "proxies redis", "proxies/redis"])
def test_a_kind_may_be_in_the_plural(name: str) -> None:
    assert resolve(name, [REDIS, WEB]) is REDIS
