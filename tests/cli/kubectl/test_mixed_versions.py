"""During an upgrade, programs of two releases can halt and revert faults for each other, but not start them."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from simian_army.core.events.event import Phase
from tests.cli.kubectl.laptop import CURRENT_AGENT, PLUGIN_MODULE, Laptop, flat
from tests.released.snapshot import released_source
from tests.stories.shop import Shop, events, run_monkey, running_agent
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian

pytestmark = [pytest.mark.slow, pytest.mark.real_date]

STARTING = [("once", "pods"), ("inject", "pod-delete", "shop/web"), ("approve", "abc"), ("day", "continue")]


@pytest.fixture(scope="module")
def use_release(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Return a Python statement after which imports find the last release's source."""
    return f"import sys; sys.path.insert(0, {str(released_source(tmp_path_factory.mktemp('source')))!r})"


def run_python(program: str, *words: str, cwd: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", program, *words]
    return subprocess.run(command, cwd=cwd, input="", capture_output=True, text=True, check=False, timeout=BUSY)


@pytest.mark.parametrize("outdated", ["the kubectl plug-in", "the agent"])
def test_plugin_only_halts_and_reverts(shop: Shop, laptop: Laptop, use_release: str, outdated: str) -> None:
    plugin = f"from {PLUGIN_MODULE} import main; main()"
    if outdated == "the agent":
        laptop.set_cluster(program=f"{use_release}; {CURRENT_AGENT}")
    else:
        plugin = f"{use_release}; {plugin}"

    def run(*words: str) -> subprocess.CompletedProcess[str]:
        return run_python(plugin, "--context", "prod", *words, cwd=laptop.folder)

    for words in STARTING:
        refused = run(*words)
        assert refused.returncode == 2
        assert f"upgrade {outdated}." in flat(refused.stderr)
    assert shop.writes() == []

    with shop.app() as app, running_agent(app):
        run_monkey(app, "nodes")
        assert shop.cordoned()
        assert run("revert", "--all").returncode == 0
        assert not shop.cordoned()

        halt = run("halt", "--reason", "incident", "--json")
        assert halt.returncode == 0
        assert json.loads(halt.stdout)["event"] == "halted"


def test_agent_refuses_an_older_command(shop: Shop, use_release: str) -> None:
    with shop.app() as app, running_agent(app):
        refused = run_python(f"{use_release}; {CURRENT_AGENT}", "inject", "pod-delete", "shop/web", cwd=shop.folder)
        assert not events(app, Phase.FIRED)
    assert refused.returncode == 3
    assert "upgrade the simian command." in flat(refused.stdout)
    assert "upgrade the agent" not in flat(refused.stderr)


def test_command_sends_no_run_to_an_older_agent(shop: Shop, use_release: str) -> None:
    def has_agent() -> bool:
        return bool(run_simian("audit", "--phase", "configured", "--json", cwd=shop.folder).stdout)

    with subprocess.Popen([sys.executable, "-c", f"{use_release}; {CURRENT_AGENT}", "run"], cwd=shop.folder) as agent:
        try:
            until("the agent", has_agent, BUSY)
            refused = run_simian("once", "nodes", "--hold", "1m", cwd=shop.folder)
            halt = run_simian("halt", "--reason", "incident", cwd=shop.folder)
        finally:
            agent.terminate()
    assert refused.returncode == 2
    assert "upgrade the agent." in flat(refused.stderr)
    assert not shop.cordoned()
    assert halt.returncode == 0
