"""`make monkeys`: install the chart on real nodes, run faults against stock software, and check every verdict.

Exit code 1 means that a criterion was missed.
"""

import os
import sys
import traceback
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tests.real.harness.release import Release, open_release
from tests.real.harness.report import Criterion, Report, log, parse_options
from tests.real.monkeys import monitoring, trials
from tests.real.monkeys.criteria import Trial, judge, judge_causes
from tests.real.monkeys.model import SPARE_NODE, SPARE_TAINT, Scenario
from tests.real.monkeys.scenarios import SCENARIOS
from tools.cluster.plane import CORE
from tools.cluster.waiting import CLOCK, pause
from tools.weaknesses.testbed import Testbed

CONCURRENT = 4
"""The scenarios that run alongside the one on the spare node. More would disturb each other on two cores."""
MOST_WAITING = 12
"""The scenarios that run together if they mostly wait. With more, a latency fault's proxy pods may find no room."""
STAGGER_SECONDS = 4
"""The time between the starts of scenarios that all run together, so that their commands do not start at once."""
LIMIT_MINUTES = 45
ROW = "{:28} {:7} {:>9} {:>7} {:>7}  {:24} {}"


def main() -> int:
    names, folder = parse_options(__doc__, list(SCENARIOS))
    scenarios = [scenario for scenario in SCENARIOS.values() if scenario.name in names]
    report = Report("monkeys", folder)
    start = CLOCK.monotonic()

    monitoring.install()
    log("starting the nodes and the agent")
    with open_release(report.folder, trials.runtimes(scenarios), machines=2, layer=trials.queue_layer()) as release:
        release.node.admin.patch(f"{CORE}/nodes/{SPARE_NODE}", {"spec": {"taints": [SPARE_TAINT]}})
        with trials.install(release, scenarios) as testbed:
            finished = run_scenarios(release, testbed, report, scenarios)
            report.add([release.judge_restarts()])

    if len(scenarios) == len(SCENARIOS):
        report.add([judge_causes(finished)])
    minutes = (CLOCK.monotonic() - start) / 60
    report.add([Criterion(f"it takes under {LIMIT_MINUTES} minutes", minutes < LIMIT_MINUTES, f"{minutes:.0f} min")])
    report.write("", *table(finished))
    return report.finish()


def run_scenarios(release: Release, testbed: Testbed, report: Report, scenarios: Sequence[Scenario]) -> list[Trial]:
    """Run the scenarios concurrently, as far as their needs allow."""
    run = partial(run_scenario, release, testbed, report)
    with ThreadPoolExecutor(CONCURRENT) as shared, ThreadPoolExecutor(1) as spare_node:
        pools = {"namespace": shared, "spare node": spare_node}
        runs = [pools[scenario.needs].submit(run, scenario) for scenario in scenarios if scenario.needs in pools]
    for needs in ("nothing", "history"):  # the node lacks the CPU for the requests of both groups' pods
        with ThreadPoolExecutor(MOST_WAITING) as together:
            for scenario in scenarios:
                if scenario.needs == needs:
                    runs.append(together.submit(run, scenario))
                    pause(STAGGER_SECONDS)
    finished = [trial for each in runs for trial in each.result()]
    for scenario in scenarios:
        if scenario.needs == "machine":
            finished += run(scenario)
    return finished


def run_scenario(release: Release, testbed: Testbed, report: Report, scenario: Scenario) -> list[Trial]:
    log(f"{scenario.name}: starting, at a load of {os.getloadavg()[0]:.1f} on {os.cpu_count()} cores")
    finished = []
    try:
        if scenario.session:
            with trials.deploy(testbed, scenario) as deployed:
                report.add(scenario.session(release, deployed))
        else:
            for trial in trials.run(release, testbed, scenario):
                report.add(judge(trial))
                finished.append(trial)
    except Exception:  # noqa: BLE001 - the other scenarios' results are still needed
        report.add([Criterion(f"{scenario.name} runs to its end", is_met=False, evidence=traceback.format_exc())])
    return finished


def table(finished: Sequence[Trial]) -> list[str]:
    """Return a row for each case, with the users' requests and the result."""
    rows = [ROW.format("case", "set-up", "requests", "failed", "slower", "result", "cause")]
    for trial in finished:
        counts = map(len, (trial.requests, trial.failures, trial.slower))
        rows.append(ROW.format(trial.name, trial.case.kind, *counts, trial.result, trial.cause).rstrip())
    return rows


if __name__ == "__main__":
    sys.exit(main())
