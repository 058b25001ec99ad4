"""An unhealthy probe denies new faults and reverts held ones, and never delays a revert."""

import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from simian_army.app.build import App
from simian_army.cli.check import check
from simian_army.core.events.event import Phase
from simian_army.safety.probes import runner
from tests.stories.shop import CORDON_NODES, Shop, denials, monkey, open_shop, run_monkey
from tests.stub_server import Reply, Request, StubServer, serving
from tools.cluster.waiting import BUSY, until

ALL_PODS = monkey("all", "pod-evict, mode: all")


@dataclass
class HealthPage:
    """Answers with ``status``. While ``hangs``, it answers only after ``released``."""

    status: int = 200
    hangs: bool = False
    asked: threading.Event = field(default_factory=threading.Event)
    released: threading.Event = field(default_factory=threading.Event)

    def __call__(self, _: Request) -> Reply:
        if self.hangs:
            self.asked.set()
            self.released.wait()
        return Reply(self.status)


@pytest.fixture
def page() -> Iterator[HealthPage]:
    page = HealthPage()
    yield page
    page.released.set()


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    with open_shop(tmp_path) as shop:
        yield shop


@pytest.fixture
def server(page: HealthPage) -> Iterator[StubServer]:
    with serving(page) as server:
        yield server


def configure(shop: Shop, *probes: str) -> None:
    safety = "\n".join(["probes:", *(f"  - {probe}" for probe in probes)])
    shop.configure(ALL_PODS, CORDON_NODES, safety=safety, cluster="timeout: 30s", more="leader: {duration: 60s}")


def end_reason(app: App) -> str:
    """Wait until the held fault is reverted and return why."""
    until("the fault to be reverted", lambda: not app.fault_holder.active.held(), 60, 0.02)
    app.fault_holder.close()
    (event,) = app.context.ledger.query(phase=Phase.REVERTED)
    return str(event.data["why"])


def test_one_request_serves_all_targets_of_a_run(
    shop: Shop, page: HealthPage, server: StubServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runner, "FRESH", 2 * BUSY)  # longer than the run, even on a busy machine
    configure(shop, f"{{http: '{server.url}'}}")
    with shop.app(dry_run=True) as app:
        assert len(run_monkey(app, "all").taken) > 1
    assert len(server.requests) == 1
    page.status = 503
    with shop.app() as app:
        outcome = run_monkey(app, "all", 1)
    assert len(outcome.checked_faults) == 1, "the denial is final"
    where = f"health page {server.url[7:]}"
    assert denials(outcome)["probes"] == f"{where}: returned 503; expected 200 (safety.probes[0])"
    assert shop.writes() == []


@pytest.mark.slow
def test_a_problem_reverts_a_held_fault_unless_the_probe_is_for_the_start_only(
    shop: Shop, page: HealthPage, server: StubServer
) -> None:
    with serving(lambda _: Reply(200)) as at_the_start:
        configure(shop, f"{{http: '{server.url}'}}", f"{{http: '{at_the_start.url}', held: false}}")
        with shop.app() as app:
            app.fault_holder.start()
            assert run_monkey(app, "nodes").taken
            page.status = 500
            assert "returned 500; expected 200 (safety.probes[0])" in end_reason(app)
    assert len(server.requests) > 1
    assert len(at_the_start.requests) == 1


@pytest.mark.slow
def test_a_probe_that_hangs_delays_no_revert(shop: Shop, page: HealthPage, server: StubServer) -> None:
    configure(shop, f"{{http: '{server.url}'}}")
    with shop.app() as app:
        app.fault_holder.start()
        assert run_monkey(app, "nodes").taken
        page.hangs = True
        assert page.asked.wait(60)
        app.fault_holder.end("", "the test ends it")
        until("the fault to be reverted", lambda: not app.fault_holder.active.held(), 60, 0.02)
        page.released.set()
        assert end_reason(app) == "the test ends it"


@pytest.mark.slow
def test_check_runs_all_probes(
    shop: Shop, page: HealthPage, server: StubServer, capsys: pytest.CaptureFixture[str]
) -> None:
    page.status = 500
    with serving(lambda _: Reply(200)) as no_prometheus:
        prometheus = f"{{prometheus: '{no_prometheus.url}', query: up, max: 1}}"
        configure(shop, f"{{http: '{server.url}'}}", prometheus)
        check(config=Path(shop.config), as_json=False)
    output = " ".join(capsys.readouterr().out.split())
    assert f"safety.probes[0]: health page {server.url[7:]}: returned 500" in output
    assert "response is not from Prometheus; check the URL" in output
