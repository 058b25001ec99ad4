"""The data of a partial drain, which cordons nodes but evicts only the pods that every guard allows."""

from collections.abc import Mapping, Sequence

from simian_army.core.model.entities import Target
from simian_army.core.util.values import Value

EXPLAINED = 20
"""The number of workloads for which a message explains why they stay. The others are only named."""


class DrainedArea(Value):
    """The names of the nodes that pods must leave. For a zone, ``zones`` is the number of zones in the cluster."""

    nodes: frozenset[str]
    zones: int = 0


class PartialDrain(Value):
    """The guards' view of a partial drain, besides the pods that it evicts.

    - ``staying``: the other pods on the nodes.
    - ``namespaces``: the namespaces of all these pods, evicted or not.
    - ``zones``: as in ``DrainedArea``.
    - ``reasons``: why pods stay, by workload. It omits pods that no drain evicts, such as those of DaemonSets.
    """

    staying: Sequence[Target] = ()
    namespaces: frozenset[str] = frozenset()
    zones: int = 0
    reasons: Mapping[str, str] = {}


def describe_left_running(reasons: Mapping[str, str]) -> list[str]:
    """Return sentences that name the workloads whose pods stay, and why."""
    names = list(reasons)
    sentences = [f"left running: {name}, {reasons[name]}" for name in names[:EXPLAINED]]
    if others := names[EXPLAINED:]:
        sentences.append(f"also left running: {', '.join(others)}")
    return sentences
