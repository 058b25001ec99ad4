"""Groups and services behind a load balancer in the embedded AWS, and a fleet for them in the current folder."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

from simian_army.embedded.aws_additions.auto_scaling import AutoScaling
from simian_army.embedded.aws_additions.base import AwsRequest, HttpAnswer
from simian_army.embedded.aws_additions.zonal_shifts import TargetHealth
from tests.platforms.aws.cli import run_aws
from tests.platforms.aws.ecs import OPTED_IN, Containers
from tests.platforms.aws.trouble import answering
from tests.platforms.aws.world import HOME, NORTH, World
from tests.stories.shop import KEY, Shop
from tools.command import Done, run_simian


@dataclass
class Estate:
    world: World

    @property
    def ecs(self) -> Containers:
        return Containers(self.world)

    @property
    def scaling(self) -> AutoScaling:
        return self.world.server.addition(AutoScaling)

    @property
    def target_states(self) -> dict[str, str]:
        """The targets whose state is not ``healthy``, by instance ID."""
        return self.world.server.addition(TargetHealth).states

    def shift(self, *instances: str, state: str = "zonal_shift_active") -> None:
        """Make the load balancer report that a zonal shift keeps requests from these instances."""
        self.world.server.addition(TargetHealth).overrides.update(dict.fromkeys(instances, state))

    @property
    def platform(self) -> str:
        """The fleet's ``platforms.aws`` keys."""
        return f"regions: [{NORTH}], accounts: ['{HOME}'], endpoint: '{self.world.server.url}'"

    @cached_property
    def balancer(self) -> str:
        subnets = [subnet["SubnetId"] for subnet in self.world.api("ec2").describe_subnets()["Subnets"][:2]]
        created = self.world.api("elbv2").create_load_balancer(Name="shop", Subnets=subnets)
        return created["LoadBalancers"][0]["LoadBalancerArn"]

    def target_group(self, name: str) -> str:
        """Create a target group with a listener of the load balancer, and return its ARN."""
        elb = self.world.api("elbv2")
        vpc = self.world.api("ec2").describe_vpcs()["Vpcs"][0]["VpcId"]
        (group,) = elb.create_target_group(Name=name, Protocol="HTTP", Port=80, VpcId=vpc)["TargetGroups"]
        port = 80 + len(elb.describe_listeners(LoadBalancerArn=self.balancer)["Listeners"])
        forward = {"Type": "forward", "TargetGroupArn": group["TargetGroupArn"]}
        elb.create_listener(LoadBalancerArn=self.balancer, Protocol="HTTP", Port=port, DefaultActions=[forward])
        return group["TargetGroupArn"]

    def group(self, name: str = "web", **tags: str) -> str:
        """Create an opted-in group of four instances behind the load balancer, and return its target group."""
        self.world.group(name, 4, **OPTED_IN, **tags)
        arn = self.target_group(name)
        self.world.api("autoscaling").attach_load_balancer_target_groups(
            AutoScalingGroupName=name, TargetGroupARNs=[arn]
        )
        return arn

    def members(self, name: str = "web") -> list[str]:
        found = self.world.api("autoscaling").describe_auto_scaling_groups(AutoScalingGroupNames=[name])
        return [each["InstanceId"] for each in found["AutoScalingGroups"][0]["Instances"]]

    def configure(self, *monkeys: str, limit: str = "1m", aws: str = "") -> None:
        safety = f"{{recovery_limit: {limit}, min_age: 0s, budget: {{cooldown: 0s}}}}"
        lines = [f"key: {KEY}", f"platforms: {{aws: {{{self.platform}, {aws}}}}}", f"safety: {safety}"]
        Path("simian.yaml").write_text(
            "\n".join(["fleet: shop", "dry_run: false", *lines, f"monkeys: [{', '.join(monkeys)}]"])
        )

    def simian(self, *words: str) -> Done:
        return run_simian(*words, cwd=Path.cwd())

    def after(self, action: str, change: Callable[[], object]) -> AbstractContextManager[None]:
        """Call ``change`` whenever AWS has carried out this action."""

        def answer(request: AwsRequest) -> HttpAnswer:
            response = request.pass_on()
            change()
            return response

        return answering(self.world.server, action, answer)

    def join(self, shop: Shop, *monkeys: str, safety: str = "") -> None:
        """Configure one fleet for this account and for the shop's cluster."""
        text = shop.configure(*monkeys, safety=f"min_age: 0s\n{safety}").read_text()
        Path("simian.yaml").write_text(text.replace("platforms:", f"platforms:\n  aws: {{{self.platform}}}"))

    def follow_advice(self, done: Done) -> Any:
        """Run the AWS command in a result, and return the response."""
        (command,) = (line.strip() for line in done.stdout.splitlines() if line.strip().startswith("aws "))
        return run_aws(self.world, command)
