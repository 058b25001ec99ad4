"""One embedded AWS server per test file, which is reset for each test."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.embedded.aws import CloudServer
from tests.faults.fis.account import Account
from tests.platforms.aws.world import World, quick_botocore


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    with CloudServer() as server, quick_botocore():
        yield World(server)


@pytest.fixture
def account(world: World, tmp_path: Path) -> Account:
    world.server.reset()
    return Account(world, tmp_path)
