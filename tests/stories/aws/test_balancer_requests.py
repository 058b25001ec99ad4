"""A termination is judged by the requests that the load balancer counted."""

import json
from collections import Counter
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.embedded.aws_additions.cloudwatch import LateMetrics
from simian_army.engine.evidence import real_work
from simian_army.results.explain.outcome_explanations import explain_outcome
from tests.platforms.aws.ecs import OPTED_IN
from tests.platforms.aws.trouble import failing
from tests.stories.aws.estate import Estate
from tests.stories.aws_account import Account
from tests.stories.shop import events, monkey, run_monkey
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow

BALANCER_5XX = "HTTPCode_ELB_5XX_Count"
TARGET_5XX = "HTTPCode_Target_5XX_Count"
ABRUPT = "instance-terminate, params: {abrupt: true}"


@dataclass
class Traffic:
    """The group or service ``web``, which gets 100 requests a second."""

    estate: Estate
    target_group: str
    account: Account = field(init=False)

    def __post_init__(self) -> None:
        self.account = Account(self.estate.world, Path("simian.yaml"))
        late = self.estate.world.server.addition(LateMetrics)
        late.clock = self.account.clock
        late.delay = 180

    def publish(self, metric: str, count: float, minutes: range = range(1, 2)) -> None:
        """Store a count for each of these minutes from now."""
        dimensions = [{"Name": "LoadBalancer", "Value": self.estate.balancer.partition(":loadbalancer/")[2]}]
        if metric != BALANCER_5XX:
            dimensions.append({"Name": "TargetGroup", "Value": self.target_group.rpartition(":")[2]})
        now = self.account.clock.now().replace(second=0, microsecond=0)
        point = {"MetricName": metric, "Dimensions": dimensions, "Value": count}
        data = [{**point, "Timestamp": now + timedelta(minutes=minute)} for minute in minutes]
        self.estate.world.api("cloudwatch").put_metric_data(Namespace="AWS/ApplicationELB", MetricData=data)

    def flow(self) -> None:
        self.publish("RequestCount", 6000, range(-20, 20))

    def run(self, fault: str = "instance-terminate", errors: dict[str, int] | None = None) -> tuple[OutcomeData, str]:
        """Inject a fault that causes these errors, and return its outcome and what it says about users."""
        self.estate.configure(monkey("web", fault, on="aws"), aws="load_balancer_metrics: true")
        with self.account.agent() as app:
            assert run_monkey(app, "web").taken
            for metric, count in (errors or {}).items():
                self.publish(metric, count, range(1))

            def is_judged() -> bool:
                collections = [
                    tracked.find(real_work.CounterCollection) for tracked in app.fault_holder.active.tracked()
                ]
                for collection in filter(None, collections):  # let time pass, but only while it is awaited
                    now = self.account.clock.now().timestamp()
                    self.account.clock.passed += min(30.0, max(0.0, collection.deadline - real_work.LAST_READ - now))
                app.fault_holder.tick()
                return bool(events(app, Phase.JUDGED))

            until("the verdict", is_judged)
            (judged,) = events(app, Phase.JUDGED)
        return OutcomeData.of(judged), explain_outcome(judged).users


@pytest.fixture
def traffic(estate: Estate, monkeypatch: pytest.MonkeyPatch) -> Traffic:
    monkeypatch.setattr(real_work, "LOOK_EVERY", 0.01)
    monkeypatch.setattr(real_work, "FIRST_READS", 60.0)  # for a busy machine
    monkeypatch.setattr(real_work, "LAST_READ", 60.0)
    return Traffic(estate, estate.group())


@pytest.mark.parametrize("fault", ["instance-terminate", ABRUPT])
@pytest.mark.parametrize("metric", [BALANCER_5XX, TARGET_5XX])
def test_3000_errors_fail_the_run(traffic: Traffic, fault: str, metric: str) -> None:
    traffic.flow()
    outcome, users = traffic.run(fault, {metric: 3000})
    assert (outcome.outcome, users.startswith("3,000 of ")) == ("bad", True), users


@pytest.mark.parametrize("fault", ["instance-terminate", ABRUPT])
def test_harmless_termination_passes_although_its_metrics_come_after_the_limit(traffic: Traffic, fault: str) -> None:
    traffic.flow()
    outcome, users = traffic.run(fault)
    assert (outcome.outcome, outcome.qualifier, users.startswith("None of ")) == ("clean", "", True), users
    assert outcome.recovered < outcome.limit < traffic.account.clock.passed


@pytest.mark.parametrize(("fault", "result"), [(ABRUPT, "clean"), ("instance-terminate", "bad")])
def test_only_a_dead_instance_may_lose_its_share_for_a_minute(traffic: Traffic, fault: str, result: str) -> None:
    traffic.flow()
    outcome, _ = traffic.run(fault, {BALANCER_5XX: 1500})
    assert (outcome.outcome, outcome.qualifier) == (result, "lost requests" if result == "clean" else "")


def test_run_does_not_wait_for_a_balancer_with_too_little_traffic(traffic: Traffic) -> None:
    traffic.publish("RequestCount", 2, range(-20, 20))
    outcome, _ = traffic.run()
    assert (outcome.qualifier, outcome.evidence.user_requests[0].gap) == ("unmeasured", "little traffic")
    assert traffic.account.clock.passed < 120


def test_service_is_judged_too(estate: Estate, traffic: Traffic) -> None:
    traffic.target_group = estate.target_group("api")
    balancer = {"targetGroupArn": traffic.target_group, "containerName": "app", "containerPort": 80}
    estate.ecs.service("api", OPTED_IN, loadBalancers=[balancer])
    traffic.flow()
    assert traffic.run("task-stop", {TARGET_5XX: 3000})[0].outcome == "bad"


@pytest.mark.parametrize(("failed_connections", "result"), [(0, ("clean", "unmeasured")), (3000, ("bad", ""))])
def test_shared_balancers_errors_fail_only_if_they_are_ours(
    estate: Estate, traffic: Traffic, failed_connections: int, result: tuple[str, str]
) -> None:
    estate.target_group("neighbour")
    traffic.flow()
    outcome, _ = traffic.run(errors={BALANCER_5XX: 3000, "TargetConnectionErrorCount": failed_connections})
    assert (outcome.outcome, outcome.qualifier) == result


def test_target_group_with_other_members_only_withholds_a_pass(estate: Estate, traffic: Traffic) -> None:
    stranger = {"Id": estate.world.start()}
    estate.world.api("elbv2").register_targets(TargetGroupArn=traffic.target_group, Targets=[stranger])
    traffic.flow()
    outcome, users = traffic.run(errors={TARGET_5XX: 3000})
    assert (outcome.outcome, outcome.qualifier, "3,000 errors" in users) == ("clean", "unmeasured", True)


def test_run_without_traffic_does_not_wait(traffic: Traffic) -> None:
    outcome, _ = traffic.run()
    assert (outcome.qualifier, traffic.account.clock.passed) == ("unmeasured", 0)


@pytest.mark.parametrize("action", ["monitoring:GetMetricData", "elasticloadbalancing:DescribeTargetGroups"])
def test_permissions_are_optional(estate: Estate, traffic: Traffic, action: str) -> None:
    traffic.flow()
    with failing(estate.world.server, action, "AccessDenied"):
        outcome, users = traffic.run()
        checked = estate.simian("check")
    assert (outcome.qualifier, "could not be read" in users) == ("unmeasured", True)
    assert (checked.returncode, "real requests are not measured" in checked.stdout) == (0, True)
    policy = json.loads(estate.simian("iam").stdout)["Statement"]
    assert any(action.replace("monitoring", "cloudwatch") in statement["Action"] for statement in policy)


def test_billed_reads_are_few(estate: Estate, traffic: Traffic) -> None:
    traffic.flow()
    traffic.run()
    assert Counter(request.action for request in estate.world.server.asked)["GetMetricData"] <= 10


def test_unmeasured_pass_names_the_setting(estate: Estate) -> None:
    estate.group()
    estate.configure()
    assert "load_balancer_metrics" in estate.simian("inject", "instance-terminate", "web").stdout


def test_outage_in_the_newest_settled_minutes_denies_the_fault(estate: Estate, traffic: Traffic) -> None:
    traffic.flow()
    traffic.publish(TARGET_5XX, 3000, range(-5, 0))
    estate.configure(aws="load_balancer_metrics: true")
    members = estate.members()
    done = estate.simian("inject", "instance-terminate", "web")
    assert ("not healthy before the fault" in " ".join(done.stdout.split()), estate.members()) == (True, members), done
