"""A step's probe with ``fires_within`` checks that an alert fires during the fault, and clears after it."""

import json
from contextlib import ExitStack
from urllib.request import Request, urlopen

import pytest

from simian_army.agent.temporary_monkeys import monkey_for_request
from simian_army.app.queries.coverage import read_coverage
from simian_army.cli.halt import halt
from simian_army.config.gameday import load_gameday
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.game_days import StepEndData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.util.errors import ConfigError
from simian_army.embedded.aws import CloudServer
from simian_army.engine.active_faults import ActiveFaults
from simian_army.features.gameday.build import known_names
from simian_army.measuring import sampling
from simian_army.platforms.aws import cloudwatch
from simian_army.results.runs import alerts
from tests.platforms.aws.trouble import answering
from tests.platforms.aws.world import HOME, World
from tests.safety.probes.alarms import EU, put_alarms
from tests.safety.probes.monitoring import running
from tests.stories.game_days import GameDays, states, write_steps
from tests.stories.shop import DONE, FAILED, INCONCLUSIVE, REFUSED, agent_if, events, meanwhile, monkey, run_monkey
from tests.stub_server import Reply, serving
from tools.cluster.waiting import BUSY, until

FIRING = Reply(200, [{"labels": {"alertname": "TooFewPods"}}])
QUIET = Reply(200, [])
FEWER = "fault: scale-down, target: shop/web, params: {to: 3}"


@pytest.fixture(autouse=True)
def short_intervals(monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", 0.05)
    monkeypatch.setattr(alerts, "LATEST_READ", BUSY)


def is_scaled_down(shop):
    return shop.get("Deployment", "web")["spec"]["replicas"] == 3


@pytest.fixture
def alert(shop, monkeypatch):
    """Serve one response during the fault and another after it. The hold ends once the fault has been read twice."""
    reads = []
    monkeypatch.setattr(ActiveFaults, "is_past_deadline", lambda *_: len(reads) >= 2)

    def serve(during, after, before=QUIET):
        def respond(_request):
            if is_scaled_down(shop):
                reads.append(during)
                return during
            return after if reads else before

        return stack.enter_context(serving(respond)).url

    with ExitStack() as stack:
        yield serve


def probe(url, limits="fires_within: 1s", name="TooFewPods"):
    return f"{{alertmanager: '{url}', matchers: ['alertname=\"{name}\"'], timeout: 10s, {limits}}}"


def step(*probes, what=FEWER, hold="2s"):
    return f"{{{what}, hold: {hold}, steady_state: [{', '.join(probes)}]}}"


def alert_results(shop):
    with shop.app() as app:
        return [result for event in events(app, Phase.GAMEDAY) for result in StepEndData.of(event).alerts]


def explanation(report):
    return report["steps"][0]["verdict"]["explanation"]


@pytest.mark.slow
@pytest.mark.parametrize("has_agent", [False, True])
def test_working_alert_passes(shop, alert, has_agent):
    shop.configure()
    with agent_if(shop, has_agent):
        code, report = GameDays(shop).run(step(probe(alert(FIRING, QUIET), "fires_within: 5m"), hold="10m"))
    assert (code, states(report)) == (DONE, ["done"])
    assert explanation(report)["headline"].startswith("The alert fired ")
    assert "after the revert" in explanation(report)["headline"]
    assert [result.cleared.limit for result in alert_results(shop)] == [5 * 60]


@pytest.mark.slow
def test_silent_alert_fails_the_step_but_not_the_workload(shop):
    shop.configure(monkey("pods", "pod-evict", select="{labels: app=web}"))
    with serving(lambda _: QUIET) as server:
        code, report = GameDays(shop).run(step(probe(server.url)))
    assert (code, states(report)) == (FAILED, ["alert failed"])
    assert explanation(report)["headline"] == "The alert did not fire within 1 s of the injection."
    with shop.app() as app:
        assert {OutcomeData.of(judged).outcome for judged in events(app, Phase.JUDGED)} == {"clean"}
        assert [row.id for row in read_coverage(app).workloads if row.is_tested] == ["shop/Deployment/web"]
        assert not read_coverage(app).failed
        assert run_monkey(app, "pods").taken


def routed_alert(shop, routes):
    """Return a stub's responses for an alert that fires during the fault. ``routes`` has each receiver's muting."""

    def respond(request):
        alert = {"labels": {}, "receivers": [{"name": name} for name in routes], "status": {"mutedBy": []}}
        if not is_scaled_down(shop):
            return QUIET
        if request.path == "/api/v2/alerts":
            return Reply(200, [alert])
        groups = [
            {"receiver": {"name": name}, "alerts": [alert | {"status": {"mutedBy": intervals}}]}
            for name, intervals in routes.items()
        ]
        return Reply(200, groups)

    return respond


@pytest.mark.slow
@pytest.mark.parametrize(
    ("receiver", "code", "shown"), [("", DONE, "receiver chat,"), (", receiver: pager", FAILED, "(weekends)")]
)
def test_result_names_the_receivers_and_fails_for_a_muted_one(shop, monkeypatch, receiver, code, shown):
    shop.configure()
    with serving(routed_alert(shop, {"chat": [], "pager": ["weekends"]})) as server:
        monkeypatch.setattr(ActiveFaults, "is_past_deadline", lambda *_: str(server.requests).count("/groups") > 1)
        exit_code, report = GameDays(shop).run(step(probe(server.url, f"fires_within: 5m{receiver}"), hold="10m"))
    assert exit_code == code
    assert shown in str(explanation(report))


def query_result(shop, *values):
    series = [{"metric": {}, "value": [shop.clock.now().timestamp(), str(value)]} for value in values]
    return Reply(200, {"status": "success", "data": {"resultType": "vector", "result": series}})


@pytest.mark.slow
@pytest.mark.parametrize(("during", "code"), [([3], DONE), ([], INCONCLUSIVE)])
def test_prometheus_alert_needs_a_value_outside_its_limits(shop, alert, during, code):
    shop.configure()
    healthy = query_result(shop, 4)
    url = alert(query_result(shop, *during), after=healthy, before=healthy)
    expected = f"{{prometheus: '{url}', query: replicas, min: 4, fires_within: 5m}}"
    assert GameDays(shop).run(step(expected, hold="10m"))[0] == code


@pytest.mark.slow
@pytest.mark.parametrize(("during", "code"), [("ALARM", DONE), ("INSUFFICIENT_DATA", INCONCLUSIVE)])
def test_cloudwatch_alarm_must_be_raised(shop, monkeypatch, during, code):
    requests = []
    two_reads = 2 * len(cloudwatch.TYPES)  # each type of alarm needs its own request
    monkeypatch.setattr(ActiveFaults, "is_past_deadline", lambda *_: len(requests) > two_reads)
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "test")

    def describe_alarms(request):
        if is_scaled_down(shop):
            requests.append(request)
            put_alarms(world, during, "too-few-pods")
        else:
            put_alarms(world, "OK", "too-few-pods")
        return request.pass_on()

    with CloudServer() as server, answering(server, "monitoring:DescribeAlarms", describe_alarms):
        world = World(server)
        aws = f"platforms:\n  aws: {{regions: [{EU}], accounts: ['{HOME}'], endpoint: '{server.url}'}}"
        shop.config.write_text(shop.configure().read_text().replace("platforms:", aws))
        expected = "{cloudwatch: [too-few-pods], timeout: 10s, fires_within: 5m}"
        assert GameDays(shop).run(step(expected, hold="10m"))[0] == code


@pytest.mark.slow
def test_unreadable_alert_is_inconclusive(shop):
    shop.configure()
    with serving(lambda _: Reply(503) if is_scaled_down(shop) else QUIET) as server:
        code, report = GameDays(shop).run(step(probe(server.url)))
    assert code == INCONCLUSIVE
    assert "503" in explanation(report)["cause"]


@pytest.mark.slow
def test_safety_probe_ends_the_fault_before_the_alert_fires(shop):
    with serving(lambda _: Reply(500 if is_scaled_down(shop) else 200)) as page, serving(lambda _: QUIET) as server:
        shop.configure(safety=f"probes: [{{http: '{page.url}'}}]")
        code, report = GameDays(shop).run(step(probe(server.url, "fires_within: 5m"), hold="10m"))
    assert not is_scaled_down(shop)
    assert [result.fired.state for result in alert_results(shop)] == ["unknown"]
    assert (code, states(report)) == (INCONCLUSIVE, ["cut short"])


@pytest.mark.slow
def test_halt_before_the_alerts_time_is_up_is_no_miss(shop):
    def halt_during_the_fault():
        until("the fault", lambda: is_scaled_down(shop), BUSY)
        halt(config=shop.config, reason="an incident")

    shop.configure()
    with serving(lambda _: QUIET) as server, meanwhile(halt_during_the_fault):
        code, report = GameDays(shop).run(step(probe(server.url, "fires_within: 5m"), hold="10m"))
    assert not is_scaled_down(shop)
    assert [result.fired.state for result in alert_results(shop)] == ["unknown"]
    assert (code, states(report)) == (INCONCLUSIVE, ["cut short"])


@pytest.mark.slow
@pytest.mark.parametrize(("after", "code"), [(FIRING, FAILED), (Reply(503), INCONCLUSIVE)])
def test_alert_that_is_not_seen_to_clear_is_no_pass(shop, alert, after, code):
    shop.configure()
    expected = probe(alert(FIRING, after), "fires_within: 5m, recovers_within: 1s")
    assert GameDays(shop).run(step(expected, hold="10m"))[0] == code


@pytest.mark.parametrize("before", [FIRING, Reply(503)])
def test_alert_must_be_healthy_beforehand(shop, before):
    shop.configure()
    with serving(lambda _: before) as server:
        assert GameDays(shop).run(step(probe(server.url)))[0] == REFUSED
    assert shop.writes() == []


@pytest.mark.parametrize(
    ("what", "sends_requests"),
    [
        (FEWER, False),
        (f"{FEWER}, traffic: true", True),
        ("monkey: fewer", False),
        ("monkey: fewer, traffic: true", True),
    ],
)
def test_step_sends_test_requests_only_on_demand(shop, what, sends_requests):
    shop.configure(monkey("fewer", "scale-down, params: {to: 3}", callers="true"))
    with shop.app() as app:
        file = write_steps(shop, step(probe("http://127.0.0.1:9"), what=what))
        (loaded,) = load_gameday(file, known_names(app.context.loaded)).steps
        assert monkey_for_request(app.monkeys, loaded.json()).measures.sends_requests is sends_requests


@pytest.mark.parametrize(
    ("steps", "steady_state", "problem"),
    [
        (step(probe("http://a"), what="fault: pod-evict, target: shop/web"), "[]", "pod-evict is over in a moment"),
        (step(probe("http://a"), hold="1s"), "[]", "must be shorter than the fault's `hold`, which is 1 s"),
        (step(probe("http://a", "fires_within: 1s, tolerated: true")), "[]", "`tolerated` cannot be used"),
        (step(probe("http://a", "receiver: pager")), "[]", "applies only to an expected alert"),
        (step(probe("http://a", "fires_within: 1s, receiver: ''")), "[]", "receiver"),
        (step("{http: 'http://a', fires_within: 1s}"), "[]", "cannot be used with `http`"),
        (step(), f"[{probe('http://a')}]", "only to a step's own probes"),
    ],
)
def test_alert_that_cannot_be_checked_is_refused(shop, steps, steady_state, problem):
    shop.configure()
    with pytest.raises(ConfigError, match=problem):
        GameDays(shop).run(steps, steady_state=steady_state)


RULES = """\
groups:
  - name: shop
    rules:
      - {alert: TooFewPods, expr: 'replicas{deployment="web"} < 4'}
      - {alert: Misspelt, expr: 'replicas{deployment="wbe"} < 4'}
      - {alert: Silenced, expr: 'replicas{deployment="web"} < 4'}
      - {alert: Watchdog, expr: 'replicas{deployment="web"} > 0'}
"""


@pytest.fixture
def alertmanager(shop, tmp_path_factory):
    """The URL of a real Alertmanager, which gets its alerts from a real Prometheus that scrapes the shop."""

    def metrics(_request):
        replicas = shop.get("Deployment", "web")["spec"]["replicas"]
        return Reply(200, f'replicas{{deployment="web"}} {replicas}\n', {"Content-Type": "text/plain"})

    with ExitStack() as stack:
        exporter = stack.enter_context(serving(metrics))
        folder = tmp_path_factory.mktemp("alertmanager")
        routes = "{route: {receiver: nobody}, receivers: [{name: nobody}]}"
        options = (f"--storage.path={folder}/data", "--cluster.listen-address=")
        url = stack.enter_context(running("prometheus-alertmanager", folder, routes, *options))

        folder = tmp_path_factory.mktemp("prometheus")
        (folder / "rules.yaml").write_text(RULES)
        config = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["rules.yaml"],
            "alerting": {"alertmanagers": [{"static_configs": [{"targets": [url.removeprefix("http://")]}]}]},
            "scrape_configs": [
                {"job_name": "shop", "static_configs": [{"targets": [exporter.url.removeprefix("http://")]}]}
            ],
        }
        options = (f"--storage.tsdb.path={folder}/data", "--rules.alert.resend-delay=1s")
        stack.enter_context(running("prometheus", folder, json.dumps(config), *options))

        silence = {
            "matchers": [{"name": "alertname", "value": "Silenced", "isRegex": False}],
            "startsAt": "2020-01-01T00:00:00Z",
            "endsAt": "2100-01-01T00:00:00Z",
            "createdBy": "ann",
            "comment": "forgotten",
        }
        call(f"{url}/api/v2/silences", json.dumps(silence).encode())
        until("the first alert to arrive", lambda: b"Watchdog" in call(f"{url}/api/v2/alerts"), BUSY)
        yield url


def call(url, body=None):
    with urlopen(Request(url, body, {"Content-Type": "application/json"}), timeout=BUSY) as response:
        return response.read()


@pytest.mark.real
def test_real_alerts(shop, alertmanager, monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", 0.5)
    shop.configure()
    probes = [probe(alertmanager, "fires_within: 15s", name) for name in ("TooFewPods", "Misspelt", "Silenced")]
    code, _ = GameDays(shop).run(step(*probes, hold="16s"))
    working, misspelt, silenced = alert_results(shop)
    assert code == FAILED
    assert (working.fired.state, working.cleared.state) == ("seen", "seen")
    assert working.routing.receivers == ("nobody",)
    assert misspelt.fired.state == "missed"
    assert silenced.fired.state == "missed"
