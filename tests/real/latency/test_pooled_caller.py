"""With ``restart_callers``, latency reaches a caller that keeps its connections. `make latency` measures more callers."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.helm.chart import Helm
from tests.real.cluster import stock_programs
from tests.real.harness.release import Release
from tests.real.harness.traffic import errors, median_ms
from tests.real.latency import trials
from tests.real.latency.scenarios import SCENARIOS
from tests.real.latency.world import Shop
from tools.cluster import build

pytestmark = [pytest.mark.slow, pytest.mark.alone]


def test_restarted_caller_is_slower_and_never_fails(shop: Shop, dns: None, tmp_path: Path) -> None:
    stock_programs.install(["python-clients"])
    scenario = replace(SCENARIOS["redis"], hold_seconds=15)
    release = Release(shop.node, Helm(build.helm(), tmp_path), tmp_path)

    with trials.install(release, [scenario]):
        trial = trials.run(release, scenario)

    (caller,) = trial.measurements
    assert trial.exit_code == 0, (tmp_path / "redis.log").read_text()
    assert caller.reported_exposed
    assert median_ms(caller.before) < scenario.delay_ms <= median_ms(caller.during)
    assert errors(caller.requests) == []
