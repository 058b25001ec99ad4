"""Create resources in the embedded AWS with botocore, bypassing our own adapter."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from botocore.config import Config
from botocore.loaders import create_loader
from botocore.session import Session

from simian_army.core.model.entities import NOTHING
from simian_army.embedded.aws import ACCOUNT, REGION, CloudServer

IMAGE = "ami-0123456789abcdef0"
LOADER = create_loader()
"""Reads the descriptions of the services, which takes half a second for EC2, once for all tests."""


@dataclass
class AwsAdmin:
    """The administrator of an embedded AWS, by default in its main account and region."""

    server: CloudServer
    _clients: dict[tuple[str, str, str], Any] = field(default_factory=dict)

    def api(self, service: str, region: str = REGION, account: str = ACCOUNT) -> Any:
        """Return the administrator's client."""
        if (service, region, account) not in self._clients:
            session = Session()
            session.register_component("data_loader", LOADER)
            session.set_credentials("admin", "admin")
            if account != ACCOUNT:
                sts = self.api("sts", region)
                role = f"arn:aws:iam::{account}:role/admin"
                keys = sts.assume_role(RoleArn=role, RoleSessionName="admin")["Credentials"]
                session.set_credentials(keys["AccessKeyId"], keys["SecretAccessKey"], keys["SessionToken"])
            config = Config(retries={"total_max_attempts": 1}, user_agent_extra="simian-seed", proxies={})
            self._clients[service, region, account] = session.create_client(
                service, region_name=region, endpoint_url=self.server.url, config=config
            )
        return self._clients[service, region, account]

    def start(
        self, tags: Mapping[str, str] = NOTHING, region: str = REGION, account: str = ACCOUNT, **more: Any
    ) -> str:
        """Start one instance and return its id."""
        listed = [{"Key": key, "Value": value} for key, value in tags.items()]
        tagged = {"TagSpecifications": [{"ResourceType": "instance", "Tags": listed}]} if listed else {}
        params = {"ImageId": IMAGE, "InstanceType": "t3.micro", "MinCount": 1, "MaxCount": 1, **tagged, **more}
        return str(self.api("ec2", region, account).run_instances(**params)["Instances"][0]["InstanceId"])

    def group(self, name: str, size: int, *, region: str = REGION, **tags: str) -> None:
        """Create an Auto Scaling group of this size; its members inherit the tags."""
        ec2 = self.api("ec2", region)
        ec2.create_launch_template(
            LaunchTemplateName=name, LaunchTemplateData={"ImageId": IMAGE, "InstanceType": "t3.micro"}
        )
        self.api("autoscaling", region).create_auto_scaling_group(
            AutoScalingGroupName=name,
            MinSize=0,
            MaxSize=max(size, 20),
            DesiredCapacity=size,
            VPCZoneIdentifier=ec2.describe_subnets()["Subnets"][0]["SubnetId"],
            LaunchTemplate={"LaunchTemplateName": name},
            Tags=[{"Key": key, "Value": value, "PropagateAtLaunch": True} for key, value in tags.items()],
        )
