"""A zonal shift of a shop behind a load balancer, with the default guards."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from simian_army.agent.temporary_monkeys import monkey_for_step
from simian_army.app.build import App, build_app
from simian_army.app.context import open_context, read_config
from simian_army.cli.revert import revert
from simian_army.cli.why import why
from simian_army.config.gameday import load_gameday
from simian_army.core.events.event import Phase
from simian_army.core.util.errors import ConfigError
from simian_army.embedded.aws import CloudServer
from simian_army.embedded.aws_additions.auto_scaling import AutoScaling
from simian_army.engine.check import scene_of
from simian_army.features.gameday.build import known_names
from simian_army.features.gameday.start import check_targets
from simian_army.platforms.aws.refreshes import READ_REFRESHES
from tests.platforms.aws.cli import run_aws
from tests.platforms.aws.trouble import failing
from tests.platforms.aws.world import HOME, LATER, quick_botocore
from tests.platforms.aws.zones import OPTED_IN, A, B, C, ZonalWorld
from tests.stories.pooled_caller import wait_for
from tests.stories.shop import (
    DONE,
    KEY,
    NOON,
    Clock,
    FakeWatchdog,
    denials,
    events,
    monkey,
    result,
    run_monkey,
    skip_time,
)


@pytest.fixture
def world() -> Iterator[ZonalWorld]:
    with quick_botocore(), CloudServer() as server:
        world = ZonalWorld(server)
        world.balancers.make("shop", OPTED_IN)
        yield world


def configure(folder: Path, url: str, hold: str = "1m", fault: str = "zone-shift") -> Path:
    file = folder / "simian.yaml"
    file.write_text(
        f"fleet: shop\nkey: {KEY}\ndry_run: false\n"
        f"platforms: {{aws: {{regions: [eu-west-1], accounts: ['{HOME}'], endpoint: '{url}'}}}}\n"
        f"monkeys:\n  - {monkey('zones', fault, on='aws', hold=hold)}\n"
    )
    return file


@contextmanager
def agent(config: Path, clock: Clock | None = None) -> Iterator[App]:
    with open_context(read_config(config), clock=clock or Clock()) as context, build_app(context) as app:
        app.fault_holder.watchdog = FakeWatchdog()
        context.lease.acquire()
        yield app


def test_guards_learn_of_our_active_shift(world: ZonalWorld, tmp_path: Path) -> None:
    with agent(configure(tmp_path, world.server.url)) as app:
        (shift,) = run_monkey(app, "zones").taken
        scene = scene_of(app.engine.context, app.monkeys_by_name["zones"], shift.fault, None)
    assert scene.zone_shifts == ["zone-shift"]


def test_a_zone_is_left_until_the_deadline(world: ZonalWorld, tmp_path: Path) -> None:
    clock = Clock()
    with agent(configure(tmp_path, world.server.url), clock) as app:
        outcome = run_monkey(app, "zones")
        assert (denials(outcome), world.left_zones()) == ({}, [B])
        clock.passed += 60
        judged = result(app, outcome.run.id)
    assert judged["outcome"] == "clean" and judged["detail"].startswith("3 of 3 targets")
    assert world.writes() == ["StartZonalShift", "CancelZonalShift"]


@pytest.mark.slow
def test_an_autoshift_ends_ours_at_once_even_if_the_balancer_cannot_be_read(world: ZonalWorld, tmp_path: Path) -> None:
    with agent(configure(tmp_path, world.server.url, "1h")) as app:
        run = run_monkey(app, "zones").run.id
        world.arc.autoshifts[C] = LATER
        with failing(world.server, "elasticloadbalancing:DescribeLoadBalancers"):
            app.fault_holder.tick()  # sees it
            app.fault_holder.tick()  # reverts
            assert world.left_zones() == []
        judged = result(app, run)
    assert judged["outcome"] == "inconclusive"
    assert judged["detail"].startswith(f"the fault ended early: AWS is shifting traffic away from {C} (autoshift)")


def attach_group(world: ZonalWorld) -> None:
    """Replace the shop's targets with the Auto Scaling group ``web``, which has not opted in itself."""
    world.server.reset()
    world = ZonalWorld(world.server)  # the first one has cached subnets that no longer exist
    world.scaling_groups.make("web", {})
    world.balancers.make("shop", OPTED_IN, list(world.instances()))
    world.api("autoscaling").attach_load_balancer_target_groups(
        AutoScalingGroupName="web", TargetGroupARNs=[world.target_group("shop")]
    )


@pytest.mark.slow
def test_shift_waits_for_a_refresh_behind_the_balancer(world: ZonalWorld, tmp_path: Path) -> None:
    attach_group(world)
    world.scaling_groups.make("batch", {})
    refreshes = {
        name: world.api("autoscaling").start_instance_refresh(AutoScalingGroupName=name)["InstanceRefreshId"]
        for name in ("batch", "web")
    }
    with agent(configure(tmp_path, world.server.url)) as app:
        assert refreshes["web"] in str(denials(run_monkey(app, "zones")))
    assert world.writes() == []


@pytest.mark.slow
def test_refresh_behind_the_balancer_is_a_release(world: ZonalWorld, tmp_path: Path) -> None:
    attach_group(world)
    scaling = world.server.addition(AutoScaling)
    scaling.clock = Clock()
    with agent(configure(tmp_path, world.server.url), scaling.clock) as app:
        run = run_monkey(app, "zones").run.id
        world.api("autoscaling").start_instance_refresh(AutoScalingGroupName="web")
        world.targets.states[next(iter(world.instances()))] = "initial"
        skip_time(scaling, app, 60)
        wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))
        skip_time(scaling, app, 600)
        assert result(app, run)["outcome"] == "inconclusive"


@pytest.mark.slow
def test_result_says_that_refreshes_could_not_be_read(world: ZonalWorld, tmp_path: Path) -> None:
    attach_group(world)
    clock = Clock()
    with agent(configure(tmp_path, world.server.url), clock) as app, failing(world.server, READ_REFRESHES):
        run = run_monkey(app, "zones").run.id
        clock.passed += 60
        judged = result(app, run)
    assert (judged["outcome"], READ_REFRESHES in str(judged)) == ("clean", True)


@pytest.mark.slow
def test_a_start_without_a_clear_answer_is_not_repeated(world: ZonalWorld, tmp_path: Path) -> None:
    with agent(configure(tmp_path, world.server.url, "1h")) as app:
        with failing(world.server, "arc-zonal-shift:StartZonalShift", "InternalServerException", 500):
            run = run_monkey(app, "zones").run.id
        assert result(app, run)["outcome"] == "inconclusive"
    assert world.writes() == ["StartZonalShift"]


@pytest.mark.slow
def test_each_target_group_must_opt_in(world: ZonalWorld, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    config = configure(tmp_path, world.server.url)
    group = world.target_group("shop")
    world.api("elbv2").remove_tags(ResourceArns=[group], TagKeys=[*OPTED_IN])
    why(["shop"], config=config)
    printed = " ".join(capsys.readouterr().out.replace("\\\n", "").split())
    command = printed.partition("To allow it (blast-radius): ")[2].partition("=enabled")[0] + "=enabled"
    assert command.endswith(f"--resource-arn-list {group} --tags simian-army/chaos=enabled")
    run_aws(world, command)  # moto accepts it, but tags no target group in this way
    world.api("elbv2").add_tags(ResourceArns=[group], Tags=[{"Key": "simian-army/chaos", "Value": "enabled"}])
    with agent(config) as app:
        run = run_monkey(app, "zones").run.id
        assert world.left_zones() == [B]
        world.api("elbv2").add_tags(ResourceArns=[group], Tags=[{"Key": "simian-army/opt-out", "Value": "true"}])
        assert "simian-army/opt-out=true on the target-group" in result(app, run)["detail"]
    assert [shift["status"] for shift in world.arc.shifts] == ["CANCELED"]


@pytest.mark.slow
@pytest.mark.parametrize("by", ["the next agent", "simian revert"])
def test_a_shift_is_cancelled_without_ledger_and_record(world: ZonalWorld, tmp_path: Path, by: str) -> None:
    with agent(configure(tmp_path, world.server.url, "1h")) as app:
        run = run_monkey(app, "zones").run.id
    assert world.left_zones() == [B]
    (elsewhere := tmp_path / "elsewhere").mkdir()
    config = configure(elsewhere, world.server.url, "1h")
    if by == "simian revert":
        (elsewhere / "simian.db").write_text("this is no database")
        assert revert(every=True, config=config) == DONE
    else:
        with agent(config) as app:
            assert app.recovery.recover() == 1
            result(app, run)
            assert events(app, Phase.ADOPTED)[0].data["by"] == "mark"
    assert world.left_zones() == []


@pytest.mark.slow
def test_the_steps_of_a_game_day_leave_one_zone_together(world: ZonalWorld, tmp_path: Path) -> None:
    world.scaling_groups.make("web", OPTED_IN)
    world.clusters.make("prod", {})
    config = configure(tmp_path, world.server.url)
    day = tmp_path / "day.yaml"
    day.write_text(
        "name: a zone\nsteps:\n"
        "  - {fault: zone-shift, target: load-balancer shop, params: {zone: eu-west-1a}, overlap: true}\n"
        "  - {fault: zone-shift, target: asg web, overlap: true}\n"
        "  - {fault: zone-shift, target: eks-cluster prod, params: {all_pods_of: [prod]}}\n"
    )
    plan = load_gameday(day, known_names(read_config(config)))
    with agent(config) as app:
        check_targets(app.monkeys, plan)
        for second, step in enumerate(plan.steps):
            entry = monkey_for_step(app.monkeys, step)
            assert denials(app.engine.fire_at(step.target, entry, NOON.replace(second=second))) == {}
    assert world.left_zones() == [A, A, A]


def test_a_short_hold_or_a_region_is_a_mistake_in_the_file(tmp_path: Path) -> None:
    url = "http://127.0.0.1:1"
    day = tmp_path / "day.yaml"
    with pytest.raises(ConfigError, match=r"yaml:6 monkeys\[0\].hold: zone-shift requires .* at least 1 min, not 59 s"):
        read_config(configure(tmp_path, url, "59s"))
    with pytest.raises(ConfigError, match="zone 'eu-west-1' is not a zone name"):
        read_config(configure(tmp_path, url, fault="zone-shift, params: {zone: eu-west-1}"))
    day.write_text("name: x\nsteps:\n  - {monkey: zones, hold: 30s}\n  - {fault: zone-shift, target: a, hold: 5s}\n")
    with pytest.raises(ConfigError) as caught:
        load_gameday(day, known_names(read_config(configure(tmp_path, url))))
    assert [(mistake.line, mistake.path) for mistake in caught.value.mistakes] == [
        (3, "steps[0].hold"),
        (4, "steps[1].hold"),
    ]
