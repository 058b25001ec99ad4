"""Raw samples become the counts of a fault's window and its baseline, or a gap that says what is missing."""

import math
from collections.abc import Callable, Sequence

import pytest

from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.util.values import replace
from simian_army.counters.request_counts import count_requests, find_current_outage
from simian_army.counters.samples import Period
from simian_army.counters.scrapes import RequestSamples
from simian_army.counters.waiting import DEFAULT_LIMITS, ScrapePending, WaitLimits
from simian_army.platforms.prometheus_series import Series
from simian_army.results.verdict.real_requests import judge_requests

FAULT = Period(1210, 1220)
OFTEN = range(0, 1800, 15)
API = UserRequests("shop/Deployment/api", "api", "proxy")


def counter(total: Callable[[int], float], times: Sequence[int] = range(0, 1800, 60), proxy: str = "a") -> Series:
    """Return a counter's scrapes. Like a proxy's series, it appears only once it has counted something."""
    return Series({"instance": proxy}, tuple((time, total(time)) for time in times if total(time)))


def steady(time: int) -> int:
    """Two requests a second."""
    return 2 * time + 1000


def outage(time: int, start: int = 1210) -> int:
    """The requests that are sent during an outage of 10 s."""
    return 2 * min(max(time - start, 0), 10)


def failing(time: int, start: int) -> int:
    """The requests that are sent during an outage that never ends."""
    return 2 * max(time - start, 0)


def survivors(time: int) -> int:
    return steady(time) - outage(time)


def count(
    successes: Sequence[Series],
    errors: Sequence[Series] = (),
    unrouted: Sequence[Series] = (),
    other_faults: Sequence[Period] = (),
) -> UserRequests:
    samples = RequestSamples([*successes, *errors], errors, unrouted)
    counted = count_requests(API, samples, FAULT, other_faults, now=1800)
    assert isinstance(counted, UserRequests)
    return counted


def follow(
    successes: Sequence[Series],
    errors: Sequence[Series] = (),
    subject: UserRequests = API,
    *,
    late_by: float = 0,
    limits: WaitLimits = DEFAULT_LIMITS,
) -> tuple[UserRequests, float]:
    """Read the samples as they arrive, and return the counts and the time at which they were complete."""
    now = FAULT.end

    def arrived(counters: Sequence[Series]) -> list[Series]:
        found = [Series(each.labels, tuple(s for s in each.samples if s[0] + late_by <= now)) for each in counters]
        return [each for each in found if each.samples]

    while True:
        samples = RequestSamples(arrived([*successes, *errors]), arrived(errors))
        counted = count_requests(subject, samples, FAULT, (), now, limits=limits)
        if not isinstance(counted, ScrapePending):
            return counted, now
        now = min(max(counted.expected, now + 5), counted.until)


def test_harmless_fault_is_unchanged() -> None:
    counted = count([counter(steady)])
    assert counted == replace(API, requests=360, seconds=180, usual_requests=360, fewest_to_fail=20)
    assert judge_requests(counted) == "unchanged"


def test_series_that_begins_with_the_first_error_counts_from_zero() -> None:
    counted = count([counter(survivors)], [counter(outage)])
    assert (counted.errors, counted.requests, counted.gap) == (20, 360, "")
    assert judge_requests(counted) == "failed"


def test_each_replica_is_counted_between_its_own_scrapes() -> None:
    later = range(15, 1800, 60)  # one of these scrapes falls into the fault
    counted = count(
        [counter(survivors), counter(survivors, later, "b")], [counter(outage), counter(outage, later, "b")]
    )
    assert (counted.errors, counted.requests, counted.usual_requests) == (40, 840, 840)


def test_scrapes_that_another_fault_touched_are_not_usual() -> None:
    errors = [counter(lambda time: 3 * (time > 610) + outage(time))]
    assert count([counter(steady)], errors).usual_errors == (0, 3)
    assert count([counter(steady)], errors, other_faults=[Period(610, 620)]).usual_errors == (0, 0)


@pytest.mark.parametrize(
    ("earlier", "most_usual"),
    [
        pytest.param(lambda time: outage(time, 610) + outage(time, 700), 0, id="a rollout"),
        pytest.param(lambda time: failing(min(time, 900), 0) // 2, 0, id="most of the history"),
        pytest.param(lambda time: sum(outage(time, start) for start in range(70, 1200, 180)), 20, id="recurring"),
    ],
)
def test_earlier_errors_are_usual_only_if_they_recur(earlier: Callable[[int], float], most_usual: int) -> None:
    successes = counter(lambda time: survivors(time) - earlier(time), OFTEN)
    assert count([successes], [counter(lambda time: earlier(time) + outage(time), OFTEN)]).usual_errors[1] == most_usual


def test_errors_of_a_fault_that_ended_since_the_last_scrape_are_not_blamed() -> None:
    errors = [counter(lambda time: outage(time, 1195))]
    counted = count([counter(steady)], errors, other_faults=[Period(1195, 1205)])
    assert (counted.gap, judge_requests(counted)) == ("earlier fault", "unproven")


@pytest.mark.parametrize("interval", [15, 30, 60])
@pytest.mark.parametrize("timeout", [0, 60, 180])
def test_healthy_run_counts_the_proxys_timeout_and_one_whole_scrape(interval: int, timeout: int) -> None:
    _, finished = follow([counter(steady, range(0, 1800, interval))], limits=WaitLimits(proxy_timeout=timeout))
    assert FAULT.end + timeout + interval < finished <= FAULT.end + timeout + 2 * interval


def test_wait_ends_if_the_scrapes_stop() -> None:
    counted, finished = follow([counter(steady, range(0, 1220, 15))])
    assert (counted.gap, finished) == ("missing scrape", FAULT.end + 60 + 3 * 15 + 4)


@pytest.mark.parametrize(("sample_delay", "gap"), [(4, "missing scrape"), (90, "")])
def test_wait_for_late_samples_is_a_setting(sample_delay: float, gap: str) -> None:
    counted, _ = follow([counter(steady, OFTEN)], late_by=60, limits=WaitLimits(sample_delay=sample_delay))
    assert counted.gap == gap


def test_proxy_that_was_deleted_long_ago_is_not_awaited() -> None:
    counted, finished = follow([counter(steady), counter(steady, range(0, 300, 60), "b")])
    assert (counted.gap, finished) == ("", 1380)


def test_missing_target_with_little_traffic_is_ignored() -> None:
    staying = [counter(steady, proxy=str(number)) for number in range(19)]
    counted, finished = follow([*staying, counter(steady, range(0, 1210, 60), "leaving")])
    assert (counted.gap, finished) == ("", FAULT.end + 3 * 60 + 4)


def test_outage_is_counted_by_a_proxy_that_replaced_the_only_other() -> None:
    old = counter(steady, range(0, 1210, 15))
    new = counter(lambda _: 1, range(1215, 1800, 15), "b")
    assert judge_requests(count([old, new], [counter(lambda time: failing(time, 1215), OFTEN, "b")])) == "failed"


def test_endless_outage_fails_at_the_limit_whatever_the_tolerance() -> None:
    quarter = counter(lambda time: failing(time, 1220) // 4, OFTEN)
    successes = counter(lambda time: steady(time) - failing(time, 1220) // 4, OFTEN)
    counted, finished = follow([successes], [quarter], replace(API, tolerance=120, keeps_allowance=False))
    assert (counted.outage, judge_requests(counted)) == ("outlasted limit", "failed")
    assert FAULT.end + 360 < finished <= FAULT.end + 390  # the limit, and the proxy's timeout


def test_outage_that_was_not_seen_to_end_cannot_pass() -> None:
    errors = counter(outage, range(0, 1240, 15))
    tolerant = replace(API, tolerance=60, keeps_allowance=False)
    pending = count_requests(
        tolerant, RequestSamples([counter(survivors, range(0, 1240, 15)), errors], [errors]), FAULT, (), 1231
    )
    assert judge_requests(pending.interim) == "inconclusive"


def test_hung_requests_are_awaited() -> None:
    busy = counter(lambda time: 10 * survivors(time), OFTEN)
    counted, _ = follow([busy], [counter(lambda time: 10 * outage(time - 60), OFTEN)])
    assert (counted.errors, judge_requests(counted)) == (200, "failed")

    counted, _ = follow([busy])
    assert judge_requests(counted) == "unproven"


def test_hung_requests_are_awaited_although_no_traffic_is_missing() -> None:
    counted, _ = follow([counter(steady, OFTEN)], [counter(lambda time: 2 * outage(time - 60), OFTEN)])
    assert (counted.errors, judge_requests(counted)) == (40, "failed")


def test_errors_after_a_later_fault_do_not_fail_the_earlier_one() -> None:
    errors = [counter(lambda time: 2 * outage(time, 1260), OFTEN)]
    assert judge_requests(count([counter(steady, OFTEN)], errors)) == "failed"
    assert judge_requests(count([counter(steady, OFTEN)], errors, other_faults=[Period(1260, 1270)])) == "inconclusive"


@pytest.mark.parametrize(
    ("earlier", "judgement"), [((100, 400, 700), "inconclusive"), ((100, 400), "failed")], ids=["three", "two"]
)
def test_clump_that_has_recurred_fails_nothing(earlier: Sequence[int], judgement: str) -> None:
    errors = counter(lambda time: 40 * sum(time > at for at in (*earlier, 1215)), OFTEN)
    assert judge_requests(count([counter(steady, OFTEN)], [errors])) == judgement


@pytest.mark.parametrize(
    ("during_faults", "judgement"),
    [((400,), "inconclusive"), ((100, 400), "failed"), ((100, 400, 700), "failed")],
    ids=["one", "two", "three"],
)
def test_clumps_during_other_faults_count_as_one(during_faults: Sequence[int], judgement: str) -> None:
    errors = counter(lambda time: 40 * sum(time > at for at in (100, 400, 700, 1215)), OFTEN)
    faults = [Period(at, at + 10) for at in during_faults]
    assert judge_requests(count([counter(steady, OFTEN)], [errors], other_faults=faults)) == judgement


@pytest.mark.parametrize(("earlier", "judgement"), [((200, 400, 600), "inconclusive"), ((), "failed")])
def test_clumps_during_a_long_outage_count_too(earlier: Sequence[int], judgement: str) -> None:
    def lost(time: int) -> int:
        return failing(min(time, 800), 100)

    errors = counter(lambda time: lost(time) + 40 * sum(time > at for at in (*earlier, 1215)), OFTEN)
    assert judge_requests(count([counter(lambda time: steady(time) - lost(time), OFTEN)], [errors])) == judgement


@pytest.mark.parametrize(("tolerance", "judgement"), [(12, "lost requests"), (6, "failed")])
def test_retries_do_not_lengthen_an_outage(tolerance: float, judgement: str) -> None:
    attempts = counter(lambda time: 3 * outage(time), OFTEN)
    tolerant = replace(API, tolerance=tolerance, keeps_allowance=False)
    assert judge_requests(follow([counter(survivors, OFTEN)], [attempts], tolerant)[0]) == judgement


def test_outage_without_a_baseline_is_followed_and_cannot_pass() -> None:
    times = range(1200, 1800, 15)
    successes = counter(lambda time: steady(time) - failing(time, 1210), times)
    counted, finished = follow(
        [successes],
        [counter(lambda time: failing(time, 1210), times)],
        replace(API, tolerance=60, keeps_allowance=False),
    )
    assert (counted.gap, judge_requests(counted)) == ("no baseline", "inconclusive")
    assert finished > FAULT.end + 300


def test_few_errors_without_a_baseline_are_lost_requests() -> None:
    times = range(1200, 1800, 15)
    counted = count([counter(survivors, times)], [counter(lambda time: outage(time) // 2, times)])
    assert (counted.gap, judge_requests(counted)) == ("no baseline", "lost requests")


@pytest.mark.parametrize(
    ("errors", "is_denied"),
    [
        pytest.param(lambda time: failing(time, 1170), True, id="ongoing"),
        pytest.param(lambda time: failing(time, 300), True, id="for most of the history"),
        pytest.param(lambda time: outage(time, 1000), False, id="over"),
        pytest.param(lambda time: 3 * (time >= 1200), False, id="a few errors"),
        pytest.param(steady, False, id="never worked"),
    ],
)
def test_outage_is_found_before_a_fault(errors: Callable[[int], float], is_denied: bool) -> None:
    times = range(0, 1201, 15)
    failed = [counter(errors, times)]
    successes = [counter(lambda time: steady(time) - errors(time) + 1, times)]
    samples = RequestSamples([*successes, *failed], failed)
    assert bool(find_current_outage(API, samples, (), FAULT.start, 4)) == is_denied
    assert not find_current_outage(API, samples, [Period(1190, 1210)], FAULT.start, 4)


def test_outage_that_began_just_before_the_fault_is_inconclusive() -> None:
    successes = counter(lambda time: steady(time) - failing(time, 1195), OFTEN)
    counted = count([successes], [counter(lambda time: failing(time, 1195), OFTEN)])
    assert (counted.was_failing, judge_requests(counted)) == (True, "inconclusive")


@pytest.mark.parametrize("returns_at", [1300, math.inf])
def test_sum_that_drops_accuses_nobody(returns_at: float) -> None:
    def federated(total: Callable[[int], float]) -> Series:
        return counter(lambda time: total(time) * (3 if 1215 < time < returns_at else 4))

    counted = count([federated(lambda time: 10**6 + steady(time))], [federated(lambda _: 100)])
    assert (counted.errors, counted.gap) == (0, "missing scrape")


def test_series_of_several_clusters_prove_nothing() -> None:
    ours = Series({"cluster": "staging"}, counter(steady).samples)
    theirs = Series({"cluster": "production"}, counter(lambda time: failing(time, 1100)).samples)
    counted = count([ours], [theirs])
    assert (counted.spans_clusters, judge_requests(counted)) == (True, "unproven")
    assert not find_current_outage(API, RequestSamples([ours, theirs], [theirs]), (), 1800, 4)


def test_proxy_that_is_deleted_during_the_fault_withholds_the_pass_but_not_a_failure() -> None:
    deleted = counter(steady, range(0, 1210, 60), "b")
    assert count([counter(steady), deleted]).gap == "missing scrape"
    assert judge_requests(count([counter(survivors), deleted], [counter(outage)])) == "failed"


@pytest.mark.parametrize(("restart", "gap"), [(610, ""), (1230, "missing scrape")])
def test_reset_matters_only_in_the_faults_window(restart: int, gap: str) -> None:
    counted = count([counter(lambda time: steady(time) if time < restart else 2 * (time - restart))])
    assert (counted.gap, counted.usual_requests) == (gap, 2 * counted.seconds)


def test_series_that_returns_after_a_restart_counts_from_zero() -> None:
    successes = counter(lambda time: steady(time) if time < 610 else 2 * (time - 610))
    errors = counter(lambda time: outage(time, 310) if time < 610 else outage(time))
    counted = count([successes], [errors], other_faults=[Period(310, 320)])
    assert (counted.errors, counted.gap) == (20, "")


def test_failed_scrape_does_not_restart_a_series() -> None:
    times = [time for time in range(0, 1800, 60) if time != 1260]
    assert count([counter(steady, times)], [counter(lambda _: 50, times)]).errors == 0


@pytest.mark.parametrize(("proxy", "history", "gap"), [("b", 50, ""), ("a", 50_000, "missing scrape")])
def test_history_of_a_newly_seen_series_is_not_counted(proxy: str, history: int, gap: str) -> None:
    counted = count([counter(steady)], [counter(lambda _: history, range(1260, 1800, 60), proxy)])
    assert (counted.errors, counted.gap) == (0, gap)


def test_traffic_that_drops_proves_nothing() -> None:
    assert count([counter(survivors)]).gap == "vanished traffic"


def test_unrouted_requests_reveal_a_drop_that_irregular_traffic_hides() -> None:
    irregular = counter(lambda time: survivors(time) + (time + 60) % 180 // 3)
    assert count([irregular]).gap == ""
    assert count([irregular], unrouted=[counter(outage)]).gap == "vanished traffic"


def test_unrouted_requests_are_ignored_if_all_traffic_clearly_arrived() -> None:
    others = [counter(lambda time: 100 * outage(time))]
    assert count([counter(lambda time: 10 * steady(time))], unrouted=others).gap == ""
    assert count([counter(steady)], unrouted=others).gap == "vanished traffic"


def test_series_that_traefik_deleted_is_vanished_traffic() -> None:
    restarted = counter(lambda time: steady(time) if time < FAULT.end else steady(time) - steady(1220))
    assert count([restarted]).gap == "missing scrape"
    assert count([restarted], unrouted=[counter(outage)]).gap == "vanished traffic"


def test_too_little_traffic_proves_nothing() -> None:
    assert count([counter(lambda time: 1 + time // 10)]).gap == "little traffic"


def test_service_whose_requests_always_fail_earns_no_pass() -> None:
    assert judge_requests(count([], [counter(steady)])) == "unproven"


def test_new_service_has_no_baseline() -> None:
    assert count([]).gap == "no series"
    counted = count([counter(survivors, range(1080, 1800, 60))], [counter(outage)])
    assert (counted.gap, judge_requests(counted)) == ("no baseline", "inconclusive")
    counted = count([counter(steady, range(1080, 1800, 60))])
    assert (counted.gap, judge_requests(counted)) == ("no baseline", "unproven")


def test_reading_waits_if_every_target_is_stale() -> None:
    times = [time for time in OFTEN if not 1100 < time < 1230]  # Prometheus was down
    counted, _ = follow([counter(steady, times)], [counter(lambda time: failing(time, 1210), times)])
    assert judge_requests(counted) == "failed"


@pytest.mark.parametrize(
    ("total", "is_ambiguous"),
    [
        pytest.param(lambda time: time, False, id="a twentieth"),
        pytest.param(lambda time: 3 * time, True, id="over a tenth"),
        pytest.param(lambda time: 5 * outage(time), True, id="briefly"),
    ],
)
def test_many_ambiguous_statuses_withhold_a_pass(total: Callable[[int], int], is_ambiguous: bool) -> None:
    ambiguous = counter(total, OFTEN)
    samples = RequestSamples([counter(lambda time: 20 * time, OFTEN), ambiguous], (), ambiguous=[ambiguous])
    counted = count_requests(API, samples, FAULT, (), now=1800)
    assert isinstance(counted, UserRequests)
    assert judge_requests(counted) == ("unproven" if is_ambiguous else "unchanged")


def pushed(total, phase=20):
    """Return what a collector shows of counts that it receives once a minute."""
    return lambda time: total(time - (time - phase) % 60)


def test_pushed_counts_take_their_interval_from_the_baseline():
    counted, _ = follow([counter(pushed(steady), OFTEN)])
    assert counted.requests == counted.usual_requests
    assert judge_requests(counted) == "unchanged"


def test_run_waits_for_the_push_with_its_hung_requests():
    def hung(time):
        return 3 * outage(time, start=1270)

    counted, _ = follow([counter(pushed(steady, phase=9), OFTEN)], [counter(pushed(hung, phase=9), OFTEN)])
    assert counted.errors == 60


def test_targets_may_have_different_intervals():
    counted, _ = follow([counter(steady, OFTEN), counter(steady, proxy="b")])
    assert judge_requests(counted) == "unchanged"


@pytest.mark.parametrize(("counted_by", "gap"), [("proxy", "missing scrape"), ("server", "")])
def test_only_a_servers_counters_may_stop_with_their_pod(counted_by, gap):
    evicted = counter(steady, range(0, 1210, 15), proxy="evicted")
    counted, _ = follow([evicted, counter(steady, OFTEN)], subject=replace(API, counted_by=counted_by))
    assert counted.gap == gap


def test_new_counter_that_stands_still_may_await_its_next_push():
    times = range(1200, 1800, 15)
    errors = counter(pushed(lambda time: failing(time, 1270), phase=55), times)
    counted, _ = follow([counter(pushed(steady, phase=55), times)], [errors])
    assert judge_requests(counted) == "inconclusive"
