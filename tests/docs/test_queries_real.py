"""On a real Prometheus, each query in the manual shows the harm that it is meant for, and none hides missing data."""

import json
import math
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass

import pytest
import yaml

from simian_army.config.model import fields_of
from simian_army.config.steady_state import SteadyStateSection
from tests.docs.guides import blocks
from tests.safety.probes.monitoring import binary, running
from tests.safety.probes.probing import CLOCK, server
from tools.docs.tables import DOCS

pytestmark = pytest.mark.real

HARM = int(CLOCK.now().timestamp()) - 3600
"""When the harm begins, as a Unix time. The recorded history starts 20 minutes earlier."""

SHORT = 10
LAG = fields_of(SteadyStateSection)["lag"].default.total_seconds()


@dataclass(frozen=True)
class Service:
    """A service that gets ten requests a second. All of them fail or are slow for ``harmed_for`` seconds."""

    name: str
    scrape_interval: int
    harmed_for: float
    earlier_errors: int = 0

    def samples(self) -> Iterator[tuple[str, float, int]]:
        labels = f'namespace="{self.name}",service="{self.name}"'
        labels += "".join(f',{label}="{self.name}-1"' for label in ("pod", "version", "release"))
        start = HARM - 1200
        for at in range(start - 1, HARM + 600, self.scrape_interval):  # the last scrape is just before the harm
            requests = 10 * (at - start + 1)
            harmed = 10 * min(max(0, at - HARM), self.harmed_for)
            is_harmed = HARM <= at < HARM + self.harmed_for
            yield f"up{{{labels}}}", not is_harmed, at
            yield f"latency_seconds{{{labels}}}", 1 if is_harmed else 0.1, at
            for limit, count in {"0.1": requests - harmed, "1": requests, "+Inf": requests}.items():
                yield f'request_seconds_bucket{{{labels},le="{limit}"}}', count, at
            for counter in ("http_requests_total", "request_seconds_count"):
                yield f'{counter}{{{labels},code="200"}}', requests - harmed, at
                if errors := harmed + self.earlier_errors:  # an error series appears with its first error
                    yield f'{counter}{{{labels},code="502"}}', errors, at


@dataclass(frozen=True)
class Example:
    query: str
    low: float = -math.inf
    high: float = math.inf

    def values(self, prometheus: str, name: str, start: float, end: float) -> list[float]:
        """Return what the query shows about a service every two seconds. Times count from the start of the harm."""
        query = re.sub(r"\$(namespace|name|group)", name, self.query).replace("$members", f"{name}-1")
        form = [("query", query), ("start", str(HARM + start)), ("end", str(HARM + end)), ("step", "2")]
        response = server(prometheus).post("/api/v1/query_range", form)
        assert response.status == 200, response.body
        return [float(value) for series in json.loads(response.body)["data"]["result"] for _, value in series["values"]]


def examples_in(value: object) -> Iterator[Example]:
    if isinstance(value, dict) and "query" in value:
        yield Example(value["query"], value.get("min", -math.inf), value.get("max", math.inf))
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from examples_in(item)


def examples_on(page: str) -> list[Example]:
    options = re.findall(r"--query '[a-z]+=(.*?)'", (DOCS / page).read_text())
    settings = [yaml.safe_load(block) for block in blocks(page, "yaml") if "query:" in block]
    return [*map(Example, dict.fromkeys(options)), *examples_in(settings)]


EXAMPLES = [
    pytest.param(example, id=f"{page.stem} {number}")
    for page in sorted(DOCS.rglob("*.md"))
    for number, example in enumerate(examples_on(str(page)), 1)
]
BROKEN = Service("broken", scrape_interval=15, harmed_for=math.inf)
INTERRUPTED = [
    Service(f"short-{interval}-{errors}", interval, SHORT, errors) for interval in (15, 30, 60) for errors in (0, 500)
]


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("prometheus")
    samples = [sample for service in (BROKEN, *INTERRUPTED) for sample in service.samples()]
    lines = [f"{series} {float(value)} {at}\n" for series, value, at in sorted(samples, key=lambda sample: sample[2])]
    (folder / "history.txt").write_text("".join(lines) + "# EOF\n")
    backfill = [binary("promtool"), "tsdb", "create-blocks-from", "openmetrics", "history.txt", "data"]
    subprocess.run(backfill, cwd=folder, capture_output=True, check=True, timeout=120)
    with running("prometheus", folder, "{}", f"--storage.tsdb.path={folder / 'data'}") as url:
        yield url


@pytest.mark.parametrize("example", EXAMPLES)
def test_query_shows_lasting_harm(prometheus: str, example: Example) -> None:
    (before,) = example.values(prometheus, BROKEN.name, -2, -2)
    (after,) = example.values(prometheus, BROKEN.name, LAG, LAG)

    assert example.low <= before <= example.high
    if example == Example(example.query):  # the judge compares values, and has no limits
        assert after > 2 * before
    else:
        assert not example.low <= after <= example.high


@pytest.mark.parametrize("example", EXAMPLES)
def test_query_returns_nothing_for_a_misspelled_name(prometheus: str, example: Example) -> None:
    assert example.values(prometheus, "borken", 0, LAG) == []

    for metric in set(re.findall(r"(\w+)\{", example.query)):
        misspelled = Example(example.query.replace(metric, f"{metric}s"))
        assert misspelled.values(prometheus, BROKEN.name, 0, LAG) == []


@pytest.mark.parametrize("service", INTERRUPTED, ids=lambda service: service.name)
def test_steady_state_example_finds_a_short_outage_within_the_default_lag(prometheus: str, service: Service) -> None:
    (example,) = (example for example in examples_on("guides/measure.md") if "code=" in example.query)

    assert example.values(prometheus, service.name, -300, -2) == [0] * 150
    assert max(example.values(prometheus, service.name, 0, SHORT + LAG)) > example.high
