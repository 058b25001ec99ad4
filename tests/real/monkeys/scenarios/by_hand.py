"""An operator with `kubectl simian`: a first latency fault, a failure and its retest, and an interrupted fault."""

import json
import os
import re
import shlex
import signal
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial

from simian_army.core.events.event import Phase
from simian_army.results.base.result import qualified
from tests.real.harness.release import POLL, RUN_SECONDS, Release
from tests.real.harness.report import Criterion
from tests.real.harness.traffic import send_traffic
from tests.real.monkeys.model import FRONTEND, INJECTOR, ROUTE, Scenario, chaos
from tests.real.monkeys.trials import BY_HAND, SETTLE_SECONDS
from tests.real.monkeys.workloads import BUFFERING, PLAIN_GO, SLOW_BACKEND, redis_py
from tools.cluster.waiting import CLOCK, until
from tools.weaknesses.services import REDIS, Service
from tools.weaknesses.testbed import Testbed

HOLD_SECONDS = 600
REVERT_SECONDS = 60
"""How long a fault may outlive its command."""

_SECRET = {"TOKEN": "1"}
_WITH_SECRET = Service("go", replicas=2, secret=_SECRET)
_THREE_PODS = Service("go", replicas=3)
# Unlike a proxy, delayed packets prove that a fixed caller met the fault, without test requests or a restart.
_SLOW_PACKETS = {**SLOW_BACKEND, "hold": "90s", "with": {"fault": "packet-latency", "latency": 2500}}
_WITH_COOLDOWN = chaos("pod-delete", "web-*", traffic=True, budget={"cooldown": "1h"})


def _close_failure(first: Sequence[str], release: Release, testbed: Testbed, *, waives: bool) -> Iterator[Criterion]:
    """Fail a run for lack of a Secret, restore the Secret, and run only the commands that were printed."""
    name = testbed.namespace.removeprefix("monkeys-")
    run = partial(_run, release, name)
    secrets = f"{testbed.objects}/secrets"

    testbed.node.admin.delete(f"{secrets}/{FRONTEND}")
    failed = run(*release.plugin, *first)
    analyse = _printed_command(failed.stdout, "analyse")
    has_failed = failed.returncode == 1 and _state(release, testbed) == "failed"
    yield Criterion(f"{name}: the fault fails", has_failed, f"exit code {failed.returncode}")
    yield Criterion(f"{name}: its command names the cause", "missing config" in analyse, shlex.join(analyse))

    analysed = run(*analyse)
    retest = _printed_command(analysed.stdout, "--retest")
    is_printed = analysed.returncode == 0 and ("--waive" in retest) == waives
    yield Criterion(f"{name}: the retest has {'a' if waives else 'no'} waiver", is_printed, shlex.join(retest))

    testbed.node.admin.create(secrets, {"metadata": {"name": FRONTEND}, "stringData": _SECRET})
    testbed.wait_for_rollout(FRONTEND)
    exit_code = run(*retest).returncode
    state = _state(release, testbed)
    is_closed = exit_code == 0 and state == "passed"
    yield Criterion(f"{name}: the retest closes the failure", is_closed, f"{state}, exit code {exit_code}")


def _retest_crash(release: Release, testbed: Testbed) -> Iterator[Criterion]:
    """Fail a run with a crash, and retest it immediately: first without a fix, and then with one."""
    name = "crash-retest"
    run = partial(_run, release, name)
    with send_traffic(release, testbed.namespace, FRONTEND, ROUTE, 5):
        failed = run(*release.plugin, "once", f"{name}-latency")
        restarts = _count_restarts(testbed)
        evidence = f"exit code {failed.returncode}, {restarts} restarts"
        yield Criterion(f"{name}: the crash fails the run", failed.returncode == 1 and restarts > 0, evidence)
        retest = _printed_command(run(*_printed_command(failed.stdout, "analyse")).stdout, "--retest")

        release.node.settle(testbed.namespace, SETTLE_SECONDS)
        restarts = _count_restarts(testbed)
        unfixed = run(*retest)
        repeated = _count_restarts(testbed) - restarts
        state = _state(release, testbed)
        yield Criterion(f"{name}: without the fix, it crashes again", repeated > 0, f"{repeated} more restarts")
        evidence = f"{state}, exit code {unfixed.returncode}"
        yield Criterion(f"{name}: the failure stays open", unfixed.returncode in (1, 4) and state == "failed", evidence)
        if unfixed.returncode == 1:
            run(*_printed_command(unfixed.stdout, "analyse"))

        run("kubectl", "set", "env", f"deployment/{FRONTEND}", "BUFFER_MIB=0", "--namespace", testbed.namespace)
        testbed.wait_for_rollout(FRONTEND)
        release.node.settle(testbed.namespace, SETTLE_SECONDS)
        exit_code = run(*retest).returncode
        state = _state(release, testbed)
        is_closed = exit_code == 0 and state != "failed"
        yield Criterion(f"{name}: with the fix, the retest closes it", is_closed, f"{state}, exit code {exit_code}")


def _interrupt(release: Release, testbed: Testbed) -> Iterator[Criterion]:
    """End the command of a held fault. A terminal sends Ctrl-C to the whole process group, and `kill` does not."""
    for number, send in ((signal.SIGINT, os.killpg), (signal.SIGKILL, os.kill)):
        name = f"inject-{number.name.lower()}"
        fault = ("scale-down", f"{testbed.namespace}/{FRONTEND}", "--set", "to=2", "--hold", f"{HOLD_SECONDS}s")
        seen = release.events()[-1].seq
        with release.start_as_operator(name, *release.plugin, "inject", *fault, "--reason", name) as command:
            try:
                until("the fault", lambda: command.poll() is not None or _replicas(testbed) == 2, RUN_SECONDS, POLL)
                assert command.poll() is None, f"the command has ended; see {name}.log"
                send(command.pid, number)
                start = CLOCK.monotonic()
                until("the revert", lambda: _replicas(testbed) == _THREE_PODS.replicas, HOLD_SECONDS + 60, 1)
                seconds = CLOCK.monotonic() - start
                evidence = f"after {seconds:.0f} s, with a hold of {HOLD_SECONDS} s"
                yield Criterion(f"{name}: the fault is reverted", seconds < REVERT_SECONDS, evidence)
                command.wait(RUN_SECONDS)
                until("the result", partial(_is_judged, release, testbed, seen), 300, POLL)
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(command.pid, signal.SIGKILL)


def _follow_refusal(release: Release, testbed: Testbed) -> Iterator[Criterion]:
    """Slow Redis down as a new user would: without labels or annotations, and doing only what the refusal lists."""
    name = "inject-latency"
    run = partial(_run, release, name)
    no_labels = dict.fromkeys(("simian-army/chaos", "simian-army/latency"))
    testbed.node.admin.patch(testbed.objects, {"metadata": {"labels": no_labels}})

    refused = run(*release.plugin, "inject", "service-latency", f"{testbed.namespace}/redis", "--hold", "20s")
    yield Criterion(f"{name}: the first attempt is denied", refused.returncode == 3, f"exit code {refused.returncode}")
    # In a full run, other scenarios' monkeys have brought the permissions, so this restarts no agent that is in use.
    if faults := re.findall(r"add (\S+) to the chart value rights\.faults", " ".join(refused.stdout.split())):
        faults += BY_HAND["rights"]["faults"]
        release.upgrade(f"rights.faults={{{','.join(faults)}}}")
    *changes, rerun = _printed_commands(refused.stdout.replace("=/PATH", f"={ROUTE}"), "kubectl ")
    failed = [shlex.join(change) for change in changes if run(*change).returncode]
    yield Criterion(f"{name}: the printed commands work", not failed, "; ".join(failed) or f"{len(changes)} commands")

    report = release.results / f"{name}.json"
    exit_code = run(*rerun, "--report", str(report)).returncode
    verdict = json.loads(report.read_text())["verdict"]
    result = qualified(verdict["result"], verdict.get("qualifier", ""))
    yield Criterion(f"{name}: the second attempt is a measured pass", (exit_code, result) == (0, "passed"), result)
    passed = [workload["name"] for workload in verdict.get("workloads", ()) if workload["result"] == "passed"]
    yield Criterion(f"{name}: the caller passes", f"{testbed.namespace}/Deployment/{FRONTEND}" in passed, str(passed))


def _run(release: Release, name: str, *words: str) -> subprocess.CompletedProcess[str]:
    done = release.run_as_operator(*words)
    with (release.results / f"{name}-commands.log").open("a") as log:
        log.write(f"$ {shlex.join(words)}\n{done.stdout}(exit code {done.returncode})\n\n")
    return done


def _printed_command(output: str, word: str) -> list[str]:
    """Return the printed command that has a word, as a shell would read it."""
    commands = [command for command in _printed_commands(output, "kubectl simian ") if word in command]
    assert commands, f"no command has {word}:\n{output}"
    return commands[0]


def _printed_commands(output: str, start: str) -> list[list[str]]:
    lines = [line.strip() for line in output.replace("\\\n", "").splitlines()]
    return [shlex.split(line) for line in lines if line.startswith(start)]


def _state(release: Release, testbed: Testbed) -> str:
    workloads = json.loads(release.simian("coverage", "--namespace", testbed.namespace, "--json"))["workloads"]
    return next(workload["state"] for workload in workloads if workload["id"].endswith(f"/{FRONTEND}"))


def _count_restarts(testbed: Testbed) -> int:
    pods = testbed.node.pods(testbed.namespace, f"app={FRONTEND}")
    statuses = [status for pod in pods for status in pod["status"]["containerStatuses"]]
    return sum(status["restartCount"] + ("running" not in status["state"]) for status in statuses)


def _replicas(testbed: Testbed) -> int:
    return testbed.node.admin.get(f"{testbed.deployments}/{FRONTEND}")["spec"]["replicas"]


def _is_judged(release: Release, testbed: Testbed, after: int) -> bool:
    return any(event.phase is Phase.JUDGED and testbed.namespace in repr(event) for event in release.events(after))


SCENARIOS = (
    Scenario("inject-latency", {"web": redis_py(REDIS.address, REDIS)}, session=_follow_refusal, annotations={}),
    Scenario(
        "inject-retest",
        {"web": _WITH_SECRET},
        session=partial(_close_failure, ("inject", "pod-delete", "monkeys-inject-retest/web"), waives=False),
        needs="nothing",
    ),
    # The fleet has no cooldown, because it would delay the other scenarios, and a monkey's does not apply to `inject`.
    Scenario(
        "once-retest",
        {"web": _WITH_SECRET},
        session=partial(_close_failure, ("once", "once-retest-cooldown"), waives=True),
        monkeys={"cooldown": _WITH_COOLDOWN},
        needs="nothing",
    ),
    Scenario(
        "crash-retest",
        {"web": BUFFERING},
        session=_retest_crash,
        monkeys={"latency": _SLOW_PACKETS},
        chart_values=INJECTOR,
        images=[PLAIN_GO],
        needs="nothing",
    ),
    Scenario("inject-interrupt", {"web": _THREE_PODS}, session=_interrupt, needs="nothing"),
)
