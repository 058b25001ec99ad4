"""The embedded AWS account contains a small shop, and records writes but not reads."""

import logging
import sys
import threading
from collections.abc import Iterator
from socket import create_server
from typing import Any
from urllib.parse import urlsplit

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from simian_army.core.util.errors import SimianError, UsageError
from simian_army.embedded.aws import ACCOUNT, REGION, CloudServer
from simian_army.embedded.aws_additions.base import Addition, AwsError, AwsRequest
from simian_army.embedded.demo_cloud import demo_cloud
from tests.platforms.aws.trouble import failing
from tests.platforms.aws.world import World


@pytest.fixture
def server() -> Iterator[CloudServer]:
    with CloudServer() as server:
        yield server


@pytest.mark.slow
def test_the_shop_has_a_group_and_two_instances(server: CloudServer) -> None:
    demo_cloud(server.url)
    world = World(server)
    tags = {"app": "web", "simian-army/chaos": "enabled"}
    assert world.groups() == {"web": {"desired": 3, "suspended": [], "tags": tags}}
    found = [instance["tags"] for instance in world.instances().values()]
    assert len([member for member in found if tags.items() <= member.items()]) == 3
    assert {tags["Name"]: tags for tags in found if "Name" in tags} == {
        "till": {"Name": "till", "app": "till", "simian-army/chaos": "enabled"},
        "ledger-db": {"Name": "ledger-db", "app": "ledger-db", "simian-army/opt-out": "true"},
    }
    assert server.writes == []
    server.stop()
    server.start()
    assert World(server).instances() == {}, "each start begins with nothing"


@pytest.mark.slow
def test_every_change_is_recorded_and_no_read_and_no_dry_run(server: CloudServer) -> None:
    def client(service: str) -> Any:
        return boto3.client(service, region_name=REGION, endpoint_url=server.url)

    name = World(server).start()
    ec2 = client("ec2")
    scheduler = client("scheduler")
    client("sts").assume_role(RoleArn=f"arn:aws:iam::{ACCOUNT}:role/x", RoleSessionName="xx")
    with pytest.raises(ClientError, match="DryRunOperation"):
        ec2.stop_instances(InstanceIds=[name], DryRun=True)
    with pytest.raises(ClientError, match="ResourceNotFound"):
        scheduler.get_schedule(Name="x")
    assert server.writes == []
    ec2.stop_instances(InstanceIds=[name])
    with pytest.raises(ClientError):
        ec2.stop_instances(InstanceIds=["i-00000000000000000"])
    target = {"Arn": "arn:aws:scheduler:::aws-sdk:ec2:startInstances", "RoleArn": f"arn:aws:iam::{ACCOUNT}:role/x"}
    window = {"Mode": "OFF"}
    scheduler.create_schedule(Name="x", ScheduleExpression="rate(1 day)", FlexibleTimeWindow=window, Target=target)
    assert [(write.service, write.action, write.code) for write in server.writes] == [
        ("ec2", "StopInstances", 200),
        ("ec2", "StopInstances", 400),
        ("scheduler", "CreateSchedule", 200),
    ]


@pytest.mark.slow
def test_it_listens_on_loopback_prints_nothing_and_stops_completely(
    capfd: pytest.CaptureFixture[str], caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    level = logging.getLogger("werkzeug").level
    server = CloudServer()
    server.start()
    World(server).start()
    address = urlsplit(server.url)
    threads = threading.active_count()
    assert address.hostname == "127.0.0.1"
    server.stop()
    server.stop()
    assert threading.active_count() < threads
    create_server(("127.0.0.1", address.port or 0)).close()  # its port is free again
    with pytest.raises(UsageError, match="not been started"):
        _ = server.url
    assert capfd.readouterr() == ("", "")
    assert [record for record in caplog.records if record.name == "werkzeug"] == []
    assert logging.getLogger("werkzeug").level == level


def test_without_moto_it_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "moto.server", None)
    with pytest.raises(SimianError, match=r"needs moto.server: `.* install .*moto flask flask-cors`") as raised:
        CloudServer().start()
    assert raised.value.exit_code == 2


class Levers(Addition):
    service = "fis"

    def get_safety_lever(self, request: AwsRequest) -> dict[str, Any]:
        if request.params["id"] == "gone":
            raise AwsError("ResourceNotFoundException", "no such lever", 404)
        return {
            "safetyLever": {"id": request.params["id"], **({"colour": "red"} if "?" in request.params["id"] else {})}
        }


class Clusters(Addition):
    service = "rds"

    def describe_db_clusters(self, request: AwsRequest) -> dict[str, Any]:
        more = {"DBClusterIdentifier": "<b>", "MultiAZ": True, "DBClusterMembers": [{"PromotionTier": 1}]}
        return {"DBClusters": [*request.usual_answer()["DBClusters"], more]}


@pytest.mark.slow
def test_additions_answer_what_moto_lacks_as_the_model_of_the_service_allows(server: CloudServer) -> None:
    server.additions[:0] = [Levers(), Clusters()]
    login = {
        "aws_access_key_id": "a",
        "aws_secret_access_key": "b",
        "config": Config(retries={"total_max_attempts": 1}),
    }
    fis, rds = (boto3.client(name, REGION, endpoint_url=server.url, **login) for name in ("fis", "rds"))
    assert fis.get_safety_lever(id="a/b:c")["safetyLever"] == {"id": "a/b:c"}
    for name, code in (("gone", "ResourceNotFoundException"), ("unknown member?", "500")):
        with pytest.raises(ClientError, match=code):
            fis.get_safety_lever(id=name)
    assert rds.describe_db_clusters()["DBClusters"] == [
        {"DBClusterIdentifier": "<b>", "MultiAZ": True, "DBClusterMembers": [{"PromotionTier": 1}]}
    ]
    with failing(server, "rds:DescribeDBClusters", "AccessDenied"), pytest.raises(ClientError, match="AccessDenied"):
        rds.describe_db_clusters()
    assert [(each.action, each.code) for each in server.asked][:2] == [("GetSafetyLever", 200), ("GetSafetyLever", 404)]
