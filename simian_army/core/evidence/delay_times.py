"""How long a route's requests took while a fault added a delay. The ledger stores these types, so rename nothing."""

from simian_army.core.util.values import Value

LONGEST_WAIT = 10.0
"""The seconds for which a few requests stay open, only to time them. A caller that takes longer hangs."""


class Spread(Value):
    """The quartiles of ``count`` times, in milliseconds."""

    count: int
    low: float
    median: float
    high: float


class DelayTimes(Value, omit_defaults=True):
    """A summary of the requests that felt a delay, which ``began`` at this Unix time. Times are in milliseconds.

    - ``responses``: the times of those that ended before the revert, whether or not they succeeded.
    - ``errors``: the times of the failures among them, apart from timeouts.
    - ``first_ms``, ``last_ms``: the times at the start of the delay, and at its end.
    - ``timed``: the requests that stayed open after their timeout. ``unanswered``: those that never got a response.
    - ``released_ms``: the longest that one of them had waited when the revert began, if it got a response only then.
    """

    began: float
    responses: Spread | None = None
    errors: Spread | None = None
    first_ms: float = 0.0
    last_ms: float = 0.0
    timed: int = 0
    unanswered: int = 0
    released_ms: float = 0.0
