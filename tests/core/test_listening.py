"""``[::]`` accepts both address families. The sockets are not really opened, so that tests stay on loopback."""

import socket

import pytest

from simian_army.core.util.listening import listen_at


@pytest.mark.parametrize(
    ("host", "has_ipv6", "opened"),
    [
        ("::", True, (("::", 9106), {"family": socket.AF_INET6, "dualstack_ipv6": True})),
        ("::", False, (("", 9106), {})),
        ("::1", True, (("::1", 9106), {"family": socket.AF_INET6})),
        ("127.0.0.1", True, (("127.0.0.1", 9106), {"family": socket.AF_INET})),
    ],
)
def test_every_address_includes_the_families_that_the_host_has(host, has_ipv6, opened, monkeypatch):
    monkeypatch.setattr(socket, "has_dualstack_ipv6", lambda: has_ipv6)
    monkeypatch.setattr(socket, "create_server", lambda address, **options: (address, options))
    assert listen_at((host, 9106)) == opened
