"""In a terminal, the agent prints one line for each run's result, and for each change that a person may see."""

import re
import sys
from contextlib import contextmanager
from datetime import UTC, datetime
from io import StringIO
from zoneinfo import ZoneInfo

import pytest

from simian_army.app.agent import build_agent
from simian_army.cli import run
from simian_army.cli.common.feature_tasks import feature_tasks
from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.util.log import warn
from simian_army.core.util.printed_commands import Destination, thread_destination
from simian_army.monitoring import log
from simian_army.terminal.agent_log import AgentLog
from simian_army.testing.fakes import FakeClock
from tests.results.evidence import WEB, evidence, workload
from tests.results.outcomes import NOW, POD, judged
from tests.stories.large_fleet import open_large_fleet
from tests.stories.shop import monkey, open_shop, result, revert_all, skip_time
from tools.cluster.waiting import BUSY, until

pytestmark = pytest.mark.slow


class Screen(StringIO):
    @property
    def statuses(self):
        """The status word of each line."""
        return [re.split(" {2,}", line[22:])[0] for line in self.getvalue().splitlines()]

    def wait_for_lines(self, count):
        until(f"{count} lines", lambda: len(self.statuses) >= count, BUSY, 0.02)


@pytest.fixture
def screen(monkeypatch):
    monkeypatch.setenv("NO_COLOR", "1")
    stream = Screen()
    log.configure(stream, as_json=False)
    yield stream
    log.configure()


@pytest.fixture
def shop(tmp_path):
    with open_shop(tmp_path) as opened:
        yield opened


@contextmanager
def scheduled_run(shop, entry, *, dry_run=False):
    shop.configure(entry)
    with shop.app(dry_run=dry_run) as app:
        lines = AgentLog()
        app.context.listeners.append(lines.handle)
        agent = build_agent(app, feature_tasks)
        agent.on_scheduled_run = lines.end_selection
        agent.fire(next(iter(agent.monkeys)), app.context.clock.now())
        yield app


def test_eviction_takes_two_lines(shop, screen):
    with scheduled_run(shop, monkey("pods", "pod-evict", select="{labels: app=web}")) as app:
        result(app, "")
        screen.wait_for_lines(2)
    assert screen.statuses == ["injected", "passed (unmeasured)"]
    assert "shop/web lost a pod" in screen.getvalue()


def test_failure_has_one_line(shop, screen):
    for node in ("node-a", "node-b", "node-c"):
        shop.change("Node", node, {"spec": {"unschedulable": True}})
    with scheduled_run(shop, monkey("pods", "pod-evict", select="{labels: app=web}")) as app:
        assert shop.server.settle(60)
        app.fault_holder.tick()
        skip_time(shop, app, 301)
        result(app, "")
        screen.wait_for_lines(2)
    assert screen.statuses == ["injected", "FAILED"]


@pytest.mark.parametrize(
    ("code", "shown"), [(CauseCode.NO_ROOM, "Cause: no room."), (CauseCode.UNKNOWN, "Observed: Its pod is pending.")]
)
def test_failure_names_its_cause_or_else_what_was_observed(screen, code, shown):
    cause = FailureCause(WEB, code, "Its pod is pending.", pod="shop/web-1")
    AgentLog().handle(judged(evidence(workload(recovery="late")), cause))
    assert screen.statuses == ["FAILED"]
    assert shown in screen.getvalue()


def test_result_of_a_held_fault_follows_its_revert(shop, screen):
    with scheduled_run(shop, monkey("nodes", "node-cordon", select="{names: [node-a]}", hold="1h")) as app:
        assert screen.statuses == ["injected"]
        revert_all(app)
        result(app, "")
        screen.wait_for_lines(3)
    assert screen.statuses == ["injected", "reverted", "inconclusive"]


@pytest.mark.parametrize(
    ("entry", "status", "text"),
    [
        (monkey("pods", "pod-evict", select="{labels: app=web}"), "dry run", "pod shop/web-"),
        (monkey("pods", "pod-evict", select="{labels: app=checkout}"), "denied", "shop/checkout by quorum"),
        (monkey("pods", "pod-evict", select="{labels: app=search}"), "denied", "opt-in"),
        ("{name: rules, use: conformity, on: kubernetes, schedule: {every: 1h}}", "finished", "simian conform"),
        (monkey("pods", "pod-evict", approval="{expires: 1h}"), "pending", "Approve it before"),
    ],
    ids=["dry run", "denied", "not eligible", "conformity", "approval"],
)
def test_run_without_an_injection_takes_one_line(shop, screen, entry, status, text):
    with scheduled_run(shop, entry, dry_run=status == "dry run"):
        assert screen.statuses == [status]
    assert text in screen.getvalue()


@pytest.mark.parametrize(
    ("phase", "data", "statuses"),
    [
        (Phase.HALTED, {"reason": "incident"}, ["halted"]),
        (Phase.RESUMED, {}, ["resumed"]),
        (Phase.APPROVED, {}, ["approved"]),
        (Phase.STUCK, {"detail": "forbidden"}, ["stuck"]),
        (Phase.SKIPPED, {"reason": "the fleet is halted"}, ["skipped"]),
        (Phase.FAILED, {"error": "timeout"}, ["error"]),
        (Phase.FOUND, FindingData(rule="forged-mark", severity="error", detail="forged").data, ["error"]),
        (Phase.FOUND, FindingData(rule="replicas", severity="error", state="fix").data, []),
        (Phase.CONFIGURED, {}, []),
    ],
)
def test_event_outside_a_run_is_printed_if_it_needs_a_person(screen, phase, data, statuses):
    AgentLog().handle(EventFactory(FakeClock(NOW), "ann").create(phase, Run("r1", "pods", NOW, ""), POD, **data))
    assert screen.statuses == statuses


def test_lines_show_the_time_in_the_fleets_zone(screen, monkeypatch):
    monkeypatch.setattr(log, "SystemClock", lambda: FakeClock(datetime(2027, 1, 4, 19, 3, 30, tzinfo=UTC)))
    with thread_destination(Destination(zone=ZoneInfo("Asia/Tokyo"))):
        warn("no metrics", why="the port\nis in use")
    (line,) = screen.getvalue().splitlines()
    assert line.startswith("04:03:30")


def test_long_line_is_wrapped_between_words(shop, screen, monkeypatch):
    text = "shop/webhook-dispatcher did not recover within 5 min of losing a pod. See `simian report r1`."
    monkeypatch.setenv("COLUMNS", "60")
    monkeypatch.setattr(screen, "isatty", lambda: True)
    monkeypatch.setattr(sys, "stderr", screen)
    monkeypatch.setattr(run, "tune_malloc", lambda: None)
    monkeypatch.setattr(run.AgentProcess, "work", lambda _: log.log_line("error", "r1", "FAILED", text))

    run.run(config=shop.configure())

    first, *rest = screen.getvalue().splitlines()
    assert max(map(len, (first, *rest))) <= 60
    assert all(line.startswith(" ") for line in rest)
    assert screen.getvalue().split()[3:] == text.split()
    assert "`simian report r1`" in rest[-1]


def test_denial_by_a_pause_points_to_status(tmp_path, screen):
    with open_large_fleet(tmp_path, 20) as fleet:
        fleet.configure(is_paused=True)
        with fleet.shop.app() as app:
            lines = AgentLog()
            app.context.listeners.append(lines.handle)
            build_agent(app, feature_tasks).fire("pods", app.context.clock.now())
            screen.wait_for_lines(1)
    assert screen.statuses == ["denied"]
    assert "simian status" in screen.getvalue()
