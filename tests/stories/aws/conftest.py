from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from simian_army.app import aws
from simian_army.embedded.aws import CloudServer
from simian_army.engine.evidence import cloud_workloads
from tests.platforms.aws.world import World, quick_botocore
from tests.stories.aws.estate import Estate
from tools.cluster.waiting import BUSY


@pytest.fixture(autouse=True)
def long_aws_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    """The first request to a service imports its part of moto, which can take a busy machine longer than the timeout."""
    monkeypatch.setattr(aws, "AwsSettings", partial(aws.AwsSettings, connect=BUSY, timeout=BUSY))


@pytest.fixture
def estate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Estate]:
    """An empty account, and in the current folder a fleet without monkeys."""
    monkeypatch.chdir(tmp_path)
    with quick_botocore(), CloudServer() as server:
        estate = Estate(World(server))
        estate.configure()
        yield estate


@pytest.fixture
def unwatched_new_tasks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Skip the 30 s for which a new task without a health check must stay up."""
    monkeypatch.setattr(cloud_workloads, "NEW_TASK_WATCH", 0.0)
