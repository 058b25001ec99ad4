"""Finding ECS tasks, and checking the health of their service."""

from collections import Counter
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest

from simian_army.core.model.entities import Health, Selector
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.embedded.aws_additions.base import write_answer
from simian_army.faults.aws.task_stop import TaskStop
from simian_army.platforms.aws.platform import Aws
from simian_army.safety.opt_in import consent
from tests.platforms.aws.ecs import ECS, OPTED_IN, WEB, Containers, deployment, task_set
from tests.platforms.aws.trouble import answering, failing
from tests.platforms.aws.world import NORTH, World

TASKS = Selector("task")


@pytest.fixture
def ecs(world: World) -> Containers:
    return Containers(world)


@pytest.fixture
def aws(world: World) -> Iterator[Aws]:
    with world.connected() as connected:
        yield connected


def services(aws: Aws, **selector: Any) -> set[str]:
    return {target.name.rpartition("/")[0] for target in aws.find(Selector("task", **selector))}


def health(aws: Aws) -> Health:
    return aws.health(aws.find(TASKS)[0])


def test_a_task_belongs_to_its_service_and_cluster(ecs: Containers, aws: Aws) -> None:
    first, starting, stopping = ecs.service(tags={"team": "shop"})
    starting["lastStatus"] = "PENDING"
    stopping["desiredStatus"] = "STOPPED"
    (task,) = aws.find(TASKS)
    assert (task.id, task.name) == (first["taskArn"], f"shop/web/{first['taskArn'][-32:]}")
    assert (task.group, task.replaced) == (WEB, True)
    levels = [(level.name, level.labels) for level in task.levels]
    assert levels == [(f"{ECS}:service/shop/web", {"team": "shop"}), (f"{ECS}:cluster/shop", {})]
    assert task.facts["places"]["zone"] == [f"{NORTH}a"]
    assert task.created
    assert abs(SystemClock().now() - task.created) < timedelta(hours=1)
    assert aws.read(task) == task


@pytest.mark.slow
def test_the_nearest_tag_decides(ecs: Containers, aws: Aws) -> None:
    ecs.service("web", desiredCount=1)
    own, other = ecs.service("cart", {"simian-army/chaos": "disabled"}, desiredCount=2)
    own["tags"] = [{"key": key, "value": value} for key, value in OPTED_IN.items()]
    ecs.tag("cluster/shop", OPTED_IN)
    denied = [task.id for task in aws.find(TASKS) if not consent("chaos", "task-stop", task).allowed]
    assert denied == [other["taskArn"]]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("propagation", "service_tags", "task_tags", "is_allowed"),
    [
        ("SERVICE", OPTED_IN, OPTED_IN, True),
        ("SERVICE", {}, OPTED_IN, False),
        ("SERVICE", {}, {"simian-army:chaos.task-stop": "enabled"}, False),
        ("SERVICE", OPTED_IN, {"simian-army/opt-out": "true"}, False),
        ("SERVICE", OPTED_IN, {"simian-army/chaos": "disabled"}, False),
        ("TASK_DEFINITION", {}, OPTED_IN, True),
    ],
)
def test_copied_opt_in_ends_when_the_service_loses_it(ecs, aws, *, propagation, service_tags, task_tags, is_allowed):
    (task,) = ecs.service(tags=service_tags, desiredCount=1, propagateTags=propagation)
    task["tags"] = [{"key": key, "value": value} for key, value in task_tags.items()]
    (found,) = aws.find(TASKS)
    assert consent("chaos", "task-stop", found).allowed == is_allowed


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["Service", "Cluster"])
@pytest.mark.parametrize("trouble", ["denied", "MISSING", "another failure"])
def test_a_level_that_cannot_be_read_denies(ecs: Containers, aws: Aws, kind: str, trouble: str) -> None:
    ecs.service(tags=OPTED_IN | {"team": "shop"})
    action = f"ecs:Describe{kind}s"
    failed = {"failures": [{"arn": "it", "reason": trouble}]}
    with failing(ecs.world.server, action) if trouble == "denied" else ecs.altered(action, lambda _: failed):
        found = aws.find(Selector("task", labels="team=shop"))
    verdicts = [consent("chaos", "task-stop", task) for task in found]
    reason = f"cannot check for simian-army/opt-out: the labels of {kind} {ECS}"
    assert [(verdict.allowed, verdict.reason.startswith(reason)) for verdict in verdicts] == [(False, True)] * 3


@pytest.mark.slow
def test_tasks_are_selected_by_names_zones_and_the_tags_of_their_service(ecs: Containers, aws: Aws) -> None:
    ecs.service("web", {"team": "shop"})
    ecs.service("cart", desiredCount=1)
    ecs.service("etl", cluster="batch", desiredCount=1)
    ecs.tag("cluster/shop", {"team": "platform"})
    assert services(aws, labels="team=shop") == {"shop/web"}
    assert services(aws, labels="team=platform") == {"shop/cart"}
    assert services(aws, names=("*/etl/*",)) == {"batch/etl"}
    assert services(aws, names=("!shop/web/*",)) == {"shop/cart", "batch/etl"}
    assert services(aws, placement=(("zone", (f"{NORTH}c",)),)) == {"shop/web"}
    ecs.world.server.asked.clear()
    assert services(aws, names=("shop/*",)) == {"shop/web", "shop/cart"}
    assert [request.action for request in ecs.world.server.asked].count("ListTasks") == 1, "batch is not read"


@pytest.mark.slow
def test_thousands_of_tasks_are_read_in_full_batches(ecs: Containers, aws: Aws) -> None:
    ecs.state.is_paused = True
    for number in range(20):
        ecs.service(f"web-{number}", desiredCount=100)
    while ecs.state.step():
        pass
    assert len(aws.find(TASKS)) == 2000
    asked = Counter(request.action for request in ecs.world.server.asked if request.service == "ecs")
    assert asked == {
        "ListClusters": 1,
        "DescribeClusters": 1,
        "ListTasks": 20,
        "DescribeTasks": 20,
        "DescribeServices": 2,
    }


@pytest.mark.slow
@pytest.mark.parametrize("failures", [[], [{"arn": "a-task", "reason": "INTERNAL_ERROR"}]])
def test_a_list_that_lacks_a_task_is_an_error(ecs: Containers, aws: Aws, failures: list[Any]) -> None:
    ecs.service()
    task = aws.find(TASKS)[0]
    with ecs.altered("ecs:DescribeTasks", lambda answer: {"tasks": answer["tasks"][1:], "failures": failures}):
        for read in (lambda: aws.find(TASKS), lambda: aws.health(task)):
            with pytest.raises(PlatformError, match=r"ecs:DescribeTasks in .* returned 2 of 3"):
                read()
    with failing(ecs.world.server, "ecs:ListTasks"), pytest.raises(Forbidden, match="add the action ecs:ListTasks"):
        aws.find(TASKS)


@pytest.mark.slow
def test_what_is_gone_since_it_was_listed_is_left_out(ecs: Containers, aws: Aws) -> None:
    ecs.service()
    with (
        ecs.altered("ecs:ListTasks", lambda answer: {"taskArns": [*answer["taskArns"], f"{ECS}:task/shop/gone"]}),
        ecs.altered(
            "ecs:ListClusters", lambda answer: {"clusterArns": [f"{ECS}:cluster/gone", *answer["clusterArns"]]}
        ),
    ):
        assert len(aws.find(TASKS)) == 3


@pytest.mark.slow
def test_a_task_with_an_old_arn_is_looked_for_in_each_cluster(ecs: Containers, aws: Aws) -> None:
    ecs.service("etl", cluster="batch", desiredCount=0)
    ecs.state.has_old_arns = True
    ecs.service()
    task = aws.find(TASKS)[0]
    assert (task.id.count("/"), task.group) == (1, WEB)
    assert aws.read(task) == task


@pytest.mark.slow
def test_a_task_counts_once_it_runs_and_passes_the_health_check_that_it_has(ecs: Containers, aws: Aws) -> None:
    first, second, third = ecs.service()
    assert (health(aws).whole, health(aws).detail) == (True, f"3 of 3 tasks in {WEB} are healthy")
    first["healthStatus"] = "HEALTHY"  # so the others have a check too, and no result yet
    assert (health(aws).whole, health(aws).up) == (False, {first["taskArn"]})
    second["healthStatus"] = "UNHEALTHY"
    third["healthStatus"] = "HEALTHY"
    assert health(aws).ready == 2
    third["lastStatus"] = "ACTIVATING"
    assert health(aws).ready == 1


@pytest.mark.slow
def test_a_task_counts_once_its_load_balancer_finds_it_healthy(ecs: Containers, aws: Aws) -> None:
    first, *others = ecs.balanced_service()
    assert health(aws).whole
    ecs.state.unhealthy.add(first["taskArn"])
    assert health(aws).up == {task["taskArn"] for task in others}
    assert health(aws).detail.endswith("(1 more running, but not passing load balancer health checks)")
    with (
        failing(ecs.world.server, "elasticloadbalancing:DescribeTargetHealth", "AccessDenied"),
        pytest.raises(Forbidden),
    ):
        health(aws)


@pytest.mark.slow
def test_shifted_task_is_named_and_stays_healthy(ecs: Containers, aws: Aws) -> None:
    ecs.balanced_service()
    assert health(aws).shifted is None

    def shift_one(response: dict[str, Any]) -> dict[str, Any]:
        response["TargetHealthDescriptions"][0]["AdministrativeOverride"] = {"State": "zonal_shift_active"}
        return response

    with ecs.altered("elasticloadbalancing:DescribeTargetHealth", shift_one):
        shifted = health(aws)
    assert len(shifted.shifted) == 1
    assert shifted.shifted < shifted.up
    assert shifted.whole


@pytest.mark.slow
def test_a_task_without_an_address_is_known_by_instance_and_port(ecs: Containers, aws: Aws) -> None:
    tasks = ecs.balanced_service()
    for task, host, port in zip(tasks, "aab", (32768, 32769, 32768), strict=True):
        task.update(containerInstanceArn=host, containers=[{"name": "app", "networkBindings": [{"hostPort": port}]}])
    hosts = {"containerInstances": [{"containerInstanceArn": host, "ec2InstanceId": f"i-{host}"} for host in "ab"]}
    healthy = {"Target": {"Id": "i-a", "Port": 32768}, "TargetHealth": {"State": "healthy"}}
    server = ecs.world.server
    targets = {"TargetHealthDescriptions": [healthy]}
    with (
        answering(server, "ecs:DescribeContainerInstances", lambda request: write_answer(request, hosts)),
        answering(server, "elasticloadbalancing:DescribeTargetHealth", lambda request: write_answer(request, targets)),
    ):
        assert health(aws).up == {tasks[0]["taskArn"]}


@pytest.mark.slow
def test_after_a_blue_green_deployment_the_other_target_group_counts(ecs: Containers, aws: Aws) -> None:
    first, *_ = ecs.balanced_service()
    ecs.state.unhealthy.add(first["taskArn"])
    (green,) = ecs.world.api("ecs").describe_services(cluster="shop", services=["web"])["services"][0]["loadBalancers"]
    vpc = ecs.world.api("ec2").describe_vpcs()["Vpcs"][0]["VpcId"]
    (empty,) = ecs.world.api("elbv2").create_target_group(Name="blue", Protocol="TCP", Port=80, VpcId=vpc)[
        "TargetGroups"
    ]
    blue = {"targetGroupArn": empty["TargetGroupArn"]}
    by_ecs = [blue | {"advancedConfiguration": {"alternateTargetGroupArn": green["targetGroupArn"]}}]
    by_code_deploy = {"loadBalancers": [blue], "taskSets": [task_set("PRIMARY", 3) | {"loadBalancers": [green]}]}
    for changed in ({"loadBalancers": by_ecs}, by_code_deploy):
        ecs.state.changed["web"] = changed
        assert health(aws).ready == 2


@pytest.mark.slow
def test_a_deployment_and_task_sets_show_in_the_health(ecs: Containers, aws: Aws) -> None:
    ecs.service()
    ecs.state.changed["web"] = {"deployments": [deployment("IN_PROGRESS")]}
    assert health(aws).moving == "a deployment is in progress (ecs-svc/7 is IN_PROGRESS)"
    ecs.state.changed["web"] = {"deployments": [], "desiredCount": 6, "taskSets": [task_set("PRIMARY", 3)]}
    assert (health(aws).wanted, health(aws).whole, health(aws).moving) == (3, True, "")


@pytest.mark.slow
def test_each_permission_is_tried_and_no_task_is_stopped(ecs: Containers, aws: Aws) -> None:
    ecs.service()
    granted = {line.facts.get("granted") for line in aws.check([TaskStop(aws)], [TASKS])}
    assert granted - {None} == {action for (action,) in TaskStop.permissions} - {"sts:GetCallerIdentity"}
    for action in ("ecs:StopTask", "ecs:GetTaskProtection"):
        with failing(ecs.world.server, action):
            (missing,) = (line.detail for line in aws.check([TaskStop(aws)], [TASKS]) if not line.holds)
        assert f"add the action {action} " in missing
    assert not ecs.tasks(desired="STOPPED")
