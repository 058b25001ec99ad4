"""Resolving the target names that users type."""

import pytest

from simian_army.core.model.entities import Target
from simian_army.core.model.targets import NamedScope, is_called, resolve
from simian_army.core.util.errors import UsageError
from simian_army.terminal.options import in_namespace

WEB = Target("kubernetes", "pod", "uid-1", "web-1", "shop", "shop/Deployment/web", None, {})
REDIS = Target("toxiproxy", "proxy", "eu/redis", "redis", "eu", "", None, {})


@pytest.mark.parametrize("name", ["shop", "ns shop", "ns/shop", "namespace shop", "namespace/shop"])
def test_a_namespace_is_named_as_in_kubectl(name: str) -> None:
    assert resolve(name, [WEB]) == NamedScope("shop")


@pytest.mark.parametrize("name", ["proxy redis", "proxy/redis", "proxies redis", "proxies/redis"])
def test_a_kind_may_be_in_the_plural(name: str) -> None:
    assert resolve(name, [REDIS, WEB]) is REDIS


@pytest.mark.parametrize("name", ["web", "shop/web", "deploy shop/web", "deployment.apps/web", "shop/Deployment/web"])
def test_a_name_may_repeat_its_namespace_or_have_an_api_group(name: str) -> None:
    assert resolve(in_namespace(name, "shop"), [REDIS, WEB]) is WEB


@pytest.mark.parametrize(
    ("name", "namespace"),
    [("web", "deployments"), ("shop", "ns"), ("shop/web", "bank"), ("deployment shop/web", "bank"), ("", "web")],
)
def test_a_namespace_confines_the_name(name: str, namespace: str) -> None:
    assert not is_called(in_namespace(name, namespace), WEB)
    with pytest.raises(UsageError, match="not found"):
        resolve(in_namespace(name, namespace), [WEB])


def test_a_kind_of_another_api_group_is_another_kind() -> None:
    assert is_called("deployment.apps/web", WEB)
    assert not is_called("deployment.example.com/web", WEB)
