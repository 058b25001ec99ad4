"""A steady state and a judge can read their metrics from CloudWatch, even for faults on Kubernetes."""

from collections.abc import Iterator
from datetime import timedelta

import pytest

from simian_army.cli.once import once
from simian_army.config import steady_state
from simian_army.core.util.clock import SystemClock
from simian_army.embedded.aws import CloudServer
from simian_army.measuring import sampling
from simian_army.safety.probes import cloudwatch
from tests.judge.metrics import noisy
from tests.platforms.aws.stub import HOME
from tests.platforms.aws.world import World
from tests.safety.probes.alarms import put_alarms
from tests.stories.shop import DONE, REFUSED, Shop, monkey


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch) -> Iterator[World]:
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "test")
    monkeypatch.setattr(sampling, "AFTER", 0.5)
    monkeypatch.setattr(steady_state, "CLOUDWATCH_LAG", 0.0)
    with CloudServer() as server:
        yield World(server)


def put(world: World, pod: str, values: list[float]) -> None:
    """Publish one value for each of the last minutes, the newest first."""
    now = SystemClock().now()
    data = [
        {
            "MetricName": "Busy",
            "Dimensions": [{"Name": "Pod", "Value": pod}],
            "Timestamp": now - timedelta(minutes=minute),
            "Value": value,
        }
        for minute, value in enumerate(values)
    ]
    world.api("cloudwatch").put_metric_data(Namespace="Shop", MetricData=data)


def configure(shop: Shop, world: World, fault: str, **keys: str) -> None:
    """Have the monkey ``pods`` inject this fault, with these keys."""
    file = shop.configure(monkey("pods", fault, select="{labels: app=web}", **keys))
    aws = f"platforms:\n  aws: {{regions: [eu-west-1], accounts: ['{HOME}'], endpoint: '{world.server.url}'}}"
    file.write_text(file.read_text().replace("platforms:", aws))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("busy", "more", "code"), [(1.0, "", DONE), (3.0, "", REFUSED), (None, "", REFUSED), (None, ", missing: 0", DONE)]
)
def test_a_metric_of_cloudwatch_can_be_the_steady_state(
    shop: Shop, world: World, busy: float | None, more: str, code: int
) -> None:
    if busy is not None:
        put(world, "all", [busy] * 3)
    probe = f"{{cloudwatch_metric: Shop/Busy, dimensions: {{Pod: all}}, max: 2{more}}}"
    configure(shop, world, "pod-evict", steady_state=f"[{probe}]")
    assert once("pods", config=shop.config) == code


def test_pass_names_an_alarm_that_needs_longer_than_the_run(
    shop: Shop, world: World, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(cloudwatch, "LONGEST_WINDOW", 0.0)
    put_alarms(world, "OK", "errors", periods=15)
    configure(shop, world, "pod-evict", steady_state="[{cloudwatch: [errors]}]")
    assert once("pods", config=shop.config) == DONE
    assert "errors evaluates 15" in " ".join(capsys.readouterr().out.split())


def test_groups_that_differ_on_cloudwatch_get_no_fault(
    shop: Shop, world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    slow, *others = shop.pods("web")
    put(world, slow, noisy(2.0, 70))
    for seed, pod in enumerate(others):
        put(world, pod, noisy(1.0, 70, seed))
    metric = "{name: busy, cloudwatch_metric: Shop/Busy, dimensions: {Pod: $members}}"
    configure(shop, world, "pod-failure", hold="10m", judge=f"{{cloudwatch: eu-west-1, metrics: [{metric}]}}")
    assert once("pods", config=shop.config, target=f"shop/{slow}") == REFUSED
    assert "busy: the affected and control groups already differ before the fault" in " ".join(
        capsys.readouterr().out.split()
    )
