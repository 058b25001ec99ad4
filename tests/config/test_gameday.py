"""Parsing game day files. Each error has a line number and a suggested fix."""

from datetime import timedelta
from pathlib import Path

import pytest

from simian_army.agent.game_day_steps import step_of
from simian_army.config.gameday import load_gameday
from simian_army.core.util.errors import ConfigError
from tests.config.samples import KNOWN

HOME = Path(__file__).parents[2]


def test_the_example_loads_and_an_agent_reads_its_steps_as_they_were_written() -> None:
    steps = load_gameday(HOME / "examples" / "gameday.yaml", KNOWN).steps
    assert [step.entry for step in steps] == ["pods", "pods", "gameday", "pods"]
    assert [step.expect for step in steps] == ["injected", "refused", "injected", "any"]
    assert steps[2].overlap and steps[2].hold == timedelta(minutes=2)
    assert steps[2].what == "node-cordon on node node-c"
    read = step_of(steps[2].json())
    assert (read.fault, read.use, read.params, read.hold) == ("node-cordon", "", {}, timedelta(minutes=2))


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        (
            "{monkey: podz}",
            "day.yaml:4 steps[1].monkey: monkey podz is not defined in the configuration; did you mean pods?",
        ),
        (
            "{fault: node-cordn, target: x}",
            "fault node-cordn is not available on any configured platform; did you mean",
        ),
        (
            "{fault: node-cordon}",
            "steps[1].fault: a step with a fault requires a target; add one, such as `target: pod shop/web-1`",
        ),
        ("{monkey: pods, fault: node-cordon}", "steps[1]: specify either `monkey` or `fault` (this step has both)"),
        (
            "{monkey: pods, hold: 6m}",
            "steps[1].hold: must not exceed 5 min, the fault duration (`hold`) of monkey pods",
        ),
        (
            "{monkey: pods, params: {a: 1}}",
            "steps[1].params: `params` applies only to `fault` steps, not to `monkey` steps; remove it",
        ),
        (
            "{fault: pod-delete, target: x, params: {grase: 1}}",
            "pod-delete has no parameter grase; did you mean grace?",
        ),
        (
            "{monkey: pods, steady_state: [{node_pressure: true}]}",
            "steps[1].steady_state[0].node_pressure: `node_pressure` refers to the fault's target",
        ),
        (
            "{monkey: pods, steady_state: [{alertmanager: 'http://a', matchers: ['pod=\"$name\"']}]}",
            "steps[1].steady_state[0].matchers: `matchers` refers to the fault's target",
        ),
        (
            "{monkey: pods, pause: aks}",
            "steps[1].pause: 'aks' is not a valid pause: use a duration such as 90s or 30m, or `ask`",
        ),
        ("{monkey: pods, pause: 5}", "steps[1].pause: '5' is not a valid pause"),
        (
            "{monkey: pods, pause: 2d}",
            "steps[1].pause: 2d is too long: the maximum is 12 h. To pause until an operator continues the game day, use `ask`",
        ),
        ("{monkey: pods, expect: boom}", "steps[1].expect: must be 'injected', 'denied' or 'any'"),
    ],
)
def test_a_mistake_in_a_step_is_the_only_one_reported(tmp_path: Path, step: str, expected: str) -> None:
    file = tmp_path / "day.yaml"
    file.write_text(f"name: a day\nsteps:\n  - {{monkey: pods}}\n  - {step}\n")
    with pytest.raises(ConfigError) as caught:
        load_gameday(file, KNOWN)
    (mistake,) = caught.value.mistakes
    assert expected in str(mistake)


def test_a_game_day_has_steps(tmp_path: Path) -> None:
    file = tmp_path / "day.yaml"
    file.write_text("name: x\nsteps: []")
    with pytest.raises(ConfigError, match="day.yaml:2 steps:"):
        load_gameday(file, KNOWN)
