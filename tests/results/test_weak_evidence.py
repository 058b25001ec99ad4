"""A pass claims no more than its requests show: redirects, 429s and bare connections show little."""

import pytest

from simian_army.core.evidence.fault_evidence import Deflected, ProbeEvidence
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.evidence.retests import EarlierFailure, RetestEvidence
from simian_army.results.explain.outcome_explanations import explain_for_owner
from simian_army.results.explain.outcomes import outcome_data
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
