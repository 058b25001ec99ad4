"""The ``observe`` and ``notices`` sections of ``simian.yaml``: metrics, health checks and notifications."""

from collections.abc import Mapping
from datetime import timedelta
from enum import StrEnum
from ipaddress import ip_address
from typing import Annotated, Any, ClassVar

from simian_army.config.key_types import Duration, Names, Patterns, Some
from simian_army.config.model import (
    AfterValidator,
    Field,
    SecretStr,
    Section,
    ValidationInfo,
    field_validator,
    model_validator,
)
from simian_army.core.events.event import Phase
from simian_army.core.plugins.protocols import FIXED
from simian_army.core.util.text import quoted, whole_number

SHORTEST_TOKEN = 16
"""The minimum length of a bearer token, so that it is hard to guess."""

_NOTIFIED_PHASES = [str(phase) for phase in Phase if phase is not Phase.NOTIFIED]  # each would cause another
NoticeEvent = StrEnum("NoticeEvent", [*_NOTIFIED_PHASES, FIXED])  # type: ignore[misc]  # mypy needs literal members
"""The events that ``on`` accepts."""


def _check_owner_labels(keys: Names) -> Names:
    for key in keys:  # an AWS tag's key may have almost any other character
        if "=" in key or "," in key:
            raise ValueError(f"{quoted(key)} is not a label's key: list only keys, as in [team, example.com/squad]")
    return keys


OwnerLabels = Annotated[Names, AfterValidator(_check_owner_labels)]


class Listener(Section):
    """Base class for the sections that configure an HTTP server. ``NAME`` is the section's key."""

    NAME: ClassVar[str]

    token: SecretStr = Field(
        default=SecretStr(""),
        description="Bearer token, at least 16 characters. Required unless `listen` is a loopback address.",
    )
    listen: str = Field(
        default="127.0.0.1:9105",
        description="IP address and port. Use port 0 for any free port, or an empty string to disable the server.",
    )

    @field_validator("token")
    @classmethod
    def _check_token(cls, value: SecretStr) -> SecretStr:
        if 0 < len(value.get_secret_value()) < SHORTEST_TOKEN:
            raise ValueError(
                f"the token is shorter than {SHORTEST_TOKEN} characters: generate one with `openssl rand -hex 32`"
            )
        return value

    @field_validator("listen")
    @classmethod
    def _check_listen(cls, value: str, info: ValidationInfo) -> str:
        if not value:
            return value
        host, _ = listen_address(value)
        token = info.data.get("token")  # None if the token is invalid, which is reported separately
        has_empty_token = token is not None and not token.get_secret_value()
        if has_empty_token and not ip_address(host).is_loopback:
            raise ValueError(
                f"{value!r} is reachable from other machines, so a token is required: set `{cls.NAME}.token` (for "
                f"example, to ${{file:simian.token}}), or listen on 127.0.0.1"
            )
        return value

    @property
    def at(self) -> tuple[str, int] | None:
        """Return the address to listen on, or None if the server is disabled."""
        return listen_address(self.listen) if self.listen else None


class Observe(Listener):
    """Observability settings: the metrics and health server, logging of the ledger's hash, reports and summaries."""

    NAME: ClassVar[str] = "observe"

    ledger_hash: Duration = Field(
        default=timedelta(minutes=5),
        ge=timedelta(0),
        le=timedelta(days=1),
        description="How often to log the ledger's latest hash, if it has changed. `0s` disables this.",
    )
    policy_reports: bool = Field(
        default=False,
        description="Write conformity findings to the cluster as `PolicyReport` objects.",
    )
    summaries: bool = Field(
        default=False,
        description="Publish a ConfigMap in each namespace with its workloads' verdicts and latest faults.",
    )


class NoticeSection(Section):
    """Settings for one notifier, including the events that trigger a notification."""

    use: str = Field(description="Name of the notifier, as listed by `simian plugins`.")
    on: tuple[NoticeEvent, ...] = Field(
        default=(Phase.STUCK, Phase.HALTED, Phase.JUDGED, Phase.PENDING),
        description="Events that trigger a notification. The `judged` event is sent only when a run fails. With "
        "`owners` or the `webhook` notifier, the default also includes `fixed`.",
    )
    owners: Annotated[Patterns, Some] = Field(
        default=(),
        description="Send only events about targets whose owner matches one of these.",
    )
    timeout: Duration = Field(
        default=timedelta(seconds=10),
        gt=timedelta(0),
        le=timedelta(minutes=1),
        description="Timeout for each attempt to send a notification.",
    )
    with_: Mapping[str, Any] = Field(
        default={},
        alias="with",
        shown=sorted,
        description="Parameters to pass to the notifier. Their values are redacted in all output.",
    )

    @property
    def is_by_workload(self) -> bool:
        """True if each failed workload gets a notification of its own, so that a program can open a ticket for it."""
        return self.use == "webhook"

    @property
    def events(self) -> frozenset[str]:
        """The events to send."""
        gets_fixed = "on" not in self.model_fields_set and (self.owners or self.is_by_workload)
        return frozenset((*self.on, FIXED) if gets_fixed else self.on)

    @field_validator("on")
    @classmethod
    def _require_phases(cls, value: tuple[str, ...]) -> tuple[str, ...]:
        if not value:
            raise ValueError("no events would be sent: list at least one event, for example [stuck, halted]")
        return value

    @model_validator(mode="after")
    def _check_notifier(self, info: ValidationInfo) -> NoticeSection:
        info.check_plugin("notifier", self.use, self.with_, "")
        return self


def listen_address(listen: str) -> tuple[str, int]:
    """Split ``127.0.0.1:9105``, ``[::1]:9105`` or ``localhost:9105`` into IP address and port.

    Raises:
        ValueError: the address is not in one of these formats.
    """
    host, colon, port = listen.rpartition(":")
    host = "127.0.0.1" if host == "localhost" else host.removeprefix("[").removesuffix("]")
    try:
        host = str(ip_address(host))
    except ValueError:
        host = ""
    number = whole_number(port)
    if not host or not colon or number is None or number > 65535:
        raise ValueError(
            f"{quoted(listen)} is not an IP address with a port: use a value such as 127.0.0.1:9105 or [::1]:9105"
        )
    return host, number
