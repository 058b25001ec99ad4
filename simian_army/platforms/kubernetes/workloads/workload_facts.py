"""Look up the objects related to workloads, such as their disruption budgets, autoscalers and Services.

A few list requests cover many workloads. The results go in ``Target.facts``, under the keys defined in
``core/model/kubernetes/workload_facts.py``.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial

import msgspec

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.workload_facts import (
    API_EXTENSIONS,
    AUTOSCALERS,
    BUDGET_STATUS,
    BUDGETS,
    DEFAULT_REQUESTS,
    FROM_BUDGETS,
    LIMITS,
    PLACEMENT,
    RESCHEDULING,
    SERVICES,
    WEBHOOKS,
    WORKLOAD_FACTS,
    ApiExtension,
    Autoscaler,
    BudgetStatus,
    Limits,
    Mobility,
    Obstacle,
    Placement,
    ServedBy,
    minimum_pods,
)
from simian_army.core.util.amounts import Amount
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.grouping import group_by
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.kinds import AUTOSCALER, HPA, NODE, PDB, POD, SERVICE, Kind
from simian_army.platforms.kubernetes.api.listing import ObjectLists, run_in_parallel
from simian_army.platforms.kubernetes.api.metadata import Entry, Meta
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.argo_rollouts import REPLICA_FIELDS
from simian_army.platforms.kubernetes.objects.facts import at, items_at, pod_labels, pod_template
from simian_army.platforms.kubernetes.objects.nodes import LABELS, Node, NodeNeeds, Nodes
from simian_army.platforms.kubernetes.objects.ready_pods import ReadyPod, list_ready_pods
from simian_army.platforms.kubernetes.services.service_backends import (
    Backend,
    ClusterReader,
    match_services,
    read_endpoints,
)
from simian_army.platforms.kubernetes.workloads.admission import (
    Extensions,
    list_api_services,
    list_default_requests,
    list_webhooks,
)
from simian_army.platforms.kubernetes.workloads.blocked_budgets import failure_of, find_stuck_pods
from simian_army.platforms.kubernetes.workloads.disruption_budgets import (
    Budget,
    Budgets,
    Limit,
    LimitedWorkload,
    Scaled,
    autoscaler_of,
    floors,
    healthy_status,
    list_budgets,
    list_limits,
    scaled_by,
)
from simian_army.platforms.kubernetes.workloads.rescheduling import (
    PodConstraints,
    Rescheduling,
    Volumes,
    has_cluster_autoscaler,
    list_volumes,
)


class Workload(Value):
    """A summary of a workload, used to find its related objects, such as disruption budgets and Services.

    ``labels`` are its pods' labels, or None if it creates no pods. ``wanted`` is its desired pod count, or None if
    unknown. ``needs`` and ``constraints`` hold the pods' scheduling requirements.
    """

    scope: str
    kind: str
    name: str
    uid: str
    labels: Mapping[str, str] | None
    wanted: int | None
    backend: Backend
    needs: NodeNeeds = NodeNeeds()
    constraints: PodConstraints = PodConstraints()

    @property
    def scaled(self) -> Scaled:
        """The workload's ``(namespace, kind, name)``, used to look up the autoscalers that scale it."""
        return self.scope, self.kind, self.name

    @classmethod
    def of(cls, kind: Kind, metadata: Meta, obj: Json) -> Workload:
        """Build a ``Workload`` summary from a full Kubernetes object, such as a Deployment."""
        labels = pod_labels(kind.name.lower(), obj)
        wanted = at(obj, REPLICA_FIELDS.get(kind.name, ""))
        found = (metadata.namespace, kind.name, metadata.name, metadata.uid, labels)
        full_name = f"{metadata.namespace}/{kind.name}/{metadata.name}"
        backend = Backend.of(metadata.namespace, full_name, pod_template(kind.name.lower(), obj) or {})
        count = wanted if isinstance(wanted, int) else None
        return cls(*found, count, backend, NodeNeeds.of(obj), PodConstraints.of(obj))


class WorkloadFacts(Value):
    """Looks up the objects related to workloads, such as disruption budgets, and summarises them for ``Target.facts``.

    ``keep`` is how many of a workload's pods must stay ready. ``floors`` selects additional lower limits on the pod
    count: PodDisruptionBudgets, autoscaler minimums or both (see disruption_budgets.py).
    """

    lists: ObjectLists
    cluster: ClusterReader
    keep: Amount = Amount(1)
    floors: tuple[str, ...] = ()

    def read(self, names: Collection[str], workloads: Sequence[Workload], *, wide: bool) -> list[Json]:
        """Return the requested ``Target.facts`` entries for each workload. A value that cannot be read is None.

        Read failures are logged. With ``wide``, each kind of object is listed in a single request for all namespaces.
        """
        wanted = WORKLOAD_FACTS.intersection(names)
        scopes = {workload.scope for workload in workloads}
        if not wanted or not scopes:
            return [{}] * len(workloads)
        surroundings = self._read_surroundings(wanted, scopes, wide=wide)
        if SERVICES in wanted:
            surroundings = replace(surroundings, services=self._services(scopes, workloads, wide=wide))
        if RESCHEDULING in wanted:
            surroundings = self._for_rescheduling(surroundings, workloads)
        if BUDGET_STATUS in wanted:
            surroundings = replace(surroundings, stuck_pods=self._stuck_pods(surroundings, workloads))
        if AUTOSCALERS in wanted:
            surroundings = surroundings.at_minimum(workloads)
        return [
            {name: msgspec.to_builtins(_FACTS[name](surroundings, workload)) for name in wanted}
            for workload in workloads
        ]

    def _read_surroundings(self, wanted: Collection[str], scopes: Collection[str], *, wide: bool) -> RelatedObjects:
        places = [""] if wide else sorted(scopes)
        return RelatedObjects(
            keep=self.keep,
            floors=self.floors,
            budgets=list_budgets(self.lists, scopes, wide=wide) if FROM_BUDGETS & {*wanted} else Budgets({}),
            autoscalers=self._autoscalers(places, wanted),
            pods=self._ready_pods(places) if {LIMITS, PLACEMENT, RESCHEDULING} & {*wanted} else None,
            nodes=self._nodes() if {PLACEMENT, RESCHEDULING} & {*wanted} else None,
            webhooks=self._try("webhooks", list_webhooks) if {WEBHOOKS, API_EXTENSIONS} & {*wanted} else None,
            api_services=self._try("apiservices", list_api_services) if API_EXTENSIONS in wanted else None,
            default_requests=self._default_requests(places) if DEFAULT_REQUESTS in wanted else None,
        )

    def _for_rescheduling(self, related: RelatedObjects, workloads: Sequence[Workload]) -> RelatedObjects:
        """Add the objects that decide whether a pod could run on another node."""
        has_claims = any(workload.constraints.has_claims for workload in workloads)
        distinct_pods = {pod.uid: pod for pods in (related.pods or {}).values() for pod in pods}
        neighbours = group_by(distinct_pods.values(), lambda pod: pod.scope)
        return replace(
            related,
            volumes=self._try("persistentvolumes", list_volumes) if has_claims else {},
            neighbours=neighbours,
            has_cluster_autoscaler=has_cluster_autoscaler(self.lists),
        )

    def _stuck_pods(self, related: RelatedObjects, workloads: Sequence[Workload]) -> dict[tuple[str, str], list[str]]:
        """Return the long-unready pods whose eviction a budget blocks, by the budget's namespace and name."""
        stuck_pods: dict[tuple[str, str], list[str]] = {}
        for workload in workloads:
            for budget in related.budgets_over(workload) or ():
                if (budget.scope, budget.name) not in stuck_pods:
                    found = self._try(POD.plural, partial(find_stuck_pods, budget=budget.whole))
                    stuck_pods[budget.scope, budget.name] = found or []
        return stuck_pods

    def _try[T](self, resource: str, read: Callable[[ObjectLists], T]) -> T | None:
        """Return the result of ``read``, or None if it fails. A repeated failure is logged once."""
        try:
            found = read(self.lists)
        except PlatformError as error:
            self.lists.warnings.note(resource, str(error), resource=resource, name="all")
            return None
        self.lists.warnings.note(resource, "")
        return found

    def _default_requests(self, scopes: Sequence[str]) -> Mapping[str, set[str]] | None:
        return self._try("limitranges", lambda lists: list_default_requests(lists, scopes))

    def _autoscalers(self, scopes: Sequence[str], wanted: Collection[str]) -> Mapping[Scaled, Sequence[Json]] | None:
        """Return the autoscalers of each workload."""
        kinds = [HPA] if AUTOSCALERS in wanted or (LIMITS in wanted and HPA in self.floors) else []
        found = run_in_parallel(lambda scope: list_limits(self.lists, scope, kinds), scopes)
        result: defaultdict[Scaled, list[Json]] = defaultdict(list)
        for limit in (limit for limits in found for limit in limits):
            if limit.problem:
                warn("unreadable", resource=AUTOSCALER.plural, name="all", reason=limit.problem)
                return None
            for autoscaler in limit.found:
                result[scaled_by(autoscaler)].append(autoscaler)
        return result

    def _services(
        self, namespaces: Collection[str], workloads: Sequence[Workload], *, wide: bool
    ) -> Mapping[str, Sequence[Json]] | None:
        """Return the Services of each workload by its UID, or None if they cannot be read."""
        scopes = [""] if wide else sorted(namespaces)
        try:
            found = run_in_parallel(
                lambda scope: self.lists.collect(Call("list", SERVICE, scope), _read_service), scopes
            )
        except PlatformError as error:
            warn("unreadable", resource=SERVICE.plural, name="all", reason=str(error))
            return None
        services = [service for listed in found for service in listed]
        backends = [workload.backend for workload in workloads]
        matched = match_services(services, backends, partial(read_endpoints, self.cluster, wide=wide))
        return {workload.uid: own for workload, own in zip(workloads, matched, strict=True)}

    def _ready_pods(self, scopes: Sequence[str]) -> Mapping[str, Sequence[ReadyPod]] | None:
        """Return the ready pods, keyed by their workload's UID."""
        try:
            found = run_in_parallel(lambda scope: list_ready_pods(self.lists, scope), scopes)
        except PlatformError as error:
            warn("unreadable", resource=POD.plural, name="all", reason=str(error))
            return None
        return {owner: pods for by_owner in found for owner, pods in by_owner.items()}

    def _nodes(self) -> Nodes | None:
        try:
            return Nodes.of(self.lists.collect(Call("list", NODE), Node.of))
        except PlatformError as error:
            warn("unreadable", resource=NODE.plural, name="all", reason=str(error))
            return None


def _read_service(entry: Entry) -> Json | None:
    """Return a Service without its metrics ports, or None if it has no other ports."""
    service = entry.whole or {}
    ports = items_at(service, "spec.ports")
    for_clients = list(filter(is_for_clients, ports))
    if ports and not for_clients:
        return None
    return {"metadata": service.get("metadata"), "spec": {**(service.get("spec") or {}), "ports": for_clients}}


class RelatedObjects(Value):
    """The objects related to a set of workloads: their PDBs, autoscalers, Services and pods, and the cluster's nodes.

    A field is None if those objects were not requested or could not be read. ``minimums`` has the minimum pod count of
    each autoscaled workload by UID, and ``scaled_down`` has their budgets by namespace and name (see ``at_minimum``).
    """

    keep: Amount
    floors: tuple[str, ...]
    budgets: Budgets
    autoscalers: Mapping[Scaled, Sequence[Json]] | None
    pods: Mapping[str, Sequence[ReadyPod]] | None
    nodes: Nodes | None
    services: Mapping[str, Sequence[Json]] | None = None
    webhooks: Extensions | None = None
    api_services: Extensions | None = None
    default_requests: Mapping[str, set[str]] | None = None
    volumes: Volumes | None = None
    neighbours: Mapping[str, Sequence[ReadyPod]] = {}
    has_cluster_autoscaler: bool = False
    stuck_pods: Mapping[tuple[str, str], Sequence[str]] = {}
    minimums: Mapping[str, int] = {}
    scaled_down: Mapping[tuple[str, str], Budget] = {}

    def at_minimum(self, workloads: Sequence[Workload]) -> RelatedObjects:
        """Return a copy that reports budgets and limits as if every autoscaler had scaled down to its minimum."""
        minimums: dict[str, int] = {}
        budgets: dict[tuple[str, str], Budget] = {}
        covered: defaultdict[tuple[str, str], list[Workload]] = defaultdict(list)
        for workload in workloads:
            autoscalers = self.autoscalers_of(workload)
            if autoscalers and (least := minimum_pods(workload.wanted, autoscalers)):
                minimums[workload.uid] = least
                for budget in self.budgets_over(workload) or ():
                    budgets[budget.scope, budget.name] = budget
                    covered[budget.scope, budget.name].append(workload)
        scaled_down = {key: _scale_down(budget, covered[key], minimums) for key, budget in budgets.items()}
        return replace(self, minimums=minimums, scaled_down=scaled_down)

    def budgets_over(self, workload: Workload) -> list[Budget] | None:
        """Return the PodDisruptionBudgets that select the workload's pods."""
        budgets = self.budgets.over(workload.scope, workload.labels)
        return budgets and [self.scaled_down.get((budget.scope, budget.name), budget) for budget in budgets]

    def budget_names(self, workload: Workload) -> list[str] | None:
        """Return the names of the PodDisruptionBudgets that select the workload's pods; None if unknown."""
        budgets = self.budgets_over(workload)
        return None if budgets is None else [budget.name for budget in budgets]

    def budget_status(self, workload: Workload) -> list[BudgetStatus] | None:
        """Return the spec and status of each PodDisruptionBudget that selects the workload's pods; None if unknown."""
        budgets = self.budgets_over(workload)
        if budgets is None:
            return None
        return [
            replace(_status(each), stuck_pods=tuple(self.stuck_pods.get((each.scope, each.name), ())))
            for each in budgets
        ]

    def limits(self, workload: Workload) -> Limits | None:
        """Return the limits on how many pods the workload may lose, or None if they cannot be determined.

        The limits come from PodDisruptionBudgets, autoscaler minimums and the configured minimum of ready pods.
        """
        budgets = self.budgets_over(workload)
        pods = self._pods_of(workload)
        autoscalers = self.autoscalers if HPA in self.floors else {}
        if autoscalers is None or budgets is None or pods is None or workload.wanted is None:
            return None
        limits = [
            Limit(PDB, [budget.whole for budget in budgets if PDB in self.floors]),
            Limit(HPA, autoscalers.get(workload.scaled, ())),
        ]
        labels = workload.labels or {}
        found = (workload.scope, workload.kind, workload.name, labels)
        least = self.minimums.get(workload.uid)
        wanted = least or workload.wanted
        ready = min(len(pods), least) if least else len(pods)
        limited = LimitedWorkload(*found, ready=True, wanted=wanted)
        return Limits(self.keep.of(wanted), list(floors(limits, limited, ready)))

    def placement(self, workload: Workload) -> Placement | None:
        """Return the nodes and zones of the workload's pods, and how many other nodes and zones could run the pods."""
        pods = self._pods_of(workload)
        if pods is None or self.nodes is None:
            return None
        by_node: defaultdict[str, list[str]] = defaultdict(list)
        by_zone: defaultdict[str, list[str]] = defaultdict(list)
        for pod in pods:
            by_node[pod.node].append(pod.name)
            if zone := self.nodes.zones.get(pod.node):
                by_zone[zone].append(pod.name)
        needs = workload.needs
        nodes, zones = self.nodes.open_to(needs, by_zone)
        all_nodes, all_zones = self.nodes.open_to(NodeNeeds(tolerations=needs.tolerations), ())
        other_nodes = len(nodes) - sum(node in nodes for node in by_node)
        unused_nodes = len(all_nodes) - sum(node in all_nodes for node in by_node)
        return Placement(
            by_node,
            by_zone,
            other_nodes,
            other_zones=len(zones - by_zone.keys()),
            excluded_nodes=unused_nodes - other_nodes,
            excluded_zones=0 if needs.selects_one(LABELS["zone"]) else len(all_zones - zones - by_zone.keys()),
            obstacle=Obstacle.VOLUME if workload.constraints.has_claims else Obstacle.SELECTOR,
        )

    def mobility(self, workload: Workload) -> Mobility | None:
        """Return what ties the workload's pods to their nodes; None if unknown."""
        pods = self._pods_of(workload)
        constraints = workload.constraints
        volumes = self.volumes if constraints.has_claims else {}
        if pods is None or self.nodes is None or volumes is None:
            return None
        if workload.kind == "DaemonSet" or len(self.nodes.every) == 1:  # there is nowhere to move to
            return Mobility(len(pods))
        shared = [volumes.get((workload.scope, claim)) for claim in constraints.claims]
        spans_nodes = len({pod.node for pod in pods}) > 1  # so the driver does not enforce the access mode
        exclusive = [] if spans_nodes else [volume.claim for volume in shared if volume and volume.is_exclusive]
        neighbours = self.neighbours.get(workload.scope, ())
        search = Rescheduling(workload.needs, constraints, self.nodes, volumes, neighbours, self.has_cluster_autoscaler)
        try:
            return Mobility(len(pods), list(search.find_stranded(pods)), exclusive)
        except ValueError:  # the API server does not validate a Rollout's selectors
            return None

    def webhooks_of(self, workload: Workload) -> list[ApiExtension] | None:
        """Return the fail-closed webhooks that the workload serves; None if unknown."""
        return self._served(workload, self.webhooks)

    def extensions_of(self, workload: Workload) -> list[ApiExtension]:
        """Return the fail-closed webhooks and aggregated APIs that the workload is known to serve."""
        return (self.webhooks_of(workload) or []) + (self._served(workload, self.api_services) or [])

    def default_requests_of(self, workload: Workload) -> list[str] | None:
        """Return the resources that LimitRanges request for the workload's containers; None if unknown."""
        return None if self.default_requests is None else sorted(self.default_requests.get(workload.scope, ()))

    def autoscalers_of(self, workload: Workload) -> list[Autoscaler] | None:
        """Return the autoscalers that scale the workload; None if unknown."""
        known = self.autoscalers
        return None if known is None else [autoscaler_of(each) for each in known.get(workload.scaled, ())]

    def services_of(self, workload: Workload) -> list[ServedBy] | None:
        """Return the Services that route to the workload's pods; None if unknown."""
        if self.services is None or workload.labels is None:
            return None
        return [_served_by(service) for service in self.services[workload.uid]]

    def _served(self, workload: Workload, extensions: Extensions | None) -> list[ApiExtension] | None:
        services = self.services_of(workload)
        if services is None or extensions is None:
            return None
        return [each for service in services for each in extensions.get((workload.scope, service.name), ())]

    def _pods_of(self, workload: Workload) -> Sequence[ReadyPod] | None:
        return None if self.pods is None or workload.kind not in REPLICA_FIELDS else self.pods.get(workload.uid, ())


def _scale_down(budget: Budget, autoscaled: Sequence[Workload], minimums: Mapping[str, int]) -> Budget:
    """Return the budget with the status that it would have if these workloads ran their minimum number of pods."""
    expected = _status(budget).expected_pods
    if expected is None:
        return budget
    # The budget may select other pods too. During a scale-up, its count lags behind the replicas.
    others = max(0, expected - sum(workload.wanted or 0 for workload in autoscaled))
    pods = others + sum(minimums[workload.uid] for workload in autoscaled)
    status = {**budget.whole["status"], **healthy_status(budget.whole["spec"], pods)}
    return replace(budget, whole={**budget.whole, "status": status})


def _status(budget: Budget) -> BudgetStatus:
    spec, status = (at(budget.whole, part) or {} for part in ("spec", "status"))
    generation = at(budget.whole, "metadata.generation") or 0
    observed = status.get("observedGeneration") or 0
    counts = ("disruptionsAllowed", "currentHealthy", "expectedPods")
    known = [status.get(count) for count in counts] if observed >= generation else [None] * len(counts)
    result = BudgetStatus(budget.name, spec.get("minAvailable"), spec.get("maxUnavailable"), *known)
    return replace(result, failure=failure_of(budget.whole))


def is_for_clients(port: Json) -> bool:
    """Return True unless the Service port is a metrics port, judging by its name."""
    return "metrics" not in str(port.get("name"))


def _served_by(service: Json) -> ServedBy:
    known = items_at(service, "spec.ports")
    ports = [(port.get("targetPort") or port.get("port", 0), str(port.get("protocol"))) for port in known]
    return ServedBy(str(at(service, "metadata.name")), ports, bool(at(service, "spec.publishNotReadyAddresses")))


_FACTS: Mapping[str, Callable[[RelatedObjects, Workload], object]] = {
    BUDGETS: RelatedObjects.budget_names,
    BUDGET_STATUS: RelatedObjects.budget_status,
    LIMITS: RelatedObjects.limits,
    PLACEMENT: RelatedObjects.placement,
    AUTOSCALERS: RelatedObjects.autoscalers_of,
    SERVICES: RelatedObjects.services_of,
    RESCHEDULING: RelatedObjects.mobility,
    WEBHOOKS: RelatedObjects.webhooks_of,
    API_EXTENSIONS: RelatedObjects.extensions_of,
    DEFAULT_REQUESTS: RelatedObjects.default_requests_of,
}
