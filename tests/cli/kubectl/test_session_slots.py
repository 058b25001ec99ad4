"""Sessions wait for their share of the agent's memory, and are refused if none becomes free."""

import tempfile

import pytest
import yaml

from simian_army.cli.kubectl import session_slots
from simian_army.cli.kubectl.session_slots import count_slots, slot_kind, take_slot
from simian_army.core.errors import Refused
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


def test_full_kind_is_refused_after_a_wait_and_leaves_the_other_free(tmp_path, monkeypatch):
    (tmp_path / "limit").write_text(str(256 << 20))
    monkeypatch.setattr(session_slots, "LIMIT_FILES", [tmp_path / "limit"])
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    clock = FakeClock()
    started = clock.monotonic()

    take_slot("long-running", clock)
    with pytest.raises(Refused):
        take_slot("long-running", clock)
    assert clock.monotonic() - started >= session_slots.PATIENCE
    take_slot("short", clock)
