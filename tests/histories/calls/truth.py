"""Draw a system of services, the paths that its routes really take, and what happens to it during a fault.

Nothing here imports the product. Times are seconds after the fault's injection.
"""

import random
from dataclasses import dataclass, field

TARGET = "w0"

HOLD = 10.0
OUTAGE = (1.0, 5.0)
"""When the requests that reach the target fail, if the fault does harm. That is too brief to move their median."""

BROKEN_FROM = 4.0
"""When a bad release, or a scale to zero, begins to fail the requests that reach its workload."""

DISTURBANCES = (
    "bad release",
    "release in the baseline",
    "old release",
    "late release",
    "scale to zero",
    "failing route",
    "harmless fault",
    "delay elsewhere",
    "earlier delay",
    "outdated delay",
    "late DaemonSet status",
    "patient callers",
)

RELEASE_TIMES = {"bad release": 3.0, "release in the baseline": -5.0, "old release": -60.0, "late release": 20.0}


@dataclass(frozen=True)
class History:
    """One fault on ``TARGET``.

    - ``calls``: the workloads that each one is configured to call.
    - ``routes``: for each workload with a route, the workloads that its requests really reach, including itself.
    - ``other``: the workload that the ``disturbance`` concerns.
    - ``has_probe``: a configured probe reaches every workload. ``connects``: the target gets bare connections.
    """

    calls: dict[str, tuple[str, ...]]
    routes: dict[str, frozenset[str]]
    opted_out: frozenset[str] = field(default_factory=frozenset)
    is_harmful: bool = False
    disturbance: str = ""
    other: str = ""
    has_probe: bool = False
    connects: bool = False
    seed: int = 0

    @property
    def is_broken_by_other(self):
        return self.disturbance in ("bad release", "release in the baseline", "scale to zero")

    def paths(self, start, end=TARGET):
        """Return every path of calls from one workload to another."""
        found = []
        waiting = [(start,)]
        while waiting:
            path = waiting.pop()
            if path[-1] == end:
                found.append(path)
            else:
                waiting += [(*path, callee) for callee in self.calls[path[-1]] if callee not in path]
        return found

    def can_be_measured(self, workload):
        return workload in self.routes and workload not in self.opted_out

    def nearest_routes(self, target=TARGET):
        """Return the workloads that can be measured, and have a path to a target on which no other one can."""
        return {
            name
            for name in self.calls
            if name != target and self.can_be_measured(name)
            if any(not any(map(self.can_be_measured, path[1:-1])) for path in self.paths(name, target))
        }

    def accountable(self, workload):
        """Return the direct caller that is on all of a route's paths and has opted in, or else its own workload."""
        on_all_paths = set.intersection(*map(set, self.paths(workload)))
        direct = [name for name in on_all_paths if TARGET in self.calls[name] and name not in self.opted_out]
        return direct[0] if direct else workload


def draw_history(seed):
    draw = random.Random(f"calls {seed}")
    names = [f"w{number}" for number in range(draw.randint(3, 7))]
    calls = {TARGET: ()}
    for number, name in enumerate(names[1:], 1):
        calls[name] = tuple(
            sorted({draw.choice(names[max(0, number - 2) : number]), *_some(draw, names[:number], 0.1)})
        )
    if draw.random() < 0.2:  # a cycle, such as a callback
        calls[names[1]] += (names[-1],)
    if draw.random() < 0.5:  # a dependency that has nothing to do with the target
        calls[draw.choice(names[1:])] += ("side",)
    calls["side"] = ()

    with_route = {names[-1], *_some(draw, names[1:], 0.25)}
    disturbance = draw.choice(DISTURBANCES) if draw.random() < 0.75 else ""
    history = History(
        calls,
        routes={name: _draw_reach(draw, calls, name) for name in sorted(with_route)},
        opted_out=frozenset(_some(draw, names[1:], 0.15)),
        is_harmful=draw.random() < 0.5 or disturbance in ("old release", "late release", "harmless fault"),
        disturbance=disturbance,
        other=draw.choice(sorted(with_route) if disturbance == "failing route" else [*names[1:], "side"]),
        has_probe="release" in disturbance and draw.random() < 0.3,
        connects=draw.random() < 0.3,
        seed=seed,
    )
    if disturbance == "patient callers":  # their owners allow the requests to wait until the outage is over
        return History(**vars(history) | {"is_harmful": True, "connects": True})
    if history.is_broken_by_other or disturbance in ("delay elsewhere", "late DaemonSet status"):
        return History(**vars(history) | {"is_harmful": False})
    return history


def _some(draw, names, share):
    return [name for name in names if draw.random() < share]


def _draw_reach(draw, calls, start):
    """A route makes only some of the calls that its workloads are configured for."""
    reached = {start}
    waiting = [start]
    while waiting:
        callees = [name for name in _some(draw, calls[waiting.pop()], 0.8) if name not in reached]
        reached.update(callees)
        waiting += callees
    return frozenset(reached)
