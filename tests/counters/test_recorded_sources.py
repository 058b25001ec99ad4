"""Real programs' counters get the right verdict. A real Prometheus replays what benchmarks/counter_sources recorded."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from simian_army.core.evidence.real_work import UserRequests
from simian_army.counters.discovery import Discovery
from simian_army.counters.presets import PRESETS
from simian_army.counters.request_reader import RequestReader
from simian_army.counters.request_sources import CountedService
from simian_army.counters.samples import Period
from simian_army.counters.waiting import WaitLimits
from simian_army.results.verdict.real_requests import judge_requests
from simian_army.testing.fakes import FakeClock
from tests.counters.backfill import prometheus_with
from tests.safety.probes.probing import server

pytestmark = pytest.mark.real

BEGAN = FakeClock().now().timestamp()
API = CountedService("shop", "api", ("8000", "http"), "shop/Deployment/api")

RECORDING = Path(__file__).with_name("recorded_sources.txt").read_text()
ROWS = dict(line.split("\t") for line in RECORDING.splitlines() if not line.startswith("#"))
STARTS = {name.removeprefix("fault "): BEGAN + float(at) for name, at in ROWS.items() if name.startswith("fault ")}
FAULTS = {name: Period(start, start + 15) for name, start in STARTS.items()}

PASS = "unchanged"
FAIL = "failed"
OPEN = "unproven"

JAVA = 'job="java-agent"'
PYTHON = 'job="python-sdk"'
JAVA_ALONE = f'{JAVA}, server_address="api.shop"'
JAVA_IN_SPRING = f'{JAVA}, server_address="api.shop.svc.cluster.local"'

COLUMNS = ("healthy", "404s", "refusals", "empty", "500s", "hung")
VERDICTS = {
    ("haproxy", 'job="haproxy"'): (PASS, PASS, FAIL, FAIL, FAIL, FAIL),
    ("opentelemetry-http-client", PYTHON): (PASS, PASS, FAIL, FAIL, FAIL, FAIL),
    ("opentelemetry-http-client", JAVA_ALONE): (PASS, PASS, FAIL, FAIL, FAIL, FAIL),
    # The agent does not count a request that Spring cancels at its timeout, so the traffic only vanishes.
    ("opentelemetry-http-client", JAVA_IN_SPRING): (PASS, PASS, FAIL, FAIL, FAIL, OPEN),
    ("opentelemetry-http-client-old", PYTHON): (OPEN, OPEN, FAIL, FAIL, FAIL, FAIL),
    ("opentelemetry-grpc-client", JAVA): (PASS, PASS, FAIL, FAIL, FAIL, FAIL),
    ("opentelemetry-grpc-client-old", JAVA): (PASS, PASS, FAIL, FAIL, FAIL, FAIL),
    ("spring-client", 'job="spring"'): (PASS, PASS, FAIL, FAIL, FAIL, FAIL),
    ("opentelemetry-http-server", PYTHON): (OPEN, OPEN, OPEN, OPEN, FAIL, OPEN),
    ("opentelemetry-http-server", JAVA): (OPEN, OPEN, OPEN, OPEN, FAIL, OPEN),
    ("opentelemetry-http-server-old", PYTHON): (OPEN, OPEN, OPEN, OPEN, FAIL, OPEN),
    ("opentelemetry-grpc-server", JAVA): (OPEN, OPEN, OPEN, OPEN, FAIL, OPEN),
    ("opentelemetry-grpc-server-old", JAVA): (OPEN, OPEN, OPEN, OPEN, FAIL, OPEN),
    ("spring-server", 'job="spring"'): (OPEN, OPEN, OPEN, OPEN, FAIL, OPEN),
}
"""The verdicts of each source, for the series of one program."""


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory):
    lines = []
    for series, samples in ROWS.items():
        pairs = [sample.split("=") for sample in samples.split() if "=" in sample]
        lines += [f"{series} {value} {BEGAN + float(second)}" for second, value in pairs]
    with prometheus_with(tmp_path_factory.mktemp("prometheus"), lines) as url:
        yield url


def judge(url, name, program, fault):
    """Discover a source as of the fault's start, and judge what it had counted a minute after the fault."""
    prometheus = server(url, clock=FakeClock(datetime.fromtimestamp(fault.end + 60, UTC)))
    traffic = Discovery(prometheus, list(PRESETS.values()), [program]).find(fault.start)
    (source,) = [source for source in traffic.sources_of(API) if source.name == name]

    subject = UserRequests(API.workload, API.name, source.counted_by, misses_outages=source.misses_outages)
    earlier = [Period(other.start, other.end + 45) for other in FAULTS.values() if other.start < fault.start]
    reader = RequestReader(prometheus, source, [program])
    return judge_requests(reader.measure(subject, API, fault, earlier, WaitLimits(proxy_timeout=15)))


@pytest.mark.parametrize(("source", "program"), VERDICTS)
def test_verdicts(prometheus, source, program):
    verdicts = {fault: judge(prometheus, source, program, FAULTS[fault]) for fault in COLUMNS}
    assert verdicts == dict(zip(COLUMNS, VERDICTS[source, program], strict=True))


def test_only_clients_fail_a_response_that_comes_after_they_gave_up(prometheus):
    assert judge(prometheus, "spring-client", 'job="spring"', FAULTS["abandoned"]) == FAIL
    assert judge(prometheus, "haproxy", 'job="haproxy"', FAULTS["abandoned"]) != FAIL
