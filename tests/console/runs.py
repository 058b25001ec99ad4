"""Helpers for the tests that start runs from the console."""

import pytest

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import AuditEvent, Phase
from tests.stories.shop import Shop

with_and_without_agent = pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])


def events(shop: Shop, phase: Phase) -> list[AuditEvent]:
    with open_context(read_config(shop.config)) as context:
        return list(context.ledger.query(phase=phase))
