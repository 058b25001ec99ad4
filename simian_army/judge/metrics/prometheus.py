"""Read time series from Prometheus with PromQL range queries."""

import re
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import ClassVar

import msgspec
from msgspec import Struct

from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.text import quoted
from simian_army.core.util.values import Value
from simian_army.judge.metrics.counters import raw_metrics
from simian_army.judge.metrics.members import Members, fill_members, refuse_overlap
from simian_army.judge.metrics.series import Buckets, ByLabels
from simian_army.platforms.probe_server import ProbeServer
from simian_army.platforms.prometheus_series import matrix_decoder, read_matrix
from simian_army.platforms.promql import Query


class _Type(Struct):
    type: str = ""


class _Metadata(Struct):
    data: dict[str, list[_Type]] = {}


_metadata_decoder = create_decoder(_Metadata)

_PART = re.compile(r"(.+)_(?:bucket|count|sum)")
"""Matches the name of a histogram's or summary's ``_bucket``, ``_count`` or ``_sum`` series.

Prometheus stores the metric's type only under the name without the suffix.
"""


class PrometheusMetrics(Value):
    """A ``MetricSource`` that reads from Prometheus, with one PromQL query per metric.

    Each query runs once for each group being compared, with ``$members`` replaced by that group's pod or instance
    names.
    """

    server: ProbeServer
    queries: tuple[Query, ...]
    missing: tuple[float | None, ...] = ()

    delay: ClassVar[float] = 2.0

    def __str__(self) -> str:
        """Return the server's host name for messages."""
        return self.server.host

    @property
    def texts(self) -> tuple[str, ...]:
        """The text of each PromQL query."""
        return tuple(query.text for query in self.queries)

    def read(self, groups: Sequence[Members], buckets: Buckets) -> list[list[ByLabels]]:
        """Run every query for each group of pods or instances, and return the time series by group and query.

        Raises:
            UsageError, PlatformError: a query is invalid or failed.
        """
        texts = [fill_members(query, group) for group in groups for query in self.queries]
        size = len(self.queries)
        for first, second in zip(texts[:size], texts[size:], strict=False):
            refuse_overlap(first, second, (name for group in groups for name in group.names))
        with ThreadPoolExecutor(4) as pool:
            found = list(pool.map(lambda text: read_prometheus(self.server, text, buckets), texts))
        return [found[start : start + size] for start in range(0, len(found), size)]

    def find_counter(self, query: int) -> str:
        """Return the name of a counter metric that a query uses without ``rate()``; empty if there is none."""
        return find_counter(self.server, self.queries[query].text)


def read_prometheus(server: ProbeServer, query: str, buckets: Buckets) -> ByLabels:
    """Run a range query and return the resulting series, keyed by their labels.

    Each series has one value per time bucket, evaluated at the end of that bucket. Missing values are None.

    Raises:
        UsageError: the query is invalid.
        PlatformError: the response is missing or incomplete.
    """
    # A query such as rate() looks back from its timestamp, so evaluate it at the end of each bucket.
    times = (("start", buckets.start + buckets.length), ("end", buckets.end), ("step", buckets.length))
    form = [("query", query), *((name, f"{value:.3f}") for name, value in times)]
    return {
        _text(series.labels): buckets.fill((time - buckets.length, value) for time, value in series.samples)
        for series in read_matrix(server, "/api/v1/query_range", form)
    }


def parse_saved_response(file: str, text: str) -> dict[str, list[tuple[float, str]]]:
    """Parse a saved Prometheus range query response, and return the samples for each series.

    If there is only one series, it is keyed by metric name alone, because labels usually differ between releases.

    Raises:
        UsageError: the query failed, was not a range query, or has an empty or partial result.
    """
    not_a_range = f"{file} does not contain a Prometheus range query response: save the output of /api/v1/query_range"
    try:
        response = matrix_decoder.decode(text)
        samples = [series.decode_samples() for series in response.data.result] if response.data else []
    except msgspec.DecodeError, RecursionError:
        raise UsageError(not_a_range) from None
    if response.status != "success" or response.warnings:
        problem = quoted(response.error or "; ".join(response.warnings or ()))
        raise UsageError(f"{file} contains a failed or partial Prometheus response ({problem}): run the query again")
    if response.data is None or not all(samples):
        raise UsageError(not_a_range)
    if not response.data.result:
        raise UsageError(
            f"the Prometheus response in {file} contains no series: check the query's names, labels and time range. "
            "If there were no errors to count, export `(errors or vector(0)) / requests`"
        )
    found: dict[str, list[tuple[float, str]]] = {}
    for series, values in zip(response.data.result, samples, strict=True):
        name = _escaped(series.metric.pop("__name__", "value"))
        found.setdefault(name + (_text(series.metric) if len(response.data.result) > 1 else ""), []).extend(values)
    return found


def find_counter(server: ProbeServer, query: str) -> str:
    """Return the name of a counter metric that a query uses without ``rate()``; empty if there is none.

    The server's metadata determines which metrics are counters.
    """
    return next((name for name in raw_metrics(query) if _is_counter(server, name)), "")


def _is_counter(server: ProbeServer, name: str) -> bool:
    part = _PART.fullmatch(name)
    return _type(server, name) == "counter" or (part is not None and _type(server, part[1]) in ("histogram", "summary"))


def _type(server: ProbeServer, name: str) -> str:
    """Return a metric's type from the server's metadata; empty if it is unknown or ambiguous."""
    try:
        answer = _metadata_decoder.decode(server.get("/api/v1/metadata", (("metric", name),)).body)
    except PlatformError, msgspec.DecodeError, UnicodeDecodeError:
        return ""
    types = {found.type for found in answer.data.get(name, ())}
    return types.pop() if len(types) == 1 else ""


def _text(labels: Mapping[str, str]) -> str:
    """Format labels as in PromQL, such as ``{path="/cart"}``, or return an empty string if there are none."""
    pairs = (f'{_escaped(name)}="{_escaped(value)}"' for name, value in sorted(labels.items()))
    return f"{{{', '.join(pairs)}}}" if labels else ""


def _escaped(text: str) -> str:
    """Escape text for use in a PromQL string literal.

    Metric labels are untrusted input: workloads set them, often using data from client requests.
    """
    text = text.replace("\\", "\\\\").replace('"', '\\"')
    return text if text.isprintable() else "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)
