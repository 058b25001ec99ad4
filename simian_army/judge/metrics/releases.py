"""Read metrics for two concurrently running releases from Prometheus or files.

For CloudWatch, see ``cloudwatch.py``.
"""

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from pathlib import Path
from shlex import quote
from types import MappingProxyType
from typing import TYPE_CHECKING

from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.text import decimal_text
from simian_army.core.util.values import Value, replace
from simian_army.judge.metrics.files import read_files
from simian_army.judge.metrics.members import refuse_overlap
from simian_army.judge.metrics.prometheus import find_counter, read_prometheus
from simian_army.judge.metrics.series import Buckets, ByLabels, pairs, without_gaps
from simian_army.judge.model import Series
from simian_army.platforms.promql import parse

if TYPE_CHECKING:
    from simian_army.platforms.probe_server import ProbeServer

VECTOR = "(... or vector(0)) / ..."
"""The PromQL idiom that makes an error rate 0 when the error counter has no time series yet."""

type Releases = tuple[str, str]
"""The two releases to compare, as ``(new, old)``.

Each is a value that selects the release's metrics, such as a label value or a file name.
"""


class Measured(Value):
    """The metrics collected for comparing two releases.

    Each release has one time series per metric. A sample is None if there was no data, or NaN if it was unreadable.

    - ``notes``: caveats for the user, such as why data is missing.
    - ``queries``: the name of the query that produced each metric. One query can produce several metrics.
    - ``find_counter``: checks whether a query uses a counter without ``rate()``. Returns the counter's name if so, and
      an empty string if not.
    - ``in_promql``: True if the queries are PromQL and can be edited.
    - ``buckets``: the sample times, which are the same for every series.
    """

    affected: Mapping[str, Series]
    unaffected: Mapping[str, Series]
    releases: Releases
    notes: Sequence[str] = ()
    queries: Mapping[str, str] = MappingProxyType({})
    find_counter: Callable[[str], str] = lambda _: ""
    in_promql: bool = False
    buckets: Buckets | None = None

    def without_gaps(self, missing: Mapping[str, float]) -> Measured:
        """Return a copy in which missing samples are replaced by their metric's default value."""
        notes = list(self.notes)
        groups = []
        for release, group in zip(self.releases, (self.affected, self.unaffected), strict=True):
            notes += [
                f"{name} has no data for {release}, so its value is treated as {decimal_text(value)}"
                for name, value in missing.items()
                if all(found is None for found in group[name])
            ]
            groups.append({name: without_gaps(series, missing.get(name)) for name, series in group.items()})
        return replace(self, affected=groups[0], unaffected=groups[1], notes=notes)

    def is_idle(self, name: str) -> bool:
        """Return True if the metric is one of several series from the same query, and is either empty or always 0.

        An example is the series for a URL path that receives no requests.
        """
        is_series = name != self.queries.get(name, name)
        return is_series and {*self.affected[name], *self.unaffected[name]} in ({None}, {0})

    def hints(self, names: Sequence[str]) -> Iterator[str]:
        """Yield a hint on handling missing data for the first metric in ``names`` that has gaps."""
        for name in (name for name in names if not self.is_idle(name)):
            pair = zip(self.releases, (self.affected[name], self.unaffected[name]), strict=True)
            gaps = [release for release, series in pair if any(value is None for value in series)]
            if gaps:
                query = self.queries.get(name, name)
                ways = f"add --missing {quote(f'{query}=0')}"
                ways += f", or use {VECTOR} in the query" if self.in_promql else ""
                without = f"{name} is missing data for {' and '.join(gaps)}"
                if begins := _first_sample(self.affected[name]):
                    last = len(self.affected[name]) - begins
                    without += (
                        f"; the new release has data for only the last {last} samples. If it was deployed partway "
                        "through the period, compare a shorter period"
                    )
                yield f"{without}. To treat missing data as 0 (useful for error counts), {ways}"
                return


def _first_sample(series: Series) -> int:
    """Return the index of the first sample that has data, or 0 if there is none."""
    return next((number for number, value in enumerate(series) if value is not None), 0)


def from_files(releases: Releases) -> Measured:
    """Read two releases' metrics from CSV or JSON files, one file per release.

    Raises:
        UsageError: a file does not exist or is invalid.
    """
    files = [Path(name) for name in releases]
    for file in files:
        if not file.exists():
            other = "to read metrics from a server instead, add --query (Prometheus) or --cloudwatch"
            raise UsageError(f"file {file} not found; {other}")
    found = read_files(*files)
    return Measured(found.affected, found.unaffected, releases, found.notes, buckets=found.buckets)


def from_prometheus(server: ProbeServer, queries: Mapping[str, str], releases: Releases, buckets: Buckets) -> Measured:
    """Read two releases' metrics from Prometheus, replacing ``$members`` in each query with the release name.

    Raises:
        UsageError: a query is invalid, or selects the same series for both releases.
    """
    texts = {(name, release): _fill(name, query, release) for name, query in queries.items() for release in releases}

    def read(name: str, release: str) -> ByLabels:
        return read_prometheus(server, texts[name, release], buckets)

    for name in queries:
        refuse_overlap(texts[name, releases[0]], texts[name, releases[1]], releases)
    measured = read_releases(read, list(queries), releases, buckets, list(queries.values()))
    return replace(measured, find_counter=cache(lambda name: find_counter(server, queries[name])), in_promql=True)


def _fill(name: str, query: str, release: str) -> str:
    """Return the query with the release's name as literal text, or raise ``UsageError``."""
    try:
        return parse(query, ("members",)).fill({"members": release})
    except ValueError as error:
        raise UsageError(f"--query {name}: {error}") from error


def read_releases(
    read: Callable[[str, str], ByLabels],
    names: Sequence[str],
    releases: Releases,
    buckets: Buckets,
    queries: Sequence[str] = (),
) -> Measured:
    """Read each metric for both releases, by calling ``read(name, release)``.

    If a request to the server fails, that metric's values are set to NaN, which prevents the release from passing.
    """
    failed: dict[tuple[str, str], str] = {}

    def series(name: str, release: str) -> ByLabels:
        try:
            return read(name, release)
        except UsageError as error:
            raise UsageError(f"{name}: {error}") from error
        except PlatformError as error:
            failed[name, release] = f"{name} of {release}: {error}"
            return {}

    with ThreadPoolExecutor(4) as pool:
        found = [list(pool.map(series, names, [release] * len(names))) for release in releases]
    paired = {pair.name_in(names): pair for pair in pairs(names, found[0], found[1], queries)}
    query_of = {name: names[pair.query] for name, pair in paired.items()}
    groups = [
        {
            name: [math.nan] * buckets.count if (query_of[name], release) in failed else pair.pick(group, buckets.count)
            for name, pair in paired.items()
        }
        for release, group in zip(releases, found, strict=True)
    ]
    return Measured(groups[0], groups[1], releases, sorted(failed.values()), query_of, buckets=buckets)
