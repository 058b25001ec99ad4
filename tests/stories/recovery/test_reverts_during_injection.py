"""A revert waits neither for a fault's effect to be observed, nor for the other faults in its run."""

from collections.abc import Callable, Iterator

import pytest

from simian_army.actions.halt import halt_fleet
from simian_army.actions.revert import revert_faults
from simian_army.app.build import App
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Evidence
from simian_army.engine import observe
from simian_army.features.gameday import executors
from tests.stories.game_day_objects import EVICT, HOLD, SCALE_DOWN, Team, wait_until_held, web_replicas
from tests.stories.rollouts import HealthPage
from tests.stories.shop import OPT_OUT, Shop, events, monkey
from tests.stories.team import leading_day
from tools.cluster.waiting import until


@pytest.fixture
def app(team: Team, monkeypatch: pytest.MonkeyPatch, page: HealthPage) -> Iterator[App]:
    """An agent that looks for the effect of each fault for an hour."""
    team.release(monkey("pods", "pod-evict, mode: all"), SCALE_DOWN, keys=f"probes: {{front: {{http: '{page.url}'}}}}")
    monkeypatch.setattr(observe, "EFFECT_TIMEOUT", 3600.0)
    monkeypatch.setattr(executors, "LONGEST_WAIT", 3600.0)
    not_yet = Evidence(holds=False, detail="not yet", under_way=True)
    with team.agent() as app:
        for fault in ("scale-down", "pod-evict"):
            monkeypatch.setattr(type(app.kinds[fault]), "observe", lambda *_: not_yet)
        yield app
        assert events(app, Phase.NO_EFFECT) == [], "nobody has waited long enough to say that"


def wait_for_revert(shop: Shop) -> None:
    until("the revert", lambda: web_replicas(shop) == 4, 30, 0.02)


ENDINGS: dict[str, Callable[[Team, App], object]] = {
    "delete": lambda team, _: team.delete(),
    "stop": lambda team, _: team.order("stop"),
    "skip": lambda team, _: team.order("skip"),
    "halt": lambda _, app: halt_fleet(app.context.loaded, "an incident"),
    "revert": lambda _, app: revert_faults(app.context, "", "enough", by_agent=True),
    "opt-out": lambda team, _: team.shop.label("Deployment", "web", OPT_OUT, "true"),
}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ending", "state"),
    [
        ("delete", ""),
        ("stop", "interrupted"),
        ("skip", "skipped"),
        ("halt", "halted"),
        ("revert", "cut short"),
        ("opt-out", "cut short"),
    ],
)
def test_the_step_of_an_object_ends_at_once(team: Team, app: App, ending: str, state: str) -> None:
    team.apply(HOLD)
    until("the injection", lambda: events(app, Phase.INJECTED), 60, 0.02)
    ENDINGS[ending](team, app)
    wait_for_revert(team.shop)
    if state:
        until(f"the step to be {state}", lambda: [s for s in team.status().get("steps", ()) if s["state"] == state], 30)


def test_a_broken_steady_state_reverts_at_once(team: Team, app: App, page: HealthPage) -> None:
    team.apply(HOLD, probes=["front"])
    wait_until_held(team.shop)
    page.status = 500
    assert (team.wait()["result"], web_replicas(team.shop)) == ("failed", 4)


@pytest.mark.slow
def test_the_day_of_a_file_is_stopped_at_once_while_the_agent_looks(shop: Shop, app: App) -> None:
    with leading_day(shop, "{monkey: scale, target: shop/web}") as people:
        wait_until_held(shop)
        people.give("stop")
        wait_for_revert(shop)
        assert people.result()[:2] == (130, "interrupted")


@pytest.mark.slow
def test_a_step_that_is_stopped_injects_no_more_faults(team: Team, app: App) -> None:
    team.apply({"monkey": EVICT["monkey"]})
    until("the first eviction", team.shop.evictions, 60, 0.02)
    team.order("stop")
    assert (team.wait()["result"], team.shop.evictions()) == ("inconclusive", 1)
