"""A failure stays open until a later run has repeated what failed."""

import threading
from datetime import timedelta

import pytest

from simian_army.agent.retest import plan_retest
from simian_army.app.queries.coverage import read_coverage
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.fault_events import intent_data
from simian_army.core.model.entities import Fault, Target
from simian_army.engine.conformity.history import read_faults
from simian_army.report.periods import NOT_YET, read_period
from tests.stories.pooled_caller import verdict_of
from tests.stories.results.felt.api_and_db import API, CONFIG, DB, cells, configure, end, inject
from tests.stories.shop import NOON
from tools.command import run_simian

pytestmark = pytest.mark.slow


def retests(app):
    """Return what the period's report shows as the retest of each failure."""
    now = app.context.clock.now()
    workloads = read_period(app.context.ledger, now - timedelta(days=1), now, "shop").workloads
    return [problem.retest for workload in workloads if workload.name == API for problem in workload.problems]


@pytest.mark.parametrize("has_roles", [False, True])
def test_only_the_primary_closes_its_failure(shop, api, has_roles):
    configure(shop, CONFIG, "settings")

    def evict(name, role, hour):
        if has_roles:
            shop.label("Pod", name, "spilo-role", role)
        run = inject(app, "evict", hour, only=shop.get("Pod", name)["metadata"]["uid"])
        word = verdict_of(app, run).kind
        app.context.ledger.append(app.context.event_factory.create(Phase.ANALYSED, Run(run, "evict", NOON, "")))
        return word, [row.id for row in read_coverage(app).failed]

    with shop.app() as app:
        api.respond = lambda: 500 if shop.evictions() else 200
        assert evict("db-0", "primary", 0) == ("failed", [API])
        api.respond = lambda: 200
        assert evict("db-0" if has_roles else "db-1", "replica", 1) == ("passed", [API])
        assert retests(app) == [NOT_YET]
        history = read_faults(app.context.ledger, app.context.clock.now(), embedded=False)
        assert [fault.broke_caller for fault in history[DB]] == [False, True]
        assert evict("db-1" if has_roles else "db-0", "primary", 2) == ("passed", [])
        assert NOT_YET not in retests(app)


def analyse(app, run):
    app.context.ledger.append(app.context.event_factory.create(Phase.ANALYSED, Run(run, "held", NOON, "")))


def open_failures(app):
    """Return the failures of ``api`` that coverage shows, and check that conformity agrees."""
    (row,) = (row for row in read_coverage(app).workloads if row.id == API)
    history = read_faults(app.context.ledger, app.context.clock.now(), embedded=False)[API]
    in_conformity = [fault.run for fault in history if fault.outcome == "bad" and not fault.is_closed]
    assert [weakness.run for weakness in row.weaknesses] == in_conformity
    return row.weaknesses


def retest_states(verdict):
    return [retest.state for retest in dict(verdict.workloads)[API].retests]


def test_outage_stays_open_until_its_route_is_measured_or_written_off(shop, api):
    configure(shop, "pod-evict", "api-*", traffic="true")
    api.respond = lambda: 500 if shop.evictions() else 200
    with shop.app() as app:
        failed = inject(app)
        assert verdict_of(app, failed).kind == "failed"
        analyse(app, failed)

    configure(shop, "pod-evict", "api-*")
    with shop.app() as app:
        verdict = verdict_of(app, inject(app, hour=1))
        assert verdict.kind == "passed"
        assert retest_states(verdict) == ["not measured"]
        (failure,) = open_failures(app)
        assert "Service shop/api failed then, and was not measured" in failure.evidence
        assert retests(app) == [NOT_YET]

    assert f"analyse {failed} --write-off 'Service shop/api'" in " ".join(verdict.explanation.notes)
    exit_codes = [
        run_simian("analyse", failed, "--write-off", route, cwd=shop.folder).returncode
        for route in ("Service shop/web", "Service shop/api", "Service shop/api")
    ]
    assert exit_codes == [2, 0, 2]
    assert "**Failed.**" in run_simian("report", failed, cwd=shop.folder).stdout
    with shop.app() as app:
        assert open_failures(app) == ()


def test_retest_measures_what_the_failed_run_measured(shop, api):
    configure(shop, "pod-evict", "api-*", traffic="true")
    api.respond = lambda: 500 if shop.evictions() else 200
    with shop.app() as app:
        failed = inject(app)
        assert verdict_of(app, failed).kind == "failed"
        analyse(app, failed)

    configure(shop, "pod-evict", "api-*")
    api.respond = lambda: 200
    with shop.app() as app:
        retest = plan_retest(app.engine.context, app.monkeys, failed).monkey
        verdict = verdict_of(app, app.engine.fire(retest, shop.clock.now()).run.id)
        assert retest_states(verdict) == ["closed"]
        assert open_failures(app) == ()


def test_fix_for_a_hog_closes_its_failure_without_slowing_down(shop, api):
    def hog(millicores, hour):
        configure(shop, f"cpu-hog, params: {{millicores: {millicores}}}", "api-*", traffic="true")
        with shop.app() as app:
            run = inject(app, hour=hour)
            if hour == 0:
                api.respond = lambda: 500
            verdict = end(shop, app, run) if hour else verdict_of(app, run)
            analyse(app, run)
            return verdict, len(open_failures(app)), cells(app, "cpu-hog")

    def respond():
        threading.Event().wait(0.2)  # so slow that the machine's load cannot double it
        return 200

    assert hog(500, hour=0)[1] == 1
    api.respond = respond
    verdict, failures, _ = hog(400, hour=1)
    assert retest_states(verdict) == ["other experiment"]
    assert failures == 1
    verdict, failures, tested = hog(600, hour=2)
    assert verdict.label == "passed"
    assert retest_states(verdict) == ["closed"]
    assert failures == 0
    assert tested[API] == "passed"


def fail_in_an_earlier_release(app, fault, targets):
    """Record a run in which ``api`` did not recover, as the first releases stored it."""
    create = app.context.event_factory.create
    run = Run("earlier", "held", NOON, "")
    for target in targets:
        app.context.ledger.append(
            create(Phase.INTENDED, run, target, intent_data(Fault(fault, target), NOON)),
            create(Phase.CLOSED, run, target, kind=fault),
            create(Phase.JUDGED, run, target, outcome="bad", kind=fault, group=API),
        )
    analyse(app, run.id)


@pytest.mark.parametrize(("pods", "state", "failures"), [(1, "closed", 0), (2, "other experiment", 1)])
def test_retest_of_an_earlier_release_needs_as_many_pods(shop, pods, state, failures):
    configure(shop, "pod-evict", "api-*")
    targets = [Target("kubernetes", "pod", f"uid-{n}", f"api-{n}", "shop", API, None, {}) for n in range(pods)]
    with shop.app() as app:
        fail_in_an_earlier_release(app, "pod-evict", targets)
        verdict = verdict_of(app, inject(app))
        assert retest_states(verdict) == [state]
        assert len(open_failures(app)) == failures
