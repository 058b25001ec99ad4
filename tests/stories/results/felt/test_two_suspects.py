"""If two faults could have caused a failure, neither passes or takes the blame alone."""

import pytest

from simian_army.actions.analyse import blocking_faults
from simian_army.core.util.values import replace
from simian_army.results.base.run_record import broken_steady_state
from tests.stories.pooled_caller import verdict_of
from tests.stories.results.felt.api_and_db import API, CONFIG, cells, configure, inject, watched
from tests.stories.shop import agent_if, monkey
from tools.command import run_simian

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("is_measured", ["true", "false"])
def test_failure_with_two_suspects_ends_both_runs(shop, api, is_measured):
    configure(shop, "dns-fault", "pay", hold="1h", traffic=is_measured)
    api.respond = lambda: 500 if shop.evictions() else 200
    with shop.app() as app:
        runs = inject(app), inject(app, "evict")
        assert [verdict_of(app, run).kind for run in runs] == ["inconclusive"] * 2
        assert {attempt.blocked for attempt in blocking_faults(app.context)} == {(API,)}


@pytest.mark.parametrize("owner", ["monkey", "game day"])
def test_probe_shares_its_failure_with_a_run_on_a_caller(shop, api, owner):
    probes = f"[{{http: '{api.url}'}}]"
    own = {"steady_state": probes} if owner == "monkey" else {}
    cut = monkey("cut", "network-partition", select="{names: [db-0]}", hold="1h", **own)
    settings = monkey("settings", CONFIG, select="{names: [settings]}", hold="1h")
    shop.configure(cut, settings, safety="min_age: 0s")
    with shop.app() as app:
        entry = app.monkeys_by_name["cut"]
        app.monkeys_by_name["cut"] = replace(entry, measures=replace(entry.measures, game_day_probe=not own))
        first = inject(app, "cut")
        watched(app)
        second = inject(app, "settings")
        api.respond = lambda: 500
        if not own:
            app.fault_holder.end(first, broken_steady_state("the game day's probe failed"))
        assert verdict_of(app, first).kind == "inconclusive"
        assert first in verdict_of(app, second).reason


def test_pass_is_withdrawn_if_a_shared_failure_follows_within_seconds(shop, api):
    configure(shop, "dns-fault", "pay", hold="1h", traffic="true")
    shop.config.write_text(shop.config.read_text().replace("callers: true", "callers: false"))
    with shop.app() as app:
        dns = inject(app)
        eviction = inject(app, "evict")
        assert verdict_of(app, eviction).kind == "passed"
        api.respond = lambda: 500
        assert [verdict_of(app, run).kind for run in (dns, eviction)] == ["inconclusive"] * 2
        assert cells(app, "pod-evict") == {}


@pytest.mark.parametrize("agent", [False, True])
def test_overlapping_steps_fail_their_game_day(shop, api, agent):
    configure(shop, "dns-fault", "pay", hold="1h", traffic="true")
    api.respond = lambda: 500 if shop.evictions() else 200
    (shop.folder / "day.yaml").write_text("name: day\nsteps: [{monkey: held, overlap: true}, {monkey: evict}]")
    with agent_if(shop, agent):
        day = run_simian("gameday", "day.yaml", "--verbose", cwd=shop.folder)
    assert day.returncode == 1, day.stdout
    assert f"Callers measured: {API}" in day.stdout + day.stderr
