"""The judge denies a fault if the groups already differ, and ends it as soon as it causes harm."""

import math
import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from urllib.parse import parse_qsl, unquote_to_bytes

import msgspec
import pytest

from simian_army.core.util.conversion import convert
from simian_army.core.util.values import replace
from simian_army.judge.comparison import ComparisonSettings
from simian_army.judge.metrics.chart_samples import MetricHistory
from simian_army.judge.metrics.members import parse_members
from simian_army.judge.metrics.prometheus import PrometheusMetrics
from simian_army.judge.model import Judgement, Metric, MetricResult, Rules
from simian_army.platforms.probe_server import ProbeServer
from simian_army.results.base.measurements import Answer, ProbeConclusion
from simian_army.testing import FakeClock
from tests.judge.metrics import range_answer, shop_answer
from tests.safety.probes.probing import pod
from tests.stub_server import Answer as HttpAnswer
from tests.stub_server import Reply, Request, close, serving

EVERY = 5
HOLD = 300
AFFECTED = pod("web-1")
GROUP = [pod("web-1"), pod("web-2"), pod("web-3")]
AFFECTED_ONLY = "(web-1)"
LATENCY = Metric("latency", role="guard")
ERRORS = Metric("errors", role="guard", absolute=0.005)
PAGE = Path(__file__).parents[2] / "docs/guides/releases.md"
QUERY = 'max(latency_seconds{pod=~"$members"})'


@dataclass
class Ended:
    """How a fault ended: after how many seconds, with which last answer, and with which conclusion.

    ``waited`` is for how many seconds its members were compared after it.
    """

    seconds: float
    waited: float
    answer: Answer
    conclusion: ProbeConclusion
    judgement: Judgement


def judge_fault(
    respond: Callable[[Request, float], HttpAnswer],
    control: tuple[str, ...] = (),
    query: str = QUERY,
    metric: Metric = LATENCY,
    missing: float | None = None,
) -> Ended:
    """Hold a fault on one of three pods while a judge asks a server, which is told when the fault began."""
    clock = FakeClock()
    began = clock.now().timestamp()
    with serving(lambda request: respond(request, began)) as server:
        source = PrometheusMetrics(ProbeServer(server.url, clock, timeout=10), (parse_members(query),), (missing,))
        rules = Rules(planned=HOLD // EVERY)
        run = ComparisonSettings(source, clock, (metric,), EVERY, rules, control, undecided=frozenset({"latency"}))()
        run.add_fault(AFFECTED, (), GROUP)
        answer = run.add_sample("before", [AFFECTED])
        while answer.sample.fine and clock.now().timestamp() - began < HOLD:
            clock.advance(2)
            answer = run.add_sample("during", [AFFECTED])
        seconds = clock.now().timestamp() - began
        after = run.add_sample("after", [AFFECTED])
        while not after.sample.fine and clock.now().timestamp() - began < seconds + (after.grace or 0):
            clock.advance(2)
            after = run.add_sample("after", [AFFECTED])
        conclusion, judgement = run.conclude()
        waited = clock.now().timestamp() - began - seconds
        return Ended(seconds, waited, answer, conclusion, convert(judgement, Judgement))


def slower(factor: float, before: float = 1.0, lasts: float = 60) -> Callable[[Request, float], HttpAnswer]:
    """Have the affected pod answer more slowly by these factors, for so long since the fault began and before it."""

    def respond(request: Request, began: float) -> HttpAnswer:
        def latency(query: str, time: float) -> float:
            return 0.1 * (
                (before if time <= began else factor if time <= began + lasts else 1) if AFFECTED_ONLY in query else 1
            )

        return range_answer(request, latency)

    return respond


@pytest.mark.slow
def test_a_harmless_fault_lasts_to_its_end_and_passes() -> None:
    ended = judge_fault(slower(1.0))
    assert (ended.seconds >= HOLD, ended.conclusion.result) == (True, "held")


@pytest.mark.slow
def test_harm_ends_the_fault_after_a_few_samples() -> None:
    ended = judge_fault(slower(2.0))
    assert ended.seconds <= 10 * EVERY
    assert (ended.answer.sample.fine, ended.conclusion.result) == (False, "broken")
    assert "latency: exceeded the threshold in" in ended.answer.detail


@pytest.mark.slow
def test_the_ledger_keeps_how_each_metric_went_before_during_and_after_the_fault() -> None:
    judgement = judge_fault(slower(2.0, lasts=45)).judgement
    (latency,) = judgement.metrics
    before = 60
    during = judgement.samples
    evidence = [value for value in latency.evidence if value is not None]
    assert (len(evidence), evidence[0] < 2, evidence[-1] >= judgement.threshold) == (during, True, True)
    assert latency.evidence.index(evidence[0]) == before + 1  # the fault began in the sample between them
    typical = [median(latency.affected[start:][:during]) for start in (0, before + 1, before + 1 + during + 1)]
    assert typical == pytest.approx([0.1, 0.2, 0.1], rel=0.1)


@pytest.mark.slow
def test_members_that_are_as_before_after_the_fault_have_recovered() -> None:
    ended = judge_fault(slower(2.0, lasts=60))
    assert 60 - ended.seconds <= (ended.judgement.recovered or 0) <= 60 - ended.seconds + 2 * EVERY
    assert ended.judgement.recovery.startswith("back to normal within")


@pytest.mark.slow
def test_members_that_stay_worse_after_a_harmless_fault_fail_it() -> None:
    def respond(request: Request, began: float) -> HttpAnswer:
        return range_answer(request, lambda query, time: 0.2 if time > began + HOLD and AFFECTED_ONLY in query else 0.1)

    ended = judge_fault(respond)
    assert (ended.seconds >= HOLD, ended.judgement.recovered, ended.conclusion.result) == (True, None, "broken")
    assert "did not recover: latency: worse than the baseline in 60 of 60 samples" in ended.conclusion.reason


def test_thousands_of_metrics_and_samples_stay_small_in_the_ledger() -> None:
    metrics = [MetricResult(f"path {number}", "scored", "ok", "") for number in range(2000)]
    metrics[1999] = replace(metrics[1999], status="harmed")
    history = MetricHistory(5)
    for number in range(600):
        history.add(number * 5, [1 / 3] * 2000, [2 / 3] * 2000, [1.0] * 2000)
    kept = history.added_to(Judgement("fail", "", 0, 1, tuple(metrics), 600))
    assert len(msgspec.json.encode(kept)) < 100 * 600
    assert (kept.omitted, kept.every, kept.metrics[-1].affected) == (1900, 25, (0.3333,) * 120)


@pytest.mark.slow
def test_victoriametrics_gives_its_newest_values_if_asked_for_them() -> None:
    def respond(request: Request, began: float) -> HttpAnswer:
        form = dict(parse_qsl(request.content.decode()))
        delay = 0 if form.get("latency_offset") == "1ms" else 30
        newest = float(form["end"]) - delay
        answer = range_answer(request, lambda _query, _time: 0.1)
        (series,) = answer.body["data"]["result"]
        series["values"] = [value for value in series["values"] if value[0] <= newest]
        return answer

    assert judge_fault(respond).conclusion.result == "held"


@pytest.mark.slow
def test_google_refuses_a_parameter_that_it_does_not_know() -> None:
    def respond(request: Request, _began: float) -> HttpAnswer:
        if b"latency_offset" in request.content:
            return Reply(400, {"error": {"code": 400, "message": 'Unknown name "latency_offset"'}})
        return range_answer(request, lambda _query, _time: 0.1)

    assert judge_fault(respond).conclusion.result == "held"


def test_groups_that_differ_already_get_no_fault() -> None:
    ended = judge_fault(slower(1.0, before=1.5))
    assert (ended.seconds, ended.answer.sample.fine) == (0, None)
    assert "latency: the affected and control groups already differ before the fault" in ended.answer.detail


@pytest.mark.parametrize(
    ("unit", "types", "message"),
    [
        (1, [], "latency looks like a cumulative counter"),
        (1e-3, [{"type": "counter"}], "latency reads the counter latency_seconds, which resets to 0"),
    ],
)
def test_a_counter_is_refused_because_a_restart_would_look_like_less_harm(
    unit: float, types: list[dict[str, str]], message: str
) -> None:
    def respond(request: Request, began: float) -> HttpAnswer:
        if request.path == "/api/v1/metadata":
            return Reply(200, {"status": "success", "data": {"latency_seconds": types}})
        answer = range_answer(request, lambda _query, _time: 1.0)
        (series,) = answer.body["data"]["result"]
        restarted = began if AFFECTED_ONLY.encode() in unquote_to_bytes(request.content) else math.inf
        series["values"] = [
            [time, str(unit * (int(time - began) + (0 if time > restarted else 10_000)))]
            for time, _ in series["values"]
        ]
        return answer

    ended = judge_fault(respond)
    assert (ended.seconds, ended.answer.sample.fine) == (0, None)
    assert message in ended.answer.detail


@pytest.mark.slow
def test_the_example_in_the_page_compares_errors_that_never_happen() -> None:
    (query,) = re.findall(r"query: '(.*code=.*)'$", PAGE.read_text(), re.MULTILINE)
    ended = judge_fault(lambda request, _began: shop_answer(request, lambda _query: 0), query=query, metric=ERRORS)
    assert ended.conclusion.result == "held", ended.conclusion


@pytest.mark.slow
@pytest.mark.parametrize(("rate", "result"), [(0.05, "broken"), (0.0, "held")])
def test_errors_that_begin_with_the_fault_are_found(rate: float, result: str) -> None:
    """Two paths fail for 45 seconds. Before, Prometheus had no series of errors at all."""

    def respond(request: Request, began: float) -> HttpAnswer:
        (usual,) = range_answer(request, lambda _query, _time: rate).body["data"]["result"]
        failed = [value for value in usual["values"] if began < value[0] < began + 45]
        is_affected = AFFECTED_ONLY.encode() in unquote_to_bytes(request.content)
        found = [{"metric": {"path": path}, "values": failed} for path in ("/a", "/b")]
        return Reply(200, {"status": "success", "data": {"result": found if rate and failed and is_affected else []}})

    query = 'sum by (path) (rate(errors_total{pod=~"$members"}[1m]))'
    ended = judge_fault(respond, query=query, metric=ERRORS, missing=0)
    assert ended.conclusion.result == result, ended.conclusion


@pytest.mark.slow
def test_nobody_waits_long_for_members_without_data_to_recover() -> None:
    def respond(request: Request, began: float) -> HttpAnswer:
        return range_answer(request, lambda _query, time: float("nan") if time > began + HOLD else 0.1)

    ended = judge_fault(respond)
    assert (ended.waited < 10 * EVERY, ended.conclusion.result) == (True, "inconclusive")
    assert "latency: no data after the fault" in ended.conclusion.reason


@pytest.mark.slow
@pytest.mark.parametrize(("slow", "result"), [(0, "held"), (1, "broken"), (10, "broken")])
def test_one_slow_series_of_a_query_breaks_the_steady_state(slow: int, result: str) -> None:
    def respond(request: Request, began: float) -> HttpAnswer:
        (usual,) = range_answer(request, lambda _query, _time: 0.1).body["data"]["result"]
        worse = [[time, str(float(text) * (1 + (time > began)))] for time, text in usual["values"]]
        is_affected = AFFECTED_ONLY.encode() in unquote_to_bytes(request.content)
        found = [
            {"metric": {"path": f"/{path}"}, "values": worse if is_affected and path < slow else usual["values"]}
            for path in range(20)
        ]
        return Reply(200, {"status": "success", "data": {"result": found}})

    ended = judge_fault(respond, query='max by (path) (latency_seconds{pod=~"$members"})')
    assert ended.conclusion.result == result, ended.conclusion
    assert ('latency{path="/' in ended.conclusion.reason) == bool(slow)


@pytest.mark.slow
@pytest.mark.parametrize("broken", [close, lambda request: range_answer(request, lambda _query, _time: float("nan"))])
def test_a_server_without_data_ends_the_fault_and_proves_nothing(broken: Callable[..., HttpAnswer]) -> None:
    def respond(request: Request, began: float) -> HttpAnswer:
        fails = len(times) > 12 and b"web-1" in request.content
        times.append(began)
        return (broken if broken is close else broken(request)) if fails else slower(1.0)(request, began)

    times: list[float] = []
    ended = judge_fault(respond)
    assert 0 < ended.seconds <= HOLD / 2
    assert (ended.answer.sample.fine, ended.conclusion.result) == (None, "inconclusive")


@pytest.mark.slow
@pytest.mark.parametrize("every", [1, 2])
def test_a_fault_whose_values_come_too_late_never_passes(every: int) -> None:
    def respond(request: Request, _began: float) -> HttpAnswer:
        """Have every value of the affected pod, or every second one, ten seconds after its time."""
        now = float(dict(parse_qsl(request.content.decode()))["end"])

        def latency(query: str, time: float) -> float:
            late = time > now - 10 and round(time / EVERY) % every == 0
            return float("nan") if late and "(web-1)" in query else 0.1

        return range_answer(request, latency)

    ended = judge_fault(respond)
    assert (ended.seconds >= HOLD, ended.conclusion.result) == (every == 2, "inconclusive")


@pytest.mark.slow
@pytest.mark.parametrize(("control", "others"), [((), "(web-2|web-3)"), (("base.1-*",), r"(base\\.1-.*)")])
def test_the_others_of_the_group_are_compared_unless_a_control_group_is_given(
    control: tuple[str, ...], others: str
) -> None:
    queries: set[str] = set()

    def typical(query: str, _time: float) -> float:
        queries.add(query)
        return 0.1

    judge_fault(lambda request, _began: range_answer(request, typical), control)
    assert queries == {f'max(latency_seconds{{pod=~"{names}"}})' for names in ("(web-1)", others)}


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("up", r"must use \$members"),
        ('up{pod="$members"}', "must be used with the =~"),
        ('up{pod=~"$members", node="$node"}', "unknown placeholder"),
        ("$members", "only inside a quoted"),
    ],
)
def test_a_query_must_select_members_safely(query: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        parse_members(query)
