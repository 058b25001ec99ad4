"""Pod placement rules, which check whether a workload would survive the loss of a node or a zone."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import chain, zip_longest
from math import ceil

from simian_army import Target
from simian_army.core.kubernetes.workload_facts import (
    LIMITS,
    PLACEMENT,
    MemberCount,
    autoscalers_of,
    limits_of,
    placement_of,
)
from simian_army.core.model import Health
from simian_army.core.values import Value
from simian_army.monkeys.conformity.remedies import ROLLOUT, SCALING, change_pods, least_pods, more_pods
from simian_army.monkeys.conformity.rule import NODE, ZONE, Problem, Rule

SELECTOR = "spec.selector"
TOPOLOGY = {NODE: "kubernetes.io/hostname", ZONE: "topology.kubernetes.io/zone"}
"""The node label that identifies each kind of failure domain."""


def check_one_node(target: Target) -> Problem | None:
    """Report a workload whose pods all run on one node although other nodes are available."""
    return _check_one(target, NODE)


def check_one_zone(target: Target) -> Problem | None:
    """Report a workload whose pods all run in one zone although other zones are available."""
    return _check_one(target, ZONE)


def check_node_loss(target: Target) -> Problem | None:
    """Report a workload that would drop below its required number of ready pods if one node failed."""
    return _check_loss(target, NODE)


def check_zone_loss(target: Target) -> Problem | None:
    """Report a workload that would drop below its required number of ready pods if one zone failed."""
    return _check_loss(target, ZONE)


class Spread(Value):
    """How the ready pods of a workload are spread over nodes or zones.

    - ``place``: the kind of failure domain, ``node`` or ``zone``.
    - ``pods``: the pod names in each node or zone.
    - ``ready``: the names of all ready pods, including those whose zone is unknown.
    - ``others``: the number of other nodes or zones that could run the pods.
    - ``is_projected``: True if this is the expected spread at the autoscaler's minimum, not the current one.
    """

    place: str
    pods: Mapping[str, Sequence[str]]
    ready: frozenset[str]
    others: int
    is_projected: bool = False

    def scale_down(self, count: int) -> Spread:
        """Return the spread of ``count`` pods in the best case, in which the fullest places lose their pods first."""
        unplaced = sorted(self.ready.difference(*self.pods.values()))
        pods_by_place = [self.pods[name] for name in sorted(self.pods)]
        # Keep one pod from each place in turn, until there are enough.
        rounds = zip_longest(*pods_by_place, unplaced)
        in_turn = [pod for pod in chain.from_iterable(rounds) if pod]
        kept = frozenset(in_turn[:count])

        remaining = {}
        for name, pods in self.pods.items():
            if kept_here := kept.intersection(pods):
                remaining[name] = sorted(kept_here)
        emptied_count = len(self.pods) - len(remaining)
        return Spread(self.place, remaining, kept, self.others + emptied_count, is_projected=True)

    @property
    def fullest(self) -> str:
        """The node or zone with the most pods."""
        return max(sorted(self.pods), key=lambda name: len(self.pods[name]))

    @property
    def is_uneven(self) -> bool:
        """True if the pods are unevenly spread, so that one node or zone has more than its share."""
        fullest_count = len(self.pods[self.fullest])
        place_count = len(self.pods) + self.others
        return fullest_count > ceil(len(self.ready) / place_count)


def _spread(target: Target, place: str) -> Spread | None:
    """Return how a workload's ready pods are distributed over nodes or zones, depending on ``place``.

    Return None if the placement is unknown, or if there is nothing to spread: fewer than two pods are ready, or only
    one node or zone is available. An autoscaled workload is judged at its minimum.
    """
    placement = placement_of(target.facts)
    if placement is None:
        return None

    ready = frozenset(chain.from_iterable(placement.nodes.values()))
    if place == NODE:
        spread = Spread(place, placement.nodes, ready, placement.other_nodes)
    else:
        spread = Spread(place, placement.zones, ready, placement.other_zones)
    has_several_places = bool(spread.pods) and len(spread.pods) + spread.others > 1

    autoscaler_minimum = least_pods(target) if autoscalers_of(target.facts) else None
    if autoscaler_minimum and autoscaler_minimum < len(ready):
        spread = spread.scale_down(autoscaler_minimum)
    return spread if has_several_places and len(spread.ready) > 1 else None


def _check_one(target: Target, place: str) -> Problem | None:
    spread = _spread(target, place)
    if spread is None or len(spread.pods[spread.fullest]) < len(spread.ready):
        return None
    others = f"{spread.others} other {place}{'s are' if spread.others > 1 else ' is'} available"
    return _spread_evenly(target, place, f"all {len(spread.ready)} ready pods run {_in(spread)}, although {others}")


def _check_loss(target: Target, place: str) -> Problem | None:
    """Check that a workload would have enough ready pods after losing the node or zone that hosts the most pods.

    At least ``safety.quorum.keep`` pods must remain. If the pods are spread unevenly, enough must also remain to
    satisfy the workload's PodDisruptionBudget and its autoscaler's minimum.

    Evenly spread workloads are exempt from that second check, to avoid false positives. A PodDisruptionBudget may exist
    only to slow down evictions, and a workload that is scaled down to its minimum never has pods to spare.
    """
    spread = _spread(target, place)
    limits = limits_of(target.facts)
    if spread is None or limits is None:
        return None

    lost = frozenset(spread.pods[spread.fullest])
    ready_count = len(spread.ready)
    # Count as the quorum guard would for a fault that stops the lost pods, with no other fault active.
    health = Health(whole=None, ready=ready_count, wanted=ready_count, detail="", up=spread.ready)
    count = MemberCount(health, ours=frozenset(), going=lost)
    reasons = []
    if not count.leaves(limits.must_stay):
        reasons.append(f"{limits.must_stay} must stay ready (safety.quorum.keep)")
    if spread.is_uneven:
        reasons += [floor.detail for floor in limits.floors if floor.room is not None and not count.has_room(floor)]
    if not reasons:
        return None

    problem = (
        f"{len(lost)} of {ready_count} ready pods run {_in(spread)}, so losing that {place} would leave too few pods: "
        f"{'; '.join(reasons)}"
    )
    if spread.is_uneven:
        return _spread_evenly(target, place, problem)

    # The pods are already spread evenly, so only more replicas can help. Losing one of N places leaves (N - 1) / N of
    # them, so the workload needs must_stay * N / (N - 1) replicas, rounded up.
    place_count = len(spread.pods) + spread.others
    needed = -(-limits.must_stay * place_count // (place_count - 1))
    advice = more_pods(target, needed)
    return Problem(f"{problem}; {advice.detail}", advice.remedy)


def _in(spread: Spread) -> str:
    when = " once the autoscaler is at its minimum" if spread.is_projected else ""
    return f"{'on' if spread.place == NODE else 'in'} {spread.place} {spread.fullest}{when}"


def _spread_evenly(target: Target, place: str, problem: str) -> Problem:
    detail = f"{problem}; set topologySpreadConstraints for {TOPOLOGY[place]} in spec.template.spec"
    selector = target.facts.get(SELECTOR)
    if not isinstance(selector, Mapping):
        return Problem(detail)
    constraint = {"maxSkew": 1, "topologyKey": TOPOLOGY[place], "whenUnsatisfiable": "ScheduleAnyway"}
    return change_pods(target, detail, {"topologySpreadConstraints": [{**constraint, "labelSelector": selector}]})


SPREAD_FACTS = (PLACEMENT, SELECTOR, *ROLLOUT, *SCALING)

RULES = (
    Rule(
        "one-node",
        "warning",
        "All pods run on one node, so a node failure takes them all down.",
        check_one_node,
        facts=SPREAD_FACTS,
    ),
    Rule(
        "one-zone",
        "warning",
        "All pods run in one zone, so a zone outage takes them all down.",
        check_one_zone,
        facts=SPREAD_FACTS,
    ),
    Rule(
        "node-loss",
        "warning",
        "Losing one node would leave too few ready pods.",
        check_node_loss,
        facts=(*SPREAD_FACTS, LIMITS),
        unless=("one-node",),
        survives=NODE,
    ),
    Rule(
        "zone-loss",
        "warning",
        "Losing one zone would leave too few ready pods.",
        check_zone_loss,
        facts=(*SPREAD_FACTS, LIMITS),
        unless=("one-zone",),
        survives=ZONE,
    ),
)
