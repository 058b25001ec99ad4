"""A running agent reloads a changed configuration, rejects an invalid one, and reports which one is active."""

from datetime import UTC
from functools import partial
from pathlib import Path
from typing import Any, cast

import pytest

from simian_army.agent.config_in_force import find_leader, publish_config, publish_refusal
from simian_army.app.context import open_context, read_config
from simian_army.config.changes import ConfigWatcher
from simian_army.config.compared_settings import compared_settings
from simian_army.config.load import LoadedConfig
from simian_army.core.events.event import AuditEvent
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.values import replace
from simian_army.engine.outbox import Outbox

CONFIG = """\
fleet: trial
ledger: sqlite:///simian.db
key: ${file:key}
observe: {token: "${file:token}"}
platforms: {kubernetes: {embedded: true}}
monkeys:
  - {name: pods, use: chaos, on: kubernetes, schedule: {every: 2h}, with: {fault: pod-evict}}
"""


@pytest.fixture
def config(tmp_path: Path) -> Path:
    (tmp_path / "key").write_text("only-for-this-trial-0123456789")
    (tmp_path / "token").write_text("a-token-of-metrics")
    (tmp_path / "simian.yaml").write_text(CONFIG)
    return tmp_path / "simian.yaml"


class AwayLedger:
    """A ledger that does not answer."""

    def append(self, *_: AuditEvent) -> None:
        raise LedgerError("no answer")


def changes_after(config: Path, file: str, text: str) -> list[LoadedConfig]:
    """Return what an agent takes over when one of the files gets another text."""
    changes: list[LoadedConfig] = []
    with open_context(read_config(config)) as context:
        take = partial(publish_config, context.fleet_access, compared_settings(context.loaded))
        take()
        watcher = ConfigWatcher(
            context.loaded, read_config, partial(publish_refusal, context.fleet_access), changes.append, take
        )
        watcher.run_once()
        (config.parent / file).write_text(text)
        watcher.run_once()
        watcher.run_once()  # each change is reported once
    return changes


@pytest.mark.parametrize(
    ("text", "new", "state"),
    [
        (f"# a comment\n{CONFIG}", 0, "the agent has been using this file since"),
        (CONFIG.replace("2h", "3h"), 1, "simian.yaml since"),
        (CONFIG.replace("simian.db", "new.db"), 1, "None"),  # the new ledger does not know yet that it was taken
        (CONFIG.replace("${file:key}", "a-new-key-for-this-trial-0123456"), 0, "the fleet key has changed"),
        (CONFIG.replace("every", "evry"), 0, "schedule.evry: unknown key; did you mean every?"),
    ],
)
def test_each_change_is_taken_or_refused(config: Path, text: str, new: int, state: str) -> None:
    before = read_config(config)
    changes = changes_after(config, "simian.yaml", text)
    assert len(changes) == new
    with open_context(changes[0] if changes else before) as context:
        context.lease.acquire()
        agent = find_leader(context.fleet_access)
        assert agent
        assert state in (agent.config.text(UTC) if agent.config else "None")


def test_a_mistake_that_was_taken_back_is_forgotten(config: Path) -> None:
    with open_context(read_config(config)) as context:
        context.lease.acquire()
        take = partial(publish_config, context.fleet_access, compared_settings(context.loaded))
        take()
        watcher = ConfigWatcher(
            context.loaded, read_config, partial(publish_refusal, context.fleet_access), pytest.fail, take
        )
        for text, refused in ((CONFIG.replace("every", "evry"), True), (CONFIG, False)):
            config.write_text(text)
            watcher.run_once()
            agent = find_leader(context.fleet_access)
            assert agent
            assert agent.config
            assert bool(agent.config.refused) is refused


def test_an_agent_says_by_which_configuration_it_works_once_the_ledger_answers(config: Path) -> None:
    """Otherwise it would get no run from a command until somebody starts it again."""
    with open_context(read_config(config)) as context:
        context.lease.acquire()
        publish_config(replace(context.fleet_access, ledger=cast(Any, AwayLedger())), compared_settings(context.loaded))
        assert (agent := find_leader(context.fleet_access))
        assert agent.config is None
        Outbox(context.ledger, context.spool).retry()
        assert (agent := find_leader(context.fleet_access))
        assert agent.config


@pytest.mark.parametrize(
    ("secret", "text", "new"),
    [
        ("token", "another-token-of-metrics", ["another-token-of-metrics"]),
        ("token", "short", []),  # it is refused, as at the start
        ("key", "another-key-for-this-trial-0123456789", []),  # marks and ledger are signed with the old one
    ],
)
def test_a_new_token_is_used_but_no_new_key(config: Path, secret: str, text: str, new: list[str]) -> None:
    changes = changes_after(config, secret, text)
    assert [changed.settings.observe.token.get_secret_value() for changed in changes] == new
