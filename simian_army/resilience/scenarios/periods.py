"""Hold a dependency in one state, and record what the replica does meanwhile. Durations are in seconds."""

from __future__ import annotations

from collections.abc import Callable

from simian_army.core.values import replace
from simian_army.resilience.harness.messages import Step
from simian_army.resilience.outage import Period
from simian_army.resilience.replica import NotTested, Replica, Restart

OUTAGE = 45.0
"""The shortest refusal. Clients that give up after their last retry often retry for 20 to 40 s."""

LONGEST_WINDOW = 180.0
"""The longest time to wait for a probe to have its effect."""

SETTLE = 5.0
"""How long an exit may take to show, and how much longer than usual a start may take."""

_LEAD_IN, _LOG_DELAY = 10, 30


def hold(replica: Replica, step: Step, seconds: float, is_known: Callable[[Period], object] | None = None) -> Period:
    """Begin a step, and watch until ``seconds`` have passed, a container restarts, or ``is_known`` is satisfied.

    Raises:
        NotTested: the sidecar's reports stopped, or a container was stopped for a reason outside the replica.
    """
    before, restarts, was_ready = replica.tick, replica.restarts(), not replica.unready
    began = replica.begin(step)
    period, refusals = Period(began, began), list[tuple[float, int]]()

    def is_over() -> bool:
        nonlocal period
        tick = replica.tick
        refusals.append((tick.time, tick.network.refusals - before.network.refusals))
        period = replace(
            period,
            ended=tick.time,
            requests=[each for each in replica.requests() if each.end > began],
            opened=tick.opened - before.opened,
            unreachable=tick.unreachable - before.unreachable,
            most_waiting=max(period.most_waiting, len(tick.waiting)),
        )
        if was_ready and replica.unready and not period.unready:
            period = replace(period, unready=replica.unready[0], unready_after=period.seconds)
        return replica.restarts() > restarts or period.seconds >= seconds or bool(is_known and is_known(period))

    if not replica.wait_until(is_over, seconds + _LOG_DELAY):
        raise NotTested(f"the test pod's log is delayed by more than {_LOG_DELAY} s; run the test again")
    lead_in = [each for each in replica.requests(began - _LEAD_IN) if each.end <= began]
    period = replace(period, before=lead_in)
    if before.network.refusals >= 0:
        first_half = max((count for time, count in refusals if time <= began + period.seconds / 2), default=0)
        period = replace(period, refusals=(first_half, refusals[-1][1] - first_half))
    if replica.restarts() == restarts:
        return period
    return replace(period, restart=explained_restart(replica))


def explained_restart(replica: Replica) -> Restart:
    """Return the latest restart.

    Raises:
        NotTested: neither the application nor its probes caused it.
    """
    restart = replica.last_restart()
    if restart.cause == "unknown":
        raise NotTested(f"container {restart.container} was stopped by a signal from an unknown source")
    return restart
