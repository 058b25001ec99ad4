"""Measure an agent's memory while it keeps evicting pods, compared with its memory after the first hundred.

The agent and the embedded cluster, which replaces the pods, run in separate processes.
"""

import argparse
import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.parts.process import megabytes
from benchmarks.parts.server import server_process
from simian_army.app.platforms import EMBEDDED_URLS
from simian_army.core.events.event import Phase
from simian_army.ledger.ledger import SqlLedger
from tools.cluster.process import Part
from tools.cluster.waiting import pause, until
from tools.figures import Figure, report_figures

FAULTS = 500
MARKS = (100, 200, 500, 1000, 2000, 5000, 10_000, 20_000)
PODS = 100
KEY = "the key of this benchmark"
CONFIG = """\
fleet: bench
dry_run: false
ledger: sqlite:///{folder}/simian.db
key: {key}
observe: {{listen: "127.0.0.1:0"}}
platforms: {{kubernetes: {{embedded: true}}}}
safety:
  budget: {{concurrent: 1000, per_day: 100000, per_group: 100, max_percent: 100, cooldown: 0s}}
  quorum: {{whole: false}}
monkeys:
  - {{name: pods, use: chaos, on: kubernetes, schedule: {{every: 1s}}, with: {{fault: pod-evict, mode: {{fixed: 20}}}}}}
"""


def count_faults(ledger: SqlLedger) -> Iterator[int]:
    """Yield the number of completed faults once per second."""
    count = last = 0
    while True:
        for event in ledger.query(phase=Phase.CLOSED, after=last):
            count = count + 1
            last = event.seq
        yield count
        pause(1)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("faults", nargs="?", type=int, default=FAULTS, help=f"default: {FAULTS}; about ten per second")
    faults = parser.parse_args().faults
    with server_process("pods", PODS) as server, TemporaryDirectory(prefix="simian-bench-") as name:
        config = Path(name) / "simian.yaml"
        config.write_text(CONFIG.format(folder=name, key=KEY))
        os.environ[EMBEDDED_URLS] = json.dumps({"kubernetes": server.url})
        agent = Part([str(Path(sys.executable).with_name("simian")), "run", "-c", str(config)], Path(name) / "run.log")
        try:
            until("the agent to open its ledger", (Path(name) / "simian.db.head").exists)
            with SqlLedger.open(f"sqlite:///{name}/simian.db", KEY.encode()) as ledger:
                marks = [mark for mark in MARKS if mark < faults] + [faults]
                figures = measure_memory(agent, count_faults(ledger), marks)
        finally:
            agent.stop()
    return report_figures(figures)


def measure_memory(agent: Part, counts: Iterator[int], marks: list[int]) -> list[Figure]:
    """Print the agent's memory usage as the number of completed faults reaches each of ``marks``. Return the last."""
    first = memory = 0.0
    print("faults    memory   ratio", flush=True)
    for mark in marks:
        while next(counts) < mark:
            agent.check()
        memory = megabytes(agent.pid)
        first = first or memory
        print(f"{mark:6,} {memory:6.1f} MB {memory / first:5.2f} x", flush=True)
    return [
        Figure("memory", memory, "MB", limit=120, target=120),
        Figure("growth", memory / first, "x the first measurement", limit=1.3),
    ]


if __name__ == "__main__":
    sys.exit(main())
