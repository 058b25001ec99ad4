"""A file and the ledger store the same bounded history, without losing entries."""

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import pytest

from simian_army.core.events.event import EventFactory, Phase
from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.core.util.files import lock_file
from simian_army.judge.losses.history import Change, Entry, History, HistoryStore, chain_to
from simian_army.judge.losses.history_file import HistoryFile
from simian_army.judge.losses.ledger_history import LedgerHistory
from simian_army.judge.losses.names import Naming
from simian_army.judge.two_releases import add_to_history, compare
from simian_army.ledger.ledger import SqlLedger
from simian_army.monitoring.metrics import Metrics
from simian_army.monitoring.notifications.message import notice_of
from simian_army.testing.fakes import FakeClock
from tests.judge.releases import TEN, measured
from tests.ledger.places import KEY, File, Served
from tools.command import run_simian

EVENTS = EventFactory(FakeClock(TEN), "ann@host")
SLOWER = Change("ratio", 1.05, 1.03, 1.07)


def entry(number: int, change: Change = SLOWER, metric: str = "latency") -> Entry:
    return Entry(f"v{number}", f"v{number - 1}", "pass", {metric: change}, TEN, "5f0c")


@pytest.fixture(params=["file", "sqlite", pytest.param("postgresql", marks=pytest.mark.real)])
def store(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[HistoryStore]:
    if request.param == "file":
        yield HistoryFile(tmp_path / "a new folder/history.json")
        return
    place: File | Served = File(tmp_path / "simian.db")
    if request.param == "postgresql":
        server = request.getfixturevalue("postgres")
        place = Served(server, server.database(), tmp_path / "fleet.head")
    with SqlLedger.open(place.url, KEY, head=place.head) as ledger:
        yield LedgerHistory(ledger, EVENTS, 'wéb "100%" \\')
        assert not ledger.verify()


def test_it_begins_empty_and_has_the_newest_entry_of_each_pair(store: HistoryStore) -> None:
    assert store.read() == History()
    again = entry(1, Change("amount", -1, -2, 0), 'good":\0 \ud800 {path="/ü"}')
    for each in (entry(1), entry(2, metric="good"), again):
        store.add(each)
    for name in ("v1", "v2", "v1"):
        store.name_good(name)
    assert store.read() == History((entry(2, metric="good"), again), good=("v2", "v1"))


def test_slower_and_slower_releases_fail(store: HistoryStore) -> None:
    pairs = [compare(measured(f"v{number + 1}", f"v{number}", {"latency": 1.05}), {}) for number in range(3)]
    verdicts = [add_to_history(compared, store, Naming(), TEN).judgement.verdict for compared in pairs]
    assert verdicts == [entry.verdict for entry in store.read().entries] == ["pass", "pass", "fail"]


def test_it_keeps_100_releases_and_says_that_the_good_one_is_before_them(store: HistoryStore) -> None:
    store.name_good("v0")
    for number in range(1, 104):
        store.add(entry(number))
    chain = chain_to("v103", store.read())
    assert (chain.baseline, len(chain.entries)) == ("v3", 100)
    assert chain.gap.startswith("v0 was marked as a known-good release, but")


def test_of_thousands_of_metrics_fewer_releases_are_kept() -> None:
    history = History()
    changes = {f"metric {number}": SLOWER for number in range(5000)}
    for number in range(30):
        history = history.with_entry(Entry(f"v{number + 1}", f"v{number}", "pass", changes))
    assert [each.new for each in history.entries] == [f"v{number}" for number in range(11, 31)]


# --- the file


def test_a_file_of_the_first_version_is_read(tmp_path: Path) -> None:
    text = """{"simian_history": 1, "good": ["v0"], "entries": [{"new": "v1", "old": "v0", "verdict": "pass",
        "changes": {"latency": ["ratio", 1.05, 1.03, 1.07]}, "at": "2026-05-04T10:00:00Z", "digest": "5f0c"}]}"""
    (tmp_path / "history.json").write_text(text, encoding="utf-16")
    assert HistoryFile(tmp_path / "history.json").read() == History((entry(1),), ("v0",))


def with_change(change: str) -> bytes:
    found = f'{{"new": "b", "old": "a", "verdict": "pass", "changes": {{"m": {change}}}}}'
    return f'{{"simian_history": 1, "good": [], "entries": [{found}]}}'.encode()


@pytest.mark.parametrize(
    "content",
    [
        b'{"simian_history": 1, "good": [], "entr',
        b'{"simian_history": 2, "good": [], "entries": []}',
        b"{}",
        b"time,latency",
        b"\xff\x00\xc3",
        pytest.param(b"[" * 100_000, id="deep"),
        with_change('["ratio", 0, 0, 0]'),
        with_change('["ratio", NaN, 1, 2]'),
        with_change('["amount", 1, 2, 3]'),
    ],
)
def test_a_broken_file_is_refused_and_left_as_it_is(tmp_path: Path, content: bytes) -> None:
    file = tmp_path / "history.json"
    file.write_bytes(content)
    with pytest.raises(UsageError, match="history.json is not a valid release history .* left unchanged"):
        HistoryFile(file).add(entry(1))
    assert (file.read_bytes(), list(tmp_path.iterdir())) == (content, [file])


def test_a_full_disk_leaves_the_file_as_it_was(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(_descriptor: int) -> None:
        raise OSError(28, "No space left on device")

    store = HistoryFile(tmp_path / "history.json")
    store.add(entry(1))
    monkeypatch.setattr("os.fsync", fail)
    with pytest.raises(UsageError, match="history.json cannot be written: No space left"):
        store.add(entry(2))
    assert (store.read().entries, list(tmp_path.iterdir())) == ((entry(1),), [store.path])


def test_a_job_waits_for_another_that_writes_and_loses_nothing_of_it(tmp_path: Path) -> None:
    store = HistoryFile(tmp_path / "history.json")
    other = HistoryFile(tmp_path / "other/history.json")
    other.add(entry(1))
    folder = os.open(tmp_path, os.O_RDONLY)
    assert lock_file(folder)
    with ThreadPoolExecutor(1) as pool:
        added = pool.submit(store.add, entry(2))
        wait([added], timeout=0.1)
        other.path.replace(store.path)
        os.close(folder)
        added.result()
    assert store.read().entries == (entry(1), entry(2))


def test_a_link_stays_a_link_and_the_file_keeps_its_permissions(tmp_path: Path) -> None:
    file = tmp_path / "kept.json"
    link = tmp_path / "history.json"
    file.touch(0o600)
    link.symlink_to(file)
    HistoryFile(link).add(entry(1))
    assert (link.is_symlink(), file.stat().st_mode & 0o777, HistoryFile(file).read().entries) == (
        True,
        0o600,
        (entry(1),),
    )


# --- the ledger


@pytest.fixture
def ledger(tmp_path: Path) -> Iterator[SqlLedger]:
    with SqlLedger.open(f"sqlite:///{tmp_path}/simian.db", KEY) as opened:
        yield opened


def test_comparisons_of_other_names_have_their_own_history(ledger: SqlLedger) -> None:
    for name in ("web-1", "WEB_1", "web_1"):
        LedgerHistory(ledger, EVENTS, name).add(entry(ledger.last_seq()))
    LedgerHistory(ledger, EVENTS, "web-1").name_good("v0")
    assert LedgerHistory(ledger, EVENTS, "web_1").read() == History((entry(2),))


def test_a_row_that_is_no_comparison_is_named(ledger: SqlLedger) -> None:
    ledger.append(EVENTS.create(Phase.COMPARED, comparison="web", entry={"new": 1}))
    with pytest.raises(LedgerError, match="ledger row 1 is not a valid"):
        LedgerHistory(ledger, EVENTS, "web").read()


def test_commands_notices_and_metrics_know_the_events(ledger: SqlLedger, tmp_path: Path) -> None:
    store = LedgerHistory(ledger, EVENTS, "web")
    store.add(entry(2))
    store.name_good("v2")
    config = (
        f"fleet: shop\nkey: {KEY.decode()}\nledger: sqlite:///simian.db\nplatforms: {{kubernetes: {{embedded: true}}}}"
    )
    (tmp_path / "simian.yaml").write_text(config)

    audit = run_simian("audit", "--phase", "compared", cwd=tmp_path, COLUMNS="200")
    assert ("web: v2 against v1: pass" in audit.stdout, "web: v2 was marked as good" in audit.stdout) == (True, True), (
        audit
    )
    for command in (["audit", "verify"], ["status"], ["report", "--since", "3650d"]):
        done = run_simian(*command, cwd=tmp_path)
        assert (done.returncode in (0, 3), done.stderr) == (True, ""), done

    event = next(iter(ledger.query()))
    metrics = Metrics("shop", "1")
    notice = notice_of(event, "shop")
    assert (notice.title, "What: web: v2 against v1: pass" in notice.body) == ("(shop) COMPARED: web", True)
    metrics.handle(event)
    labels = {"phase": "compared", "monkey": "none", "fault": "none"}
    assert metrics.registry.get_sample_value("simian_events_total", labels) == 1
