"""The schedule that ``simian init`` writes gives each workload of a large cluster its turn."""

from collections import defaultdict
from datetime import timedelta
from zoneinfo import ZoneInfo

import pytest

from simian_army.app.context import read_config
from simian_army.app.limits import budget_guard, due_after, working_week
from simian_army.app.monkeys import schedule_of
from simian_army.core.util.values import replace
from simian_army.engine.decisions.guards import Guards
from simian_army.forecast.simulation import FireList, Simulation
from simian_army.safety.budget import Limits
from simian_army.scheduler.fire_times import upcoming
from simian_army.testing.fakes import NOW
from tools.command import run_simian
from tools.simulations.memory_fleet import member, open_fleet

WORKLOADS = 280
PODS = (3, 3, 3, 3, 3, 3, 3, 4, 6, 20)
"""The workloads' sizes. `at_least_one` does not apply to in-memory targets, so each needs at least three."""


def plan_month(settings, folder):
    """Return the time and the workload of each fault in the next 30 days."""
    pods = [member(group, number) for group in range(WORKLOADS) for number in range(PODS[group % len(PODS)])]
    schedule = schedule_of(settings.monkeys[0].schedule, working_week(settings))
    month = FireList(lambda name, after: upcoming(schedule, after, ZoneInfo("UTC"), name), NOW, NOW + timedelta(30))
    with open_fleet(folder, pods, Limits()) as fleet:
        guards = Guards([budget_guard(settings)])
        context = replace(fleet.context, guards=guards, due_after=due_after(settings, fleet.context.ledger))
        runs = Simulation.of(context, {"pods": replace(fleet.monkey, hold=timedelta(0))}, NOW).fires(month)
        return [(run.at, checked.fault.target.group) for run in runs for checked in run.faults]


@pytest.mark.slow
def test_every_workload_gets_a_turn_and_none_more_than_two_a_week(tmp_path):
    run_simian("init", cwd=tmp_path)
    settings = read_config(tmp_path / "simian.yaml").settings

    faults = plan_month(settings, tmp_path)

    turns = defaultdict(list)
    for at, workload in faults:
        turns[workload].append(at)
    assert len(turns) == WORKLOADS
    for times in turns.values():
        assert all(third - first >= timedelta(days=7) for first, third in zip(times, times[2:], strict=False))
    busiest_day = max(sum(start <= at < start + timedelta(days=1) for at, _ in faults) for start, _ in faults)
    assert settings.safety.budget.per_day.limit - busiest_day >= 15, "room for faults by hand"
