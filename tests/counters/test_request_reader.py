"""The reader goes back an hour, unless a Service has too many series for that."""

import re
import tracemalloc
from urllib.parse import parse_qs

import pytest

from simian_army.core.evidence.real_work import UserRequests
from simian_army.counters.presets import PRESETS
from simian_army.counters.request_reader import RequestReader
from simian_army.counters.request_sources import CountedService
from simian_army.counters.samples import Period, read_samples
from simian_army.platforms.probe_server import ProbeServer
from simian_army.testing.fakes import FakeClock
from tests.stub_server import Reply, serving

API = CountedService("shop", "api", ("80",), "shop/Deployment/api")


@pytest.mark.parametrize(("pods", "history"), [(3, 3600), (45, 396)])
def test_history_shrinks_with_the_number_of_series(pods, history):
    clock = FakeClock()
    now = clock.now().timestamp()
    ranges = []

    def answer(request):
        (query,) = parse_qs(request.content.decode())["query"]
        ranges.append(int(re.search(r"\[(\d+)s\]", query)[1]))
        minute = [[now - age, "1"] for age in range(50, -1, -10)]
        pairs = [{"metric": {"pair": str(pair)}, "values": minute} for pair in range(pods**2) if len(ranges) == 1]
        return Reply(200, {"status": "success", "data": {"resultType": "matrix", "result": pairs}})

    with serving(answer) as server:
        reader = RequestReader(ProbeServer(server.url, clock, timeout=60), PRESETS["linkerd"].source())
        reader.measure(UserRequests(API.workload, API.name, "client"), API, Period(now, now))
    assert max(ranges) == history


def test_sample_takes_less_than_forty_bytes():
    series = [{"values": [[time, str(time)] for time in range(100)]}] * 50
    reply = Reply(200, {"status": "success", "data": {"resultType": "matrix", "result": series}})
    with serving(lambda _: reply) as server:
        tracemalloc.start()
        try:
            found = read_samples(ProbeServer(server.url, FakeClock(), timeout=60), "up{}", Period(0, 100))
            snapshot = tracemalloc.take_snapshot()
        finally:
            tracemalloc.stop()

    readers = [tracemalloc.Filter(inclusive=True, filename_pattern=name) for name in ("*_series.py", "*/samples.py")]
    assert found[49].samples[99] == (99, 99)
    assert 0 < sum(trace.size for trace in snapshot.filter_traces(readers).traces) < 40 * 5000
