"""A halt arrives while a fault's evidence is being read. All time limits are the shipped ones."""

import json
import threading
from pathlib import Path
from typing import Any

import pytest

from simian_army.actions.halt import halt_fleet
from simian_army.app.context import read_config
from simian_army.engine.evidence.cloud_workloads import CloudWorkloads
from simian_army.measuring.run_measurements import MeasuredRun, RunMeasurements
from tests.platforms.aws.ecs import OPTED_IN
from tests.stories.aws.estate import Estate
from tests.stories.shop import FAILED, monkey
from tests.stub_server import Reply, serving
from tools.cluster.waiting import BUSY, until

pytestmark = pytest.mark.slow

SAMPLES = 4
"""A halted run takes at most this many samples after its faults have been judged."""


def halt_during_first_read(monkeypatch: pytest.MonkeyPatch) -> None:
    """Halt the fleet as the stopped tasks are first read, and let that read outlast the halted run's last samples."""
    poll = CloudWorkloads.poll
    end_sample = RunMeasurements.end_sample
    is_halted = threading.Event()
    is_measuring = list[bool]()

    def count_sample(measurements: RunMeasurements, run: MeasuredRun) -> None:
        end_sample(measurements, run)
        if is_halted.is_set():
            is_measuring.append(run.conclusion is None)

    def read_slowly(*args: Any) -> bool:
        if not is_halted.is_set():
            halt_fleet(read_config(Path("simian.yaml")), "incident", look_for_agent=False)
            is_halted.set()
            until("the last samples", lambda: len(is_measuring) >= SAMPLES or not all(is_measuring), BUSY)
        return poll(*args)

    monkeypatch.setattr(RunMeasurements, "end_sample", count_sample)
    monkeypatch.setattr(CloudWorkloads, "poll", read_slowly)


@pytest.mark.parametrize("recovers", [True, False])
def test_halt_keeps_a_failed_probe(estate: Estate, monkeypatch: pytest.MonkeyPatch, recovers: bool) -> None:
    estate.ecs.service("web", OPTED_IN, desiredCount=4)
    estate.ecs.state.is_paused = not recovers
    halt_during_first_read(monkeypatch)
    statuses = [200]

    with serving(lambda _: Reply(statuses[-1])) as page:
        tasks = monkey("tasks", "task-stop", on="aws", steady_state=f"[{{http: '{page.url}'}}]")
        estate.configure(tasks, limit="1m" if recovers else "1s")
        with estate.after("ecs:StopTask", lambda: statuses.append(500)):
            done = estate.simian("once", "tasks")

    assert done.returncode == FAILED, done.stdout
    outcome = json.loads(estate.simian("audit", "--phase", "judged", "--json").stdout)
    assert outcome["data"]["evidence"]["probes"]
