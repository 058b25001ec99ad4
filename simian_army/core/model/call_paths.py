"""The paths on which calls reach a fault's target, from its direct callers up to the workloads that serve users."""

from collections import defaultdict, deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

from simian_army.core.util.values import Value, replace


class CallPath(Value, omit_defaults=True):
    """How the requests to one workload can reach a fault's target. The ledger stores it, so rename nothing.

    - ``chain``: a shortest path from that workload to a direct caller, including both.
    - ``via``: the other workloads on any of its paths.
    - ``stands_in_for``: the direct caller through which all paths lead, and which gets the credit or the blame.
    """

    chain: tuple[str, ...]
    via: tuple[str, ...] = ()
    stands_in_for: str = ""

    @property
    def is_indirect(self) -> bool:
        """True if the workload calls the target only through others."""
        return len(self.chain) > 1


class CallPaths(Value):
    """The ``direct`` callers of a fault's target, and the ``callers`` of each workload that calls it at any depth.

    Beyond the first hop, only addresses, Ingress hosts and declared or tested dependencies count as calls.
    The ``hidden`` workloads are outside a GameDay object's namespace, so they are neither measured nor named.
    """

    direct: frozenset[str] = frozenset()
    callers: Mapping[str, Sequence[str]] = {}
    hidden: frozenset[str] = frozenset()

    @property
    def workloads(self) -> frozenset[str]:
        """The direct and indirect callers, including the hidden ones."""
        return self.direct.union(*self.callers.values())

    def restricted(self, providers: Collection[str], may_name: Callable[[str], bool]) -> CallPaths:
        """Return the paths without the fault's own workloads, and hide those that its run may not name."""
        direct = self.direct.difference(providers)
        edges = {name: [each for each in callers if each not in providers] for name, callers in self.callers.items()}
        reached = _walk(sorted(direct), lambda name: edges.get(name, ()))
        callers = {name: edges[name] for name in reached if name in edges}
        return CallPaths(direct, callers, frozenset(name for name in reached if not may_name(name)))

    def visible_callers(self, workload: str) -> list[str]:
        """Return the workloads that call this one, except the hidden ones."""
        return [name for name in self.callers.get(workload, ()) if name not in self.hidden]

    def path_from(self, workload: str) -> CallPath | None:
        """Return how a workload's calls reach the target; None if they do not, or only through hidden workloads."""
        next_hops = _walk(sorted(self.direct - self.hidden), self.visible_callers)
        if workload not in next_hops:
            return None
        chain = [workload]
        while next_hop := next_hops[chain[-1]]:
            chain.append(next_hop)

        called = defaultdict[str, list[str]](list)
        for name, callers in self.callers.items():
            for caller in callers:
                called[caller].append(name)
        via = _walk([workload], called.__getitem__).keys() - {workload} - self.hidden
        path = CallPath(tuple(chain), tuple(sorted(via)))

        # A direct caller also calls the target itself, so no workload behind it can be on all paths.
        first_reached = _walk([workload], lambda name: () if name in self.direct else called[name])
        is_only_way = path.is_indirect and self.direct.intersection(first_reached) == {chain[-1]}
        return replace(path, stands_in_for=chain[-1]) if is_only_way else path


def _walk(starts: Iterable[str], neighbours: Callable[[str], Iterable[str]]) -> dict[str, str]:
    """Map each workload that can be reached to its predecessor, nearest first. That of a start is empty."""
    predecessors = dict.fromkeys(starts, "")
    queue = deque(predecessors)
    while queue:
        name = queue.popleft()
        for neighbour in neighbours(name):
            if neighbour not in predecessors:
                predecessors[neighbour] = name
                queue.append(neighbour)
    return predecessors
