"""An operator and an engineer use the installed chart from their own machines, with ordinary accounts."""

import json
import os
import signal
from pathlib import Path

import pytest

from tests.helm.chart import FULL, HOME
from tests.helm.release import SHOP, Release, monkey
from tests.helm.users import PLUGIN, User
from tools.cluster.waiting import until

pytestmark = pytest.mark.timeout(580, func_only=True)

OPERATOR = "system:serviceaccount:default:ada"
ENGINEER = f"system:serviceaccount:{SHOP}:eve"
MANUAL = {"manual": True}
MONKEYS = [
    monkey("pods", "pod-evict", "app in (web, shy)", schedule=MANUAL),
    monkey("images", "pod-failure", "app=sick", schedule=MANUAL, hold="1h"),
]


def test_operator_and_engineer_need_only_kubectl(release: Release, tmp_path: Path) -> None:
    release.deploy("web", "desk", "shy")
    node = release.node
    release.apply("install", MONKEYS, observe={"summaries": True})
    admin = User(node.kubeconfig, tmp_path)
    operator = User.create(node, "default", "ada", tmp_path)
    role = admin.simian("rbac", "--operators", "system:serviceaccounts:default")
    assert admin.kubectl("apply", "-f", "-", typed=role).returncode == 0
    engineer = User.create(node, SHOP, "eve", tmp_path)
    node.kubectl("-n", SHOP, "create", "rolebinding", "eve", "--clusterrole=view", f"--user={ENGINEER}")
    since = node.audit_mark()

    runs_a_monkey_and_a_game_day(operator, release)
    interrupts_a_game_day(operator, release)
    halts_and_resumes(operator)
    with release.console(operator) as visitor:
        assert visitor.get().status == 200

    events = map(json.loads, operator.simian("audit", "--json", "--last", "1000").splitlines())
    phases = {event["event"] for event in events if event["actor"] == f"{OPERATOR} (kubectl, self-declared)"}
    assert phases >= {"requested", "gameday", "halted", "resumed"}
    proof = [call.uri for call in node.calls(since) if call.user == OPERATOR and call.resource == "pods/exec"]
    assert any("command=halt" in uri for uri in proof)

    learns_what_happened(engineer)
    for words in (("halt",), ("once", "pods"), ("console", "--no-browser")):
        engineer.simian(*words, code=1)
    writes = [call for call in node.calls(since) if call.user == ENGINEER and call.writes]
    assert [(call.resource, call.code) for call in writes] == [("configmaps", 403)]  # the halt without an agent

    halts_without_an_agent(operator, release)


def runs_a_monkey_and_a_game_day(operator: User, release: Release) -> None:
    pods = set(release.pods("web"))
    operator.simian("once", "pods", "--target", f"{SHOP}/web")
    assert not pods <= set(release.pods("web"))

    step = f"{{fault: pod-evict, target: {SHOP}/desk, traffic: false}}"
    (operator.folder / "day.yaml").write_text(f"name: Desk\nsteps: [{step}]")
    report = json.loads(operator.simian("gameday", "day.yaml", "--report", "day.html", "--json"))
    assert [step["state"] for step in report["steps"]] == ["done"]
    assert OPERATOR in (operator.folder / "day.html").read_text()


def interrupts_a_game_day(operator: User, release: Release) -> None:
    (operator.folder / "long.yaml").write_text("name: Long\nsteps: [{monkey: images}]")
    with operator.start("gameday", "long.yaml") as plugin:
        until("the fault", release.has_failing_image)
        os.killpg(plugin.pid, signal.SIGINT)  # as a terminal does
        until("the plug-in to exit", lambda: plugin.code is not None)
    assert plugin.code == 130, plugin.log.read_text()
    assert not release.has_failing_image()


def halts_and_resumes(operator: User) -> None:
    operator.simian("halt", "--reason", "incident 412")
    operator.simian("once", "pods", "--target", f"{SHOP}/web", code=3)
    operator.simian("resume", "--reason", "resolved")


def learns_what_happened(engineer: User) -> None:
    def faults() -> str:
        return engineer.kubectl(*PLUGIN, "audit", "--target", f"{SHOP}/web").stdout

    until("the summary to have the eviction", lambda: "pod-evict" in faults() and "passed" in faults(), every=1)
    explanation = engineer.simian("why", f"{SHOP}/shy")
    assert "label" in explanation and "simian-army/chaos=enabled" in explanation


def halts_without_an_agent(operator: User, release: Release) -> None:
    release.node.kubectl("scale", "-n", HOME, f"deployment/{FULL}-agent", "--replicas=0")
    until("the agent to stop", lambda: not release.node.pods(HOME, "app.kubernetes.io/component=agent"))
    operator.simian("halt", "--reason", "no agent", "--request-timeout", "1m")
    configmap = release.node.admin.get(f"/api/v1/namespaces/{SHOP}/configmaps/simian-army-halt")
    assert configmap["metadata"]["annotations"]["simian-army/halt"] == "no agent"
