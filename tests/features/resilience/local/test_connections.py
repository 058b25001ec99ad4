"""The command that is suggested for the servers to which a process has connected."""

from simian_army.features.resilience.actions.process import describe_connections
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.replicas.local.addresses import Command


def test_suggestion_keeps_the_port_variable():
    command = Command(["serve"], {"PORT": "{port}", "CACHE": "redis://127.0.0.1"})
    options = TestOptions(command=command.words, parallel=2)
    (message,) = describe_connections([Peer("127.0.0.1", 6379)], (), command, options)
    assert "`PORT='{port}' " in message
    assert "test --dependency 127.0.0.1:6379 --parallel 2 -- serve`" in message
