"""`leashed` and `undertaker` are refused with their successors' names, but never prevent a halt or a revert."""

import pytest

from tests.stories.shop import CORDON_NODES, Shop, run_monkey
from tools.command import Done, run_simian

KEYS = pytest.mark.parametrize(
    ("line", "successor"), [("leashed: true", "dry_run"), ("undertaker: {namespace: records}", "watchdog")]
)


def simian(shop: Shop, *words: str) -> Done:
    return run_simian(*words, cwd=shop.folder, COLUMNS="500")


def add_line(shop: Shop, line: str) -> None:
    shop.config.write_text(f"{line}\n{shop.config.read_text()}")


@KEYS
@pytest.mark.parametrize("command", ["once nodes", "watchdog --until-idle"])
def test_key_is_refused(shop: Shop, line: str, successor: str, command: str) -> None:
    shop.configure(CORDON_NODES)
    add_line(shop, line)
    done = simian(shop, *command.split())
    assert done.returncode == 2
    assert f"rename it to {successor}" in done.stderr
    assert shop.writes() == []


@KEYS
@pytest.mark.parametrize("has_ledger", [True, False])
@pytest.mark.slow
def test_revert_acts_but_exits_with_1(shop: Shop, line: str, successor: str, has_ledger: bool) -> None:
    shop.configure(CORDON_NODES)
    with shop.app() as app:
        run_monkey(app, "nodes")
    assert shop.cordoned()
    add_line(shop, line)
    if not has_ledger:
        shop.lose_ledger()
        (shop.folder / "simian.db").mkdir()

    done = simian(shop, "revert", "--all")
    assert not shop.cordoned()
    assert done.returncode == 1
    assert f"rename it to {successor}" in done.stderr


@KEYS
def test_halt_acts(shop: Shop, line: str, successor: str) -> None:
    shop.configure(CORDON_NODES)
    add_line(shop, line)
    done = simian(shop, "halt", "--reason", "incident")
    assert done.returncode == 0
    assert f"rename it to {successor}" in done.stderr

    shop.configure(CORDON_NODES)
    assert simian(shop, "once", "nodes").returncode == 3


@pytest.mark.parametrize(
    ("command", "successor"),
    [("once nodes --leashed", "`--dry-run`"), ("rbac --undertaker x", "`--watchdog`"), ("undertaker", "watchdog?")],
)
def test_command_line_is_refused(shop: Shop, command: str, successor: str) -> None:
    shop.configure(CORDON_NODES)
    done = simian(shop, *command.split())
    assert done.returncode == 2
    assert successor in done.stderr
    assert shop.writes() == []
