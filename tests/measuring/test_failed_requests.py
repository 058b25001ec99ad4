"""How and when requests failed."""

import socket
import threading

import pytest

from simian_army.core.events.event import EventFactory
from simian_army.core.evidence.fault_evidence import FailedRequests, ProbeEvidence
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.util.http_client import HttpClient, HttpError
from simian_army.measuring.exposure import with_failures, with_requests
from simian_army.measuring.partial_outage import HANG
from simian_army.measuring.request_stream import RequestSource, RequestStream, Response, error_of
from simian_army.measuring.sampling import SteadyStateRecord
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.measurements import Answer, Sample
from simian_army.results.base.sent_requests import SentRequest
from tests.engine.fakes import FakeClock


def error_from(server, timeout=30):
    with pytest.raises(HttpError) as caught:
        HttpClient(f"http://127.0.0.1:{server.getsockname()[1]}").request("GET", "/", timeout=timeout, limit=100)
    return error_of(caught.value)


@pytest.mark.parametrize("reply", [b"", b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf"])
def test_incomplete_response_was_cut(reply):
    def respond():
        with server.accept()[0] as connection:
            connection.recv(1000)
            connection.sendall(reply)

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=respond, daemon=True).start()
        assert error_from(server) == "cut"


def test_closed_port_refuses_and_silent_one_times_out():
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        assert error_from(server) == "refused"
        server.listen()
        assert error_from(server, timeout=0.05) == "timed out"


@pytest.mark.parametrize(("injected", "onset"), [(100, "during"), (110, "before")])
def test_failures_are_grouped_by_error(injected, onset):
    requests = [
        SentRequest(101, None, True, "refused"),
        *(SentRequest(at, 4, True, "error status", 503) for at in (105, 106, 107)),
        SentRequest(130, 5, False),
    ]
    probe = with_failures(ProbeEvidence("route"), requests, FaultTimeline(PassCriteria(), injected=injected))
    assert probe.failures == (
        FailedRequests("error status", 3, 105, 107, 503, 4),
        FailedRequests("refused", 1, 101, 101),
    )
    assert (probe.failed, probe.onset) == (4, onset)


def test_game_day_step_counts_only_the_requests_of_its_own_time():
    source = RequestSource(Answer("route", Sample(0, None, None)), lambda: Response(True, took=5), HANG, rate=0)
    history = [SentRequest(at, 5, has_failed=at in (10, 60, 110)) for at in range(120)]
    stream = RequestStream(source, FakeClock(), history=history)
    step = FaultTimeline(PassCriteria(), intent=50, injected=50, follows_step=True, superseded=100)

    probe = with_requests(ProbeEvidence("route"), stream, step)

    assert (probe.failed, probe.requests, probe.failed_at) == (1, 50, (60,))


def test_hang_fails_the_route_but_not_its_later_samples():
    clock = FakeClock()
    now = clock.now().timestamp()
    source = RequestSource(
        Answer("route", Sample(0, None, None)), lambda: Response(True, took=5), HANG, rate=0, group="web"
    )
    stream = RequestStream(
        source, clock, spawn=lambda work: work(), history=[SentRequest(now, None, has_failed=True, seconds=HANG)]
    )
    record = SteadyStateRecord(None, EventFactory(clock, "ann"), lambda _targets: (), streams={"route": stream})
    record.causes["route"] = frozenset({"pod"})
    criteria = PassCriteria(allowance=10, stays_in_service=True)
    record.add_fault(FaultTimeline(criteria, id="pod", effect=now - 20, observed=now - 20))

    record.add_sample("during")
    record.add_sample("after")

    assert record.conclude().result == "broken"
    assert record.probes["route"].latest.sample.fine
