"""Which workloads' releases are blocked by the faults and outcomes in a ledger, on both databases."""

from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest

from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.core.events.fault_events import fault_json
from simian_army.core.model.entities import Fault, Target
from simian_army.ledger.ledger import SqlLedger
from simian_army.recovery.watchdog.state import WatchdogState
from simian_army.results.fleet import readiness
from simian_army.results.fleet.readiness import Readiness, check_ready
from simian_army.testing.fakes import FakeClock
from tests.ledger.places import NOW, Place, opened

WEB = "shop/Deployment/web"
CART = "shop/StatefulSet/cart"
NODE = Target("kubernetes", "node", "uid-n1", "n1", "", "", None, {})
REGION = "123456789012/eu-west-1"
INSTANCE = Target("aws", "instance", "arn:i-1", "i-1", REGION, f"{REGION}/AutoScalingGroup/shop/api", None, {})


@pytest.fixture
def ledger(place: Place) -> Iterator[SqlLedger]:
    with opened(place) as ledger:
        yield ledger


def record(ledger: SqlLedger, phase: Phase, target: Target, **data: Any) -> None:
    ledger.append(EventFactory(FakeClock(NOW), "ann").create(phase, Run("r1", "some", NOW, ""), target, **data))


def inject(ledger: SqlLedger, target: Target, *groups: str) -> None:
    fault = Fault("some-fault", target, {}, {}, timedelta(minutes=1), groups=groups)
    record(ledger, Phase.INTENDED, target, **fault_json(fault, NOW + fault.hold), recovery_limit=300)


def end(ledger: SqlLedger, target: Target, outcome: str, **data: Any) -> None:
    record(ledger, Phase.REVERTED, target)
    record(ledger, Phase.JUDGED, target, outcome=outcome, **data)


def ask(ledger: SqlLedger, name: str) -> Readiness:
    return check_ready(ledger, WatchdogState({}), name, NOW)


def test_an_auto_scaling_group_has_all_of_its_names(ledger: SqlLedger) -> None:
    inject(ledger, INSTANCE)
    names = ("shop/api", "asg/shop/api", f"{REGION}/shop/api", INSTANCE.group, REGION, "i-1")
    assert [ask(ledger, name).exit_code for name in names] == [3] * len(names)
    end(ledger, INSTANCE, "clean")
    assert [ask(ledger, name).exit_code for name in names] == [0] * len(names)


def test_a_canary_holds_back_the_deployment_that_it_releases(ledger: SqlLedger) -> None:
    inject(ledger, NODE, "shop/Canary/web")
    assert {ask(ledger, name).exit_code for name in ("shop/web", "deployment/web", "shop/web-primary")} == {3}


def test_similar_names_are_other_workloads(ledger: SqlLedger) -> None:
    inject(ledger, NODE, WEB)
    others = ("shop/we", "shop/web-2", "shop2/web", "statefulset shop/web", "sho", "%", "", "a\0b", "x" * 10**6)
    assert {ask(ledger, name).result for name in others} == {"unknown"}
    assert len(ask(ledger, others[-1]).reason) < 1000


@pytest.mark.parametrize(
    ("outcome", "codes"),
    [
        ({"detail": "did not recover within 300 s", "lost": [CART]}, [0, 3]),
        ({"detail": "the steady state is broken: it answers 500"}, [3, 3]),
    ],
)
def test_who_recovered_goes_on_unless_the_harm_may_be_anybodys(
    ledger: SqlLedger, outcome: dict[str, Any], codes: list[int]
) -> None:
    inject(ledger, NODE, WEB, CART)
    end(ledger, NODE, "bad", **outcome)
    assert [ask(ledger, name).exit_code for name in ("shop/web", "shop/cart")] == codes


def test_a_rollout_that_did_harm_waits_for_its_analysis(ledger: SqlLedger) -> None:
    web = Target("kubernetes", "deployment", "uid-web", "web", "shop", WEB, None, {})
    record(ledger, Phase.JUDGED, web, outcome="bad", kind="rollout", group=WEB, scope="shop", detail="it broke")
    readiness = ask(ledger, "shop/web")
    (wait,) = readiness.waits
    assert (readiness.exit_code, wait.state, wait.run, wait.kind) == (3, "failed", "r1", "rollout")
    for fact in ("run r1", "rollout on deployment shop/web", "2026-11-23 12:00:00 UTC", "simian analyse", "it broke"):
        assert fact in str(readiness)


def test_only_the_newest_events_are_searched_for_a_name(ledger: SqlLedger, monkeypatch: pytest.MonkeyPatch) -> None:
    inject(ledger, NODE, WEB)
    end(ledger, NODE, "clean")
    assert {ask(ledger, name).known for name in ("shop/web", "deploy/web", "shop", "ns/shop")} == {True}
    monkeypatch.setattr(readiness, "SEARCHED", 2)
    assert ask(ledger, "shop/web").known is False


def test_a_ledger_that_breaks_is_no_reason_to_release(ledger: SqlLedger, place: Place) -> None:
    inject(ledger, NODE, WEB)
    place.raw("DROP TABLE open_faults")
    answer = ask(ledger, "shop/web")
    assert (answer.exit_code, answer.known, "open_faults" in answer.reason) == (4, None, True)
