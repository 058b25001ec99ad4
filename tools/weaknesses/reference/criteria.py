"""Derive the weaknesses and table cells that ``simian test`` should report from the observed facts.

These criteria were fixed before anything was measured. Do not adjust them to a result.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from tools.weaknesses.reference.facts import (
    OK,
    DependencyFacts,
    Ending,
    Lifecycle,
    Outage,
    Recovery,
    Requests,
    Restart,
    Route,
    Shutdown,
    StartInOutage,
    Startup,
)

HANG_LIMIT = 65
"""A request that waits longer has no timeout."""
RECONNECT_LIMIT = 150
READ_AFTER = 0.2
"""A server that closes a connection cleanly after this many seconds had read the request."""
REPEATS = 2
"""Error statuses count if this many deletions show them. In a single one, the dependency could have caused them."""
STALL = 5
"""A route that does not use a dependency stalls if a request takes this many seconds longer than usual."""
ONSET = 5
"""A request that waits for all of an outage except this many seconds has waited for the whole outage."""

# The reported duration of a hang may differ from the real one by the larger of these.
TOLERANCE_SECONDS = 3
TOLERANCE_SHARE = 0.25

SIGKILL = 137
NOT_USED = "not used"
STARTUP_WEAKNESSES = frozenset({"ready-too-early", "killed-while-starting"})
LIVENESS_WEAKNESSES = frozenset({"liveness-follows-dependency", "liveness-starved"})


class Weakness(NamedTuple):
    """A weakness's id, and the name of the dependency that it concerns, if any."""

    id: str
    dependency: str = ""

    def __str__(self) -> str:
        return f"{self.id} ({self.dependency})" if self.dependency else self.id


class Position(NamedTuple):
    """The place of a cell in the table of dependencies. The column ``at_start`` has no route."""

    dependency: str
    route: str
    column: str


@dataclass(frozen=True)
class Cell:
    """An outcome. In the reference, ``seconds`` is set only where it is compared."""

    outcome: str
    seconds: float | None = None

    def __str__(self) -> str:
        return self.outcome if self.seconds is None else f"{self.outcome} in {self.seconds:.1f} s"


def derive_weaknesses(
    lifecycle: Lifecycle, dependencies: Mapping[str, DependencyFacts], optional: Collection[str] = ()
) -> set[Weakness]:
    """Return the weaknesses that the facts show. ``optional`` names the dependencies that are declared optional."""
    found = {Weakness(each) for each in (*_at_startup(lifecycle.startup), *_at_shutdown(lifecycle.shutdown))}
    for name, facts in dependencies.items():
        ids = (*_of_restarts(facts), *_of_client(facts), *_of_coupling(facts, is_optional=name in optional))
        found |= {Weakness(each, name) for each in ids}
    return found


def derive_cells(dependencies: Mapping[str, DependencyFacts]) -> dict[Position, Cell]:
    """Return each cell of the table that was observed."""
    cells: dict[Position, Cell] = {}
    for name, facts in dependencies.items():
        for path in facts.routes:
            cells |= {Position(name, _without_body(path), column): cell for column, cell in _row(facts, path)}
        if facts.start:
            cells[Position(name, "", "at_start")] = Cell(_at_start(facts.start))
    return cells


def calls_cell(healthy: float, failing: float) -> Cell:
    """Return the calls per request as a cell. They agree if both round to the same whole numbers."""
    return Cell(f"from {healthy:.0f} to {failing:.0f}")


def cells_agree(real: Cell, reported: Cell | None) -> bool:
    """Return whether a cell has the real outcome and, for a hang that ends, about the real duration."""
    if reported is None or reported.outcome != real.outcome:
        return False
    if real.seconds is None:
        return True
    tolerance = max(TOLERANCE_SECONDS, TOLERANCE_SHARE * real.seconds)
    return reported.seconds is not None and abs(reported.seconds - real.seconds) <= tolerance


def uses_dependency(route: Route) -> bool:
    """Return whether a request causes traffic to the dependency, compared with an idle period."""
    return route.segments_per_request >= route.segments_when_idle + 1


def is_dispensable(facts: DependencyFacts, *, is_optional: bool) -> bool:
    """Return whether a dependency is declared optional, or the routes that use it also work without it."""
    return is_optional or _outcomes_when_refused(facts) == {"works"}


def is_ready_too_early(startup: Startup | None) -> bool:
    """Return whether requests failed after the pod reported ready, and succeeded later."""
    requests = startup.once_ready if startup and startup.serves else None
    return requests is not None and requests.count(OK) < requests.count()


def was_killed(ending: Ending) -> bool:
    """Return whether the kubelet killed a container at the end of its grace period."""
    return ending.exit_code == SIGKILL and ending.exited_after >= ending.grace_period - 1


def by_probe(restart: Restart | None) -> bool:
    """Return whether there was a restart, and a probe caused it."""
    return restart is not None and restart.cause == "probe"


def after_failure(recovery: Recovery) -> str:
    """Return ``recovers``, or else whether most requests in the last half of the limit fail or never return."""
    late = recovery.last_half
    if late is None or 2 * late.count(OK) >= late.count() > 0:
        return "recovers"
    failed = late.count() - late.count(OK)
    # Requests that were still waiting at the end might have failed a moment later.
    return "hangs" if late.longest_wait > HANG_LIMIT and 2 * late.count("unanswered") > failed else "fails"


def _at_startup(startup: Startup | None) -> Iterator[str]:
    if startup is None:
        return
    if startup.killed_by_probe and startup.ready_after is not None:
        yield "killed-while-starting"
    if is_ready_too_early(startup):
        yield "ready-too-early"


def _at_shutdown(shutdown: Shutdown | None) -> Iterator[str]:
    if shutdown is None:
        return
    new = shutdown.new_connections
    slowed = shutdown.with_slow_dependencies
    rejects = _repeats(each.rejected for each in shutdown.endings)
    dropped = rejects or new.count("refused", "unanswered", "reset", "closed", "partial")
    errors = [each.errors_in_flight for each in shutdown.endings] + [each.count("error") for each in slowed]
    cut = _repeats(errors) or any(each.count("cut") for each in (new, *slowed))
    if (dropped or cut) and any(ending.hook_failed for ending in shutdown.endings):
        yield "prestop-hook-fails"
    elif dropped:
        yield "drops-requests-on-shutdown"
    if cut:
        yield "cuts-requests-in-flight"
    if shutdown.reused_connections.count("cut"):
        yield "cuts-keep-alive-connections"
    if longer := shutdown.with_longer_period:
        yield "ignores-sigterm" if was_killed(longer) else "grace-period-too-short"


def _repeats(counts: Iterable[int]) -> bool:
    return sum(count > 0 for count in counts) >= REPEATS


def _of_restarts(facts: DependencyFacts) -> Iterator[str]:
    pile_up = facts.pile_up
    if facts.liveness_restart or (pile_up and pile_up.no_requests and by_probe(pile_up.no_requests.restart)):
        yield "liveness-follows-dependency"
    elif pile_up and by_probe(pile_up.frozen.restart):
        controls = pile_up.healthy_dependency, pile_up.no_requests
        if all(control and not control.restart for control in controls):
            yield "liveness-starved"
    if any(each.restart and each.restart.cause == "exit" for each in facts.failures):
        yield "crashes-without-dependency"


def _of_client(facts: DependencyFacts) -> Iterator[str]:
    if any(each.stays_unready or _is_stuck(each.recovery) for each in facts.outages):
        yield "no-reconnect"
    waits = [requests.longest_wait for outage in facts.hangs for requests in outage.routes.values()]
    failover = facts.failover
    if failover and failover.fresh_pod_works is not False:
        waits.append(failover.longest_silence)
    if max(waits, default=0) > HANG_LIMIT:
        yield "no-timeout"
    if failover and failover.fresh_pod_works and (failover.stays_unready or _is_stuck(failover.routes)):
        yield "keeps-dead-connections"


def _is_stuck(routes: Mapping[str, Recovery]) -> bool:
    return any(after_failure(each) != "recovers" for each in routes.values())


def _of_coupling(facts: DependencyFacts, *, is_optional: bool) -> Iterator[str]:
    dispensable = is_dispensable(facts, is_optional=is_optional)
    when_hung = {_when_hung(requests).outcome for outage in facts.hangs for requests in outage.routes.values()}
    when_down = _outcomes_when_refused(facts) | _outcomes_without_backend(facts)
    if is_optional and (when_down - {"works"} or "fails" in when_hung):
        yield "optional-dependency-is-required"
    if dispensable and any(each.unready_after is not None for each in (facts.stopped, *facts.without_requests)):
        yield "readiness-follows-dependency"
    start = facts.start
    if start and (start.works_after_return is None or (dispensable and _at_start(start) != "serves")):
        yield "needs-dependency-to-start"


def _row(facts: DependencyFacts, path: str) -> Iterator[tuple[str, Cell]]:
    route = facts.routes[path]
    if not uses_dependency(route):
        yield "uses", Cell(NOT_USED)
        if facts.pile_up:
            stalls = facts.pile_up.frozen.routes[path].longest_wait > route.seconds + STALL
            yield "hang", Cell("stalls" if stalls else "works")
        return
    yield "refused", Cell(_when_refused(facts.stopped, path))
    if balanced := facts.without_backend:
        yield "returns_503", Cell(_when_refused(balanced.outage, path))
        if path in balanced.failing_calls:
            yield "calls_per_request", calls_cell(balanced.healthy_calls[path], balanced.failing_calls[path])
    if frozen := facts.frozen.get(path):
        yield "hang", _when_hung(frozen.routes[path])
    if facts.cut_off and path in facts.cut_off.routes:
        yield "unreachable", _when_hung(facts.cut_off.routes[path])
    if facts.failover:
        yield "failover", Cell(after_failure(facts.failover.routes[path]))


def _when_hung(requests: Requests) -> Cell:
    if requests.longest_wait > HANG_LIMIT:
        return Cell("hangs")
    return Cell(_works_or_fails(requests), requests.longest_wait)


def _outcomes_when_refused(facts: DependencyFacts) -> set[str]:
    return {_when_refused(facts.stopped, path) for path, route in facts.routes.items() if uses_dependency(route)}


def _outcomes_without_backend(facts: DependencyFacts) -> set[str]:
    if not (balanced := facts.without_backend):
        return set()
    return {_when_refused(balanced.outage, path) for path, route in facts.routes.items() if uses_dependency(route)}


def _without_body(route: str) -> str:
    return " ".join(route.split()[:2])


def _when_refused(outage: Outage, path: str) -> str:
    requests = outage.routes[path]
    return "hangs" if requests.longest_wait >= outage.seconds - ONSET else _works_or_fails(requests)


def _works_or_fails(requests: Requests) -> str:
    """Judge by the majority of the requests that ended, because the one in flight at the onset may go either way."""
    return "works" if 2 * requests.count(OK) > requests.count() - requests.count("unanswered") else "fails"


def _at_start(start: StartInOutage) -> str:
    if start.served_after is not None:
        return "serves"
    return "exits" if start.restart and start.restart.cause == "exit" else "waits"
