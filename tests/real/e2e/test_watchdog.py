"""A held fault is reverted on time even if processes are killed or suspended. tests/crash covers every step."""

import os
import signal
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from simian_army.core.model import marks
from tests.real.e2e.processes import no_process_stays, processes
from tests.stories.shop import INCONCLUSIVE, Shop, monkey, open_shop
from tools.cluster.fleet import Fleet
from tools.cluster.process import Part
from tools.cluster.waiting import BUSY, CLOCK, until

pytestmark = [pytest.mark.slow, pytest.mark.real]
NODE = "node-a"
NEVER = 'cron: "0 0 1 1 *"'
OFTEN = "every: 1s"
IN_TIME = timedelta(seconds=5 + BUSY)


@dataclass(frozen=True)
class Processes:
    """A fleet of real processes that cordons one node of an embedded cluster."""

    shop: Shop
    fleet: Fleet

    def configure(self, schedule: str, hold: str) -> None:
        cordon = monkey("nodes", "node-cordon", select=f"{{names: [{NODE}]}}", schedule=f"{{{schedule}}}", hold=hold)
        self.shop.configure(cordon, more='observe: {listen: ""}')

    def watchdog(self) -> int:
        """Return the process id of the only watchdog."""
        (pid,) = processes(self.fleet.folder, "watchdog")
        return pid

    def cordoned(self) -> bool:
        return self.shop.cordoned() == [NODE]

    def wait_for_cordon(self) -> datetime:
        """Return the deadline of the fault."""
        until("a cordon", self.cordoned)
        mark = marks.from_text(self.shop.get("Node", NODE)["metadata"]["annotations"][marks.ANNOTATION])
        assert mark is not None
        return mark.deadline

    def wait_for_revert(self) -> datetime:
        """Return when the node was as before."""
        until("the end of the cordon", lambda: not self.cordoned(), 60, every=0.05)
        assert "simian-army/" not in str(self.shop.get("Node", NODE)["metadata"])
        return CLOCK.now()

    def end_and_compare(self, agent: Part) -> None:
        """Stop the agent in order. The ledger has one fault and one revert, and the node was written twice."""
        until("the revert to be recorded", lambda: self.fleet.events("--phase", "reverted"), 60)
        agent.stop()
        assert agent.code == 0, self.fleet.logs()
        assert [event["event"] for event in self.fleet.events()].count("intended") == 1
        assert len(self.fleet.events("--phase", "reverted")) == 1
        assert sum(f"/nodes/{NODE} 200" in write for write in self.shop.writes()) == 2


@pytest.fixture
def agents(tmp_path: Path) -> Iterator[Processes]:
    with open_shop(tmp_path) as shop, no_process_stays(tmp_path):
        yield Processes(shop, Fleet(tmp_path, tmp_path / "kubeconfig"))


def test_the_agent_reverts_when_the_watchdog_is_killed_and_starts_another(agents: Processes) -> None:
    agents.configure(OFTEN, hold="10m")
    agent = agents.fleet.start()
    agents.wait_for_cordon()
    first = agents.watchdog()
    os.kill(first, signal.SIGKILL)
    agents.wait_for_revert()
    agents.wait_for_cordon()
    assert agents.watchdog() != first
    agent.stop()
    assert agent.code == 0, agents.fleet.logs()
    assert not agents.cordoned()
    assert "the watchdog for" in str(agents.fleet.events("--phase", "reverted")[0]["data"])


def test_an_agent_that_was_stopped_over_the_deadline_does_not_revert_again(agents: Processes) -> None:
    agents.configure(NEVER, hold="6s")
    agent = agents.fleet.start()
    until("the agent to lead", lambda: str(agent.pid) in agents.fleet.simian("status").stdout)
    command = agents.fleet.start("once", "nodes")  # the agent does it
    deadline = agents.wait_for_cordon()
    until("the fault to be recorded", lambda: agents.fleet.events("--phase", "injected"))
    os.kill(agent.pid, signal.SIGSTOP)
    assert deadline <= agents.wait_for_revert() <= deadline + IN_TIME, agents.fleet.logs()
    os.kill(agent.pid, signal.SIGCONT)
    agents.end_and_compare(agent)
    command.stop()


def test_a_command_that_holds_a_fault_leaves_no_process(agents: Processes) -> None:
    agents.configure(NEVER, hold="5s")
    for _ in range(2):
        command = agents.fleet.start("once", "nodes")
        agents.wait_for_cordon()
        assert len(processes(agents.fleet.folder, "watchdog")) == 1, "the second command uses the first one's"
        until("the command to end", lambda command=command: command.code is not None)  # type: ignore[misc]
        assert command.code == 0, agents.fleet.logs()
    agents.configure(NEVER, hold="10m")
    command = agents.fleet.start("once", "nodes")
    agents.wait_for_cordon()
    command.stop()
    assert command.code == INCONCLUSIVE, agents.fleet.logs()
    assert not agents.cordoned()
