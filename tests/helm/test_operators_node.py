"""Operators who have only the chart's Role use a restricted fleet on a real node, under their own names."""

import json
import os
import re
import signal
from http import HTTPStatus
from urllib.parse import parse_qs

import pytest

from simian_army.core.model.restricted_operators import POLICY_DENIAL
from tests.console.visitor import Visitor
from tests.helm.chart import CHART, FULL, HOME, RELEASE
from tests.helm.release import SHOP, monkey
from tests.helm.users import PLUGIN, User
from tools.cluster.api import Api, ApiSaidError
from tools.cluster.waiting import until

pytestmark = pytest.mark.timeout(580, func_only=True)

ADA = "system:serviceaccount:default:operator-ada"
BOB = "system:serviceaccount:default:operator-bob"
MANUAL = {"manual": True}
MONKEYS = [
    monkey("pods", "pod-evict", "app=web", schedule=MANUAL, approval={"by": "another-operator"}),
    monkey("images", "pod-failure", "app=sick", schedule=MANUAL, hold="1h"),
]


def test_operators_need_only_the_charts_role(release, tmp_path):
    release.deploy("web", "desk")
    node = release.node
    admin = User(node.kubeconfig, tmp_path)
    ada = User.create(node, "default", "operator-ada", tmp_path)
    bob = User.create(node, "default", "operator-bob", tmp_path)
    install_in_two_steps(release, admin, ada)
    since = node.audit_mark()

    has_no_shell(release, ada, admin)
    ada.simian("inject", "pod-evict", f"{SHOP}/desk", "--no-measure", "--reason", "ticket 43")
    needs_a_second_operator(ada, bob, release)
    continues_and_interrupts_a_game_day(ada, bob, release)
    halts_and_resumes_in_the_console(ada, bob)

    names = {
        event["actor"] for event in audit(ada) if event["event"] in ("requested", "approved", "gameday", "resumed")
    }
    assert names >= {f"{ADA} (kubectl, verified)", f"{BOB} (kubectl, verified)", f"{BOB} (console, verified)"}
    assert not [name for name in names if "self-declared" in name]
    sessions = [call for call in node.calls(since) if call.resource == "pods/exec" and call.code == 101]
    declared = {(call.user, parse_qs(call.uri)["command"][-1]) for call in sessions if call.user in (ADA, BOB)}
    assert declared == {(ADA, f"--operator={ADA}"), (BOB, f"--operator={BOB}")}

    fails_open_without_the_binding(release, ada)
    halts_without_an_agent_despite_a_second_configmap(release, ada)
    release.run("rollback", RELEASE, "1", "--force-conflicts")
    until(
        "the Role to go",
        lambda: ada.kubectl("auth", "can-i", "-n", HOME, "create", "pods", "--subresource=exec").returncode,
    )


def install_in_two_steps(release, admin, operator):
    values = release.values(MONKEYS) | {"operators": {"restricted": True}}
    values["config"]["safety"]["by_hand"] = {"faults": ["pod-evict"]}
    values["config"]["console"] = {"start": True}
    release.run("package", str(CHART), "--destination", str(admin.folder))
    (chart,) = map(str, admin.folder.glob("*.tgz"))
    release.run("install", RELEASE, chart, "-f", str(release.helm.values(values)), "--wait", "--timeout", "120s")
    admin.simian("check")

    values["operators"]["groups"] = ["system:serviceaccounts:default"]
    release.run("upgrade", RELEASE, chart, "-f", str(release.helm.values(values)))
    until("the Role", lambda: operator.kubectl(*PLUGIN, "status").returncode == 0)


def audit(user):
    return [json.loads(line) for line in user.simian("audit", "--json").splitlines()]


def shell(user):
    return user.kubectl("exec", "-n", HOME, f"deployment/{FULL}-agent", "--", "simian", "--version")


def pod_of(release, component):
    (pod,) = release.node.pods(HOME, f"app.kubernetes.io/component={component}")
    return pod["metadata"]["name"]


def exec_requests(release):
    """Yield the requests that the policy must deny to Ada."""
    agent = pod_of(release, "agent")
    session = "command=simian&command=kubectl-session&command=status"
    own = f"{session}&command=--operator%3D{ADA}"
    yield f"{agent}/exec?stdout=true&container=agent&command=sh"
    yield f"{agent}/exec?stdout=true&container=agent"
    yield f"{agent}/exec?stdout=true&container=agent&{session}"
    yield f"{agent}/exec?stdout=true&container=agent&{session}&command=--operator%3D{BOB}"
    yield f"{agent}/exec?stdout=true&container=agent&{own}&command=-c"
    yield f"{agent}/exec?stdout=true&container=agent&{own}&tty=true"
    yield f"{agent}/exec?stdout=true&{own}"
    yield f"{pod_of(release, 'watchdog')}/exec?stdout=true&container=watchdog&{own}"


def passed_admission(release, user):
    """Return the responses to the requests that the policy did not deny."""
    responses = {}
    token = json.loads(user.kubeconfig.read_text())["users"][0]["user"]["token"]
    api = Api(release.node.server, release.node.ca, token)
    for request in exec_requests(release):
        with pytest.raises(ApiSaidError) as error:  # an admitted request fails too, because it is no WebSocket
            api.raw("POST", f"/api/v1/namespaces/{HOME}/pods/{request}")
        responses[request] = str(error.value)
    return {request: text for request, text in responses.items() if POLICY_DENIAL not in text}


def has_no_shell(release, operator, admin):
    assert passed_admission(release, operator) == {}
    agent = pod_of(release, "agent")
    for words in (("exec", agent, "--", "sh"), ("cp", f"{agent}:/etc/simian-army/simian.yaml", "copy")):
        assert POLICY_DENIAL in operator.kubectl("-n", HOME, *words).stderr
    for words in (("attach", agent), ("debug", agent, "--image=example.invalid/a"), ("get", "secrets")):
        assert "forbidden" in operator.kubectl("-n", HOME, *words).stderr
    assert shell(admin).returncode == 0


def request_run(operator):
    operator.simian("once", "pods", "--wait", "0s", code=3)
    return [event["run"] for event in audit(operator) if event["event"] == "pending"][-1]


def needs_a_second_operator(ada, bob, release):
    pods = set(release.pods("web"))
    rejected = request_run(ada)
    assert ADA in bob.simian("status")
    bob.simian("revert", rejected, "--reason", "not today")
    bob.simian("approve", rejected, code=2)

    run = request_run(ada)
    ada.simian("approve", run, code=3)
    assert set(release.pods("web")) == pods

    bob.simian("approve", run)
    until("the eviction", lambda: not pods <= set(release.pods("web")))
    report = bob.simian("report", run)
    assert ADA in report
    assert BOB in report


def continues_and_interrupts_a_game_day(ada, bob, release):
    first = f"{{fault: pod-evict, target: {SHOP}/desk, traffic: false, pause: ask}}"
    probe = f"{{workload: {SHOP}/desk, ready: 1}}"
    (ada.folder / "day.yaml").write_text(f"name: A day\nsteady_state: [{probe}]\nsteps: [{first}, {{monkey: images}}]")
    with ada.start("gameday", "day.yaml", "--wait", "5m") as plugin:
        until("the pause", lambda: bob.kubectl(*PLUGIN, "day", "continue").returncode == 0, every=2)
        until("the fault", release.has_failing_image)
        os.killpg(plugin.pid, signal.SIGINT)  # as a terminal does
        until("the plug-in to exit", lambda: plugin.code is not None)
    assert plugin.code == 130, plugin.log.read_text()
    assert not release.has_failing_image()


def halts_and_resumes_in_the_console(ada, bob):
    ada.simian("halt", "--reason", "incident 412")
    with bob.start("console", "--no-browser", "--port", "0") as plugin:
        links = until("the console", lambda: re.findall(r"(http://127\S+)#(\S+)", plugin.log.read_text()))
        url, fragment = links[0]
        (ticket,) = parse_qs(fragment)["ticket"]
        assert Visitor(url).post("/resume", reason="over").status == HTTPStatus.FORBIDDEN
        assert Visitor(url).post("/resume", reason="over", ticket=ticket).status == HTTPStatus.OK


def fails_open_without_the_binding(release, operator):
    release.node.kubectl("delete", "validatingadmissionpolicybinding", f"{HOME}-{FULL}-operators")
    until("the policy to end", lambda: list(passed_admission(release, operator)) == list(exec_requests(release)))
    operator.simian("check", code=1)
    earlier = len(audit(operator))
    session = ("simian", "kubectl-session", "halt", f"--operator={BOB}")
    start = {"type": "Start", "arguments": [], "files": {}, "user": "", "cluster_options": []}
    start["terminal"] = {"stdout_is_tty": False, "stderr_is_tty": False, "has_keyboard": False, "environment": {}}
    operator.kubectl("exec", "-i", "-n", HOME, pod_of(release, "agent"), "--", *session, typed=f"{json.dumps(start)}\n")
    actors = {event["actor"] for event in audit(operator)[earlier:]}
    assert {actor for actor in actors if BOB in actor} == {f"{BOB} (kubectl, self-declared)"}


def halts_without_an_agent_despite_a_second_configmap(release, operator):
    metadata = {"name": "a-config", "labels": {"app.kubernetes.io/name": "simian-army"}}
    second = {"metadata": metadata, "data": {"simian.yaml": "halt: {configmap: a}"}}
    release.node.admin.create(f"/api/v1/namespaces/{HOME}/configmaps", second)
    release.node.kubectl("scale", "-n", HOME, f"deployment/{FULL}-agent", "--replicas=0")
    until("the agent to stop", lambda: not release.node.pods(HOME, "app.kubernetes.io/component=agent"))
    assert "watchdog is running" in " ".join(operator.kubectl(*PLUGIN, "status").stderr.split())
    operator.simian("halt", "--reason", "no agent")
    configmap = release.node.admin.get(f"/api/v1/namespaces/{SHOP}/configmaps/simian-army-halt")
    assert configmap["metadata"]["annotations"]["simian-army/halt"] == "no agent"
