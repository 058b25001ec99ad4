"""An unreadable namespace or server does not prevent a monkey from using the others."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Any, cast

import pytest

from simian_army.core.model.entities import Selector, Target
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import Forbidden, PlatformError


class Namespaces:
    """A platform with a pod in each namespace; some may not be read."""

    def __init__(self, *forbidden: str) -> None:
        self.forbidden = forbidden

    def parts(self, selector: Selector) -> Sequence[Selector]:
        return [replace(selector, scopes=(scope,)) for scope in selector.scopes]

    def find(self, selector: Selector) -> list[Target]:
        for scope in selector.scopes:
            if scope in self.forbidden:
                raise Forbidden("403")
        return [Target("kubernetes", "pod", scope, "web", scope, "", None, {}) for scope in selector.scopes]


def monkey(platform: object) -> ConfiguredMonkey:
    selectors = (Selector("pod", ("cart", "shop")),)
    return ConfiguredMonkey("pods", "chaos", cast("Any", None), cast("Any", platform), selectors, timedelta(0))


def test_what_can_be_read_is_found_and_the_gap_is_named() -> None:
    found, gaps = monkey(Namespaces("cart")).search()
    assert ([target.scope for target in found], gaps) == (["shop"], ["cart: 403"])
    assert monkey(Namespaces()).search()[1] == []


def test_if_nothing_can_be_read_that_is_an_error() -> None:
    with pytest.raises(PlatformError):
        monkey(Namespaces("cart", "shop")).find()
