"""The ``world`` fixture for the recovery tests."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.recovery.world import World


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    """Levers that faults pull. A test adds what a crash left: events, marks and records."""
    world = World(tmp_path)
    yield world
    world.ledger.close()
