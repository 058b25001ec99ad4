"""Send, find and cancel Systems Manager commands on one instance."""

from collections.abc import Mapping
from datetime import UTC, datetime

from simian_army.core.model.entities import Json
from simian_army.core.plugins.ports.aws import AwsRegion
from simian_army.core.util.values import Value

DELIVERY_SECONDS = 30
"""The shortest delivery timeout that AWS accepts. AWS adds the document's own timeout, so we cancel a late command."""

WAITING = ("Pending", "Delayed")
RUNNING = "InProgress"
UNFINISHED = (*WAITING, RUNNING, "Cancelling")
SUCCEEDED = "Success"


class Command(Value):
    """A command and its status on the instance."""

    id: str
    document: str
    comment: str
    status: str
    sent: datetime

    def __str__(self) -> str:
        return f"Systems Manager command {self.id} has the status {self.status}"


class RunCommands(Value):
    """The commands of the instance with the ID ``instance``."""

    region: AwsRegion
    instance: str

    def unavailable_because(self) -> str:
        """Return why the instance cannot run a Linux command now, or an empty string."""
        filters = [{"Key": "InstanceIds", "Values": [self.instance]}]
        nodes = self.region.each("ssm", "DescribeInstanceInformation", "InstanceInformationList", Filters=filters)
        status = nodes[0].get("PingStatus") if nodes else "not registered"
        if status != "Online":
            return f"the instance is offline in Systems Manager ({status}); check its SSM Agent and instance profile"
        system = nodes[0].get("PlatformType")
        return "" if system == "Linux" else f"the instance runs {system}, and only Linux is supported"

    def running(self) -> list[Command]:
        """Return the commands that are in progress."""
        return self._list("Status", RUNNING)

    def sent_after(self, time: datetime) -> list[Command]:
        """Return the commands since a time in UTC. A new command may be missing, because the list lags."""
        return self._list("InvokedAfter", f"{time:%Y-%m-%dT%H:%M:%SZ}")

    def send(self, document: str, parameters: Mapping[str, object], comment: str) -> None:
        """Send a command. The request has no idempotency token, so it must never be repeated."""
        self.region.act(
            "ssm",
            "SendCommand",
            InstanceIds=[self.instance],
            DocumentName=document,
            Parameters={name: [str(value)] for name, value in parameters.items()},
            Comment=comment,
            TimeoutSeconds=DELIVERY_SECONDS,
        )

    def cancel(self, command: Command) -> None:
        """Request a cancellation. AWS does not guarantee that the command's process stops."""
        self.region.act("ssm", "CancelCommand", CommandId=command.id, InstanceIds=[self.instance])

    def _list(self, key: str, value: str) -> list[Command]:
        query = {"InstanceId": self.instance, "Filters": [{"key": key, "value": value}]}
        items = self.region.each("ssm", "ListCommandInvocations", "CommandInvocations", **query)
        return [_read_command(item) for item in items]


def _read_command(item: Json) -> Command:
    sent = datetime.fromtimestamp(float(item["RequestedDateTime"]), UTC)
    return Command(item["CommandId"], item["DocumentName"], item.get("Comment", ""), item["Status"], sent)
