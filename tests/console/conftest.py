"""Fixtures for the console's tests: the embedded shop, a console for it, and Chromium."""

from collections.abc import Iterator

import pytest

from simian_army.console import coverage, fleet_state, now, routes, workload_state
from tests.chromium import browser, tabs
from tests.console.visitor import Visitor, visiting
from tests.stories.conftest import long_timeouts, shop, short_intervals
from tests.stories.shop import Shop
from tools.cluster.waiting import BUSY

__all__ = ["browser", "long_timeouts", "shop", "short_intervals", "tabs"]


@pytest.fixture(autouse=True)
def pages_change_soon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(routes, "EVERY", 0.2)
    monkeypatch.setattr(fleet_state, "FRESH", 0.0)
    monkeypatch.setattr(fleet_state, "PATIENCE", BUSY)
    monkeypatch.setattr(coverage, "PATIENCE", BUSY)
    monkeypatch.setattr(now, "PATIENCE", BUSY)
    monkeypatch.setattr(workload_state, "PATIENCE", BUSY)


@pytest.fixture
def visitor(shop: Shop) -> Iterator[Visitor]:
    """Somebody at a console that may look and stop."""
    with visiting(shop) as visitor:
        yield visitor
