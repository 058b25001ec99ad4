"""A slice of `make monkeys`, with scenarios whose results do not depend on response times."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.real.harness.release import open_release
from tests.real.monkeys import trials
from tests.real.monkeys.criteria import judge_verdict
from tests.real.monkeys.scenarios import SCENARIOS

pytestmark = [pytest.mark.slow, pytest.mark.alone, pytest.mark.timeout(900, func_only=True)]


@pytest.mark.usefixtures("built_image")
def test_sound_weak_and_unfelt_workloads_get_their_verdicts(tmp_path: Path) -> None:
    scenarios = [SCENARIOS["evict-sound"], SCENARIOS["secret-weak"]]
    with (
        open_release(tmp_path, trials.runtimes(scenarios)) as release,
        trials.install(release, scenarios) as testbed,
        ThreadPoolExecutor() as pool,
    ):
        (sound,), (unfelt, weak) = pool.map(lambda scenario: list(trials.run(release, testbed, scenario)), scenarios)

    assert weak.failures
    for trial in (sound, unfelt, weak):
        missed = [str(criterion) for criterion in judge_verdict(trial) if not criterion.is_met]
        assert not missed, (tmp_path / f"{trial.name}.log").read_text()
