"""Shortcuts that make a test process faster without changing what tests can observe."""

import gc
import os
import socket
from contextlib import suppress
from functools import lru_cache
from socketserver import BaseServer, TCPServer
from typing import Any

import botocore.hooks
import botocore.session
from anyio._backends._asyncio import _threadpool
from botocore.client import ClientCreator
from botocore.model import ServiceModel

from simian_army.cli.commands import LazyCommands
from simian_army.core.util import threads
from simian_army.core.util.remote_user import is_restricted_session
from simian_army.faults.kubernetes.secret_fault import secret_backup
from simian_army.ledger import sqlite
from simian_army.platforms.kubernetes.api.transport import Transport
from simian_army.recovery.watchdog import heartbeat
from tests import direct_requests
from tools.aws_admin import LOADER
from tools.cluster.node import GO_SETTINGS

DIGEST_COST = secret_backup._COST["n"]
"""What a digest costs in real processes, for tests that share Secrets with one."""


def take_shortcuts() -> None:
    """Apply the shortcuts for the rest of this process's life."""
    # Only a power failure could show the difference, and a busy disk takes up to a second for each event.
    sqlite.SYNCHRONOUS = "OFF"
    os.fsync = lambda _: None
    # A digest takes 50 ms on purpose, so that a short secret cannot be guessed.
    secret_backup._COST["n"] = 2
    # The first held fault of each agent waits for two heartbeats.
    heartbeat.INTERVAL = 0.1
    # Each test would end by waiting for the idle threads of its time-limited calls.
    threads.IDLE = 0.02
    # A test of a web server would wait ten seconds for AnyIO's idle threads.
    _threadpool.max_idle_time = 0.1
    # Each session would parse megabytes of AWS service models again.
    botocore.session.create_loader = lambda _data_path=None: LOADER
    # Each session would inspect and rename some hundred event handlers again.
    botocore.hooks.accepts_kwargs = lru_cache(1000)(botocore.hooks.accepts_kwargs)
    rename = botocore.hooks.EventAliaser(None)._alias_event_name  # it caches its results
    botocore.hooks.EventAliaser._alias_event_name = staticmethod(rename)
    # Each client would define a method for every operation again, and EC2 has over 700.
    _share_client_methods()
    # HTTP would take a quarter of a story's CPU time.
    Transport.send = direct_requests.send
    # A server would notice its shutdown only at its next poll, which takes moto half a second.
    TCPServer.shutdown = _shut_down_immediately
    # Each in-process command would build its options from their type annotations again.
    build_command = LazyCommands.get_command
    get_command = lru_cache(100)(lambda name, _is_restricted: build_command(None, None, name))
    LazyCommands.get_command = lambda _group, _context, name: get_command(name, is_restricted_session())
    # Helm, kubectl and the control planes would spend much of their time collecting garbage, or spinning on a core.
    os.environ.update(GO_SETTINGS)
    # Full collections would traverse those models, at the cost of a third of an AWS test's CPU time.
    gc.set_threshold(200_000, 10, 10)


def _share_client_methods() -> None:
    create_methods = ClientCreator._create_methods
    methods: dict[str, dict[str, Any]] = {}

    def create_once(creator: ClientCreator, model: ServiceModel) -> dict[str, Any]:
        if model.service_name not in methods:
            methods[model.service_name] = create_methods(creator, model)
        return dict(methods[model.service_name])  # the caller adds to it

    ClientCreator._create_methods = create_once


def _shut_down_immediately(server: TCPServer) -> None:
    with suppress(OSError):  # only Linux lets this wake a thread that waits for connections
        server.socket.shutdown(socket.SHUT_RD)
    BaseServer.shutdown(server)
