"""The ``safety.probes`` section of simian.yaml: the probes that must pass before and during a fault."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import timedelta
from typing import Annotated, ClassVar
from urllib.parse import urlsplit

from simian_army.config.key_types import Duration, Names, Regions, Some
from simian_army.config.model import (
    AfterValidator,
    BeforeValidator,
    Field,
    LocatedError,
    SecretStr,
    Section,
    model_validator,
)
from simian_army.core.util.text import decimal_text, suggest_or_list
from simian_army.platforms.promql import Query, matcher, parse

SERVER = frozenset({"bearer", "ca", "headers"})
KEYS = {
    "prometheus": SERVER | {"sigv4", "query", "min", "max"},
    "alertmanager": SERVER | {"sigv4", "matchers", "silenced", "inhibited", "always_firing"},
    "cloudwatch": frozenset({"regions", "insufficient_data"}),
    "http": SERVER | {"status", "contains"},
    "node_pressure": frozenset[str](),
}
"""The keys that each kind of probe accepts, in addition to ``monkeys``, ``held`` and ``timeout``."""

NEEDS = {"cloudwatch": "aws", "cloudwatch_metric": "aws", "node_pressure": "kubernetes", "workload": "kubernetes"}
"""Maps each platform-specific probe kind to the platform that it requires."""

DEFAULT_TIMEOUT = 2.0  # seconds

MAX_HEADERS = 20
"""The most headers in a request. A login needs only a few, so a long list is probably a mistake."""

MAX_HEADER = 8000
"""The maximum length of a header value. Servers such as nginx reject a header line of more than 8 KiB by default."""

_HEADER_NAME = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]{1,100}")
_OWN_HEADERS = frozenset(
    {
        "accept-encoding",
        "connection",
        "content-length",
        "content-type",
        "expect",
        "host",
        "te",
        "transfer-encoding",
        "upgrade",
    }
)
"""Headers that cannot be configured, because the client sets them or they would change how a request is parsed."""


def _check_url(value: object) -> object:
    text = str(value)
    has_only_url_characters = text.isascii() and text.isprintable() and " " not in text
    if not _is_http_url(text) or not has_only_url_characters:
        raise ValueError("invalid URL (value redacted): use a URL such as http://prometheus.shop:9090")
    return text


def _is_http_url(text: str) -> bool:
    """Return True for an http or https URL with a valid host and port, and no fragment."""
    try:
        parts = urlsplit(text)
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.port == 0:
            return False
        parts.hostname.encode("idna")  # fails if a label is empty or too long
    except ValueError:  # includes UnicodeError
        return False
    return not parts.fragment


def shown(url: str) -> str:
    """Return only a URL's scheme and host, because its credentials and path may be secret."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"


def to_list(value: object) -> object:
    """Wrap a single value in a list."""
    return value if isinstance(value, list | tuple) else [value]


def _parse_query(value: object) -> object:
    return value if isinstance(value, Query) else parse(str(value))


def _parse_matcher(value: object) -> object:
    return value if isinstance(value, Query) else matcher(str(value))


def _check_token(value: SecretStr) -> SecretStr:
    token = value.get_secret_value()
    if not token.isascii() or not token.isprintable() or " " in token:
        raise ValueError("a token must contain only ASCII characters, without spaces (value redacted)")
    return value


def _check_headers(value: Mapping[str, SecretStr]) -> Mapping[str, SecretStr]:
    check_headers({name: secret.get_secret_value() for name, secret in value.items()})
    return value


def check_headers(value: Mapping[str, str], allowed: Collection[str] = ()) -> None:
    """Raise ``ValueError`` unless these headers can be sent. ``allowed`` names those that may replace the client's."""
    for name, text in value.items():
        if not _HEADER_NAME.fullmatch(name):
            raise ValueError(f"{name!r} is not a valid header name")
        if name.lower() in _OWN_HEADERS.difference(allowed):
            raise ValueError(f"the {name} header is managed by the HTTP client: remove it from `headers`")
        if not 0 < len(text) <= MAX_HEADER or not text.isascii() or not text.isprintable():
            limit = f"1 to {MAX_HEADER} ASCII characters on one line"
            raise ValueError(f"the value of header {name} must be {limit} (value redacted)")
    if len({name.lower() for name in value}) < len(value):
        raise ValueError("a header is listed twice (header names are case-insensitive)")


def login_mistakes(
    key: str, url: str, bearer: SecretStr, headers: Collection[str], sigv4: str = ""
) -> Iterator[tuple[str, str, str]]:
    """Yield an error if the settings specify conflicting ways to authenticate to a server.

    ``key`` is the configuration key that holds the server's URL.
    """
    ways = {
        "sigv4": bool(sigv4),
        "bearer": bool(bearer.get_secret_value()),
        "headers": any(name.lower() == "authorization" for name in headers),
        key: "@" in urlsplit(url).netloc,
    }
    used = [name for name, is_used in ways.items() if is_used]
    if len(used) > 1 and used != ["bearer", key]:  # a bearer token has always taken precedence over user and password
        yield used[0], f"{' and '.join(used)} are conflicting authentication methods", "use only one"


Token = Annotated[SecretStr, AfterValidator(_check_token)]
Headers = Annotated[Mapping[str, SecretStr], AfterValidator(_check_headers)]
Url = Annotated[str, BeforeValidator(_check_url)]
PromQL = Annotated[Query, BeforeValidator(_parse_query)]
Matcher = Annotated[Query, BeforeValidator(_parse_matcher)]
Status = Annotated[int, Field(ge=200, le=599)]


class ProbeSection(Section):
    """The settings for one probe.

    Set exactly one probe type (`prometheus`, `alertmanager`, `cloudwatch`, `http` or `node_pressure`) and the options
    for that type.
    """

    KEYS: ClassVar[Mapping[str, frozenset[str]]] = KEYS
    FOR_ALL: ClassVar[frozenset[str]] = frozenset({"timeout", "monkeys", "held"})

    prometheus: Url | None = Field(default=None, shown=shown, description="URL of the Prometheus server.")
    query: PromQL | None = Field(default=None, description="PromQL query that returns one number.")
    min: float | None = Field(default=None, description="Lowest healthy value. Set `min`, `max` or both.")
    max: float | None = Field(default=None, description="Highest healthy value.")
    alertmanager: Url | None = Field(
        default=None,
        shown=shown,
        description="Alertmanager URL. The probe fails if a firing alert matches all `matchers`.",
    )
    matchers: tuple[Matcher, ...] = Field(default=(), description='Alert matchers, such as `severity="page"`.')
    silenced: bool = Field(default=False, description="Include silenced alerts.")
    inhibited: bool = Field(default=False, description="Include inhibited alerts.")
    always_firing: Matcher | None = Field(
        default=None,
        description="Matcher for an alert that should always be firing. The probe fails if that alert is not firing.",
    )
    cloudwatch: Annotated[Names, BeforeValidator(to_list)] = Field(
        default=(), description="CloudWatch alarm names, or prefixes followed by `*`."
    )
    regions: Annotated[Regions, Some] = Field(
        default=("*",), description="Regions to check for alarms, as `REGION` or `ACCOUNT/REGION`."
    )
    insufficient_data: bool = Field(default=False, description="Treat an alarm with insufficient data as healthy.")
    http: Url | None = Field(default=None, shown=shown, description="URL to check with an HTTP request.")
    status: Annotated[tuple[Status, ...], BeforeValidator(to_list)] = Field(
        default=(200,), description="HTTP status code, or list of codes, to treat as healthy."
    )
    contains: str = Field(default="", description="Text that the response must contain.")
    node_pressure: bool = Field(
        default=False, description="Require the target's node to be ready and free of memory, disk and PID pressure."
    )
    bearer: Token = Field(default=SecretStr(""), description="Bearer token for the server.")
    headers: Headers = Field(
        default={},
        max_length=MAX_HEADERS,
        description="HTTP headers to send, such as Mimir's `X-Scope-OrgID`.",
    )
    sigv4: str = Field(
        default="",
        pattern=r"^([a-z]{2,}(-[a-z0-9]+)+)?$",
        description=(
            "AWS region of your Amazon Managed Service for Prometheus workspace. If set, requests are signed with "
            "SigV4, using credentials from `platforms.aws.profile` or the environment."
        ),
    )
    ca: str = Field(
        default="",
        description="CA bundle to use instead of the system CAs. The path is relative to the configuration file.",
    )
    timeout: Duration | None = Field(
        default=None,
        gt=timedelta(0),
        le=timedelta(seconds=10),
        description="Timeout for one check. Defaults to 2s, or 5s for CloudWatch.",
    )
    monkeys: Annotated[Names, Some] = Field(
        default=(), description="Monkeys that this probe applies to. Defaults to all monkeys."
    )
    held: bool = Field(
        default=True,
        description="Keep running the probe while a fault is active, and revert the fault if the probe fails.",
    )

    @classmethod
    def accepts(cls, name: str) -> bool:
        return name in cls.FOR_ALL or any(name == kind or name in keys for kind, keys in cls.KEYS.items())

    @model_validator(mode="after")
    def _check_keys(self) -> ProbeSection:
        """Require exactly one kind of probe, with all the keys that this kind needs and none that it does not use."""
        kinds = [kind for kind in self.KEYS if getattr(self, kind)]
        if len(kinds) != 1:
            raise ValueError(f"specify exactly one of {', '.join(self.KEYS)} (found {' and '.join(kinds) or 'none'})")

        kind = kinds[0]
        allowed_keys = self.KEYS[kind] | self.FOR_ALL | {kind}
        if other_keys := sorted(self.model_fields_set - allowed_keys):
            raise LocatedError(
                [(key, f"`{key}` cannot be used with `{kind}`", self._used_by(key)) for key in other_keys]
            )
        LocatedError.raise_if_any(self._missing_keys(kind))
        return self

    @property
    def kind(self) -> str:
        """Return the kind of probe, one of ``KEYS``."""
        return next(kind for kind in self.KEYS if getattr(self, kind))

    @property
    def url(self) -> str:
        """Return the URL that the probe queries, or an empty string if this kind of probe has none."""
        return self.prometheus or self.alertmanager or self.http or ""

    @property
    def seconds(self) -> float:
        """Return the timeout for a single check, in seconds. The default is longer for CloudWatch, a remote API."""
        if self.timeout:
            return self.timeout.total_seconds()
        return 5.0 if self.cloudwatch else DEFAULT_TIMEOUT

    def _missing_keys(self, kind: str) -> Iterator[tuple[str, str, str]]:
        if kind == "prometheus" and self.query is None:
            yield "", "the query is missing", "set `query`, and at least one of `min` and `max`"
        elif kind == "prometheus":
            yield from self._check_limits("query")
        if kind == "alertmanager" and not self.matchers:
            yield "", "the alert matchers are missing", "for example, set matchers: ['severity=\"page\"']"
        yield from self._check_login(kind)
        if self.always_firing and self.always_firing.names:
            yield "always_firing", "this matcher must be the same for every target", "remove the $ placeholders"

    def _check_login(self, kind: str) -> Iterator[tuple[str, str, str]]:
        return login_mistakes(kind, self.url, self.bearer, self.headers, self.sigv4)

    def _check_limits(self, key: str) -> Iterator[tuple[str, str, str]]:
        low = self.min
        high = self.max
        if low is None and high is None:
            yield key, "no limit is set, so any value would pass", "set `min` or `max`"
        elif low is not None and high is not None and low > high:
            why = f"min ({decimal_text(low)}) is greater than max ({decimal_text(high)})"
            yield "min", why, "lower `min` or raise `max`"

    def _used_by(self, key: str) -> str:
        """Return a hint that lists the probe kinds to which the configuration key ``key`` applies."""
        kinds = [kind for kind, keys in self.KEYS.items() if key in keys or key == kind]
        return f"this key applies only to {' and '.join(kinds)}" if kinds else "remove it"


def keyed[S: "ProbeSection"](key: str, sections: Sequence[S]) -> dict[str, S]:
    """Index a list of probes by key path, such as ``safety.probes[0]``."""
    return {f"{key}[{number}]": section for number, section in enumerate(sections)}


def misplaced(
    sections: Mapping[str, ProbeSection], platforms: Collection[str], monkeys: Sequence[str]
) -> list[tuple[str, str, str]]:
    """Return an error for each probe that refers to a platform or monkey that is not configured."""
    wrong: list[tuple[str, str, str]] = []
    for where, probe in sections.items():
        platform = NEEDS.get(probe.kind, "")
        if platform and platform not in platforms:
            wrong.append(
                (f"{where}.{probe.kind}", f"the {platform} platform is not configured", f"add platforms.{platform}")
            )
        for number, name in enumerate(probe.monkeys):
            if name not in monkeys:
                wrong.append((f"{where}.monkeys[{number}]", f"unknown monkey {name!r}", suggest_or_list(name, monkeys)))
    return wrong
