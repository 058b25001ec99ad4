"""Follow the calls to a fault's target backwards, until each path has reached a caller with a route."""

from collections import deque
from collections.abc import Callable, Mapping

from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.callers import MAX_INDIRECT
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.model.targets import MOST_WORKLOADS
from simian_army.core.util.values import Value

TOO_MANY = Reason(Code.TOO_MANY_WORKLOADS, f"only the first {MOST_WORKLOADS} callers are measured")


class NearestRoutes[T](Value):
    """The ``routes`` of the callers to measure, nearest first, and why other callers are not measured (``gaps``).

    A caller that is measured through its own callers has no gap.
    """

    routes: Mapping[str, T]
    gaps: Mapping[str, Reason]


def find_nearest_routes[T](
    paths: CallPaths, read_routes: Callable[[str], T | Reason], is_doubtful: Callable[[T], bool] = lambda _routes: False
) -> NearestRoutes[T]:
    """Return the nearest callers that have routes. ``read_routes`` returns one caller's, or why it has none.

    The search continues past a caller whose routes are doubtful, such as a path on a gRPC port.
    """
    routes = dict[str, T]()
    gaps = dict[str, Reason]()
    queue = deque(sorted(paths.direct - paths.hidden))
    seen = set(queue)
    while queue:
        caller = queue.popleft()
        found = read_routes(caller)
        if isinstance(found, Reason):
            gaps[caller] = found
            # A workload without pods passes on no calls, and its callers would be outside our network too.
            is_last = found.code in (Code.NO_PODS, Code.OUTSIDE_CLUSTER)
        elif len(routes) < MOST_WORKLOADS:
            routes[caller] = found
            is_last = not is_doubtful(found)
        else:
            gaps[caller] = TOO_MANY
            is_last = True

        if is_last or len(routes) == MOST_WORKLOADS:
            continue
        room = MAX_INDIRECT - len(seen - paths.direct)  # each one costs API requests, while the fault waits
        further = [name for name in paths.visible_callers(caller) if name not in seen][:room]
        queue += further
        seen.update(further)
    return NearestRoutes(routes, _open_gaps(paths, routes, gaps))


def _open_gaps(paths: CallPaths, routes: Mapping[str, object], gaps: Mapping[str, Reason]) -> dict[str, Reason]:
    """Return the gaps that no route covers. Of the indirect callers, name only a few that could have a route."""
    covered = {name for path in map(paths.path_from, routes) if path for name in path.via}
    uncovered = {name: gap for name, gap in gaps.items() if name not in covered}
    direct = [name for name in uncovered if name in paths.direct]
    served = [name for name, gap in uncovered.items() if gap.code not in (Code.NO_SERVICE, Code.NO_PODS)]
    indirect = [name for name in served if name not in paths.direct]
    return {name: uncovered[name] for name in (*direct, *indirect[:MOST_WORKLOADS])}
