"""Read the state of the retests that owners request for their own failures."""

from simian_army.agent.failure_watcher import FailureWatcher
from simian_army.app.fleet import Fleet
from simian_army.results.explain.retest_status import RetestStatus


def failure_watcher(fleet: Fleet) -> FailureWatcher:
    """Return a new watcher of the fleet's failures. A task that reads them repeatedly should keep it for its cache."""
    return FailureWatcher(fleet.engine_context, fleet.context.ledger, fleet.monkeys)


def read_retest_statuses(fleet: Fleet, workload: str = "") -> dict[str, RetestStatus]:
    """Return the status of each workload's retest; see ``FailureWatcher.read_statuses``.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    return failure_watcher(fleet).read_statuses(workload)
