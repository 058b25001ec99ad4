"""How a known weakness affects the monkey's priorities, notifications, exemptions and reports."""

import json
import shlex

import pytest

from simian_army.actions.lead_fleet import wait_until_settled
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.findings import ChangeData
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.util.values import replace
from simian_army.results.runs.run_results import result_of
from tests.stories.resilience_results import DROPS, WEAKNESS, replace_measurement
from tests.stories.shop import Shop
from tools.command import run_simian

WEAK = ResilienceTest("shutdown", evidence="refuses connections", weaknesses=(WEAKNESS,), is_complete=True)
SOUND = ResilienceTest("shutdown", evidence="served", ruled_out=(DROPS,), is_complete=True)
UNKNOWN = ResilienceTest("shutdown", evidence="the baseline fails")
MONKEY = "{name: tests, use: resilience, on: kubernetes, schedule: {every: 1h}, with: {only: [shutdown]}}"


@pytest.fixture
def measures(shop: Shop, monkeypatch):
    """Opt shop/web in, and replace the measurement, which takes real time, with the last item of the returned list."""
    results = [WEAK]
    replace_measurement(monkeypatch, lambda _progress: results[-1])
    shop.opt_in_to_tests("web")
    shop.configure(MONKEY)
    return results


def run_monkey(shop):
    with shop.app() as app:
        run = app.engine.fire(app.monkeys_by_name["tests"], app.context.clock.now()).run.id
        app.fault_holder.start()  # only now, or an instant test could end and make room for another one
        wait_until_settled(app, run)
        app.fault_holder.stop(10)
        return list(app.context.ledger.query(run=run))


def changes(events):
    return [(data.new, data.gone) for data in (ChangeData.of(each) for each in events if each.phase is Phase.CHANGED)]


def states(shop, command, rule=DROPS):
    document = json.loads(run_simian(command, "shop/web", "--json", "-c", str(shop.config), cwd=shop.folder).stdout)
    found = document["findings" if command == "conform" else "weaknesses"]
    return [(each["rule"], each["state"]) for each in found if each["rule"] in (rule, "exemption")]


@pytest.mark.slow
def test_owners_are_notified_only_of_changes(shop, measures):
    notified = []
    for measured in (WEAK, WEAK, UNKNOWN, SOUND, SOUND):
        measures.append(measured)
        notified.append(changes(run_monkey(shop)))
    assert notified == [[(1, 0)], [], [], [(0, 1)], []]


@pytest.mark.slow
@pytest.mark.parametrize("command", ["why", "conform"])
def test_a_weakness_is_shown_until_a_test_passes(shop, measures, command):
    assert result_of(run_monkey(shop)).kind == "failed"
    shop.configure()  # `simian test` needs no monkey
    assert states(shop, command) == [(DROPS, "fix")]
    shop.configure(MONKEY)
    measures.append(SOUND)
    assert result_of(run_monkey(shop)).kind == "passed"
    assert states(shop, command) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("until", "word", "state"), [("2999-01-01", "passed", "exempt"), ("2001-01-01", "failed", "fix")]
)
@pytest.mark.usefixtures("measures")
def test_an_exemption_counts_until_it_expires(shop, until, word, state):
    shop.annotate("Deployment", "web", f"simian-army/exempt.{DROPS}", f"clients retry, until {until}")
    assert result_of(run_monkey(shop)).kind == word
    assert states(shop, "conform") == [(DROPS, state)]


@pytest.mark.slow
@pytest.mark.parametrize(("found", "state"), [("prestop-hook-fails", "exempt"), ("cuts-keep-alive-connections", "fix")])
def test_an_exemption_covers_the_weaknesses_split_from_it(shop, measures, found, state):
    measures.append(replace(WEAK, weaknesses=(replace(WEAKNESS, id=found),)))
    shop.annotate("Deployment", "web", f"simian-army/exempt.{DROPS}", "clients retry, until 2999-01-01")
    assert result_of(run_monkey(shop)).kind == ("passed" if state == "exempt" else "failed")
    assert states(shop, "conform", found) == [(found, state)]


def test_weakness_from_a_later_version_is_shown(shop, measures):
    measures.append(replace(WEAK, weaknesses=(replace(WEAKNESS, id="not-invented-yet"), WEAKNESS)))
    run_monkey(shop)
    assert states(shop, "why", "not-invented-yet") + states(shop, "why") == [
        ("not-invented-yet", "fix"),
        (DROPS, "fix"),
    ]


@pytest.mark.slow
@pytest.mark.usefixtures("measures")
def test_printed_command_exempts_the_weakness(shop):
    words = ("test", "shop/web", "--only", "shutdown", "--json", "-c", str(shop.config))
    command = shlex.split(json.loads(run_simian(*words, cwd=shop.folder).stdout)["weaknesses"][0]["exempt_command"])
    assert command[-7:-1] == ["-n", "shop", "annotate", "--overwrite", "deployment", "web"]
    shop.annotate("Deployment", "web", *command[-1].split("="))
    assert run_simian(*words, cwd=shop.folder).returncode == 0


@pytest.mark.slow
@pytest.mark.usefixtures("measures")
def test_new_revisions_and_oldest_results_come_first(shop):
    shop.create(
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "search", "namespace": "shop"},
            "spec": {"selector": {"app": "search"}, "ports": [{"port": 80}]},
        }
    )
    shop.opt_in_to_tests("search")
    shop.configure(MONKEY, more="resilience: {concurrent: 1}")

    def tested():
        (name,) = [IntentData.of(event).name for event in run_monkey(shop) if event.phase is Phase.INTENDED]
        return name

    first = tested()
    second = tested()
    third = tested()
    assert ({first, second}, third) == ({"web", "search"}, first)
    shop.change("Deployment", first, {"spec": {"template": {"metadata": {"annotations": {"release": "2"}}}}})
    assert shop.server.settle(30)
    assert tested() == first
