"""Commands run in the agent's pod as if they ran on the operator's machine."""

import json
import re
import signal
import socket
import subprocess
import sys

import pytest
import yaml

from simian_army.core.model.entities import Fault
from simian_army.core.model.protocol_version import PROTOCOL
from tests.cli.kubectl.laptop import ADA, PLUGIN, PLUGIN_MODULE, Laptop, agent_pod, flat
from tests.stories.failures import find_targets, record_failure
from tests.stories.shop import Shop
from tools.cluster.waiting import BUSY
from tools.command import run_simian

pytestmark = [pytest.mark.slow, pytest.mark.real_date]


def halts(shop: Shop) -> list[dict[str, str]]:
    lines = run_simian("audit", "--phase", "halted", "--json", cwd=shop.folder).stdout.splitlines()
    return [json.loads(line) for line in lines]


def test_halt_is_recorded_with_the_users_name(shop: Shop, laptop: Laptop) -> None:
    done = laptop.run("halt", "--reason", "incident 412")
    assert (done.returncode, done.stderr) == (0, "")
    assert "`kubectl simian --context prod resume --reason TEXT`" in flat(done.stdout)
    assert [halt["actor"] for halt in halts(shop)] == [ADA]
    assert "incident 412" not in str(laptop.calls()), "the API server logs the arguments of an exec"


def test_suggested_commands_name_the_users_kubeconfig(shop: Shop, laptop: Laptop) -> None:
    done = laptop.run("--kubeconfig", "/my config", "halt")
    assert "`kubectl simian --context prod --kubeconfig '/my config' revert --all`" in flat(done.stdout)


def test_halt_does_not_depend_on_whoami(shop: Shop, laptop: Laptop) -> None:
    laptop.set_cluster(user="")
    assert laptop.run("halt").returncode == 0
    assert len(halts(shop)) == 1


def test_output_and_exit_code_are_the_commands_own(shop: Shop, laptop: Laptop) -> None:
    denied = laptop.run("once", "pods", "--target", "shop/search", "--json")
    assert denied.returncode == 3
    assert json.loads(denied.stdout.splitlines()[-1])
    assert "terminated" not in denied.stderr

    mistyped = laptop.run("once", "pdos", "--json")
    assert mistyped == run_simian("once", "pdos", "--json", cwd=shop.folder)
    assert mistyped.returncode == 2


def test_exit_code_arrives_although_kubectl_drops_the_last_output_of_an_exited_process(shop, laptop):
    laptop.set_cluster(truncates=True)
    assert laptop.run("halt").returncode == 0


def test_current_context_is_named_and_pinned(shop: Shop, laptop: Laptop) -> None:
    done = subprocess.run([PLUGIN, "halt"], cwd=laptop.folder, capture_output=True, text=True, check=True)
    assert "current" in done.stderr
    assert {tuple(words[:2]) for words in laptop.calls()[1:]} == {("--context", "current")}


def test_output_file_is_written_on_the_laptop_and_suggest_never_overwrites(shop: Shop, laptop: Laptop) -> None:
    assert laptop.run("suggest", "shop/web", "-o", "day.yaml").returncode == 0
    assert yaml.safe_load((laptop.folder / "day.yaml").read_text())["steps"]
    assert not (shop.folder / "day.yaml").exists()

    (laptop.folder / "day.yaml").write_text("edited")
    assert laptop.run("suggest", "shop/web", "-o", "day.yaml").returncode == 2
    assert (laptop.folder / "day.yaml").read_text() == "edited"


def test_analysis_is_typed_or_read_from_the_laptop(shop: Shop, laptop: Laptop) -> None:
    run_simian("once", "pods", "--target", "shop/web", cwd=shop.folder)
    run = json.loads(run_simian("audit", "--phase", "injected", "--json", cwd=shop.folder).stdout)["run"]

    unfinished = laptop.run("analyse", run, typed="no retries\nadd retries\nteam shop\n")
    assert unfinished.returncode == 130
    (laptop.folder / "whys.yaml").write_text(unfinished.stdout)

    recorded = laptop.run("analyse", run, "--file", "whys.yaml", "--json")
    assert "add retries" in recorded.stdout
    assert json.loads(recorded.stdout)["actor"] == ADA


def test_analysis_prints_a_retest_that_closes_the_failure(shop: Shop, laptop: Laptop) -> None:
    with shop.app() as app:
        run = record_failure(app, "pods", Fault("pod-evict", find_targets(app, "pod", "web-*")[0]))
    analysed = laptop.run("analyse", run, "--cause", "bad image tag")
    assert f"kubectl simian --context prod inject --retest {run}" in flat(analysed.stdout)
    assert "This run closes the failure" in flat(laptop.run("inject", "--retest", run).stdout)


@pytest.mark.parametrize("words", [("once", "pods", "--report", "missing/report.html"), ("gameday", "missing.yaml")])
def test_bad_file_starts_nothing(laptop: Laptop, words: tuple[str, ...]) -> None:
    assert laptop.run(*words).returncode == 2
    assert laptop.calls() == []


def test_agent_cannot_write_other_files(shop: Shop, laptop: Laptop) -> None:
    messages = [{"type": "Hello"}, {"type": "File", "path": "other", "text": "x"}, {"type": "Exit", "code": 0}]
    laptop.set_cluster(program=f"import json; [print(json.dumps(message)) for message in {messages}]")
    assert laptop.run("report", "-o", "report.md").returncode == 2
    assert list(laptop.folder.iterdir()) == []


def test_lost_connection_is_inconclusive(shop: Shop, laptop: Laptop) -> None:
    laptop.set_cluster(program=f"print({json.dumps({'type': 'Hello', 'protocol': PROTOCOL})!r})")
    assert laptop.run("once", "pods").returncode == 4


def test_a_ready_replica_is_preferred(shop: Shop, laptop: Laptop) -> None:
    pods = [agent_pod("starting", is_running=False), agent_pod("on-lost-node", is_ready=False), agent_pod("ready")]
    laptop.set_cluster(pods=pods, namespace="chaos")
    assert laptop.run("--fleet-namespace", "chaos", "plugins").returncode == 0
    assert "ready" in laptop.calls("exec")[0]


@pytest.mark.parametrize(("is_ready", "state"), [(True, "is running"), (False, "is down too")])
def test_without_an_agent_the_watchdog_is_explained(laptop: Laptop, is_ready: bool, state: str) -> None:
    laptop.set_cluster(pods=[], watchdogs=[agent_pod("watchdog", is_ready=is_ready)])
    done = laptop.run("revert", "--all")
    assert done.returncode == 1
    assert f"The watchdog {state}" in flat(done.stderr)
    assert "-l simian-army/held" in flat(done.stderr)
    assert "--fleet-namespace" not in done.stderr


def test_two_releases_in_one_namespace_are_refused(laptop: Laptop) -> None:
    laptop.set_cluster(pods=[agent_pod("a", release="a"), agent_pod("b", release="b")])
    assert laptop.run("once", "pods").returncode == 2
    assert laptop.calls("exec") == []


@pytest.mark.parametrize(
    "cluster", [{"pods": []}, {"pods": [agent_pod("agent-1", is_running=False)]}, {"may_exec": False}]
)
def test_halt_without_an_agent_annotates_the_fleets_configmap(laptop, cluster):
    laptop.set_cluster(**cluster, failing_verbs=["create"])
    laptop.set_chart_config("halt: {namespace: ops, configmap: stop}")
    done = laptop.run("halt", "--reason", "incident 412", "--json")
    assert done.returncode == 0
    assert json.loads(done.stdout)["configmap"]["name"] == "ops/stop"
    assert laptop.calls("annotate")[0][-2:] == ["stop", "simian-army/halt=incident 412"]


def test_halt_tries_the_next_agent(shop, laptop):
    laptop.set_cluster(pods=[agent_pod("unreachable"), agent_pod("failing"), agent_pod("healthy")])
    assert laptop.run("halt").returncode == 0
    assert len(halts(shop)) == 1
    assert laptop.calls("annotate") == []


def test_halt_that_fails_in_every_agent_annotates_the_configmap(laptop):
    laptop.set_cluster(pods=[agent_pod("failing")])
    laptop.set_chart_config("halt: {namespace: ops}")
    assert laptop.run("halt").returncode == 1, "the agent may have reported a fault that it cannot revert"
    assert laptop.calls("annotate")


def test_halt_that_no_agent_can_store_succeeds_through_the_configmap(shop, laptop):
    shop.configure(more="ledger: sqlite:////missing/simian.db\nhalt: {fallback: configmap}")
    laptop.set_chart_config("halt: {fallback: configmap}")
    assert laptop.run("halt").returncode == 0
    assert laptop.calls("annotate")


def test_commands_run_in_the_leaders_pod(shop, laptop):
    lease = {"spec": {"holderIdentity": "simian@leader/1/0badcafe"}}
    laptop.set_cluster(pods=[agent_pod("standby"), agent_pod("leader")], leases=[lease])
    laptop.run("status")
    (session,) = laptop.calls("exec")
    assert "leader" in session


@pytest.mark.parametrize("second_pod", ["healthy", "failing", "unreachable"])
def test_repeated_halt_prints_only_the_last_agents_json(shop, laptop, second_pod):
    laptop.set_cluster(pods=[agent_pod("failing"), agent_pod(second_pod)])
    laptop.set_chart_config("halt: {namespace: ops}")
    document = json.loads(laptop.run("halt", "--json").stdout)
    assert (document == {"reason": "failing"}) == (second_pod != "healthy")


def test_interrupted_halt_tries_nothing_else(laptop):
    laptop.set_cluster(pods=[agent_pod("failing")], exit_code=130)
    assert laptop.run("halt").returncode == 130
    assert laptop.calls("annotate") == []


def test_halt_through_a_guessed_configmap_is_no_success(laptop):
    laptop.set_cluster(pods=[agent_pod("unreachable")], configmaps=[])
    assert laptop.run("halt").returncode == 1
    assert laptop.calls("annotate")


@pytest.mark.parametrize("pod", ["agent-1", "unreachable"])
def test_global_flags_reach_kubectl_but_a_token_is_never_printed(shop, laptop, pod):
    laptop.set_cluster(pods=[agent_pod(pod)], failing_verbs=["annotate"])
    done = laptop.run("--as", "admin", "halt", "--token=hunter2")
    assert {tuple(call[2:6]) for call in laptop.calls()} == {("--as", "admin", "--token", "hunter2")}
    assert "--as admin --token TOKEN" in flat(done.stdout + done.stderr)
    assert "hunter2" not in done.stdout + done.stderr


@pytest.mark.parametrize("module", ["simian_army.cli", PLUGIN_MODULE])
def test_system_without_posix_modules_is_referred_to_wsl(module):
    program = f"import sys; sys.modules['fcntl'] = None; from {module} import main; main()"
    done = subprocess.run([sys.executable, "-c", program, "--help"], capture_output=True, text=True, check=False)
    (line,) = done.stderr.splitlines()
    assert done.returncode == 2
    assert "WSL" in line


def test_failed_halt_prints_the_commands(laptop):
    laptop.set_cluster(pods=[], failing_verbs=["annotate"])
    laptop.set_chart_config("halt: {namespace: ops, configmap: stop}")
    done = laptop.run("halt", "--reason", "incident 412")
    assert done.returncode == 1
    command = "kubectl --context prod -n ops annotate --overwrite configmap stop 'simian-army/halt=incident 412'"
    assert command in done.stderr


def test_unreachable_cluster_is_not_mistaken_for_a_missing_permission(laptop: Laptop) -> None:
    laptop.set_cluster(is_reachable=False, may_exec=False)
    assert "rbac --operators" not in laptop.run("status").stderr
    laptop.set_cluster(is_reachable=True)
    assert "rbac --operators" in laptop.run("status").stderr


def test_role_for_operators_covers_the_fleets_namespace_and_its_halt(shop: Shop, laptop: Laptop) -> None:
    shop.configure(more="halt: {namespace: ops}")
    laptop.set_cluster(namespace="chaos")
    done = laptop.run("--fleet-namespace", "chaos", "rbac", "--operators", "sre")
    objects = list(yaml.safe_load_all(done.stdout))
    places = [(manifest["kind"], manifest["metadata"]["namespace"]) for manifest in objects]
    assert places == [("Role", "chaos"), ("RoleBinding", "chaos"), ("Role", "ops"), ("RoleBinding", "ops")]
    assert objects[1]["subjects"][0]["name"] == "sre"
    assert "pods/exec" in done.stderr


def test_console_forwards_a_free_loopback_port(shop: Shop, laptop: Laptop) -> None:
    shop.configure()
    laptop.set_chart_config("console: {listen: '127.0.0.1:9200'}")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        taken_port = str(taken.getsockname()[1])
        with laptop.start("console", "--no-browser", "--port", taken_port) as console:
            assert console.stdout
            line = console.stdout.readline()
            console.send_signal(signal.SIGINT)
            assert console.wait(BUSY) == 0
    *_, address, _, ports = laptop.calls("port-forward")[0]
    local_port, agent_port = ports.split(":")
    assert (address, agent_port) == ("127.0.0.1", "9200")
    assert local_port != taken_port
    assert re.search(rf"http://127.0.0.1:{local_port}/\?secret=[\w-]+#name=ada%40example.com", line)


def test_console_that_the_chart_disabled_is_refused(laptop: Laptop) -> None:
    laptop.set_chart_config("console: {listen: ''}")
    assert laptop.run("console").returncode == 2
