"""A held fault ends at its deadline, or earlier if a condition for it no longer holds."""

from datetime import datetime, timedelta

import pytest

from simian_army.app.build import App
from simian_army.core.events.event import Phase
from simian_army.core.model.spared_days import SPARE_ON
from simian_army.core.util.errors import LedgerError
from simian_army.engine import hold as engine_hold
from simian_army.recovery.watchdog import client
from simian_army.results.base.run_record import TIME_IS_OVER
from tests.scheduler.calendars.calendar_files import ics
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    OPT_IN,
    OPT_OUT,
    Shop,
    denials,
    events,
    monkey,
    phases,
    result,
    revert_all,
    run_monkey,
    workload,
)
from tools.cluster.postgres import PASSWORD, Postgres
from tools.cluster.waiting import until


def hold(app: App) -> None:
    """Cordon node-a, and see that nothing speaks against it yet."""
    assert run_monkey(app, "nodes").taken
    app.fault_holder.tick()
    assert events(app, Phase.REVERTED) == []


def reason_for_revert(shop: Shop, app: App, after: float = 3) -> str:
    """Let some seconds pass, and return why the fault was reverted."""
    shop.clock.passed += after

    def reverted() -> bool:
        app.fault_holder.tick()
        return bool(events(app, Phase.REVERTED))

    until("the fault to be reverted", reverted, 60, 0.05)
    assert shop.cordoned() == []
    return str(events(app, Phase.REVERTED)[0].data["why"])


def test_a_fault_ends_at_its_deadline(shop: Shop) -> None:
    with shop.app() as app:
        hold(app)
        shop.clock.passed += 3500
        app.fault_holder.tick()
        assert shop.cordoned() == ["node-a"]
        assert reason_for_revert(shop, app, after=101) == TIME_IS_OVER.text


def test_an_opt_out_ends_a_fault(shop: Shop) -> None:
    with shop.app() as app:
        hold(app)
        shop.label("Node", "node-a", OPT_OUT, "true")
        assert OPT_OUT in reason_for_revert(shop, app)


def test_an_owner_who_spares_a_node_today_ends_a_fault(shop: Shop) -> None:
    with shop.app() as app:
        hold(app)
        shop.annotate("Node", "node-a", SPARE_ON, f"{shop.clock.now():%Y-%m-%d}")
        assert f"{SPARE_ON}={shop.clock.now():%Y-%m-%d} on the node itself" in reason_for_revert(shop, app)


def test_a_blackout_that_begins_ends_a_fault(shop: Shop) -> None:
    begin = shop.clock.now() + timedelta(minutes=20)
    end = begin + timedelta(minutes=30)
    shop.configure(CORDON_NODES, safety=f'blackouts: [{{daily: "{begin:%H:%M}-{end:%H:%M}"}}]')
    with shop.app() as app:
        hold(app)
        assert "blackout" in reason_for_revert(shop, app, after=21 * 60)


def test_a_new_event_in_a_calendar_ends_a_fault(shop: Shop) -> None:
    calendar = shop.folder / "freeze.ics"
    calendar.write_bytes(ics())
    shop.configure(CORDON_NODES, safety="blackouts: [{ical: freeze.ics}]")
    with shop.app() as app:
        hold(app)
        begin = shop.clock.now() - timedelta(hours=1)
        calendar.write_bytes(ics(f"SUMMARY:Incident 7\nDTSTART:{begin:%Y%m%dT%H%M%SZ}\nDURATION:PT3H"))
        assert "Incident 7" in reason_for_revert(shop, app)


def test_a_calendar_that_a_namespace_chooses_ends_a_fault(shop: Shop) -> None:
    shop.configure(CORDON_NODES, more="calendars: {freeze: [{days: 01-01..12-31}]}")
    with shop.app() as app:
        hold(app)
        shop.label("Namespace", "shop", "simian-army/calendar", "freeze")
        assert "calendar freeze" in reason_for_revert(shop, app)


def test_a_fault_whose_monkey_left_the_configuration_ends_after_a_restart(shop: Shop) -> None:
    with shop.app() as app:
        hold(app)
    shop.configure(EVICT_PODS)
    with shop.app() as app:
        assert app.recovery.recover() == 1
        assert "nodes" in reason_for_revert(shop, app)


def test_a_fault_that_somebody_undid_ends_and_proves_nothing(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(engine_hold, "CONSENT_EVERY", 0.1)
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        shop.change("Node", "node-a", {"spec": {"unschedulable": None}})
        outcome = result(app, run)
        assert outcome["outcome"] == "inconclusive"
        assert outcome["detail"] == "another user or controller undid the fault: not cordoned, marked"
        assert app.fault_holder.active.held() == []


def test_kubectl_apply_ends_the_fault_on_a_service_and_leaves_it_its_pods(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(engine_hold, "CONSENT_EVERY", 0.1)
    slow = "{name: slow, use: latency, on: kubernetes, select: {names: [web]}, schedule: {every: 2h}, hold: 1h}"
    shop.configure(slow, cluster="proxy_pods: {sidecar: 'simian-army:1'}")
    shop.label("Namespace", "shop", "simian-army/latency", "enabled")
    with shop.app() as app:
        run = run_monkey(app, "slow").run.id
        assert shop.get("Service", "web")["spec"]["selector"] != {"app": "web"}
        app.fault_holder.tick()
        shop.change("Service", "web", {"spec": {"selector": {"app": "web"}}})  # merges: no pod has both labels
        assert "another user or controller undid the fault" in result(app, run)["detail"]
    assert shop.get("Service", "web")["spec"]["selector"] == {"app": "web"}


# The watchdog: a second process that reverts when the agent is gone


def test_the_watchdog_reverts_what_a_dead_agent_left(shop: Shop) -> None:
    with shop.app(watchdog=True) as app:
        hold(app)
        shop.clock.passed += 3602
        until("the watchdog to revert the fault", lambda: not shop.cordoned(), 60)
        assert events(app, Phase.REVERTED) == [], "the agent did nothing"


def test_without_a_watchdog_nothing_is_held(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Shop, "start_watchdog", lambda _: None)
    monkeypatch.setattr(client, "START_TIMEOUT", 0.2)
    with shop.app(watchdog=True) as app:
        assert "simian watchdog" in denials(run_monkey(app, "nodes"))["node-cordon"]
        assert "intended" not in phases(app)
    assert shop.writes() == []


def test_a_process_that_is_told_to_stop_waits_for_no_watchdog(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.create(*(workload("Deployment", name, {OPT_IN: "enabled"}, replicas=4) for name in ("a", "b", "c")))
    shop.configure(monkey("scale", "scale-down, params: {to: 3}", select="{names: [a, b, c]}"))
    starts = []

    def start_in_vain(_: Shop) -> None:
        starts.append(app.stopping.is_set())
        app.stopping.set()

    monkeypatch.setattr(Shop, "start_watchdog", start_in_vain)
    monkeypatch.setattr(client, "START_TIMEOUT", 2.0)
    with shop.app(watchdog=True) as app:
        outcome = run_monkey(app, "scale")
    assert (starts, shop.writes()) == ([False], [])
    assert {fault.decisions[-1].reason for fault in outcome.denied} == {"this process is stopping"}
    assert outcome.denied[-1].final


def test_the_time_that_a_watchdog_takes_to_start_does_not_shorten_a_fault(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    start_watchdog = Shop.start_watchdog

    def start_slowly(shop: Shop) -> None:
        shop.clock.passed += 30
        start_watchdog(shop)

    monkeypatch.setattr(Shop, "start_watchdog", start_slowly)
    shop.configure(monkey("nodes", "node-cordon", hold="20s"), more="leader: {duration: 1m}")
    with shop.app(watchdog=True) as app:
        run_monkey(app, "nodes")
        (intended,) = events(app, Phase.INTENDED)
        (injected,) = events(app, Phase.INJECTED)
        assert datetime.fromisoformat(intended.data["deadline"]) > injected.at
        revert_all(app)


def test_while_the_ledger_is_away_held_faults_are_reverted_in_time_and_none_starts(
    shop: Shop, postgres: Postgres, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LEDGER_PASSWORD", PASSWORD)
    ledger = postgres.database().replace(PASSWORD, "${env:LEDGER_PASSWORD}")
    shop.configure(CORDON_NODES.replace("hold: 1h", "hold: 4s"), more=f"ledger: {ledger}")
    with shop.app() as app:
        app.fault_holder.start()
        assert run_monkey(app, "nodes").taken
        assert shop.cordoned() == ["node-a"]
        postgres.stop()
        try:
            until("the node to be reverted", lambda: not shop.cordoned(), 60)
            until("the event to wait in the spool", app.context.spool.waiting, 30)
            reverted_at = app.context.clock.now()
            writes = shop.writes()
            with pytest.raises(LedgerError) as caught:
                run_monkey(app, "nodes", 2)
            assert PASSWORD not in str(caught.value)
            with pytest.raises(LedgerError), shop.app():
                pass
            assert shop.writes() == writes
        finally:
            postgres.start()
        until("the event to be recorded", lambda: not app.context.spool.waiting(), 60)
        (reverted,) = events(app, Phase.REVERTED)
        assert reverted.data["late"] is True
        assert reverted.at <= reverted_at
        assert app.context.ledger.open_faults() == app.context.ledger.verify() == []
        until("the lease, which was in the database too", app.context.lease.try_acquire, 60)
        assert run_monkey(app, "nodes", 4).taken
        app.fault_holder.stop(20)
    assert shop.cordoned() == []
