"""Deploy the scenarios of `make monkeys`, and run their cases with the chart's agent while users send requests."""

import json
import shlex
from collections import defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.owner_retests import PLACEHOLDER
from simian_army.core.util.printed_commands import CONTEXT
from simian_army.injector import qdisc
from simian_army.results.base.result import qualified
from tests.real.harness.release import ON_REQUEST, POLL, RUN_SECONDS, SIMIAN, Release, Run
from tests.real.harness.traffic import Traffic, send_requests, send_traffic
from tests.real.monkeys import monitoring
from tests.real.monkeys.criteria import Trial
from tests.real.monkeys.model import CPU_REQUEST, FRONTEND, RECOVERY_SECONDS, ROUTE, SPARE_NODE, Case, Scenario
from tools.cluster.api import Obj
from tools.cluster.plane import CORE
from tools.cluster.waiting import CLOCK, pause, until
from tools.packaging.image import SITE
from tools.weaknesses.catalogue import IMAGES
from tools.weaknesses.images import QUICK_SIDECAR, image_name
from tools.weaknesses.testbed import Testbed

BASELINE_SECONDS = 5
SETTLE_SECONDS = 300
OTHER_FAULT_BEGINS = "is still being injected"
"""The quorum denies every fault for a moment while another scenario's drain or scale-down begins."""
OPT_IN = {"simian-army/chaos": "enabled", "simian-army/latency": "enabled"}
NO_REQUESTS = {"traffic": False, "callers": False}
"""Each case names the test requests that it needs, because some show what the other evidence proves alone."""
SAFETY = {
    "budget": {"cooldown": "0s", "max_percent": 100, "per_day": 1000, "concurrent": 20},
    "recovery_limit": f"{RECOVERY_SECONDS}s",
    "max_tolerance": "30s",
    "waivable": ["cooldown"],
}
AGENT_VALUES = {"agent": {"resources": {"requests": {"cpu": "200m"}, "limits": {"memory": "6Gi"}}}}
"""The memory limit admits a session for each concurrent scenario, and the other node's hogs compete for the CPU."""
BY_HAND = {
    "rights": {"faults": ["pod-delete", "scale-down", "service-outage", "test-pod"]},
    "config": {"resilience": {"image": image_name(QUICK_SIDECAR)}},
}
"""The chart's values for `simian inject` and `simian test`. The nodes cannot pull the default sidecar."""


def runtimes(scenarios: Sequence[Scenario]) -> set[str]:
    """Return the names of the catalogue's images that the scenarios run."""
    names = set[str]()
    for scenario in scenarios:
        names.update(workload.runtime for workload in scenario.workloads.values())
        names.update(image.name for image in scenario.images)
    return names.intersection(IMAGES)


def queue_layer() -> dict[str, bytes]:
    """Return the files that make the image's injector use ``packet_queue.py`` instead of netem."""
    package = f"{SITE}/simian_army/injector"
    override = b"from simian_army.injector import packet_queue\nQdisc.delaying = packet_queue.delaying\n"
    return {
        f"{package}/packet_queue.py": Path(__file__).with_name("packet_queue.py").read_bytes(),
        f"{package}/qdisc.py": Path(qdisc.__file__).read_bytes() + override,
    }


@contextmanager
def install(release: Release, scenarios: Sequence[Scenario]) -> Iterator[Testbed]:
    """Install the chart with a monkey for each case, and provide the testbed for ``run``. The node needs DNS."""
    monkeys = []
    for scenario in scenarios:
        monkeys += [_monkey(scenario, case.name, case.monkey) for case in scenario.cases]
        monkeys += [_monkey(scenario, name, settings) for name, settings in scenario.monkeys.items()]
    values = [AGENT_VALUES, BY_HAND, *(scenario.chart_values for scenario in scenarios if scenario.chart_values)]
    with ExitStack() as stack:
        if any(scenario.needs == "history" for scenario in scenarios):
            stack.enter_context(monitoring.serve(release))
            values.append(monitoring.CHART_VALUES)
        stack.enter_context(release.installed(["*"], {"safety": SAFETY, "monkeys": monkeys}, overrides=values))
        yield Testbed(release.node, release.helm.folder, {})


def run(release: Release, root: Testbed, scenario: Scenario) -> Iterator[Trial]:
    """Deploy a scenario, yield the trial of each case, and remove the scenario."""
    with deploy(root, scenario) as testbed, _users(release, testbed, scenario) as users:
        for case in scenario.cases:
            yield _run_case(release, testbed, users, _monkey_name(scenario, case.name), case)


@contextmanager
def deploy(root: Testbed, scenario: Scenario) -> Iterator[Testbed]:
    """Provide a scenario's namespace, with its fixtures and workloads."""
    admin = root.node.admin
    with root.in_namespace(scenario.namespace) as testbed, ExitStack() as fixtures:
        admin.patch(testbed.objects, {"metadata": {"labels": OPT_IN}})
        for image in scenario.images:
            testbed.load(image.name, image)
        for fixture in scenario.fixtures:
            fixtures.enter_context(fixture(testbed))
        if scenario.needs not in ("namespace", "history"):
            pods = f"{CORE}/pods?fieldSelector=spec.nodeName={SPARE_NODE}"
            until(f"{SPARE_NODE} to be empty", lambda: not admin.get(pods)["items"], SETTLE_SECONDS, POLL)
        for name, workload in scenario.workloads.items():
            testbed.deploy(name, replace(workload, container={**CPU_REQUEST, **workload.container}))
        for name, values in scenario.annotations.items():
            admin.patch(f"{testbed.deployments}/{name}", {"metadata": {"annotations": values}})
        yield testbed


@contextmanager
def _users(release: Release, testbed: Testbed, scenario: Scenario) -> Iterator[Traffic]:
    """Send the users' requests until the block ends. If the scenario needs a history, wait for that first."""
    namespace = scenario.namespace
    if scenario.needs != "history":
        with send_traffic(release, namespace, FRONTEND, ROUTE, scenario.rate) as users:
            yield users
        return

    monitoring.expose(testbed, FRONTEND)
    method, route = scenario.request.split()
    address = monitoring.INGRESS + route
    with send_requests(release, namespace, address, scenario.rate, method=method, host=namespace) as users:
        pause(monitoring.HISTORY_SECONDS)
        yield users


def _run_case(release: Release, testbed: Testbed, users: Traffic, name: str, case: Case) -> Trial:
    release.node.settle(testbed.namespace, SETTLE_SECONDS)
    if case.before:
        case.before(testbed)
    check = _check(release, testbed, name) if case.measured else {}
    pause(BASELINE_SECONDS)
    started = CLOCK.now().timestamp()
    finished = _run_monkey(release, testbed, name, case)
    if OTHER_FAULT_BEGINS in finished.verdict.get("reason", ""):
        pause(BASELINE_SECONDS)
        finished = _run_monkey(release, testbed, name, case)
    ended = CLOCK.now()
    requests = users.results()
    confirmation = case.confirm(testbed) if case.confirm else None
    explanation = finished.verdict.get("explanation", {})
    is_explained = case.has_cause(_label(finished.verdict))
    commands = [step["command"] for step in explanation.get("next", ()) if step["command"] and is_explained]
    if is_explained:
        _save_evidence(release, testbed, name)

    coverage = _read(release, name, "coverage", testbed.namespace)["workloads"]
    findings = _read(release, name, "conform", testbed.namespace)["findings"]
    workload_ids = {row["id"] for row in coverage}  # a verdict also lists targets such as nodes and ConfigMaps
    workloads = [each for each in finished.verdict.get("workloads", ()) if each["name"] in workload_ids]
    trial = Trial(
        name,
        case,
        result=_label(finished.verdict),
        exit_code=finished.exit_code,
        workloads={_short(workload["name"]): _label(workload) for workload in workloads},
        coverage={_short(row["id"]): qualified(row["state"], row["qualifier"]) for row in coverage},
        proved={_short(finding["target"]) for finding in findings if finding["state"] == "proved"},
        baseline=[request for request in requests if started - BASELINE_SECONDS <= request.at < started],
        requests=[request for request in requests if request.at >= started],
        cause=explanation.get("cause_code", ""),
        commands=_run_commands(release, testbed, name, case, commands),
        explanation=_explanation_text(explanation),
        check=check,
        confirmation=confirmation,
    )
    return _with_counters(release, trial, ended) if case.is_counted else trial


def _with_counters(release: Release, trial: Trial, ended: datetime) -> Trial:
    """Add what the ledger recorded about the proxy's counters, and how long the command waited for them."""
    (injection,) = _events(release, trial.name, Phase.INJECTED)
    (judgement,) = _events(release, trial.name, Phase.JUDGED)
    outcome = OutcomeData.of(judgement)
    assert outcome.evidence is not None
    return replace(
        trial,
        counted_errors=sum(counted.errors for counted in outcome.evidence.user_requests),
        seconds_after_recovery=(ended - injection.at).total_seconds() - (outcome.recovered or 0),
    )


def _run_monkey(release: Release, testbed: Testbed, name: str, case: Case) -> Run:
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(release.once_in_terminal if "failed" in case.results else release.once, name)
        if case.during:
            injections = partial(_events, release, name, Phase.INJECTED)
            until(f"the fault of {name}", lambda: running.done() or injections(), RUN_SECONDS, POLL)
            case.during(testbed)
        return running.result()


def _save_evidence(release: Release, testbed: Testbed, name: str) -> None:
    """Store the pods and the Warning events, with which a wrong cause can be reproduced in a unit test."""
    paths = {"pods": "pods", "warnings": "events?fieldSelector=type=Warning"}
    evidence = {kind: list(testbed.node.admin.items(f"{testbed.objects}/{path}")) for kind, path in paths.items()}
    (release.results / f"{name}-evidence.json").write_text(json.dumps(evidence, indent=1))


def _run_commands(
    release: Release, testbed: Testbed, name: str, case: Case, commands: Sequence[str]
) -> dict[str, bool]:
    """Run the commands that a result printed, store their output, and return whether each worked.

    `simian analyse` is one of them, so the workloads may get faults again afterwards.
    """
    filled_in = {CONTEXT: release.node.context, PLACEHOLDER: "a planted weakness"}
    results = dict[str, bool]()
    for command in commands:
        words = [filled_in.get(word, word) for word in shlex.split(command)]
        is_test = "test" in words
        if is_test:
            if not case.is_testable or not _claim_test(release, name, words):
                continue
            testbed.load(QUICK_SIDECAR)

        done = release.run_as_operator(*words)
        with (release.results / f"{name}-commands.log").open("a") as log:
            log.write(f"$ {command}\n{done.stdout}(exit code {done.returncode})\n\n")
        exit_codes = (0, 1) if is_test else (0,)  # a test that finds a weakness has worked
        results[command] = done.returncode in exit_codes and "No resources found" not in done.stdout
    return results


def _claim_test(release: Release, name: str, words: Sequence[str]) -> bool:
    """Return True for the first case that advises a kind of `simian test`, because each test takes minutes."""
    kind = words[words.index("--only") + 1] if "--only" in words else "all"
    try:
        with (release.results / f"test-{kind}.txt").open("x") as claim:
            claim.write(f"The output is in {name}-commands.log.\n")
    except FileExistsError:
        return False
    return True


def _read(release: Release, name: str, command: str, namespace: str) -> Obj:
    """Run a command that reports on a namespace, and store and return its JSON."""
    output = release.simian(command, "--namespace", namespace, "--json")
    (release.results / f"{name}-{command}.json").write_text(output)
    return json.loads(output)


def _check(release: Release, testbed: Testbed, name: str) -> dict[str, str]:
    """Run `simian check`, store its output, and return what it reports about each workload of the namespace."""
    output = release.run_as_operator("kubectl", *SIMIAN, "check", "--json").stdout
    (release.results / f"{name}-check.json").write_text(output)
    details = [json.loads(line).get("detail", "") for line in output.splitlines() if line.startswith("{")]
    reports = defaultdict[str, list[str]](list)
    for detail in details:
        subject, _, text = detail.partition(": ")
        if subject.startswith(f"{testbed.namespace}/"):
            reports[_short(subject)].append(text)
    return {workload: "; ".join(texts) for workload, texts in reports.items()}


def _explanation_text(explanation: Obj) -> str:
    parts = [explanation.get(part, "") for part in ("headline", "cause", "users")]
    return " ".join(filter(None, [*parts, *explanation.get("notes", ())]))


def _events(release: Release, monkey: str, phase: Phase) -> list[AuditEvent]:
    return [event for event in release.events() if event.entry == monkey and event.phase is phase]


def _monkey(scenario: Scenario, name: str, settings: Obj) -> Obj:
    select = dict(settings["select"])
    if select.get("names") != [SPARE_NODE]:
        select["namespaces"] = [scenario.namespace]
    return {
        **NO_REQUESTS,
        **settings,
        "name": _monkey_name(scenario, name),
        "on": "kubernetes",
        "select": select,
        "schedule": ON_REQUEST,
    }


def _monkey_name(scenario: Scenario, name: str) -> str:
    return f"{scenario.name}-{name}"


def _label(verdict: Obj) -> str:
    return qualified(verdict.get("result", "no result"), verdict.get("qualifier", ""))


def _short(workload: str) -> str:
    return workload.rpartition("/")[2]
