"""`make fleet`: install the chart on a real node, upgrade it, run all four monkeys, halt, and uninstall.

The upgrade comes first, so that one agent process is measured for the whole time. Exit code 1 means that a criterion
was missed. The schedules repeat their overlaps every 30 minutes, so a shorter run may miss some.
"""

import argparse
import os
import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.base import AnyData
from simian_army.core.events.payloads.results import ResilienceData
from tests.helm.chart import HOME
from tests.real.fleet.criteria import CLEANUP_SECONDS, judge_ledger, judge_memory, not_interrupted
from tests.real.fleet.scenario import BYSTANDER, SETTINGS
from tests.real.fleet.workloads import Workloads, open_workloads
from tests.real.harness.release import AGENT, POLL, Release, open_release
from tests.real.harness.report import RESULTS_HELP, Criterion, Report, log, none_of
from tools.cluster.waiting import CLOCK, NeverError, pause, until
from tools.weaknesses.testbed import NAMESPACE

SAMPLES_PER_MINUTE = 4
SHOWN = {Phase.INJECTED, Phase.JUDGED, Phase.TESTED, Phase.CHANGED, Phase.FAILED, Phase.STUCK, Phase.SKIPPED}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=60, help="how long the monkeys run on their schedules")
    parser.add_argument("--results", type=Path, help=RESULTS_HELP)
    options = parser.parse_args()
    if options.minutes < 1:
        parser.error("--minutes must be at least 1; try 60")
    report = Report("fleet", options.results)
    with open_release(report.folder, ["go"]) as release, open_workloads(release) as workloads:
        report.add(exercise(workloads, options.minutes))
    return report.finish()


def exercise(workloads: Workloads, minutes: int) -> Iterator[Criterion]:
    """Take the release from its installation to its removal, and yield each criterion as soon as it is decided."""
    release = workloads.release
    release.prepare()
    inventory = workloads.inventory()
    versions = workloads.bystander_versions()
    log("installing the chart")
    release.install([NAMESPACE], SETTINGS)
    try:
        yield interrupt(workloads, "the upgrade", lambda: release.upgrade("config.resilience.concurrent=4"))
        with release.background("agent", "logs", "--follow", "-n", HOME, AGENT):
            yield from observe(release, minutes)
            yield release.judge_restarts()
            yield interrupt(workloads, "the halt", lambda: release.simian("halt", "--reason", "drill"))
            release.simian("resume", "--reason", "the drill is over")
            yield interrupt(workloads, "uninstalling", release.uninstall)
    finally:
        release.save_ledger()
        shutil.copy(release.node.audit_log, release.results)
    yield none_of("nothing is left behind", remaining(lambda: workloads.inventory() ^ inventory))
    yield none_of(
        f"{BYSTANDER} is untouched", (workloads.bystander_versions() ^ versions) | workloads.bystander_writes()
    )
    yield from judge_ledger(release.events())


def interrupt(workloads: Workloads, name: str, action: Callable[[], object]) -> Criterion:
    """Take an action during a fault and a test, and check that it ends both."""
    log(f"starting a fault and a test before {name}")
    release = workloads.release
    with workloads.busy():
        changes = workloads.changes()
        last_seq = release.events()[-1].seq
        start = CLOCK.monotonic()
        action()
        left = remaining(lambda: workloads.changes() & changes)
        seconds = CLOCK.monotonic() - start
        unproven = remaining(lambda: not_interrupted(release.events(last_seq)))
    problems = [*(f"left {each}" for each in left), *(f"interrupted no {monkey} run" for monkey in unproven)]
    return Criterion(f"{name} removes a fault and a test", not problems, ", ".join(problems) or f"in {seconds:.0f} s")


def remaining(find: Callable[[], set[str]]) -> set[str]:
    """Return the names that are still found when the time for cleaning up is over."""
    with suppress(NeverError):
        until("the cleanup", lambda: not find(), CLEANUP_SECONDS, POLL)
        return set()
    return find()


def observe(release: Release, minutes: int) -> Iterator[Criterion]:
    """Leave the monkeys to their schedules, print their results, and sample the agent's memory."""
    pid = release.agent_pid()
    start = CLOCK.monotonic()
    samples = []
    last_seq = 0
    with (release.results / "memory.csv").open("w", buffering=1) as file:
        file.write("seconds,resident_mib,peak_mib,load\n")
        for number in range(1, minutes * SAMPLES_PER_MINUTE + 1):
            pause(max(0, start + number * 60 / SAMPLES_PER_MINUTE - CLOCK.monotonic()))
            resident, peak = release.memory(pid)
            samples.append(resident)
            file.write(f"{CLOCK.monotonic() - start:.0f},{resident:.2f},{peak:.2f},{os.getloadavg()[0]:.1f}\n")
            for event in release.events(last_seq):
                last_seq = event.seq
                if event.phase in SHOWN:
                    print(describe(event), flush=True)
            if number % SAMPLES_PER_MINUTE == 0:
                log(f"minute {number // SAMPLES_PER_MINUTE} of {minutes}: the agent uses {resident:.1f} MiB")
    yield from judge_memory(samples, max(peak, *samples))  # the kernel's peak can be lower than an earlier sample


def describe(event: AuditEvent) -> str:
    data = AnyData.of(event)
    detail = data.detail or data.error or data.reason
    if report := ResilienceData.of(event).report:
        detail = ", ".join(f"{test.title} {test.result}" for test in report.tests)
    return f"{event.at:%T} {event.entry} {event.phase} {data.target.name}: {detail}"


if __name__ == "__main__":
    sys.exit(main())
