"""A GameDay object uses only allowed monkeys and probes, affects and names only its namespace, and obeys limits."""

import threading
from datetime import timedelta
from typing import Any
from urllib.parse import unquote

import pytest

from simian_army.app.build import App
from simian_army.app.context import read_config
from simian_army.app.guard_tables import GUARD_TEXTS
from simian_army.core.events.approvals import APPROVE
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Selector
from simian_army.core.util.errors import ConfigError
from simian_army.core.util.values import replace
from simian_army.engine.early_end import objection_to
from simian_army.faults.kubernetes.scale_down import ScaleDown
from tests.stories.game_day_objects import (
    DENIED,
    EVICT,
    HOLD,
    SCALE_DOWN,
    Team,
    conditions,
    wait_until_held,
    web_replicas,
)
from tests.stories.rollouts import HealthPage
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    NOON,
    OPT_IN,
    Shop,
    denials,
    events,
    monkey,
    pending_run,
    revert_all,
    workload,
)
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow

ASK = {**DENIED, "pause": "ask"}


@pytest.fixture
def bank(shop: Shop, team: Team) -> Team:
    """Another team, whose workload ``vault`` has opted in."""
    vault = workload("Deployment", "vault", {OPT_IN: "enabled"}, replicas=3)
    vault["metadata"]["namespace"] = "bank"
    shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bank"}}, vault)
    return Team(team.shop, "bank")


def reach_into_bank(monkeypatch: pytest.MonkeyPatch) -> None:
    """Have scale-down harm the pods of the other team too, as the fault of a plug-in might."""
    monkeypatch.setattr(ScaleDown, "blast_radius", lambda *_: Selector("pod", ("shop", "bank"), "app in (web,vault)"))


def injected(app: App) -> list[str]:
    return [event.data["scope"] for event in events(app, Phase.INTENDED)]


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"steps": [{"monkey": "nodes"}]}, "spec.steps[0].monkey: monkey 'nodes' is not available in namespace shop"),
        ({"steps": [{"monkey": "pod"}]}, "did you mean pods?"),
        ({"steps": [{**EVICT, "fault": "node-drain"}]}, "spec.steps[0].fault: unknown key"),
        (
            {"steps": [{**EVICT, "hold": "6m"}]},
            "hold: must not exceed 5 min, the fault duration (`hold`) of monkey pods",
        ),
        ({"steps": [{**EVICT, "pause": "soon"}]}, "spec.steps[0].pause: "),
        ({"steps": [EVICT], "probes": ["http://127.0.0.1:1"]}, "is not available in namespace shop, available: front"),
        ({"steps": [{**EVICT, "probes": ["safe"]}]}, "spec.steps[0].probes[0]: probe 'safe' is not available"),
        ({"steps": [EVICT] * 21}, "spec.steps: must have at most 20 entries"),
        ({"steps": []}, "there are no steps"),
        ({"steps": [EVICT], "from": 2}, "spec.from: there is no step 2"),
        ({"steps": [EVICT], "schedule": {"every": "1s"}}, "spec.schedule.every: must be at least 10 min"),
        ({"steps": [EVICT], "schedule": {}}, "`every`, `cron` or `mtbf`"),
        ({"steps": [EVICT], "schedule": {"every": "1h", "cron": "0 9 * * *"}}, "`every`, `cron` or `mtbf`"),
        ({"steps": [EVICT], "schedule": {"manual": True}}, "`every`, `cron` or `mtbf`"),
        ({"steps": [EVICT], "schedule": {"cron": "0 0 30 2 *"}}, "the schedule would never run"),
    ],
)
def test_an_invalid_object_is_finished_at_once_with_the_reason(team: Team, spec: dict[str, Any], message: str) -> None:
    probes = "probes: {front: {workload: shop/web}, safe: {workload: bank/vault, namespaces: [bank]}}"
    team.release(EVICT_PODS, SCALE_DOWN, CORDON_NODES, keys=probes)
    team.apply(*spec["steps"], **{key: value for key, value in spec.items() if key != "steps"})
    with team.agent() as app:
        status = team.wait("Invalid")
        assert events(app, Phase.FIRED, Phase.GAMEDAY) == []
    assert message in status["message"]
    assert [name for name, value in conditions(status).items() if value == "True"] == ["Finished", "Stalled"]


def test_an_object_that_was_refused_does_not_start_when_its_monkey_is_released_later(shop: Shop, team: Team) -> None:
    team.release(monkey("pods", "pod-evict", select="{namespaces: [bank]}"), SCALE_DOWN)
    with team.agent():
        team.apply(EVICT)
        assert team.wait("Invalid")["message"].endswith("available: scale")
    team.release()
    with team.agent():
        team.wait(saying="will not start automatically")
        team.wait_for_rounds()
        assert shop.evictions() == 0
        team.order("start")
        assert team.wait()["result"] == "passed"


@pytest.mark.parametrize(
    ("released", "message"),
    [
        ("monkeys: [nodes]", "nodes injects node-cordon, which affects a whole node"),
        ("monkeys: [hog]", "hog injects cpu-hog, which affects a whole node"),
        ("monkeys: [pod]", "unknown monkey 'pod'; did you mean pods?"),
        (
            "probes: {a: {node_pressure: true}}",
            "this probe requires a target, but game days do not pass a target to their probes",
        ),
        (
            """probes: {a: {prometheus: "http://p", query: 'up{pod="$name"}', min: 1}}""",
            r"any placeholders other than \$namespace",
        ),
    ],
)
def test_what_leaves_a_namespace_cannot_be_released(shop: Shop, released: str, message: str) -> None:
    config = shop.configure(
        EVICT_PODS, CORDON_NODES, monkey("hog", "cpu-hog"), more=f"game_day_objects: {{{released}}}"
    )
    with pytest.raises(ConfigError, match=message):
        read_config(config)


# The namespace


def test_a_monkey_selects_only_in_the_namespace_of_the_object(bank: Team) -> None:
    bank.release(monkey("pods", "pod-evict, mode: all"), SCALE_DOWN)
    with bank.agent() as app:
        bank.apply({"monkey": "pods"})
        status = bank.wait()
        assert set(injected(app)) == {"bank"}
    assert "shop" not in str(status)


def test_a_target_in_another_namespace_is_not_found_and_no_step_runs(team: Team, bank: Team) -> None:
    with team.agent() as app:
        team.apply(EVICT, {"monkey": "pods", "target": "bank/vaul"})
        status = team.wait()
        assert injected(app) == []
    assert status["message"].startswith("spec.steps[1].target: within namespace shop")
    assert ("vault" in str(status), status["result"]) == (False, "not tested")


def test_the_engine_denies_a_target_outside_whatever_was_found(shop: Shop) -> None:
    with shop.app() as app:
        pods = app.engine.fire(replace(app.monkeys_by_name["pods"], only_in="bank"), NOON)
        nodes = app.engine.fire(replace(app.monkeys_by_name["nodes"], only_in="shop"), NOON)
    assert denials(pods)["namespace"] == "the target pod is not in namespace bank"
    assert denials(nodes)["namespace"] == "the target node is not in namespace shop"
    assert shop.writes() == []


def test_a_blast_radius_outside_is_denied_without_its_names(
    team: Team, bank: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    reach_into_bank(monkeypatch)
    with team.agent() as app:
        team.apply(HOLD)
        status = team.wait()
        assert injected(app) == []
    assert "namespace: the fault also affects pods outside namespace shop" in status["message"]
    assert ("bank" in str(status), "vault" in str(status)) == (False, False)


def test_a_held_fault_ends_when_its_blast_radius_grows_outside(
    team: Team, bank: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    with team.agent() as app:
        team.apply(HOLD)
        wait_until_held(team.shop)
        (held,) = until("the fault to be held", app.fault_holder.active.held, 30, 0.02)
        assert not objection_to(app.engine.context, lambda *_: None, held)
        reach_into_bank(monkeypatch)
        assert (
            "namespace: the fault also affects pods outside"
            in objection_to(app.engine.context, lambda *_: None, held).text
        )


def test_an_approved_fault_is_checked_for_its_namespace_again(
    shop: Shop, team: Team, bank: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    team.release(EVICT_PODS, monkey("scale", "scale-down, params: {to: 3}", approval="{}"))
    with team.agent() as app:
        team.apply(HOLD)
        run = until("the fault to wait", lambda: pending_run(shop), 30, 0.02)
        team.wait("Running", saying=f"{APPROVE}-{run}=true")
        reach_into_bank(monkeypatch)
        shop.annotate("Namespace", "shop", APPROVE, run)
        assert team.wait()["result"] == "not tested"
        assert "outside namespace shop" in events(app, Phase.DENIED)[-1].data["reason"]
        assert injected(app) == []


def test_the_status_names_a_guard_but_not_what_it_knows_of_others(team: Team, page: HealthPage) -> None:
    team.release(safety="probes: [{http: 'URL', contains: vault}]".replace("URL", page.url))
    with team.agent() as app:
        team.apply(EVICT)
        status = team.wait()
        assert "vault" in str(events(app, Phase.DENIED))
    assert status["message"].endswith(f"Denied: probes: {GUARD_TEXTS['probes']}.")
    assert ("vault" in str(status), "127.0.0.1" in str(status)) == (False, False)


def test_the_status_does_not_name_a_fault_that_begins_elsewhere(
    team: Team, bank: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    team.release(EVICT_PODS, monkey("scale", "scale-down, params: {to: 2}"), budget="concurrent: 5, max_percent: 100")
    answered = threading.Event()
    monkeypatch.setattr(ScaleDown, "inject", lambda *_: answered.wait(30))
    with team.agent() as app:
        bank.apply({"monkey": "scale", "target": "vault"})
        until("the other fault to begin", lambda: injected(app), 30, 0.02)
        team.apply(EVICT)
        status = team.wait()
        answered.set()
    assert "vault" not in str(status)
    assert "quorum: another fault is starting" in status["message"]


# Probes


def test_a_released_probe_that_breaks_ends_the_day(shop: Shop, team: Team, page: HealthPage) -> None:
    team.release(keys=f"probes: {{front: {{http: '{page.url}'}}}}")
    with team.agent():
        team.apply(HOLD, EVICT, probes=["front"])
        wait_until_held(shop)
        page.status = 500
        status = team.wait()
    assert (status["result"], web_replicas(shop), shop.evictions()) == ("failed", 4, 0)
    assert status["message"].endswith("the steady state was violated. Probe front: broken.")
    assert "127.0.0.1" not in str(status)


def test_a_released_query_gets_the_namespace_of_the_object(team: Team, page: HealthPage) -> None:
    query = """'up{namespace="$namespace"}'"""
    team.release(keys=f"probes: {{up: {{prometheus: '{page.url}', query: {query}, min: 1, lag: 0s}}}}")
    page.status = 500
    with team.agent() as app:
        team.apply({**EVICT, "probes": ["up"]})
        status = team.wait()
        assert injected(app) == []
    assert 'up{namespace="shop"}' in unquote(page.queries[0].decode())
    assert "initial steady-state check did not pass" in status["message"]


# Limits


def test_one_day_runs_in_a_namespace_and_so_many_in_the_fleet(team: Team, bank: Team) -> None:
    team.release(keys="at_once: 1")
    with team.agent():
        team.apply(ASK, DENIED)
        team.wait("Waiting")
        team.apply(DENIED, name="second")
        bank.apply({"monkey": "pods"})
        team.wait("Pending", "second", saying="another game day in this namespace")
        bank.wait("Pending", saying="the fleet runs at most 1 at a time")
        team.order("stop")
        theirs = bank.wait()
        second = team.wait(name="second")
    assert theirs["completionTime"] <= second["startTime"], "who has waited longer for a turn comes first"


def test_a_namespace_has_so_many_starts_in_an_hour(team: Team) -> None:
    team.release(keys="per_hour: 1")
    with team.agent():
        team.apply(DENIED)
        team.wait()
        team.apply(DENIED, DENIED)
        team.wait("Pending", saying="1 game day per hour")
        team.clock.off += timedelta(hours=1)
        assert team.wait()["result"] == "passed"


def test_a_namespace_with_too_many_objects_starts_none_and_keeps_no_other_waiting(team: Team, bank: Team) -> None:
    team.release(keys="per_namespace: 2")
    for number in range(20):
        team.apply(EVICT, name=f"day-{number}")
    with team.agent() as app:
        bank.apply({"monkey": "pods"})
        assert bank.wait()["result"] == "passed"
        for number in range(20):
            team.wait("Invalid", f"day-{number}", saying="more than 2 GameDay objects")
        assert injected(app) == ["bank"]


def test_a_day_that_lasts_too_long_is_stopped(team: Team) -> None:
    team.release(keys="longest: 1m")
    with team.agent():
        team.apply(ASK, EVICT)
        team.wait("Waiting")
        team.clock.passed += 61
        assert "the time limit (game_day_objects.longest) was exceeded" in team.wait()["message"]


def test_a_fault_stays_in_its_namespace_after_a_takeover(
    shop: Shop, bank: Team, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.configure(SCALE_DOWN)
    with shop.app() as app:
        assert app.engine.fire(
            replace(app.monkeys_by_name["scale"], only_in="shop"), NOON, only="shop/Deployment/web"
        ).taken
        app.fault_holder.close()
    with shop.app() as app:
        app.recovery.recover()
        (held,) = app.fault_holder.active.held()
        reach_into_bank(monkeypatch)
        objection = objection_to(app.engine.context, lambda *_: None, held).text
        revert_all(app)
    assert ("outside namespace shop" in objection, "bank" in objection) == (True, False)
