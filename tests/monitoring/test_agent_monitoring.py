"""An agent exposes metrics and health checks, sends notifications, and keeps running if any of them fails."""

import json
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import islice
from types import SimpleNamespace
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
import structlog
from prometheus_client.parser import text_string_to_metric_families

from simian_army.app.agent import build_agent
from simian_army.app.build import App, build_app
from simian_army.app.context import open_context, read_config
from simian_army.app.monitoring import Monitoring, start_monitoring
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.plugins.discovery import Plugin
from simian_army.core.util.errors import ConfigError, LedgerError
from simian_army.ledger.ledger import SqlLedger
from simian_army.monitoring.notifications.apprise import AppriseNotifier
from simian_army.monitoring.open_faults import OpenFaultCounts
from simian_army.results.explain.outcomes import later_harm_event
from tests.monitoring.notifications.receiver import Receiver
from tests.stories.shop import CORDON_NODES, NOON, Shop, monkey, revert_all, run_monkey
from tools.cluster.waiting import until

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
TOKEN = "fedcba9876543210fedcba9876543210"
LISTEN = 'observe: {listen: "127.0.0.1:0"}\n'


@dataclass
class RunningAgent:
    """An agent in a thread, and what it shows of itself."""

    monitoring: Monitoring
    app: App
    logged: list[AuditEvent]
    token: str = ""

    def get(self, path: str) -> tuple[int, str]:
        headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        try:
            with urlopen(Request(f"{self.monitoring.url}{path}", headers=headers), timeout=30) as reply:
                return reply.status, reply.read().decode()
        except HTTPError as error:
            with error:
                return error.code, error.read().decode()

    def metric(self, name: str, **labels: str) -> float:
        families = text_string_to_metric_families(self.get("/metrics")[1])
        samples = [sample for family in families for sample in family.samples if sample.name == name]
        return sum(sample.value for sample in samples if labels.items() <= sample.labels.items())

    def series(self) -> set[tuple[str, ...]]:
        """Return the names of all counters with their labels."""
        families = text_string_to_metric_families(self.get("/metrics")[1])
        samples = [sample for family in families if family.type == "counter" for sample in family.samples]
        return {(sample.name, *map(str, sorted(sample.labels.items()))) for sample in samples}

    def wait_for(self, name: str, value: float, **labels: str) -> None:
        until(f"{name} to be {value}", lambda: self.metric(name, **labels) == value, 60)

    def check(self, name: str) -> Any:
        checks = json.loads(self.get("/readyz")[1])["checks"]
        return next(check["value"] for check in checks if check["name"] == name)

    def inject(self) -> str:
        """Cordon a node and return the run."""
        self.wait_for("simian_leader", 1)
        outcome = self.app.engine.fire(self.app.monkeys_by_name["nodes"], datetime(2026, 11, 23, 12, 0, tzinfo=UTC))
        assert outcome.taken
        return outcome.run.id


@contextmanager
def start_agent(shop: Shop, settings: str = LISTEN) -> Iterator[RunningAgent]:
    config = shop.configure(CORDON_NODES)
    config.write_text(settings + config.read_text())
    loaded = read_config(config)
    logged = list[AuditEvent]()
    with (
        start_monitoring(loaded, logged.append) as monitoring,
        open_context(loaded, listener=monitoring.handle) as context,
        build_app(context, start_watchdog=shop.start_watchdog) as app,
    ):
        agent = build_agent(app)
        with monitoring.watching(agent, app):
            thread = threading.Thread(target=agent.run)
            thread.start()
            try:
                yield RunningAgent(monitoring, app, logged)
            finally:
                agent.stopping.set()
                thread.join()


@pytest.mark.slow
def test_agent_writes_the_files_for_the_charts_probes(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = shop.config.parent
    monkeypatch.setenv("SIMIAN_HEALTH_DIR", str(folder))
    with start_agent(shop):
        until("both files", lambda: (folder / "healthz").exists() and (folder / "readyz").exists(), 60)


@pytest.mark.slow
def test_full_ledger_counts_as_unreachable(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("simian_army.monitoring.ledger_reader.SPACE_INTERVAL", 0)
    monkeypatch.setattr("simian_army.monitoring.ledger_reader.INTERVAL", 0.05)
    with start_agent(shop) as agent:
        agent.wait_for("simian_ledger_reachable", 1)
        with monkeypatch.context() as disk:
            disk.setattr("shutil.disk_usage", lambda _path: SimpleNamespace(total=1 << 30, free=8192))
            agent.wait_for("simian_ledger_reachable", 0)
        agent.wait_for("simian_ledger_reachable", 1)


def notify(web_hook: Receiver, phases: str) -> str:
    url = web_hook.url("hunter2hunter2")
    return f'{LISTEN}notices:\n  - {{use: apprise, on: {phases}, timeout: 1m, with: {{urls: ["{url}"]}}}}\n'


@pytest.mark.slow
def test_a_fault_and_a_halt_are_seen_from_outside(shop: Shop, web_hook: Receiver) -> None:
    settings = notify(web_hook, "[halted]").replace("listen:", f"token: {TOKEN}, listen:")
    with start_agent(shop, settings) as agent:
        assert agent.get("/metrics") == (401, "Unauthorized\n")
        agent.token = TOKEN
        counters = agent.series()
        agent.inject()
        until("the agent to be ready", lambda: agent.get("/readyz")[0] == 200, 60)
        assert "leading" in agent.check("lease")
        assert agent.metric("simian_open_faults", fault="node-cordon", namespace="") == 1
        with open_context(read_config(shop.config)) as another_process:
            halt = another_process.event_factory.create(Phase.HALTED, reason="incident 7", source="cli")
            another_process.ledger.append(halt)
        agent.wait_for("simian_halted", 1)
        agent.wait_for("simian_revert_seconds_count", 1)
        agent.wait_for("simian_open_faults", 0, fault="node-cordon")
        agent.wait_for("simian_notices_total", 1, result="sent")
        until("the halt to be logged", lambda: Phase.HALTED in [event.phase for event in agent.logged], 60)
        assert agent.series() == counters, "all began with 0"
        assert [event.data["reason"] for event in agent.logged if event.phase is Phase.HALTED] == ["incident 7"]
        for path in ("/metrics", "/healthz", "/readyz", "/nowhere"):
            text = agent.get(path)[1]
            for secret in (agent.app.context.key.decode(), TOKEN, "hunter2"):
                assert secret not in text
    (notice,) = web_hook.got
    assert notice["title"].startswith("(test) HALTED: the fleet was halted by ")


@pytest.mark.slow
def test_agent_writes_the_event_for_a_failure_that_a_game_day_command_records(shop: Shop) -> None:
    with start_agent(shop) as agent:
        run = agent.inject()
        agent.wait_for("simian_open_faults", 1, fault="node-cordon")
        until("the agent to read the ledger", lambda: agent.get("/readyz")[0] == 200, 60)
        node = shop.get("Node", "node-a")["metadata"]["uid"]
        with open_context(read_config(shop.config)) as command:
            command.ledger.append(later_harm_event(command.ledger, command.event_factory, run, node, "errors rose"))
        until("the Event", lambda: "ChaosTestFailed" in str(shop.server.objects("Event")), 60)


def test_the_drain_of_a_node_affects_the_workloads_on_it(shop: Shop) -> None:
    drain = monkey("nodes", "node-drain", select="{names: [node-a]}", hold="1h")
    shop.configure(drain, safety="quorum: {keep: 0, whole: false}")
    with shop.app() as app:
        run_monkey(app, "nodes")
        counts = OpenFaultCounts()
        counts.correct(app.context.ledger.attempts(NOON))
        assert counts.by_target() == {("node-drain", "", "node-a"): 1}
        assert counts.affected() == {("node-drain", "", "node-a"), ("node-drain", "shop", "web")}
        revert_all(app)


@pytest.mark.slow
def test_an_agent_that_stands_by_is_healthy(shop: Shop) -> None:
    shop.configure(CORDON_NODES)
    with shop.app(), start_agent(shop) as agent:
        until("the agent to be ready", lambda: agent.get("/readyz")[0] == 200, 60)
        assert agent.check("lease") == "standing by"
        assert agent.metric("simian_leader") == 0


@pytest.mark.slow
def test_while_the_ledger_is_away_a_stuck_fault_is_reported_at_once_and_only_once(
    shop: Shop, web_hook: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> Any:
        raise LedgerError("the ledger: connection refused")

    with start_agent(shop, notify(web_hook, "[stuck]")) as agent:
        run = agent.inject()
        fault_holder = agent.app.fault_holder
        (open_fault,) = fault_holder.active.faults.values()
        stuck = EndData(detail="the node does not answer", tries=6, fault="node-cordon")
        with monkeypatch.context() as patch:
            patch.setattr(SqlLedger, "append", fail)
            patch.setattr(SqlLedger, "attempts", fail)
            fault_holder._record([(open_fault, Phase.STUCK, stuck)])
            until("the notice", lambda: web_hook.got, 60)
            agent.wait_for("simian_stuck_faults", 1)
            until("the agent not to be ready", lambda: agent.get("/readyz")[0] == 503, 60)
            assert agent.check("ledger") == "the ledger: connection refused"
            assert agent.get("/healthz")[0] == 200, "a restart would not help"
        until("the ledger to have the event", lambda: not agent.app.context.spool.waiting(), 60)
        until("the agent to be ready", lambda: agent.get("/readyz")[0] == 200, 60)
    (notice,) = web_hook.got
    assert f"`simian revert {run} --force" in notice["message"]


@pytest.mark.slow
@pytest.mark.parametrize("is_installed", [True, False])
def test_broken_notifiers_and_metrics_stop_no_agent(
    shop: Shop, web_hook: Receiver, monkeypatch: pytest.MonkeyPatch, *, is_installed: bool
) -> None:
    def fail(*_: object, **__: object) -> Any:
        raise RuntimeError("it is broken")

    broken = Plugin("notifier", "apprise", "tests", make=lambda **_: SimpleNamespace(send=fail))
    monkeypatch.setattr("simian_army.app.notices.installed", lambda _: {"apprise": broken} if is_installed else {})
    monkeypatch.setattr("simian_army.monitoring.metrics._recovery_seconds", fail)
    with structlog.testing.capture_logs() as logs, start_agent(shop, notify(web_hook, "[injected]")) as agent:
        agent.inject()
        agent.wait_for("simian_notices_total", 1, result="retried")
    assert {Phase.INJECTED, Phase.REVERTED} <= {event.phase for event in agent.logged}
    assert (
        "cannot load the notifier; its notifications will not be sent" in [log["event"] for log in logs]
    ) is not is_installed


@pytest.mark.slow
def test_a_url_of_an_unknown_service_is_a_mistake_in_the_configuration(shop: Shop) -> None:
    settings = "notices:\n  - use: apprise\n    with:\n      urls: [json://127.0.0.1/x, nosuch://hunter2hunter2]\n"
    with pytest.raises(ConfigError) as caught, start_agent(shop, settings):
        pytest.fail("the agent started")
    assert (
        "simian.yaml:4 notices[0].with.urls[1]: the URL (redacted) is incomplete or refers to an unknown service"
        in str(caught.value)
    )
    assert "hunter2" not in str(caught.value)


@pytest.mark.slow
@pytest.mark.parametrize(("scheme", "suggested"), [("http", "json://"), ("https", "jsons://")])
def test_plain_webhook_url_gets_a_hint_that_works(scheme: str, suggested: str) -> None:
    ((_, _, hint),) = AppriseNotifier([f"{scheme}://127.0.0.1:9/hooks/hunter2"]).wrong()
    assert (hint.endswith(suggested), "hunter2" in hint) == (True, False)
    assert AppriseNotifier([f"{suggested}127.0.0.1:9/hooks/hunter2"]).wrong() == []


@pytest.mark.slow
def test_without_a_free_port_or_an_address_the_agent_runs_without_metrics(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    with start_agent(shop, 'observe: {listen: ""}\n') as agent:
        assert agent.monitoring.url == ""
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        with pytest.raises(ConfigError, match=f"observe.listen: cannot listen on 127.0.0.1:{port}"):
            with start_agent(shop, f'observe: {{listen: "127.0.0.1:{port}"}}\n'):
                pytest.fail("the agent started")
        monkeypatch.setattr("simian_army.config.observe.Observe.at", ("127.0.0.1", port))
        with structlog.testing.capture_logs() as logs, start_agent(shop, "") as agent:
            assert agent.monitoring.url == ""
    assert [log["log_level"] for log in logs if log["event"] == "no metrics"] == ["warning"]


@pytest.mark.real
@pytest.mark.real_date
def test_simian_run_says_where_it_answers(shop: Shop) -> None:
    config = shop.configure(CORDON_NODES, more='observe: {listen: "127.0.0.1:0"}\nserve: {listen: "127.0.0.1:0"}')
    command = [sys.executable, "-m", "simian_army", "run", "-c", str(config)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as agent:
        assert agent.stderr
        try:
            events = (json.loads(line)["event"] for line in agent.stderr)
            urls = {"metrics" in event: event.split()[-1] for event in islice((e for e in events if "http://" in e), 2)}
            url = urls[True]
            api = urls[False]
            assert urlopen(f"{api}/v1/ready/shop/web?allow_new=true", timeout=30).status == 200
            assert 'simian_build_info{fleet="test",version="' in urlopen(f"{url}/metrics", timeout=30).read().decode()
        finally:
            agent.send_signal(signal.SIGTERM)
        assert agent.wait(90) == 0
