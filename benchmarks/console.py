"""Measure the console's overhead, compared with an agent without a console, and how its history scales.

Both agents run at the same time against an embedded cluster, which runs in a separate process. The exit code is 1 if
the idle console or the history exceeds its limits.
"""

import argparse
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.request import urlopen

from benchmarks.parts.history import measure_history
from benchmarks.parts.process import cpu_seconds, megabytes
from benchmarks.parts.server import server_process
from simian_army.app.context import read_config
from simian_army.app.platforms import EMBEDDED_URLS
from simian_army.console.secret import issue_secret
from simian_army.core.util.clock import SystemClock
from tools.cluster.process import Part
from tools.cluster.waiting import pause, until
from tools.figures import Figure, report_figures

PODS = 100
SECONDS = 30
CONFIG = """\
fleet: bench
dry_run: false
key: the key of this benchmark
observe: {listen: "127.0.0.1:0"}
platforms: {kubernetes: {embedded: true}}
monkeys:
  - {name: pods, use: chaos, on: kubernetes, schedule: {every: 1d}, with: {fault: pod-evict}}
"""


@contextmanager
def running_agent(more: str) -> Iterator[tuple[int, str, str]]:
    """Yield the process ID, the log and a console secret of an agent that has injected one fault."""
    simian = str(Path(sys.executable).with_name("simian"))
    with TemporaryDirectory(prefix="simian-bench-") as name:
        config = Path(name) / "simian.yaml"
        log = Path(name) / "run.log"
        config.write_text(CONFIG + more)
        agent = Part([simian, "run", "-c", str(config)], log)
        try:
            until("the agent to become the leader", (Path(name) / "simian.db.lock").exists)
            subprocess.run([simian, "once", "pods", "-c", str(config)], check=True, capture_output=True, timeout=120)
            yield agent.pid, log.read_text(), issue_secret(read_config(config), SystemClock().now())
        finally:
            agent.stop()


def compare(title: str, pids: Sequence[int], seconds: float) -> list[Figure]:
    """Print the second process's overhead relative to the first, and return it with the limits of an idle console."""
    before = list(map(cpu_seconds, pids))
    pause(seconds)
    plain, served = (100 * (cpu_seconds(pid) - start) / seconds for pid, start in zip(pids, before, strict=True))
    small, large = map(megabytes, pids)
    memory = f"{large - small:+5.1f} MB ({small:.1f} to {large:.1f})"
    print(f"{title:28} {memory}  {served - plain:+5.2f} % of a core ({plain:.2f} to {served:.2f})", flush=True)
    return [
        Figure(f"{title}, extra memory", large - small, "MB", limit=15, target=15),
        Figure(f"{title}, extra CPU", served - plain, "% of a core", limit=1, target=1),
    ]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", nargs="?", type=float, default=SECONDS, help=f"per row; default: {SECONDS}")
    parser.add_argument("--history", action="store_true", help="measure only the history of runs")
    arguments = parser.parse_args()
    seconds = arguments.seconds
    history = measure_history()
    if arguments.history:
        return report_figures(history)
    with server_process("pods", PODS) as server:
        os.environ[EMBEDDED_URLS] = json.dumps({"kubernetes": server.url})
        console = 'console: {listen: "127.0.0.1:0"}'
        with running_agent("") as (plain, _, _), running_agent(console) as (served, log, secret):
            (url,) = re.findall(r"the console is at (http://[0-9.:]+)", log)
            pids = (plain, served)
            idle = compare("idle, never opened", pids, seconds)
            now = urlopen(f"{url}/?secret={secret}", timeout=60).read().decode()
            (run,) = set(re.findall(r"/report\?run=\w+", now))
            namespace = re.findall(r"on pod ([\w-]+)/", now)[0]
            for path in (run, "/game-day?", f"/was-it-us?workload={namespace}"):
                urlopen(f"{url}{path}&secret={secret}", timeout=60).read()
            with urlopen(f"{url}/live/?secret={secret}", timeout=60):
                compare("one page open", pids, seconds)
            idle += compare("idle, after viewing pages", pids, seconds)
    return report_figures([*history, *idle])


if __name__ == "__main__":
    sys.exit(main())
