"""The ``journeys`` section of simian.yaml: what users do, as lists of HTTP requests."""

import re
from collections.abc import Iterator, Mapping
from datetime import timedelta
from math import isfinite
from typing import Annotated, Any
from urllib.parse import urlsplit

from simian_army.config.key_types import Duration, Names
from simian_army.config.model import (
    BeforeValidator,
    Field,
    Found,
    LocatedError,
    Section,
    field_validator,
    model_validator,
)
from simian_army.config.probes import MAX_HEADERS, Status, Url, check_headers, to_list
from simian_army.core.model.journeys import UUID, Capture, Journey, JourneyStep, Template
from simian_army.core.util.text import quoted, suggest_or_list
from simian_army.core.util.values import Value

METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")

MAX_STEPS = 20
"""A visit starts every second, so this bounds both the load and the threads that wait for a hung service."""

_NAME = re.compile(r"[a-z0-9][a-z0-9_-]{0,39}")
_VARIABLE_NAME = re.compile(r"[A-Za-z_][\w-]{0,39}")


class TextWithSecrets(str):
    """Text as it was written, with the value of each reference to a secret in it.

    A step inserts secrets only when it is sent, so that they are escaped, and so that messages can show its path.
    """

    __slots__ = ("secrets",)
    secrets: Mapping[str, str]


class RequestLine(Value):
    """A step's method and path."""

    method: str
    path: Template


def _template(value: object) -> Template:
    if isinstance(value, Mapping):
        raise ValueError('must be text: put a variable in quotes, as in "{{token}}"')
    if not isinstance(value, str | int | float):
        raise ValueError("must be text or a number")
    text = str(value).lower() if isinstance(value, bool) else str(value)
    return Template(text, getattr(value, "secrets", None))


def _check_field_names(fields: Mapping[str, object]) -> Mapping[str, object]:
    if name := next((name for name in fields if name in ("true", "false")), ""):
        raise ValueError(f"a field is named {name}; Helm reads y, n, on and off like that, so put its name in quotes")
    return fields


def _json_body(value: object) -> object:
    """Return a JSON value with a ``Template`` in place of each string."""
    if isinstance(value, Mapping):
        return {str(key): _json_body(item) for key, item in _check_field_names(value).items()}
    if isinstance(value, list):
        return list(map(_json_body, value))
    if isinstance(value, float) and not isfinite(value):
        raise ValueError(f"JSON has no number {value}")
    return value if value is None or isinstance(value, int | float) else _template(value)


def _templates_in(value: object) -> Iterator[Template]:
    if isinstance(value, Template):
        yield value
    elif isinstance(value, Mapping | list):
        for item in value.values() if isinstance(value, Mapping) else value:
            yield from _templates_in(item)


def _request(value: object) -> RequestLine:
    method, _, path = str(value).strip().partition(" ")
    path = path.strip()
    if not isinstance(value, str) or not path.startswith("/") or path.startswith("//") or not path.isprintable():
        raise ValueError("must be a method and a path, such as `GET /cart`; the host belongs in the journey's `url`")
    if method not in METHODS:
        raise ValueError(f"unknown method {quoted(method)}; {suggest_or_list(method.upper(), METHODS)}")
    return RequestLine(method, Template(path, getattr(value, "secrets", None)))


Text = Annotated[Template, BeforeValidator(_template)]
Request = Annotated[RequestLine, BeforeValidator(_request)]
JsonBody = Annotated[Any, BeforeValidator(_json_body)]


class CaptureSection(Section):
    """Takes a value from the response's body. Later steps use it as `{{NAME}}`."""

    regex: str = Field(default="", description="Regular expression. Its first group, or else its match, is the value.")
    json: str = Field(default="", description="JMESPath expression, such as `items[0].id`.")

    @model_validator(mode="before")
    @classmethod
    def _check_mapping(cls, values: object) -> object:
        if isinstance(values, str):
            raise ValueError("must name its kind, as in {regex: 'id=(\\d+)'} or {json: order.id}")
        return values

    @field_validator("regex")
    @classmethod
    def _check_regex(cls, value: str) -> str:
        import regex  # most configurations do not need it

        try:
            regex.compile(value)
        except (regex.error, OverflowError, RecursionError) as error:
            raise ValueError(f"is not a valid regular expression: {error}") from None
        return value

    @field_validator("json")
    @classmethod
    def _check_path(cls, value: str) -> str:
        import jmespath  # most configurations do not need it

        try:
            jmespath.compile(value)
        except ValueError, RecursionError:
            raise ValueError(f"{quoted(value)} is not a valid JMESPath: use one such as items[0].id") from None
        return value

    @model_validator(mode="after")
    def _check_kind(self) -> CaptureSection:
        if bool(self.regex) == bool(self.json):
            raise ValueError("specify exactly one of `regex` or `json`")
        return self


class JourneyStepSection(Section):
    """One request of a journey. A step without other keys can be written as just `GET /`."""

    request: Request = Field(examples=["GET /cart"], description="Method and path, such as `GET /cart`.")
    headers: Mapping[str, Text] = Field(
        default={}, max_length=MAX_HEADERS, description="HTTP headers to send, which may include `Host`."
    )
    form: Mapping[str, Text] | None = Field(default=None, description="Fields to send as a form.")
    json: JsonBody = Field(default=None, description="Body to send as JSON.")
    status: Annotated[tuple[Status, ...], BeforeValidator(to_list)] = Field(
        default=(), description="Accepted status codes; by default, any 2xx. A listed redirect is not followed."
    )
    contains: Text | None = Field(default=None, description="Text that the response must contain.")
    within: Duration = Field(
        default=timedelta(seconds=10),
        gt=timedelta(0),
        le=timedelta(minutes=1),
        description="Time limit for the step, including its redirects.",
    )
    capture: Mapping[str, CaptureSection] = Field(
        default={}, description="Values to take from the response, by name. The step fails if one is missing."
    )

    @model_validator(mode="before")
    @classmethod
    def _expand(cls, values: object) -> object:
        return {"request": values} if isinstance(values, str) else values

    @field_validator("contains", mode="before")
    @classmethod
    def _check_expected_text(cls, value: object) -> object:
        if value in (None, ""):
            raise ValueError("is empty, so any response would pass: set a value, or remove the key")
        return value

    @field_validator("form", mode="before")
    @classmethod
    def _check_form(cls, value: object) -> object:
        return _check_field_names(value) if isinstance(value, Mapping) else value

    @field_validator("headers")
    @classmethod
    def _check_headers(cls, headers: Mapping[str, Template]) -> Mapping[str, Template]:
        check_headers({name: str(value) for name, value in headers.items()}, allowed=("host", "content-type"))
        return headers

    @model_validator(mode="after")
    def _check_keys(self) -> JourneyStepSection:
        mistakes = list[Found]()
        if self.form is not None and self.json is not None:
            mistakes.append(("json", "a request has only one body", "remove `form` or `json`"))
        for name in self.capture:
            if name == UUID or not _VARIABLE_NAME.fullmatch(name):
                mistakes.append((f"capture.{name}", "this name cannot be used", "use a name such as token"))
        LocatedError.raise_if_any(mistakes)
        return self

    def as_step(self) -> JourneyStep:
        """Return the step as a plain value."""
        return JourneyStep(
            self.request.method,
            self.request.path,
            headers=self.headers,
            form=self.form,
            json=self.json,
            statuses=self.status,
            contains=self.contains,
            within=self.within.total_seconds(),
            captures={name: capture.as_value(Capture) for name, capture in self.capture.items()},
        )

    def variables(self) -> Iterator[tuple[str, str]]:
        """Yield each key that uses a variable, with the variable's name."""
        values = {"request": self.request.path, "headers": self.headers, "form": self.form, "json": self.json}
        for key, value in {**values, "contains": self.contains}.items():
            for template in _templates_in(value):
                yield from ((key, name) for name in template.variables)


class JourneySection(Section):
    """The requests of a user. Every fault that affects a workload on its way is judged by it."""

    workload: str = Field(default="", description="Workload where the journey starts, such as `shop/frontend`.")
    url: Url | None = Field(default=None, description="Scheme, host and port. Defaults to the workload's Service.")
    steps: tuple[JourneyStepSection, ...] = Field(
        max_length=MAX_STEPS, examples=["[GET /]"], description="Requests of one visit, in order; at most 20."
    )
    required: Names = Field(default=(), description="Workloads that the journey cannot work without.")
    optional: Names = Field(default=(), description="Workloads that the journey must work without.")
    outages: bool = Field(default=False, description="Allow `service-outage` on the workloads that it covers.")

    @field_validator("url")
    @classmethod
    def _check_origin(cls, url: str | None) -> str | None:
        parts = urlsplit(url or "")
        if parts.path.strip("/") or parts.query or "@" in parts.netloc:
            raise ValueError("use only the scheme, host and port; paths and credentials belong in the steps")
        return url and f"{parts.scheme}://{parts.netloc}"

    @model_validator(mode="after")
    def _check_journey(self) -> JourneySection:
        LocatedError.raise_if_any([*self._wrong_names(), *self._unknown_variables()])
        return self

    def as_journey(self, name: str) -> Journey:
        """Return the journey as a plain value."""
        steps = tuple(step.as_step() for step in self.steps)
        return Journey(name, steps, self.workload, self.url or "", self.required, self.optional, self.outages)

    def _wrong_names(self) -> Iterator[Found]:
        if not self.steps:
            yield "steps", "a journey needs at least one step", "for example, set `steps: [GET /]`"
        if not (self.workload or self.url):
            yield "", "the journey has no address", "set `workload` to where it starts, or set `url`"
        elif not (self.workload or self.required or self.optional):
            yield "", "the journey covers no workload", "set `workload`, or list some under `required` or `optional`"
        for number, name in enumerate(self.optional):
            if name in (self.workload, *self.required):
                why = "where the journey starts" if name == self.workload else "also listed under `required`"
                yield f"optional[{number}]", f"{name} is {why}", "remove it here"

    def _unknown_variables(self) -> Iterator[Found]:
        known = [UUID]
        for number, step in enumerate(self.steps):
            for key, name in step.variables():
                if name not in known:
                    yield (
                        f"steps[{number}].{key}",
                        f"no earlier step captures {quoted(name)}",
                        suggest_or_list(name, known),
                    )
            known += step.capture


def journey_mistakes(journeys: Mapping[str, JourneySection], *, has_kubernetes: bool) -> Iterator[Found]:
    """Yield the errors in the journeys' names, and those that depend on the platforms."""
    for name, journey in journeys.items():
        if not _NAME.fullmatch(name):
            hint = "use at most 40 lower-case letters, digits, dashes and underscores"
            yield f"journeys.{name}", f"{quoted(name)} is not a valid name", hint
        if not (journey.url or has_kubernetes):
            yield f"journeys.{name}", "only a Kubernetes workload has a Service to send requests to", "set `url`"
