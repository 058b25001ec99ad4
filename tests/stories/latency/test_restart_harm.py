"""A restart is a fault too: an unhealthy caller stops the evictions, and the result names the cause."""

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import RestartData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.restart_problems import Symptom
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.extensions.restarts import state as restart_state
from simian_army.faults.kubernetes.latency.base import ProxyFault
from simian_army.measuring import run_measurements
from simian_army.measuring.run_measurements import RunMeasurements
from simian_army.safety.probes.callers import CallerTraffic
from tests.stories.pooled_caller import (
    FRONT,
    add_caller,
    configure,
    halt,
    hold_to_the_end,
    inject,
    pooled_caller,
    verdict_of,
    wait_for,
    wait_for_delay,
)
from tests.stories.shop import events, skip_time

pytestmark = pytest.mark.slow

NEVER = 1e6


@pytest.fixture(autouse=True)
def front(shop, monkeypatch):
    with pooled_caller(shop, monkeypatch) as caller:
        yield caller


def outcome(app):
    (judged,) = events(app, Phase.JUDGED)
    return OutcomeData.of(judged)


def start_second_round_without_new_pods(shop, app, front):
    run = inject(app)
    wait_for_delay(app, run, front)
    injections = len(events(app, Phase.INJECTED))
    shop.server.manager.startup = NEVER
    skip_time(shop, app, 60)
    wait_for(app, "the next eviction", lambda: len(events(app, Phase.INJECTED)) > injections)
    return run


def test_caller_that_fails_after_its_first_eviction_fails_the_run(shop, front):
    add_caller(shop, "later")
    front.is_broken = shop.evictions
    with shop.app() as app:
        verdict = verdict_of(app, inject(app))
        assert (outcome(app).coded_detail.code, list(outcome(app).failed_callers)) == (Code.RESTART_HARM, [FRONT])
        assert not events(app, Phase.DELAYED)
    assert (verdict.kind, shop.evictions(), front.is_redirected()) == ("failed", 1, False)
    assert any("front" in step.command for step in verdict.explanation.next)


def test_delay_that_does_harm_before_it_is_confirmed_is_recorded(shop, front, monkeypatch):
    monkeypatch.setattr(ProxyFault, "is_delaying", lambda *_: False)
    front.delayed_status = 503
    with shop.app() as app:
        verdict = verdict_of(app, inject(app))
        phases = [event.phase for event in events(app, Phase.DELAYED, Phase.RESTORED, Phase.REVERTED)]
    assert (verdict.kind, phases) == ("failed", [Phase.DELAYED, Phase.RESTORED, Phase.REVERTED])


def test_caller_that_fails_after_its_last_eviction_fails_the_run(shop, front):
    front.is_broken = lambda: shop.evictions() == 6
    with shop.app() as app:
        verdict = hold_to_the_end(app, inject(app), front)
        assert (verdict.kind, outcome(app).coded_detail.code) == ("failed", Code.RESTART_HARM), verdict


def test_caller_that_is_no_longer_measured_after_its_last_eviction_cannot_pass(shop, front, monkeypatch):
    unreadable = Reason(Code.UNREADABLE, "the API server timed out")
    monkeypatch.setattr(CallerTraffic, "_objection", lambda *_: unreadable if shop.evictions() == 6 else NO_REASON)
    monkeypatch.setattr(run_measurements, "OPT_IN_EVERY", 0)
    shop.server.manager.startup = 1
    with shop.app() as app:
        verdict = hold_to_the_end(app, inject(app), front)
    assert (verdict.kind, shop.evictions()) == ("inconclusive", 6)


def test_caller_that_does_not_recover_stops_the_second_round(shop, front):
    add_caller(shop, "later")
    configure(shop, safety="recovery_limit: 5s")
    with shop.app() as app:
        verdict = verdict_of(app, start_second_round_without_new_pods(shop, app, front))
        (problem,) = outcome(app).restart_problems
    assert (verdict.kind, problem.caller, problem.symptom, shop.evictions()) == ("failed", FRONT, Symptom.NOT_READY, 7)


def test_halt_during_a_restart_is_named_and_rules_out_a_pass(shop, front):
    with shop.app() as app:
        run = start_second_round_without_new_pods(shop, app, front)
        halt(app)
        verdict = verdict_of(app, run)
        (second_round,) = wait_for(app, "the second round to be recorded", lambda: events(app, Phase.RESTARTED)[1:])
        restart = RestartData.of(second_round)
    assert (verdict.kind, restart.problem.code, shop.evictions()) == ("inconclusive", Code.HALTED, 4)
    assert "incident" in verdict.reason


def test_caller_that_the_restored_service_cures_is_moved_back(shop, front):
    front.is_broken = lambda: shop.evictions() and front.is_redirected()
    with shop.app() as app:
        verdict = verdict_of(app, inject(app))
        assert outcome(app).coded_detail.code is Code.PROXY_SUSPECTED
    assert (verdict.kind, shop.evictions(), front.connected()) == ("inconclusive", 2, [])
    assert "proxy pods" in verdict.reason


def test_pool_that_fails_until_the_proxy_pods_exit_is_not_blamed(shop, front, monkeypatch):
    monkeypatch.setattr(restart_state, "CURED_FOR", 0)
    front.is_broken = lambda: front.connected() and front.proxy_pods()
    with shop.app() as app:
        verdict = verdict_of(app, inject(app))
        assert (verdict.kind, outcome(app).coded_detail.code) == ("inconclusive", Code.PROXY_SUSPECTED)
    assert shop.evictions() == 1


def test_isolated_errors_are_counted_but_stop_nothing(shop, front, monkeypatch):
    measurements = []
    begin = RunMeasurements.begin_baseline

    def count_and_begin(self, held):
        measurements.append(held)
        begin(self, held)

    monkeypatch.setattr(RunMeasurements, "begin_baseline", count_and_begin)
    front.is_broken = lambda: len(measurements) == 2  # only the first measurement after the first eviction
    with shop.app() as app:
        verdict = hold_to_the_end(app, inject(app), front)
    assert (verdict.kind, verdict.callers[0].errors.before > 0, shop.evictions()) == ("passed", True, 6)


def test_no_caller_is_evicted_once_another_controller_restores_the_service(shop, front):
    with shop.app() as app:
        run = inject(app)
        shop.change("Service", "web", {"spec": {"selector": {"app": "web"}}})
        verdict = verdict_of(app, run)
        assert events(app, Phase.REVERTED)[0].data["why_code"] == Code.EFFECT_GONE
    assert (verdict.kind, shop.evictions()) == ("inconclusive", 0)


def measure_only_with_a_probe(shop):
    port = shop.get("Service", "front")["spec"]["ports"][0]["port"]
    probes = f"[{{http: 'http://127.0.0.1:{port}/products', timeout: 10s}}]"
    configure(shop, restart_callers="true", steady_state=probes)
    shop.annotate("Deployment", "front", "simian-army/request", None)


@pytest.mark.parametrize("evictions", [1, 4])
def test_failing_probe_blames_the_restart_of_an_unmeasured_caller(shop, front, evictions):
    measure_only_with_a_probe(shop)
    front.is_broken = lambda: shop.evictions() >= evictions
    with shop.app() as app:
        run = inject(app)
        if evictions > 3:  # in the second round
            wait_for_delay(app, run, front)
            app.fault_holder.end(run, "skipping time would make the probe's requests time out")
        verdict = verdict_of(app, run)
        assert (outcome(app).coded_detail.code, outcome(app).only_callers_failed) == (Code.RESTART_HARM, True), verdict
    assert (verdict.kind, shop.evictions(), verdict.callers[0].measured) == ("failed", evictions, False)


def test_probe_that_the_restored_service_cures_blames_the_proxy(shop, front, monkeypatch):
    monkeypatch.setattr(restart_state, "CURED_FOR", 0)
    measure_only_with_a_probe(shop)
    front.is_broken = lambda: shop.evictions() and front.is_redirected()
    with shop.app() as app:
        verdict = verdict_of(app, inject(app))
        assert (verdict.kind, outcome(app).coded_detail.code) == ("inconclusive", Code.PROXY_SUSPECTED)
