"""`make latency`: install the chart on a real node, and measure how latency faults reach callers on stock libraries.

Exit code 1 means that a criterion was missed.
"""

import os
import sys
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor

from simian_army.core.events.event import Phase
from tests.real.cluster import machine
from tests.real.harness.release import POLL, Release, open_release
from tests.real.harness.report import Report, log, parse_options
from tests.real.harness.traffic import errors, median_ms
from tests.real.latency import new_connections, trials
from tests.real.latency.criteria import Trial, judge
from tests.real.latency.scenarios import SCENARIOS, Scenario
from tools.cluster.waiting import pause

NAMES = (*SCENARIOS, new_connections.NAME)
CONCURRENT = 2
"""With three faults at once, two cores are so busy that a caller can be as slow without the delay as with it."""
RUNTIMES = ("python-clients", "express", "postgres", "nginx")
ROW = "{:11} {:14} {:>8} {:>18} {:>8} {:>8} {:>13} {:>9}"


def main() -> int:
    names, folder = parse_options(__doc__, NAMES)
    machine.ready()

    report = Report("latency", folder)
    if scenarios := [scenario for scenario in SCENARIOS.values() if scenario.name in names]:
        log("starting the node, the callers and the agent")
        with open_release(report.folder, RUNTIMES) as release, trials.install(release, scenarios):
            finished = run_scenarios(release, scenarios, report)
            report.add([release.judge_restarts()])
        report.write("", *table(finished), "")
    if new_connections.NAME in names:
        log(f"{new_connections.NAME}: starting")
        report.add(new_connections.measure())
    return report.finish()


def run_scenarios(release: Release, scenarios: Sequence[Scenario], report: Report) -> list[Trial]:
    """Start each scenario as soon as fewer than ``CONCURRENT`` faults are active."""
    runs: dict[str, Future[Trial]] = {}

    def count_faults() -> int:
        # A run measures for another half a minute after its revert, but starts no more pods.
        running = [SCENARIOS[name] for name, run in runs.items() if not run.done()]
        return sum(Phase.REVERTED not in trials.latest_events(release, scenario) for scenario in running)

    with ThreadPoolExecutor(len(scenarios)) as pool:
        for scenario in scenarios:
            while count_faults() >= CONCURRENT:
                pause(POLL)
            runs[scenario.name] = pool.submit(run_scenario, release, scenario, report)
    return [run.result() for run in runs.values()]


def run_scenario(release: Release, scenario: Scenario, report: Report) -> Trial:
    log(f"{scenario.name}: starting, at a load of {os.getloadavg()[0]:.1f} on {os.cpu_count()} cores")
    trial = trials.run(release, scenario)
    log(f"{scenario.name}: finished")
    report.add(judge(trial))
    return trial


def table(finished: Sequence[Trial]) -> list[str]:
    """Return a row for each caller whose delay began, with its median response times before and during it."""
    rows = [ROW.format("scenario", "caller", "delay", "slower", "before", "during", "errors", "exit code")]
    for trial in finished:
        for measurement in trial.measurements:
            if not measurement.during:
                continue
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
