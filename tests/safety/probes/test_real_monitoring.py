"""A real Prometheus and a real Alertmanager accept the queries and matchers for any target name."""

import json
import urllib.request
from collections.abc import Iterator
from datetime import timedelta

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simian_army.app.probes import route_check
from simian_army.core.evidence.alerts import AlertRouting
from simian_army.platforms.promql import matcher, parse
from simian_army.safety.probes.alertmanager import AlertmanagerProbe
from simian_army.safety.probes.prometheus import PrometheusProbe
from tests.safety.probes.monitoring import running
from tests.safety.probes.probing import CLOCK, pod, run_probe, server
from tools.cluster.waiting import until

pytestmark = pytest.mark.real
NAMES = st.text(
    st.characters(exclude_categories=["Cs"], exclude_characters="\ufffd"), min_size=1, max_size=20
) | st.text("\\\"'`$.*+?|()[]{}^\n\r\t #,=~!xä", min_size=1, max_size=20)
ROUTES = """
route:
  receiver: "null"
  group_wait: 1ms
  routes:
    - {receiver: pager, matchers: [alertname=Paged]}
    - {receiver: asleep, matchers: [alertname=Muted], mute_time_intervals: [always]}
receivers: [{name: "null"}, {name: pager}, {name: asleep}]
time_intervals: [{name: always, time_intervals: [{weekdays: ["sunday:saturday"]}]}]
"""


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("prometheus")
    with running("prometheus", folder, "{}", f"--storage.tsdb.path={folder / 'data'}") as url:
        yield url


@pytest.fixture(scope="module")
def alertmanager(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("alertmanager")
    options = (f"--storage.path={folder / 'data'}", "--cluster.listen-address=")
    with running("prometheus-alertmanager", folder, ROUTES, *options) as url:
        yield url


@pytest.mark.parametrize(
    ("query", "fine", "expected"),
    [
        ("vector(0.5)", True, "vector(0.5) is 0.5, within min 0 and max 1"),
        ("vector(1.01)", False, "is 1.01, the maximum is 1"),
        ("vector(-1)", False, "is -1, the minimum is 0"),
        ("nothing_like_that", False, "the query returned no series"),
        ("vector(1)[5m:1m]", False, "a matrix; use an instant query that returns one number"),
        ("up{", False, "400 invalid parameter"),
    ],
)
def test_one_number_within_its_limits_is_fine(prometheus: str, query: str, expected: str, *, fine: bool) -> None:
    result = run_probe(PrometheusProbe(server(prometheus), parse(query), 0.0, 1.0))
    assert (result.fine, expected in result.words) == (fine, True), result.words


@pytest.mark.parametrize("query", ["ALERTS", 'sum(ALERTS{alertname="A}", alertstate="firing"})', 'ALERTS{job="web"}'])
def test_advice_for_an_alerts_query_works(prometheus: str, query: str) -> None:
    result = run_probe(PrometheusProbe(server(prometheus), parse(query), None, 0.0))
    advised = result.words.split("`")[1]
    assert advised.count('alertstate="firing"') == 1
    assert run_probe(PrometheusProbe(server(prometheus), parse(advised), None, 0.0)).fine


def test_expected_alert_needs_a_receiver_that_is_not_muted(alertmanager: str) -> None:
    alerts = [{"labels": {"alertname": name}} for name in ("Paged", "Muted", "Unrouted")]
    assert server(f"{alertmanager}/api/v2/alerts").post_json(alerts).status == 200

    def check(name: str, receiver: str | None = ""):
        routes = None if receiver is None else route_check(receiver)
        return run_probe(AlertmanagerProbe(server(alertmanager), (matcher(f"alertname={name}"),), routes=routes))

    assert check("Paged", "pager").routing == AlertRouting("seen", ("pager",))
    assert check("Unrouted").routing == AlertRouting("seen", ("null",))
    assert check("Unrouted", "pager").routing.state == "missed"
    until("the route not to pass", lambda: check("Muted").routing.state != "seen", 30)  # `unknown` before version 0.28
    safety_probe = check("Muted", None)
    assert (safety_probe.fine, safety_probe.doubt) == (False, False)


@settings(max_examples=100)
@given(name=NAMES, other=NAMES)
def test_prometheus_reads_the_name_of_a_target_as_it_is(prometheus: str, name: str, other: str) -> None:
    pattern = parse('{a=~"$name"}').fill({"name": name})[4:-1]
    for text in (name, other):
        literal = parse('{a="$name"}').fill({"name": text.replace("$", "$$")})[3:-1]  # label_replace reads $ itself
        source = f'label_replace(vector(1), "a", {literal}, "", "")'
        query = f'label_replace({source}, "hit", "y", "a", {pattern})'
        reply = server(prometheus).post("/api/v1/query", [("query", query)])
        assert reply.status == 200, (query, reply.body)
        (series,) = json.loads(reply.body)["data"]["result"]
        assert series["metric"]["a"] == text
        assert ("hit" in series["metric"]) == (text == name), "in a pattern it matches only itself"


@settings(max_examples=30)
@given(namespace=NAMES)
def test_an_alert_counts_for_the_namespace_that_it_names_until_it_is_resolved(
    alertmanager: str, namespace: str
) -> None:
    def fire(lasts: timedelta) -> None:
        now = CLOCK.now()
        times = {"startsAt": (now - timedelta(minutes=1)).isoformat(), "endsAt": (now + lasts).isoformat()}
        alerts = [{"labels": {"alertname": "Odd", "namespace": namespace}, **times}]
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(f"{alertmanager}/api/v2/alerts", json.dumps(alerts).encode(), headers)
        urllib.request.urlopen(request, timeout=30).close()

    exact, pattern = (
        AlertmanagerProbe(server(alertmanager), (matcher("alertname=Odd"), matcher(f'namespace{operator}"$namespace"')))
        for operator in ("=", "=~")
    )
    fire(timedelta(hours=1))
    results = [run_probe(probe, pod(namespace=namespace)) for probe in (exact, pattern)]
    other = run_probe(pattern, pod(namespace=f"{namespace}x"))
    fire(timedelta(seconds=-1))
    assert [(result.fine, result.doubt) for result in results] == [(False, False)] * 2
    assert other.fine
    until("the alert to be over", lambda: run_probe(exact, pod(namespace=namespace)).fine, 30)
