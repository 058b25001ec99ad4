"""The remaining commands print output that can be used directly, and explain errors in one line."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from simian_army.agent.config_in_force import agent_for_run
from simian_army.app.context import actor
from simian_army.cli.audit import print_events, verify
from simian_army.cli.check import check
from simian_army.cli.halt import halt
from simian_army.cli.init import init
from simian_army.cli.once import once
from simian_army.cli.rbac import rbac
from simian_army.cli.revert import revert
from simian_army.core.events.event import Phase
from simian_army.core.util.errors import ConfigError, NoLedger, PluginError, UsageError
from tests.capabilities import needs_full_device
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    Json,
    Shop,
    agent_if,
    denials,
    events,
    monkey,
    result,
    revert_all,
    run_monkey,
    running_agent,
)
from tools.command import run_in_terminal, run_simian

EVERYTHING = {"run": "", "entry": "", "phase": ""}


# audit


def test_audit_finds_the_faults_on_the_pods_of_a_workload(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    with shop.app() as app:
        (injected,) = run_monkey(app, "pods").taken
    for target, since in (("shop/web", ""), ("deployment/web", "1d"), ("deploy/web", "1h"), ("web", "")):
        print_events(shop.config, EVERYTHING, target=target, since=since, as_json=True)
        found = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
        assert {event["target"] for event in found} == {injected.fault.target.id}
    print_events(shop.config, EVERYTHING, target="deploy/cart", namespace="shop", as_json=False)
    assert capsys.readouterr().out == "no events match\n"
    for since in ("99999999d", "0001-01-01T00:00:00+14:00", "-1d"):
        with pytest.raises(UsageError, match="2h or 1d, or a timestamp"):
            print_events(shop.config, EVERYTHING, since=since, as_json=False)


@pytest.mark.slow
def test_old_copies_of_the_log_look_complete_but_lack_a_hash_that_was_kept(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    with shop.app() as app:
        run_monkey(app, "pods")
    copies = {file: file.read_bytes() for file in shop.folder.glob("simian.db*")}
    with shop.app() as app:
        run_monkey(app, "pods", 2)
        *_, last = events(app)
    assert verify(hashes=[last.hash.upper()], config=shop.config) == 0
    shop.lose_ledger()
    for file, content in copies.items():
        file.write_bytes(content)
    assert verify(config=shop.config) == 0
    assert "complete and unchanged" in capsys.readouterr().out
    assert verify(hashes=[last.hash], config=shop.config) == 1
    assert f"{last.hash} was not found" in " ".join(capsys.readouterr().out.split())
    with pytest.raises(UsageError, match="64 hexadecimal digits"):
        verify(hashes=["abc"], config=shop.config)


@pytest.mark.slow
def test_audit_finds_the_drain_that_evicted_the_pods_of_a_workload(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    drain = monkey("nodes", "node-drain", select="{names: [node-a]}", hold="1h")
    cordon = monkey("cordon", "node-cordon", select="{names: [node-a]}", hold="1h")
    shop.configure(drain, cordon, safety="quorum: {keep: 0, whole: false}")
    with shop.app() as app:
        for name in ("nodes", "cordon"):
            assert run_monkey(app, name).taken
            revert_all(app)
    for target in ("shop/web", "deploy/web"):
        print_events(shop.config, EVERYTHING, target=target, as_json=True)
        found = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
        assert {event["monkey"] for event in found} == {"nodes"}, "a cordon evicts nothing"
        assert {"injected", "reverted"} <= {event["event"] for event in found}
    print_events(shop.config, EVERYTHING, target="shop/search", as_json=False)
    assert capsys.readouterr().out == "no events match\n", "it has no pods on that node"


@pytest.mark.slow
@pytest.mark.parametrize("has_agent", [False, True])
def test_audit_of_a_run_or_target_names_the_user_and_the_reason(shop: Shop, has_agent: bool) -> None:
    with agent_if(shop, has_agent):
        done = run_simian("inject", "pod-evict", "shop/web", "--reason", "ticket OPS-43", "--json", cwd=shop.folder)
    run = json.loads(done.stdout.splitlines()[-1])["run"]
    for option in (("--run", run), ("--target", "shop/web")):
        assert re.search(
            rf"by {re.escape(actor())}.*ticket OPS-43", run_simian("audit", *option, cwd=shop.folder).stdout
        )
        first = json.loads(run_simian("audit", *option, "--json", cwd=shop.folder).stdout.splitlines()[0])
        assert (first["actor"], first["data"]["reason"]) == (actor(), "ticket OPS-43")


@pytest.mark.slow
def test_audit_says_what_commands_asked_the_agent_for_and_what_came_of_it(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    with shop.app() as app, running_agent(app):
        once("pods", target="shop/web", config=shop.config)
        revert("", every=True, config=shop.config, reason="enough")
    capsys.readouterr()
    print_events(shop.config, EVERYTHING, as_json=False)
    text = " ".join(capsys.readouterr().out.split())
    assert "run once on shop/web, by " in text
    assert "answered: 1 injected" in text
    assert "revert everything, by " in text
    assert "answered: no active faults" in text
    assert re.search(r"pods run started: 1 target found, \d+ eligible, 1 to select", text)
    assert re.search(r"pod shop/web-\S+: the fault has ended: \d of \d pods", text)
    assert re.search(r"pod shop/web-\S+: passed \(unmeasured\): shop/web lost a pod, and recovered", text)


@pytest.mark.slow
def test_audit_in_a_terminal_only_counts_findings_and_bookkeeping(shop: Shop) -> None:
    shop.configure(EVICT_PODS, monkey("rules", "", use="conformity").replace("{fault: }", "{}"))
    with shop.app() as app, running_agent(app):
        once("pods", target="shop/web", reason="ticket OPS-43", config=shop.config)
        once("rules", config=shop.config)
        stored = events(app)
        once("rules", config=shop.config)
        app.context.ledger.append(app.engine.context.event_factory.create(Phase.FOUND, detail="a forged mark"))

    def audit(*options: str) -> str:
        return " ".join(run_in_terminal("audit", *options, cwd=shop.folder).stdout.split())

    findings = sum(event.phase is Phase.FOUND and event.entry == "rules" for event in stored)
    assert f"{findings} conformity findings (--phase found)" in audit()
    assert "already recorded" not in audit()
    assert "acknowledged" not in audit()
    assert "answered" not in audit()
    assert "ticket OPS-43" in audit()
    assert "a forged mark" in audit()
    assert "rules: run started" in audit("--last", "2")
    assert "problem:" in audit("--phase", "found")
    assert "acknowledged" in audit("--phase", "requested")


@pytest.mark.slow
def test_audit_row_does_not_repeat_its_target_or_monkey(shop: Shop) -> None:
    with shop.app() as app:
        run = run_monkey(app, "nodes")
        revert_all(app, "monkey nodes is no longer in the configuration")
        result(app, run.run.id)

    def row(phase: Phase) -> str:
        return run_in_terminal("audit", "--phase", phase, cwd=shop.folder, columns=500).stdout.lower()

    node = str(run.taken[0].fault.target)
    assert row(Phase.INJECTED).count(node) == 1
    assert row(Phase.INJECTED).count("nodes") == 1
    assert row(Phase.JUDGED).count(node) == 1
    assert row(Phase.JUDGED).count("nodes") == 1


def test_dry_run_denial_does_not_start_with_its_guards_name(shop: Shop) -> None:
    shop.configure(EVICT_PODS, dry_run=True)
    lines = run_simian("why", "shop/web", "--verbose", cwd=shop.folder, COLUMNS="500").stdout.splitlines()
    line = next(line for line in lines if "injects nothing" in line)
    assert "dry-run: dry" not in line


@pytest.mark.slow
def test_audit_in_a_pipe_prints_every_event_on_one_line(shop: Shop) -> None:
    shop.configure(monkey("rules", "", use="conformity").replace("{fault: }", "{}"))
    once("rules", config=shop.config)
    _heading, *rows = run_simian("audit", cwd=shop.folder, COLUMNS="80").stdout.splitlines()
    assert len(rows) == len(run_simian("audit", "--json", cwd=shop.folder).stdout.splitlines())


@pytest.mark.slow
def test_once_uses_an_agent_that_took_the_lease_meanwhile(shop, monkeypatch):
    misses_agent = [True, False]
    monkeypatch.setattr(
        "simian_army.actions.runs.client.agent_for_run",
        lambda fleet: None if misses_agent.pop(0) else agent_for_run(fleet),
    )
    with shop.app() as app, running_agent(app):
        assert once("pods", target="shop/web", config=shop.config) == 0
    assert (misses_agent, shop.evictions()) == ([], 1)


@pytest.mark.slow
def test_audit_tells_problems_from_what_is_untested(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.configure(monkey("rules", "", use="conformity").replace("{fault: }", "{rules: [replicas]}"))
    shop.change("Deployment", "web", {"spec": {"replicas": 1}})
    once("rules", config=shop.config)
    capsys.readouterr()
    print_events(shop.config, {**EVERYTHING, "phase": "found"}, as_json=False)
    text = " ".join(capsys.readouterr().out.split())
    assert "deployment shop/web: problem: the workload has one pod" in text
    assert "deployment shop/checkout: " in text


@pytest.mark.slow
def test_audit_shows_the_newest_events_in_order(
    shop: Shop, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    with shop.app() as app:
        run_monkey(app, "pods")
        newest = app.context.ledger.last_seq()
    print_events(shop.config, EVERYTHING, last=2, as_json=True)
    assert [json.loads(line)["seq"] for line in capsys.readouterr().out.splitlines()] == [newest - 1, newest]
    monkeypatch.setattr("simian_army.cli.audit.SHOWN", 2)
    print_events(shop.config, EVERYTHING, as_json=False)
    printed = capsys.readouterr()
    assert [line.split()[0] for line in printed.out.splitlines() if line[0].isdecimal()] == [
        f"{newest - 1}",
        f"{newest}",
    ]
    assert "the last 2" in printed.err


@pytest.mark.slow
def test_rbac_prints_roles_for_all_faults_and_owners_of_pods_and_bindings_that_fit(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    def print_rbac(**options: list[str]) -> list[Json]:
        accounts = {"namespace": "chaos", "agent": "agent", "watchdog": "watchdog"}
        rbac(config=shop.config, **accounts, **options)  # type: ignore[arg-type]
        return list(yaml.safe_load_all(capsys.readouterr().out))

    shop.configure(monkey("scale", "scale-down"), cluster="namespaces: [shop]")
    objects = print_rbac(fault=["node-drain"], owner=["argoproj.io/rollouts"])
    names = [(found["kind"], found["metadata"].get("namespace"), found["metadata"]["name"]) for found in objects]
    assert ("ServiceAccount", "chaos", "agent") in names
    for binding in (found for found in objects if found["kind"].endswith("Binding")):
        role = binding["roleRef"]
        assert (role["kind"], binding["metadata"].get("namespace"), role["name"]) in names
        assert binding["subjects"][0]["namespace"] == "chaos"
    resources = {resource for found in objects for rule in found.get("rules", ()) for resource in rule["resources"]}
    assert resources >= {"deployments", "rollouts", "pods/eviction"}
    assert "*" not in resources
    with pytest.raises(UsageError, match="'Shop' is not a valid Kubernetes name"):
        rbac(config=shop.config, namespace="Shop")
    with pytest.raises(UsageError, match="argoproj.io/rollouts"):
        print_rbac(owner=["rollouts"])
    with pytest.raises(PluginError, match="node-cordon"):
        print_rbac(fault=["node-cordn"])


# Mistakes in the configuration and around it


@pytest.mark.slow
def test_check_names_a_namespace_that_does_not_exist_and_a_calendar_that_cannot_be_read(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(EVICT_PODS, cluster="namespaces: [shop, shpo]", safety="blackouts: [{ical: missing.ics}]")
    assert check(config=shop.config) == 1
    printed = capsys.readouterr().out
    assert "namespace shpo does not exist" in printed
    assert "missing.ics" in printed


@pytest.mark.slow
def test_a_fault_that_needs_the_image_of_proxy_pods_is_refused_with_the_key_to_set(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(monkey("slow", "service-latency", use="latency"))
    assert check(config=shop.config) == 1
    assert "proxy_pods.sidecar" in capsys.readouterr().out
    for kind in ("Service", "Deployment"):
        shop.label(kind, "web", "simian-army/latency", "enabled")
    with shop.app() as app:
        assert "set platforms.kubernetes.proxy_pods.sidecar to" in denials(run_monkey(app, "slow"))["service-latency"]


@pytest.mark.slow
def test_an_unknown_ledger_is_a_mistake_at_its_line_and_keeps_nothing_from_being_reverted(shop: Shop) -> None:
    text = shop.config.read_text()
    for url in ("nonsense://user:password@nowhere/db", "sqlite:///:memory:"):
        shop.config.write_text(f"ledger: '{url}'\n{text}")
        with pytest.raises(NoLedger, match=rf"{shop.config}:1 ledger: ") as caught:
            print_events(shop.config, EVERYTHING, as_json=False)
        assert "password" not in str(caught.value)
        assert revert("", every=True, config=shop.config) == 0


@pytest.mark.slow
def test_a_damaged_kubeconfig_is_one_mistake_at_the_line_of_its_context(shop: Shop) -> None:
    for kubeconfig in ("", "a: [b", "- a", "{}"):
        (shop.folder / "kubeconfig").write_text(kubeconfig)
        with pytest.raises(ConfigError) as caught, shop.app():
            pass
        (line,) = str(caught.value).splitlines()
        assert line.startswith(f"{shop.config}:6 platforms.kubernetes.context: ")


@pytest.mark.slow
def test_mistakes_in_monkeys_and_guards_keep_nothing_from_being_halted_and_reverted(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(CORDON_NODES)
    with shop.app() as app:
        assert run_monkey(app, "nodes").taken
    text = shop.config.read_text().replace("use: chaos", "use: uninstalled")
    shop.config.write_text(text.replace("safety:", "safety: 7\nunknown:"))
    halt(config=shop.config, reason="the configuration is broken")
    assert revert("", every=True, config=shop.config, reason="a test") == 0
    assert "uninstalled" in capsys.readouterr().err
    assert shop.cordoned() == []


def test_init_creates_both_files_or_none(tmp_path: Path) -> None:
    config = tmp_path / "simian.yaml"
    config.symlink_to(tmp_path / "missing" / "simian.yaml")
    with pytest.raises(UsageError, match="no file was created"):
        init(config=config)
    assert list(tmp_path.iterdir()) == [config]


@pytest.mark.slow
@needs_full_device
@pytest.mark.real_date
def test_a_full_disk_and_input_that_is_no_text_are_one_line_each(shop: Shop) -> None:
    simian = [sys.executable, "-m", "simian_army"]
    with Path("/dev/full").open("w") as full:
        printing = subprocess.run([*simian, "plugins"], stdout=full, stderr=subprocess.PIPE, text=True, check=False)
    assert (printing.returncode, printing.stderr.count("\n")) == (1, 1)
    typed = [*simian, "halt", "--reason", "\udcff", "-c", str(shop.config)]
    halting = subprocess.run(typed, capture_output=True, text=True, check=False)
    assert (halting.returncode, halting.stderr.count("\n")) == (2, 1)
