"""`make latency`: install the chart on a real node, and measure how latency faults reach callers on stock libraries.

Exit code 1 means that a criterion was missed.
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from tests.cluster import agent_image, machine, stock_programs
from tests.fleet.__main__ import log
from tests.fleet.criteria import Criterion
from tests.fleet.release import Release
from tests.helm.chart import Helm
from tests.latency import new_connections, trials
from tests.latency.criteria import Trial, judge, median_ms
from tests.latency.dns import serve_names
from tests.latency.scenarios import SCENARIOS, Scenario
from tests.latency.world import errors, load_proxy_images
from tools.cluster import build
from tools.cluster.node import Node
from tools.cluster.waiting import CLOCK

NAMES = (*SCENARIOS, new_connections.NAME)
PARALLEL = 2
"""With more runs, their faults and evictions would wait for the default ``safety.budget.concurrent`` of 3."""
LOAD_INTERVAL = 5
"""Seconds between two samples of the load average."""
ROW = "{:11} {:14} {:>8} {:>18} {:>8} {:>8} {:>13} {:>9}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="SCENARIO", help=f"by default all: {', '.join(NAMES)}")
    parser.add_argument("--results", type=Path, help="the folder for the raw data; by default a new one in build/")
    options = parser.parse_args()
    names = options.names or NAMES
    if unknown := set(names).difference(NAMES):
        parser.error(f"unknown scenario {min(unknown)}; choose from {', '.join(NAMES)}")
    results = (options.results or Path(f"build/latency-{CLOCK.now():%Y%m%d-%H%M%S}")).resolve()
    results.mkdir(parents=True, exist_ok=True)
    machine.ready()

    criteria: list[Criterion] = []
    if scenarios := [scenario for scenario in SCENARIOS.values() if scenario.name in names]:
        finished = run_scenarios(scenarios, results)
        for trial in finished:
            criteria += judge(trial)
        report(results, [*criteria, "", *table(finished), ""])
    if new_connections.NAME in names:
        log(f"{new_connections.NAME}: starting")
        measured = new_connections.measure()
        criteria += measured
        report(results, measured)

    met = sum(criterion.is_met for criterion in criteria)
    log(f"{met} of {len(criteria)} criteria are met; the raw data is in {results}")
    return int(met < len(criteria))


def run_scenarios(scenarios: Sequence[Scenario], results: Path) -> list[Trial]:
    """Start a node, and run the scenarios side by side."""
    stock_programs.install(["python-clients", "express", "postgres"])
    build.coredns()  # the node may not see a file that is newer than itself
    agent = agent_image.built()
    log("starting the node, the callers and the agent")
    with TemporaryDirectory(prefix="simian-latency-") as folder, Node(saves_cpu=True) as node, node.cpu_priority():
        serve_names(node)
        load_proxy_images(node, agent)
        release = Release(node, Helm(build.helm(), Path(folder)), results)
        with trials.install(release, scenarios), ThreadPoolExecutor(PARALLEL) as pool:
            runs = [pool.submit(run_scenario, release, scenario) for scenario in scenarios]
            loads = [os.getloadavg()[0]]
            while wait(runs, LOAD_INTERVAL).not_done:
                loads.append(os.getloadavg()[0])
            log(f"load average on {os.cpu_count()} cores: median {median(loads):.1f}, peak {max(loads):.1f}")
            return [run.result() for run in runs]


def run_scenario(release: Release, scenario: Scenario) -> Trial:
    log(f"{scenario.name}: starting")
    trial = trials.run(release, scenario)
    log(f"{scenario.name}: exit code {trial.exit_code}")
    return trial


def report(results: Path, lines: Sequence[object]) -> None:
    """Print lines, and add them to the summary in the results folder."""
    with (results / "summary.txt").open("a") as summary:
        for file in (sys.stdout, summary):
            print(*lines, sep="\n", file=file, flush=True)


def table(finished: Sequence[Trial]) -> list[str]:
    """Return a row for each caller, with its median response times before and during the delay."""
    rows = [ROW.format("scenario", "caller", "delay", "slower", "before", "during", "errors", "exit code")]
    for trial in finished:
        for measurement in trial.measurements:
            row = ROW.format(
                trial.scenario.name,
                measurement.caller,
                f"{trial.scenario.delay_ms} ms",
                f"{measurement.share_slower(trial.scenario):.1%} of {len(measurement.during)}",
                f"{median_ms(measurement.before):.0f} ms",
                f"{median_ms(measurement.during):.0f} ms",
                f"{len(errors(measurement.requests))} of {len(measurement.requests)}",
                trial.exit_code,
            )
            rows.append(row)
    return rows


if __name__ == "__main__":
    sys.exit(main())
