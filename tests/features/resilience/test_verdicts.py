"""Verdicts on observations that the scripted application of test_procedures.py cannot produce."""

import pytest

from simian_army.core.util.values import replace
from simian_army.features.resilience.harness.messages import (
    ACCEPTED,
    CLOSED,
    CONNECT,
    IN_BACKLOG,
    REFUSED,
    RESET,
    TIMEOUT,
    TRUNCATED,
    WAITING,
    Request,
)
from simian_army.features.resilience.judging import judge
from simian_army.features.resilience.observations.lifecycle import HookFailure, Termination
from simian_army.features.resilience.observations.start_and_stop import Shutdown
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import Route
from tests.features.resilience.outages import PRODUCTS, outage

DROPS = "drops-requests-on-shutdown"
HOOK = "prestop-hook-fails"
IN_FLIGHT = "cuts-requests-in-flight"
KEEP_ALIVE = "cuts-keep-alive-connections"
SIGTERM = "ignores-sigterm"
GRACE = "grace-period-too-short"
EXITED = Termination(30, ended=6)
KILLED = Termination(30, ended=30, killed=("app",))
SLOW = replace(PRODUCTS, latency=2, usual_latency=2)


def steady(begin, end, status=200, error="", route=0, **fields):
    """Return ten quick requests a second. The deletion, or the failure, is at time 0."""
    starts = (begin + number / 10 for number in range(round(10 * (end - begin))))
    return [Request(start, start + 0.01, route, 0 if error else status, error, **fields) for start in starts]


def reused(begin, end, last_error=""):
    requests = [*steady(begin, end), *([Request(end, end + 0.01, error=last_error)] if last_error else [])]
    return [each._replace(position=number) for number, each in enumerate(requests, 1)]


def shutdown(*requests, end=EXITED, route=PRODUCTS, **fields):
    return Shutdown([route], 0, 2, sorted(requests), end, **fields)


def signalled(*requests):
    """Return the shutdown of a local process, whose route takes 2 s and was requested every 0.3 s."""
    return shutdown(*requests, route=SLOW, is_direct=True, stagger=0.3)


def hook_failed(at):
    return Termination(30, ended=1, failed_hook=HookFailure("app", at, only_sleeps=False))


LISTENS = steady(0, 2.5, status=0, route=CONNECT)
SERVES = [*steady(0, 2.5), *LISTENS]
REFUSES = steady(0.1, 2.5, error=REFUSED)
CLOSES_AT_5 = [*SERVES, Request(5, 5, CONNECT, error=REFUSED)]
CUT_STREAM = Request(1, 6, status=200, error=TRUNCATED)
SHUTDOWNS = {
    "503 while draining": (shutdown(*LISTENS, *steady(0, 2.5, 503)), {DROPS: "repeat"}),
    "503 on the readiness path": (
        shutdown(*LISTENS, *steady(0, 2.5, 503), readiness_paths=["/products"]),
        {DROPS: "not tested"},
    ),
    "refusal on the readiness path": (shutdown(*REFUSES, readiness_paths=["/products"]), {DROPS: "failed"}),
    "never accepted": (
        shutdown(*LISTENS, Request(0.1, 3, error=RESET, server_end=IN_BACKLOG)),
        {DROPS: "failed", IN_FLIGHT: "not tested"},
    ),
    "queued behind our own request": (
        shutdown(*LISTENS, Request(-1, 6, status=200), Request(1.5, 6, error=RESET), sleep=5, route=SLOW),
        {DROPS: "not tested", IN_FLIGHT: "passed"},
    ),
    "late kubelet": (shutdown(*SERVES, end=Termination(30, ended=4, began=3)), {DROPS: "not tested"}),
    "late kubelet, but still listening": (
        shutdown(*SERVES, *steady(2.5, 6, 0, route=CONNECT), end=Termination(30, ended=8, began=3)),
        {DROPS: "passed"},
    ),
    "late kubelet, and a sleep": (shutdown(*SERVES, end=Termination(30, ended=8, began=3), sleep=5), {DROPS: "passed"}),
    "slow request ended just in time": (
        shutdown(*REFUSES, Request(-1.95, 0.05, status=200)),
        {IN_FLIGHT: "not tested"},
    ),
    "no request at all": (shutdown(), {DROPS: "not tested", IN_FLIGHT: "not tested", KEEP_ALIVE: "not tested"}),
    "only quick requests": (shutdown(*SERVES), {DROPS: "passed", IN_FLIGHT: "not tested"}),
    "slow request ended during the sleep": (
        shutdown(*SERVES, Request(1, 3, status=200), sleep=5),
        {IN_FLIGHT: "not tested"},
    ),
    "500 in flight": (shutdown(*REFUSES, Request(-1, 1, status=500)), {IN_FLIGHT: "repeat"}),
    "500 in flight, behind a sleep": (shutdown(*SERVES, Request(1, 6, status=500), sleep=5), {IN_FLIGHT: "repeat"}),
    "503 in flight on the readiness path": (
        shutdown(*REFUSES, Request(-1, 1, status=503), readiness_paths=["/products"]),
        {IN_FLIGHT: "not tested"},
    ),
    "shorter body of varying size": (
        shutdown(*SERVES, Request(-1, 1, status=200, unframed=5), route=replace(SLOW, sizes=frozenset({8, 9}))),
        {IN_FLIGHT: "not tested"},
    ),
    "the hook's Event may be lost": (
        shutdown(*REFUSES, end=Termination(30, ended=1, unverified_hook="app"), has_hook=True),
        {HOOK: "not tested"},
    ),
    "stream cut": (shutdown(*SERVES, CUT_STREAM), {DROPS: "passed", IN_FLIGHT: "repeat"}),
    "endless stream cut": (
        shutdown(*SERVES, CUT_STREAM, route=Route(0, "/events", is_endless=True)),
        {IN_FLIGHT: "not tested"},
    ),
    "cut after the drain": (
        shutdown(*SERVES, Request(2.2, 6, error=CLOSED)),
        {DROPS: "passed", IN_FLIGHT: "not tested"},
    ),
    "reset with an unread body": (
        signalled(Request(-1, 1, status=200), Request(-0.3, 1, error=RESET, server_end=ACCEPTED)),
        {IN_FLIGHT: "repeat"},
    ),
    "reset in the backlog": (
        signalled(Request(-1, 1, status=200), Request(-0.7, 1, error=RESET, server_end=IN_BACKLOG)),
        {IN_FLIGHT: "passed"},
    ),
    "reset with no request ahead": (signalled(Request(-0.3, 0.1, error=RESET)), {IN_FLIGHT: "repeat"}),
    "reset behind another request": (
        signalled(Request(-1, 1, status=200), Request(-0.3, 1, error=RESET)),
        {IN_FLIGHT: "passed"},
    ),
    "connected before the signal, but written after it": (
        signalled(Request(-0.3, 1.7, status=200), Request(-0.1, 0.5, error=CLOSED, written_after=0.15)),
        {IN_FLIGHT: "passed"},
    ),
    "only an old request was in flight": (signalled(Request(-1.5, 0.5, status=200)), {IN_FLIGHT: "not tested"}),
    "quick route on a stalled machine": (
        shutdown(Request(-0.1, 0.9, status=200), is_direct=True),
        {IN_FLIGHT: "not tested"},
    ),
    "hook fails first": (shutdown(*REFUSES, end=hook_failed(0.05)), {HOOK: "failed", DROPS: "not tested"}),
    "hook dies with its server": (shutdown(*REFUSES, end=hook_failed(0.4)), {HOOK: "passed", DROPS: "failed"}),
    "promised, then cut": (shutdown(*CLOSES_AT_5, *reused(0, 6, CLOSED)), {KEEP_ALIVE: "failed"}),
    "promised, then closed while idle": (shutdown(*CLOSES_AT_5, *reused(0, 6)), {KEEP_ALIVE: "passed"}),
    "closed together with the listener": (shutdown(*CLOSES_AT_5, *reused(0, 5, CLOSED)), {KEEP_ALIVE: "not tested"}),
    "kept alive until the kill": (
        shutdown(*CLOSES_AT_5, *reused(0, 30, CLOSED), end=KILLED, longer=Termination(60, ended=5), longer_took=5),
        {KEEP_ALIVE: "failed", SIGTERM: "passed", GRACE: "not tested"},
    ),
    "killed, before the retest": (shutdown(*SERVES, end=KILLED), {SIGTERM: "failed"}),
    "killed after a long hook, before the retest": (shutdown(*SERVES, end=KILLED, sleep=28), {SIGTERM: "not tested"}),
    "exit not observed": (shutdown(*SERVES, end=Termination(30)), {SIGTERM: "not tested", GRACE: "not tested"}),
}


REDIRECT = Route(0, "/account", frozenset({302}))
FAILS = Period(0, 45, steady(0, 45, 503), refusals=(100, 100))
WORKS = Period(0, 45, steady(0, 45), refusals=(100, 100))
CRASHES = "crashes-without-dependency"
DEAD = "keeps-dead-connections"
OUTAGES = {
    "login redirect": (
        outage("hang", Period(0, 45, steady(0, 45, 302)), routes=[REDIRECT], calling=frozenset()),
        {"no-timeout": "not tested", CRASHES: "not tested"},
    ),
    "refusals in the background": (outage("refusal", WORKS, calling=frozenset()), {CRASHES: "passed"}),
    "refusals that happen anyway": (
        outage("refusal", WORKS, calling=frozenset(), idle_refusals=5),
        {CRASHES: "not tested"},
    ),
    "reconnects, on a kernel without counters": (
        outage("refusal", Period(0, 45, steady(0, 45, 503)), Period(45, 50, steady(45, 50), opened=1)),
        {CRASHES: "passed", "no-reconnect": "passed"},
    ),
    "cached during the hang": (outage("hang", Period(0, 12, steady(0, 12))), {"no-timeout": "not tested"}),
    "fire and forget": (outage("hang", Period(0, 12, steady(0, 12, calls=1))), {"no-timeout": "passed"}),
    "only the request in flight hangs": (
        outage("hang", Period(0, 65, [Request(-1, 65, error=WAITING)])),
        {"no-timeout": "failed"},
    ),
    "hangs after a failover": (
        outage("failover", Period(0, 150, [Request(80, 150, error=WAITING)])),
        {"no-timeout": "failed", DEAD: "repeat"},
    ),
    "recovers once our client gives up": (
        outage("failover", Period(0, 80, [Request(0, 70, error=TIMEOUT), *steady(70, 80)], opened=1)),
        {"no-timeout": "failed", DEAD: "passed"},
    ),
    "fails after a failover": (outage("failover", Period(0, 150, steady(0, 150, 503))), {DEAD: "repeat"}),
    "unready after a failover": (
        outage("failover", Period(0, 150, steady(0, 150), ends_ready=False)),
        {DEAD: "repeat"},
    ),
    "rate limit": (outage("refusal", FAILS, Period(0, 150)), {"no-reconnect": "not tested"}),
    "really down": (
        outage("refusal", FAILS, Period(0, 150, steady(0, 150, 503), unreachable=9)),
        {"no-reconnect": "not tested"},
    ),
    "long liveness window": (
        outage("refusal", FAILS, liveness_window=600),
        {"liveness-follows-dependency": "not tested"},
    ),
}
CASES = SHUTDOWNS | OUTAGES


@pytest.mark.parametrize(("observed", "expected"), CASES.values(), ids=CASES)
def test_verdict(observed, expected):
    verdicts = judge("stop" if isinstance(observed, Shutdown) else observed.experiment.event, observed)
    assert {name: "repeat" if verdicts[name].needs_repeat else verdicts[name].result for name in expected} == expected


@pytest.mark.parametrize(("route", "is_missing"), [(SLOW, True), (PRODUCTS, False)])
def test_slow_route_without_a_request_in_flight_keeps_the_test_from_passing(route, is_missing):
    assert judge("stop", shutdown(*SERVES, route=route))[IN_FLIGHT].is_missing is is_missing


def test_works_means_the_same_status_as_before():
    assert Period(0, 45, steady(0, 45, 302)).cell(PRODUCTS, 40).outcome == "fails"
