"""The PostgreSQL lease: how server failures affect the leader."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack

import psycopg
import pytest

from simian_army.agent.leader.lease import RenewedLease
from simian_army.agent.leader.postgres import PostgresLeaseStore
from simian_army.core.util.errors import LedgerError, NotLeader
from tests.agent.leader.contender import CLOCK
from tests.refusing import refusing_port
from tools.cluster.postgres import PASSWORD, Postgres
from tools.cluster.waiting import BUSY, pause, until

Leader = Callable[..., RenewedLease]


@pytest.fixture
def leader() -> Iterator[Leader]:
    """Create leases that are released when the test ends."""
    with ExitStack() as cleanup:

        def create(url, fleet="shop", duration=2 * BUSY, timeout=BUSY):
            store = PostgresLeaseStore(url, fleet, "me@here", CLOCK, duration, timeout, waits_for_new_server=False)
            lease = RenewedLease(store, CLOCK, duration, 0.6)
            cleanup.callback(lease.release)
            return lease

        yield create


def acquire(lease: RenewedLease) -> None:
    """Retry as an agent does, because a connection can time out on a busy machine."""
    until("the lease to be acquired", lease.try_acquire, BUSY)


def test_a_session_that_the_server_ends_is_noticed_at_the_next_question(postgres: Postgres, leader: Leader) -> None:
    mine = leader(postgres.database())
    mine.interval = 600  # a renewal would notice the closed session too
    acquire(mine)
    assert mine.seconds_left() > 0
    postgres.run("SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory'")
    until("the end to be noticed, long before it would have run out", lambda: mine.seconds_left() == 0.0, BUSY, 0.001)
    acquire(mine)


def test_a_released_lock_is_free_before_its_session_ends(postgres, leader, monkeypatch, request):
    url = postgres.database()
    mine = leader(url)
    acquire(mine)
    connection = mine.store._connection
    request.addfinalizer(connection.close)
    monkeypatch.setattr(connection, "close", lambda: None)  # a busy server ends the session some time after this call
    mine.release()
    assert not leader(url).is_held()


def test_a_pooler_in_between_is_refused_because_its_locks_are_those_of_others(
    postgres: Postgres, leader: Leader, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(psycopg.ConnectionInfo, "backend_pid", 1)  # a pooler answers with a number of its own
    with pytest.raises(NotLeader, match="pooler"):
        leader(postgres.database()).acquire()


def test_a_changed_setting_of_which_the_server_tells_its_clients_costs_no_lease(
    postgres: Postgres, leader: Leader
) -> None:
    mine = leader(postgres.database())
    acquire(mine)
    try:
        postgres.run("ALTER SYSTEM SET intervalstyle = 'iso_8601'", "SELECT pg_reload_conf()")
        for _ in range(100):
            assert mine.seconds_left() > 0
            pause(0.01)
    finally:
        postgres.run("ALTER SYSTEM RESET intervalstyle", "SELECT pg_reload_conf()")


def test_a_server_that_hangs_lets_the_time_run_out_and_keeps_nobody_waiting(postgres: Postgres, leader: Leader) -> None:
    mine = leader(postgres.database(), duration=3.0, timeout=0.5)
    acquire(mine)
    postgres.freeze()
    try:
        begun = CLOCK.monotonic()
        until("the time to run out", lambda: mine.seconds_left() == 0.0, 30, 0.01)
        assert CLOCK.monotonic() - begun < 3.1 + BUSY
        begun = CLOCK.monotonic()
        assert not mine.try_acquire()
        assert CLOCK.monotonic() - begun < 3.0 + BUSY
        assert mine.error
    finally:
        postgres.thaw()
    acquire(mine)


@pytest.mark.slow
def test_on_a_server_that_just_started_nobody_takes_what_a_living_holder_may_believe_in(
    postgres: Postgres, leader: Leader, request: pytest.FixtureRequest
) -> None:
    url = postgres.database()
    mine = leader(url, duration=9.0)
    yours = RenewedLease(PostgresLeaseStore(url, "shop", "you@there", CLOCK, 9.0, BUSY), CLOCK, 9.0)
    request.addfinalizer(yours.release)
    acquire(mine)
    postgres.kill()
    until("the end to be noticed", lambda: mine.seconds_left() == 0.0, 5, 0.001)
    begun = CLOCK.monotonic()
    postgres.start()
    assert not yours.try_acquire()
    until("the next to have it", yours.try_acquire, 60, 0.05)
    assert 8.9 <= CLOCK.monotonic() - begun < 12 + BUSY


def test_fleets_in_one_database_do_not_keep_each_other_out(postgres: Postgres, leader: Leader) -> None:
    url = postgres.database()
    one = leader(url, fleet="one")
    two = leader(url, fleet="two")
    acquire(one)
    acquire(two)
    assert one.seconds_left() > 0 and two.seconds_left() > 0


def test_a_server_that_refuses_connections_is_named_without_its_password(leader: Leader) -> None:
    with refusing_port() as port:
        mine = leader(f"postgresql://boss:{PASSWORD}@127.0.0.1:{port}/none?sslmode=prefer")
        with pytest.raises(NotLeader, match="check that the PostgreSQL server is running") as refused:
            mine.acquire()
        with pytest.raises(LedgerError) as unknown:
            mine.is_held()
        assert PASSWORD not in f"{refused.value!r} {unknown.value!r} {mine!r}"


def test_reader_with_read_only_transactions_sees_the_leader(postgres: Postgres, leader: Leader) -> None:
    url = postgres.database()
    acquire(leader(url))
    reader = leader(f"{url}?options=-cdefault_transaction_read_only%3Don")
    assert reader.store.holder()["actor"] == "me@here"
    with pytest.raises(LedgerError):
        reader.store.acquire()
