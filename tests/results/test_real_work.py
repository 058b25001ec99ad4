"""What real requests, workers' progress and unmeasured callers mean for a result."""

import msgspec
import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.fault_evidence import FailedRequests, ProbeEvidence, Qualifier
from simian_army.core.evidence.packets import PacketEvidence
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.evidence.real_work import ErrorTimes
from simian_army.core.evidence.retests import RetestEvidence
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.conversion import convert
from simian_army.core.util.values import replace
from simian_army.faults.pass_criteria import POD_LOSS, latency
from simian_army.monitoring.notifications.channel import Subscription
from simian_army.results.base.result import qualified
from simian_army.results.explain.outcome_explanations import explain_for_owner, explain_outcome
from simian_army.results.explain.outcomes import outcome_data, workload_results
from simian_army.results.fleet.workload_faults import reached_workloads
from simian_army.results.runs.failures import FailureLog
from simian_army.results.runs.run_results import run_result
from simian_army.results.runs.view import RelatedEvents, RunStage, RunView
from simian_army.results.verdict.real_work import with_readiness
from simian_army.results.verdict.rules import decide
from tests.results.evidence import CART, WEB, counted, evidence, route, worker, workload
from tests.results.outcomes import judged, run_of

MAILER = "bank/Deployment/mailer"
STALLED = worker(MAILER, stalled=("mailer-1",))
LOST = "passed (lost requests)"
UNMEASURED = "passed (unmeasured)"
PARTLY = "passed (partly measured)"


def fault(*callers, probes=(), **facts):
    """Return the evidence of a fault on ``web``, which has no test requests unless ``probes`` says so."""
    return evidence(workload(), *(workload(name, "caller") for name in callers), probes=probes, **facts)


def labels(facts):
    """Return the fault's label, followed by each workload's."""
    data = outcome_data(facts)
    own = [qualified(result.result, result.shown_qualifier) for result in data.results.values()]
    return [qualified(decide(facts).result, data.shown_qualifier), *own]


@pytest.mark.parametrize(
    ("counter", "expected"),
    [
        (counted(errors=2), "passed"),
        (counted(counted_by="client"), "passed"),
        (counted(errors=200), "failed"),
        (counted(errors=5), LOST),
        (counted(errors=200, tolerance=15, keeps_allowance=False), LOST),
        (counted(counted_by="server"), UNMEASURED),
        (counted(counted_by="server", errors=200), "failed"),
        (counted(gap="little traffic"), UNMEASURED),
        (counted(gap="prometheus down"), UNMEASURED),
        (counted(is_ambiguous=True), UNMEASURED),
        (counted(is_ambiguous=True, errors=200), "failed"),
    ],
)
def test_real_requests_decide_without_test_requests(counter, expected):
    assert labels(fault(user_requests=(counter,))) == [expected, expected]


@pytest.mark.parametrize("limit", [{"counted_by": "server"}, {"misses_outages": True}])
@pytest.mark.parametrize("gap", ["", "missing scrape", "vanished traffic", "no ready pod", "prometheus down"])
def test_source_that_can_only_fail_neither_earns_nor_weakens_a_pass(limit, gap):
    weak = counted(source="weak", gap=gap, **limit)
    assert labels(fault(user_requests=(weak,)))[0] == UNMEASURED
    assert labels(fault(user_requests=(weak,), probes=(route(),)))[0] == "passed"

    facts = fault(user_requests=(weak, counted(source="haproxy")))
    assert labels(facts)[0] == "passed"
    assert "prove nothing" not in explain_outcome(judged(facts)).users


def test_any_source_fails_a_run():
    envoy = counted(source="envoy-gateway", misses_outages=True, errors=200)
    facts = fault(user_requests=(counted(source="haproxy"), envoy))
    assert labels(facts)[0] == "failed"
    assert "envoy-gateway" in explain_outcome(judged(facts)).users


def test_request_that_two_sources_count_is_reported_once():
    facts = fault(user_requests=(counted(source="istio"), counted(source="istio-waypoint")))
    assert "None of 1,200 real requests" in explain_outcome(judged(facts)).users


def test_ambiguous_statuses_outweigh_another_service():
    grpc = replace(counted(is_ambiguous=True), service="web-grpc")
    facts = fault(user_requests=(counted(), grpc))
    assert labels(facts) == [UNMEASURED, UNMEASURED]
    assert "gRPC" in explain_outcome(judged(facts)).users


def test_requests_earn_a_plain_pass_despite_ambiguous_statuses():
    assert labels(fault(probes=(route(),), user_requests=(counted(is_ambiguous=True),))) == ["passed", "passed"]


def test_crash_allowance_covers_real_errors():
    assert labels(fault(user_requests=(counted(errors=200),), criteria=replace(POD_LOSS, allowance=10)))[0] == LOST


@pytest.mark.parametrize(("errors", "expected"), [(450, LOST), (900, "failed")])
def test_blackholed_pod_may_cost_a_caller_half_of_its_requests(errors, expected):
    criteria = PassCriteria(("effect",), callers=("dropped packets",), allowance=10, stays_in_service=True)
    facts = {"criteria": criteria, "hold": 45, "packets": PacketEvidence(7, callers=(CART,))}
    fault_label, _, caller = labels(fault(CART, user_requests=(counted(CART, errors=errors),), **facts))
    assert fault_label == caller == expected


def test_quiet_service_does_not_make_up_for_vanished_traffic():
    vanished = replace(counted(gap="vanished traffic"), service="shop/checkout")
    assert labels(fault(user_requests=(counted(), vanished)))[0] == UNMEASURED


@pytest.mark.parametrize("gap", ["vanished traffic", "no ready pod"])
@pytest.mark.parametrize(("doubtful", "other"), [(WEB, CART), (CART, WEB)])
def test_only_test_requests_partly_make_up_for_an_uncounted_outage(gap, doubtful, other):
    facts = {"user_requests": (counted(doubtful, gap=gap), counted(other)), "progress": (worker(doubtful),)}
    assert labels(fault(CART, **facts))[0] == UNMEASURED
    assert labels(fault(CART, probes=(route(doubtful),), **facts))[0] == PARTLY


@pytest.mark.parametrize(
    ("counter", "gap"),
    [
        (counted(), "no ready pod"),
        (counted(CART), ""),
        (counted(errors=200), ""),  # this proxy did count the outage, so a retest can rely on it
        (counted(gap="no series"), "no series"),
        (counted(gap="missing scrape"), "no ready pod"),  # the proxy may have deleted the Service's series
    ],
)
def test_quiet_counters_prove_nothing_without_a_ready_pod(counter, gap):
    assert with_readiness(counter, {WEB}).gap == gap


def test_real_errors_fail_only_their_workload():
    facts = fault(CART, user_requests=(counted(), counted(CART, errors=200)))
    assert labels(facts) == ["failed", "inconclusive", "failed"]
    assert decide(facts).blocked == {CART}


def test_real_errors_point_to_the_logs():
    explanation = explain_outcome(judged(fault(user_requests=(counted(errors=200),))))
    assert "logs deployment/web" in explanation.next[0].command


def test_measured_requests_come_before_counters_that_prove_nothing():
    facts = fault(probes=(route(WEB),), user_requests=(counted(gap="vanished traffic"),))
    users = explain_outcome(judged(facts)).users
    assert users.index("test requests") < users.index("real requests")


def test_counters_never_show_that_a_delay_was_felt():
    facts = fault(CART, user_requests=(counted(CART),), progress=(worker(CART),), criteria=latency(300, 1.0, ""))
    assert labels(facts) == [UNMEASURED, "not tested", "not tested"]


def test_refused_connections_yield_to_a_callers_real_requests():
    refused = ProbeEvidence("Service shop/web", WEB, "broken", only_connects=True)
    assert labels(fault(CART, probes=(refused,), user_requests=(counted(CART),)))[0] == "passed"


def test_failure_gives_the_counts_once():
    explanation = run_result(run_of(judged(fault(probes=(route(),), user_requests=(counted(errors=200),))))).explanation
    assert explanation.headline == "Requests to shop/web failed after it lost a pod."
    assert "200 of 1,200 real requests to shop/web failed (usually 0 to 3)" in explanation.users
    assert "None of 300 test requests" in explanation.users
    assert str(explanation).count("1,200") == 1


@pytest.mark.parametrize(("outage", "is_over"), [("", True), ("not seen to end", False)])
def test_errors_that_were_not_seen_to_end_are_not_reported_as_over(outage, is_over):
    times = ErrorTimes(first=1015, last=1045, injected=1000, recovered=1010)
    facts = fault(user_requests=(counted(errors=200, outage=outage, error_times=times),))
    explanation = run_result(run_of(judged(facts, *outcome_data(facts).causes))).explanation
    assert ("not seen to end" not in explanation.users) is is_over
    assert ("and last" in explanation.cause) is is_over


@pytest.mark.parametrize(
    ("gap", "probes", "is_shown"),
    [("little traffic", (), True), ("little traffic", (route(),), False), ("vanished traffic", (route(),), True)],
)
def test_gap_is_named_if_it_matters(gap, probes, is_shown):
    users = explain_outcome(judged(fault(probes=probes, user_requests=(counted(gap=gap),)))).users
    assert ("traffic" in users) is is_shown


def test_internal_service_is_named_only_if_nothing_was_counted():
    internal = counted(gap="no series")
    with_caller = explain_outcome(judged(fault(CART, user_requests=(internal, counted(CART))))).users
    assert with_caller == "None of 1,200 real requests to shop/cart failed."
    assert "shop/web" in explain_outcome(judged(fault(user_requests=(internal,)))).users


def test_missing_scrape_is_named_even_if_test_requests_passed():
    facts = fault(probes=(route(),), user_requests=(counted(gap="missing scrape"),))
    assert "scrape" in explain_outcome(judged(facts)).users


@pytest.mark.parametrize(
    ("counters", "expected"),
    [
        ({"user_requests": (counted(gap="missing scrape"),)}, PARTLY),
        ({"user_requests": (counted(gap="prometheus down"),)}, PARTLY),
        ({"user_requests": (counted(gap="vanished traffic"),)}, PARTLY),
        ({"user_requests": (counted(), counted(CART, gap="missing scrape"))}, PARTLY),
        ({"progress": (worker(gap="missing scrape"),)}, PARTLY),
        ({"has_unread_counters": True}, PARTLY),
        ({"user_requests": (counted(gap="no series"),)}, "passed"),
        ({"user_requests": (counted(gap="little traffic"),)}, "passed"),
    ],
)
def test_test_requests_do_not_fill_a_gap_in_the_usual_counters(counters, expected):
    assert labels(fault(CART, probes=(route(), route(CART)), **counters))[:2] == [expected, expected]


def test_owner_learns_of_a_callers_gap_without_its_name():
    outcome = judged(fault(MAILER, probes=(route(),), user_requests=(counted(MAILER, gap="missing scrape"),)))
    assert "bank/mailer have a gap" in str(explain_outcome(outcome).notes)
    assert "a caller have a gap" in str(explain_for_owner(outcome, [WEB]).notes)


def test_cause_from_a_later_version_is_unknown():
    stored = OutcomeData.from_json({"causes": [{"workload": WEB, "code": "new-code", "text": "It broke."}]})
    assert [(cause.code, cause.text) for cause in stored.causes] == [("unknown", "It broke.")]


@pytest.mark.parametrize(
    ("progress", "expected"),
    [
        (worker(MAILER), ["passed", "passed", "passed"]),
        (STALLED, ["failed", "inconclusive", "failed"]),
        (worker(MAILER, gap="idle", busy=0), [UNMEASURED, UNMEASURED, "not tested"]),
        (worker(MAILER, gap="no series", busy=0), [UNMEASURED, UNMEASURED, "not tested"]),
    ],
)
def test_worker_is_judged_by_its_progress(progress, expected):
    assert labels(fault(MAILER, progress=(progress,))) == expected


def test_stall_names_the_pod_and_allows_for_an_empty_queue():
    facts = fault(MAILER, progress=(STALLED,))
    explanation = explain_for_owner(judged(facts, *outcome_data(facts).causes), [MAILER])
    assert explanation.headline == "bank/mailer stopped making progress after a dependency lost a pod."
    assert explanation.cause_code == "stalled-worker"
    assert all(text in explanation.cause for text in ("jobs_done_total", "mailer-1", "run empty"))
    assert explanation.next[0].command.endswith("logs mailer-1 --namespace bank --all-containers")


def test_owner_learns_nothing_of_other_counters():
    others = counted(MAILER, errors=200, tolerance=1), replace(counted(MAILER, gap="vanished traffic"), service="b")
    outcome = judged(fault(MAILER, user_requests=(counted(), *others), progress=(worker(MAILER),)))
    explanation = explain_for_owner(outcome, [WEB])
    assert "real requests to shop/web" in explanation.users
    assert "mailer" not in repr(explanation)


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        ({"probes": (route(CART),)}, PARTLY),
        ({"user_requests": (counted(CART),)}, PARTLY),
        ({"probes": (route(CART),), "progress": (worker(MAILER),)}, "passed"),
        ({"probes": (route(CART), route())}, "passed"),
        ({"probes": (route(CART), route(""))}, "passed"),
        ({"probes": (route(CART, used_allowance=True),)}, LOST),
        ({}, UNMEASURED),
    ],
)
def test_pass_on_some_callers_is_partly_measured(facts, expected):
    assert labels(fault(CART, MAILER, **facts))[:2] == [expected, expected]


def test_run_without_any_measurement_says_so_once():
    run = run_of(judged(fault(user_requests=(counted(gap="little traffic"),))))
    run.unmeasured.append(Reason(Code.BASELINE_FAILED, "the baseline failed"))
    users = run_result(run).explanation.users
    assert users.lower().count("not measured") == 1
    assert "the baseline failed" in users


def test_only_operators_learn_which_caller_was_not_measured():
    outcome = judged(fault(CART, MAILER, probes=(route(CART),)))
    for run in (run_of(outcome), run_of(outcome, outcome)):
        assert run_result(run).label == PARTLY
        assert "bank/mailer was not measured" in run_result(run).reason
    assert PARTLY in Subscription(None, frozenset(Phase), ()).notice_for(outcome, "test").title

    for_owner = explain_for_owner(outcome, [WEB])
    assert "not measured" in for_owner.notes[-1]
    assert "mailer" not in repr(for_owner)


def test_released_versions_can_read_a_partly_measured_pass():
    stored = outcome_data(fault(CART, MAILER, probes=(route(CART),))).data
    released_result = msgspec.defstruct("WorkloadResult", [("result", str), ("qualifier", Qualifier, "")])
    assert "qualifier" not in stored
    assert convert(stored["results"][WEB], released_result).result == "passed"


def test_lost_requests_come_with_their_duration_and_the_values_that_applied():
    errors = (FailedRequests("refused", 41, 100.0, 140.0),)
    lossy = route(failures=errors, failing_seconds=4, used_allowance=True, timeout=10, tolerance=15)
    explanation = explain_outcome(judged(fault(probes=(lossy,))))
    assert explanation.users == "41 of 300 requests to shop/web failed, over 4 s."
    assert "timeout of 10 s and tolerance of 15 s" in explanation.notes[0]


OUTAGE = {"user_requests": (counted(MAILER, errors=200),)}
SERVER_ERRORS = {"user_requests": (counted(MAILER, "server", errors=200),)}
FEW_ERRORS = {"user_requests": (counted(MAILER, errors=15, fewest_to_fail=20),)}
HAPROXY_ERRORS = {"user_requests": (counted(MAILER, errors=200, source="haproxy"),)}
USUAL_CLUMP = {
    "user_requests": (counted(MAILER, errors=11, expected_errors=6, usual_errors=(0, 60), clumped_errors=11),)
}
STALL = {"progress": (STALLED,)}


@pytest.mark.parametrize(
    ("failure", "retest", "state"),
    [
        (OUTAGE, {"user_requests": (counted(MAILER),)}, "closed"),
        (OUTAGE, {"user_requests": (counted(MAILER, errors=200, tolerance=15, keeps_allowance=False),)}, "closed"),
        (OUTAGE, {"user_requests": (counted(MAILER, gap="little traffic"),)}, "not measured"),
        (OUTAGE, {"user_requests": (counted(MAILER, is_ambiguous=True),)}, "closed"),
        (OUTAGE, {"user_requests": (counted(MAILER, "server"),)}, "not measured"),
        (OUTAGE, {"probes": (route(MAILER),)}, "not measured"),
        ({"user_requests": (counted(MAILER, errors=200, fewest_to_fail=20),)}, FEW_ERRORS, "not passed"),
        ({"user_requests": (counted(MAILER, errors=200, fewest_to_fail=20),)}, USUAL_CLUMP, "not passed"),
        pytest.param(OUTAGE, FEW_ERRORS, "closed", id="failure from an earlier release"),
        (SERVER_ERRORS, {"user_requests": (counted(MAILER, "server"),)}, "closed"),
        (HAPROXY_ERRORS, {"user_requests": (counted(MAILER, source="haproxy"),)}, "closed"),
        (HAPROXY_ERRORS, {"user_requests": (counted(MAILER, source="traefik"),)}, "not measured"),
        (OUTAGE, {"user_requests": (counted(MAILER, source="traefik"),)}, "closed"),
        (OUTAGE, {"user_requests": (counted(MAILER, "client", source="istio"),)}, "not measured"),
        (STALL, {"progress": (worker(MAILER),)}, "closed"),
        (STALL, {"progress": (worker(MAILER, gap="idle"),), "probes": (route(MAILER),)}, "not measured"),
        (STALL, {"progress": (worker(MAILER, metric="heartbeats_total"),)}, "not measured"),
    ],
)
def test_retest_must_read_the_counter_that_failed(failure, retest, state):
    failed = judged(fault(MAILER, **failure))
    log = FailureLog(())
    log.add(failed, workload_results(failed))
    required = tuple(log.requirements(None, each) for each in log)

    retested = judged(fault(MAILER, retest=RetestEvidence(required), **retest))

    assert [each.state for each in OutcomeData.of(retested).results[MAILER].retests] == [state]


@pytest.mark.parametrize(
    ("facts", "name", "expected"),
    [({"probes": (route(CART),)}, "web", ("recovered", "", "partly measured")), (STALL, "mailer", ("stalled", "", ""))],
)
def test_summary_has_only_codes(facts, name, expected):
    found = fault(CART, MAILER, **facts)
    outcome = judged(found, *outcome_data(found).causes)
    intent = replace(outcome, phase=Phase.INTENDED, data=IntentData(reached=[MAILER]).data)
    run = run_of(outcome)
    run = replace(run, faults={outcome.target: replace(run.faults["a"], target=outcome.target)})

    view = RunView([intent], RelatedEvents(), intent.at, is_led=False, record=run, stage=RunStage.FINISHED, wait=None)

    entries = {each.workload.rpartition("/")[2]: each.fault for each in reached_workloads(view)}

    assert (entries[name].code, entries[name].qualifier, entries[name].shown_qualifier) == expected
