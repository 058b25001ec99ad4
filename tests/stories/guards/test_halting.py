"""Every kind of halt reverts held faults, and blocks new ones until it is lifted."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from simian_army.agent.config_in_force import publish_config
from simian_army.app.agent import build_agent
from simian_army.app.context import read_config
from simian_army.cli import check, halt, plan, resume, status
from simian_army.cli.once import once
from simian_army.core.events.event import Phase
from simian_army.core.util.errors import ConfigError, LedgerError, UsageError
from simian_army.safety.halts.sources import NO_REASON
from tests.stories.shop import CORDON_NODES, EVICT_PODS, Shop, denials, events, run_monkey
from tools.cluster.waiting import until
from tools.command import run_simian

HALT = "simian-army/halt"
Halt = Callable[[Shop, str | None], None]


def by_command(shop: Shop, reason: str | None) -> None:
    if reason:
        halt.halt(config=shop.config, reason=reason)
    else:
        resume.resume(config=shop.config, reason="it is over")


def by_file(shop: Shop, reason: str | None) -> None:
    file = shop.folder / "simian.halt"
    if reason:
        file.write_text(reason)
    else:
        file.unlink()


def by_configmap(shop: Shop, reason: str | None) -> None:
    shop.annotate("ConfigMap", "simian-army-halt", HALT, reason)


def by_namespace(shop: Shop, reason: str | None) -> None:
    shop.annotate("Namespace", "shop", HALT, reason)


@pytest.fixture
def shop(shop: Shop) -> Shop:
    """The shop, with a ConfigMap in which the fleet can be halted."""
    shop.create(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "simian-army-halt", "namespace": "shop"}}
    )
    shop.configure(EVICT_PODS, CORDON_NODES, more="halt: {namespace: shop}")
    return shop


@pytest.mark.parametrize("set_halt", [by_command, by_file, by_configmap, by_namespace])
def test_a_halt_reverts_what_is_held_and_denies_until_it_is_lifted(shop: Shop, set_halt: Halt) -> None:
    def reverted() -> bool:
        app.fault_holder.tick()
        return bool(events(app, Phase.REVERTED))

    with shop.app() as app:
        assert run_monkey(app, "nodes").taken
        app.fault_holder.tick()
        assert shop.cordoned() == ["node-a"]
        set_halt(shop, "incident 7")
        until("the node to be reverted", reverted, 60, 0.05)
        assert "incident 7" in events(app, Phase.REVERTED)[0].data["why"]
        assert "incident 7" in denials(run_monkey(app, "pods"))["halt"]
    with shop.app() as app:
        assert "incident 7" in denials(run_monkey(app, "pods", 2))["halt"], "a restart lifts no halt"
    set_halt(shop, None)
    with shop.app() as app:
        assert run_monkey(app, "pods", 4).taken
    assert shop.cordoned() == []


def test_a_place_that_cannot_be_read_denies_new_faults_and_is_named(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    with shop.app() as app, shop.refusing("configmaps", code=500, message="etcd is down"):
        reason = denials(run_monkey(app, "pods"))["halt"]
        assert "configmap shop/simian-army-halt" in reason
        assert "etcd is down" in reason
    (shop.folder / "simian.halt").mkdir()
    status.status(config=shop.config)
    assert "not a regular file" in capsys.readouterr().out
    assert check.check(config=shop.config) == 1
    assert "PROBLEM  halt in the file" in capsys.readouterr().out


def test_resume_lifts_the_halts_of_the_fleet_and_names_the_others(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    for set_halt in (by_command, by_file, by_configmap, by_namespace):
        set_halt(shop, "incident 7")
    capsys.readouterr()
    with shop.refusing("PATCH", "configmaps"):
        assert resume.resume(config=shop.config, reason="it is over") == 1
    printed = capsys.readouterr().out
    assert f"kubectl --context here -n shop annotate configmap simian-army-halt {HALT}-" in printed
    assert resume.resume(config=shop.config, reason="it is over", as_json=True) == 0
    report = json.loads(capsys.readouterr().out)
    assert report["resumed"] is True
    (left,) = (source for source in report["left"] if source["halted"])
    assert left["command"] == f"kubectl --context here annotate namespace shop {HALT}-"
    with pytest.raises(UsageError, match="--reason"):
        resume.resume(config=shop.config, reason=" ")


def test_a_command_that_is_pasted_as_it_is_printed_gives_no_reason(shop: Shop) -> None:
    assert run_simian("halt", "--reason", "TEXT", cwd=shop.folder).returncode == 0
    refused = run_simian("resume", "--reason", "TEXT", cwd=shop.folder)
    assert refused.returncode == 2
    assert "replacing TEXT" in refused.stderr
    with shop.app() as app:
        assert [event.data["reason"] for event in events(app, Phase.HALTED)] == [NO_REASON]


def test_a_mistake_in_the_configuration_is_named_after_the_halt(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.config.write_text(f"{shop.config.read_text()}\nnotices: [{{use: nothing}}]\n")
    halt.halt(config=shop.config)
    printed = capsys.readouterr()
    assert printed.out.startswith("halted")
    assert "ignoring a configuration error" in printed.err


def test_nothing_is_resumed_if_nothing_was_halted(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    by_namespace(shop, "incident 7")
    assert resume.resume(config=shop.config, reason="it is over") == 0
    printed = capsys.readouterr().out
    assert "still halted in shop" in printed
    assert "there was no halt to lift" in printed
    with shop.app() as app:
        assert not list(app.context.ledger.query(phase=Phase.RESUMED))


def test_halt_works_without_the_ledger_and_admits_when_it_does_not(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    text = shop.config.read_text()
    missing = shop.folder / "missing"
    shop.config.write_text(f"ledger: sqlite:///{missing}/simian.db\n{text}")
    halt.halt(config=shop.config)
    assert f"if your agent runs on this machine and uses {shop.config}" in " ".join(capsys.readouterr().out.split())
    halt.halt(config=shop.config, as_json=True)
    assert json.loads(capsys.readouterr().out)["source"] == "file"
    assert (shop.folder / "simian.halt").exists()
    shop.config.write_text(shop.config.read_text().replace("{namespace: shop}", f"{{file: {missing}/simian.halt}}"))
    with pytest.raises(LedgerError, match="failed to halt"):
        halt.halt(config=shop.config)


def test_halt_says_if_no_agent_reads_its_ledger(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    """Somebody types it on a laptop, but the agent runs in a cluster, with a ledger of its own."""
    with shop.app() as app:
        halt.halt(config=shop.config)  # the leader has never written into this ledger
        assert "may be using a different ledger" in " ".join(capsys.readouterr().out.split())
        publish_config(app.context.fleet_access, app.context.fleet_access.settings)
        halt.halt(config=shop.config)
        assert halt.HALTED in capsys.readouterr().out
    halt.halt(config=shop.config)
    assert "no agent is using this ledger" in capsys.readouterr().out


def test_status_offers_to_revert_only_what_is_held(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    with shop.app() as app:
        run_monkey(app, "pods")
        status.status(config=shop.config)
        printed = capsys.readouterr().out
        assert "waiting for shop/web to recover" in printed
        assert "simian revert" not in printed
        run_monkey(app, "nodes")
        status.status(config=shop.config)
        assert "simian revert" in capsys.readouterr().out


@pytest.mark.slow
def test_while_the_fleet_is_halted_the_agent_skips_its_runs_and_commands_name_the_halt(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    by_file(shop, "incident 7")
    by_namespace(shop, "our launch")
    with shop.app() as app:
        build_agent(app).fire("pods", app.context.clock.now())
        assert "incident 7" in events(app, Phase.SKIPPED)[0].data["reason"]
    status.status(config=shop.config, as_json=True)
    report = json.loads(capsys.readouterr().out)
    assert [source["source"] for source in report["halts"] if source["halted"]] == ["file", "namespaces"]
    plan.plan(config=shop.config, days=1, as_json=True)
    planned = json.loads(capsys.readouterr().out)
    assert "incident 7" in planned["halt"]
    assert not any(run["faults"] for run in planned["fires"])
    for command in (status.status, plan.plan):
        command(config=shop.config)
        assert "incident 7" in capsys.readouterr().out
    assert once("pods", config=shop.config) == 3
    assert "incident 7" in capsys.readouterr().out


def test_a_cluster_that_is_away_is_a_doubt_only_if_the_fleet_can_be_halted_there(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", "/dev/null")
    assert resume.resume(config=shop.config, reason="it is over") == 1
    shop.config.write_text(shop.config.read_text().replace("halt: {namespace: shop}", ""))
    assert resume.resume(config=shop.config, reason="it is over") == 0


def test_the_configmap_needs_a_cluster_that_is_not_embedded(tmp_path: Path) -> None:
    config = tmp_path / "simian.yaml"
    config.write_text(
        "fleet: test\nkey: 0123456789abcdef\nplatforms:\n  kubernetes: {embedded: true}\nhalt: {namespace: shop}\n"
    )
    with pytest.raises(ConfigError, match="halt.namespace"):
        read_config(config)
