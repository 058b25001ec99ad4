"""Add a workload's weaknesses to the result of `simian ready`. They never change that result."""

from collections.abc import Callable, Mapping
from datetime import date

from simian_army.app.cluster import kubernetes_of
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.errors import LedgerError, SimianError
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.fleet.readiness import Readiness, read_weak_workloads
from simian_army.results.resilience.history import WorkloadTests

PATIENCE = 5.0
"""The seconds for which a release waits for the cluster, which has today's exemptions and Services."""


def with_weaknesses(
    readiness: Readiness, ledger: SqlLedger, cluster: str, connect: Callable[[], Mapping[str, Platform]], today: date
) -> Readiness:
    """Return the result with the unresolved weaknesses of its workloads. Never raises.

    ``cluster`` is a UID or empty. ``connect`` is called only if the ledger has a weakness. If the cluster cannot be
    read, the weaknesses are listed as they were stored.
    """
    try:
        stored = read_weak_workloads(ledger, readiness.name, cluster)
    except LedgerError as error:
        return replace(readiness, weaknesses_error=str(error))
    if not stored:
        return readiness
    try:
        return readiness.with_tests(in_background(lambda: _as_of_today(connect(), stored, today)).result(PATIENCE))
    except (SimianError, TimeoutError) as error:
        why = str(error) or f"the cluster did not respond within {PATIENCE:g} s"
        return replace(readiness.with_tests(stored), weaknesses_error=why)


def _as_of_today(
    platforms: Mapping[str, Platform], stored: Mapping[str, WorkloadTests], today: date
) -> Mapping[str, WorkloadTests]:
    # Imported here, because most releases have no weakness and should not wait for the checks to load.
    from simian_army.app.resilience.weaknesses import find_tested, reassess

    cluster = kubernetes_of(platforms)
    return reassess(cluster, find_tested(cluster, stored), stored, today) if cluster else stored
