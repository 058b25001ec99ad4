"""An embedded AWS account that tests populate and inspect as its administrator, with an adapter connected to it."""

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import pytest

from simian_army.core.model.entities import Fault, Mark, Selector, Target
from simian_army.platforms.aws.platform import Aws
from simian_army.platforms.aws.settings import AwsSettings
from simian_army.testing import FakeClock
from tests.marks import signed
from tests.platforms.aws.stub import HOME as HOME  # noqa: PLC0414 - tests import it from here
from tools.aws_admin import AwsAdmin

AWAY = "210987654321"
NORTH = "eu-west-1"
SOUTH = "eu-south-1"
KEY = b"a key that only tests have"
FLEET = "shop"
LATER = datetime(2030, 1, 1, tzinfo=UTC)
INSTANCE = Selector("instance")


class World(AwsAdmin):
    """The administrator of an embedded AWS, who acts in the account HOME unless told otherwise."""

    def tag(self, name: str, tags: Mapping[str, str]) -> None:
        """Write tags on an instance."""
        listed = [{"Key": key, "Value": value} for key, value in tags.items()]
        self.api("ec2").create_tags(Resources=[name], Tags=listed)

    def protect(self, group: str, *names: str) -> None:
        """Protect instances of an Auto Scaling group from scale-in."""
        self.api("autoscaling").set_instance_protection(
            AutoScalingGroupName=group, InstanceIds=list(names), ProtectedFromScaleIn=True
        )

    def instances(self) -> dict[str, Any]:
        """Return state and tags of every instance that is not terminated, by id."""
        pages = self.api("ec2").get_paginator("describe_instances").paginate()
        return {
            instance["InstanceId"]: {"state": instance["State"]["Name"], "tags": _tags(instance)}
            for page in pages
            for reservation in page["Reservations"]
            for instance in reservation["Instances"]
            if instance["State"]["Name"] not in ("terminated", "shutting-down")
        }

    def groups(self) -> dict[str, Any]:
        """Return size, suspended processes and tags of every group, by name."""
        return {
            group["AutoScalingGroupName"]: {
                "desired": group["DesiredCapacity"],
                "suspended": sorted(process["ProcessName"] for process in group["SuspendedProcesses"]),
                "tags": _tags(group),
            }
            for group in self.api("autoscaling").describe_auto_scaling_groups()["AutoScalingGroups"]
        }

    def writes(self) -> list[str]:
        """Return the changes that were asked for, without those of the administrator."""
        return [write.action for write in self.server.writes]

    def connected(self, **options: Any) -> Any:
        """Connect the adapter; without other options to the region NORTH."""
        return connected(self.server.url, **options)


def _tags(obj: Mapping[str, Any]) -> dict[str, str]:
    return {tag["Key"]: tag["Value"] for tag in obj.get("Tags", [])}


@contextmanager
def quick_botocore() -> Iterator[None]:
    """Retry requests without waiting."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("botocore.endpoint.time", SimpleNamespace(sleep=lambda _seconds: None))
        yield


@contextmanager
def connected(url: str, **options: Any) -> Iterator[Aws]:
    """Connect the adapter to ``url``, without real waits."""
    clock = options.pop("clock", None) or FakeClock()
    chosen = {"regions": (NORTH,), "embedded": True, "fleet": FLEET, "key": KEY, **options}
    with quick_botocore(), closing(Aws.connect(AwsSettings(endpoint=url, **chosen), clock)) as aws:
        yield aws


def only(aws: Aws, selector: Selector) -> Target:
    """Return the one target that matches, with all its facts."""
    (found,) = aws.find(selector)
    target = aws.read(found)
    assert target is not None
    return target


def named(aws: Aws, name: str) -> Target:
    """Return the running instance with this id or Name."""
    return only(aws, Selector("instance", names=(name,)))


def mark_of(fault: Fault, run: str = "run-1", fleet: str = FLEET) -> Mark:
    """Return the signed mark of a fault."""
    return signed(KEY, fleet, run, fault, LATER)
