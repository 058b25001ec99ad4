"""Summaries of the requests that a run sent. The ledger stores these instead of one row per request."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from math import ceil
from typing import Literal

from simian_army.core.evidence.fault_evidence import RequestError
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value

type Unit = Literal["requests", "connections"]

type Pace = Literal["baseline", "burst", "single", "limited"]
"""Why a request was sent: for the baseline, at the high rate, or as a sample's only request.

That request is ``limited`` if the route allows no higher rate.
"""

NO_REQUESTS = "no requests were measured"


class RequestSecond(Value, array_like=True):
    """A summary of the requests sent during a one-second interval.

    ``at`` is the start of the interval, as a Unix timestamp. Response times are in milliseconds.
    """

    at: int
    sent: int
    failed: int
    median: float | None = None
    slowest: float | None = None


class SentRequest(Value):
    """One request: when it was sent, as a Unix timestamp, and its response time in milliseconds, if it has one.

    - ``error``, ``status``: describe a failure, or the ``status`` a success. ``detail``: describes the result in words.
    - ``seconds``: how long the request lasted, whether or not it got a response.
    - ``is_unknown``: it could not be sent, so it neither succeeded nor failed.
    - ``is_from_mesh``: a mesh's proxy made up the error status, because it got no response.
    """

    at: float
    took: float | None
    has_failed: bool
    error: RequestError = "other"
    status: int = 0
    seconds: float = 0.0
    pace: Pace = "burst"
    detail: str = ""
    is_unknown: bool = False
    is_from_mesh: bool = False

    @property
    def is_redirect(self) -> bool:
        """True if the request succeeded with a redirect, which a layer in front of the application may have sent."""
        return not self.has_failed and 300 <= self.status < 400

    @property
    def ended_at(self) -> float:
        """The Unix time at which the request got its response, or failed."""
        return self.at + self.seconds


class Percentiles(Value):
    """The median and 99th percentile of response times, in milliseconds."""

    p50: float
    p99: float


class RequestTotals(Value):
    """Statistics for the requests that one probe sent between a fault's injection and its outcome.

    - ``group``: the workload whose Service received the requests; empty for a configured URL.
    - ``first_failure``, ``last_failure``: when the first and last failed requests were sent, as Unix times.
    - ``slowed``: why the request rate was lowered, such as an HTTP 429 response; empty if it was not lowered.
    """

    probe: str
    sent: int
    failed: int
    unit: Unit = "requests"
    group: str = ""
    tolerated: bool = False
    first_failure: float | None = None
    last_failure: float | None = None
    times: Percentiles | None = None
    baseline: Percentiles | None = None
    slowed: str = ""

    def __str__(self) -> str:
        """Describe the failed requests, and how the response times compare with the baseline."""
        return "; ".join(filter(None, (failures_text([self]), self.times_text)))

    @property
    def is_evidence(self) -> bool:
        """True if HTTP requests were sent, and their failure would have failed the run."""
        return self.unit == "requests" and self.sent > 0 and not self.tolerated

    @property
    def times_text(self) -> str:
        """The response times as text, such as ``p50 12 ms, p99 40 ms (baseline: 10 ms, 31 ms)``.

        If the request rate had to be lowered, the reason is appended.
        """
        times = self.times
        baseline = self.baseline
        text = f"p50 {times.p50:g} ms, p99 {times.p99:g} ms" if times else ""
        if times and baseline:
            text += f" (baseline: {baseline.p50:g} ms, {baseline.p99:g} ms)"
        return "; ".join(filter(None, (text, self.slowed)))


def percentiles(times: Iterable[float | None]) -> Percentiles | None:
    """Return the nearest-rank percentiles of the known response times; None if there are none."""
    ordered = sorted(time for time in times if time is not None)
    return Percentiles(*(ordered[ceil(len(ordered) * rank / 100) - 1] for rank in (50, 99))) if ordered else None


def by_second(requests: Iterable[SentRequest]) -> Iterator[RequestSecond]:
    """Summarise the requests of each second."""
    for second, group in groupby(requests, lambda request: int(request.at)):
        sent = list(group)
        failed = sum(request.has_failed for request in sent)
        times = percentiles(request.took for request in sent)
        yield RequestSecond(second, len(sent), failed, *((times.p50, times.p99) if times else ()))


def failures_text(totals: Sequence[RequestTotals]) -> str:
    """Return a summary such as ``3 of 412 requests failed at 10:15:02 UTC``; empty if nothing was sent."""
    counts = []
    for unit in ("requests", "connections"):
        matching = [each for each in totals if each.unit == unit]
        if sent := sum(each.sent for each in matching):
            failed = sum(each.failed for each in matching)
            counts.append(f"{f'{failed:,}' if failed else 'none'} of {sent:,} {unit}")
    moments = sorted(at for each in totals for at in (each.first_failure, each.last_failure) if at is not None)
    when = _describe_span(moments[0], moments[-1]) if moments else ""
    return f"{' and '.join(counts)} failed{when}" if counts else ""


def evidence_text(totals: Sequence[RequestTotals]) -> str:
    """Describe how many requests were sent and how many failed, for the summary of a run that passed.

    Probes whose failures are tolerated are omitted, because they cannot fail a run.
    """
    return failures_text([each for each in totals if not each.tolerated]) or NO_REQUESTS


def requests_to(group: str, totals: Iterable[RequestTotals], *, is_alone: bool) -> tuple[int, tuple[str, ...]]:
    """Count the test requests that were sent to the workload ``group``, and return ``(count, probe names)``.

    Normally, only requests to the workload's own Service count, and ``probe names`` is empty.

    If no requests were sent to that Service, fall back to the probes with a user-configured URL, and return their
    names. Such a URL could belong to any workload, so the fallback applies only if the run affected no other workload
    (``is_alone``).
    """
    deciding = [each for each in totals if each.is_evidence]
    if own := sum(each.sent for each in deciding if each.group == group):
        return own, ()
    configured = [each for each in deciding if is_alone and not each.group]
    return sum(each.sent for each in configured), tuple(dict.fromkeys(each.probe for each in configured))


def _describe_span(first: float, last: float) -> str:
    end = format_time(last, TimeForm.SECOND)
    if int(first) == int(last):
        return f" at {end}"
    return f" between {format_time(first, TimeForm.SECOND, in_table=True)} and {end}"
