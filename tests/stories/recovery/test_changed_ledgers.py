"""When the configured ledger changes, commands report what the old one still contains, and can copy it."""

import re
from datetime import timedelta

import pytest

from simian_army.actions.open_days import open_days
from simian_army.app.context import open_context, read_config
from simian_army.cli.audit_copy import copy
from simian_army.cli.check import check
from simian_army.cli.halt import halt
from simian_army.cli.once import once
from simian_army.cli.run import run
from simian_army.cli.status import status
from simian_army.config.gameday import load_gameday
from simian_army.core.events.event import Phase
from simian_army.core.util.errors import ConfigError, NotLeader, UsageError
from simian_army.core.util.values import replace
from simian_army.features.gameday.build import known_names
from simian_army.features.gameday.log import GameDayLog
from tests.stories.shop import CORDON_NODES, DONE, EVICT_PODS, Shop, events, phases, revert_all, run_monkey
from tools.cluster.postgres import Postgres

OLD = "sqlite:///simian.db"


def change_ledger(shop: Shop, url: str = "sqlite:///new.db") -> None:
    shop.configure(EVICT_PODS, CORDON_NODES, more=f"ledger: '{url}'")


def crash_with_a_cordoned_node(shop: Shop) -> str:
    """Cordon node-a, and end without reverting it, as a killed agent does; returns the run."""
    with shop.app() as app:
        return run_monkey(app, "nodes").run.id


def test_a_fault_that_was_held_at_a_crash_moves_with_the_ledger(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    run_id = crash_with_a_cordoned_node(shop)
    change_ledger(shop)
    check(config=shop.config)
    status(config=shop.config)
    printed = " ".join(capsys.readouterr().out.split())
    assert printed.count("has 1 active fault that the current ledger lacks") == 2
    with pytest.raises(ConfigError, match="audit copy --from"):
        once("pods", config=shop.config)
    assert copy(source=OLD, config=shop.config) == 0
    assert "1 active fault and 0 blocked groups" in capsys.readouterr().out
    with shop.app() as app:
        assert app.recovery.recover() == 1
        revert_all(app)
        assert phases(app, run_id).count("reverted") == 1
    assert shop.cordoned() == []
    assert copy(source=OLD, config=shop.config) == 0  # as a Job does that starts again
    assert "nothing to do" in capsys.readouterr().out


@pytest.mark.real
def test_the_ledger_moves_to_a_server_and_there_to_another_schema(shop: Shop, postgres: Postgres) -> None:
    run_id = crash_with_a_cordoned_node(shop)
    url = postgres.database()
    source = OLD
    postgres.run("CREATE SCHEMA other", database=url.rpartition("/")[2])
    for new in (url, f"{url}?options=-csearch_path%3Dother"):
        change_ledger(shop, new)
        assert copy(source=source, config=shop.config) == 0
        source = new
    with shop.app() as app:
        assert app.recovery.recover() == 1
        revert_all(app)
        assert phases(app, run_id).count("reverted") == 1
        assert app.context.ledger.verify() == []


@pytest.mark.slow
def test_the_ledger_of_another_fleet_in_the_same_folder_stays_there(shop: Shop) -> None:
    fleet = shop.config.read_text()
    other, backup = (shop.config.with_name(name) for name in ("other.yaml", "backup.yaml"))
    halt(config=shop.config, reason="a release")
    change_ledger(shop)
    backup.write_text(fleet)
    with pytest.raises(ConfigError, match="a release"):
        once("pods", config=shop.config)
    other.write_text(re.sub("fleet: .*", "fleet: other", fleet))
    assert once("pods", config=shop.config) == DONE


@pytest.mark.slow
def test_a_halt_is_not_forgotten_unless_the_old_ledger_is_moved_away(shop: Shop) -> None:
    halt(config=shop.config, reason="a release")
    change_ledger(shop)
    with pytest.raises(ConfigError, match="a release"):
        once("pods", config=shop.config)
    with pytest.raises(ConfigError, match="a release"):
        run(config=shop.config)
    shop.lose_ledger()
    assert once("pods", config=shop.config) == DONE


@pytest.mark.slow
def test_a_fault_that_its_mark_told_of_is_no_longer_missed(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    crash_with_a_cordoned_node(shop)
    change_ledger(shop)
    with shop.app() as app:
        app.recovery.recover()
        revert_all(app)
    status(config=shop.config)
    assert "that the current ledger lacks" not in capsys.readouterr().out


@pytest.mark.slow
def test_the_ledger_of_another_fleet_in_the_same_folder_is_not_missed(shop: Shop) -> None:
    halt(config=shop.config, reason="a release")
    with shop.app() as app:
        app.context.ledger.append(app.context.event_factory.create(Phase.CONFIGURED, file="/etc/other.yaml"))
    change_ledger(shop)
    assert once("pods", config=shop.config) == DONE


@pytest.mark.slow
def test_reverts_that_waited_for_the_old_ledger_are_copied_too(shop: Shop) -> None:
    crash_with_a_cordoned_node(shop)
    with shop.app() as app:
        (intent,) = events(app, Phase.INTENDED)
        app.context.spool.add(replace(intent, phase=Phase.REVERTED, at=intent.at + timedelta(seconds=1), key=""))
    change_ledger(shop)
    for _ in range(2):
        assert copy(source=OLD, config=shop.config) == 0
    with shop.app() as app:
        assert len(events(app, Phase.REVERTED)) == 1
        assert app.context.ledger.open_faults() == []


@pytest.mark.slow
def test_interrupted_game_day_is_still_interrupted_after_a_copy(shop: Shop) -> None:
    file = shop.folder / "day.yaml"
    file.write_text("name: a day\nsteps: [{monkey: pods}]\n")
    with open_context(read_config(shop.config)) as context, context.day_locks.keep("day") as lock:
        plan = load_gameday(file, known_names(context.loaded))
        GameDayLog(context.ledger, context.event_factory).start(plan, lock=lock)
    change_ledger(shop)
    assert copy(source=OLD, config=shop.config) == 0
    with open_context(read_config(shop.config)) as context:
        (found,) = open_days(context.ledger, context.clock.now(), context.day_locks)
    assert found.is_running is False


@pytest.mark.slow
def test_nothing_is_copied_while_an_agent_runs_with_the_old_ledger(shop: Shop) -> None:
    with shop.app() as app:
        run_monkey(app, "pods")
        change_ledger(shop)
        with pytest.raises(NotLeader, match="Stop that process first"):
            copy(source=OLD, config=shop.config)
        with pytest.raises(ConfigError, match="a running agent"):
            once("pods", config=shop.config)


@pytest.mark.slow
def test_nothing_is_copied_while_an_agent_runs_with_the_new_ledger(shop: Shop) -> None:
    with shop.app() as app:
        run_monkey(app, "pods")
    change_ledger(shop)
    with shop.app() as app:
        with pytest.raises(NotLeader, match=r"new\.db\.lock"):
            copy(source=OLD, config=shop.config)
        assert events(app) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "problem"),
    [
        ("simian.db", "not a valid ledger URL: use sqlite:///simian.db"),
        ("sqlite:///new.db", "are the same: set `ledger` in .*simian.yaml"),
        ("sqlite:///missing.db", "/missing.db does not exist"),
        ("sqlite:///simian.yaml", "not an SQLite database"),
        ("sqlite:///empty.db", "is not a ledger"),
        ("sqlite:///unused.db", "has no events to copy"),
        ("postgresql://me:sesame@127.0.0.1:1/simian", "no server is listening at"),
        ("postgresql://me:${env:MISSING}@127.0.0.1:1/simian", "MISSING"),
    ],
)
def test_a_wrong_source_is_refused_and_changes_nothing(shop: Shop, source: str, problem: str) -> None:
    with shop.app() as app:
        run_monkey(app, "pods")
    change_ledger(shop, "sqlite:///unused.db")
    check(config=shop.config)
    change_ledger(shop)
    (shop.folder / "empty.db").touch()
    files = {file: file.read_bytes() for file in shop.folder.iterdir() if file.is_file()}
    with pytest.raises((UsageError, ConfigError), match=problem) as caught:
        copy(source=source, config=shop.config)
    assert "sesame" not in str(caught.value)
    assert {file: file.read_bytes() for file in files} == files
