"""A stub AWS server with scripted responses, for those that moto never returns."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from urllib.parse import parse_qsl

from tests import stub_server
from tests.stub_server import Answer, Reply, Request, StubServer

HOME = "123456789012"


def serving(
    answer: Callable[[Request], Answer], who: Callable[[], Reply] | None = None
) -> AbstractContextManager[StubServer]:
    """Serve on a free port of loopback; ``who`` answers who the caller is, by default somebody in HOME."""

    def answer_request(request: Request) -> Answer:
        if action_of(request) == "GetCallerIdentity":
            return who() if who else caller(HOME)
        return answer(request)

    return stub_server.serving(answer_request)


def form_of(request: Request) -> dict[str, str]:
    """The fields that were sent."""
    return dict(parse_qsl(request.content.decode(), keep_blank_values=True))


def action_of(request: Request) -> str:
    """What was asked for. EventBridge Scheduler has no form: there the method says it."""
    schedules = {"POST": "CreateSchedule", "DELETE": "DeleteSchedule"}
    return form_of(request).get("Action") or schedules.get(request.method, "")


def actions_of(server: StubServer) -> list[str]:
    """What the server was asked for, without the question who we are."""
    return [action for action in map(action_of, server.requests) if action != "GetCallerIdentity"]


def caller(account: str, partition: str = "aws") -> Reply:
    """Who we are, as STS says it."""
    arn = f"arn:{partition}:sts::{account}:user/me"
    return answer("GetCallerIdentity", f"<Account>{account}</Account><Arn>{arn}</Arn>")


def answer(action: str, inside: str) -> Reply:
    """A good answer of STS or Auto Scaling."""
    about = "<ResponseMetadata><RequestId>r</RequestId></ResponseMetadata>"
    return Reply(200, f"<{action}Response><{action}Result>{inside}</{action}Result>{about}</{action}Response>")


def ec2(action: str, inside: str = "") -> Reply:
    """A good answer of EC2."""
    return Reply(200, f"<{action}Response><requestId>r</requestId>{inside}</{action}Response>")


def ec2_error(code: str, message: str = "no", status: int = 400) -> Reply:
    """An error of EC2."""
    error = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>"
    return Reply(status, f"<Response><Errors>{error}</Errors><RequestID>r</RequestID></Response>")


def query_error(code: str, message: str = "no", status: int = 400) -> Reply:
    """An error of STS or Auto Scaling."""
    error = f"<Error><Type>Sender</Type><Code>{code}</Code><Message>{message}</Message></Error>"
    return Reply(status, f"<ErrorResponse>{error}<RequestId>r</RequestId></ErrorResponse>")


def instance(name: str, state: str = "running", since: str = "2026-01-02T03:04:05.000Z", **tags: str) -> str:
    """An instance as EC2 describes it."""
    listed = "".join(f"<item><key>{key}</key><value>{value}</value></item>" for key, value in tags.items())
    return (
        f"<item><instanceId>{name}</instanceId><instanceState><code>16</code><name>{state}</name></instanceState>"
        f"<launchTime>{since}</launchTime><rootDeviceType>ebs</rootDeviceType><tagSet>{listed}</tagSet></item>"
    )


def reservations(*instances: str) -> Reply:
    """Instances in one reservation."""
    inside = f"<item><instancesSet>{''.join(instances)}</instancesSet></item>"
    return ec2("DescribeInstances", f"<reservationSet>{inside}</reservationSet>")
