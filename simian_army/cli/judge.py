"""``simian judge``: compare a release's metrics with those of the previous release."""

import math
import os
import re
from collections.abc import Callable, Mapping, Sequence
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Annotated, Literal

import typer

from simian_army.cli.common.comparison import CODES, print_comparison
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted, suggest_or_list
from simian_army.judge.losses.history import HistoryStore
from simian_army.judge.losses.history_file import HistoryFile
from simian_army.judge.losses.names import Naming
from simian_army.judge.metrics.allowance import Allowance, parse_times
from simian_army.judge.metrics.counters import raw_counter, refuse_counter
from simian_army.judge.metrics.members import MEMBERS
from simian_army.judge.metrics.releases import Measured, Releases, from_files, from_prometheus
from simian_army.judge.metrics.series import Buckets
from simian_army.judge.metrics.servers import server_of
from simian_army.judge.model import FATAL
from simian_army.judge.two_releases import Compared, add_to_history, compare, compare_as_kayenta
from simian_army.terminal import output
from simian_army.terminal.options import AsJson, parse_option

FORMATS: Mapping[str, Literal["html", "json"]] = {".html": "html", ".htm": "html", ".json": "json"}
"""Report formats by file extension."""

MOST_SAMPLES = 11_000
"""The maximum number of samples that Prometheus returns for one series."""

_NAMED = re.compile(r"\s*([A-Za-z][\w .-]*+)\s*=(?![=~])\s*(.+)", re.DOTALL)
"""Matches a named query, ``errors=QUERY``. This is unambiguous: PromQL uses a single ``=`` only inside braces."""


def judge(
    affected: Annotated[
        str,
        typer.Argument(
            metavar="NEW",
            help="The new release's metrics file. With --query, pass a release identifier instead (such as v2); it "
            "replaces $members in the query. With --cloudwatch, pass the metric's dimensions instead.",
        ),
    ],
    unaffected: Annotated[
        str,
        typer.Argument(
            metavar="OLD",
            help="The old release to compare against, in the same format as NEW. It runs alongside the new release.",
        ),
    ],
    *,
    query: Annotated[
        list[str] | None,
        typer.Option(
            "--query",
            metavar="[NAME=]PROMQL",
            help="A PromQL query to run twice: once with $members set to the NEW argument, and once with it set to "
            "OLD. Repeatable.",
        ),
    ] = None,
    prometheus: Annotated[
        str,
        typer.Option("--prometheus", metavar="URL", envvar="PROMETHEUS_URL", help="The Prometheus server for --query."),
    ] = "",
    cloudwatch: Annotated[
        list[str] | None,
        typer.Option(
            "--cloudwatch",
            metavar="METRIC",
            help="A CloudWatch metric, such as AWS/ApplicationELB/TargetResponseTime. Repeatable.",
        ),
    ] = None,
    statistic: Annotated[
        str,
        typer.Option(
            "--statistic", metavar="NAME", help="The statistic for --cloudwatch, such as Average, Sum or p99."
        ),
    ] = "Average",
    last: Annotated[
        str,
        typer.Option(
            "--last",
            metavar="TIME",
            help="How much recent data to compare, as a duration. Both releases must have data for this period.",
        ),
    ] = "1h",
    every: Annotated[str, typer.Option("--every", metavar="TIME", help="The interval between samples.")] = "1m",
    allow: Annotated[
        list[str] | None,
        typer.Option(
            "--allow",
            metavar="[NAME=]AMOUNT",
            help="The allowed change in a metric, such as 10% (increase), -10% (decrease) or 0.005 (absolute, in the "
            "metric's units). Repeatable.",
        ),
    ] = None,
    missing: Annotated[
        list[str] | None,
        typer.Option(
            "--missing",
            metavar="[NAME=]0",
            help="The value to use for missing samples, such as 0 for an error counter with no data yet. Repeatable.",
        ),
    ] = None,
    fatal: Annotated[
        str | None,
        typer.Option(
            "--fatal",
            metavar="TIMES",
            help="Fail on weaker evidence if one of many metrics gets worse by this factor. Defaults to 3x. A certain "
            "regression beyond --allow fails regardless.",
        ),
    ] = None,
    header: Annotated[
        list[str] | None,
        typer.Option(
            "--header",
            metavar="'NAME: VALUE'",
            help="An HTTP header to send to Prometheus, for example to select a Mimir tenant. Repeatable.",
        ),
    ] = None,
    sigv4: Annotated[
        str,
        typer.Option(
            "--sigv4", metavar="REGION", help="The AWS region for signing requests to Amazon Managed Prometheus."
        ),
    ] = "",
    kayenta: Annotated[
        bool, typer.Option("--kayenta", help="Use the same scoring rules as Kayenta, Spinnaker's canary judge.")
    ] = False,
    report: Annotated[
        Path | None,
        typer.Option(
            "--report", metavar="FILE", help="Also write a report to this file: .html (with charts) or .json."
        ),
    ] = None,
    history: Annotated[
        Path | None,
        typer.Option(
            "--history",
            metavar="FILE",
            help="Store results in this file, and fail if small regressions accumulate across releases.",
        ),
    ] = None,
    release: Annotated[
        str | None,
        typer.Option(
            "--release",
            metavar="NAME",
            help=(
                "The name to record for the new release in the --history file. Use this option if NEW is a generic "
                "name, such as canary."
            ),
        ),
    ] = None,
    previous: Annotated[
        str | None,
        typer.Option(
            "--previous",
            metavar="NAME",
            help="The old release's name in the --history file. If --release is set, or if NEW or OLD is a generic "
            "name such as `stable`, the default is the last release that passed. Otherwise, the default is OLD.",
        ),
    ] = None,
    good: Annotated[
        str | None,
        typer.Option("--good", metavar="NAME", help="Make release NAME the new baseline, even if it regressed."),
    ] = None,
    as_json: AsJson = False,
) -> int:
    """Compare a new release's metrics with the old release's. Exit code 0: passed, 1: failed, 4: inconclusive.

    \b
    simian judge new.csv old.csv
    simian judge v2 v1 --query 'latency=max(latency_seconds{version="$members"})'
    simian judge "TargetGroup=$NEW,LoadBalancer=$LB" "TargetGroup=$OLD,LoadBalancer=$LB" \\
        --cloudwatch AWS/ApplicationELB/TargetResponseTime
    """  # noqa: D301 - the backslash is for click: it keeps the lines as they are
    if query and cloudwatch:
        raise UsageError("--query and --cloudwatch cannot be combined: run `simian judge` once for each")
    releases = (affected, unaffected)
    naming = Naming(release, previous, good)
    if query or cloudwatch:
        _check_names(affected, unaffected)
    _check_report(report, [*([history] if history else []), *(() if query or cloudwatch else map(Path, releases))])
    store = _open_history(history, naming, kayenta=kayenta)
    if query:
        queries = _named(query, releases)
        buckets = _buckets(last, every)
        measured = from_prometheus(
            server_of(prometheus, SystemClock(), header or (), sigv4), queries, releases, buckets
        )
    elif cloudwatch:
        from simian_army.judge.metrics.cloudwatch import DELAY, from_cloudwatch

        measured = from_cloudwatch(cloudwatch, statistic, releases, _buckets(last, every, DELAY))
    else:
        measured = from_files(releases)
    for name in measured.affected:
        find_counter = partial(measured.find_counter, measured.queries.get(name, ""))
        refuse_counter(name, measured.affected[name], measured.unaffected[name], find_counter)
    measured = _with_missing(measured, missing or ())
    allowed = _by_metric("--allow", allow or (), measured, Allowance.parse)
    compared = _judge_as_kayenta(measured, allowed, fatal) if kayenta else compare(measured, allowed, _fatal(fatal))
    if store:
        compared = add_to_history(compared, store, naming, SystemClock().now())
    more = (
        f"a longer period (--last is currently {last})" if query or cloudwatch else "files that cover a longer period"
    )
    return answer(compared, report, more, as_json=as_json)


def answer(compared: Compared, report: Path | None, more: str, *, as_json: bool) -> int:
    """Write the report, print the comparison, and return the exit code.

    If the result is inconclusive, the output advises the user to compare more data. ``more`` is the phrase that
    describes what to compare, such as "files that cover a longer period".
    """
    if report:
        from simian_army.report.comparison_page import write_page

        try:
            output.save(report, write_page(compared, FORMATS[report.suffix.lower()]))
        except UsageError as error:  # the verdict is still valid without the report
            output.note(str(error))
    print_comparison(compared, more, as_json=as_json)
    return CODES[compared.judgement.verdict]


# --- options


def _check_names(new: str, old: str) -> None:
    """Raise UsageError if a release name is empty, or if both names are the same."""
    for word, name in (("NEW", new), ("OLD", old)):
        if not name.strip():
            raise UsageError(f"{word} is empty (is a shell variable unset?): specify a release, such as v2")
    if new == old:
        raise UsageError(f"NEW and OLD are both {new}: specify two different releases")


def _check_report(report: Path | None, used: Sequence[Path]) -> None:
    """Raise ``UsageError`` if the report path is invalid or points to one of the input files in ``used``."""
    if report is None:
        return
    if report.suffix.lower() not in FORMATS:
        raise UsageError(f"--report: {report} must end in .html or .json, for example judge.html")
    if any(os.path.realpath(report) == os.path.realpath(file) for file in used):
        raise UsageError(f"--report: {report} is also an input file and would be overwritten: choose another file")
    if not report.parent.is_dir():
        raise UsageError(f"--report: the directory {report.parent} does not exist; create it first")


def _open_history(file: Path | None, naming: Naming, *, kayenta: bool) -> HistoryStore | None:
    if file is None:
        if naming != Naming():
            raise UsageError("--release, --previous and --good require --history FILE")
        return None
    if kayenta:
        raise UsageError("--history needs confidence intervals, which Kayenta does not compute: omit --kayenta")
    store = HistoryFile(file)
    store.read()  # reject an invalid file before querying any server
    return store


def _buckets(last: str, every: str, delay: float = 0.0) -> Buckets:
    total = _seconds("--last", last)
    length = _seconds("--every", every)
    if not 2 * length <= total <= MOST_SAMPLES * length:
        raise UsageError(f"--last {last} with --every {every} gives {total / length:.0f} samples; expected 2 to 11,000")
    return Buckets.until(SystemClock().now().timestamp() - delay, length, int(total // length))


def _seconds(option: str, text: str) -> float:
    found = parse_option(option, text, parse_duration)
    if not found > timedelta(0):
        raise UsageError(f"{option}: {text} is not a positive duration: use a value such as 1m")
    return found.total_seconds()


def _named(queries: Sequence[str], releases: Releases) -> dict[str, str]:
    """Parse the ``--query`` options into a ``{name: query}`` dictionary. The name defaults to the query text."""
    found: dict[str, str] = {}
    for text in queries:
        named = _NAMED.fullmatch(text)
        name, query = (named[1].rstrip(), named[2]) if named else (" ".join(text.split()), text)
        if name in found:
            raise UsageError(f"two queries are named {name}: give each a unique name, as in errors=QUERY")
        if MEMBERS not in query:
            example = 'add a matcher such as {version="$members"}'
            raise UsageError(f"the query {name} does not distinguish {releases[0]} from {releases[1]}: {example}")
        if counter := raw_counter(query):
            raise UsageError(f"{counter} is a counter that resets on restart: use rate({counter}{{...}}[1m]) instead")
        found[name] = query
    return found


def _by_metric[T](option: str, texts: Sequence[str], measured: Measured, parse: Callable[[str], T]) -> dict[str, T]:
    """Parse a repeatable ``[NAME=]VALUE`` option, and return the value that applies to each metric.

    ``NAME`` can be a single metric, or a query that returns several. Without a name, the value applies to all metrics.
    The most specific match wins.
    """
    queries = measured.queries
    names = list(measured.affected)
    known = [*dict.fromkeys([*queries.values(), *names])]
    found: dict[str, T] = {}
    for text in texts:
        name, _, value = text.rpartition("=")
        if name and name not in known:
            raise UsageError(f"{option}: unknown metric {name!r}; {suggest_or_list(name, known)}")
        if name in found:
            raise UsageError(f"{option} is specified twice for {name or 'all metrics'}: remove one")
        found[name] = parse_option(option, value, parse)
    keys = {name: next((key for key in (name, queries.get(name, ""), "") if key in found), None) for name in names}
    return {name: found[key] for name, key in keys.items() if key is not None}


def _parse_missing(text: str) -> float:
    try:
        value = float(text)
    except ValueError:
        value = math.nan
    if not math.isfinite(value):
        raise ValueError(f"{quoted(text)} is not a number: use a value such as 0")
    return value


def _with_missing(measured: Measured, texts: Sequence[str]) -> Measured:
    """Return the metrics with their missing samples replaced by the values passed to ``--missing``.

    With several metrics, the form ``NAME=VALUE`` is required, because no single value suits them all: 0 is right for an
    error count but wrong for latency.
    """
    named = [text if "=" in text else f"={text}" for text in texts]
    if len({*measured.queries.values()} or measured.affected) > 1 and any(text.startswith("=") for text in named):
        name = next(iter(measured.queries.values()), next(iter(measured.affected)))
        raise UsageError(f"when comparing several metrics, specify which one --missing applies to, as in {name}=0")
    return measured.without_gaps(_by_metric("--missing", named, measured, _parse_missing))


def _fatal(text: str | None) -> float:
    return parse_option("--fatal", text, parse_times) if text else FATAL


def _judge_as_kayenta(measured: Measured, allowed: Mapping[str, Allowance], fatal: str | None) -> Compared:
    if fatal:
        raise UsageError("--fatal and --kayenta cannot be combined: omit one of them")
    for name, allowance in allowed.items():
        if not allowance.percent:
            why = f"Kayenta supports only percentages, but the allowed change for {name} is {allowance}"
            raise UsageError(f"--allow: {why}; use a percentage, such as --allow {name}=10%, or omit --kayenta")
    return compare_as_kayenta(measured, allowed)
