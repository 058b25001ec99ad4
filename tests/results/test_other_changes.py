"""Other people's releases and scale-ins are named, and not blamed on the fault."""

from types import SimpleNamespace

import pytest

from simian_army.core.events.event import NO_RUN, EventFactory, Phase, with_caller_owners
from simian_army.core.evidence.fault_evidence import DependencyRelease, Release
from simian_army.core.evidence.retests import EarlierFailure, RetestEvidence
from simian_army.core.model.entities import Target
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import OWNER
from simian_army.core.util.values import replace
from simian_army.faults.pass_criteria import NODE_LOSS
from simian_army.monitoring.notifications.channel import Notifications, Subscription
from simian_army.results.explain.outcome_explanations import explain_for_owner, explain_outcome
from simian_army.results.explain.outcomes import outcome_data
from simian_army.results.verdict.rules import decide
from simian_army.testing.fakes import FakeClock
from tests.results.evidence import CART, WEB, counted, evidence, route, worker, workload

RELEASE = Release(started_at=100)

HARM = {
    "test requests": lambda at: evidence(probes=(route(state="broken", harm_began=at),)),
    "configured probe": lambda at: evidence(probes=(route("", state="broken", harm_began=at),)),
    "game day's probe": lambda at: evidence(later_harm="errors rose", later_harm_began=at),
    "early end": lambda at: evidence(ending="for harm", later_harm_began=at),
    "real requests": lambda at: evidence(user_requests=(counted(errors=200, harm_began=at),)),
    "progress": lambda at: evidence(progress=(worker(stalled=("web-2",), harm_began=at),)),
    "crash": lambda at: evidence(workload(crashed=True, crashed_at=at)),
}


def released(facts):
    return replace(facts, workloads=(replace(facts.workloads[0], release=RELEASE),))


@pytest.mark.parametrize("source", HARM)
def test_harm_after_a_release_is_inconclusive_and_blocks_nothing(source):
    verdict = decide(released(HARM[source](101)))

    assert (verdict.result, verdict.reason.code, verdict.blocked) == ("inconclusive", Code.RELEASED, frozenset())
    assert WEB in verdict.reason.text


@pytest.mark.parametrize("began", [99, None])
@pytest.mark.parametrize("source", HARM)
def test_release_excuses_no_earlier_harm(source, began):
    assert decide(released(HARM[source](began))).blocked == {WEB}


def test_harmless_release_changes_nothing():
    assert decide(released(evidence())).result == "passed"


@pytest.mark.parametrize(("changed", "harmed", "result"), [(WEB, CART, "inconclusive"), (CART, WEB, "failed")])
def test_release_excuses_callers_but_not_dependencies(changed, harmed, result):
    roles = {WEB: "target", CART: "caller"}
    workloads = [workload(name, role, release=RELEASE if name == changed else None) for name, role in roles.items()]

    verdict = decide(evidence(*workloads, probes=(route(harmed, state="broken", harm_began=101),)))

    assert (verdict.result, verdict.workloads[harmed].result) == (result, result)


def calls_released(facts, dependency="shop/Deployment/db"):
    target, *others = facts.workloads
    return replace(
        facts, workloads=(replace(target, dependency_releases=(DependencyRelease(dependency, 100),)), *others)
    )


@pytest.mark.parametrize("source", HARM)
def test_dependencys_release_excuses_only_later_requests(source):
    is_excused = source in ("test requests", "configured probe", "real requests")

    assert decide(calls_released(HARM[source](101))).blocked == (set() if is_excused else {WEB})
    assert decide(calls_released(HARM[source](99))).blocked == {WEB}


def test_dependencys_release_excuses_no_late_recovery():
    late = evidence(workload(recovery="late"), probes=(route(state="broken", harm_began=101),))

    assert decide(calls_released(late)).blocked == {WEB}


def test_dependencys_release_excuses_the_errors_that_the_target_passes_on():
    outage = route(CART, state="broken", harm_began=101)

    verdict = decide(calls_released(evidence(workload(), workload(CART, "caller"), probes=(outage,))))

    assert (verdict.reason.code, verdict.blocked) == (Code.RELEASED, frozenset())


@pytest.mark.parametrize(("dependency", "is_shown"), [("shop/Deployment/db", True), ("bank/Deployment/db", False)])
def test_owner_learns_of_no_release_in_another_namespace(dependency, is_shown):
    pod = Target("kubernetes", "pod", "uid", "web-1", "shop", WEB, None, {})
    outcome = outcome_data(calls_released(HARM["test requests"](101), dependency))
    judged = EventFactory(FakeClock(), "ann").create(Phase.JUDGED, NO_RUN, pod, outcome)

    assert ("release" in str(explain_for_owner(judged, [WEB]))) is is_shown
    assert dependency.replace("/Deployment", "") in explain_outcome(judged).cause


def test_release_that_never_starts_excuses_only_a_missed_deadline():
    stuck = workload(release=Release())

    assert decide(evidence(replace(stuck, recovery="late"))).reason.code is Code.RELEASED
    assert decide(evidence(stuck, probes=(route(state="broken", harm_began=101),))).result == "failed"


def test_scale_in_closes_and_blocks_nothing():
    retest = RetestEvidence((EarlierFailure("earlier/web-1", "earlier", WEB),))

    verdict = decide(evidence(workload(has_shrunk=True), retest=retest))

    assert (verdict.result, verdict.reason.code, verdict.blocked) == ("inconclusive", Code.SCALED_IN, frozenset())
    assert [each.state for each in verdict.workloads[WEB].retests] == ["not passed"]


def test_scale_in_leaves_the_other_drained_workloads_their_pass():
    web = workload(WEB, "affected", pod_signs=("pod removed",))
    cart = workload(CART, "affected", pod_signs=("pod removed",), has_shrunk=True)

    results = decide(evidence(workload("node a"), web, cart, criteria=NODE_LOSS)).workloads

    assert (results[WEB].result, results[CART].result) == ("passed", "inconclusive")


@pytest.mark.parametrize(("owners", "count"), [((), 1), (("team-cart",), 1), (("team-web",), 0)])
@pytest.mark.parametrize("is_still_failing", [True, False])
def test_continuing_outage_after_a_release_is_notified(owners, count, is_still_failing):
    outage = route(CART, state="broken", harm_began=101, is_still_failing=is_still_failing)
    outcome = outcome_data(evidence(workload(), workload(CART, "caller", release=RELEASE), probes=(outage,)))
    pod = Target("kubernetes", "pod", "uid", "web-1", "shop", WEB, None, {OWNER: "team-web"})
    judged = EventFactory(FakeClock(), "ann").create(Phase.JUDGED, NO_RUN, pod, outcome)
    sent = []
    subscription = Subscription(SimpleNamespace(put=sent.append), frozenset(Phase), owners)

    Notifications("test", [subscription]).handle(with_caller_owners(judged, {CART: ["team-cart"]}))

    assert len(sent) == (count if is_still_failing else 0)


@pytest.mark.parametrize(
    "facts",
    [
        evidence(probes=(route("", state="broken", harm_began=101, is_still_failing=True),)),
        evidence(user_requests=(counted(errors=200, harm_began=101, outage="continuing"),)),
        HARM["progress"](101),
    ],
    ids=["configured probe", "real requests", "progress"],
)
def test_every_source_reports_an_outage_that_continues_after_a_release(facts):
    pod = Target("kubernetes", "pod", "uid", "web-1", "shop", WEB, None, {})
    judged = EventFactory(FakeClock(), "ann").create(Phase.JUDGED, NO_RUN, pod, outcome_data(released(facts)))
    sent = []

    Notifications("test", [Subscription(SimpleNamespace(put=sent.append), frozenset(Phase), ())]).handle(judged)

    assert len(sent) == 1
    assert explain_outcome(judged).next[0].text.startswith("End the outage")
