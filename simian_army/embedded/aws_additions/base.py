"""Parse AWS requests and serialise responses using botocore's service models.

A response that violates the model raises an error here, so no test can pass by relying on such a response.
"""

import json
import re
import threading
from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from functools import cache
from typing import Any, ClassVar
from urllib.parse import parse_qsl, unquote
from xml.sax.saxutils import escape

from botocore import xform_name
from botocore.parsers import create_parser
from botocore.session import Session
from botocore.validate import ParamValidator

from simian_army.core.util.values import Value

type Body = dict[str, Any]

MOTO_LOCK = threading.Lock()
"""Serialises requests to moto, which fails to describe instances while another request changes their tags."""

_MODELS = {"elasticloadbalancing": "elbv2", "monitoring": "cloudwatch", "tagging": "resourcegroupstaggingapi"}
"""Maps the service name in a request signature to botocore's name for that service, where the two differ."""

_ID = "embedded"


class AwsError(Exception):
    """An AWS error response."""

    def __init__(self, code: str, message: str, status: int = 400) -> None:
        super().__init__(message)
        self.code = code
        self.status = status


class HttpAnswer(Value):
    """A serialised HTTP response."""

    status: int
    headers: list[tuple[str, str]]
    body: bytes


class AwsRequest(Value):
    """A parsed AWS request, such as ``FailoverDBCluster`` on ``rds``. ``pass_on`` forwards it to the next handler.

    ``params`` holds the parameters from the path, query string and body. Form-encoded parameters keep their flattened
    names, such as ``Tags.Tag.1.Key``.
    """

    service: str
    action: str
    region: str
    params: Body
    pass_on: Callable[[], HttpAnswer]

    def usual_answer(self) -> Body:
        """Forward the request to moto, and return the response as botocore parses it.

        Raises:
            AwsError: moto returned an error.
        """
        answer = self.pass_on()
        model = _model(self.service)
        raw = {"status_code": answer.status, "headers": dict(answer.headers), "body": answer.body}
        read = create_parser(_protocol(self.service)).parse(raw, model.operation_model(self.action).output_shape)
        if answer.status >= 300:
            raise AwsError(read["Error"].get("Code", ""), read["Error"].get("Message", ""), answer.status)
        return {key: value for key, value in read.items() if key != "ResponseMetadata"}


class Addition:
    """Base class for handlers that add to or override moto's simulation of an AWS service.

    A subclass sets ``service`` and defines one method per API action, such as ``stop_task`` for ``StopTask``. Each
    method takes an ``AwsRequest``, and returns the response in boto3's format or raises ``AwsError``.
    """

    service: ClassVar[str]

    def answer(self, request: AwsRequest) -> HttpAnswer:
        """Dispatch a request to the method named after its API action, such as ``stop_task`` for ``StopTask``.

        If there is no such method, forward the request to the next handler.
        """
        method = getattr(self, xform_name(request.action), None) if request.service == self.service else None
        try:
            return write_answer(request, method(request)) if method else request.pass_on()
        except AwsError as error:
            return write_error(request, error)


def read_request(environ: Mapping[str, Any], body: bytes, pass_on: Callable[[], HttpAnswer]) -> AwsRequest:
    """Parse a WSGI request into an ``AwsRequest``. If it is not an AWS API call, the result's ``action`` is empty."""
    scope = [*environ.get("HTTP_AUTHORIZATION", "").split(",")[0].split("/"), "", "", ""]
    region, service = scope[2:4]
    params: Body = dict(parse_qsl(body.decode(errors="replace")))
    action = params.get("Action", "")
    if service and not action:
        params = json.loads(body) if body.startswith(b"{") else {}
        action = environ.get("HTTP_X_AMZ_TARGET", "").rpartition(".")[2]
    if service and not action:
        path = f"{environ['REQUEST_METHOD']} {environ['RAW_URI'].partition('?')[0]}"
        action, found = next(
            ((name, m) for name, route in _routes(service) if (m := route.fullmatch(path))), ("", None)
        )
        for key, value in parse_qsl(environ["QUERY_STRING"]):
            params[key] = [*_as_list(params[key]), value] if key in params else value
        params |= {key: unquote(value) for key, value in found.groupdict().items()} if found else {}
    return AwsRequest(service, action, region, params, pass_on)


def write_answer(request: AwsRequest, answer: Body) -> HttpAnswer:
    """Serialise a response as AWS would.

    Raises:
        ValueError: the response violates the service model.
    """
    action = request.action
    shape = _model(request.service).operation_model(request.action).output_shape
    if shape and (problems := ParamValidator().validate(answer, shape)).has_errors():
        raise ValueError(f"the response to {action} violates the AWS service model: {problems.generate_report()}")
    if _protocol(request.service) != "query":
        return _reply(200, json.dumps(answer, default=datetime.timestamp))
    result = f"<{action}Result>{_xml(shape, answer) if shape else ''}</{action}Result>"
    about = f"<ResponseMetadata><RequestId>{_ID}</RequestId></ResponseMetadata>"
    return _reply(200, f"<{action}Response>{result}{about}</{action}Response>")


def write_error(request: AwsRequest, error: AwsError) -> HttpAnswer:
    """Serialise an error response in the service's protocol."""
    protocol = _protocol(request.service)
    if protocol not in ("query", "ec2"):
        return _reply(error.status, json.dumps({"__type": error.code, "message": str(error)}))
    inside = f"<Error><Code>{error.code}</Code><Message>{escape(str(error))}</Message></Error>"
    if protocol == "ec2":
        return _reply(error.status, f"<Response><Errors>{inside}</Errors><RequestID>{_ID}</RequestID></Response>")
    return _reply(error.status, f"<ErrorResponse>{inside}<RequestId>{_ID}</RequestId></ErrorResponse>")


def _reply(status: int, text: str) -> HttpAnswer:
    body = text.encode()
    return HttpAnswer(status, [("x-amzn-RequestId", _ID), ("Content-Length", str(len(body)))], body)


def _xml(shape: Any, value: Any) -> str:
    if shape.type_name == "structure":
        inside = [(shape.members[key].serialization.get("name", key), shape.members[key], value[key]) for key in value]
    elif shape.type_name == "list":
        inside = [(shape.member.serialization.get("name", "member"), shape.member, item) for item in value]
    else:
        return (
            value.isoformat()
            if isinstance(value, datetime)
            else escape(value if isinstance(value, str) else json.dumps(value))
        )
    return "".join(f"<{name}>{_xml(member, each)}</{name}>" for name, member, each in inside)


def _as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


@cache
def _model(service: str) -> Any:
    return Session().get_service_model(_MODELS.get(service, service))


def _protocol(service: str) -> str:
    return str(_model(service).resolved_protocol)


def _routes(service: str) -> Iterator[tuple[str, re.Pattern[str]]]:
    """Yield each of a service's actions with a regex that matches its HTTP method and path.

    Requests to REST-style services do not name their action, so the action must be inferred from the method and path.
    """
    model = _model(service)
    for name in model.operation_names:
        http = model.operation_model(name).http
        path = re.sub(r"\{(\w+)\+?\}", r"(?P<\1>[^/]+)", http["requestUri"].partition("?")[0])
        yield name, re.compile(f"{http['method']} {path}")
