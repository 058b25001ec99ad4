"""Stopping a task in an ECS shop, from the opt-in to the result, and `simian conform` for its services."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.embedded.aws import CloudServer
from tests.platforms.aws.cli import run_aws
from tests.platforms.aws.ecs import ECS, OPTED_IN, WEB, Containers, deployment
from tests.platforms.aws.trouble import failing
from tests.platforms.aws.world import HOME, NORTH, World, quick_botocore
from tests.stories.shop import DONE, FAILED, INCONCLUSIVE, KEY, REFUSED, monkey
from tools.command import Done, run_simian

pytestmark = pytest.mark.usefixtures("unwatched_new_tasks")

TASKS = monkey("tasks", "task-stop", on="aws")
RULES = "{name: rules, use: conformity, on: aws, schedule: {every: 1d}}"


@pytest.fixture(scope="module")
def cloud() -> Iterator[CloudServer]:
    with quick_botocore(), CloudServer() as server:
        yield server


@pytest.fixture
def ecs(cloud: CloudServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Containers:
    """An empty ECS, and in the current folder a fleet that stops tasks."""
    cloud.reset()
    monkeypatch.chdir(tmp_path)
    containers = Containers(World(cloud))
    configure(containers, TASKS)
    return containers


def configure(ecs: Containers, *monkeys: str, safety: str = "") -> None:
    aws = f"{{regions: [{NORTH}], accounts: ['{HOME}'], endpoint: '{ecs.world.server.url}'}}"
    lines = (f"key: {KEY}", f"platforms: {{aws: {aws}}}", f"safety: {{{safety}}}", f"monkeys: [{', '.join(monkeys)}]")
    Path("simian.yaml").write_text("\n".join(("fleet: shop", "dry_run: false", *lines)))


def simian(*words: str, **env: str) -> Done:
    return run_simian(*words, cwd=Path.cwd(), **env)


def commands(done: Done) -> list[str]:
    return [line.strip() for line in done.stdout.splitlines() if line.strip().startswith("aws ")]


@pytest.mark.slow
def test_a_service_opts_in_loses_a_task_and_opts_out(ecs: Containers) -> None:
    ecs.balanced_service()
    assert simian("once", "tasks").returncode == REFUSED
    opt_in, opt_out = commands(simian("why", "web", "--verbose"))
    assert f"--resource-arn {ECS}:service/shop/web " in opt_in
    run_aws(ecs.world, opt_in)

    done = simian("once", "tasks")
    assert (done.returncode, "shop/web lost a task" in done.stdout) == (DONE, True), done.stdout
    (stopped,) = ecs.tasks(desired="STOPPED")
    assert stopped["stoppedReason"] == f"Simian Army: task-stop by fleet shop, run {done.stdout.split()[1]}"
    assert stopped["taskArn"][-32:] in simian("audit", "--target", "shop/web").stdout
    assert "cooldown" in simian("why", "shop/web").stdout, "the new task is in the same group"

    run_aws(ecs.world, opt_out)
    assert "simian-army/opt-out=true on Service" in simian("why", "shop/web").stdout


@pytest.mark.slow
def test_a_service_that_starts_no_new_task_fails(ecs: Containers) -> None:
    configure(ecs, TASKS, safety="recovery_limit: 1s")
    ecs.service(tags=OPTED_IN)
    ecs.state.is_paused = True
    done = simian("once", "tasks")
    assert (done.returncode, f"2 of 3 tasks in {WEB} were healthy" in done.stdout) == (FAILED, True), done.stdout
    assert simian("ready", "shop/web").returncode != DONE


def test_a_service_that_is_deleted_meanwhile_has_not_recovered(ecs: Containers) -> None:
    ecs.service(tags=OPTED_IN)

    def gone_after_the_stop(answer: dict[str, object]) -> dict[str, object]:
        return {"failures": [{"arn": "web", "reason": "MISSING"}]} if ecs.world.writes() else answer

    with ecs.altered("ecs:DescribeServices", gone_after_the_stop):
        done = simian("once", "tasks")
    assert done.returncode == INCONCLUSIVE, done.stdout
    assert "could not be confirmed" in done.stdout and "recovered after" not in done.stdout


@pytest.mark.slow
def test_a_stop_with_an_unclear_answer_is_not_repeated(ecs: Containers) -> None:
    ecs.service(tags=OPTED_IN)
    with failing(ecs.world.server, "ecs:StopTask", "ServerException", 500):
        assert simian("once", "tasks").returncode == INCONCLUSIVE
    assert ecs.world.writes() == ["StopTask"]


@pytest.mark.slow
def test_guards_count_the_tasks_of_the_service(ecs: Containers) -> None:
    own, *_ = ecs.service("simian", OPTED_IN)
    ecs.service("cart", OPTED_IN, desiredCount=2)
    ecs.service("web", OPTED_IN, desiredCount=4)[0]["lastStatus"] = "PENDING"
    assert "34% of 2 tasks" in simian("why", "cart").stdout
    assert f"3 of 4 tasks in {WEB} are healthy, and 1 is missing" in simian("why", "web").stdout
    assert simian("once", "tasks", SIMIAN_TASK=own["taskArn"]).returncode == REFUSED
    assert ecs.world.writes() == []


@pytest.mark.slow
def test_no_command_tags_a_service_with_an_old_arn(ecs: Containers) -> None:
    ecs.service()
    ecs.state.changed["web"] = {"serviceArn": f"{ECS}:service/web"}
    done = simian("why", "web", "--verbose")
    assert commands(done) == []
    assert "service/web uses the old ARN format, which does not support tags: migrate to the long ARN" in done.stdout


@pytest.mark.slow
@pytest.mark.parametrize("monkeys", [(TASKS,), (TASKS, RULES)])
def test_conform_reports_what_would_make_the_fault_hurt(ecs: Containers, monkeys: tuple[str, ...]) -> None:
    configure(ecs, *monkeys)
    for name in ("cart", "logs", "cron"):
        ecs.service(name, desiredCount=1)
    ecs.service("web")
    one_subnet = {"awsvpcConfiguration": {"subnets": ["subnet-1"]}}
    ecs.state.changed |= {
        "logs": {"schedulingStrategy": "DAEMON"},
        "cron": {"deploymentConfiguration": {"maximumPercent": 100}},
        "web": {"deployments": [deployment("FAILED")], "networkConfiguration": one_subnet},
    }
    findings = json.loads(simian("conform", "--json").stdout)["findings"]
    assert [(finding["target"].rpartition("/")[2], finding["rule"]) for finding in findings] == [
        ("cart", "service-tasks"),
        ("cron", "service-tasks"),
        ("web", "service-one-subnet"),
        ("web", "service-launches"),
    ]
    assert commands(simian("conform", "shop/cron")) == [], "it may have to run alone"
    run_aws(ecs.world, *commands(simian("conform", "shop/cart")))
    assert len(ecs.tasks("cart")) == 2


@pytest.mark.slow
def test_a_rule_for_services_can_be_required(ecs: Containers) -> None:
    configure(ecs, TASKS, safety="conformity: [service-one-subnet]")
    ecs.service(tags=OPTED_IN)
    assert "can be targeted now" in simian("why", "web").stdout
    ecs.state.changed["web"] = {"networkConfiguration": {"awsvpcConfiguration": {"subnets": ["subnet-1"]}}}
    assert "conformity: service-one-subnet" in simian("why", "web").stdout


@pytest.mark.slow
def test_services_that_cannot_be_read_are_unchecked_and_the_rest_is_checked(ecs: Containers) -> None:
    configure(ecs, TASKS, RULES)
    ecs.world.group("hosts", 1)
    ecs.service(tags=OPTED_IN)
    with failing(ecs.world.server, "ecs:ListServices"):
        done = simian("conform")
        assert "can be targeted now" in simian("why", "web").stdout
    assert "asg-one-zone" in done.stdout
    assert "services were not checked" in done.stdout + done.stderr


@pytest.mark.slow
def test_a_fleet_without_the_fault_asks_ecs_nothing_unless_it_names_a_rule(ecs: Containers) -> None:
    ecs.service(desiredCount=1)
    groups = monkey("groups", "asg-suspend", on="aws")
    for monkeys in ((groups,), (groups, RULES)):
        configure(ecs, *monkeys)
        assert (simian("conform").returncode, simian("check").returncode) == (DONE, DONE)
    assert "ecs" not in {request.service for request in ecs.world.server.asked}
    configure(ecs, RULES.replace("}}", "}, with: {rules: [service-tasks]}}"))
    assert "has one task" in simian("conform").stdout
