"""An indirect route's result names its chain, but an owner learns no name from another namespace."""

import pytest

from simian_army.core.events.event import NO_RUN, EventFactory, Phase
from simian_army.core.evidence.fault_evidence import SharedFailure
from simian_army.core.evidence.restart_problems import LastChange, RestartProblem, Symptom
from simian_army.core.model.call_paths import CallPath
from simian_army.core.model.entities import Target
from simian_army.core.util.values import replace
from simian_army.results.explain.outcome_explanations import explain_for_owner, explain_outcome
from simian_army.results.explain.outcomes import outcome_data
from simian_army.results.verdict.rules import decide
from simian_army.testing.fakes import FakeClock
from tests.results.evidence import CART, WEB, evidence, route, workload

PORTAL = "bank/Deployment/portal"
STAND_IN = CallPath((PORTAL, CART), via=(CART,), stands_in_for=CART)
WORKLOADS = workload(), workload(CART, "caller"), workload(PORTAL, "caller")


def failed_outcome():
    broken = route(CART, state="broken", path=STAND_IN, is_still_failing=True)
    broken = replace(broken, name="caller bank/portal /", detail="caller bank/portal / returned 500")
    target = Target("kubernetes", "pod", "uid", "web-1", "shop", WEB, None, {})
    data = outcome_data(evidence(*WORKLOADS, probes=(broken,)))
    return EventFactory(FakeClock(), "test").create(Phase.JUDGED, NO_RUN, target, data)


def test_operator_sees_the_whole_chain():
    assert "bank/portal → shop/cart → shop/web" in explain_outcome(failed_outcome()).notes[0]


@pytest.mark.parametrize(("owned", "foreign"), [(CART, "portal"), (PORTAL, "shop")])
def test_owner_learns_nothing_about_another_namespace(owned, foreign):
    explanation = explain_for_owner(failed_outcome(), [owned])

    assert "→" in explanation.notes[-1]
    assert foreign not in repr(explanation)


@pytest.mark.parametrize(("known_uses", "qualifier"), [((), "partly measured"), ((WEB,), "")])
def test_route_covers_the_callers_on_its_paths_only_if_it_uses_the_target(known_uses, qualifier):
    direct = route(PORTAL, path=CallPath((PORTAL,), via=(CART,)), known_uses=known_uses)

    verdict = decide(evidence(*WORKLOADS, probes=(direct,)))

    assert verdict.workloads[WEB].shown_qualifier == qualifier
    assert verdict.unmeasured_callers == ((CART,) if qualifier else ())


@pytest.mark.parametrize(("shared", "result"), [((), "failed"), ((SharedFailure(PORTAL, "another"),), "inconclusive")])
def test_stand_in_that_fails_after_a_restart_is_not_blamed_on_one_of_two_runs(shared, result):
    problem = RestartProblem(CART, Symptom.FAILING, LastChange.FIRST_RESTART, "9 of 10 requests failed")
    probes = (route(CART, path=STAND_IN),)

    verdict = decide(evidence(*WORKLOADS, probes=probes, restart_problems=(problem,), shared_failures=shared))

    assert verdict.workloads[CART].result == result
