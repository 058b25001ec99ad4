"""``service-outage`` takes one workload away, if its label and a journey allow that."""

import json
import math
from datetime import timedelta

import pytest

from simian_army.actions.inject import preview_fault
from simian_army.agent.fault_request import FaultRequest
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.journeys import BASELINE_VISITS
from simian_army.embedded import demo_store
from simian_army.engine import hold
from simian_army.results.explain.outcome_explanations import explain_for_owner, explain_outcome
from tests.stories.outage_store import OUTAGE_LABEL, open_store
from tests.stories.pooled_caller import record_of, wait_for
from tests.stories.shop import (
    DONE,
    FAILED,
    OPT_OUT,
    REFUSED,
    denials,
    disruption_budget,
    events,
    monkey,
    result,
    revert_all,
    run_monkey,
    workload,
)

pytestmark = pytest.mark.slow

EMAIL_IS_DOWN = monkey("down", "service-outage", select="{names: [email]}", hold="1h")
EVICT_PAYMENT = monkey("payment", "pod-evict", select="{labels: app=payment}", traffic="false", callers="false")
EVICT_WEB = monkey("web", "pod-evict", select="{labels: app=web}", traffic="false", callers="false")


@pytest.fixture
def store(shop, monkeypatch):
    monkeypatch.setattr(hold, "CONSENT_EVERY", 0.1)
    with open_store(shop, monkeypatch) as store:
        store.label("payment")
        store.label("email")
        yield store


def denied_by(store, name="store/payment", **settings):
    with open_context(read_config(store.shop.config)) as context:
        checked = preview_fault(context, FaultRequest("service-outage", name, **settings)).checked
    return {decision.guard: decision.reason for decision in checked.decisions if not decision.allowed}


def unclaimed_statefulset(labels):
    statefulset = workload("StatefulSet", "db", {}, replicas=3)
    statefulset["metadata"]["labels"] = labels
    statefulset["spec"]["template"]["spec"]["volumes"] = [{"name": "data", "emptyDir": {}}]
    return statefulset


def outcome(store):
    with store.shop.app() as app:
        return events(app, Phase.JUDGED)[-1]


def cell(store, name):
    rows = json.loads(store.run("coverage", "--journey", "order", "--json").stdout)["workloads"]
    return next(row["outage"]["state"] for row in rows if row["workload"].endswith(name))


def test_the_first_outage_ends_it_and_is_the_answer(store):
    store.change("frontend", {"metadata": {"annotations": {"simian-army/tolerance": "30s"}}})
    done = store.run("inject", "service-outage", "store/payment", "--hold", "1h")

    assert done.returncode == DONE, done.stdout
    assert "The journey order fails without store/payment." in done.stdout
    assert OutcomeData.of(outcome(store)).qualifier == "lost requests"
    assert store.replicas("payment") == 2
    assert cell(store, "payment") == "fails"

    store.configure(journey={"steps": ["GET /basket"]})
    assert "outdated" in store.run("coverage", "--journey", "order").stdout


def test_needed_service_that_is_listed_as_optional_fails_its_caller(store):
    store.configure(journey={"optional": ["store/payment"]})
    done = store.run("inject", "service-outage", "store/payment", "--hold", "1h")

    assert done.returncode == FAILED, done.stdout
    assert "fails without store/payment, which is listed as optional" in done.stdout
    assert OutcomeData.of(outcome(store)).to_analyse == ("store/Deployment/basket",)
    assert "order" not in explain_for_owner(outcome(store), ["store/Deployment/payment"]).headline


@pytest.mark.parametrize("is_listed", [True, False])
def test_the_hold_counts_from_when_the_last_pod_has_gone(store, is_listed):
    store.configure(EMAIL_IS_DOWN, journey={"optional": ["store/email"]} if is_listed else {})
    with store.shop.app() as app:
        fired = run_monkey(app, "down")
        (open_fault,) = app.fault_holder.active.faults.values()
        assert open_fault.held.fault.lifetime > timedelta(hours=1)
        wait_for(app, "the hold to begin", lambda: open_fault.hold_until < math.inf)
        assert store.shop.pods("email") == []

        visits = record_of(app, fired.run.id).streams["journey order"].history
        enough = len(visits) + 3 * BASELINE_VISITS
        wait_for(app, "visits", lambda: len(visits) > enough)
        open_fault.hold_until = 0
        assert result(app, fired.run.id)["outcome"] == "clean"

    explanation = explain_outcome(outcome(store))
    assert explanation.headline == "The journey order works without store/email."
    assert any("may not use" in note for note in explanation.notes) != is_listed
    assert cell(store, "email") == "works"


def test_label_and_journey_lift_the_workloads_minimums(store):
    store.change("payment", {"spec": {"replicas": 1}})
    budget = disruption_budget("payment", 1)
    budget["metadata"]["namespace"] = "store"
    store.shop.create(budget)
    assert denied_by(store) == {}


def test_another_faults_advice_never_adds_its_label(store):
    store.configure(monkey("down", "service-outage"), EVICT_PAYMENT)
    with open_context(read_config(store.shop.config)) as context:
        checked = preview_fault(context, FaultRequest("pod-blackhole", "store/basket")).checked
    (fix,) = (decision.fix for decision in checked.decisions if decision.guard == "opt-in")
    assert fix.kept == ("simian-army/chaos.pod-evict",)


def test_statefulset_without_a_claim_is_denied_whatever_its_labels(store):
    store.shop.create(unclaimed_statefulset({OUTAGE_LABEL: "enabled"}))
    store.configure(journey={"optional": ["shop/db"]})
    assert "without a volume claim" in denied_by(store, "shop/db")["service-outage"]


def test_other_guards_still_apply(store):
    store.configure(safety="quorum: {spare: {labels: app=payment}}", budget="per_day: 0")
    assert denied_by(store).keys() == {"quorum", "budget"}


def test_label_on_the_namespace_does_not_count(store):
    store.label("payment", value=None)
    store.label("store", kind="namespace")
    assert OUTAGE_LABEL in denied_by(store)["opt-in"]


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"journey": {"outages": False}}, "allows outages"),
        ({"journey": {"workload": "shop/web", "required": []}}, "no journey covers"),
        ({"journey": {"optional": ["store/emial"]}}, "unknown name"),
        ({"others": {"refund": {"required": ["store/payment"], "outages": False}}}, "refund requires"),
    ],
)
def test_journeys_must_allow_it(store, settings, reason):
    store.configure(**settings)
    assert reason in denied_by(store)["outage"]


def test_no_label_is_suggested_for_a_required_workload(store):
    printed = store.run("inject", "service-outage", "store/basket").stdout
    assert "order requires store/basket" in printed
    assert "kubectl" not in printed


def test_it_is_denied_if_measuring_is_off(store):
    assert "measuring is off" in denied_by(store, is_measured=False)["outage"]


def test_indirect_caller_that_opted_out_denies_it(store):
    store.label("frontend", OPT_OUT, "true")
    assert "store/Deployment/frontend" in denied_by(store)["callers"]


def test_failing_baseline_denies_it(store, monkeypatch):
    monkeypatch.setattr(demo_store, "NEEDED", ("missing",))
    done = store.run("inject", "service-outage", "store/payment")
    assert done.returncode == REFUSED
    assert "returned 503" in done.stdout
    assert store.shop.get("Deployment", "payment")["metadata"]["generation"] == 1


def test_it_overlaps_no_fault_on_its_journey(store):
    store.label("payment", "simian-army/chaos.pod-evict")
    store.configure(EMAIL_IS_DOWN, EVICT_PAYMENT, EVICT_WEB, budget="cooldown: 0s, max_percent: 50")
    with store.shop.app() as app:
        assert run_monkey(app, "down").taken
        assert "outage" in denials(run_monkey(app, "payment"))
        assert run_monkey(app, "web").taken
        revert_all(app)

        assert run_monkey(app, "payment", 1).taken
        assert "outage" in denials(run_monkey(app, "down", 1))


def test_removing_the_label_ends_it(store):
    store.configure(EMAIL_IS_DOWN)
    with store.shop.app() as app:
        run = run_monkey(app, "down").run.id
        store.label("email", value=None)
        assert result(app, run)["outcome"] == "inconclusive"
    assert store.replicas("email") == 2
