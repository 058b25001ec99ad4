"""Measure the ledger on SQLite and PostgreSQL against a plain table in the same database, and as it grows."""

import multiprocessing
import sqlite3
import statistics
import subprocess
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter
from typing import Any, Protocol
from zoneinfo import ZoneInfo

import psycopg

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.model.entities import Decision, Fault, Halt, Target
from simian_army.core.plugins.protocols import Scene
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.rows import canonical_json
from simian_army.safety.budget import BudgetGuard, Limits
from simian_army.scheduler.working_days import Rate, WorkingWeek
from tools.cluster.postgres import Postgres, find_binaries
from tools.figures import Figure, report_figures
from tools.simulations.ledger_history import fill

NOW = datetime(2026, 3, 4, 12, 0, tzinfo=UTC)
KEY = b"the key of this benchmark"
ROWS = 10_000
SINGLE = 300
BATCH = 100
ROUNDS = 3
PROCESSES = 8
FAULTS_EACH = 40
BUDGET = BudgetGuard(
    Limits(1000, per_day=Rate.parse(100_000), per_group=1000, max_percent=100), WorkingWeek(ZoneInfo("UTC"))
)
SIZES = (10_000, 1_000_000)
CONFIG = f"""\
fleet: shop
key: {KEY.decode()}
platforms: {{kubernetes: {{embedded: true}}}}
monkeys:
  - {{name: pods, use: chaos, on: kubernetes, schedule: {{every: 2h}}, with: {{fault: pod-evict}}}}
"""
COMMANDS = (("status",), ("audit",), ("audit", "--since", "1d"), ("audit", "--target", "web-777"), ("audit", "verify"))
MEASURED_COMMAND = """\
import atexit, re, sys, time
from pathlib import Path
from simian_army.cli import main
peak = lambda: re.search(r"VmHWM:\\s+(\\d+)", Path("/proc/self/status").read_text())[1]
atexit.register(lambda: print(time.process_time(), peak(), file=sys.stderr))
main()
"""
Work = Callable[[int], object]
_numbers = count()


def new_event(phase: Phase = Phase.OBSERVED) -> AuditEvent:
    """Return an event of realistic size. No two events have the same run and target."""
    number = next(_numbers)
    verdicts = [{"guard": f"guard-{n}", "allowed": True, "reason": "nothing speaks against it"} for n in range(8)]
    data = {
        "kind": "pod-evict",
        "name": f"web-{number}",
        "scope": f"shop-{number % 50}",
        "group": f"shop-{number % 50}/Deployment/web-{number % 500}",
        "target": {"platform": "kubernetes", "kind": "pod", "name": f"pod shop-{number % 50}/web-{number}"},
        "undo": None,
        "verdicts": verdicts,
    }
    at = NOW + timedelta(milliseconds=number)
    run = f"run-{number // 4:07}"
    target = f"uid-{number:08}"
    return AuditEvent(at, run, phase, "bench@here", "pods", target, dry_run=False, config="0" * 64, data=data)


def end_event(intent: AuditEvent) -> AuditEvent:
    """Return the event that ends a fault."""
    return AuditEvent(intent.at, intent.run, Phase.CLOSED, intent.actor, intent.entry, intent.target, dry_run=False)


class PlainTable(Protocol):
    """A table with the same rows, one index, and no ledger."""

    def insert(self, events: Sequence[AuditEvent]) -> None:
        """Insert the events in one transaction; they are on disk on return."""
        ...

    def select(self, run: str = "") -> list[Any]:
        """Return all rows, or those of one run."""
        ...


class SqliteTable:
    """A plain table in SQLite, as durable as the ledger: WAL, and a sync at each commit."""

    def __init__(self, folder: Path) -> None:
        self._connection = sqlite3.connect(folder / "plain.db", isolation_level=None)
        self._connection.execute("PRAGMA journal_mode=WAL")
        self._connection.execute("PRAGMA synchronous=FULL")
        self._connection.execute("CREATE TABLE events (seq INTEGER PRIMARY KEY, run TEXT, data TEXT)")
        self._connection.execute("CREATE INDEX by_run ON events (run, seq)")

    def insert(self, events: Sequence[AuditEvent]) -> None:
        self._connection.execute("BEGIN IMMEDIATE")
        self._connection.executemany("INSERT INTO events (run, data) VALUES (?, ?)", _rows(events))
        self._connection.execute("COMMIT")

    def select(self, run: str = "") -> list[Any]:
        if not run:
            return self._connection.execute("SELECT * FROM events ORDER BY seq").fetchall()
        return self._connection.execute("SELECT * FROM events WHERE run = ?", (run,)).fetchall()


class PostgresTable:
    """A plain table in PostgreSQL."""

    def __init__(self, url: str) -> None:
        self._connection = psycopg.connect(url)
        self._connection.execute("CREATE TABLE events (seq BIGSERIAL PRIMARY KEY, run TEXT, data TEXT)")
        self._connection.execute("CREATE INDEX by_run ON events (run, seq)")
        self._connection.commit()

    def insert(self, events: Sequence[AuditEvent]) -> None:
        with self._connection.cursor() as cursor:
            cursor.executemany("INSERT INTO events (run, data) VALUES (%s, %s)", _rows(events))
        self._connection.commit()

    def select(self, run: str = "") -> list[Any]:
        if not run:
            return self._connection.execute("SELECT * FROM events ORDER BY seq").fetchall()
        return self._connection.execute("SELECT * FROM events WHERE run = %s", (run,)).fetchall()


def _rows(events: Sequence[AuditEvent]) -> list[tuple[str, str]]:
    return [(event.run, canonical_json(dict(event.data))) for event in events]


@dataclass(frozen=True)
class Database:
    """A database with a ledger at ``url`` and a plain table. The ``head`` file stores the last row's hash."""

    name: str
    url: str
    head: Path
    plain_table: PlainTable


def databases(folder: Path, closing: ExitStack) -> Iterator[Database]:
    yield Database("SQLite", f"sqlite:///{folder / 'ledger.db'}", folder / "ledger.db.head", SqliteTable(folder))
    binaries = find_binaries()
    if binaries is None:
        print(" PostgreSQL: not measured; install it with `apt-get install postgresql`")
        return
    server = closing.enter_context(Postgres(binaries))
    yield Database("PostgreSQL", server.database(), folder / "fleet.head", PostgresTable(server.database()))


def seconds_each(work: Work, times: int, after: Work = lambda _: None) -> float:
    """Return the seconds per call of ``work``, as the median of several rounds. ``after`` follows each, untimed."""
    rounds = []
    for _ in range(ROUNDS):
        total = 0.0
        for number in range(times):
            start = perf_counter()
            work(number)
            total += perf_counter() - start
            after(number)
        rounds.append(total / times)
    return statistics.median(rounds)


def print_row(what: str, seconds: float, compared_with: float, name: str, pieces: int = 1) -> None:
    rate = f"{pieces / seconds:,.0f} per second"
    print(f"  {what:44} {seconds * 1e3:9.2f} ms {rate:>20}   {seconds / compared_with:7.1f} x {name}")


def check_budget(intent: AuditEvent, recent: Sequence[Attempt], halt: Halt | None) -> Sequence[Decision]:
    data = intent.data
    name = str(data["name"])
    scope = str(data["scope"])
    target = Target("kubernetes", "pod", intent.target, name, scope, str(data["group"]), NOW, {})
    scene = Scene(intent.at, "shop", "chaos", "pods", Fault("pod-evict", target), [target], recent, halt=halt)
    return [BUDGET(scene)]


def reserve(ledger: SqlLedger, intent: AuditEvent) -> AuditEvent:
    written, denied = ledger.reserve(intent, partial(check_budget, intent))
    if written is None:
        raise SystemExit(f"the budget denied a fault, so nothing was measured: {denied}")
    return written


def measure_reserve(ledger: SqlLedger, times: int) -> float:
    """Return the seconds per reservation. Each fault ends before the next begins, since real fleets have few open."""
    intents = [new_event(Phase.INTENDED) for _ in range(times * ROUNDS)]
    written: list[AuditEvent] = []
    return seconds_each(
        lambda _: written.append(reserve(ledger, intents[len(written)])),
        times,
        lambda _: ledger.append(end_event(written[-1])),
    )


def measure_writes(ledger: SqlLedger, table: PlainTable) -> float:
    """Print how long writes take, and return the seconds per append."""
    insert = seconds_each(lambda _: table.insert([new_event()]), SINGLE)
    batch_insert = seconds_each(lambda _: table.insert([new_event() for _ in range(BATCH)]), 10)
    append = seconds_each(lambda _: ledger.append(new_event()), SINGLE)
    print_row("plain insert, synced", insert, insert, "(baseline)")
    print_row("append, synced, chained, anchored", append, insert, "a plain insert")
    print_row("reserve, including the budget check", measure_reserve(ledger, SINGLE // 3), insert, "a plain insert")
    print_row(f"plain insert of {BATCH} in one transaction", batch_insert, batch_insert, "(baseline)", BATCH)
    batch_append = seconds_each(lambda _: ledger.append(*(new_event() for _ in range(BATCH))), 10)
    print_row(f"append of {BATCH} in one transaction", batch_append, batch_insert, "a plain insert", BATCH)
    return append


def measure_reads(ledger: SqlLedger, table: PlainTable) -> None:
    """Print how long reads take, with the same number of rows in the ledger and the table."""
    rows = ledger.last_seq()
    table.insert([new_event() for _ in range(rows - len(table.select()))])
    everything = seconds_each(lambda _: table.select(), 3)
    print_row(f"plain select of all {rows:,}", everything, everything, "(baseline)", rows)
    print_row(f"verify {rows:,} rows", seconds_each(lambda _: ledger.verify(), 1), everything, "a plain select", rows)
    print_row("query: all rows", seconds_each(lambda _: ledger.query(), 1), everything, "a plain select", rows)
    runs = [f"run-{number:07}" for number in range(100)]
    one_run = seconds_each(lambda n: table.select(runs[n]), 100)
    print_row("plain select of one run", one_run, one_run, "(baseline)")
    reads: Sequence[tuple[str, Work, int]] = (
        ("query: one run", lambda n: ledger.query(run=runs[n]), 100),
        ("halted", lambda _: ledger.halted(), 100),
        ("last_seq", lambda _: ledger.last_seq(), 100),
        ("open_faults", lambda _: ledger.open_faults(), 3),
        ("attempts in the last week", lambda _: ledger.attempts(NOW - timedelta(days=7)), 3),
    )
    for name, read, times in reads:
        print_row(name, seconds_each(read, times), one_run, "a plain select")


def reserve_and_end(url: str, head: Path, number: int, start: Any) -> None:
    """Reserve faults and end them. Runs in each of the concurrent worker processes."""
    with SqlLedger.open(url, KEY, head=head) as ledger:
        start.wait()
        for turn in range(FAULTS_EACH):
            at = NOW + timedelta(days=1, milliseconds=turn)
            name = f"{number}-{turn}"
            data = {"kind": "pod-evict", "name": name, "scope": "shop", "group": f"shop/Deployment/{name}"}
            intent = AuditEvent(at, name, Phase.INTENDED, "bench@here", "pods", name, dry_run=False, data=data)
            ledger.append(end_event(reserve(ledger, intent)))


def measure_concurrent(database: Database) -> float:
    """Return the seconds needed to reserve and end one fault while several processes write concurrently."""
    spawn = multiprocessing.get_context("spawn")
    start = spawn.Barrier(PROCESSES + 1)
    processes = [
        spawn.Process(target=reserve_and_end, args=(database.url, database.head, number, start))
        for number in range(PROCESSES)
    ]
    for process in processes:
        process.start()
    start.wait(60)
    begun = perf_counter()
    for process in processes:
        process.join()
    if any(process.exitcode for process in processes):
        raise SystemExit("one of the processes failed, so nothing was measured")
    return (perf_counter() - begun) / (PROCESSES * FAULTS_EACH)


def measure(database: Database) -> float:
    """Print all results for a database, and return the seconds per append."""
    print(f" {database.name}")
    with SqlLedger.open(database.url, KEY, head=database.head) as ledger:
        intents = [new_event(Phase.INTENDED) for _ in range(100)]  # last week's faults, all completed
        ledger.append(*intents, *(end_event(intent) for intent in intents))
        append = measure_writes(ledger, database.plain_table)
        concurrent = measure_concurrent(database)
        print_row(f"reserve and end, {PROCESSES} concurrent processes", concurrent, append, "a single append")
        ledger.append(*(new_event() for _ in range(ROWS - ledger.last_seq())))
        measure_reads(ledger, database.plain_table)
        if ledger.verify():
            raise SystemExit("the hash chain is broken, so nothing was measured")
    return append


def run_command(arguments: Sequence[str], folder: Path) -> tuple[float, float]:
    """Run `simian` with these arguments. Return its CPU time in seconds and its peak memory in MB."""
    command = [sys.executable, "-c", MEASURED_COMMAND, *arguments, "-c", str(folder / "simian.yaml")]
    ended = subprocess.run(command, capture_output=True, text=True, check=True)
    seconds, kilobytes = ended.stderr.split()[-2:]
    return float(seconds), int(kilobytes) / 1024


def measure_growth(folder: Path) -> list[Figure]:
    """Print the cost of the same operations on a small and a large ledger. Return those that must not grow with it."""
    rows: defaultdict[str, list[tuple[float, float]]] = defaultdict(list)
    for size in SIZES:
        place = folder / str(size)
        place.mkdir()
        (place / "simian.yaml").write_text(CONFIG)
        with SqlLedger.open(f"sqlite:///{place / 'simian.db'}", KEY) as ledger:
            fill(ledger, size)
            rows["one append"].append((seconds_each(lambda _: ledger.append(new_event()), SINGLE), 0))
        for arguments in COMMANDS:
            rows[" ".join(("simian", *arguments))].append(run_command(arguments, place))
    print(f" SQLite with {' and '.join(f'{size:,}' for size in SIZES)} events")
    for name, costs in rows.items():
        each = "".join(f"{seconds:10.4f} s {f'{memory:4.0f} MB' if memory else '':8}" for seconds, memory in costs)
        print(f"  {name:30} {each} {costs[-1][0] / costs[0][0]:7.1f} x")
    figures = []
    for name in ("simian status", "simian audit"):
        (small, _), (large, _) = rows[name]
        figures.append(Figure(f"{name}, {SIZES[-1]:,} events", large, "s", target=1))
        figures.append(Figure(f"{name}, growth", large / small, f"x the time with {SIZES[0]:,}", limit=3))
    peak = max(memory for costs in rows.values() for _, memory in costs)
    return [*figures, Figure("peak memory of any command", peak, "MB", limit=80)]


def main() -> int:
    with TemporaryDirectory(prefix="simian-bench-") as folder, ExitStack() as closing:
        figures = measure_growth(Path(folder))
        appends = [measure(database) for database in databases(Path(folder), closing)]
    if len(appends) == 2:
        print(f" an append on PostgreSQL takes {appends[1] / appends[0]:.1f} x as long as on SQLite")
    return report_figures(figures)


if __name__ == "__main__":
    sys.exit(main())
