"""Latency injection also works with kube-proxy in nftables mode. All other tests here use iptables mode."""

from pathlib import Path

import pytest

from tests.real.harness.traffic import errors
from tests.real.latency.world import median, open_shop
from tools.cluster.images import Archive
from tools.cluster.waiting import CLOCK, pause

pytestmark = [pytest.mark.slow, pytest.mark.alone]


def test_new_connections_are_slow_with_nftables_and_no_request_fails(built_image: Archive, tmp_path: Path) -> None:
    with open_shop(built_image, tmp_path, "nftables") as shop:
        shop.start_clients()
        start = CLOCK.now().timestamp()
        command = shop.slow_down("30s", latency=300)  # includes proxy pod startup and the revert
        command.wait()
        pause(2.0)
        assert median(shop.results("new", command.since + 4, command.reverts - 0.3)) >= 300
        assert median(shop.results("new", CLOCK.now().timestamp() - 1)) < 300
        for client in ("new", "kept", "stream"):
            assert errors(shop.results(client, start)) == []
