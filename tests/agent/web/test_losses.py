"""The agent stores its canary verdicts in the ledger, so that small regressions accumulate."""

from collections.abc import Iterator
from functools import partial

import pytest

from simian_army.core.events.event import EventFactory, Phase
from simian_army.core.util.errors import LedgerError
from simian_army.judge.losses.ledger_history import LedgerHistory
from simian_army.ledger.ledger import SqlLedger
from simian_army.testing import FakeClock
from tests.agent.web.asking import Releases, ask
from tests.agent.web.judge_server import BY_NAMESPACE, MINUTE, SECRET, TOKEN, Judge, judging
from tests.ledger.places import KEY, File


@pytest.fixture
def ledger(tmp_path) -> Iterator[SqlLedger]:
    place = File(tmp_path / "simian.db")
    with SqlLedger.open(place.url, KEY, head=place.head) as opened:
        yield opened


@pytest.fixture
def agent(tmp_path, ledger: SqlLedger) -> Iterator[Judge]:
    releases = Releases({"v0": lambda _: 0.1, "web-primary": lambda _: 0.1})
    clock = FakeClock()
    histories = partial(LedgerHistory, ledger, EventFactory(clock, "agent"))
    with judging(tmp_path, releases, clock, releases, histories=histories) as running:
        yield running


def roll_out_by_hash(agent: Judge, number: int) -> dict:
    agent.release(f"v{number}", 0.1 * 1.05**number)
    return agent.after(8 * MINUTE, f"new=v{number}&old=v{number - 1}")


def roll_out_as_flagger(agent: Judge, number: int) -> dict:
    agent.release("web", None)
    agent.release("web-primary", 0.1 * 1.05 ** (number - 1))
    agent.clock.advance(10 * MINUTE)
    agent.release("web", 0.1 * 1.05**number)
    agent.after(7 * MINUTE)  # it asks many times
    return agent.after(6 * MINUTE)


@pytest.mark.slow
@pytest.mark.parametrize("roll_out", [roll_out_by_hash, roll_out_as_flagger])
def test_releases_that_are_each_5_percent_slower_fail_until_the_losses_are_accepted(agent: Judge, roll_out) -> None:
    number, answer = next((n, said) for n in range(1, 6) if (said := roll_out(agent, n))["verdict"] != "pass")
    assert (number > 2, answer["verdict"]) == (True, "fail")
    assert answer["reason"].startswith("latency: cumulative regression of +")
    assert len(answer["losses"]["metrics"][0]["line"]) == number

    accept = f"{agent.url}/v1/comparisons/web/baseline?new={answer['new']}&old={answer['old']}"
    assert ask(accept, SECRET, method="PUT")[0] == 401, "who may read a Canary knows its secret"
    assert ask(accept, TOKEN, method="PUT") == (200, {"baseline": answer["losses"]["old"]})
    assert roll_out(agent, number)["verdict"] == "pass"


def test_each_namespace_has_its_own_history(tmp_path, ledger: SqlLedger) -> None:
    releases = Releases({"v0": lambda _: 0.1, "v1": lambda _: 0.1})
    clock = FakeClock()
    histories = partial(LedgerHistory, ledger, EventFactory(clock, "agent"))
    with judging(tmp_path, releases, clock, releases, config=BY_NAMESPACE, histories=histories) as agent:
        assert agent.after(0, "new=v1&old=v0&namespace=staging")["verdict"] == "pass"
        accept = f"{agent.url}/v1/comparisons/web/baseline?new=v2&old=v1&namespace="
        assert [ask(accept + each, TOKEN, method="PUT")[0] for each in ("production", "staging")] == [404, 200]


@pytest.mark.slow
def test_asking_again_does_not_fill_the_ledger(agent: Judge, ledger: SqlLedger) -> None:
    agent.release("v1", 0.1)
    verdicts = [agent.after(30, "new=v1&old=v0")["verdict"] for _ in range(18)]
    assert verdicts.count("pass") > 5
    assert len(list(ledger.read({"phase": Phase.COMPARED}))) == 1


def test_an_unknown_release_cannot_be_the_baseline(agent: Judge) -> None:
    status, answer = ask(f"{agent.url}/v1/comparisons/web/baseline?new=v2&old=vl", TOKEN, method="PUT")
    assert (status, answer["error"]) == (404, "no verdict is stored for vl, so it cannot become the baseline")


@pytest.mark.parametrize(("latency", "verdict"), [(0.1, "inconclusive"), (0.2, "fail")])
def test_without_the_ledger_nothing_passes(agent: Judge, monkeypatch, latency: float, verdict: str) -> None:
    def refuse(_: LedgerHistory) -> None:
        raise LedgerError("the ledger does not answer")

    monkeypatch.setattr(LedgerHistory, "read", refuse)
    agent.release("v1", latency)
    answer = agent.after(8 * MINUTE, "new=v1&old=v0")
    assert answer["verdict"] == verdict
    assert answer["reason"].endswith(
        "could not check for regressions that accumulate across releases: the ledger does not answer"
    )
