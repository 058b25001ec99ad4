"""Fixtures that run the ledger's tests on both SQLite and PostgreSQL."""

from collections.abc import Callable
from pathlib import Path

import pytest

from tests.ledger.places import File, Place, Served
from tools.cluster.postgres import Postgres


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.real)])
def new_place(request: pytest.FixtureRequest) -> Callable[[Path], Place]:
    """What makes an empty place; the folder is for the files beside it."""
    if request.param == "sqlite":
        return lambda folder: File(folder / "simian.db")
    server = request.getfixturevalue("postgres")
    return lambda folder: Served(server, server.database(), folder / "fleet.head")


@pytest.fixture
def place(new_place: Callable[[Path], Place], tmp_path: Path) -> Place:
    return new_place(tmp_path)


@pytest.fixture
def served(postgres: Postgres, tmp_path: Path) -> Served:
    return Served(postgres, postgres.database(), tmp_path / "fleet.head")
