"""An outcome's explanation: what happened, why, what users saw and what to do next."""

import pytest

from simian_army.core.events.event import BY_INJECT, Phase
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.fault_evidence import FailedRequests
from simian_army.core.evidence.retests import EarlierFailure, RetestEvidence
from simian_army.core.model.entities import Target
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.values import replace
from simian_army.faults.pass_criteria import NODE_LOSS
from simian_army.monitoring.notifications.channel import Subscription
from simian_army.results.base.phrases import duration_text, short_names
from simian_army.results.base.result import result
from simian_army.results.explain.cause_advice import advice_for
from simian_army.results.explain.outcome_explanations import explain_for_owner, explain_outcome
from simian_army.results.runs.run_results import run_result
from simian_army.terminal.result import print_result
from tests.results.evidence import CART, EXAMPLES, WEB, evidence, route, workload
from tests.results.outcomes import POD, judged, run_of

NODE = Target("kubernetes", "node", "uid", "worker-1", "", "", None, {})
LEDGER = "bank/Deployment/ledger"
NO_IMAGE = FailureCause(WEB, CauseCode.MISSING_IMAGE, "Its replacement cannot pull its image.", pod="shop/web-2")
ERRORS = (FailedRequests("error status", 31, 100.0, 112.3, 503),)


def late():
    return judged(evidence(workload(recovery="late"), probes=(route(requests=3000),)), NO_IMAGE, recovered=None)


def test_failure_has_its_cause_and_advice():
    explanation = explain_outcome(late())
    assert explanation.headline == "shop/web did not recover within 5 min of losing a pod."
    assert explanation.cause == "Its replacement could not pull its image."
    assert explanation.cause_code == "missing-image"
    assert explanation.users == "None of 3,000 requests to shop/web failed."
    *fixes, analyse = explanation.next
    assert (fixes, analyse.command) == (advice_for(NO_IMAGE), "simian analyse r1 --cause 'missing image'")


@pytest.mark.parametrize(
    ("of_monkey", "expected"),
    [(route(requests=450), "None of 500 requests"), (route(requests=450, failures=ERRORS), "31 of 450 requests")],
)
def test_probe_that_a_game_day_shares_with_its_monkey_counts_once(of_monkey, expected):
    outcome = judged(evidence(probes=(of_monkey, route(requests=500))))
    assert explain_outcome(outcome).users.startswith(expected)
    assert run_result(run_of(outcome)).explanation.users.startswith(expected)


def test_unknown_cause_says_what_was_observed():
    seen = Reason(Code.NOT_RECOVERED, "late", f"2 of 3 pods of {WEB} are ready")
    explanation = explain_outcome(judged(evidence(workload(recovery="late"), recovery_detail=seen)))
    assert explanation.cause_code == "unknown"
    assert next(explanation.rows()) == ("observed", "At the last check, 2 of 3 pods of shop/web were ready.")


def test_unrecognised_cause_leads_with_its_observation():
    seen = "Kubernetes failed to create a pod: no PriorityClass with name priority was found."
    stored = FailureCause(WEB, CauseCode.UNKNOWN, f"The cause is unknown. {seen}", pod="shop/web-1")
    explanation = explain_outcome(judged(evidence(workload(recovery="late")), stored))
    assert next(explanation.rows()) == ("observed", seen)


def test_failed_caller_gets_the_headline_and_the_advice():
    probes = (route(), route(CART, state="broken", failures=ERRORS))
    explanation = explain_outcome(judged(evidence(workload(), workload(CART, "caller"), probes=probes)))
    assert explanation.headline == "Requests to shop/cart failed after shop/web lost a pod."
    assert explanation.users.startswith("31 of 300 requests to shop/cart failed, over 12 s.")
    commands = " ".join(step.command for step in explanation.next)
    assert "cart" in commands
    assert "web" not in commands


def test_caller_does_not_repeat_its_dependencys_cause():
    probes = (route(state="broken", failures=ERRORS), route(CART, state="broken", failures=ERRORS))
    found = evidence(workload(), workload(CART, "caller"), probes=probes)
    own = FailureCause(WEB, CauseCode.FAILOVER, "Requests waited for a failover.")
    callers = FailureCause(CART, own.code, "Requests waited for a failover of web.", is_caller=True, dependency=WEB)
    outcome = judged(found, own, callers)
    assert explain_outcome(outcome).cause == own.text
    assert explain_for_owner(outcome, [CART]).cause == callers.text


def test_pass_says_what_was_proved():
    found = evidence(workload(), workload(CART, "caller"), probes=(route(), route(CART, requests=306)))
    assert str(explain_outcome(judged(found))) == (
        "shop/web lost a pod, and recovered in 2.3 s. None of 606 requests to shop/web and its caller shop/cart failed."
    )


def test_fault_of_a_plugin_is_named():
    assert "cut-cable" in explain_outcome(judged(evidence(), fault="cut-cable")).headline


@pytest.mark.parametrize("rule", EXAMPLES)
@pytest.mark.registry
def test_every_rule_is_explained(rule):
    found, label = EXAMPLES[rule]
    outcome = judged(found)
    explanation = explain_outcome(outcome)
    assert "shop/web" in explanation.headline
    assert len(explanation.headline) <= 72
    assert explanation.users
    assert bool(explanation.cause) is (label not in ("passed", "passed (unmeasured)", "passed (not felt)"))

    of_run = run_result(run_of(outcome)).explanation
    assert replace(of_run, details=()) == replace(explanation, details=())


def test_worst_of_several_faults_leads():
    found = run_result(run_of(judged(evidence()), late()))
    assert (found.kind, found.explanation.headline) == ("failed", explain_outcome(late()).headline)
    assert found.explanation.next == explain_outcome(late()).next


def test_analysed_run_does_not_ask_for_an_analysis():
    run = run_of(late())
    run.add(replace(late(), phase=Phase.ANALYSED))
    assert list(run_result(run).explanation.next) == advice_for(NO_IMAGE)


def test_preemption_is_not_hidden_in_the_details():
    found = evidence(workload(recovery="late"), preemption="shop/web-2 preempted shop/report-1")
    assert "preempted shop/report-1" in str(explain_outcome(judged(found)))


def drain_of_two_tenants(web):
    workloads = (
        workload(str(NODE), recovery="not checked"),
        workload(WEB, "affected", pod_signs=("pod removed",), **web),
        workload(LEDGER, "affected", pod_signs=("pod removed",), recovery="late"),
    )
    probes = (
        route(),
        route(LEDGER, requests=777, state="broken", failures=ERRORS, detail="ledger returned 503"),
        replace(
            route("", requests=888, state="broken", detail="https://ops.example failed"), name="https://ops.example"
        ),
    )
    detail = Reason(Code.NOT_RECOVERED, "bank/ledger-1 is not ready", "bank/ledger-1 is not ready")
    found = evidence(*workloads, probes=probes, criteria=NODE_LOSS, recovery_detail=detail, preemption="bank/ledger-2")
    cause = FailureCause(LEDGER, CauseCode.QUOTA, "The vault quota is used up.", pod="bank/ledger-1")
    return judged(found, cause, fault="node-drain", target=NODE, recovered=None)


@pytest.mark.parametrize("web", [{}, {"recovery": "late"}, {"crashed": True}])
def test_owner_learns_nothing_about_another_tenant(web):
    outcome = drain_of_two_tenants(web)
    secrets = ("bank", "ledger", "777", "888", "31 of", "quota", "ops.example")
    own = str(explain_for_owner(outcome, [WEB]).as_json())
    assert "300 requests to shop/web" in own
    assert [secret for secret in secrets if secret in own] == []
    assert "quota" in explain_for_owner(outcome, [LEDGER]).cause
    assert "bank/ledger" in str(explain_outcome(outcome))


@pytest.mark.parametrize(
    ("owner", "title", "severity"),
    [("shop", "JUDGED: passed: ", "info"), ("bank", "JUDGED: failed: ", "error")],
)
def test_owner_is_notified_of_its_own_result(owner, title, severity):
    found = evidence(
        workload(str(NODE), recovery="not checked"),
        workload(WEB, "affected", pod_signs=("pod removed",)),
        workload(LEDGER, "affected", pod_signs=("pod removed",), recovery="late"),
        criteria=NODE_LOSS,
        recovery_detail=Reason(Code.NOT_RECOVERED, "late"),
    )
    outcome = judged(found, fault="node-drain", target=NODE, recovered=None)
    owners = {"owners": ["shop", "bank"], "workload_owners": {WEB: ["shop"], LEDGER: ["bank"]}}
    outcome = replace(outcome, data={**outcome.data, "target": {**outcome.data["target"], **owners}})

    notice = Subscription(None, frozenset(Phase), (owner,)).notice_for(outcome, "test")

    assert title in notice.title
    assert notice.severity == severity


def test_owner_of_a_caller_does_not_learn_the_target():
    found = evidence(workload(), workload(LEDGER, "caller"), probes=(route(), route(LEDGER, state="broken")))
    explanation = explain_for_owner(judged(found), [LEDGER])
    assert explanation.headline == "Requests to bank/ledger failed after a dependency lost a pod."
    assert "shop" not in str(explanation.as_json())


def test_own_service_is_not_called_a_dependency():
    service = replace(POD, kind="service", name="web", group="shop/Service/web")
    found = evidence(workload(service.group), workload(WEB, "affected", crashed=True))
    explanation = explain_for_owner(judged(found, fault="service-latency", target=service), [WEB])
    assert explanation.headline == "shop/web crashed after the Service of shop/web was slowed down."


def test_json_keeps_the_reason_and_gains_the_explanation():
    verdict = run_result(run_of(late())).with_later("shop/web recovered at noon.").as_json()
    explanation = verdict["explanation"]
    assert verdict["reason"] == " ".join(explanation[field] for field in ("headline", "cause", "users"))
    assert verdict["later"] == list(explanation["notes"])


@pytest.mark.parametrize("verbose", [False, True])
def test_terminal_prints_details_only_if_verbose(capsys, monkeypatch, verbose):
    monkeypatch.setenv("COLUMNS", "80")
    explanation = replace(explain_outcome(late()), details=("A detail.",), notes=("A note.",))
    print_result(result("failed", explanation), verbose=verbose)
    lines = capsys.readouterr().out.splitlines()
    labels = [line.split()[0] for line in lines if not line.startswith(" ")]
    assert labels == ["FAILED", "cause", "users", "note", *["details"] * verbose, "next"]
    assert max(map(len, lines)) <= 80


@pytest.mark.parametrize(("seconds", "text"), [(2.34, "2.3 s"), (3.0, "3 s"), (46.7, "47 s"), (300, "5 min")])
def test_durations_are_rounded(seconds, text):
    assert duration_text(seconds) == text


@pytest.mark.parametrize(
    ("text", "short"),
    [
        ("pods of shop/StatefulSet/db are ready", "pods of shop/db are ready"),
        ("123456789012/eu-west-1/AutoScalingGroup/web", "web"),
        ("GET /api/Orders/new", "GET /api/Orders/new"),
    ],
)
def test_workloads_have_short_names(text, short):
    assert short_names(text) == short


@pytest.mark.parametrize(
    ("probes", "obstacles", "entry", "advice"),
    [
        ((), (), "pods", "use test requests"),
        ((), (), BY_INJECT, "--no-measure"),
        ((route(requests=0, only_connects=True),), (), BY_INJECT, "deployment web -n shop simian-army/request=/PATH"),
        ((), (Code.BASELINE_FAILED,), BY_INJECT, "without a login"),
        ((), (Code.OUTSIDE_CLUSTER,), BY_INJECT, "kubectl simian"),
    ],
)
def test_unmeasured_pass_says_how_to_measure(probes, obstacles, entry, advice):
    run = run_of(judged(evidence(workload(), probes=probes)))
    run.entry = entry
    run.unmeasured = [Reason(code, "no requests were sent") for code in obstacles]
    run.injected[0].platform = "kubernetes"
    found = run_result(run)
    (step,) = found.explanation.next
    assert found.qualifier == "unmeasured"
    assert advice in f"{step.text} {step.command}"


def test_workload_without_a_service_gets_no_advice_on_measuring():
    run = run_of(judged(evidence(workload(), probes=())))
    run.unmeasured = [Reason(Code.NO_SERVICE, "no requests were sent")]
    found = run_result(run)
    assert found.qualifier == "unmeasured"
    assert not found.explanation.next


@pytest.mark.parametrize(
    ("members", "lost", "label"),
    [
        ((), ["web-0"], "passed"),
        (("web-0", "web-1"), ["web-0", "web-1"], "passed"),
        (("web-0", "web-1"), ["web-0"], "inconclusive"),
    ],
)
def test_retest_passes_only_if_it_closes_its_failure(members, lost, label):
    retest = RetestEvidence((EarlierFailure("r0/uid", "r0", WEB, members=members),), (WEB,))
    run = run_of(*(judged(evidence(workload(members=(pod,)), retest=retest)) for pod in lost))
    run.fired = RunData(must_close=((WEB, "r0/uid"),))
    assert run_result(run).kind == label


def test_obstacle_to_test_requests_is_named_once():
    run = run_of(judged(evidence(workload(), probes=())))
    run.unmeasured = [Reason(Code.NO_SERVICE, f"{name}: no Service", seen="no Service") for name in (WEB, CART)]
    assert run_result(run).explanation.users == "Not measured. shop/web and shop/cart: no Service."
