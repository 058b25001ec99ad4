"""Prometheus is healthy only with one current, finite value within the limits, and Alertmanager with no alerts."""

import json
from datetime import timedelta
from typing import Any

import pytest

from simian_army.core.model.entities import Target
from simian_army.platforms.promql import matcher, parse
from simian_army.safety.probes.alertmanager import AlertmanagerProbe
from simian_army.safety.probes.probe import ProbeRequest, ProbeResult
from simian_army.safety.probes.prometheus import STALE, PrometheusProbe
from simian_army.testing import FakeClock
from tests.safety.probes.probing import pod, run_probe, server
from tests.safety.scenes import instance, node
from tests.stub_server import Reply, Request, StubServer, serving

FROZEN = FakeClock()
"""Samples do not age while a test runs."""


def vector(*values: Any, **more: Any) -> str:
    """Return an answer with these series."""
    result = [{"metric": {}, "value": value} for value in values]
    return json.dumps({"status": "success", "data": {"resultType": "vector", "result": result}, **more})


def sample(value: str, age: float = 0.0) -> list[Any]:
    return [(FROZEN.now() - timedelta(seconds=age)).timestamp(), value]


def ask(body: str, status: int = 200, query: str = "up") -> tuple[ProbeResult, StubServer]:
    """Ask a server with this answer for ``up``, which may be 1 at most."""
    with serving(lambda _: Reply(status, body)) as prometheus:
        place = server(f"{prometheus.url}/mimir/", bearer="open-sesame", clock=FROZEN)
        return run_probe(PrometheusProbe(place, parse(query), None, 1.0)), prometheus


def test_a_value_within_its_limits_is_fine() -> None:
    result, prometheus = ask(vector(sample("1", age=STALE - 5)))
    assert result.fine
    assert prometheus.lines() == ["POST /mimir/api/v1/query"]
    assert prometheus.requests[0].headers["authorization"] == "Bearer open-sesame"


def test_long_query_takes_one_short_line_in_a_message() -> None:
    result, _ = ask(vector(sample("2")), query="up\n  + " * 100 + "up")
    assert (len(result.words.splitlines()), len(result.words) < 200) == (1, True)


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        (
            vector(sample("1"), warnings=["a store did not answer"]),
            "the server returned warnings: a store did not answer",
        ),
        (vector(sample("1"), sample("0")), "2 series instead of one"),
        (vector(), "no series"),
        (vector(sample("1 000")), "is not a number"),
        (vector(sample("+Inf")), "inf is not finite"),
        (vector(sample("1", STALE + 60)), "s; the limit is 300 s"),
        (vector(sample("1", -100 * STALE)), "s; the limit is 300 s"),
        (
            '{"status":"success","data":{"resultType":"string","result":[1,"1"]}}',
            "a string; use an instant query that returns one number",
        ),
        ('{"status":"error","error":"it is tired"}', "200 it is tired"),
        ("<html>log in</html>", "response is not from Prometheus; check the URL"),
        ("[" * 100_000, "the response is not from"),
    ],
)
def test_an_answer_in_doubt_is_a_problem(body: str, expected: str) -> None:
    result, _ = ask(body)
    assert not result.fine and result.doubt
    assert expected in result.words


def test_a_hint_about_the_query_is_no_warning() -> None:
    result, _ = ask(vector(sample("1"), warnings=["PromQL info: metric might not be a counter"]))
    assert result.fine


def test_an_error_is_repeated_without_the_token() -> None:
    for status, body, expected in (
        (403, "open-sesame", "403: the credentials were rejected"),
        (422, '{"status":"error","error":"many-to-many for open-sesame"}', "up: 422 many-to-many for ***"),
        (502, "<html>bad gateway", "up: 502"),
    ):
        result, _ = ask(body, status)
        assert expected in result.words
        assert "sesame" not in result.words


def test_a_query_is_filled_with_the_values_of_the_target() -> None:
    def about(query: str, target: Target, least: float | None = None) -> Any:
        return PrometheusProbe(server("http://127.0.0.1"), parse(query), least, 1.0).check_for(
            target
        )  # nothing is sent

    on_node = pod(facts={"node": "n1"})
    assert 'up{a="shop/web/web-1", b="n1"}' in about('up{a="$namespace/$group/$name", b="$node"}', on_node).key
    assert 'up{b="n1"}' in about('up{b="$node"}', node()).key
    assert about("up", node()).key != about("up", node(), 1.0).key, "another limit is another request"
    for query, target, expected in (
        ('up{a="$namespace"}', instance(), "has no value for $namespace;"),
        (
            'up{a="$node"}',
            pod(),
            (
                "has no value for $node; remove the placeholder from the query, or restrict the probe to monkeys "
                "whose targets have this value"
            ),
        ),
        ('up{a="$name"}', pod("\ud800"), "cannot be used in a query"),
    ):
        result = about(query, target)
        assert not isinstance(result, ProbeRequest)
        assert not result.fine and result.doubt
        assert expected in result.words


@pytest.mark.parametrize(
    ("status", "alerts", "expected"),
    [
        (200, [{"labels": {}}], "an unnamed alert"),
        (200, [{"labels": {"alertname": name}} for name in "ABBBBB"], ": A, B, B and 3 more"),
        (200, {"status": "success"}, "response is not from Alertmanager"),
        (400, "bad matcher format", "400 bad matcher format"),
    ],
)
def test_every_other_answer_of_alertmanager_is_a_problem(status: int, alerts: Any, expected: str) -> None:
    with serving(lambda _: Reply(status, alerts)) as alertmanager:
        result = run_probe(AlertmanagerProbe(server(alertmanager.url), (matcher("severity=page"),)))
    assert not result.fine
    assert expected in result.words


def test_silenced_and_inhibited_alerts_are_asked_for_only_if_configured() -> None:
    matchers = (matcher("a=b"), matcher('c="d"'))
    with serving(lambda _: Reply(200, [])) as alertmanager:
        for silenced, inhibited in ((False, False), (True, False), (False, True)):
            assert run_probe(AlertmanagerProbe(server(alertmanager.url), matchers, silenced, inhibited)).fine
    asked = [(request.query["silenced"], request.query["inhibited"]) for request in alertmanager.requests]
    assert asked == [("false", "false"), ("true", "false"), ("false", "true")]
    assert all(request.url.endswith("&filter=a%3Db&filter=c%3D%22d%22") for request in alertmanager.requests)


def test_without_its_watchdog_alert_an_alertmanager_without_alerts_is_a_problem() -> None:
    always_firing: list[dict[str, object]] = []

    def answer(request: Request) -> Reply:
        return Reply(200, always_firing if "Watchdog" in request.url else [])

    with serving(answer) as alertmanager:
        watchdog = matcher('alertname="Watchdog"')
        probe = AlertmanagerProbe(server(alertmanager.url), (matcher("team=one"),), always_firing=watchdog)
        result = run_probe(probe)
        assert not result.fine and result.doubt
        assert 'alertname="Watchdog" is not firing' in result.words
        always_firing.append({"labels": {}})
        assert run_probe(probe).fine


def test_unfilled_matcher_is_inconclusive():
    with serving(lambda _: Reply(200, [])) as alertmanager:
        probe = AlertmanagerProbe(server(alertmanager.url), (matcher('namespace="$namespace"'),))
        result = run_probe(probe, node())
    assert (result.fine, result.doubt) == (False, True)
    assert alertmanager.requests == []
