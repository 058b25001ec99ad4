"""Sessions wait for their share of the agent's memory, and are refused if none becomes free."""

import fcntl
import tempfile
from itertools import count
from types import SimpleNamespace

import pytest
import yaml

from simian_army.cli.kubectl import session_slots
from simian_army.cli.kubectl.session_slots import count_slots, slot_kind, take_slot
from simian_army.core.util.errors import Refused
from simian_army.testing import FakeClock
from tests.helm.chart import CHART


@pytest.mark.parametrize(
    ("command", "kind"),
    [
        ("inject pod-evict shop/web", "long-running"),
        ("day --json watch", "long-running"),
        ("ready shop/web --wait=10m", "long-running"),
        ("ready shop/web", "short"),
        ("why shop/web", "short"),
        ("day stop --reason watch", None),
        *((command, None) for command in ("halt", "revert --all", "resume", "status", "approve RUN", "day pause")),
    ],
)
def test_kind_of_slot(command, kind):
    name, *arguments = command.split()
    assert slot_kind(name, arguments) == kind


def test_charts_limit_fits_five_injects_and_two_whys():
    limit = yaml.safe_load((CHART / "values.yaml").read_text())["agent"]["resources"]["limits"]["memory"]
    assert count_slots(int(limit.removesuffix("Mi")) << 20) == {"long-running": 5, "short": 2}


@pytest.fixture
def small_container(tmp_path, monkeypatch):
    """Leave room for one session of each kind, and one that waits."""
    (tmp_path / "limit").write_text(str(256 << 20))
    monkeypatch.setattr(session_slots, "LIMIT_FILES", [tmp_path / "limit"])
    monkeypatch.setattr(session_slots, "MAX_WAITING", 1)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))


def seconds_until_refused(kind):
    clock = FakeClock()
    started = clock.monotonic()
    with pytest.raises(Refused):
        take_slot(kind, clock)
    return clock.monotonic() - started


def clock_that_calls(meanwhile):
    return SimpleNamespace(monotonic=count().__next__, wait=lambda *_: meanwhile())


@pytest.mark.usefixtures("small_container")
def test_full_kind_is_refused_after_a_wait_and_leaves_the_other_free():
    take_slot("long-running", FakeClock())
    assert seconds_until_refused("long-running") >= session_slots.PATIENCE
    take_slot("short", FakeClock())


@pytest.mark.usefixtures("small_container")
def test_waiting_session_takes_a_freed_slot_and_leaves_the_queue(tmp_path):
    with (tmp_path / "simian-short-0.lock").open("w") as other_session:
        fcntl.flock(other_session, fcntl.LOCK_EX)
        take_slot("short", clock_that_calls(other_session.close))
    assert seconds_until_refused("short") >= session_slots.PATIENCE


@pytest.mark.usefixtures("small_container")
def test_session_is_refused_immediately_if_too_many_are_waiting():
    waits = set()
    take_slot("short", FakeClock())
    with pytest.raises(Refused):
        take_slot("short", clock_that_calls(lambda: waits.add(seconds_until_refused("short"))))
    assert waits == {0}
