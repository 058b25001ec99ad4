"""CloudWatch alarms are found by name or prefix in all configured regions, and one in ALARM is unhealthy."""

import re
from collections.abc import Iterator
from datetime import timedelta

import pytest

from simian_army.config.steady_state import CLOUDWATCH_LAG
from simian_army.core.plugins.ports.aws import PERIOD, SETTLING
from simian_army.core.util.errors import PlatformError
from simian_army.embedded.aws import CloudServer
from simian_army.embedded.aws_additions.base import write_answer
from simian_army.platforms.aws.cloudwatch import AlarmReader, Metric, MetricReader
from simian_army.platforms.aws.platform import Aws
from simian_army.safety.probes.cloudwatch import CloudWatchMetricProbe, CloudWatchProbe
from simian_army.safety.probes.probe import ProbeResult
from tests.crash.api_faults.faulty_proxy import FaultyProxy
from tests.platforms.aws.trouble import answering
from tests.platforms.aws.world import HOME, World, connected
from tests.safety.probes.alarms import EU, put_alarms
from tests.safety.probes.probing import CLOCK, run_probe
from tests.stub_server import serving
from tools.cluster.waiting import BUSY

US = "us-east-1"


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    """An AWS for all tests of this file: each has alarms with a prefix of its own."""
    with CloudServer() as server:
        yield World(server)


@pytest.fixture(scope="module")
def aws(world: World) -> Iterator[Aws]:
    with world.connected(regions=(EU, US), page_size=200, timeout=BUSY) as aws:
        yield aws


def check(aws: Aws, *names: str, scopes: tuple[str, ...] = ("*",), insufficient_data: bool = False) -> ProbeResult:
    return run_probe(CloudWatchProbe(AlarmReader(aws.finder.lists), names, scopes, insufficient_data, BUSY))


def find(aws: Aws, *names: str) -> list[str]:
    return sorted(alarm.name for alarm in AlarmReader(aws.finder.lists).alarms(names, ["*"]))


@pytest.mark.slow
def test_a_raised_alarm_is_a_problem_until_it_is_over(world: World, aws: Aws) -> None:
    put_alarms(world, "ALARM", "raised")
    result = check(aws, "raised")
    assert not result.fine and not result.doubt
    assert result.words == f"cloudwatch raised: raised in {HOME}/{EU} is ALARM (somebody said so)"
    put_alarms(world, "OK", "raised")
    assert check(aws, "raised").words == "cloudwatch raised: no alarms are firing (1 checked)"


@pytest.mark.slow
def test_an_alarm_without_data_and_a_name_without_an_alarm_are_problems(world: World, aws: Aws) -> None:
    put_alarms(world, "INSUFFICIENT_DATA", "no-data")
    for names, expected in (
        (("no-data",), "set insufficient_data: true"),
        (("no-data", "no-date"), "alarm no-date was not found; check the name"),
        (("nothing-*",), "alarm nothing-* was not found"),
    ):
        result = check(aws, *names)
        assert not result.fine and result.doubt
        assert expected in result.words
    assert check(aws, "no-data", insufficient_data=True).fine


def test_a_prefix_finds_alarms_in_every_region_that_is_meant(world: World, aws: Aws) -> None:
    put_alarms(world, "OK", "shop-errors")
    put_alarms(world, "ALARM", "shop-latency", region=US)
    assert f"shop-latency in {HOME}/{US} is ALARM" in check(aws, "shop-*").words
    assert check(aws, "shop-*", scopes=(f"*/{EU}",)).fine
    with pytest.raises(PlatformError, match="no configured account/region matches"):
        AlarmReader(aws.finder.lists).alarms(["shop"], ["*/eu-north-1"])


@pytest.mark.slow
def test_more_alarms_than_aws_returns_at_once_are_all_found(world: World, aws: Aws) -> None:
    names = [f"many-{number:03}" for number in range(130)]
    put_alarms(world, "OK", *names)
    assert find(aws, "many-*") == names
    with (
        serving(FaultyProxy(world.server.url)) as proxy,
        connected(proxy.url, page_size=500, timeout=BUSY) as through_proxy,
    ):
        assert find(through_proxy, *names) == names
    requests = [request.content.decode() for request in proxy.requests if b"many-" in request.content]
    counts = [len(re.findall(r"many-\d+", request)) for request in requests]
    assert counts == [100] * 3 + [30] * 3, "AWS allows 100 names"
    types = [re.findall(r"\w+Alarm\b", request) for request in requests]
    assert types == [["MetricAlarm"], ["CompositeAlarm"], ["LogAlarm"]] * 2


def test_the_newest_value_of_a_metric_must_be_within_its_limits(world: World, aws: Aws) -> None:
    def probe(most: float, region: str = EU, path: str = "/pay") -> ProbeResult:
        metric = Metric("Shop", "Errors", {"Path": path}, "Sum")
        reader = MetricReader(aws.finder.lists)
        return run_probe(CloudWatchMetricProbe(reader, metric, (f"*/{region}",), None, most, CLOCK, BUSY))

    at = CLOCK.now() - timedelta(seconds=90)
    dimensions = [{"Name": "Path", "Value": "/pay"}]
    datum = {"MetricName": "Errors", "Dimensions": dimensions, "Value": 3.0, "Timestamp": at}
    world.api("cloudwatch", EU).put_metric_data(Namespace="Shop", MetricData=[datum])
    result = probe(most=2)
    assert (result.fine, result.doubt, result.value) == (False, False, 3.0)
    assert result.words == "cloudwatch Sum of Shop/Errors (Path=/pay) is 3, the maximum is 2"
    assert probe(most=3).fine
    assert probe(most=3, path="/basket").doubt
    assert "2 regions match" in probe(most=3, region="*").words


def put_counts(world: World, name: str, counts: dict[int, float], **dimensions: str) -> None:
    """Publish a count for each of these ages in seconds."""
    pairs = [{"Name": key, "Value": value} for key, value in dimensions.items()]
    data = [
        {"MetricName": name, "Dimensions": pairs, "Value": count, "Timestamp": CLOCK.now() - timedelta(seconds=age)}
        for age, count in counts.items()
    ]
    world.api("cloudwatch", EU).put_metric_data(Namespace="Shop", MetricData=data)


def sum_probe(aws: Aws, name: str, least: float | None, most: float | None = None) -> CloudWatchMetricProbe:
    metric = Metric("Shop", name, {}, "Sum")
    return CloudWatchMetricProbe(MetricReader(aws.finder.lists), metric, (f"*/{EU}",), least, most, CLOCK, BUSY)


def test_minimum_of_a_count_uses_settled_minutes(world: World, aws: Aws) -> None:
    put_counts(world, "Requests", {10: 5, 270: 600})
    result = run_probe(sum_probe(aws, "Requests", least=100))
    assert (result.fine, result.value) == (True, 600)
    assert CLOUDWATCH_LAG + result.lag > PERIOD + SETTLING, "the fault's last minute must settle"
    assert not run_probe(sum_probe(aws, "Requests", least=700)).fine


def test_maximum_of_a_count_does_not_wait(world: World, aws: Aws) -> None:
    put_counts(world, "Retries", {10: 900, 270: 600})
    result = run_probe(sum_probe(aws, "Retries", least=100, most=800))
    assert (result.fine, result.value) == (False, 900)


def test_metric_without_data_is_reported(world: World, aws: Aws) -> None:
    put_counts(world, "Known", {10: 1})
    put_counts(world, "PerGroup", {10: 1}, TargetGroup="web")
    warnings = {name: sum_probe(aws, name, least=0).describe_missing_data() for name in ("Known", "PerGroup", "Typo")}
    assert [name for name, warning in warnings.items() if "two weeks" in warning] == ["PerGroup", "Typo"]


@pytest.mark.parametrize(("periods", "wait", "is_named"), [(1, 210, False), (7, 570, False), (15, 600, True)])
def test_run_waits_for_an_alarms_evaluation_period(
    world: World, aws: Aws, periods: int, wait: int, is_named: bool
) -> None:
    name = f"periods-{periods}"
    put_alarms(world, "OK", name, periods=periods)
    result = check(aws, name)
    assert CLOUDWATCH_LAG + result.lag == wait
    assert (name in result.caveat) is is_named


def test_alarm_without_a_period_is_named(world: World, aws: Aws) -> None:
    composite = {"CompositeAlarms": [{"AlarmName": "any-of", "StateValue": "OK"}]}
    with answering(world.server, "monitoring:DescribeAlarms", lambda request: write_answer(request, composite)):
        assert "any-of has no period" in check(aws, "any-of").caveat


def check_alarm(world: World, aws: Aws, kind: str, **fields: object) -> ProbeResult:
    alarms = {kind: [{"AlarmName": "errors", **fields}]}
    with answering(world.server, "monitoring:DescribeAlarms", lambda request: write_answer(request, alarms)):
        return check(aws, "errors")


@pytest.mark.parametrize("state", ["PARTIAL_DATA", "EVALUATION_ERROR", "EVALUATION_FAILURE"])
def test_alarm_that_was_not_fully_evaluated_is_inconclusive(world: World, aws: Aws, state: str) -> None:
    assert check_alarm(world, aws, "MetricAlarms", StateValue="OK", EvaluationState=state).doubt


@pytest.mark.parametrize(
    ("actions", "is_missed"),
    [({"ActionsEnabled": True}, False), ({"ActionsEnabled": False}, True), ({"ActionsSuppressedBy": "Alarm"}, True)],
)
def test_alarm_without_working_actions_fires_but_notifies_nobody(world: World, aws: Aws, actions, is_missed) -> None:
    result = check_alarm(world, aws, "CompositeAlarms", StateValue="ALARM", **actions)
    assert (result.fine, result.doubt) == (False, False)
    assert bool(result.routing and result.routing.state == "missed") is is_missed
