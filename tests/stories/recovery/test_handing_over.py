"""A command hands a run over to the running agent only if their configurations are equivalent."""

import json
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from simian_army.agent import client
from simian_army.agent.client import AgentClient
from simian_army.agent.config_in_force import publish_config, publish_refusal
from simian_army.agent.leader.file import FileLeaseStore
from simian_army.app.context import open_context, read_config
from simian_army.cli.halt import halt
from simian_army.cli.once import once
from simian_army.cli.plan import plan
from simian_army.cli.revert import revert
from simian_army.cli.status import status
from simian_army.cli.why import why
from simian_army.config.compared_settings import compared_settings
from simian_army.core.events.event import Phase
from simian_army.core.util.errors import AgentGone, UsageError
from simian_army.features.gameday.cli.gameday import gameday
from tests.stories.rehearsal import rehearsal
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    INCONCLUSIVE,
    KEY,
    Shop,
    events,
    meanwhile,
    requests,
    run_monkey,
    running_agent,
    when_cordoned,
)
from tools.cluster.waiting import until


def laptop(shop: Shop, *changes: tuple[str, str]) -> Path:
    """Write the configuration of somebody who reaches the same fleet from another machine, with these changes."""
    folder = shop.folder / "laptop"
    folder.mkdir(exist_ok=True)
    kubeconfig = json.loads((shop.folder / "kubeconfig").read_text())
    kubeconfig["contexts"].append({**kubeconfig["contexts"][0], "name": "by-vpn"})
    (shop.folder / "kubeconfig").write_text(json.dumps(kubeconfig))
    text = shop.config.read_text()
    ledger = ("fleet: test", f"fleet: test\nledger: sqlite:///{shop.folder}/simian.db")
    for old, new in (ledger, ("context: here", "context: by-vpn"), *changes):
        assert old in text, old
        text = text.replace(old, new, 1)
    (folder / "simian.yaml").write_text(text)
    return folder / "simian.yaml"


def test_a_run_is_handed_over_however_the_same_configuration_is_written(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(CORDON_NODES, EVICT_PODS)
    monkeypatch.setenv("FLEET_KEY", KEY)
    same = laptop(
        shop,
        (f"key: {KEY}", "key: ${env:FLEET_KEY}"),
        ("cooldown: 0s", "cooldown: 0m, concurrent: 3"),
        ("every: 2h", "every: 120m"),
        ("context: by-vpn", "context: by-vpn, timeout: 4s"),
    )
    shop.configure(EVICT_PODS, CORDON_NODES)
    with shop.app() as app, running_agent(app):
        assert once("pods", config=same, target="shop/web") == 0
        assert "in the agent" in capsys.readouterr().out
        assert len(requests(app)) == 1
        status(config=same, verbose=True)
        assert "your file has equivalent settings" in " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize(
    ("key", "old", "new"),
    [
        ("monkeys", "every: 2h", "every: 3h"),
        ("safety", "max_percent: 100", "max_percent: 34"),
        ("platforms.kubernetes.namespaces", "{context: by-vpn", "{namespaces: [shop-test], context: by-vpn"),
        ("timezone", "seed: fixed", "timezone: Europe/Berlin"),
    ],
)
def test_a_live_run_with_another_configuration_ends_with_2_and_names_the_agents_file(
    shop: Shop, key: str, old: str, new: str
) -> None:
    with shop.app() as app, running_agent(app):
        with pytest.raises(
            UsageError, match=f"{shop.config}. Your configuration file has different settings for {key},"
        ) as refused:
            once("pods", config=laptop(shop, (old, new)))
        assert refused.value.exit_code == 2
        assert events(app, Phase.REQUESTED) == []
    assert shop.evictions() == 0


@pytest.mark.slow
def test_a_run_whose_targets_the_agent_cannot_read_says_so(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.configure(EVICT_PODS)
    with shop.app() as app, running_agent(app), shop.refusing("GET", "/pods", code=500, message="the disk is full"):
        code = once("pods", config=shop.config)
    said = " ".join(capsys.readouterr().out.split())
    assert "the disk is full" in said
    assert "no target was found" not in said
    assert code == INCONCLUSIVE


def test_an_agent_in_a_dry_run_gets_no_live_run(shop: Shop) -> None:
    with (
        shop.app(dry_run=True) as app,
        running_agent(app),
        pytest.raises(UsageError, match="different settings for dry_run"),
    ):
        once("pods", config=shop.config)


@pytest.mark.slow
def test_the_agent_counts_and_not_its_file(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    """It refuses a file with a mistake that only it notices, and works on with the last one."""
    with shop.app() as app, running_agent(app):
        shop.configure(EVICT_PODS, safety="min_age: 1d")
        publish_refusal(app.context.fleet_access, UsageError("notices[0] is wrong"))
        with pytest.raises(
            UsageError,
            match=r"is still using the previous version of \S+, because it rejected the new one: notices.0. is wrong",
        ):
            once("pods", config=shop.config)
        capsys.readouterr()
        status(config=shop.config)
        printed = " ".join(capsys.readouterr().out.split())
        assert "DRY RUN" not in printed
        assert "the agent rejected a change to" in printed


@pytest.mark.slow
def test_forecasts_say_that_the_agent_has_another_configuration(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    with shop.app() as app, running_agent(app):
        for changes in ([], [("every: 2h", "every: 3h")]):
            config = laptop(shop, *changes)
            plan(config=config, days=1)
            why(["shop/web"], config=config)
            assert capsys.readouterr().err.count("your file has different settings for monkeys") == 2 * len(changes)


@pytest.mark.slow
@pytest.mark.parametrize("as_gameday", [False, True])
def test_a_command_does_not_wait_for_an_agent_that_has_died(
    shop: Shop, as_gameday: bool, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Its fault is still held, and the watchdog will revert it: so nothing passed, and nothing is left for good."""
    shop.configure(CORDON_NODES)
    monkeypatch.setattr(client, "LOOK_EVERY", 0.1)
    monkeypatch.setattr(client, "MISSED", 0.5)
    file = shop.folder / "day.yaml"
    file.write_text("name: a day\nsteps: [{monkey: nodes}]\n")

    def free_the_lease() -> None:  # as the system does when a process dies; the game day keeps its own lock
        monkeypatch.setattr(FileLeaseStore, "is_taken", lambda lock: "steps-" in lock.path.name)

    with shop.app() as app, running_agent(app), when_cordoned(shop, free_the_lease):
        if as_gameday:
            with pytest.raises(AgentGone, match="no other agent took over") as ended:
                gameday(file, config=shop.config)
            assert ended.value.exit_code == 4
        else:
            assert once("nodes", config=shop.config) == 4
            printed = " ".join("".join(capsys.readouterr()).split())
            assert "the agent stopped, and no other agent took over" in printed
            assert "INCONCLUSIVE" in printed
            assert "cause The end of the fault has not been recorded yet (scheduled for" in printed


@pytest.mark.slow
def test_a_file_that_was_changed_a_moment_ago_is_waited_for(shop: Shop) -> None:
    with shop.app() as app, running_agent(app) as agent:
        shop.configure(EVICT_PODS, safety="min_age: 0s\nmax_stuck: 4")

        def take_over() -> None:
            shop.clock.wait(threading.Event(), 1)
            with open_context(read_config(shop.config)) as context:
                agent.settings = compared_settings(context.loaded)
                publish_config(context.fleet_access, agent.settings)

        with meanwhile(take_over):
            assert once("pods", config=shop.config, target="shop/web") == 0


@pytest.mark.slow
def test_a_request_for_the_configuration_of_a_moment_ago_is_refused(shop: Shop) -> None:
    with shop.app() as app, running_agent(app) as agent:
        compared = {**agent.settings.digests, "safety": "another"}
        agent_client = AgentClient(app.context.ledger, app.context.event_factory, app.context.clock, compared)
        (answer,) = agent_client.wait_for_answers(agent_client.request("once", "pods"), 60)
        assert (answer.phase, answer.data["code"]) == (Phase.SKIPPED, 2)
        assert "different settings for safety" in answer.data["reason"]
    assert shop.evictions() == 0


@pytest.mark.slow
def test_leader_with_unknown_settings_gets_no_request(shop: Shop) -> None:
    with shop.app() as app:
        app.context.ledger.append(app.context.event_factory.create(Phase.CONFIGURED, file="simian.yaml"))
        with pytest.raises(UsageError, match="does not report its configuration"):
            once("pods", config=shop.config)
    assert shop.evictions() == 0


@pytest.mark.slow
@pytest.mark.parametrize("act", [halt, lambda **options: revert("", every=True, **options)], ids=["halt", "revert"])
@pytest.mark.parametrize("agent_is_dry", [False, True])
def test_halt_and_revert_undo_whatever_either_file_says(
    shop: Shop, act: Callable[..., object], agent_is_dry: bool
) -> None:
    with shop.app() as app:
        run_monkey(app, "nodes")
        assert shop.cordoned()
        app.fault_holder.close()
    file = rehearsal(shop, "dry_run: false", "dry_run: true")
    with shop.app(dry_run=agent_is_dry) as app, running_agent(app):
        act(config=file, reason="enough")
        until("the node to be uncordoned", lambda: not shop.cordoned(), 60)


@pytest.mark.slow
def test_revert_without_an_agent_undoes_by_a_file_of_dry_runs_too(shop: Shop) -> None:
    with shop.app(watchdog=True) as app:
        run_monkey(app, "nodes")
    assert shop.cordoned()
    assert revert("", every=True, config=rehearsal(shop, "dry_run: false", "dry_run: true")) == 0
    assert shop.cordoned() == []
