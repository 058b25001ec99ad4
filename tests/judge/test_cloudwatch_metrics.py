"""During a fault, CloudWatch metrics are compared by a dimension that identifies each member."""

from collections.abc import Iterator
from datetime import timedelta

import pytest

from simian_army.core.model.entities import Target
from simian_army.core.util.clock import SystemClock
from simian_army.embedded.aws import CloudServer
from simian_army.judge.comparison import ComparisonSettings
from simian_army.judge.metrics.cloudwatch import CloudWatchMetrics
from simian_army.judge.metrics.members import Members
from simian_army.judge.metrics.series import Buckets
from simian_army.judge.model import Metric, Rules
from simian_army.platforms.aws.cloudwatch import Metric as CloudMetric
from simian_army.testing import FakeClock
from tests.judge.metrics import noisy
from tests.platforms.aws.world import World

MINUTES = 90
HOLD = 10
NAMES = ("i-1", "i-2", "i-3", "i-4")


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    with CloudServer() as server:
        yield World(server)


def instance(name: str) -> Target:
    return Target("aws", "instance", name, name, "", "asg/web", None, {})


@pytest.mark.parametrize(("factor", "fine"), [(1, True), (3, False)])
def test_members_are_compared_by_their_mean(world: World, factor: int, *, fine: bool) -> None:
    """The fault on the first two of four instances began 25 minutes ago."""
    now = SystemClock().now().replace(second=30)
    began = now - timedelta(minutes=25)
    metric = f"Busy{factor}"  # moto ignores the namespace in a query with dimensions, and would mix the cases
    clients = world.api("cloudwatch")
    for number, name in enumerate(NAMES):
        data = [
            {
                "MetricName": metric,
                "Dimensions": [{"Name": "InstanceId", "Value": name}],
                "Timestamp": (time := now - timedelta(minutes=minute)),
                "Value": value * (factor if name in NAMES[:2] and time > began else 1),
            }
            for minute, value in enumerate(noisy(10 * (1 + number % 2), MINUTES, seed=number))
        ]
        clients.put_metric_data(Namespace="Shop", MetricData=data)
    busy = CloudMetric("Shop", metric, {"InstanceId": "$members"}, "Average")
    targets = [instance(name) for name in NAMES]
    clock = FakeClock(began)
    with world.connected() as aws:
        source = CloudWatchMetrics(aws.finder.lists, (busy,), ("*",))
        run = ComparisonSettings(source, clock, (Metric("busy", role="guard"),), 60, Rules(planned=HOLD))()
        run.add_fault(targets[0], targets[1:2], targets)
        before = run.add_sample("before", targets[:1])
        assert before.sample.fine, before.detail
        clock.advance(60 * (HOLD + 2))  # values come two minutes late
        during = run.add_sample("during", targets[:1])
    assert during.sample.fine is fine, during.detail


@pytest.mark.slow
def test_members_without_errors_count_as_0_in_the_mean(world: World) -> None:
    """One of two affected instances has 8 errors a minute, and CloudWatch has nothing of the others."""
    now = SystemClock().now().replace(second=30)
    data = [
        {
            "MetricName": "Errors",
            "Dimensions": [{"Name": "InstanceId", "Value": "i-1"}],
            "Timestamp": now - timedelta(minutes=minute),
            "Value": 8,
        }
        for minute in range(10)
    ]
    world.api("cloudwatch").put_metric_data(Namespace="Failing", MetricData=data)
    errors = CloudMetric("Failing", "Errors", {"InstanceId": "$members"}, "Sum")
    groups = [Members(NAMES[:2], "eu-west-1"), Members(NAMES[2:], "eu-west-1")]
    with world.connected() as aws:
        source = CloudWatchMetrics(aws.finder.lists, (errors,), ("*",), missing=(0,))
        affected, unaffected = source.read(groups, Buckets.until(now.timestamp(), 60, 5))
    assert (affected, unaffected) == ([{"": [4] * 5}], [{"": [0] * 5}])
