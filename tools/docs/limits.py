"""Generate the table of input limits from the constants that enforce them."""

from collections.abc import Iterator

from simian_army.agent.web import server
from simian_army.cli import judge
from simian_army.config import gameday, gameday_spec, journeys, probes, yaml_text
from simian_army.config.manifests import loader, reader
from simian_army.console.access import LARGEST_FORM
from simian_army.core.model.resilience import routes
from simian_army.core.util import text
from simian_army.features.resilience.replicas.kubernetes import secret_headers
from simian_army.features.resilience.replicas.local import env_files
from simian_army.judge import named_comparison
from simian_army.judge.losses import history_file
from simian_army.judge.metrics import files, rows, series
from simian_army.measuring import visit
from simian_army.platforms import probe_server, prometheus_series
from simian_army.scheduler.calendars import events, feed
from tools.docs.tables import DOCS, table

PAGE = DOCS / "reference/limits.md"


def part(_name: str) -> str:
    """The table of limits."""
    return table(("input", "limits"), ((name, "; ".join(limits)) for name, *limits in _rows()))


def _rows() -> Iterator[tuple[str, ...]]:
    yield (
        "A configuration, game day or analysis file",
        _size(yaml_text.LARGEST),
        f"{yaml_text.MOST_VALUES:,} keys and values",
        f"{yaml_text.DEEPEST} levels of nesting",
        "no aliases",
    )
    yield "A game day file's steps", f"{gameday.MOST_STEPS}"
    yield "A GameDay object", f"{gameday_spec.MOST_STEPS} steps", f"{gameday_spec.MOST_PROBES} probes in one list"
    yield "A journey", f"{journeys.MAX_STEPS} steps", f"{_size(visit.LIMIT)} in each response"
    yield "A query, selector or cron expression", f"{text.MAX_LENGTH:,} characters"
    yield "A probe's headers", f"{probes.MAX_HEADERS} headers", f"{probes.MAX_HEADER:,} characters in each"
    yield (
        "A manifest file",
        _size(reader.LARGEST),
        f"{loader.MOST_VALUES:,} keys and values with its aliases expanded",
        f"{loader.DEEPEST} levels of nesting",
    )
    yield (
        "A blackout calendar",
        _size(feed.LIMIT),
        f"{events.MAX_LINES:,} lines",
        f"{events.MAX_EVENTS:,} events",
        f"{events.MAX_OCCURRENCES:,} occurrences in a month",
        f"{events.MAX_REPETITIONS:,} occurrences up to the end of this year",
    )
    yield (
        "A metrics file for `simian judge`",
        _size(rows.MAX_BYTES),
        f"{rows.MAX_VALUES:,} values",
        f"{files.MOST_BUCKETS:,} sampling intervals",
    )
    yield "The queries of `simian judge`", f"{series.MOST:,} series", f"{judge.MOST_SAMPLES:,} samples in each"
    yield "The history file of `simian judge`", f"{history_file.LARGEST // 1_000_000} MB"
    yield "A canary comparison", f"{named_comparison.MOST_METRICS:,} series"
    yield (
        "One `simian test`",
        f"{routes.MAX_ROUTES} routes",
        f"{_size(routes.MAX_BODY_BYTES)} of request bodies",
        f"{secret_headers.MAX_HEADERS} secret headers",
        f"{_size(env_files.MAX_BYTES)} in each `.env` file",
    )
    yield (
        "A request to the agent or the console",
        f"{_size(server.MAX_REQUEST)} of headers, and as much in the body ({_size(LARGEST_FORM)} for the console)",
    )
    yield "The response to a probe's query", _size(probe_server.LIMIT)
    yield "The response to a range query", _size(prometheus_series.LIMIT)


def _size(count: int) -> str:
    return f"{count >> 20} MiB" if count >= 1 << 20 else f"{count >> 10} KiB"
