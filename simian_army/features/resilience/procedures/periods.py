"""Hold a dependency in one state, and wait while the replica's timeline grows. Durations are in seconds."""

from collections.abc import Callable

from simian_army.features.resilience.harness.messages import Step
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.replica import POLL_RARELY, NotTested, Replica

type Condition = Callable[[Period], object]

LONGEST_WINDOW = 180.0
"""The longest time to wait for a probe to have its effect.

A probe with the default timing reacts within about 30 s. A very lenient one must not use up the test's time limit.
"""

SETTLE = 5.0
"""How long an exit may take to show, and how much longer than usual a start may take."""

_LOG_DELAY = 30


def hold(replica: Replica, step: Step, seconds: float, is_known: Condition | None = None) -> Period:
    """Begin a step, and ``watch`` it."""
    return watch(replica, replica.begin(step), seconds, is_known)


def watch(replica: Replica, began: float, seconds: float, is_known: Condition | None = None) -> Period:
    """Return the period since ``began``, once it has lasted ``seconds``, has an exit, or satisfies ``is_known``.

    Raises:
        NotTested: the sidecar's reports stopped, or a container was stopped for a reason outside the replica.
    """
    timeline = replica.timeline

    def is_over() -> object:
        return timeline.exits or timeline.tick.time - began >= seconds or (is_known and is_known(timeline.since(began)))

    # Without a condition, only an exit can end the wait early, so rare polls are enough.
    is_on_time = replica.wait_until(is_over, began + seconds - replica.now(), 0.0 if is_known else POLL_RARELY)
    if not (is_on_time or replica.wait_until(is_over, _LOG_DELAY)):
        raise NotTested(f"the {replica.nouns.proxy}'s log is delayed by more than {_LOG_DELAY} s; run the test again")
    return replica.period_since(began)
