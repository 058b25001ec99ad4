"""A real Traefik's counters give the errors that its clients saw. The proxy `a` restarts at about 2,260 s."""

from pathlib import Path

from simian_army.core.evidence.real_work import UserRequests
from simian_army.counters.request_counts import count_requests
from simian_army.counters.samples import Period
from simian_army.counters.scrapes import RequestSamples
from simian_army.counters.waiting import WaitLimits
from simian_army.platforms.prometheus_series import Series
from simian_army.results.verdict.real_requests import judge_requests

RECORDING = Path(__file__).with_name("recorded_counters.txt")
FAULT_SECONDS = 10
HARMFUL_FAULTS = {"quiet": (1094.2, 2052.2, 2240.3, 2433.6), "bursty": (1968.9, 2107.7, 2299.9, 2489.9)}
"""The seconds at which each service's backends began to fail."""


def recorded(name: str) -> list[Series]:
    found = []
    for line in RECORDING.read_text().splitlines():
        proxy, counted, code, *samples = line.split()
        if proxy != "#" and counted == name:
            pairs = (sample.split("=") for sample in samples)
            found.append(Series({"instance": proxy, "code": code}, tuple((float(at), int(n)) for at, n in pairs)))
    return found


def replay(service: str, start: float) -> UserRequests:
    requests = recorded(service)
    errors = [series for series in requests if series.labels["code"] != "200"]
    earlier = [Period(at, at + FAULT_SECONDS) for at in HARMFUL_FAULTS[service] if at < start]
    counted = count_requests(
        UserRequests(f"shop/Deployment/{service}", service, "proxy"),
        RequestSamples(requests, errors, recorded("entrypoint")),
        Period(start, start + FAULT_SECONDS),
        earlier,
        now=3000,
        limits=WaitLimits(proxy_timeout=0),  # no request hung, and the faults follow each other closely
    )
    assert isinstance(counted, UserRequests)
    return counted


def test_harmless_fault_is_unchanged() -> None:
    counted = replay("quiet", 1687.8)
    assert (counted.errors, judge_requests(counted)) == (0, "unchanged")


def test_usual_burst_of_errors_is_unchanged() -> None:
    counted = replay("bursty", 1375.2)
    assert (counted.errors, judge_requests(counted)) == (6, "unchanged")


def test_outage_fails_despite_earlier_bursts() -> None:
    assert judge_requests(replay("bursty", 2107.7)) == "failed"


def test_outage_that_creates_the_first_error_series_is_counted() -> None:
    counted = replay("quiet", 2052.2)
    assert (counted.errors, judge_requests(counted)) == (15, "lost requests")


def test_restart_that_loses_errors_is_a_gap() -> None:
    counted = replay("quiet", 2240.3)  # the client saw 6 errors
    assert (counted.errors, counted.gap) == (3, "missing scrape")


def test_outage_after_a_restart_is_counted_in_full() -> None:
    counted = replay("quiet", 2433.6)
    assert counted.errors == 13
