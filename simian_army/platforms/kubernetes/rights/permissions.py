"""Compute the RBAC permissions that Simian Army needs for a given configuration.

Three programs need them: the agent; the watchdog, which reverts faults if the agent dies; and ``simian leave``, which
uninstalls both.

``simian check`` verifies that the cluster grants these permissions, and ``simian rbac`` prints them. Helm templates
cannot run this code, so the chart lists the same permissions in ``files/rights.json``. Tests check that the two match.

Tests also use a real API server's audit log to find missing or unused permissions. They cannot check ``create`` on
``pods/exec`` this way: the server requires that permission but never logs it.

The agent can always list nodes and pods, so that it can find and revert faults that were injected under an earlier
configuration.

Reading the fleet key needs no permission, because the chart passes the key in an environment variable. The
chart does not mount the key as a Secret volume, because the file would be group-readable.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Literal, NamedTuple

from simian_army.core.fault_options import BLAST_RADIUS, TARGET, FaultOptions, Permission
from simian_army.core.model.entities import Selector
from simian_army.core.model.kubernetes import workload_facts
from simian_army.core.model.kubernetes.workload_facts import (
    API_EXTENSIONS,
    AUTOSCALERS,
    DEFAULT_REQUESTS,
    FROM_BUDGETS,
    LIMITS,
    RESCHEDULING,
    SERVICES,
    TEMPLATE_FROM,
)
from simian_army.core.model.restricted_operators import POLICY_CHECK_POD
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import (
    API_SERVICE,
    ARGO_ROLLOUT,
    AUTOSCALER_STATUS,
    GAME_DAY,
    HPA,
    KINDS,
    MAKERS,
    MUTATING,
    PDB,
    PLATFORM,
    POLICY_REPORTS,
    VALIDATING,
    WEBHOOKS,
    find_kind,
)
from simian_army.platforms.kubernetes.api.settings import ClusterSettings, summary_name

EXEC = (("pods", "exec"), ("pods", "ephemeralcontainers"))
"""The RBAC resources and subresources that allow any command in a pod. They are granted only with ``exec: true``."""

RUNS_OUR_IMAGE = frozenset({("create", "apps", "deployments", ""), ("patch", "", "pods", "ephemeralcontainers")})
"""The permissions with which a fault runs our image, in proxy pods or in an ephemeral container."""

TELL: Permission = ("create", "", "events", "")
"""The permission to create Events when a fault starts and ends. Faults still run without it."""

_LIST_PODS: Permission = ("list", "", "pods", "")


class PermissionNeeds(Value):
    """The inputs that determine which RBAC permissions are needed in a cluster.

    - ``kinds``: the faults that the monkeys may inject; ``finds``: the selectors that they use to find targets.
    - ``references``: whether a rollback first checks that the old revision's ConfigMaps still exist. The rollback
      continues if this permission is missing.
    - ``callers``: whether workloads that call affected Services are watched. Only faults that check their callers need
      these permissions.
    - ``optional``: whether the faults' optional permissions, and the one for EndpointSlices, are included.
    """

    settings: ClusterSettings
    kinds: tuple[object, ...] = ()
    finds: tuple[Selector, ...] = ()
    references: bool = True
    callers: bool = True
    optional: bool = True

    @property
    def exact(self) -> tuple[str, ...] | None:
        """The configured namespaces as literal names; None if they are selected with wildcards."""
        return Scopes((self.settings.namespaces,)).exact()

    @property
    def wide(self) -> bool:
        """True if pods are read across all namespaces."""
        return self.exact is None or self.settings.read_all_namespaces or any(map(reaches, self.kinds))

    @property
    def confined(self) -> tuple[str, ...] | None:
        """The namespaces to which reads are confined; None if any namespace may be read."""
        return None if self.wide else self.exact


def needs_of(settings: ClusterSettings, kinds: Sequence[object], finds: Sequence[Selector] = ()) -> PermissionNeeds:
    """Collect the inputs for computing RBAC permissions: the settings, the fault kinds and the target selectors."""
    ours = tuple(kind for kind in kinds if FaultOptions.of(kind).platform == PLATFORM)
    return PermissionNeeds(settings, ours, tuple(finds))


def harms(kind: object) -> bool:
    """Return whether this kind of fault stops pods, and so needs to read disruption budgets and autoscalers."""
    return FaultOptions.of(kind).unavailable in (TARGET, BLAST_RADIUS)


READ_FOR: Mapping[str, frozenset[str]] = {
    "budgets": FROM_BUDGETS,
    "limits": frozenset({LIMITS}),
    "scaled": frozenset({AUTOSCALERS}),
    "served": frozenset({SERVICES}),
    "admission": frozenset({workload_facts.WEBHOOKS, API_EXTENSIONS}),
    "apiServices": frozenset({API_EXTENSIONS}),
    "limitRanges": frozenset({DEFAULT_REQUESTS}),
    "rescheduling": frozenset({RESCHEDULING}),
    "checksRollouts": frozenset({TEMPLATE_FROM}),
}
"""Maps each permission condition to the ``Target.facts`` keys that enable it.

Some RBAC permissions in ``TABLE`` are needed only to read extra data about a target, such as its PodDisruptionBudgets.
Such a permission is required only if a selector requests one of the facts listed here for its ``when`` condition.
"""


def reaches(kind: object) -> bool:
    """Return whether this kind of fault can affect pods anywhere in the cluster, not only in configured namespaces."""
    return _LIST_PODS in FaultOptions.of(kind).granted_everywhere()


_WORKLOADS = frozenset({"pods", "deployments", "statefulsets", "daemonsets", "replicasets", "cronjobs"})


def is_powerful(kind: object) -> bool:
    """Return whether the permissions that a fault needs would amount to cluster-admin if granted in all namespaces.

    This is the case if the fault can run code in pods or read Secrets, which gives access to every service account. It
    is also the case if the fault can write ConfigMaps, because EKS lists its administrators in a ConfigMap in
    kube-system.
    """
    return any(
        (
            resource in _WORKLOADS
            and sub in ("", "exec", "ephemeralcontainers")
            and verb in ("create", "update", "patch")
        )
        or (resource == "secrets" and verb in ("get", "list"))
        or (resource == "configmaps" and verb in ("create", "update", "patch"))
        for verb, _, resource, sub in FaultOptions.of(kind).granted()
    )


type Program = Literal["agent", "watchdog", "leaver"]
"""A component that needs RBAC permissions: the agent, its watchdog, or the uninstaller (``simian leave``)."""

PROGRAMS: tuple[Program, ...] = ("agent", "watchdog", "leaver")

CLUSTERED = frozenset({"nodes", "namespaces", "priorityclasses", *(kind.plural for kind in WEBHOOKS)})
"""Cluster-scoped resources."""

_ROOT = "kube-system"  # its uid identifies the cluster


class Grant(NamedTuple):
    """Permission for one verb on one resource.

    If ``scope`` is empty, the permission is cluster-wide. If ``name`` is empty, it applies to all objects.
    """

    scope: str
    group: str
    resource: str
    verb: str
    name: str = ""


class PermissionRow(Value):
    """One row of the table from which Simian Army's RBAC rules are generated.

    The row grants ``verbs`` on ``resources`` to each of ``programs``. If ``when`` is set, the row is used only if the
    configuration meets that condition (see ``_applies``).

    ``where`` selects the namespaces in which the permissions are granted:

    - ``near``: the configured namespaces.
    - ``around``: the configured namespaces, or all namespaces if a fault may affect pods anywhere in the cluster.
    - ``stopped``: the configured namespaces, or all namespaces if a fault may stop pods anywhere in the cluster.
    - ``cluster``: cluster-wide.
    - ``injector``: the namespace of the injector pods, if they are enabled.
    - ``lease``, ``halt``, ``records``, ``home``: the namespace of Simian Army's own Lease, halt ConfigMap, watchdog
      records or pods, respectively.

    ``names`` selects the rule's ``resourceNames``:

    - ``lease``, ``halt``, ``deployments``: our own Lease, halt ConfigMap or Deployments.
    - ``summary``: the ConfigMap with a namespace's summary.
    - ``autoscaler``: the Cluster Autoscaler's status ConfigMap.
    - ``policyCheck``: the nonexistent pod with which the agent tests the operators' admission policy.
    - ``namespaces``: the configured namespaces.
    - ``root``: the kube-system namespace, whose UID identifies the cluster.
    """

    programs: tuple[Program, ...]
    where: str
    group: str
    resources: tuple[str, ...]
    verbs: tuple[str, ...]
    when: str = ""
    names: str = ""


def _makers() -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield ``(API group, plural resource names)`` for the resources that create pods."""
    kinds = [kind for name, kind in KINDS.items() if name in MAKERS]
    for group in dict.fromkeys(kind.group for kind in kinds):
        yield group, tuple(kind.plural for kind in kinds if kind.group == group)


_BOTH: tuple[Program, ...] = ("agent", "leaver")
_AGENT: tuple[Program, ...] = ("agent",)
_LEAVER: tuple[Program, ...] = ("leaver",)
_REPORT_VERBS = ("list", "create", "patch", "delete")

TABLE: tuple[PermissionRow, ...] = (
    # to find targets and marked objects, including those of faults from an earlier configuration
    PermissionRow(_BOTH, "around", "", ("pods",), ("list",)),
    PermissionRow(_BOTH, "cluster", "", ("nodes",), ("list",)),
    *(PermissionRow(_BOTH, "around", group, plurals, ("get", "list")) for group, plurals in _makers()),
    PermissionRow(_BOTH, "cluster", "", ("namespaces",), ("get",), names="namespaces"),
    PermissionRow(_BOTH, "cluster", "", ("namespaces",), ("list",), when="wide"),
    # to follow the candidates of planned runs, their owners, and the pods during a fault; without it they are listed
    PermissionRow(_AGENT, "around", "", ("pods",), ("watch",)),
    *(PermissionRow(_AGENT, "around", group, plurals, ("watch",)) for group, plurals in _makers()),
    PermissionRow(_AGENT, "cluster", "", ("namespaces",), ("watch",), when="wide"),
    # to find the callers of an affected Service; without it they are not watched
    PermissionRow(_AGENT, "around", "", ("services",), ("list",), when="callers"),
    PermissionRow(_AGENT, "near", "", ("configmaps",), ("list",), when="configMaps"),
    PermissionRow(_AGENT, "near", "networking.k8s.io", ("ingresses",), ("list",), when="callers"),
    # to find the Services that Envoy Gateway's counters belong to; without it, they are not used
    PermissionRow(_AGENT, "near", "gateway.networking.k8s.io", ("httproutes", "grpcroutes"), ("list",), when="routes"),
    # to name the cause of a failure; without it, only the status of pods is used
    PermissionRow(_AGENT, "around", "", ("events",), ("list",), when="causes"),
    # to find the pods behind a Service that its selector does not identify
    PermissionRow(_AGENT, "around", "discovery.k8s.io", ("endpointslices",), ("list",), when="endpoints"),
    # to test Argo Rollouts, which are targets only if a monkey lists them in `select.kinds`
    PermissionRow(_AGENT, "near", ARGO_ROLLOUT.group, ("rollouts",), ("get", "list"), when="selectsRollouts"),
    # to identify the cluster
    PermissionRow(_AGENT, "cluster", "", ("namespaces",), ("get",), names="root"),
    # for conformity rules
    PermissionRow(_AGENT, "near", ARGO_ROLLOUT.group, ("rollouts",), ("list",), when="checksRollouts"),
    PermissionRow(_AGENT, "near", "", ("limitranges",), ("list",), when="limitRanges"),
    PermissionRow(_AGENT, "near", "", ("limitranges",), ("list",), when="causes"),  # `simian conform` needs no monkey
    PermissionRow(_AGENT, "cluster", MUTATING.group, (MUTATING.plural, VALIDATING.plural), ("list",), when="admission"),
    PermissionRow(_AGENT, "cluster", API_SERVICE.group, (API_SERVICE.plural,), ("list",), when="apiServices"),
    PermissionRow(_AGENT, "cluster", "", ("persistentvolumes",), ("list",), when="rescheduling"),
    PermissionRow(_AGENT, "cluster", "", ("configmaps",), ("get",), when="rescheduling", names="autoscaler"),
    # for guards
    PermissionRow(_AGENT, "near", "policy", ("poddisruptionbudgets",), ("list",), when="budgets"),
    PermissionRow(_AGENT, "near", "autoscaling", ("horizontalpodautoscalers",), ("list",), when="limits"),
    PermissionRow(_AGENT, "near", "autoscaling", ("horizontalpodautoscalers",), ("list",), when="scaled"),
    PermissionRow(_AGENT, "near", "", ("services",), ("list",), when="served"),
    PermissionRow(_AGENT, "stopped", "policy", ("poddisruptionbudgets",), ("list",), when="pdb"),
    PermissionRow(_AGENT, "stopped", "autoscaling", ("horizontalpodautoscalers",), ("list",), when="hpa"),
    *(PermissionRow(_AGENT, "cluster", kind.group, (kind.plural,), ("list",), when="webhooks") for kind in WEBHOOKS),
    PermissionRow(_AGENT, "around", "", ("services",), ("get",), when="webhooks"),
    PermissionRow(_AGENT, "cluster", "", ("nodes",), ("get",), when="pressure"),
    *(
        PermissionRow(_AGENT, "around", kind.group, (kind.plural,), ("list",), when="policies")
        for kind in POLICY_REPORTS
    ),
    # to watch rollouts and roll them back, and to distinguish a new revision from an earlier one
    PermissionRow(_AGENT, "near", ARGO_ROLLOUT.group, ("rollouts",), ("get", "list"), when="rollouts"),
    PermissionRow(_AGENT, "near", "apps", ("deployments", "statefulsets", "daemonsets"), ("patch",), when="rollback"),
    PermissionRow(_AGENT, "near", ARGO_ROLLOUT.group, ("rollouts", "rollouts/status"), ("patch",), when="rollback"),
    PermissionRow(_AGENT, "near", "", ("configmaps",), ("get",), when="references"),
    PermissionRow(_AGENT, "near", "apps", ("controllerrevisions",), ("list",), when="revisions"),
    # to write findings as policy reports; a cluster may serve either kind
    *(
        PermissionRow(_AGENT, "near", kind.group, (kind.plural,), _REPORT_VERBS, when="reports")
        for kind in POLICY_REPORTS
    ),
    # to publish summaries; with a name, `create` allows a server-side apply to create the object, but allows no POST
    PermissionRow(_AGENT, "near", "", ("configmaps",), ("get", "create", "patch"), when="summaries", names="summary"),
    # to run GameDay objects; the agent cannot change their spec
    PermissionRow(_AGENT, "near", GAME_DAY.group, (GAME_DAY.plural,), ("get", "list"), when="gameDays"),
    PermissionRow(_AGENT, "near", GAME_DAY.group, (f"{GAME_DAY.plural}/status",), ("patch",), when="gameDays"),
    # to run the injector pods of packet faults, and to end them
    PermissionRow(_AGENT, "injector", "", ("pods",), ("create",)),
    PermissionRow(_AGENT, "injector", "", ("pods/log",), ("get",)),
    PermissionRow(PROGRAMS, "injector", "", ("pods",), ("list", "delete")),
    # to see that the policy which restricts operators is in force
    PermissionRow(_AGENT, "home", "", ("pods/exec",), ("create",), when="restricted", names="policyCheck"),
    # for leader election, halts and the watchdog
    PermissionRow(_AGENT, "lease", "coordination.k8s.io", ("leases",), ("get", "update"), names="lease"),
    PermissionRow(_AGENT, "lease", "coordination.k8s.io", ("leases",), ("create",)),
    PermissionRow(_AGENT, "halt", "", ("configmaps",), ("get", "patch"), names="halt"),
    PermissionRow(_AGENT, "halt", "", ("configmaps",), ("create",), when="createsHalt"),
    PermissionRow(_AGENT, "records", "", ("secrets",), ("get", "list", "create", "patch", "delete")),
    PermissionRow(("watchdog",), "records", "", ("secrets",), ("get", "list", "create", "patch")),
    # to uninstall
    *(
        PermissionRow(_LEAVER, "near", kind.group, (kind.plural,), ("list", "delete"), when="reports")
        for kind in POLICY_REPORTS
    ),
    PermissionRow(_LEAVER, "near", "", ("configmaps",), ("delete",), when="summaries", names="summary"),
    PermissionRow(_LEAVER, "lease", "coordination.k8s.io", ("leases",), ("delete",), names="lease"),
    PermissionRow(_LEAVER, "halt", "", ("configmaps",), ("patch", "delete"), names="halt"),
    PermissionRow(_LEAVER, "halt", "", ("configmaps",), ("create",)),
    PermissionRow(_LEAVER, "records", "", ("secrets",), ("list", "delete")),
    PermissionRow(_LEAVER, "home", "apps", ("deployments",), ("get", "patch"), names="deployments"),
    PermissionRow(_LEAVER, "home", "", ("pods",), ("list",)),
)


def permissions_for(program: Program, needs: PermissionNeeds) -> tuple[Grant, ...]:
    """Return the RBAC permissions that the agent, the watchdog or the uninstaller needs.

    Cluster-wide permissions come first. The result contains no duplicates and no wildcards.

    Raises:
        PlatformError: a target selector names an unknown kind.
    """
    found = dict.fromkeys([*_from_table(program, needs), *_for_faults(program, needs), *_for_searches(program, needs)])
    cluster_wide = [grant for grant in found if not grant.scope]
    covered = {grant[1:] for grant in cluster_wide}
    namespaces = sorted({grant.scope for grant in found} - {""})
    scoped = [grant for scope in namespaces for grant in found if grant.scope == scope and grant[1:] not in covered]
    return (*cluster_wide, *scoped)


def _from_table(program: Program, needs: PermissionNeeds) -> Iterator[Grant]:
    for row in (*TABLE, *_owner_rows(needs.settings.owners)):
        if program in row.programs and _applies(row.when, needs):
            yield from (
                Grant(scope, row.group, resource, verb, name)
                for scope in _scopes(row.where, needs)
                for name in _names(row.names, needs)
                for resource in row.resources
                for verb in row.verbs
            )


def _owner_rows(owners: Iterable[tuple[str, str]]) -> Iterator[PermissionRow]:
    for group, resource in owners:
        yield PermissionRow(_BOTH, "around", group, (resource,), ("get", "list"))
        yield PermissionRow(_AGENT, "around", group, (f"{resource}/scale",), ("get",))


def _for_faults(program: Program, needs: PermissionNeeds) -> Iterator[Grant]:
    for where, (verb, group, resource, sub) in (
        (where, permission)
        for kind in needs.kinds
        for where, permission in fault_permissions(program, kind)
        if needs.optional or permission not in FaultOptions.of(kind).granted_optionally()
    ):
        if needs.settings.exec or (resource, sub) not in EXEC:
            yield from (Grant(scope, group, with_subresource(resource, sub), verb) for scope in _scopes(where, needs))


def fault_permissions(program: Program, kind: object) -> Iterator[tuple[str, Permission]]:
    """Yield ``(scope, permission)`` for each RBAC permission that ``program`` needs for one kind of fault.

    The scope is ``"cluster"`` if the permission is needed cluster-wide, or ``"near"`` if it is needed only in the
    configured namespaces.
    """
    wide = FaultOptions.of(kind).granted_everywhere()
    for permission in _permissions_of(program, kind):
        yield "cluster" if permission in wide or permission[2] in CLUSTERED else "near", permission


def _permissions_of(program: Program, kind: object) -> Iterable[Permission]:
    options = FaultOptions.of(kind)
    if program == "agent":
        return (*options.granted(), TELL)
    if program == "watchdog":
        return (*options.granted_to_revert(), *((TELL,) if options.reversible else ()))
    marked = options.marked_kinds if options.reversible else ()
    lists = [("list", marked_kind.group, marked_kind.plural, "") for marked_kind in map(find_kind, marked)]
    return dict.fromkeys((*options.granted_to_revert(), *lists))


def with_subresource(resource: str, sub: str) -> str:
    """Return the name that an RBAC rule uses, such as ``pods/eviction``."""
    return f"{resource}/{sub}" if sub else resource


def _for_searches(program: Program, needs: PermissionNeeds) -> Iterator[Grant]:
    for selector in needs.finds if program == "agent" else ():
        kind = find_kind(selector.kind)
        scopes = _scopes("near", needs) if kind.namespaced else ("",)
        yield from (Grant(scope, kind.group, kind.plural, "list") for scope in scopes)


def _applies(when: str, needs: PermissionNeeds) -> bool:
    settings = needs.settings
    harmful = any(map(harms, needs.kinds))
    facts = frozenset(fact for search in needs.finds for fact in search.facts)
    read = {condition: not facts.isdisjoint(names) for condition, names in READ_FOR.items()}
    tested = [selector for selector in needs.finds if TEMPLATE_FROM not in selector.facts]  # rules only list Rollouts
    return {
        **read,
        "": True,
        "wide": needs.wide,
        "limits": read["limits"] and HPA in settings.floors,
        "pdb": harmful and PDB in settings.floors,
        "hpa": harmful and HPA in settings.floors,
        "webhooks": settings.webhooks and bool(needs.kinds),
        "callers": needs.callers and bool(needs.kinds),
        "routes": needs.optional and settings.counts_routes and bool(needs.kinds),
        "causes": needs.optional and bool(needs.kinds),
        "endpoints": needs.optional and (bool(needs.kinds) or read["served"]),
        "configMaps": needs.callers and bool(settings.search_configmaps) and bool(needs.kinds),
        "pressure": settings.pressure,
        "rollouts": settings.rollouts,
        "selectsRollouts": any(find_kind(selector.kind) == ARGO_ROLLOUT for selector in tested),
        "rollback": settings.rollback,
        "references": settings.rollback and needs.references,
        "reports": settings.reports,
        "summaries": settings.summaries,
        "revisions": settings.revisions,
        "policies": settings.policies,
        "gameDays": settings.game_days,
        "restricted": settings.is_restricted,
        "createsHalt": settings.own.creates_halt,
    }[when]


def _scopes(where: str, needs: PermissionNeeds) -> Sequence[str]:
    if where == "injector":
        namespace = needs.settings.injector.namespace
        return (namespace,) if namespace else ()
    if where in ("lease", "halt", "records", "home"):
        return tuple(filter(None, (getattr(needs.settings.own, where),)))
    stopped = any(reaches(kind) and harms(kind) for kind in needs.kinds)
    whole_cluster = {"around": needs.wide, "stopped": stopped, "cluster": True}.get(where, False)
    return ("",) if whole_cluster or needs.exact is None else needs.exact


def _names(which: str, needs: PermissionNeeds) -> Sequence[str]:
    own = needs.settings.own
    names: Mapping[str, Sequence[str]] = {
        "": ("",),
        "namespaces": ("",) if needs.wide else (needs.exact or ()),
        "root": ("",) if needs.wide else (_ROOT,),
        "lease": (f"simian-army-{own.fleet}",),
        "halt": (own.configmap,),
        "summary": (summary_name(own.fleet),),
        "autoscaler": (AUTOSCALER_STATUS,),
        "deployments": own.deployments,
        "policyCheck": (POLICY_CHECK_POD,),
    }
    return names[which]
