"""Credentials that expire during a test, and session stores that fail."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from simian_army.core.util import values
from simian_army.features.resilience.harness.messages import FAIL_OVER, FORWARD, REFUSE, Request
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.procedures.session import SessionUse
from tests.features.resilience.scripted_app import NEVER, App
from tests.features.resilience.simulation import World

QUICK = {"reconnect": timedelta(seconds=40), "outage": timedelta(seconds=20)}


class Site(World):
    """A service behind a login. Each token lasts for the next of ``lifetimes``, and the last one repeats."""

    def __init__(self, *lifetimes, login="./login", rejects_with=401, **behaviour):
        super().__init__(App(authorize=self.authorize, **behaviour), **QUICK)
        self.plan = values.replace(
            self.plan, has_manifest=False, options=values.replace(self.plan.options, login=login)
        )
        self.lifetimes = lifetimes
        self.rejects_with = rejects_with
        self.expiries = {}
        self.logins = []

    def log_in(self, replica):
        token = f"token-{len(self.logins)}."
        self.expiries[token] = self.loop.time() + self.lifetimes[min(len(self.logins), len(self.lifetimes) - 1)]
        self.logins.append((self.replicas.index(replica), replica.mode))
        return [("Authorization", token)]

    def authorize(self, head):
        if self.plan.options.login:
            expiry = max((expiry for token, expiry in self.expiries.items() if token in head), default=0)
        else:
            expiry = self.expiries.setdefault("header", self.loop.time() + self.lifetimes[0])
        return 0 if self.loop.time() < expiry else self.rejects_with


def found(test):
    return [weakness.id for weakness in test.weaknesses]


@pytest.mark.slow
def test_each_replica_logs_in_once_and_a_start_reuses_the_headers():
    site = Site(NEVER)
    site.plan = values.replace(site.plan, failures=["refusal", "cold_start"])
    tests = site.run("startup", "dependency")
    assert [test.result for test in tests] == ["passed", "passed"]
    assert len(site.replicas) == 4
    assert site.logins == [(0, FORWARD), (2, FORWARD)]
    assert "token-" not in repr(site.reports)


@pytest.mark.slow
@pytest.mark.parametrize(("failure", "status"), [("refusal", 401), ("refusal", 403), ("cold_start", 302)])
def test_an_expired_login_is_renewed(failure, status):
    site = Site(20, NEVER, rejects_with=status)
    test = site.fail(failure)
    assert (test.result, site.reports[-1].inconclusive) == ("passed", "")
    assert len(site.logins) > 1
    assert {mode for _, mode in site.logins} == {FORWARD}


@pytest.mark.slow
@pytest.mark.parametrize(("failure", "lifetime"), [("refusal", 20), ("failover", 12)])
def test_without_a_login_expiry_is_inconclusive(failure, lifetime):
    site = Site(lifetime, login="", rejects_with=302)
    assert not found(site.fail(failure))
    assert "expired" in site.reports[-1].inconclusive


@pytest.mark.parametrize(
    ("mode", "seconds", "may_have_expired"),
    [(FORWARD, 11, True), (FAIL_OVER, 11, True), (FORWARD, 9, False), (REFUSE, 60, False)],
)
def test_rejections_must_last_10_s_while_the_dependency_is_reachable(mode, seconds, may_have_expired):
    rejections = [Request(start, start + 1, status=401) for start in range(seconds)]
    replica = SimpleNamespace(mode=mode, mode_began=0, requests=lambda _since: rejections)
    route = Route(0, "/orders", statuses=frozenset({200}))
    assert SessionUse(replica, [route], headers=()).is_rejected is may_have_expired


@pytest.mark.slow
def test_tokens_that_never_last_accuse_nobody():
    test = Site(20).fail("refusal")
    assert (test.result, found(test)) == ("not tested", [])
    assert "--login" in test.evidence


@pytest.mark.slow
def test_rejections_during_an_outage_cause_no_login():
    site = Site(NEVER, failure_status=401)
    assert site.fail("refusal").result == "passed"
    assert len(site.replicas) == 1


@pytest.mark.slow
@pytest.mark.parametrize("login", ["./login", ""])
def test_a_session_store_that_never_reconnects_is_a_weakness(login):
    assert found(Site(NEVER, login=login, failure_status=401, reconnects=False).fail("refusal")) == ["no-reconnect"]


@pytest.mark.slow
def test_expiry_is_still_noticed_after_a_real_rejection():
    site = Site(NEVER, 20, failure_status=401)
    site.apps = {0: replace(site.app, reconnects=False)}
    assert not found(site.fail("refusal"))


class SiteWithSessionsInMemory(Site):
    def authorize(self, head):
        issuers = [replica for number, (replica, _) in enumerate(self.logins) if f"token-{number}." in head]
        return 0 if issuers == [len(self.replicas) - 1] else 401


@pytest.mark.slow
def test_sessions_in_memory_leave_only_the_start_uncovered():
    site = SiteWithSessionsInMemory(NEVER)
    site.plan = values.replace(site.plan, failures=["refusal", "cold_start"])
    (test,) = site.run("dependency")
    assert test.result == "passed"
    assert "outlast a restart" in repr(site.reports[-1])
    assert any("--login" in note for report in site.reports if not report.finished for note in report.notes)
