"""The ``prometheus`` probe: check that a PromQL query's result is within the configured limits."""

import math
import re
from functools import partial
from typing import Any

import msgspec
from msgspec import Struct

from simian_army.core.model.entities import Target
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.text import decimal_text, one_line
from simian_army.core.util.values import Value
from simian_army.platforms.probe_server import ProbeResponse, ProbeServer
from simian_army.platforms.promql import Query, described_warnings, post_query
from simian_army.safety.probes.probe import Limit, ProbeRequest, ProbeResult, broken_limit, filled, limits_in_words

STALE = 300.0
"""The maximum allowed difference between a sample's timestamp and the local clock, in seconds.

A larger difference indicates stale data or clock skew.
"""

LONGEST_SHOWN = 100
"""The most characters of a query that a message repeats. The probe's name has the whole query."""

_ALERTS = re.compile(r"""(?<![\w:"])ALERTS(?![\w:"])\s*(?:\{((?:"(?:[^"\\]|\\.)*"|[^"}])*)\})?""")
"""Matches a selector of the metric that has a series for each active alert, and captures its label matchers."""


class _Data(Struct, rename="camel"):
    result_type: str
    result: list[Any]


class _Response(Struct):
    status: str = ""
    data: _Data | None = None
    error: str = ""
    warnings: list[str] | None = None


_decoder = create_decoder(_Response)


class PrometheusProbe(Value):
    """A probe that passes if a Prometheus instant query returns one number between ``least`` and ``most``.

    A limit that is None is not checked.
    """

    server: ProbeServer
    query: Query
    least: float | None
    most: float | None

    @property
    def same_for_all(self) -> bool:
        """True if the query has no placeholder, so that every target gets the same result."""
        return not self.query.names

    @property
    def where(self) -> str:
        """The probe's name in messages."""
        return f"prometheus {self.server.host}"

    def check_for(self, target: Target) -> ProbeRequest | ProbeResult:
        """Return the Prometheus query for the target, or an inconclusive result if a placeholder cannot be filled."""
        queries = filled(self.where, (self.query,), target)
        if isinstance(queries, ProbeResult):
            return queries
        (query,) = queries
        key = ("prometheus", *self.server.key, query, f"{self.least} {self.most}")
        limit = Limit(limits_in_words(self.least, self.most), self.least, self.most)
        name = f"{self.where}: {' '.join(query.split())}"
        return ProbeRequest(key, name, self.server.timeout, partial(self._check, query), limit)

    def _check(self, query: str) -> ProbeResult:
        form = [("query", query), ("timeout", f"{self.server.timeout:g}")]
        response = post_query(self.server, "/api/v1/query", form)
        time, value, error = self._read(response, query)
        difference = abs(self.server.clock.now().timestamp() - time)
        if not error and difference > STALE:
            error = (
                f"the sample's timestamp differs from the local clock by {difference:.0f} s; the limit is {STALE:g} s"
            )
        subject = f"{self.where}: {one_line(query, LONGEST_SHOWN)}"
        if error:
            return ProbeResult(fine=False, words=f"{subject}: {error}", doubt=True)
        problem = broken_limit(value, self.least, self.most)
        words = f"{subject} is {decimal_text(value)}, {problem or limits_in_words(self.least, self.most)}"
        return ProbeResult(not problem, words, value=value)

    def _read(self, response: ProbeResponse, query: str) -> tuple[float, float, str]:
        """Parse a response into ``(timestamp, value, error)``. The error is empty if the value is usable."""
        try:
            body = _decoder.decode(response.body)
        except msgspec.DecodeError, UnicodeDecodeError:
            if response.status == 200:
                return 0.0, 0.0, "the response is not from Prometheus; check the URL"
            raise self.server.error(response, "") from None
        if response.status != 200 or body.status != "success" or body.data is None:
            raise self.server.error(response, body.error)
        # A response with warnings may be based on partial data, so its value is not trusted.
        if warnings := described_warnings(self.server, body.warnings):
            return 0.0, 0.0, warnings
        return _single_value(body.data, query)


def _single_value(data: _Data, query: str) -> tuple[float, float, str]:
    """Extract ``(timestamp, value, error)`` from a query result, which must be exactly one finite number."""
    if data.result_type not in ("vector", "scalar"):
        return 0.0, 0.0, f"the query returned a {data.result_type}; use an instant query that returns one number"
    if data.result_type == "vector" and not data.result:
        return 0.0, 0.0, f"the query returned no series; {_advice_for_no_series(query)}"
    if data.result_type == "vector" and len(data.result) > 1:
        error = f"the query returned {len(data.result)} series instead of one; aggregate them with sum() or max()"
        return 0.0, 0.0, error

    sample = data.result if data.result_type == "scalar" else _sample_of(data.result[0])
    try:
        timestamp = float(sample[0])
        value = float(sample[1])
    except TypeError, ValueError, IndexError:
        return 0.0, 0.0, "the query returned a value that is not a number"
    if not math.isfinite(value) or not math.isfinite(timestamp):
        return timestamp, value, f"the value {value} is not finite"
    return timestamp, value, ""


def _advice_for_no_series(query: str) -> str:
    selector = _ALERTS.search(query)
    if selector is None:
        # Appending `or vector(0)` would turn a wrong name or a missing scrape into a probe that cannot fail.
        return "check its metric names and labels, and that each range spans at least two scrapes"
    labels = " ".join((selector[1] or "").split())
    if "alertstate" not in labels:  # a pending alert has a series too
        labels = ", ".join(filter(None, ('alertstate="firing"', labels)))
    return f"ALERTS has none while no alert is active, so use `count(ALERTS{{{labels}}}) or vector(0)` with `max: 0`"


def _sample_of(series: Any) -> Any:
    return series.get("value") if isinstance(series, dict) else None
