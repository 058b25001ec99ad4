"""In a restricted fleet, the console starts nothing without a ticket, and stops faults for anyone."""

from datetime import timedelta
from http import HTTPStatus

import pytest

from simian_army.actions.allowlist import ALLOWED
from simian_army.app.context import open_context, read_config
from simian_army.console import now
from simian_army.console.model import Action, Answer
from simian_army.console.tickets import LIFETIME, issue_ticket
from simian_army.core.events.event import BY_INJECT, Phase
from simian_army.core.model.entities import Fault
from tests.console.visitor import visiting
from tests.stories.failures import find_targets, record_failure
from tests.stories.operators.fleet import policy, restrict
from tests.stories.shop import EVICT_PODS, KEY
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow

WEB = "shop/Deployment/web"
STARTS = {
    "/monkeys/run": {"monkey": "pods"},
    "/inject": {"target": WEB, "fault": "pod-delete"},
    "/inject/preview": {"target": WEB, "fault": "pod-delete"},
    "/test": {"id": WEB},
    "/analyse": {"run": "a", "why1": "a"},
    "/resume": {"reason": "over"},
    "/game-day/start": {"file": "day.yaml"},
    "/game-day/order": {"order": "go-on", "day": "day-a"},
}


@pytest.fixture
def visitor(shop):
    restrict(shop, EVICT_PODS, more="console: {start: true, faults: [pod-delete, pod-failure, dns-fault, zone-outage]}")
    with policy(shop), visiting(shop) as visitor:
        yield visitor


def ticket(shop, age=timedelta(0), key=KEY):
    return issue_ticket(key.encode(), "bob@example.com", shop.clock.now() - age)


def actors(shop, phase):
    with open_context(read_config(shop.config)) as context:
        return [event.actor for event in context.ledger.query(phase=phase)]


def test_nothing_starts_without_a_valid_ticket(shop, visitor):
    altered = ticket(shop).replace("bob", "eve")
    for invalid in ("", altered, ticket(shop, LIFETIME), ticket(shop, key="another fleet's key"), "é:é:é"):
        for path, fields in STARTS.items():
            assert visitor.post(path, ticket=invalid, **fields).status == HTTPStatus.FORBIDDEN, path
    assert shop.writes() == []


def test_ticket_gives_the_name(shop, visitor):
    assert visitor.post("/monkeys/run", monkey="pods", ticket=ticket(shop)).status == HTTPStatus.OK
    assert actors(shop, Phase.FIRED) == ["bob@example.com (console, verified)"]


def test_preview_does_not_repeat_the_ticket(shop, visitor):
    valid = ticket(shop)
    preview = visitor.post("/inject/preview", target=WEB, fault="pod-delete", ticket=valid)
    assert "Allowed" in preview.text
    assert valid.partition(":")[0] not in preview.html


def test_ticket_is_worthless_without_the_policy(shop, visitor):
    with policy(shop, 404, "not found"):
        assert visitor.post("/monkeys/run", monkey="pods", ticket=ticket(shop)).status == HTTPStatus.FORBIDDEN
        assert visitor.post("/halt", ticket=ticket(shop)).status == HTTPStatus.OK
    assert actors(shop, Phase.HALTED) == ["bob@example.com (console)"]


def test_viewing_and_stopping_need_no_ticket(shop, visitor):
    assert visitor.get("/").status == HTTPStatus.OK
    assert visitor.post("/halt").status == HTTPStatus.OK
    assert visitor.post("/halt", ticket=ticket(shop, LIFETIME)).status == HTTPStatus.OK
    assert set(actors(shop, Phase.HALTED)) == {"Ada (console)"}


def test_parameters_for_administrators_are_refused_also_in_a_retest(shop, visitor):
    with shop.app() as app:
        fault = Fault("pod-failure", find_targets(app, "pod", "web-*")[0], {"image": "a:1"}, hold=timedelta(minutes=1))
        run = record_failure(app, BY_INJECT, fault)
    host = {"fault": "dns-fault", "set-to": "other.example"}
    limit = {"fault": "zone-outage", "set-max_percent": "100"}
    for fields in ({"retest": run}, host, limit):
        refusal = visitor.post("/inject", target=WEB, ticket=ticket(shop), **fields)
        assert (refusal.status, "administrator" in refusal.text) == (HTTPStatus.FORBIDDEN, True)


def test_resilience_test_starts_for_nobody(shop, visitor):
    refusal = visitor.post("/test", id=WEB, ticket=ticket(shop))
    assert refusal.status == HTTPStatus.FORBIDDEN
    assert "simian test" in refusal.text
    assert actors(shop, Phase.FIRED) == []

    address = f"/workload?id={WEB}"
    until("the printed command", lambda: "simian test shop/web" in visitor.get(address).text)
    assert 'formaction="/test' not in visitor.get(address).html


def test_new_action_is_refused_until_its_command_is_listed(shop, monkeypatch):
    monkeypatch.setattr(now, "ACTIONS", [Action("/new", lambda _visit: Answer("Done"), "new")])
    restrict(shop, EVICT_PODS, more="console: {start: true}")
    with policy(shop), visiting(shop) as visitor:
        assert visitor.post("/new", ticket=ticket(shop)).status == HTTPStatus.FORBIDDEN
        monkeypatch.setitem(ALLOWED, "new", ())
        assert visitor.post("/new", ticket=ticket(shop)).status == HTTPStatus.OK
