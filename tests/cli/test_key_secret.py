"""``simian init --key-secret``, with which the chart's watchdog generates the fleet key."""

from base64 import b64decode
from collections.abc import Iterator

import pytest

from simian_army.cli.init import write_key
from simian_army.core.util.errors import UsageError
from simian_army.embedded.kube.server import KubeServer
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.records.own_objects import OwnSecrets

EMPTY = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key", "namespace": "home"}}


@pytest.fixture
def server() -> Iterator[KubeServer]:
    names = ("home", "records")
    spaces = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in names]
    with KubeServer([*spaces, EMPTY]) as server:
        yield server


@pytest.fixture
def secrets(server: KubeServer) -> Iterator[OwnSecrets]:
    cluster = Kubernetes.connect(ClusterSettings(url=server.url))
    yield cluster.secrets()
    cluster.close()


def key(secrets: OwnSecrets, namespace: str = "home") -> str:
    secret = secrets.get_secret(namespace, "key")
    assert secret
    return b64decode(secret["data"]["key"]).decode()


def test_a_key_is_written_once(secrets: OwnSecrets) -> None:
    assert "wrote a new fleet key" in write_key(secrets, "home", "key", "key")
    first = key(secrets)
    assert len(first) == 64
    assert write_key(secrets, "home", "key", "key") == "the Secret home/key already contains a fleet key"
    assert key(secrets) == first


def test_the_next_installation_has_the_key_of_one_whose_namespace_was_deleted(
    server: KubeServer, secrets: OwnSecrets
) -> None:
    write_key(secrets, "home", "key", "key", "records")
    first = key(secrets)
    secrets.delete_secret("home", "key")
    with pytest.raises(UsageError, match="home/key does not exist"):
        write_key(secrets, "home", "key", "key", "records")
    server.apply(EMPTY)
    assert "the previous fleet key" in write_key(secrets, "home", "key", "key", "records")
    assert key(secrets) == key(secrets, "records") == first


def test_of_two_agents_that_start_at_once_one_makes_the_key(
    server: KubeServer, secrets: OwnSecrets, monkeypatch: pytest.MonkeyPatch
) -> None:
    read = OwnSecrets.get_secret
    calls = list[str]()

    def get_secret(port: OwnSecrets, namespace: str, name: str) -> object:
        found = read(port, namespace, name)
        calls.append(namespace)
        if len(calls) == 1:
            write_key(secrets, "home", "key", "key")
        return found

    monkeypatch.setattr(OwnSecrets, "get_secret", get_secret)
    assert write_key(secrets, "home", "key", "key") == "the Secret home/key already contains a fleet key"
