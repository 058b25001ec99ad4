"""A dry run changes nothing and uses the given configuration, even while a live agent uses another."""

import pytest

from simian_army.cli.once import once
from simian_army.core.events.event import Phase
from simian_army.features.gameday.cli.gameday import gameday
from tests.stories.rehearsal import rehearsal
from tests.stories.shop import CORDON_NODES, EVICT_PODS, Shop, events, monkey, running_agent

DAY = "name: a day\nsteps: [{monkey: pods, target: shop/web}, {fault: node-cordon, target: node node-c, hold: 1h}]\n"


@pytest.mark.parametrize(
    ("old", "new", "option"),
    [
        ("dry_run: false", "dry_run: true", False),
        ("use: chaos", "dry_run: true, use: chaos", False),
        ("seed: fixed", "seed: other", True),
    ],
    ids=["of the fleet", "of one monkey", "by --dry-run"],
)
def test_a_dry_run_beside_a_live_agent_changes_nothing(
    shop: Shop, capsys: pytest.CaptureFixture[str], old: str, new: str, option: bool
) -> None:
    with shop.app() as app, running_agent(app):
        assert once("pods", config=rehearsal(shop, old, new), dry_run=option) == 0
        assert "would be injected" in capsys.readouterr().out
        assert app.context.lease.seconds_left() > 0
        assert events(app, Phase.REQUESTED) == []
        assert {event.dry_run for event in events(app) if event.run} == {True}
    assert shop.writes() == []


@pytest.mark.slow
def test_a_dry_run_goes_by_the_file_that_was_typed(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.configure(EVICT_PODS)
    with shop.app() as app, running_agent(app):
        shop.configure(EVICT_PODS, dry_run=True, safety="min_age: 1d")
        assert once("pods", config=shop.config) == 3
        assert "not eligible, min-age" in capsys.readouterr().out


@pytest.mark.slow
def test_a_game_day_beside_a_live_agent_can_be_rehearsed(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.configure(EVICT_PODS, CORDON_NODES)
    (shop.folder / "day.yaml").write_text(DAY)
    with shop.app() as app, running_agent(app):
        for config, option in ((shop.config, True), (rehearsal(shop, "dry_run: false", "dry_run: true"), False)):
            assert gameday(shop.folder / "day.yaml", config=config, dry_run=option) == 0
            assert capsys.readouterr().err.count("would be injected  ") == 2
        assert events(app, Phase.REQUESTED) == []
    assert shop.writes() == []


@pytest.mark.slow
def test_a_live_agent_does_not_go_by_what_a_dry_run_saw(shop: Shop) -> None:
    """Neither limits nor opt-ins, findings or metrics: it may have used another file."""
    shop.configure(EVICT_PODS, monkey("rules", "").replace("chaos", "conformity").replace("{fault: }", "{}"))
    with shop.app() as app, running_agent(app):
        for name in ("pods", "rules"):
            once(name, config=shop.config, dry_run=True)
        assert app.context.ledger.attempts(shop.clock.now()) == []
        assert app.engine.context.due_after.opted.all() == {}
        assert events(app, Phase.CHANGED) == []
        once("rules", config=shop.config)
        assert events(app, Phase.CHANGED), "the first real run finds everything new"
