"""A cluster for running a complete agent, and a webhook that receives its notifications."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.monitoring.notifications.receiver import Receiver, receiver
from tests.stories.shop import Shop, open_shop


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    with open_shop(tmp_path) as shop:
        yield shop


@pytest.fixture
def web_hook() -> Iterator[Receiver]:
    with receiver() as web_hook:
        yield web_hook
