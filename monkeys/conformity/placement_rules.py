"""Pod placement rules, which check whether a workload would survive the loss of a node or a zone."""

from collections.abc import Mapping, Sequence
from itertools import chain, zip_longest
from math import ceil

from simian_army import Json, Target
from simian_army.core.model.entities import Health
from simian_army.core.model.kubernetes.fields import at, items_at
from simian_army.core.model.kubernetes.label_selectors import compile_selector
from simian_army.core.model.kubernetes.workload_facts import (
    LIMITS,
    PLACEMENT,
    REVISION_LABELS,
    MemberCount,
    Obstacle,
    autoscalers_of,
    limits_of,
    placement_of,
)
from simian_army.core.util.text import counted
from simian_army.core.util.values import Value, replace
from simian_army.monkeys.conformity.remedies import ROLLOUT, SCALING, change_pods, least_pods, more_pods, pod_spec_of
from simian_army.monkeys.conformity.rule import NODE, POD_LABELS, REPLICATED, ZONE, Problem, Rule

SELECTOR = "spec.selector"
TOPOLOGY = {NODE: "kubernetes.io/hostname", ZONE: "topology.kubernetes.io/zone"}
"""The node label that identifies each kind of failure domain."""


def check_one_node(target: Target) -> Problem | None:
    """Report a workload whose pods all run on one node although the cluster has others."""
    return _check_one(target, NODE)


def check_one_zone(target: Target) -> Problem | None:
    """Report a workload whose pods all run in one zone although the cluster has others, unless it selects that zone."""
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
    - ``excluded``: the number of further nodes or zones, which ``obstacle`` may rule out.
    - ``is_projected``: True if this is the expected spread at the autoscaler's minimum, not the current one.
    """

    place: str
    pods: Mapping[str, Sequence[str]]
    ready: frozenset[str]
    others: int
    excluded: int
    obstacle: Obstacle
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
        return replace(self, pods=remaining, ready=kept, others=self.others + emptied_count, is_projected=True)

    @property
    def fullest(self) -> str:
        """The node or zone with the most pods."""
        return max(sorted(self.pods), key=lambda name: len(self.pods[name]))

    @property
    def is_uneven(self) -> bool:
        """True if the pods are unevenly spread, so that one node or zone has more than its share."""
        return self._exceeds_share(len(self.pods) + self.others + self.excluded)

    @property
    def can_improve(self) -> bool:
        """True if the eligible nodes or zones alone would allow a more even spread."""
        return self._exceeds_share(len(self.pods) + self.others)

    def _exceeds_share(self, place_count: int) -> bool:
        return len(self.pods[self.fullest]) > ceil(len(self.ready) / max(place_count, 1))


def _spread(target: Target, place: str) -> Spread | None:
    """Return how a workload's ready pods are distributed over nodes or zones, depending on ``place``.

    Return None if the placement is unknown, or if there is nothing to spread: fewer than two pods are ready, or the
    cluster has only one node or zone. An autoscaled workload is judged at its minimum.
    """
    placement = placement_of(target.facts)
    if placement is None:
        return None

    ready = frozenset(chain.from_iterable(placement.nodes.values()))
    if place == NODE:
        spread = Spread(
            place, placement.nodes, ready, placement.other_nodes, placement.excluded_nodes, placement.obstacle
        )
    else:
        spread = Spread(
            place, placement.zones, ready, placement.other_zones, placement.excluded_zones, placement.obstacle
        )
    has_several_places = bool(spread.pods) and len(spread.pods) + spread.others + spread.excluded > 1

    autoscaler_minimum = least_pods(target) if autoscalers_of(target.facts) else None
    if autoscaler_minimum and autoscaler_minimum < len(ready):
        spread = spread.scale_down(autoscaler_minimum)
    return spread if has_several_places and len(spread.ready) > 1 else None


def _check_one(target: Target, place: str) -> Problem | None:
    spread = _spread(target, place)
    if spread is None or len(spread.pods[spread.fullest]) < len(spread.ready):
        return None
    others = f"{spread.others} other {place}{'s are' if spread.others > 1 else ' is'} available"
    if not spread.others:
        others = f"the cluster has {counted(spread.excluded, f'other {place}')}"
    return _spread_evenly(target, spread, f"all {len(spread.ready)} ready pods run {_in(spread)}, although {others}")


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
        return _spread_evenly(target, spread, problem)

    # The pods are already spread evenly, so only more replicas can help. Losing one of N places leaves (N - 1) / N of
    # them, so the workload needs must_stay * N / (N - 1) replicas, rounded up.
    place_count = max(2, len(spread.pods) + spread.others)
    needed = -(-limits.must_stay * place_count // (place_count - 1))
    advice = more_pods(target, needed)
    return Problem(f"{problem}; {advice.detail}", advice.remedy)


def _in(spread: Spread) -> str:
    when = " once the autoscaler is at its minimum" if spread.is_projected else ""
    return f"{'on' if spread.place == NODE else 'in'} {spread.place} {spread.fullest}{when}"


def _spread_evenly(target: Target, spread: Spread, problem: str) -> Problem:
    """Add the advice for spreading the pods, and a patch if that alone would move them."""
    place = spread.place
    advice = f"set topologySpreadConstraints for {TOPOLOGY[place]} in spec.template.spec"
    if spread.obstacle is Obstacle.VOLUME:
        return Problem(f"{problem}; {advice}. If a volume or selector ties a pod to its {place}, change that too")
    if not spread.can_improve:
        return Problem(
            f"{problem}; the pods' node selector, node affinity or nodeName rules out the other {place}s, so relax "
            f"it or add matching nodes{' there' if place == ZONE else ''}, and then {advice}"
        )
    if rival := _competing_setting(pod_spec_of(target), spread):
        return Problem(f"{problem}; {advice}, and check that the pods' {rival} allows an even spread")
    return _patch_constraint(target, place, problem, advice)


def _patch_constraint(target: Target, place: str, problem: str, advice: str) -> Problem:
    """Add the patch that sets a spread constraint, or explain why the existing constraint has no effect."""
    selector = target.facts.get(SELECTOR)
    if not isinstance(selector, Mapping):
        return Problem(f"{problem}; {advice}")

    constraints = items_at(pod_spec_of(target), "topologySpreadConstraints")
    present = next((each for each in constraints if each.get("topologyKey") == TOPOLOGY[place]), {})
    if present and not _would_select_pods(target, present, selector):
        return Problem(
            f"{problem}; the labelSelector of the topologySpreadConstraints for {TOPOLOGY[place]} does not match the "
            "workload's pods, so replace it with the workload's spec.selector"
        )
    constraint = {
        "maxSkew": 1,
        "topologyKey": TOPOLOGY[place],
        "whenUnsatisfiable": present.get("whenUnsatisfiable", "ScheduleAnyway"),
        "labelSelector": selector,
    }
    if revision := REVISION_LABELS.get(target.kind):
        # Otherwise the old pods count during the rollout, and all new pods land together somewhere else.
        constraint["matchLabelKeys"] = [revision]
    if constraint.items() <= present.items():  # the patch would change nothing
        return Problem(
            f"{problem}; the pods' topologySpreadConstraints apply only when they are scheduled, so check that the "
            f"other {place}s have free capacity, and restart the workload"
        )
    return change_pods(target, f"{problem}; {advice}", {"topologySpreadConstraints": [constraint]})


def _would_select_pods(target: Target, constraint: Json, selector: Json) -> bool:
    """Return whether a constraint selects the pods once patched with ``selector``, which retains its other terms."""
    present = constraint.get("labelSelector") or {}
    labels = {**(present.get("matchLabels") or {}), **(selector.get("matchLabels") or {})}
    try:
        matches = compile_selector({**present, **selector, "matchLabels": labels})
    except ValueError:
        return False
    return matches(target.facts.get(POD_LABELS) or {})


def _competing_setting(pod_spec: Json, spread: Spread) -> str:
    """Name a scheduling setting that could outweigh a new spread constraint, or stall its rollout; empty if none."""
    for affinity in ("podAffinity", "podAntiAffinity"):
        if at(pod_spec, f"affinity.{affinity}.requiredDuringSchedulingIgnoredDuringExecution"):
            return f"required {affinity}"
    if len(spread.pods) > 1:  # another constraint does not keep the pods out of an empty node or zone
        for constraint in items_at(pod_spec, "topologySpreadConstraints"):
            if constraint.get("topologyKey") != TOPOLOGY[spread.place]:
                return f"constraint for {constraint.get('topologyKey')}"
    return ""


SPREAD_FACTS = (PLACEMENT, SELECTOR, POD_LABELS, *ROLLOUT, *SCALING)

RULES = (
    Rule(
        "one-node",
        "warning",
        "All pods run on one node, so a node failure takes them all down.",
        check_one_node,
        facts=SPREAD_FACTS,
        kinds=REPLICATED,
    ),
    Rule(
        "one-zone",
        "warning",
        "All pods run in one zone, so a zone outage takes them all down.",
        check_one_zone,
        facts=SPREAD_FACTS,
        kinds=REPLICATED,
    ),
    Rule(
        "node-loss",
        "warning",
        "Losing one node would leave too few ready pods.",
        check_node_loss,
        facts=(*SPREAD_FACTS, LIMITS),
        kinds=REPLICATED,
        unless=("one-node",),
        survives=NODE,
    ),
    Rule(
        "zone-loss",
        "warning",
        "Losing one zone would leave too few ready pods.",
        check_zone_loss,
        facts=(*SPREAD_FACTS, LIMITS),
        kinds=REPLICATED,
        unless=("one-zone",),
        survives=ZONE,
    ),
)
