"""Data about a workload that is not in its own manifest: its disruption budgets, limits and pod placement.

The data is stored in ``Target.facts`` as plain JSON when a monkey requests it. The engine supplies the fault history
(``HISTORY``), and the platform supplies the rest, using None for anything that it cannot read.

The functions below convert the JSON to typed values. They return None if the data is missing or malformed.
"""

from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import Any

import msgspec

from simian_army.core.model.entities import Floor, Health, Json
from simian_army.core.util.conversion import convert
from simian_army.core.util.values import Value

BUDGETS = "budgets"
"""The key in ``Target.facts`` for the PodDisruptionBudgets that select a workload's pods, sorted by name."""

BUDGET_STATUS = "budget_status"
"""The key in ``Target.facts`` for the ``BudgetStatus`` of each of a workload's PodDisruptionBudgets."""

LIMITS = "limits"
"""The key in ``Target.facts`` for a workload's ``Limits``: how many of its pods must stay ready."""

PLACEMENT = "placement"
"""The key in ``Target.facts`` for the ``Placement`` of a workload's ready pods: their nodes and zones."""

AUTOSCALERS = "autoscalers"
"""The key in ``Target.facts`` for a workload's list of ``Autoscaler`` entries, which may be empty."""

SCALED_OBJECT = "ScaledObject"
"""The ``kind`` of KEDA's custom resource. KEDA creates a HorizontalPodAutoscaler for each ScaledObject."""

SERVICES = "services"
"""The key in ``Target.facts`` for the Services that expose a workload's pods, as a list of ``ServedBy`` entries."""

RESCHEDULING = "rescheduling"
"""The key in ``Target.facts`` for a workload's ``Mobility``."""

WEBHOOKS = "webhooks"
"""The key in ``Target.facts`` for the fail-closed webhooks that a workload serves. It needs ``SERVICES``."""

API_EXTENSIONS = "api_extensions"
"""Like ``WEBHOOKS``, but it includes aggregated APIs, and omits whatever cannot be read."""

DEFAULT_REQUESTS = "default_requests"
"""The key in ``Target.facts`` for the resources, such as ``cpu``, that a LimitRange requests for each container."""

TEMPLATE_FROM = "template_from"
"""The key in ``Target.facts`` for the Deployment that an Argo Rollout's ``workloadRef`` names; empty if none.

If it is requested, the Rollout's other facts describe that Deployment's pod template.
"""

OWNER_PODS = "owner_pods"
"""The key in ``Target.facts`` for the number of running pods that a pod's controller has; 0 for a bare pod.

It is None for the pods of Deployments, StatefulSets, DaemonSets and Rollouts. A search that requests it omits those
pods, unless it also requests ``ALL_PODS``.
"""

ALL_PODS = "all_pods"

DECLARED_REPLICAS = "status.declaredReplicas"
"""The key in ``Target.facts`` for a manifest's replicas, before an autoscaler changes them. Only files have it."""

REVISION_LABELS = {"deployment": "pod-template-hash", "rollout": "rollouts-pod-template-hash"}
"""The pod label that distinguishes a workload's revisions, by kind."""

OBJECT = "object"
"""The key in ``Target.facts`` for the complete object, as the API server returns it."""

OWN_NAMESPACE = "namespace"
"""The key in ``Target.facts`` that holds the UID and Simian Army annotations of the workload's namespace."""

TODAY = "today"
"""The key in ``Target.facts`` for the current UTC date, such as ``2027-03-31``.

The date is passed in this way because monkeys must not read the clock themselves.
"""

HISTORY = "history"
"""The key in ``Target.facts`` for a workload's fault ``History``. The engine fills it in from the ledger."""

HISTORY_DAYS = 180
"""How many days to look back in the ledger for a workload's faults and resilience tests.

A conformity run reads the whole period, so a longer one is slower. With a much shorter one, a rarely tested workload
would have too few recovery times to show a trend.
"""

SOURCES = {
    BUDGETS: "PodDisruptionBudgets",
    BUDGET_STATUS: "PodDisruptionBudgets",
    LIMITS: "pods, PodDisruptionBudgets or HorizontalPodAutoscalers",
    PLACEMENT: "pods or nodes",
    RESCHEDULING: "pods, nodes or PersistentVolumes",
    WEBHOOKS: "Services or webhook configurations",
}
"""Maps keys in ``Target.facts`` to the Kubernetes resources that their values are read from."""

FROM_BUDGETS = frozenset({BUDGETS, BUDGET_STATUS, LIMITS})
"""The keys in ``Target.facts`` whose values are computed from PodDisruptionBudgets."""

HELPFUL = frozenset({AUTOSCALERS, SERVICES, API_EXTENSIONS, DEFAULT_REQUESTS})
"""The ``Target.facts`` keys that are optional for conformity rules.

Without this data, a rule judges the workload at its current size, or gives less specific advice.
"""

WORKLOAD_FACTS = HELPFUL.union(SOURCES)


class BudgetFailure(Value):
    """The disruption controller's ``reason`` for not counting a budget's pods, and how to fix it."""

    reason: str
    advice: str
    command: str = ""


class BudgetStatus(Value, rename="camel"):
    """A PodDisruptionBudget's requirement (``minAvailable`` or ``maxUnavailable``) and the pod counts in its status.

    The fields have the same names and meanings as in the Kubernetes API. The counts are None until the controller has
    observed the current spec. If ``AUTOSCALERS`` is requested too, the counts are those at the autoscalers' minimum.

    - ``failure``: why the controller cannot compute the counts, which blocks all evictions.
    - ``stuck_pods``: the pods that have long been unready, and that the budget does not allow to be evicted.
    """

    name: str
    min_available: int | str | None = None
    max_unavailable: int | str | None = None
    disruptions_allowed: int | None = None
    current_healthy: int | None = None
    expected_pods: int | None = None
    failure: BudgetFailure | None = None
    stuck_pods: tuple[str, ...] = ()


class Limits(Value):
    """The limits that the quorum guard uses to decide how many of a workload's pods must stay ready.

    - ``must_stay``: the minimum number of ready pods, according to the ``safety.quorum.keep`` setting.
    - ``floors``: PodDisruptionBudgets and autoscalers, each with the number of pods that may be disrupted (``room``).
    """

    must_stay: int
    floors: Sequence[Floor]


class Obstacle(StrEnum):
    """The reason why a pod cannot use other nodes."""

    SELECTOR = "selector"
    VOLUME = "volume"
    LOCAL_VOLUME = "local-volume"
    ANTI_AFFINITY = "anti-affinity"


class Placement(Value):
    """The nodes and zones where a workload's ready pods run, and how many others are available.

    - ``nodes``: pod names by node, such as ``{"node-1": ["web-1", "web-2"]}``.
    - ``zones``: pod names by zone. Pods on nodes without a zone are omitted.
    - ``other_nodes``, ``other_zones``: how many other nodes and zones in the cluster accept new pods.
    - ``excluded_nodes``, ``excluded_zones``: how many more would, if it were not for ``obstacle``. No zones are counted
      for a workload that explicitly selects one.
    """

    nodes: Mapping[str, Sequence[str]]
    zones: Mapping[str, Sequence[str]]
    other_nodes: int
    other_zones: int
    excluded_nodes: int = 0
    excluded_zones: int = 0
    obstacle: Obstacle = Obstacle.SELECTOR


class StrandedPod(Value):
    """A ready pod that no other node could run. ``may_get_node`` is True if a node autoscaler might add one."""

    name: str
    node: str
    obstacle: Obstacle
    may_get_node: bool
    claim: str = ""


class Mobility(Value):
    """Which of a workload's ``ready`` pods cannot move, and which of their shared claims only one node can mount."""

    ready: int
    stranded: Sequence[StrandedPod] = ()
    exclusive_claims: Sequence[str] = ()


class ApiExtension(Value):
    """A fail-closed admission webhook or an aggregated API.

    - ``source``: the kind and name of the object that registers it.
    - ``intercepts``: which of ``pods`` and ``pods/binding`` the webhook must admit whenever its selectors match.
    """

    source: str
    webhook: str = ""
    intercepts: Sequence[str] = ()
    namespace_selector: Mapping[str, Any] = {}
    object_selector: Mapping[str, Any] = {}


class Autoscaler(Value):
    """A workload's HorizontalPodAutoscaler (HPA), or the KEDA ScaledObject that created the HPA.

    ``least`` and ``most`` are the minimum and maximum replica counts. ``field`` is the name of the field that sets the
    minimum.
    """

    kind: str
    name: str
    field: str
    least: int
    most: int

    @property
    def may_leave_none(self) -> bool:
        """True if KEDA may scale the workload to zero pods, which is possible even though the HPA's minimum is 1."""
        return self.kind == SCALED_OBJECT and self.least <= 1


class ServedBy(Value):
    """A Service that routes traffic to a workload. ``ports`` lists its ``(targetPort, protocol)`` pairs.

    Metrics ports are omitted because no client depends on them. A Service with only metrics ports is omitted too.
    ``publishes_unready`` is its ``publishNotReadyAddresses``.
    """

    name: str
    ports: Sequence[tuple[int | str, str]]
    publishes_unready: bool = False


class PastFault(Value):
    """A fault that affected the workload, and its outcome: ``clean``, ``bad`` or ``inconclusive``.

    - ``kind``: the fault kind. ``run``: the ID of its run.
    - ``days``: the number of days since its outcome was recorded. ``date``: that day in UTC, as ``YYYY-MM-DD``.
    - ``seconds``: how long the workload took to recover; None if unknown.
    - ``steady_state``: ``held``, ``broken`` or ``inconclusive``; empty if it was not measured.
    - ``requests``: how many probe requests were sent to the workload between the injection and the outcome. Probes
      that only open a connection do not count. Without probe requests, the real requests that were measured.
    - ``probes``: the configured probes that sent those requests; empty if they went to the workload's own Service.
    - ``lost``: how many requests to the workload, its callers or a configured probe failed.
    - ``members``: the StatefulSet pods that it lost, by role or name. ``broke_caller``: that loss failed a caller.
    - ``is_closed``: that failure, or its own, is no longer open. ``last_retest``: why the latest retest did not count.
    - ``qualifier``: what its pass leaves unproven, such as ``unmeasured``.
    """

    kind: str
    run: str
    days: float
    outcome: str
    seconds: float | None = None
    steady_state: str = ""
    requests: int = 0
    probes: tuple[str, ...] = ()
    lost: int = 0
    members: tuple[str, ...] = ()
    broke_caller: bool = False
    is_closed: bool = False
    last_retest: str = ""
    date: str = ""
    qualifier: str = ""


class History(Value):
    """A workload's faults in the last ``HISTORY_DAYS`` days, and the commands for injecting new ones.

    - ``faults``: newest first.
    - ``opted_in``: True if the workload's pods may receive faults.
    - ``days``: the workload's age in days; None if unknown.
    - ``commands``: maps each fault kind to the command that injects it into the workload's pods. Only fault kinds that
      a configured monkey can inject are included.
    """

    faults: Sequence[PastFault] = ()
    opted_in: bool = False
    days: float | None = None
    commands: Mapping[str, str] = {}


def budget_status_of(facts: Json) -> list[BudgetStatus] | None:
    """Return the status of each PodDisruptionBudget that selects the workload's pods."""
    return _read(facts, BUDGET_STATUS, list[BudgetStatus])


def limits_of(facts: Json) -> Limits | None:
    """Return the constraints, such as PodDisruptionBudgets, that require some of the workload's pods to stay ready."""
    return _read(facts, LIMITS, Limits)


def placement_of(facts: Json) -> Placement | None:
    """Return the nodes and zones in which the workload's ready pods run."""
    return _read(facts, PLACEMENT, Placement)


def mobility_of(facts: Json) -> Mobility | None:
    """Return what ties the workload's pods to their nodes."""
    return _read(facts, RESCHEDULING, Mobility)


def extensions_of(facts: Json, name: str) -> list[ApiExtension] | None:
    """Return the workload's ``WEBHOOKS`` or ``API_EXTENSIONS``, depending on ``name``."""
    return _read(facts, name, list[ApiExtension])


def autoscalers_of(facts: Json) -> list[Autoscaler] | None:
    """Return the workload's autoscalers, or None if they are unknown."""
    return _read(facts, AUTOSCALERS, list[Autoscaler])


def minimum_pods(replicas: int | None, autoscalers: Sequence[Autoscaler]) -> int | None:
    """Return a workload's minimum pod count (its autoscaler's minimum, or else its replicas), or None if unknown."""
    is_idle = replicas == 0 and any(scaler.may_leave_none for scaler in autoscalers)
    if not replicas and not is_idle:  # only KEDA scales a workload up from zero
        return replicas
    return min((scaler.least for scaler in autoscalers), default=replicas)


def services_of(facts: Json) -> list[ServedBy] | None:
    """Return the Services that select the workload's pods."""
    return _read(facts, SERVICES, list[ServedBy])


def history_of(facts: Json) -> History | None:
    """Return the workload's recent fault history."""
    return _read(facts, HISTORY, History)


def _read[T](facts: Json, name: str, kind: type[T]) -> T | None:
    if facts.get(name) is None:
        return None
    try:
        return convert(facts[name], kind)
    except msgspec.ValidationError:
        return None


class MemberCount(Value):
    """Calculates how many of a group's replicas (pods or instances) would stay ready if another fault were injected.

    ``ours`` holds the replicas that already have an active fault. They may still be reported as ready if that fault has
    not taken effect yet. ``going`` holds the replicas that the new fault would take down. A replica that is in both
    sets is counted only once.
    """

    health: Health
    ours: frozenset[str]
    going: frozenset[str]

    @property
    def still_ready(self) -> frozenset[str]:
        """The IDs of the pods or instances that have an active fault but are still reported as ready."""
        return self.ours & self.health.up

    @property
    def after(self) -> int:
        """How many pods or instances will be ready once the active faults and the proposed fault take effect."""
        return len(self.health.up - self.ours - self.going)

    @property
    def missing(self) -> int:
        """How many of the desired pods or instances are unavailable for reasons other than an injected fault."""
        return self.health.wanted - len(self.health.up) - len(self.ours - self.health.up)

    def leaves(self, must_stay: int) -> bool:
        """Return True if the proposed fault would leave at least ``must_stay`` pods or instances ready."""
        return self.after >= must_stay

    def has_room(self, floor: Floor) -> bool:
        """Return True if the proposed fault and the active faults together would not violate ``floor``.

        ``floor`` is a lower limit on the group's size, such as a PodDisruptionBudget. Return False if the number of
        allowed disruptions is unknown.
        """
        return floor.room is not None and floor.room >= len(self.still_ready | self.going)
