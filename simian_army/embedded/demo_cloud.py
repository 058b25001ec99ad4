"""The AWS resources for ``simian demo``: two instances and an Auto Scaling group.

Some of these resources have opted in to faults.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from botocore.config import Config
from botocore.session import Session

from simian_army.embedded.aws import REGION, SEEDING, CloudServer

_OPT_IN = {"simian-army/chaos": "enabled"}
_IMAGE = "ami-0123456789abcdef0"


@contextmanager
def demo_cloud_server() -> Iterator[CloudServer]:
    """Start an embedded AWS server with the demo's resources, and yield it."""
    with CloudServer() as server:
        demo_cloud(server.url)
        yield server


def demo_cloud(url: str) -> None:
    """Create the demo's resources on the embedded AWS server at ``url``.

    These are an Auto Scaling group and two EC2 instances: ``till``, which is opted in to faults, and ``ledger-db``,
    which is opted out.
    """
    session = Session()
    config = Config(user_agent_extra=SEEDING, proxies={}, retries={"total_max_attempts": 1})
    session.set_credentials("embedded", "embedded")
    ec2, scaling = (
        session.create_client(name, region_name=REGION, endpoint_url=url, config=config)
        for name in ("ec2", "autoscaling")
    )
    _instance(ec2, "till", {"app": "till", **_OPT_IN})
    _instance(ec2, "ledger-db", {"app": "ledger-db", "simian-army/opt-out": "true"})
    ec2.create_launch_template(
        LaunchTemplateName="web", LaunchTemplateData={"ImageId": _IMAGE, "InstanceType": "t3.micro"}
    )
    tags = {"app": "web", **_OPT_IN}
    scaling.create_auto_scaling_group(
        AutoScalingGroupName="web",
        MinSize=0,
        MaxSize=6,
        DesiredCapacity=3,
        VPCZoneIdentifier=ec2.describe_subnets()["Subnets"][0]["SubnetId"],
        LaunchTemplate={"LaunchTemplateName": "web"},
        Tags=[{"Key": key, "Value": value, "PropagateAtLaunch": True} for key, value in tags.items()],
    )


def _instance(ec2: Any, name: str, tags: dict[str, str]) -> None:
    listed = [{"Key": key, "Value": value} for key, value in {"Name": name, **tags}.items()]
    ec2.run_instances(
        ImageId=_IMAGE,
        InstanceType="t3.micro",
        MinCount=1,
        MaxCount=1,
        TagSpecifications=[{"ResourceType": "instance", "Tags": listed}],
    )
