"""A pass claims no more than its requests show: redirects, 429s and bare connections show little."""

from datetime import timedelta

import pytest

from simian_army.core.evidence.fault_evidence import Deflected, ProbeEvidence
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.evidence.retests import EarlierFailure, RetestEvidence
from simian_army.core.model.entities import Target
from simian_army.results.explain.outcome_explanations import explain_for_owner
from simian_army.results.explain.outcomes import outcome_data
from simian_army.results.fleet.coverage import Cell, WorkloadCoverage, cell_of
from simian_army.results.fleet.latest_results import PastResult
from simian_army.testing.fakes import NOW
from tests.results.evidence import WEB, evidence, route
from tests.results.outcomes import judged

ONLY_REDIRECTS = route(deflected=(Deflected(301, 300),), only_redirects=True)
TO_LOGIN = route(deflected=(Deflected(302, 80),))
THROTTLED = route(deflected=(Deflected(429, 24),))
REFUSED = ProbeEvidence("Service shop/web", WEB, only_connects=True, connections=300, used_allowance=True)
CRASH = PassCriteria(target=("effect",), allowance=10)


@pytest.mark.parametrize(
    ("probes", "qualifier"),
    [
        ((ONLY_REDIRECTS,), "unmeasured"),
        ((ONLY_REDIRECTS, route()), ""),
        ((TO_LOGIN,), "partly measured"),
        ((THROTTLED, route()), "partly measured"),
        ((REFUSED,), "unmeasured"),
        ((route(used_allowance=True),), "lost requests"),
    ],
)
def test_qualifier_of_a_pass(probes, qualifier):
    outcome = outcome_data(evidence(probes=probes, criteria=CRASH))
    assert outcome.shown_qualifier == qualifier
    assert outcome.results[WEB].shown_qualifier == qualifier


@pytest.mark.parametrize(("probe", "status"), [(ONLY_REDIRECTS, "301"), (TO_LOGIN, "302"), (THROTTLED, "429")])
def test_result_names_the_status(probe, status):
    assert f"status {status}" in explain_for_owner(judged(evidence(probes=(probe,))), [WEB]).users


@pytest.mark.parametrize(
    ("probe", "state"), [(ONLY_REDIRECTS, "closed"), (TO_LOGIN, "not measured"), (THROTTLED, "not measured")]
)
def test_route_closes_its_own_failure_unless_it_has_a_gap(probe, state):
    failure = EarlierFailure("fault", "run", WEB, routes=(probe.name,))
    outcome = outcome_data(evidence(probes=(probe,), retest=RetestEvidence((failure,), (WEB,))))
    assert [retest.state for retest in outcome.results[WEB].retests] == [state]


WEB_WORKLOAD = Target("kubernetes", "deployment", "uid", "web", "shop", WEB, None, {})


def past_pass(qualifier, *, days_ago=0, dependency=""):
    return PastResult("passed", "run", NOW - timedelta(days=days_ago), "", qualifier=qualifier, dependency=dependency)


def test_later_pass_as_a_caller_does_not_hide_a_cells_qualifier():
    results = [past_pass("unmeasured", days_ago=1), past_pass("", dependency="shop/Deployment/api")]
    assert cell_of("pod-evict", results, WEB_WORKLOAD, NOW).qualifier == "unmeasured"


def test_outdated_pass_keeps_its_qualifier():
    cell = cell_of("pod-evict", [past_pass("unmeasured", days_ago=400)], WEB_WORKLOAD, NOW)
    assert cell.detail.startswith("passed (unmeasured)")


def test_plain_pass_does_not_hide_the_qualifier_of_another_fault():
    cells = {"pod-evict": Cell("passed", qualifier="unmeasured"), "service-latency": Cell("passed")}
    row = WorkloadCoverage(WEB, "shop/web", "shop", "kubernetes", (), opted_in=True, revision=None, cells=cells)
    assert row.qualifier == "unmeasured"
