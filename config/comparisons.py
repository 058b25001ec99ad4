"""The ``comparisons`` and ``serve`` sections of simian.yaml.

``comparisons`` defines how a canary release is compared with the old release. ``serve`` configures the HTTP API from
which rollout tools fetch the verdict.
"""

import re
from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import ClassVar

from simian_army.config.judge import FEWEST_SAMPLES, JudgeSection
from simian_army.config.key_types import Duration
from simian_army.config.model import Field, SecretStr
from simian_army.config.observe import SHORTEST_TOKEN, Listener
from simian_army.core.util.text import span

MOST_SAMPLES = 1000
"""The maximum number of samples in one series of a comparison, which bounds the work for each HTTP request."""


class Serve(Listener):
    """The HTTP API that serves canary verdicts. An agent starts it if this section or `comparisons` is set."""

    NAME: ClassVar[str] = "serve"

    listen: str = "127.0.0.1:9106"


class ComparisonSection(JudgeSection):
    """Compare a new release with the old one. In each metric, `$members` expands to a release's name."""

    FOR_ALL: ClassVar[frozenset[str]] = (JudgeSection.FOR_ALL - {"control"}) | {
        "warm_up",
        "at_least",
        "last",
        "timeout",
        "secret",
    }

    warm_up: Duration = Field(
        default=timedelta(minutes=1), ge=timedelta(0), description="How long to ignore metrics after a release starts."
    )
    at_least: Duration = Field(
        default=timedelta(minutes=4),
        ge=timedelta(0),
        description="How long to collect metrics before a comparison can pass.",
    )
    last: Duration = Field(default=timedelta(hours=1), description="How far back to look when comparing metrics.")
    timeout: Duration | None = Field(
        default=timedelta(seconds=8),
        gt=timedelta(0),
        le=timedelta(minutes=1),
        description=(
            "How long to wait for metrics before returning `inconclusive`. Keep it below the rollout tool's timeout."
        ),
    )
    secret: SecretStr = Field(
        default=SecretStr(""),
        description="Bearer token that grants access to this comparison only. Flagger webhooks require it in the URL.",
    )

    def _missing_keys(self, kind: str) -> Iterator[tuple[str, str, str]]:
        yield from super()._missing_keys(kind)
        secret = self.secret.get_secret_value()
        every = self.interval
        if secret and not re.fullmatch(f"[A-Za-z0-9_-]{{{SHORTEST_TOKEN},200}}", secret):
            why = f"must consist of {SHORTEST_TOKEN} to 200 letters, digits, hyphens or underscores (value redacted)"
            yield "secret", why, "generate one with `openssl rand -hex 32`"
        shortest = self.warm_up + max(self.at_least, FEWEST_SAMPLES * every)
        if self.last < shortest:
            yield (
                "last",
                f"{span(self.last)} does not leave enough time to collect samples after `warm_up`",
                f"use {span(shortest)} or more",
            )
        elif self.last > MOST_SAMPLES * every:
            why = f"sampling every {span(every)} for {span(self.last)} would exceed the limit of {MOST_SAMPLES} samples"
            yield "last", why, "reduce `last`, or increase `every`"


def wrong_names(comparisons: Mapping[str, ComparisonSection]) -> list[tuple[str, str, str]]:
    """Return (key, message, suggestion) for each canary comparison whose name cannot be used in a URL."""
    why = "this name cannot be used in a URL"
    hint = "use up to 63 lower-case letters, digits and hyphens"
    invalid = [name for name in comparisons if not re.fullmatch("[a-z0-9][a-z0-9-]{0,62}", name)]
    return [(f"comparisons.{name}", why, hint) for name in invalid]
