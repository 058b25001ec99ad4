"""The ``Probe`` protocol and its types. A probe checks an external system before and during a fault."""

from collections.abc import Callable, Sequence
from typing import Protocol

from simian_army.core.evidence.alerts import AlertRouting
from simian_army.core.model.entities import Target
from simian_army.core.util.text import decimal_text
from simian_army.core.util.values import Value
from simian_army.platforms.promql import Query, values


class ProbeResult(Value):
    """The result of a probe.

    - ``fine``: True if the probe passed.
    - ``words``: a message that states what was checked, the value and the limit.
    - ``doubt``: True if the check was inconclusive, in which case ``fine`` is False.
    - ``value``: the number that was compared with the limit.
    - ``lag``: the seconds that harm may need to show, in addition to the probe's configured lag.
    - ``age``: how many seconds ago the measured period began.
    - ``caveat``: why the probe may miss harm, even if it passes.
    - ``routing``: whether an expected alert that is firing notifies anyone.
    """

    fine: bool
    words: str
    doubt: bool = False
    value: float | None = None
    lag: float = 0.0
    age: float = 0.0
    caveat: str = ""
    routing: AlertRouting | None = None


class Limit(Value):
    """The condition that a probe must meet in order to pass, for display in reports.

    ``words`` describes it, as in "status 200 within 500 ms". ``low`` and ``high`` are its numeric bounds, if it has
    any, measured in ``unit``.
    """

    words: str = ""
    low: float | None = None
    high: float | None = None
    unit: str = ""


def broken_limit(value: float, least: float | None, most: float | None) -> str:
    """Describe the limit that the value violates, or return an empty string if the value is within both limits."""
    if most is not None and value > most:
        return f"the maximum is {decimal_text(most)}"
    if least is not None and value < least:
        return f"the minimum is {decimal_text(least)}"
    return ""


def limits_in_words(least: float | None, most: float | None) -> str:
    """Describe the limits, for example ``within min 0 and max 1``."""
    limits = (("min", least), ("max", most))
    return "within " + " and ".join(f"{name} {decimal_text(limit)}" for name, limit in limits if limit is not None)


class ProbeRequest(Value):
    """A health check that is ready to be run. Requests with the same ``key`` can share a result.

    - ``where``: the name of the thing being checked, such as ``workload shop/web``.
    - ``ask``: the function that runs the check. It may block or raise an exception.
    - ``timeout``: the number of seconds after which the check counts as inconclusive.
    - ``limit``: the condition for passing, which is shown in reports.
    """

    key: tuple[str, ...]
    where: str
    timeout: float
    ask: Callable[[], ProbeResult]
    limit: Limit = Limit()


def filled(where: str, queries: tuple[Query, ...], target: Target) -> tuple[str, ...] | ProbeResult:
    """Return the queries with their placeholders filled in from the target.

    If the target has no usable value for a placeholder, return an inconclusive ``ProbeResult`` instead.
    """
    known_values = values(target)
    placeholders: set[str] = set()
    for query in queries:
        placeholders.update(query.names)
    missing = sorted(placeholders - set(known_values))
    if missing:
        advice = "remove the placeholder from the query, or restrict the probe to monkeys whose targets have this value"
        words = f"{where}: {target} has no value for ${missing[0]}; {advice}"
        return ProbeResult(fine=False, words=words, doubt=True)

    try:
        return tuple(query.fill(known_values) for query in queries)
    except ValueError as error:
        words = f"{where}: the name of {target} cannot be used in a query: {error}"
        return ProbeResult(fine=False, words=words, doubt=True)


class Probe(Protocol):
    """A health check that can be evaluated for a target."""

    @property
    def same_for_all(self) -> bool:
        """True if the result is the same for every target."""
        ...

    def check_for(self, target: Target) -> ProbeRequest | ProbeResult:
        """Return the check to run for this target, or an immediate result if there is nothing to run."""
        ...


class ConfiguredProbe(Value):
    """A probe with its settings from the configuration.

    ``name`` is its configuration key, ``monkeys`` lists the monkeys that it applies to (empty means all), and ``held``
    is true if the probe also runs while a fault is active.
    """

    name: str
    probe: Probe
    monkeys: frozenset[str] = frozenset()
    held: bool = True

    def concerns(self, entry: str) -> bool:
        """Return whether the probe applies to the named monkey."""
        return not self.monkeys or entry in self.monkeys


class Prober(Protocol):
    """Runs health checks on behalf of probes. Requests with the same ``key`` share one check and its result."""

    def now(self, requests: Sequence[ProbeRequest]) -> Sequence[ProbeResult]:
        """Run the requested checks and return their results. A result from the last few seconds may be reused.

        This call can block for as long as the longest timeout among the requests.
        """
        ...

    def latest(self, requests: Sequence[ProbeRequest]) -> Sequence[ProbeResult]:
        """Return the cached result of each request, and refresh the cache in the background.

        The call blocks only if a request has no recent result.
        """
        ...

    def close(self) -> None:
        """Prevent new checks from starting."""
        ...
