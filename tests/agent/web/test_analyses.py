"""Canary analyses with several steps, retries, namespaces and unusual queries."""

from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote_plus

import pytest

from simian_army.agent.web import comparisons
from simian_army.testing import FakeClock
from tests.agent.web.asking import Releases, ask
from tests.agent.web.judge_server import BY_NAMESPACE, CONFIG, MINUTE, TOKEN, Judge, judging

STEP = "new=web&old=web-primary&step={}"
RATE = '(sum(rate(errors{release=~"$members"}[1m])) or vector(0)) / sum(rate(requests{release=~"$members"}[1m]))'


def only_metric(query: str, more: str = "") -> str:
    before = CONFIG.partition("      - ")[0]
    return f"{before}      - {{name: only, query: '{query}', {more}}}\n"


@pytest.fixture
def judge(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Judge]:
    releases = Releases({"web-primary": lambda _: 0.1})
    with judging(tmp_path, releases, FakeClock(), releases, config=getattr(request, "param", CONFIG)) as running:
        running.release("web", 0.1)
        yield running


def with_config(*configs: str) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("judge", configs, indirect=True, ids=range(len(configs)))


def start_errors(judge: Judge) -> None:
    """Fail half of the canary's requests from now on, as `rate(...[1m])` shows it."""
    began = judge.clock.now().timestamp()
    judge.releases.errors["web"] = lambda time: 0.5 * min(max(time - began, 0) / MINUTE, 1)


@pytest.mark.parametrize("healthy", [0, 50, 6 * MINUTE + 7, 59 * MINUTE, 117 * MINUTE])
def test_late_errors_fail_within_three_minutes(judge: Judge, healthy: int) -> None:
    judge.clock.advance(healthy)
    start_errors(judge)
    assert judge.after(45)["verdict"] == "inconclusive"
    assert judge.after(135)["verdict"] == "fail"
    assert judge.after(12 * MINUTE)["verdict"] == "fail"


@pytest.mark.slow
@pytest.mark.parametrize("second", [3, 1], ids=["numbered", "same step value"])
def test_each_step_needs_its_own_samples(judge: Judge, second: int) -> None:
    assert judge.after(20 * MINUTE, STEP.format(1))["verdict"] == "inconclusive"
    assert judge.after(6 * MINUTE, STEP.format(1))["verdict"] == "pass"
    assert judge.after(0, STEP.format(second))["verdict"] == "inconclusive"
    assert judge.after(4 * MINUTE, STEP.format(second))["verdict"] == "inconclusive"
    assert judge.after(2 * MINUTE, STEP.format(second))["verdict"] == "pass"


@pytest.mark.slow
def test_step_after_a_manual_promotion_needs_its_own_samples(judge: Judge) -> None:
    judge.after(0, STEP.format(1))
    assert judge.after(20 * MINUTE, STEP.format(3))["verdict"] == "inconclusive"


@pytest.mark.slow
def test_errors_from_just_before_a_step_count_against_it(judge: Judge) -> None:
    judge.clock.advance(10 * MINUTE)
    start_errors(judge)
    judge.after(MINUTE, STEP.format(3))
    assert judge.after(MINUTE, STEP.format(3))["verdict"] == "fail"


@pytest.mark.slow
def test_each_flagger_step_needs_its_own_samples(judge: Judge) -> None:
    for _ in range(2):
        assert [judge.hook("rollback"), judge.hook("confirm-traffic-increase")] == [409, 409]
        judge.clock.advance(6 * MINUTE)
        assert [judge.hook("rollback"), judge.hook("confirm-traffic-increase")] == [409, 200]


@pytest.mark.slow
@pytest.mark.parametrize(("latency", "verdict"), [(0.1, "pass"), (0.3, "fail")])
@pytest.mark.parametrize(("query", "gap"), [(STEP.format(1), 0), ("new=web&old=web-primary", 30)])
def test_retry_is_judged_on_its_own_samples(judge: Judge, query: str, gap: int, latency: float, verdict: str) -> None:
    judge.release("web", 0.3)
    assert judge.after(10 * MINUTE, query)["verdict"] == "fail"
    judge.release("web", None)
    judge.clock.advance(gap)
    judge.release("web", latency)
    assert judge.after(30, query)["verdict"] == "inconclusive"
    assert judge.after(6 * MINUTE, query)["verdict"] == verdict


@pytest.mark.slow
def test_flagger_retry_is_judged_on_its_own_samples(judge: Judge) -> None:
    judge.release("web", 0.3)
    judge.hook("rollback")
    judge.clock.advance(10 * MINUTE)
    assert judge.hook("rollback") == 200
    judge.release("web", 0.1)
    assert judge.hook("rollback") == 409
    judge.clock.advance(6 * MINUTE)
    assert judge.hook("confirm-traffic-increase") == 200


@pytest.mark.slow
def test_short_gap_does_not_restart_a_release_that_had_not_failed(judge: Judge) -> None:
    judge.release("web", 0.2)
    judge.clock.advance(2 * MINUTE)
    judge.release("web", None)
    judge.clock.advance(15)
    judge.release("web", 0.2)
    assert judge.after(2 * MINUTE)["verdict"] == "fail"


@pytest.mark.slow
@with_config(only_metric(RATE, "allow: 0.005"), only_metric(RATE, "allow: 0.005, missing: 0"))
def test_release_without_errors_passes_on_the_error_rate_alone(judge: Judge) -> None:
    assert judge.after(6 * MINUTE)["verdict"] == "pass"
    assert judge.after(0, "new=typo&old=web-primary")["verdict"] == "inconclusive"


@pytest.mark.slow
@with_config(only_metric(f"{RATE} or vector(0)", "allow: 0.005"))
def test_default_values_alone_do_not_pass(judge: Judge) -> None:
    answer = judge.after(6 * MINUTE)
    assert (answer["verdict"], "add a metric" in answer["reason"]) == ("inconclusive", True)


@pytest.mark.slow
@with_config(only_metric('max(latency{pod=~"$members-.*"})'))
def test_overlapping_selectors_are_refused(judge: Judge) -> None:
    answer = judge.after(6 * MINUTE)
    assert (answer["verdict"], "same series" in answer["reason"]) == ("inconclusive", True)
    assert judge.prometheus.requests == []


@pytest.mark.slow
@with_config(BY_NAMESPACE)
def test_namespace_comes_from_the_caller(judge: Judge) -> None:
    judge.after(0, "new=web&old=web-primary&namespace=staging")
    judge.hook("rollback", namespace="production")
    queries = [unquote_plus(request.content.decode()) for request in judge.prometheus.requests]
    assert [query.split('"')[1] for query in queries] == ["staging"] * 4 + ["production"] * 4
    for wrong in ("", "&namespace=", "&namespace=a%22b"):
        assert ask(f"{judge.url}/v1/comparisons/web?new=a&old=b{wrong}", TOKEN)[0] == 400


@pytest.mark.slow
@pytest.mark.parametrize(
    ("judge", "verdict"),
    [(only_metric(RATE, "allow: 0.005"), "inconclusive"), (only_metric(RATE, "allow: 0.005, limit: 0.05"), "fail")],
    indirect=["judge"],
    ids=["relative", "absolute limit"],
)
def test_after_a_blue_green_switch_only_a_limit_decides(judge: Judge, verdict: str) -> None:
    judge.release("web-primary", None)
    start_errors(judge)
    assert judge.after(10 * MINUTE)["verdict"] == verdict


@pytest.mark.slow
def test_waiting_canary_is_logged(judge: Judge, monkeypatch: pytest.MonkeyPatch) -> None:
    logged = []
    monkeypatch.setattr(comparisons, "warn", lambda _, **fields: logged.append((fields["new"], fields["old"])))
    for _ in range(4):
        assert judge.hook("confirm-traffic-increase", name="other") == 409
        judge.clock.advance(5 * MINUTE)
    assert logged == [("other", "other-primary")]
