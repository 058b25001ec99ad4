"""Compare the time to serve the console's history pages from a small and a large ledger.

Requests alternate between the two consoles, so that a busy machine slows both alike.
"""

import sqlite3
import statistics
from collections.abc import Iterator
from contextlib import ExitStack, closing
from datetime import datetime
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter
from urllib.request import urlopen

import psycopg

from simian_army.app.context import open_context, read_config
from simian_army.console.server import open_console
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.util.values import replace
from tools.cluster.postgres import Postgres, find_binaries
from tools.figures import Figure
from tools.simulations.ledger_history import EVENTS_EACH, PERIOD, append_all, fault_events

SIZES = (1_000, 100_000)
PAIRS = 5
OLD_PAGE = 100 * EVENTS_EACH
CONFIG = "fleet: bench\nkey: the key of this benchmark\nplatforms: {kubernetes: {embedded: true}}\nmonkeys: []\n"
PAGES = {
    "unfiltered": "",
    "workload": "workload=shop-7/web-7",
    "monkey": "monkey=pods-1",
    "result": "result=failed",
    "all filters": "workload=shop-0&monkey=pods-0&result=failed",
    "rare monkey": "monkey=retired",
    "absent monkey": "monkey=none",
    "absent workload": "workload=shop/none",
    "absent result": "result=inconclusive",
    "old page": f"before={OLD_PAGE}",
    "old page of a monkey": f"monkey=pods-1&before={OLD_PAGE}",
}


def run_events(number: int, at: datetime) -> Iterator[AuditEvent]:
    """Yield the events of a run. Every 20th run fails, and the oldest ten belong to a monkey that was retired."""
    monkey = "retired" if number < 10 else f"pods-{number % 2}"
    for event in fault_events(number, at):
        has_failed = event.phase is Phase.JUDGED and number % 20 == 0
        yield replace(event, entry=monkey, data={**event.data, "outcome": "bad"} if has_failed else event.data)


def serve(folder: Path, runs: int, server: Postgres | None, stack: ExitStack) -> str:
    """Start a console for a ledger with this many runs, and return its URL. PostgreSQL gets the SQLite file's rows."""
    folder.mkdir(exist_ok=True)
    url = server.database() if server else ""
    config = folder / "simian.yaml"
    config.write_text(CONFIG + (f"ledger: {url}\n" if url else ""))
    context = stack.enter_context(open_context(read_config(config)))
    if url:
        copy_events(folder / "simian.db", url)
    else:
        now = context.clock.now()
        append_all(context.ledger, (run_events(number, now - PERIOD * (1 - number / runs)) for number in range(runs)))
    return stack.enter_context(open_console(context, port=0))


def copy_events(file: Path, url: str) -> None:
    """Load a ledger's events into PostgreSQL, which is much faster than appending them again."""
    with closing(sqlite3.connect(file)) as source, psycopg.connect(url) as target:
        with target.cursor().copy("COPY events FROM STDIN") as copy:
            for row in source.execute("SELECT * FROM events"):
                copy.write_row(row)
        target.execute("ANALYZE")  # as autovacuum would have done by now


def seconds_to_load(url: str) -> float:
    start = perf_counter()
    with urlopen(url, timeout=120) as response:
        page = response.read()
    if b'class="paging"' not in page:
        raise SystemExit(f"{url} shows an error, so nothing was measured")
    return perf_counter() - start


def measure(folder: Path, name: str, server: Postgres | None) -> Figure:
    """Print the times of each page, and return the highest ratio between the large and the small ledger."""
    ratios = []
    with ExitStack() as stack:
        urls = [serve(folder / str(runs), runs, server, stack) for runs in SIZES]
        print(f" history on {name} with {SIZES[0]:,} and {SIZES[1]:,} runs")
        for page, query in PAGES.items():
            pairs = [[seconds_to_load(url.replace("/?", f"/history?{query}&")) for url in urls] for _ in range(PAIRS)]
            small, large = map(min, zip(*pairs, strict=True))
            ratios.append(statistics.median(second / first for first, second in pairs))
            print(f"  {page:22} {small * 1e3:7.1f} ms {large * 1e3:7.1f} ms {ratios[-1]:6.2f} x", flush=True)
    return Figure(f"history on {name}, worst page", max(ratios), f"x the time with {SIZES[0]:,}", limit=3, target=2)


def measure_history() -> list[Figure]:
    """Print the times on SQLite and PostgreSQL, and return the worst ratio for each."""
    with TemporaryDirectory(prefix="simian-bench-") as folder:
        figures = [measure(Path(folder), "SQLite", None)]
        binaries = find_binaries()
        if binaries is None:
            print(" PostgreSQL: not measured; install it with `apt-get install postgresql`")
            return figures
        with Postgres(binaries) as server:
            return [*figures, measure(Path(folder), "PostgreSQL", server)]
