"""Send one request to AWS, and translate failures into Simian Army exceptions."""

from collections.abc import Iterator, Mapping
from typing import Any

from botocore import exceptions as b
from botocore import xform_name
from botocore.exceptions import ClientError
from botocore.parsers import ResponseParserError
from msgspec import field

from simian_army.core.util.errors import Forbidden, Gone, PlatformError, Refused, SimianError, Throttled, Unknown
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value
from simian_army.platforms.aws.denials import StaleCredentials

_MAX_TEXT = 400
_PERHAPS = "the change may have been applied"

# AWS error codes by category: permission denied, invalid credentials, not found, rejected, and throttled.
FORBIDDEN = frozenset({"UnauthorizedOperation", "AccessDenied", "AccessDeniedException"})
STALE = frozenset(
    {
        "AuthFailure",
        "ExpiredToken",
        "ExpiredTokenException",
        "IncompleteSignature",
        "InvalidAccessKeyId",
        "InvalidClientTokenId",
        "MissingAuthenticationToken",
        "OptInRequired",
        "RequestExpired",
        "SignatureDoesNotMatch",
        "UnrecognizedClientException",
    }
)
GONE = frozenset(
    {
        "ClusterNotFoundException",
        "DBClusterNotFoundFault",
        "DBInstanceNotFound",
        "InvalidInstanceID.NotFound",
        "LoadBalancerNotFound",
        "NoSuchEntity",
        "ReplicationGroupNotFoundFault",
        "ResourceNotFoundException",
        "ServiceNotFoundException",
        "TargetGroupNotFound",
    }
)
# Auto Scaling has no error code for a missing resource, and the wording of its ValidationError varies by operation.
_GONE_WORDS = ("not found", "no managed instance found")
# These guarantee that nothing was changed, although some have a 5xx status.
REFUSED = frozenset(
    {
        "IncorrectInstanceState",
        "InsufficientInstanceCapacity",
        "InstanceLimitExceeded",
        "OperationNotPermitted",
        "ResourceContention",
        "ResourceInUse",
        "ScalingActivityInProgress",
        "TagLimitExceeded",
        "UnsupportedOperation",
    }
)
THROTTLED = frozenset(
    {
        "EC2ThrottledException",
        "RequestLimitExceeded",
        "RequestThrottled",
        "RequestThrottledException",
        "Throttling",
        "ThrottlingException",
        "TooManyRequestsException",
    }
)


class DryRunSucceeded(PlatformError):
    """Raised for a successful DryRun request. Nothing was changed."""


def error_of(call: Call, error: Exception) -> SimianError:
    """Translate a botocore exception into a ``SimianError``."""
    if isinstance(error, SimianError):
        return error  # the credentials could not be renewed, so nothing was sent
    if isinstance(error, ClientError):
        return _answered_error(call, error.response, error.operation_name)
    if isinstance(error, ResponseParserError):
        return unexpected_answer(call, _short(error))
    return _not_sent(call, error) or _no_answer(call, error)


def unexpected_answer(call: Call, why: str) -> SimianError:
    """Return the error to raise for a response that does not appear to be from AWS, such as a proxy's web page."""
    text = f"{call}: the response does not appear to be from AWS ({why}); check the endpoint and your proxy settings"
    return Unknown(f"{text}; {_PERHAPS}") if call.act else PlatformError(text)


def _not_sent(call: Call, error: Exception) -> SimianError | None:
    if isinstance(error, _credential_errors(b)):
        fix = "log in again, set platforms.aws.profile, or give the agent an IAM role"
        return Forbidden(f"{call}: no usable credentials ({_short(error)}); {fix}")
    if isinstance(error, b.EndpointConnectionError | b.ConnectTimeoutError | b.ProxyConnectionError | b.SSLError):
        return PlatformError(f"{call}: AWS cannot be reached ({_short(error)}); check the region, endpoint and network")
    if isinstance(error, b.MissingDependencyException):
        return Forbidden(
            f"{call}: not sent: {_short(error)}; to use this login method, run `pip install 'simian-army[aws-login]'`"
        )
    if isinstance(error, b.BotoCoreError) and not isinstance(error, _after_sending(b)):
        return PlatformError(f"{call}: not sent: {_short(error)}")
    return None


def _after_sending(b: Any) -> tuple[type[Exception], ...]:
    """Return the botocore errors that can occur after a request is sent. All others occur before sending."""
    return (b.HTTPClientError, b.IncompleteReadError, b.ChecksumError, b.FlexibleChecksumError, b.PaginationError)


def _credential_errors(b: Any) -> tuple[type[Exception], ...]:
    return (
        b.NoCredentialsError,
        b.PartialCredentialsError,
        b.CredentialRetrievalError,
        b.TokenRetrievalError,
        b.NoAuthTokenError,
        b.SSOError,
        b.UnknownCredentialError,
        b.InvalidConfigError,
        b.MetadataRetrievalError,
        b.LoginError,
        b.RefreshWithMFAUnsupportedError,
        b.ProfileNotFound,
        b.ConfigNotFound,
        b.InfiniteLoopConfigError,
    )


def _no_answer(call: Call, error: Exception) -> SimianError:
    if call.act:
        return Unknown(f"{call}: the request was sent, but no response was received ({_short(error)}); {_PERHAPS}")
    return PlatformError(f"{call}: no response ({type(error).__name__}: {_short(error)})")


def _answered_error(call: Call, response: Any, operation: str) -> SimianError:
    details = _part(response, "Error")
    code = str(details.get("Code", ""))
    message = str(details.get("Message", ""))[:_MAX_TEXT]
    status = _part(response, "ResponseMetadata").get("HTTPStatusCode")
    text = f"{call}: {code or status}: {message}"
    if code == "DryRunOperation":
        return DryRunSucceeded(text)
    if code in FORBIDDEN:
        action = call.action if operation == call.operation else f"sts:{operation}"
        fix = f"add the action {action} to the IAM policy that the agent uses; `{simian('iam')}` prints the full policy"
        return Forbidden(f"{text}; {fix}")
    if code in STALE:
        fix = "renew the credentials, or check that the region is enabled in the account and the local clock is correct"
        return StaleCredentials(f"{text}; {fix}")
    is_missing = code == "ValidationError" and any(words in message.lower() for words in _GONE_WORDS)
    if code in GONE or is_missing:
        return Gone(text)
    return _failed_change(text, code, status) if call.act else PlatformError(text)


def _failed_change(text: str, code: str, status: object) -> SimianError:
    if code in THROTTLED:
        return Throttled(text)
    if code in REFUSED:
        return Refused(text)
    # A 4xx status means that nothing was changed, except for 408 (request timeout).
    if isinstance(status, int) and 400 <= status < 500 and status != 408:
        return Refused(text)
    return Unknown(f"{text}; {_PERHAPS}")


def _part(response: Any, name: str) -> dict[str, Any]:
    part = response.get(name) if isinstance(response, dict) else None
    return part if isinstance(part, dict) else {}


def _short(error: Exception) -> str:
    text = " ".join(str(error).split())
    return text if len(text) <= _MAX_TEXT else f"{text[:_MAX_TEXT]}..."


_IAM_SERVICES = {"elbv2": "elasticloadbalancing", "resourcegroupstaggingapi": "tag"}
"""Maps a boto3 service name to its IAM action prefix, where the two differ."""


def operation_of(action: str) -> tuple[str, str]:
    """Split an IAM action into the SDK's service name and the operation."""
    service, _, operation = action.partition(":")
    return sdk_service(service), operation


def sdk_service(service: str) -> str:
    """Convert a service prefix, as used in IAM actions and ARNs, to the SDK's name for that service."""
    return next((name for name, in_iam in _IAM_SERVICES.items() if in_iam == service), service)


class Call(Value):
    """One API call, such as ``StopInstances``. ``where`` (account/region) and ``host`` are used in messages.

    If ``act`` is True, the call changes something. Such a call is sent only once, and its effect is unknown if there is
    no response.
    """

    service: str
    operation: str
    params: Mapping[str, Any] = field(default_factory=dict)
    act: bool = False
    where: str = ""
    host: str = ""

    @property
    def action(self) -> str:
        """The IAM action for this call, such as ``ec2:StopInstances``."""
        return f"{_IAM_SERVICES.get(self.service, self.service)}:{self.operation}"

    def __str__(self) -> str:
        """Describe the call for error messages."""
        return f"{self.host}: {self.action} in {self.where}" if self.where else f"{self.host}: {self.action}"


def send(client: Any, call: Call) -> dict[str, Any]:
    """Send one request and return the response.

    Raises:
        SimianError: the request failed; see ``error_of``.
    """
    try:
        answer = getattr(client, xform_name(call.operation))(**call.params)
    except Exception as error:  # credential chains and parsers raise errors of any type
        raise error_of(call, error) from error
    return _check_origin(call, answer)


def pages(client: Any, call: Call, key: str, size: int | None) -> Iterator[list[Any]]:
    """Yield the list under ``key`` from each page. Without a ``size``, the service's default page size applies.

    Raises:
        PlatformError: the complete list could not be fetched.
    """
    try:
        paginator = client.get_paginator(xform_name(call.operation))
        for page in paginator.paginate(**call.params, PaginationConfig={"PageSize": size}):
            found = _check_origin(call, page).get(key)
            yield found if isinstance(found, list) else []
    except Exception as error:  # credential chains and parsers raise errors of any type
        raise error_of(call, error) from error


def _check_origin(call: Call, answer: Any) -> dict[str, Any]:
    """Return the response if it has an AWS request ID, and raise an error if it does not.

    Without this check, boto3 would accept any server's XML page with status 200 as an empty AWS response.
    """
    metadata = answer.get("ResponseMetadata") if isinstance(answer, dict) else None
    if isinstance(metadata, dict) and metadata.get("RequestId"):
        return dict(answer)
    raise unexpected_answer(call, "the request ID is missing")
