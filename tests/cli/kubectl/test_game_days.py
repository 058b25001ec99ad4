"""A game day from the operator's file runs in the agent's pod, and never continues without the operator."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator

import pytest

from tests.cli.kubectl.laptop import ADA, CURRENT_AGENT, PLUGIN_MODULE, Laptop, flat
from tests.stories.game_days import CORDON_FOR_LONG, EVICT
from tests.stories.shop import Shop, running_agent
from tests.stories.team import terminal
from tools.cluster.waiting import BUSY, until

pytestmark = [pytest.mark.slow, pytest.mark.real_date]


@pytest.fixture
def agent(shop: Shop) -> Iterator[None]:
    with shop.app() as app, running_agent(app):
        yield


@pytest.mark.usefixtures("agent")
def test_file_and_report_are_on_the_laptop(shop: Shop, laptop: Laptop) -> None:
    laptop.write_day(EVICT)
    done = laptop.run("gameday", "day.yaml", "--report", "day.html", "--json")
    report = json.loads(done.stdout)
    assert (done.returncode, report["file"], shop.evictions()) == (0, "day.yaml", 1)
    assert ADA in (laptop.folder / "day.html").read_text()


def test_errors_name_the_users_file_and_line(shop: Shop, laptop: Laptop) -> None:
    laptop.write_day("{monkey: pdos}")
    done = laptop.run("gameday", "day.yaml")
    assert done.returncode == 2
    assert "day.yaml:2" in done.stderr


def test_plug_in_reads_stdin(shop: Shop, laptop: Laptop) -> None:
    done = laptop.run("gameday", "-", "--dry-run", "--json", typed=f"name: piped\nsteps: [{EVICT}]")
    assert json.loads(done.stdout)["name"] == "piped"


@pytest.mark.parametrize("file", ["-", "/dev/stdin"])
def test_simian_reads_a_pipe_only_once(shop: Shop, file: str) -> None:
    command = [sys.executable, "-m", "simian_army", "gameday", file]
    day = "name: piped\nsteps:\n  - {monkey: pods, target: shop/missing}"
    done = subprocess.run(command, input=day, cwd=shop.folder, capture_output=True, text=True, check=False)
    assert "/dev/stdin:3 steps[0].target" in done.stderr


@pytest.mark.usefixtures("agent")
def test_operator_continues_with_enter_and_stops_with_ctrl_c(shop: Shop, laptop: Laptop) -> None:
    laptop.write_day("{monkey: pods, target: shop/web, pause: ask}", CORDON_FOR_LONG)
    with terminal(laptop.folder, "--context", "prod", "gameday", "day.yaml", program=PLUGIN_MODULE) as screen:
        screen.shows("unless you send a command")
        screen.type("\n")
        until("the second step", shop.cordoned)
        screen.type("\x03")
        assert screen.process.wait(BUSY) == 130
        assert shop.cordoned() == []
        screen.shows("`kubectl simian --context prod gameday day.yaml --from 2`")


@pytest.mark.usefixtures("agent")
@pytest.mark.parametrize("loss", [signal.SIGKILL, signal.SIGSTOP], ids=["closed", "silent"])
def test_lost_connection_reverts_the_game_day(shop: Shop, laptop: Laptop, loss: signal.Signals) -> None:
    laptop.write_day(CORDON_FOR_LONG, EVICT)
    with laptop.start("gameday", "day.yaml") as plugin:
        until("the fault", shop.cordoned)
        plugin.send_signal(loss)
        until("the revert", lambda: not shop.cordoned())
    until("the game day to end", lambda: "lost connection" in flat(laptop.run("audit").stdout))
    assert shop.evictions() == 0


@pytest.mark.usefixtures("agent")
def test_killed_session_of_a_game_day_without_probes_is_reverted(shop: Shop, laptop: Laptop) -> None:
    laptop.set_cluster(program=f"import os, pathlib; pathlib.Path('pid').write_text(str(os.getpid())); {CURRENT_AGENT}")
    laptop.write_day(CORDON_FOR_LONG)
    with laptop.start("gameday", "day.yaml") as plugin:
        until("the fault", shop.cordoned)
        os.kill(int((shop.folder / "pid").read_text()), signal.SIGKILL)
        _, stderr = plugin.communicate(timeout=BUSY)
    assert "reverted" not in stderr
    until("the revert", lambda: not shop.cordoned())


@pytest.mark.usefixtures("agent")
def test_watcher_without_a_slot_is_refused_but_a_stop_is_not(shop: Shop, laptop: Laptop) -> None:
    (shop.folder / "limit").write_text(str(256 << 20))
    small_container = (
        "import pathlib, tempfile; from simian_army.cli.kubectl import session_slots as slots; "
        "tempfile.tempdir = '.'; slots.LIMIT_FILES = [pathlib.Path('limit')]; slots.PATIENCE = 0"
    )
    laptop.set_cluster(program=f"{small_container}; {CURRENT_AGENT}")
    laptop.write_day(CORDON_FOR_LONG)
    with laptop.start("gameday", "day.yaml"):
        until("the fault", shop.cordoned)
        refused = laptop.run("day", "--json", "watch")
        assert laptop.run("day", "stop", "--reason", "watch").returncode == 0
    assert refused.returncode == 3
    assert "agent.resources.limits.memory" in refused.stderr


@pytest.mark.usefixtures("agent")
def test_ctrl_c_on_once_only_stops_waiting(shop: Shop, laptop: Laptop) -> None:
    with laptop.start("once", "nodes") as plugin:
        until("the fault", shop.cordoned)
        os.killpg(plugin.pid, signal.SIGINT)
        stdout, stderr = plugin.communicate(timeout=BUSY)
    assert shop.cordoned() == ["node-a"]
    assert "kubectl simian --context prod revert" in flat(stdout + stderr)
