"""Build the watchdog, the second process that reverts active faults if the agent dies."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from simian_army.app.context import fleet_key
from simian_army.app.kubernetes_events import telling_reverts
from simian_army.app.platforms import connect, load_faults
from simian_army.app.watchdog import record_store
from simian_army.config.load import LoadedConfig
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import UsageError
from simian_army.recovery.watchdog.files import FileRecordStore
from simian_army.recovery.watchdog.service import WatchdogService
from simian_army.results.base.run_record import reverted_by_watchdog


@contextmanager
def run_watchdog(loaded: LoadedConfig, *, until_idle: bool, clock: Clock | None = None) -> Iterator[WatchdogService]:
    """Connect to the platforms, and yield this fleet's watchdog for the caller to run.

    Raises:
        UsageError: another watchdog is using the same directory.
    """
    clock = clock or SystemClock()
    with ExitStack() as closing:
        platforms = connect(loaded, clock, closing).platforms
        records = record_store(loaded, platforms)
        if isinstance(records, FileRecordStore):
            if not records.lock():
                raise UsageError(f"another watchdog is already using {records.place}")
            closing.callback(records.unlock)
        fleet = loaded.settings.fleet
        kinds = load_faults(platforms).load_all()
        watchdog = WatchdogService(fleet, fleet_key(loaded), records, kinds, clock, keep_running=not until_idle)
        tell = closing.enter_context(telling_reverts(loaded, platforms, clock))
        watchdog.on_reverted = lambda held, proof: tell(held.run, held.fault, held.end, reverted_by_watchdog(proof))
        watchdog.on_stuck = lambda held, failure: tell(held.run, held.fault, held.end, failure)
        yield watchdog
