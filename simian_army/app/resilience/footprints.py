"""Supply the ``overlap`` guard with each workload's footprint."""

from collections.abc import Mapping
from math import inf
from threading import Lock

from msgspec import Struct, field

from simian_army.app.context import Context
from simian_army.core.model.entities import Target
from simian_army.core.model.resilience.overlaps import Footprint
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.platforms.kubernetes.workloads.footprint import read_footprint
from simian_army.results.fleet.latest_results import read_test_results

_CACHE_SECONDS = 30.0
"""Long enough for a forecast, which checks each workload hundreds of times, and shorter than a schedule's interval."""


class Footprints(Struct):
    """Reads and briefly caches footprints, including the dependencies that earlier tests have found."""

    port: KubernetesResiliencePort
    context: Context
    _dependencies: Mapping[str, list[str]] = {}
    _cached: dict[str, Footprint] = field(default_factory=dict)
    _expires: float = -inf
    _lock: Lock = field(default_factory=Lock)

    def read(self, workload: Target) -> Footprint:
        """Return a workload's footprint.

        Raises:
            LedgerError, PlatformError: the ledger or the cluster cannot be read.
        """
        with self._lock:
            if (now := self.port.clock.monotonic()) > self._expires:
                self._dependencies = self._read_dependencies()
                self._cached = {}
                self._expires = now + _CACHE_SECONDS
            if workload.id not in self._cached:
                known = self._dependencies.get(workload.group, ())
                self._cached[workload.id] = read_footprint(self.port, workload, known)
            return self._cached[workload.id]

    def _read_dependencies(self) -> dict[str, list[str]]:
        cluster = self.context.loaded.settings.platforms.kubernetes
        uid = cluster.cluster_uid if cluster else ""
        tested = read_test_results(self.context.ledger, uid, embedded=self.context.event_factory.embedded)
        return {group: tests.dependencies for group, tests in tested.items()}
