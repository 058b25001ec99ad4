"""Keep the views of the workloads whose pages are open. Their sources are read in the background."""

import threading
from collections.abc import Mapping

from msgspec import Struct, field

from simian_army.actions.fleet_state import FleetState
from simian_army.app.cached_read import CachedRead
from simian_army.app.queries.workload_history import WorkloadActivity
from simian_army.app.queries.workload_views import screen_workload, with_halts
from simian_army.app.retests import read_retest_statuses
from simian_army.console.model import Console
from simian_army.core.events.event import Phase
from simian_army.core.util.values import Value, replace
from simian_army.engine.find import begin_search
from simian_army.results.explain.retest_status import RetestStatus
from simian_army.results.fleet.workload_view import FleetRecords, ScreenedWorkload, WorkloadView, view_workload
from simian_army.results.runs.failures import FAILURE_PHASES

PATIENCE = 1.0
"""Seconds to wait for each source. The page has a button that stops faults, so it must be quick."""

MAX_AGE = 10.0
"""Seconds after which an open page reads its workload's labels again. Opening or reloading it always does."""

CACHED = 32
"""How many workloads' sources are kept."""


class _Sources(Value):
    """The ledger is read separately, so that a fault can be stopped while the platform does not respond."""

    ledger: CachedRead[FleetRecords]
    platform: CachedRead[tuple[ScreenedWorkload, Mapping[str, RetestStatus]]]


class WorkloadViews(Struct):
    """Returns workloads' present views. Thread-safe."""

    console: Console
    _sources: dict[tuple[str, str], _Sources] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _opened: int = 0

    def expire(self) -> None:
        """Make the next ``get`` read the platform afresh."""
        self._opened += 1

    def get(self, workload: str, platform: str, around: FleetState) -> WorkloadView:
        """Return a workload's view, which names whatever could not be read in time."""
        with self._lock:
            sources = self._sources.pop((workload, platform), None) or self._create_sources(workload, platform)
            self._sources[workload, platform] = sources
            if len(self._sources) > CACHED:
                del self._sources[next(iter(self._sources))]

        ledger = self.console.context.ledger
        sources.ledger.refresh(0.0)
        rows = [ledger.last_seq(phase) for phase in (*FAILURE_PHASES, Phase.INTENDED)]
        sources.platform.refresh(MAX_AGE, (rows, self._opened))
        records, error = sources.ledger.get(PATIENCE)
        records = with_halts(records or FleetRecords(unread=[_unread("the ledger", error)]), around.halts)
        if around.halts_error:
            records = replace(records, unread=[*records.unread, _unread("the halts", around.halts_error)])
        found, error = sources.platform.get(PATIENCE)
        screened, retests = found or (ScreenedWorkload(unread=[_unread("its labels", error)]), {})
        return view_workload(workload, screened, replace(records, retests=retests))

    def close(self) -> None:
        """Wait briefly for the reads in progress."""
        for sources in list(self._sources.values()):
            sources.ledger.close()
            sources.platform.close()

    def _create_sources(self, workload: str, platform: str) -> _Sources:
        context = self.console.context
        history = WorkloadActivity(context, workload, self.console.readings.is_led)

        def read_ledger() -> FleetRecords:
            history.update()
            return history.records()

        def read_platform() -> tuple[ScreenedWorkload, Mapping[str, RetestStatus]]:
            namespace = workload.partition("/")[0]
            with self.console.fleet() as fleet:
                own = (each for each in fleet.monkeys_by_name.values() if each.platform.name == platform)
                monkeys = [
                    begin_search(fleet.engine_context, each, namespace) for each in own if each.plugin.needs.faults
                ]
                return screen_workload(fleet, workload, monkeys), read_retest_statuses(fleet, workload=workload)

        slow = CachedRead(read_platform, context.clock, is_partial=lambda found: bool(found[0].unread))
        return _Sources(CachedRead(read_ledger, context.clock), slow)


def _unread(what: str, error: str) -> str:
    return f"{what}: {error or 'no response yet'}"
