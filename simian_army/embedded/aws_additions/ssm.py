"""Systems Manager's managed nodes and commands. In moto, a command succeeds immediately and cannot be cancelled."""

from datetime import datetime, timedelta
from typing import ClassVar
from uuid import UUID

from simian_army.core.plugins.ports.aws import LATENCY_DOCUMENT
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.embedded.aws_additions.base import Addition, AwsError, AwsRequest, Body

_REQUIRED = {"Sources", "DurationSeconds"}
_OPTIONAL = {
    "Interface",
    "DelayMilliseconds",
    "JitterMilliseconds",
    "FlowsPercent",
    "TrafficType",
    "InstallDependencies",
}
_LISTED = ("CommandId", "DocumentName", "Comment", "Status", "RequestedDateTime")


class Ssm(Addition):
    """Pretends to run Amazon's latency document. Instances are online Linux nodes, except as set in ``nodes``."""

    service: ClassVar[str] = "ssm"

    def __init__(self) -> None:
        self.clock: Clock = SystemClock()
        self.nodes: dict[str, Body] = {}
        self.commands: list[Body] = []

    def running(self) -> list[Body]:
        """Complete the commands whose duration has passed, and return those that are still in progress."""
        for command in self.commands:
            duration = timedelta(seconds=int(command["Parameters"]["DurationSeconds"][0]))
            if command["Status"] == "InProgress" and self.clock.now() >= command["RequestedDateTime"] + duration:
                command["Status"] = "Success"
        return [command for command in self.commands if command["Status"] == "InProgress"]

    def describe_instance_information(self, request: AwsRequest) -> Body:
        """Describe the nodes in the request's ``InstanceIds`` filter."""
        filters = {entry["Key"]: entry["Values"] for entry in request.params.get("Filters", ())}
        online = {"PingStatus": "Online", "PlatformType": "Linux"}
        nodes = [{"InstanceId": name, **online, **self.nodes.get(name, {})} for name in filters.get("InstanceIds", ())]
        return {"InstanceInformationList": nodes}

    def send_command(self, request: AwsRequest) -> Body:
        """Start the latency document, and leave any other to moto."""
        if request.params["DocumentName"] != LATENCY_DOCUMENT:
            return request.usual_answer()
        if not _REQUIRED <= set(request.params.get("Parameters", ())) <= _REQUIRED | _OPTIONAL:
            raise AwsError("InvalidParameters", "a parameter is missing or unknown")
        started = {"CommandId": str(UUID(int=len(self.commands))), "RequestedDateTime": self.clock.now()}
        self.commands.append({"Comment": "", **request.params, **started, "Status": "InProgress"})
        return {"Command": {**started, "Status": "Pending"}}

    def list_command_invocations(self, request: AwsRequest) -> Body:
        """List one instance's commands."""
        self.running()
        filters = {entry["key"]: entry["value"] for entry in request.params.get("Filters", ())}
        found = [command for command in self.commands if request.params.get("InstanceId") in command["InstanceIds"]]
        if status := filters.get("Status"):
            found = [command for command in found if command["Status"] == status]
        if after := filters.get("InvokedAfter"):
            found = [command for command in found if command["RequestedDateTime"] >= datetime.fromisoformat(after)]
        return {"CommandInvocations": [{key: command[key] for key in _LISTED} for command in found]}

    def cancel_command(self, request: AwsRequest) -> Body:
        """Cancel a command that is in progress."""
        for command in self.running():
            if command["CommandId"] == request.params["CommandId"]:
                command["Status"] = "Cancelled"
        return {}
