"""`kubectl simian inject` runs in the agent's pod, and its fault never outlasts the operator's connection."""

import signal

import pytest

from tests.cli.kubectl.laptop import ADA, Laptop
from tests.stories.shop import Shop, requests, running_agent
from tools.cluster.waiting import until

pytestmark = [pytest.mark.slow, pytest.mark.real_date]


def test_lost_connection_reverts_the_fault(shop: Shop, laptop: Laptop) -> None:
    with (
        shop.app() as app,
        running_agent(app),
        laptop.start("inject", "node-cordon", "node/node-a", "--no-measure", "--hold", "1h") as plugin,
    ):
        until("the fault", shop.cordoned)
        plugin.send_signal(signal.SIGKILL)
        until("the revert", lambda: not shop.cordoned())
        assert [request.actor for request in requests(app)] == [ADA]
