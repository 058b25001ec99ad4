"""Fixtures for the story tests."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.app import halt_sources
from simian_army.config import probes
from simian_army.core.util import threads
from simian_army.engine import extension, hold
from simian_army.engine.evidence import cloud_workloads, group_recovery, liveness, pod_watch
from simian_army.measuring import request_stream, sampling
from simian_army.recovery import uninstall
from simian_army.safety.halts import reader as halt_reader
from simian_army.safety.halts import state as halt_state
from tests.stories.game_day_objects import Team, open_team
from tests.stories.rollouts import HealthPage
from tests.stories.shop import CORDON_NODES, EVICT_PODS, Shop, open_shop
from tests.stub_server import serving
from tools.cluster.waiting import BUSY


@pytest.fixture(autouse=True)
def short_intervals(monkeypatch: pytest.MonkeyPatch) -> None:
    """Look more often than the product does, so that tests wait less."""
    monkeypatch.setattr(hold, "TICK", 0.05)
    monkeypatch.setattr(hold, "IDLE_TICK", 0.05)
    monkeypatch.setattr(hold, "RECOVERY_EVERY", 0.1)
    monkeypatch.setattr(group_recovery, "CHECK_EVERY", (0.1, 0.5))
    monkeypatch.setattr(uninstall, "POLL_INTERVAL", 0.1)


@pytest.fixture(autouse=True)
def long_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    """A busy machine can stall a test for seconds, and one late response denies a fault or changes its result."""
    monkeypatch.setattr(probes, "DEFAULT_TIMEOUT", 10.0)  # the longest that users can set
    monkeypatch.setattr(request_stream, "LONGEST_STALL", BUSY)
    monkeypatch.setattr(pod_watch, "LAST_LIST_SECONDS", BUSY)
    monkeypatch.setattr(extension, "OBJECTION_LIMIT", BUSY)
    monkeypatch.setattr(halt_sources, "CLUSTER_TIMEOUT", BUSY)
    monkeypatch.setattr(threads, "LIMIT", BUSY)
    for module in (pod_watch, liveness, cloud_workloads):
        monkeypatch.setattr(module, "TIME_LIMIT", BUSY)
    for module in (halt_reader, halt_state):
        monkeypatch.setattr(module, "TIMEOUT", BUSY)


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    """The shop, with a monkey that evicts pods and one that cordons nodes."""
    with open_shop(tmp_path) as shop:
        shop.configure(EVICT_PODS, CORDON_NODES)
        yield shop


@pytest.fixture
def page(monkeypatch: pytest.MonkeyPatch) -> Iterator[HealthPage]:
    """A health page that is good until the test breaks it."""
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.2)
    page = HealthPage()
    with serving(page.answer) as server:
        page.url = server.url
        yield page


@pytest.fixture
def team(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> Team:
    """The team of the namespace ``shop``, in a cluster with GameDay objects."""
    return open_team(shop, monkeypatch)
