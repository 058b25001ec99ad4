"""Set up the agent's side of the watchdog, the process that reverts faults if the agent dies.

The agent starts the watchdog and gives it a record of each active fault. The watchdog itself is built in
`watchdog_process.py`.
"""

import json
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import Struct

from simian_army.app.cluster import is_in_cluster, kubernetes_of
from simian_army.app.context import Context, fleet_key
from simian_army.app.platforms import EMBEDDED_URLS, ConnectedPlatforms, connect
from simian_army.core.events.backends import Ledger
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import ConfigError, SimianError
from simian_army.platforms.kubernetes.api.settings import own_namespace
from simian_army.recovery.watchdog.client import WatchdogClient
from simian_army.recovery.watchdog.files import FileRecordStore
from simian_army.recovery.watchdog.kubernetes_secrets import SecretRecordStore
from simian_army.recovery.watchdog.record import SignedRecords
from simian_army.recovery.watchdog.state import WatchdogState, read_state

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig

FOLDER = "simian.records"
"""Outside a cluster, the watchdog's records are stored in this directory, next to the configuration file."""


def watchdog_client(
    context: Context,
    connected: ConnectedPlatforms,
    stopping: threading.Event,
    start_watchdog: Callable[[], None] | None = None,
) -> WatchdogClient:
    """Return the client that the agent uses to register faults with the watchdog.

    In a cluster, the watchdog is a separate Deployment. Elsewhere, the client starts a watchdog just before the first
    fault that will need reverting: it calls ``start_watchdog`` if given, and otherwise spawns a process.
    """
    records = record_store(context.loaded, connected.platforms)
    if start_watchdog is None and isinstance(records, FileRecordStore):
        start_watchdog = WatchdogStarter(context.loaded.file.absolute(), connected.server_urls)
    return WatchdogClient(context.key, records, context.clock, start_watchdog or (lambda: None), stopping)


def record_store(loaded: LoadedConfig, platforms: Mapping[str, Platform]) -> SecretRecordStore | FileRecordStore:
    """Return the store for the watchdog's records: Kubernetes Secrets, or files next to the configuration.

    Raises:
        ConfigError: this process runs in a cluster, and its namespace is unknown.
    """
    kubernetes = kubernetes_of(platforms)
    in_cluster = is_in_cluster(loaded.settings)
    namespace = loaded.settings.watchdog.namespace or (own_namespace() if in_cluster else "")
    if kubernetes and namespace:
        return SecretRecordStore(kubernetes.secrets(), namespace, loaded.settings.fleet)
    if in_cluster:
        problem = "the watchdog needs a namespace to store its records in, but this pod's namespace is unknown"
        raise ConfigError(
            [loaded.mistake("watchdog.namespace", problem, "set this key or the SIMIAN_NAMESPACE environment variable")]
        )
    return FileRecordStore((loaded.file.parent / FOLDER).absolute())


def read_records(
    loaded: LoadedConfig, ledger: Ledger, clock: Clock, platforms: Mapping[str, Platform] | None = None
) -> WatchdogState:
    """Read which faults the watchdog is monitoring, and which ones it reverted while no agent was running.

    If the watchdog's records are stored in a cluster and ``platforms`` is not given, this function connects to the
    cluster.
    """
    try:
        with ExitStack() as closing:
            if platforms is None:
                platforms = connect(loaded, clock, closing).platforms if uses_secrets(loaded) else {}
            records = SignedRecords(fleet_key(loaded), loaded.settings.fleet, record_store(loaded, platforms), clock)
            return read_state(records, ledger, clock)
    except SimianError as error:
        return WatchdogState({}, error=str(error))


def uses_secrets(loaded: LoadedConfig) -> bool:
    """Return whether the watchdog's records are stored in Kubernetes Secrets, and so need a cluster connection."""
    return bool(loaded.settings.watchdog.namespace) or is_in_cluster(loaded.settings)


class WatchdogStarter(Struct):
    """Starts a watchdog in its own session, so that Ctrl-C or closing the terminal stops only the agent."""

    config: Path
    server_urls: dict[str, str]
    _child: subprocess.Popen[bytes] | None = None

    def __call__(self) -> None:
        """Start a watchdog. If another one is using the same directory, the new one exits immediately."""
        if self._child and self._child.poll() is None:  # on a busy machine, further ones would slow its start down
            return
        log = self.config.parent / FOLDER / "watchdog.log"
        log.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        command = [sys.executable, "-m", "simian_army", "watchdog", "-c", str(self.config), "--until-idle"]
        # Pass on the embedded servers' URLs, or the watchdog would start its own servers, without our faults.
        env = {**os.environ, **({EMBEDDED_URLS: json.dumps(self.server_urls)} if self.server_urls else {})}
        with log.open("ab") as out:
            self._child = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=out, stderr=out, env=env, cwd="/", start_new_session=True
            )
        # A child that exits before us remains a zombie until it is reaped.
        threading.Thread(target=self._child.wait, name="watchdog-exit", daemon=True).start()
