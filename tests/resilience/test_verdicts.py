"""Verdicts on observations that the scripted application of test_scenarios.py cannot produce."""

import pytest

from simian_army.core.resilience import DEPENDENCY, SHUTDOWN
from simian_army.resilience.harness.messages import CLOSED, CONNECT, REFUSED, RESET, TRUNCATED, WAITING, Request
from simian_army.resilience.observations import Shutdown
from simian_army.resilience.outage import Outage, Period
from simian_army.resilience.plan import Dependency
from simian_army.resilience.replica import HookFailure, Termination
from simian_army.resilience.runner import judge
from simian_army.resilience.traffic import Route

DROPS, HOOK, IN_FLIGHT = "drops-requests-on-shutdown", "prestop-hook-fails", "cuts-requests-in-flight"
KEEP_ALIVE, SIGTERM, GRACE = "cuts-keep-alive-connections", "ignores-sigterm", "grace-period-too-short"
PRODUCTS = Route(0, "/products", frozenset({200}), 0.01, keeps_alive=True)
EXITED, KILLED = Termination(30, ended=6), Termination(30, ended=30, killed=("app",))


def steady(begin, end, status=200, error="", route=0, **fields):
    """Return ten quick requests a second. The deletion, or the failure, is at time 0."""
    starts = (begin + number / 10 for number in range(round(10 * (end - begin))))
    return [Request(start, start + 0.01, route, 0 if error else status, error, **fields) for start in starts]


def reused(begin, end, last_error=""):
    requests = [*steady(begin, end), *([Request(end, end + 0.01, error=last_error)] if last_error else [])]
    return [each._replace(position=number) for number, each in enumerate(requests, 1)]


def shutdown(*requests, end=EXITED, route=PRODUCTS, **fields):
    return Shutdown([route], 0, 2, sorted(requests), end, **fields)


def hook_failed(at):
    return Termination(30, ended=1, failed_hook=HookFailure("app", at, only_sleeps=False))


LISTENS = steady(0, 2.5, status=0, route=CONNECT)
SERVES, REFUSES = [*steady(0, 2.5), *LISTENS], steady(0.1, 2.5, error=REFUSED)
CLOSES_AT_5 = [*SERVES, Request(5, 5, CONNECT, error=REFUSED)]
CUT_STREAM = Request(1, 6, status=200, error=TRUNCATED)
SHUTDOWNS = {
    "503 while draining": (shutdown(*LISTENS, *steady(0, 2.5, 503)), {DROPS: "failed"}),
    "503 on the readiness path": (
        shutdown(*LISTENS, *steady(0, 2.5, 503), readiness_paths=["/products"]),
        {DROPS: "not tested"},
    ),
    "refusal on the readiness path": (shutdown(*REFUSES, readiness_paths=["/products"]), {DROPS: "failed"}),
    "accepted but never read": (
        shutdown(*LISTENS, Request(0.1, 3, error=RESET)),
        {DROPS: "failed", IN_FLIGHT: "not tested"},
    ),
    "queued behind our own request": (
        shutdown(*LISTENS, Request(-1, 6, status=200), Request(1.5, 6, error=RESET), sleep=5),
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
    "stream cut": (shutdown(*SERVES, CUT_STREAM), {DROPS: "passed", IN_FLIGHT: "failed"}),
    "endless stream cut": (
        shutdown(*SERVES, CUT_STREAM, route=Route(0, "/events", is_endless=True)),
        {IN_FLIGHT: "not tested"},
    ),
    "cut after the drain": (
        shutdown(*SERVES, Request(2.2, 6, error=CLOSED)),
        {DROPS: "passed", IN_FLIGHT: "not tested"},
    ),
    "hook fails first": (shutdown(*REFUSES, end=hook_failed(0.05)), {HOOK: "failed", DROPS: "not tested"}),
    "hook dies with its server": (shutdown(*REFUSES, end=hook_failed(0.4)), {HOOK: "passed", DROPS: "failed"}),
    "promised, then cut": (shutdown(*CLOSES_AT_5, *reused(0, 6, CLOSED)), {KEEP_ALIVE: "failed"}),
    "promised, then closed while idle": (shutdown(*CLOSES_AT_5, *reused(0, 6)), {KEEP_ALIVE: "passed"}),
    "closed together with the listener": (shutdown(*CLOSES_AT_5, *reused(0, 5, CLOSED)), {KEEP_ALIVE: "passed"}),
    "kept alive until the kill": (
        shutdown(*CLOSES_AT_5, *reused(0, 30, CLOSED), end=KILLED, longer=Termination(60, ended=5), longer_took=5),
        {KEEP_ALIVE: "failed", SIGTERM: "passed", GRACE: "not tested"},
    ),
    "killed, before the retest": (shutdown(*SERVES, end=KILLED), {SIGTERM: "failed"}),
    "killed after a long hook, before the retest": (shutdown(*SERVES, end=KILLED, sleep=28), {SIGTERM: "not tested"}),
    "exit not observed": (shutdown(*SERVES, end=Termination(30)), {SIGTERM: "not tested", GRACE: "not tested"}),
}


def outage(route=PRODUCTS, **fields):
    refusal = Period(0, 45, steady(0, 45, 503), refusals=(100, 100))
    return Outage(Dependency("cache"), [route], **{"calling": frozenset({0}), "refusal": refusal, **fields})


REDIRECT = Route(0, "/account", frozenset({302}))
OUTAGES = {
    "login redirect": (
        outage(REDIRECT, calling=frozenset(), refusal=Period(0, 45, steady(0, 45, 302)), hangs={}),
        {"no-timeout": "not tested", "crashes-without-dependency": "not tested"},
    ),
    "refusals that happen anyway": (outage(idle_refusals=5), {"crashes-without-dependency": "not tested"}),
    "reconnects, on a kernel without counters": (
        outage(refusal=Period(0, 45, steady(0, 45, 503)), recovery=Period(45, 50, steady(45, 50), opened=1)),
        {"crashes-without-dependency": "passed", "no-reconnect": "passed"},
    ),
    "cached during the hang": (outage(hangs={0: Period(0, 12, steady(0, 12))}), {"no-timeout": "not tested"}),
    "fire and forget": (outage(hangs={0: Period(0, 12, steady(0, 12, calls=1))}), {"no-timeout": "passed"}),
    "only the request in flight hangs": (
        outage(hangs={0: Period(0, 65, [Request(-1, 65, error=WAITING)])}),
        {"no-timeout": "failed"},
    ),
    "hangs only after a failover": (
        outage(hangs={0: Period(0, 12, steady(0, 12, 503))}, failover=Period(0, 65, [Request(0, 65, error=WAITING)])),
        {"no-timeout": "failed", "keeps-dead-connections": "not tested"},
    ),
    "a new pod fails as well": (
        outage(failover=Period(0, 150, steady(0, 150, 503))),
        {"keeps-dead-connections": "not tested"},
    ),
    "rate limit": (outage(recovery=Period(0, 150)), {"no-reconnect": "not tested"}),
    "really down": (
        outage(recovery=Period(0, 150, steady(0, 150, 503), unreachable=9)),
        {"no-reconnect": "not tested"},
    ),
    "long liveness window": (outage(liveness_window=600), {"liveness-follows-dependency": "not tested"}),
}
CASES = {
    name: (test, *case)
    for test, cases in ((SHUTDOWN, SHUTDOWNS), (DEPENDENCY, OUTAGES))
    for name, case in cases.items()
}


@pytest.mark.parametrize(("test", "observed", "expected"), CASES.values(), ids=CASES)
def test_verdict(test, observed, expected):
    verdicts = judge(test, observed)
    assert {name: verdicts[name].result for name in expected} == expected


def test_works_means_the_same_status_as_before():
    assert outage(refusal=Period(0, 45, steady(0, 45, 302))).if_refused(PRODUCTS).outcome == "fails"
