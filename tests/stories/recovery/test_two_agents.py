"""With two agents in a fleet, the standby takes over from the leader, and no fault is lost or injected twice."""

import json
import os
import signal
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.model.protocol_version import PROTOCOL
from simian_army.embedded.kube.store import Key
from simian_army.embedded.toxiproxy.server import ToxiServer
from tests.stories.shop import CORDON_NODES, Shop
from tools.cluster.waiting import until

pytestmark = [pytest.mark.slow, pytest.mark.real]  # processes are killed
LEADER = "leader: {namespace: default, duration: 10s}"


@dataclass(frozen=True)
class Agent:
    """The process of an agent."""

    process: subprocess.Popen[bytes]
    log: Path

    def is_paused(self) -> bool:
        state = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()[0]
        return state == "T"

    def end(self, number: signal.Signals = signal.SIGTERM) -> int:
        """Send a signal, and return the exit code."""
        self.process.send_signal(number)
        return self.process.wait(60)


@dataclass(frozen=True)
class Fleet:
    """What the agents share."""

    shop: Shop

    @contextmanager
    def agent(self, name: str, *command: str) -> Iterator[Agent]:
        """Run an agent, or another module with its arguments."""
        if not self.shop.watchdogs:  # or the agent would start one as a process, which outlives the test
            self.shop.start_watchdog(until_idle=False)
            until("the watchdog to run", lambda: self.shop.watchdogs, 60)
        log = self.shop.folder / f"{name}.log"
        words = command or ("simian_army", "run", "-c", str(self.shop.config))
        with log.open("wb") as out:
            process = subprocess.Popen(
                [sys.executable, "-m", *words],
                cwd=Path(__file__).parents[3],
                env=dict(os.environ),
                stdout=out,
                stderr=out,
            )
        try:
            yield Agent(process, log)
        finally:
            process.kill()
            process.wait()

    def leader(self) -> int:
        """Return the process id of the leader; 0 if there is none."""
        holders = [lease["spec"].get("holderIdentity") for lease in self.shop.server.objects("Lease")]
        return int(holders[0].split("/")[-2]) if holders and holders[0] else 0

    def request(self, verb: str, monkey: str = "nodes", **data: Any) -> None:
        with open_context(read_config(self.shop.config)) as context:
            data = {"only": "", "reason": "a test", "protocol": PROTOCOL, **data}
            note = context.event_factory.create(Phase.REQUESTED, verb=verb, **data)
            context.ledger.append(replace(note, entry=monkey))

    def events(self, phase: Phase) -> list[AuditEvent]:
        with open_context(read_config(self.shop.config)) as context:
            assert context.ledger.verify() == []
            return list(context.ledger.query(phase=phase))


@pytest.fixture
def fleet(shop: Shop) -> Fleet:
    """A fleet whose lease was given back by an earlier leader: a new one could only be taken after its duration."""
    spec = {"holderIdentity": "", "acquireTime": "2026-01-01T00:00:00.000000Z", "leaseDurationSeconds": 15}
    metadata = {"name": "simian-army-test", "namespace": "default"}
    shop.create({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec})
    shop.configure(CORDON_NODES, more=LEADER)
    return Fleet(shop)


def test_the_standby_takes_over_what_a_killed_leader_held(fleet: Fleet) -> None:
    with fleet.agent("one") as one, fleet.agent("two") as two:
        leading = until("one of them to lead", fleet.leader, 60)
        leader, standby = (one, two) if leading == one.process.pid else (two, one)
        fleet.request("once")
        until("the fault to be observed", lambda: fleet.events(Phase.OBSERVED), 60)
        leader.end(signal.SIGKILL)
        until("the standby to take the fault over", lambda: fleet.events(Phase.ADOPTED), 120)
        assert fleet.leader() == standby.process.pid
        assert fleet.shop.cordoned() == ["node-a"]
        fleet.request("revert", which="")
        until("the fault to be reverted", lambda: fleet.events(Phase.REVERTED), 60)
        assert standby.end() == 0
    assert fleet.leader() == 0
    assert [len(fleet.events(phase)) for phase in (Phase.INTENDED, Phase.INJECTED, Phase.REVERTED)] == [1, 1, 1]


def test_a_leader_that_loses_its_lease_injects_no_more_and_reverts_in_time(fleet: Fleet) -> None:
    fleet.shop.configure(CORDON_NODES.replace("hold: 1h", "hold: 20s"), more=LEADER)
    with fleet.agent("one") as one:
        until("it to lead", fleet.leader, 60)
        fleet.request("once")
        until("a node to be cordoned", fleet.shop.cordoned, 60)
        spec = {"holderIdentity": "other@host/1/x", "leaseDurationSeconds": 60, "renewTime": "x", "acquireTime": "x"}
        key = Key("leases.coordination.k8s.io", "default", "simian-army-test")
        fleet.shop.server.cluster.write(key, lambda lease: {**lease, "spec": spec})
        until("it to stand by", lambda: "the leader is other@host" in one.log.read_text(), 60)
        fleet.request("once")
        until("the node to be reverted", lambda: not fleet.shop.cordoned(), 60)
        assert one.end() == 0
    assert len(fleet.events(Phase.INTENDED)) == 1


# A leader that is stopped in the middle of an injection, and continues when another one leads


@contextmanager
def replaced_while_injecting(fleet: Fleet, monkey: str) -> Iterator[Agent]:
    """Pause a leader in its injection until another agent leads and has ended the recorded intent."""
    with fleet.agent("one", "tests.stories.paused_agent", str(fleet.shop.config), monkey) as one:
        until("the first to be paused", one.is_paused, 60)
        with fleet.agent("two") as two:
            until("the second to lead", lambda: fleet.leader() == two.process.pid, 60)
            until("the intent to be ended", lambda: fleet.events(Phase.REVERTED), 60)
            until("its verdict, which frees the budget", lambda: fleet.events(Phase.JUDGED), 60)
            yield one
            assert two.end() == 0


def test_it_changes_nothing_if_the_new_leader_hit_the_target_meanwhile(fleet: Fleet) -> None:
    with replaced_while_injecting(fleet, "nodes") as one:
        fleet.request("once")
        until("the new leader to cordon the node", lambda: fleet.events(Phase.OBSERVED), 60)
        node = fleet.shop.get("Node", "node-a")
        assert one.end(signal.SIGCONT) == 0
        assert one.log.read_text().startswith("0 injected, lease left for 0.0 s")
        assert fleet.shop.get("Node", "node-a") == node
    assert len(fleet.events(Phase.INJECTED)) == 1


def test_it_reverts_at_once_what_it_injected_without_the_lease(fleet: Fleet) -> None:
    with replaced_while_injecting(fleet, "nodes") as one:
        assert one.end(signal.SIGCONT) == 0
        assert fleet.shop.cordoned() == []
    assert len(fleet.events(Phase.INJECTED)) == 1
    assert "lease" in fleet.events(Phase.REVERTED)[-1].data["why"]


def test_it_removes_its_own_late_toxic_and_not_that_of_the_new_leader(fleet: Fleet) -> None:
    """No precondition keeps a late change out of toxiproxy."""
    upstream = fleet.shop.server.url.removeprefix("http://")
    with ToxiServer([{"name": "web", "listen": "127.0.0.1:0", "upstream": upstream}]) as server:

        def toxics() -> list[str]:
            with urllib.request.urlopen(f"{server.url}/proxies", timeout=30) as answer:
                return [toxic["name"] for toxic in json.load(answer)["web"]["toxics"]]  # each contains its run

        slow_links = "{name: links, use: latency, on: toxiproxy, hold: 1h, schedule: {every: 2h}}"
        config = fleet.shop.configure(slow_links, more=LEADER)
        platform = f'platforms:\n  toxiproxy: {{endpoints: ["{server.url}"], opt_in: ["*"]}}\n'
        config.write_text(config.read_text().replace("platforms:\n", platform))
        with replaced_while_injecting(fleet, "links") as one:
            fleet.request("once", "links")
            until("the new leader to slow the proxy down", lambda: fleet.events(Phase.OBSERVED), 60)
            of_new_leader = toxics()
            assert one.end(signal.SIGCONT) == 0
            assert toxics() == of_new_leader
        assert len(fleet.events(Phase.INJECTED)) == 2
        assert toxics() == []
