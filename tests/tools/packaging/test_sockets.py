"""Tests cannot connect to other machines, or see the credentials of the user who runs them.

These tests never pass another machine's address to a socket. Instead, they treat this machine as remote.
"""

import os
import socket
from collections.abc import Iterator

import pytest

from tests import loopback


@pytest.mark.parametrize(
    ("host", "local"),
    [
        *((host, True) for host in ("127.0.0.1", "127.8.8.8", "::1", "localhost")),
        *(
            (host, False)
            for host in ("192.0.2.1", "2001:db8::1", "0.0.0.0", "127.example.com", "localhost.example.com")
        ),
    ],
)
def test_only_loopback_is_local(host: str, local: bool) -> None:
    assert loopback.is_local(host) is local


@pytest.fixture
def port() -> Iterator[int]:
    """The port of a server on this machine."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server.getsockname()[1]


def test_local_servers_can_be_reached(port: int) -> None:
    with socket.create_connection(("127.0.0.1", port)) as connection:
        assert connection.getpeername() == ("127.0.0.1", port)


@pytest.mark.slow
def test_what_is_not_local_is_refused_to_sockets_and_to_the_clients_we_ship(
    port: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    import boto3
    import requests
    from botocore.config import Config
    from botocore.exceptions import BotoCoreError

    monkeypatch.setattr(loopback, "is_local", lambda _host: False)
    url = f"http://127.0.0.1:{port}"
    with socket.socket() as tried:
        for connect in (tried.connect, tried.connect_ex):
            with pytest.raises(PermissionError, match="leave the machine"):
                connect(("127.0.0.1", port))
    with pytest.raises(OSError, match="leave the machine"):
        requests.get(url, timeout=2)
    once = Config(connect_timeout=2, read_timeout=2, retries={"total_max_attempts": 1})
    with pytest.raises(BotoCoreError) as refused:
        boto3.client("ec2", region_name="eu-west-1", endpoint_url=url, config=once).describe_instances()
    assert "leave the machine" in repr(refused.value.__cause__) + repr(refused.value.kwargs)


def test_no_credentials_of_the_user_are_seen() -> None:
    assert os.environ["AWS_ACCESS_KEY_ID"] == "testing"
    assert os.environ["KUBECONFIG"] == os.devnull
