"""A PostgreSQL ledger can be shared between machines, never reveals its password, and has a timeout on every call."""

import logging
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest

from simian_army.core.events.event import Phase
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import AlreadyThere, LedgerError
from simian_army.core.util.files import beside
from simian_army.engine.outbox import Outbox
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.postgres import WRITABLE, PostgresDatabase, _connect, connect_options
from simian_army.ledger.url import parse_url
from tests.ledger.places import NOW, Served, filled, intent, note, opened, verified
from tools.cluster.postgres import PASSWORD, Postgres
from tools.cluster.waiting import BUSY, until

CLOCK = SystemClock()
PROMISE = 5.0
"""Seconds within which a call answers or fails."""


@pytest.mark.parametrize(
    ("old", "new", "fix"),
    [
        (PASSWORD, "sesame", "correct user and password"),
        ("/test_", "/none_", "CREATE DATABASE"),
        (PASSWORD, "open@sesame", "%40"),
        ("127.0.0.1:", "127.0.0.1:sesame", "not a valid database URL"),
        ("postgresql:", "mysql:", "postgresql://"),
        ("postgresql:", "postgresql+psycopg2:", "postgresql://"),
    ],
    ids=["password", "database", "raw @", "port", "another database", "another driver"],
)
def test_a_wrong_url_is_refused_without_its_password(
    served: Served, old: str, new: str, fix: str, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    with pytest.raises(LedgerError, match=fix) as failed:
        opened(replace(served, url=served.url.replace(old, new)))
    assert "sesame" not in "".join(traceback.format_exception(failed.value)) + caplog.text


@pytest.mark.parametrize(
    ("url", "options"),
    [
        (
            "postgresql+psycopg://me:a%40b@db:5433/fleet?sslmode=require",
            {"user": "me", "password": "a@b", "host": "db", "port": "5433", "dbname": "fleet", "sslmode": "require"},
        ),
        ("postgresql:///fleet?host=/run/postgresql", {"dbname": "fleet", "host": "/run/postgresql"}),
        ("postgresql://[::1]/fleet", {"dbname": "fleet", "host": "::1"}),
        ("postgresql:///fleet?host=a:1&host=b:2", {"dbname": "fleet", "host": "a,b", "port": "1,2", **WRITABLE}),
        ("postgresql:///fleet?host=a,b&port=1,2", {"dbname": "fleet", "host": "a,b", "port": "1,2", **WRITABLE}),
        ("postgresql://a:1,[::1],c:3/fleet", {"dbname": "fleet", "host": "a,::1,c", "port": "1,,3", **WRITABLE}),
        ("postgres://db/fleet", {"dbname": "fleet", "host": "db"}),
    ],
)
def test_a_url_says_how_to_connect(url: str, options: dict[str, str]) -> None:
    assert connect_options(parse_url(url)) == options


def test_a_password_in_the_query_works_and_is_shown_nowhere(served: Served) -> None:
    url = served.url.replace(f":{PASSWORD}", "")
    with opened(replace(served, url=f"{url}?password={PASSWORD}")) as ledger:
        assert PASSWORD not in f"{ledger!r} {ledger.database!r}"
    with pytest.raises(LedgerError) as failed:
        opened(replace(served, url=f"{url}?sslpassword={PASSWORD}"))
    assert PASSWORD not in "".join(traceback.format_exception(failed.value))


def test_a_second_machine_begins_its_own_head_and_both_see_the_whole_chain(served: Served, tmp_path: Path) -> None:
    filled(served, 3)
    other = replace(served, head=tmp_path / "other.head")
    with opened(other) as there, opened(served) as here:
        for number in range(4):
            (there if number % 2 else here).append(note(run=f"x{number}"))
        assert here.verify() == there.verify() == []
    served.tamper("DELETE FROM events WHERE seq > 5")
    for machine in (served, other):
        assert any("truncated" in line for line in verified(machine))


def test_the_table_cannot_be_emptied(served: Served) -> None:
    filled(served, 3)
    with pytest.raises(psycopg.Error, match="append-only"):
        served.raw("TRUNCATE events")


def test_head_file_that_cannot_be_written_undoes_no_append(served: Served) -> None:
    with opened(served) as ledger:
        lock = beside(served.head, "lock")
        lock.unlink()
        lock.mkdir()
        assert ledger.append(note())[0].seq == 1
        lock.rmdir()
    assert verified(served) == []


def test_an_event_is_on_the_disk_whatever_the_database_is_set_to(served: Served) -> None:
    def show(setting: str) -> object:
        with opened(served) as ledger, ledger.database.write() as connection:
            return connection.value(f"SHOW {setting}")

    name = served.url.rpartition("/")[2]
    served.raw(f"ALTER DATABASE {name} SET synchronous_commit = off")
    served.raw(f"ALTER DATABASE {name} SET default_transaction_isolation = serializable")
    assert (show("synchronous_commit"), show("transaction_isolation")) == ("on", "read committed")
    served.raw(f"ALTER DATABASE {name} SET synchronous_commit = remote_apply")
    assert show("synchronous_commit") == "remote_apply", "stricter stays"


def test_a_database_that_cannot_keep_every_name_is_refused(postgres: Postgres, tmp_path: Path) -> None:
    postgres.run("CREATE DATABASE latin ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0")
    with pytest.raises(LedgerError, match="UTF8"):
        opened(Served(postgres, postgres.url("latin"), tmp_path / "latin.head"))


# While the server does not answer


def error_of(work: Callable[[], object]) -> LedgerError:
    """Return the error with which this fails, within the promised time."""
    begun = CLOCK.monotonic()
    with pytest.raises(LedgerError) as failed:
        work()
    assert CLOCK.monotonic() - begun < PROMISE + BUSY
    assert not isinstance(failed.value, AlreadyThere)
    assert PASSWORD not in str(failed.value)
    return failed.value


CALLS: tuple[Callable[[SqlLedger], object], ...] = (
    lambda ledger: ledger.append(note()),
    lambda ledger: ledger.reserve(intent(), lambda _a, _h: []),
    lambda ledger: ledger.halted(),
    lambda ledger: ledger.attempts(NOW),
    lambda ledger: ledger.open_faults(),
    lambda ledger: ledger.last_seq(),
    lambda ledger: ledger.query(),
    lambda ledger: ledger.verify(),
)


@pytest.mark.slow
def test_calls_fail_in_time_and_the_same_ledger_goes_on_afterwards(served: Served) -> None:
    with opened(served) as ledger:
        served.server.kill()
        try:
            for call in CALLS:
                error_of(lambda call=call: call(ledger))  # type: ignore[misc]
            error_of(lambda: opened(served))
        finally:
            served.server.start()
        for call in CALLS:
            call(ledger)
        assert [event.phase for event in ledger.query()] == [Phase.FIRED, Phase.INTENDED]
        assert ledger.verify() == []


@pytest.mark.slow
def test_many_calls_to_a_server_that_hangs_all_fail_in_time(served: Served) -> None:
    failed: list[LedgerError] = []
    with opened(served) as ledger:
        served.server.freeze()
        try:
            calls = [lambda: failed.append(error_of(ledger.halted)), lambda: failed.append(error_of(ledger.last_seq))]
            threads = [threading.Thread(target=call) for call in calls * 10]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
        finally:
            served.server.thaw()
        assert len(failed) == 20
        assert ledger.halted() is None


def test_an_attempt_to_connect_that_never_ends_is_left_and_closed_when_it_does() -> None:
    answer = threading.Event()
    closed = threading.Event()

    class LateConnection:
        def __init__(self) -> None:
            answer.wait(60)

        def close(self) -> None:
            closed.set()

    with pytest.raises(psycopg.OperationalError, match="no response"):
        _connect(LateConnection, 0.05)
    answer.set()
    assert closed.wait(30)


def test_a_connection_that_ends_in_mid_transaction_leaves_nothing(served: Served) -> None:
    def end_connections(_a: object, _h: object) -> list[object]:
        others = "datname = current_database() AND pid <> pg_backend_pid()"
        served.raw(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE {others}")
        return []

    with opened(served) as ledger:
        error = error_of(lambda: ledger.reserve(intent(), end_connections))  # type: ignore[arg-type]
        assert "the connection to the server was lost" in str(error)
        assert ledger.last_seq() == 0
        assert ledger.reserve(intent(), lambda _a, _h: [])[0]
        assert ledger.verify() == []


@contextmanager
def lost_answer(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Have the server carry out a COMMIT, and end the connection before it answers."""
    commit = psycopg.Connection.commit

    def lose_answer(connection: psycopg.Connection[object]) -> None:
        commit(connection)
        connection.close()
        raise psycopg.OperationalError("the connection is lost")

    with monkeypatch.context() as patch:
        patch.setattr(psycopg.Connection, "commit", lose_answer)
        yield


def test_what_is_written_again_after_a_lost_answer_stands_once(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    with opened(served) as ledger:
        outbox = Outbox(ledger)
        with lost_answer(monkeypatch):
            error_of(lambda: ledger.reserve(intent(), lambda _a, _h: []))
        assert ledger.last_seq() == 1, "it was written all the same"
        with lost_answer(monkeypatch):
            outbox.write(note(Phase.REVERTED, "r0", "a"))
        assert ledger.last_seq() == 2
        written, (denied,) = ledger.reserve(intent(), lambda _a, _h: [])
        assert (written, denied.guard) == (None, "lock")
        assert outbox.behind
        outbox.retry()
        assert not outbox.behind
        assert ledger.last_seq() == 2
        assert ledger.verify() == []


@pytest.mark.slow
def test_a_process_that_hangs_in_mid_transaction_keeps_the_others_out_for_seconds_only(served: Served) -> None:
    entered = threading.Event()
    go_on = threading.Event()
    errors: list[LedgerError] = []

    def hang(_a: object, _h: object) -> list[object]:
        entered.set()
        go_on.wait(60 + BUSY)
        return []

    def reserve() -> None:
        with opened(served) as other, pytest.raises(LedgerError) as failed:
            other.reserve(intent(), hang)  # type: ignore[arg-type]
        errors.append(failed.value)

    def can_write() -> bool:
        try:
            return bool(ledger.append(note()))
        except LedgerError:
            return False

    with opened(served) as ledger:
        thread = threading.Thread(target=reserve)
        thread.start()
        assert entered.wait(60)
        begun = CLOCK.monotonic()
        until("the ledger to be writable", can_write, 60)
        assert CLOCK.monotonic() - begun < 2 * PROMISE + BUSY
        go_on.set()
        thread.join()
        assert errors, "it is told that nothing was written"
        assert ledger.open_faults() == []
        assert ledger.verify() == []


@pytest.mark.parametrize(("error", "is_full"), [("disk_full", True), ("insufficient_privilege", False)])
def test_only_a_full_disk_makes_the_ledger_full(
    served: Served, monkeypatch: pytest.MonkeyPatch, error: str, is_full: bool
) -> None:
    monkeypatch.setattr("simian_army.ledger.postgres._USE_SPACE", f"DO $$ BEGIN RAISE {error}; END $$")
    with opened(served) as ledger:
        assert ledger.database.is_full() == is_full


def test_read_only_role_finds_the_primary_among_several_hosts(served: Served) -> None:
    with opened(served):
        server = served.url.partition("@")[2].partition("/")[0]
        url = served.url.replace(server, f"{server},{server}") + "?options=-cdefault_transaction_read_only%3Don"
        with closing(PostgresDatabase(parse_url(url))) as database:
            with database.read() as connection:
                assert connection.value("SELECT 1") == 1
            with pytest.raises(LedgerError, match="read-only"), database.write() as connection:
                connection.execute("CREATE TABLE other (number int)")


def test_batch_with_a_stored_event_is_rejected_without_a_warning(served: Served, caplog) -> None:
    stored = replace(note(Phase.FOUND), key="once")
    with opened(served) as ledger:
        ledger.append(stored)
        caplog.clear()
        for _ in range(100):  # psycopg warns only if the error arrives before it has sent the whole batch
            with pytest.raises(AlreadyThere):
                ledger.append(stored, *[note(Phase.FOUND)] * 5)
    assert caplog.records == []
