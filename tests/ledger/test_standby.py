"""After a failover, neither the ledger's writes nor the leader's lock stay on the standby."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.agent.leader.postgres import PostgresLeaseStore
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import LedgerError
from tests.ledger.places import Served, note, opened
from tools.cluster.postgres import PASSWORD, Postgres, find_binaries

pytestmark = pytest.mark.real


@pytest.fixture(scope="module")
def standby(postgres: Postgres) -> Iterator[Postgres]:
    with Postgres(find_binaries()) as server:
        server.run("CREATE DATABASE replicated")
        postgres.run("CREATE DATABASE replicated")
        server.demote()
        yield server


def test_standby_grants_no_leader_lock(standby: Postgres) -> None:
    store = PostgresLeaseStore(standby.url("postgres"), "shop", "ann", SystemClock(), 15, waits_for_new_server=False)
    with pytest.raises(LedgerError, match="read-only"):
        store.acquire()
    with pytest.raises(LedgerError, match="standby"):
        store.is_taken()


def test_url_with_two_servers_uses_the_writable_one(standby: Postgres, postgres: Postgres, tmp_path: Path) -> None:
    url = f"postgres://boss:{PASSWORD}@127.0.0.1:{standby.port},127.0.0.1:{postgres.port}/replicated"
    with opened(Served(postgres, url, tmp_path / "fleet.head")) as ledger:
        assert ledger.append(note())[0].seq == 1


def test_write_to_a_standby_advises_the_primary(standby: Postgres, tmp_path: Path) -> None:
    with pytest.raises(LedgerError, match="connect to the primary"):
        opened(Served(standby, standby.url("postgres"), tmp_path / "fleet.head"))
