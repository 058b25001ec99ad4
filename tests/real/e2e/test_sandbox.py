"""Using `simian sandbox` through the console, `simian` and kubectl."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.cli.sandbox import NOT_WORKING, WORKING
from simian_army.results.base.result import EXIT_CODES
from tests.console.game_days import page_with, press
from tests.console.visitor import Visitor
from tests.real.e2e.processes import no_process_stays
from tests.real.e2e.sandbox import OWN_KUBECONFIG, Sandbox, started
from tools.cluster import build
from tools.cluster.fleet import SIMIAN
from tools.cluster.waiting import PATIENT, until
from tools.command import run_simian

pytestmark = pytest.mark.slow
DEPLOYMENT = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: mine}
spec:
  selector: {matchLabels: {app: mine}}
  template: {metadata: {labels: {app: mine}}, spec: {containers: [{name: mine, image: mine}]}}
"""
ANSWERS = (
    ("get pods -o wide", r"NAME +READY +STATUS +RESTARTS +AGE +NODE\ncart-\S+ +1/1 +Running +0 +\d+[sm] +node-b"),
    ("get deployments", r"web +4/4 +4 +4 "),
    ("get all", r"service/web +ClusterIP +80/TCP"),
    ("get pdb", r"checkout +2 +N/A +0 "),
    ("get deployment web -w --request-timeout 2s", r"web +4/4 "),
    ("describe pod -l app=web", r"Node: +node-a"),
    ("describe deployment web", r"4 desired"),
    ("describe service web", r"Endpoints: +10\."),
    ("describe node node-a", r"shop +web-"),
    ("label deployment search team=a", "labeled"),
    ("annotate deployment search team=a", "annotated"),
    ("get deployments -l team=a --show-labels", r"search .*team=a"),
    ("delete pod -l app=cart", "deleted"),
    ("scale deployment search --replicas 3", "scaled"),
    ("rollout restart deployment search", "restarted"),
    ("rollout status deployment search", "successfully rolled out"),
    ("rollout undo deployment search", "rolled back"),
    ("wait --for condition=Available deployment/search", "condition met"),
    ("cordon node-b", "cordoned"),
    ("get nodes", r"node-a +Ready .*\nnode-b +Ready,SchedulingDisabled"),
    ("uncordon node-b", "node-b uncordoned"),
    ("apply --validate=false -f ~/mine.yaml", "mine created"),
    ("edit --validate=false deployment mine", "mine edited"),
)
"""Commands of kubectl in the order in which they are tried, and what each prints."""

REFUSALS = (
    ("logs deployment/web", "does not run containers"),
    ("exec deployment/web -- ls", "does not run containers"),
    ("port-forward deployment/web :80", "does not run containers"),
    ("top pods", "Metrics API not available"),
    ("create namespace mine", "send the request as JSON"),
    ("drain node-c --ignore-daemonsets", "send the request as JSON"),
    ("taint node node-c a=b:NoSchedule --validate=false", "cannot merge lists"),
    ("explain pods", "could not find the requested resource"),
)

LENIENT_PROBES = {"within: 500ms": "within: 5s, timeout: 10s", "ready: 3": "ready: 3, timeout: 10s"}
"""The changes that let the practice day's steady state hold on a busy machine."""


@pytest.fixture(scope="module")
def sandbox(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sandbox]:
    with started(f"{SIMIAN} sandbox", tmp_path_factory.mktemp("home")) as running:
        yield running


def simian(sandbox: Sandbox, words: str) -> subprocess.CompletedProcess[str]:
    return sandbox.paste(f"{SIMIAN} {words} -c {sandbox.files}/simian.yaml")


def edit_practice(sandbox: Sandbox, changes: dict[str, str]) -> None:
    practice = sandbox.files / "practice.yaml"
    for old, new in changes.items():
        practice.write_text(practice.read_text().replace(old, new))


def test_the_console_offers_a_fault_and_sends_no_requests_to_invented_addresses(sandbox: Sandbox) -> None:
    ada = Visitor(sandbox.url)
    preview = ada.post("/inject/preview", target="shop/Deployment/web", fault="pod-delete")
    assert "Allowed" in preview.text
    assert "the simulated cluster has no real containers" in preview.text


def test_the_printed_commands_reach_its_agent_and_fail_without_its_kubeconfig(sandbox: Sandbox) -> None:
    *commands, test = sandbox.printed(str(SIMIAN))
    tested = sandbox.paste(test)
    assert (tested.returncode, "(drops-requests-on-shutdown)" in tested.stdout) == (1, True), tested.stderr
    assert [command.split()[1] for command in commands] == [
        "once",
        "once",
        "once",
        "check",
        "coverage",
        "why",
        "status",
    ]
    pods, slow, *reads = map(sandbox.paste, commands)
    for done in (pods, slow):  # a measurement is inconclusive if the machine stalls it
        assert done.returncode in (EXIT_CODES["passed"], EXIT_CODES["inconclusive"]), done.stderr + done.stdout
    for done in reads:
        assert done.returncode == 0, done.stderr + done.stdout
    assert re.search(r"(?s)in the agent.*injected +pod shop/web-", pods.stdout)
    assert re.search(r"(?s)in the agent.*reverted +proxy ", slow.stdout)
    assert "blocked-drain" in reads[0].stdout
    assert "step 2 (POST /order) returned 200" in reads[1].stdout

    elsewhere = run_simian(*commands[5].split()[1:], cwd=sandbox.folder, KUBECONFIG="/nowhere/at/all")
    assert (elsewhere.returncode, "no kubeconfig" in elsewhere.stderr) == (2, True)
    assert all("--context simian-sandbox" in command for command in sandbox.printed("kubectl"))


def test_the_practice_day_begins_in_the_console_and_waits_for_a_person(sandbox: Sandbox) -> None:
    assert until("the browser", (sandbox.folder / "opened").exists)
    assert sandbox.url in (sandbox.folder / "opened").read_text()
    assert sandbox.url.startswith("http://127.0.0.1:")
    ada = Visitor(sandbox.url)
    edit_practice(sandbox, LENIENT_PROBES | {"hold: 20s": "hold: 4s", "pause: 5s": "pause: 0s"})
    press(ada, "Start")
    page = page_with(ada, "Continue with step 2")
    assert re.search(r"Expected: [^.]*\b(5 s|5,?000 ms)", page.text)
    assert 'class="values"' in page.html
    press(ada, "Continue with step 2")
    page = page_with(ada, "PDB shop/checkout")  # the game day's probes can still fail step 2
    assert re.findall("(Passed|Running):", page.text) == ["Passed", "Running", "Passed"]
    press(ada, "Stop this game day")


def test_a_second_sandbox_works_beside_it_and_ctrl_c_reverts_and_ends_that(sandbox: Sandbox, tmp_path: Path) -> None:
    with no_process_stays(tmp_path), started(f"{SIMIAN} sandbox --no-browser", tmp_path) as second:
        assert Visitor(second.url).url != Visitor(sandbox.url).url
        second.paste(f"{SIMIAN} once nodes -c {second.files}/simian.yaml > {tmp_path}/once 2>&1 &")
        until("the fault", lambda: "observed" in second.log)
        assert "node-cordon" not in simian(sandbox, "status").stdout

        assert second.interrupt() == 0, second.output
        assert "all faults were reverted" in second.output
        assert re.search(r"reverted .*node node-", second.paste(*second.printed("audit")).stdout)
    assert (tmp_path / "kubeconfig").read_text() == OWN_KUBECONFIG
    assert {file.name for file in tmp_path.iterdir()} == {"kubeconfig", "browser", "output", "once", second.files.name}


def test_nothing_is_left_of_one_that_is_killed_during_a_fault(tmp_path: Path) -> None:
    with no_process_stays(tmp_path), started(f"{SIMIAN} sandbox --no-browser", tmp_path) as sandbox:
        edit_practice(sandbox, LENIENT_PROBES)
        press(Visitor(sandbox.url), "Start")
        until("the fault", lambda: "observed" in sandbox.log, PATIENT)


def test_every_command_of_kubectl_that_it_names_is_tried() -> None:
    named = {command.split()[0] for command in WORKING}
    assert named == {command.split()[0] for command, _ in ANSWERS}
    assert set(NOT_WORKING) == {command.split()[0] for command, _ in REFUSALS}


@pytest.mark.real
def test_kubectl_does_what_the_sandbox_says(tmp_path: Path) -> None:
    (tmp_path / "mine.yaml").write_text(DEPLOYMENT)
    path = f"{build.kubectl().parent}:/usr/bin:/bin"
    editor = "export KUBE_EDITOR='sed -i /replicas:/s/1/2/'"
    with started(f"{SIMIAN} sandbox", tmp_path) as sandbox:

        def kubectl(words: str) -> subprocess.CompletedProcess[str]:
            return sandbox.paste(editor, f"kubectl --context simian-sandbox {words}", path=path)

        assert "web-" in sandbox.paste(*sandbox.printed("kubectl"), path=path).stdout
        for words, answer in ANSWERS:
            done = kubectl(words)
            assert done.returncode == 0 and re.search(answer, done.stdout), (words, done.stdout, done.stderr)

        advice = re.sub(r"\\\n +", "", simian(sandbox, "why shop/search").stdout)
        opt_in = re.findall(r"kubectl .* simian-army/chaos=enabled.*", advice)[0]
        assert sandbox.paste(opt_in, path=path).returncode == 0
        assert simian(sandbox, "once pods --target shop/search").returncode == 0
        until("its Event", lambda: re.search(r"LAST SEEN .*\n.*Simian Army", kubectl("get events -A").stdout))

        for words, reason in REFUSALS:
            done = kubectl(words)
            assert done.returncode == 1 and reason in done.stderr, (words, done.stderr)
