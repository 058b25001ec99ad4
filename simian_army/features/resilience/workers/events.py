"""The events of a worker's experiments.

There is no hang: the proxy ends one with a reset, which breaks workers that survive a real freeze.
"""

from collections.abc import Mapping

from simian_army.core.model.resilience.dependency_facts import SILENT_FAILOVER, Column
from simian_army.core.model.resilience.experiments import STOP_BUSY
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN
from simian_army.core.util.values import Value
from simian_army.features.resilience.harness.messages import FAIL_OVER, REFUSE

IDLE = "idle"
BUSY = "busy"

SHORT_OUTAGE = 2.0
"""In seconds. Celery 5.3 stops consuming after an outage this short, but not after a long one."""


class Disruption(Value):
    """A failure of a dependency, which begins while the worker's ``state`` is idle or busy.

    ``mode`` is its behaviour in the proxy. A refusal lasts ``seconds``, or else as long as the configured outage.
    """

    state: str
    mode: str
    column: Column
    seconds: float | None = None


AFTER_SHORT_OUTAGE = f"AFTER A {SHORT_OUTAGE:g} S OUTAGE"
AFTER_FULL_OUTAGE = "AFTER A FULL OUTAGE"

DISRUPTIONS: Mapping[str, Disruption] = {
    f"{name}_{state}": Disruption(state, mode, Column(key, heading, is_recovery=True), seconds)
    for name, mode, key, heading, seconds in (
        ("short_outage", REFUSE, "short_outage", AFTER_SHORT_OUTAGE, SHORT_OUTAGE),
        ("outage", REFUSE, "refused", AFTER_FULL_OUTAGE, None),
        ("failover", FAIL_OVER, SILENT_FAILOVER.key, SILENT_FAILOVER.heading, None),
    )
    for state in (IDLE, BUSY)
}
"""By event, in the order in which they are tried."""

WORKER_EVENTS: Mapping[str, str] = {STOP_BUSY: SHUTDOWN, **dict.fromkeys(DISRUPTIONS, DEPENDENCY)}
"""The test to which each event belongs."""
