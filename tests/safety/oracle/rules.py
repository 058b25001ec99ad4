"""Each guard's expected verdict, written from the documentation alone and not from ``safety/``.

Cases that were unspecified have been added to the documentation. The budget and blackouts have their own files.
"""

import hashlib
import math
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import timedelta
from itertools import combinations
from typing import Any

from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Health, Target
from simian_army.core.model.targets import annotation_key
from tests.safety.oracle import blackouts, budget
from tests.safety.oracle.case import (
    KINDS,
    PREFIX,
    Case,
    Kind,
    duration,
    harmed,
    labels_by_level,
    matches,
    places,
    stopped_by,
)

MAX_CLOCK_DIFFERENCE = timedelta(seconds=5)
MAX_CLOCK_AGE = timedelta(minutes=1)
OPT_OUT = f"{PREFIX}opt-out"
NO_WORKLOAD = ("pod", "ReplicaSet", "Namespace")
PROTECTED = ("kube-system", "kube-public", "kube-node-lease")


def opted_in(case: Case, target: Target) -> bool:
    """The nearest level that decides counts. An opt-out anywhere denies, and so does a level that cannot be read."""
    if target.platform == "toxiproxy":
        return matches(case.config.settings["platforms"]["toxiproxy"].get("opt_in", ()), target.name)
    levels = list(labels_by_level(target))
    if any(labels is None or labels.get(OPT_OUT, "false") != "false" for _, labels in levels):
        return False
    below_namespace = [(kind, labels) for kind, labels in levels if kind != "Namespace"]
    if any(_forbids_evictions(labels or {}) for _, labels in below_namespace):
        levels = below_namespace
    decisions = (_decision(case, target, kind, labels) for kind, labels in levels if labels is not None)
    return next((decision for decision in decisions if decision is not None), target.kind == "node")


def _forbids_evictions(labels: Mapping[str, str]) -> bool:
    karpenter = labels.get(annotation_key("karpenter.sh/do-not-disrupt"))
    autoscaler = labels.get(annotation_key("cluster-autoscaler.kubernetes.io/safe-to-evict"))
    return karpenter not in (None, "false") or autoscaler == "false"


def _decision(case: Case, target: Target, kind: str, labels: Mapping[str, str]) -> bool | None:
    """Return what one level decides, or None. Labels of other tools count where ours are missing."""
    use = f"{PREFIX}{case.scene.use}"
    value = labels.get(use)
    for_single_faults = [key for key in labels if key.startswith(f"{use}.")]
    if value is not None and value != "enabled":
        return False
    if for_single_faults:
        return labels.get(f"{use}.{case.scene.fault.kind}") == "enabled"
    if value is not None:
        return True
    accepted: Sequence[Mapping[str, Any]] = case.config.safety.get("opt_in", {}).get("also", ())
    counted = [
        other for other in accepted if kind not in NO_WORKLOAD or not other.get("label", "").startswith("kube-monkey/")
    ]
    found = (_other_decision(case, target, labels, other) for other in counted)
    decisions = [decision for decision in found if decision is not None]
    return all(decisions) if decisions else None


def _other_decision(case: Case, target: Target, labels: Mapping[str, str], other: Mapping[str, Any]) -> bool | None:
    if case.scene.fault.kind not in other.get("faults", ["pod-evict", "pod-delete"]):
        return None
    if "annotation" in other and target.platform != "kubernetes":
        return None
    value = labels.get(other["label"] if "label" in other else annotation_key(other["annotation"]))
    return None if value is None else value == other["value"]


def opt_in(case: Case) -> bool:
    return opted_in(case, case.target)


def spare_on(case: Case) -> bool:
    """Nothing that is harmed is spared on this day of the fleet, or has a value that is no date."""
    today = case.scene.now.astimezone(case.config.zone).date().isoformat()
    values = [
        labels[key]
        for target in [case.target, *harmed(case.scene.blast_radius)]
        for _, labels in labels_by_level(target)
        for key in (f"{PREFIX}spare-on", annotation_key(f"{PREFIX}spare-on"))
        if labels and key in labels
    ]
    days = [day.strip() for value in values for day in value.split(",")]
    return today not in days and all(re.fullmatch(r"\d{4}-\d\d-\d\d", day) for day in days)


def blast_radius(case: Case) -> bool:
    """Everything that is harmed must have opted in, and be in no protected namespace."""
    if case.scene.blast_radius is None:
        return False
    return all(opted_in(case, other) and _unprotected(case, other) for other in harmed(case.scene.blast_radius))


def protected(case: Case) -> bool:
    return _unprotected(case, case.target)


def _unprotected(case: Case, target: Target) -> bool:
    if target.platform != "kubernetes" or not target.scope:
        return True
    return not matches(case.config.safety.get("protected", PROTECTED), target.scope)


def min_age(case: Case) -> bool:
    least = duration(case.config.safety.get("min_age", "0s"))
    if not least or (case.target.kind == "proxy" and case.target.created is None):
        return True
    return case.target.created is not None and case.scene.now - case.target.created >= least


def myself(case: Case) -> bool:
    """Even a partial drain, which would leave our pods running, must not cordon their node."""
    for pod in harmed(case.scene.partial.staying if case.scene.partial else ()):
        is_labelled = pod.labels.get("app.kubernetes.io/name") == "simian-army"
        if is_labelled or pod.id == case.config.environment.get("SIMIAN_POD_UID"):
            return False
    return not any(_is_own_part(case, target) for target in [case.target, *harmed(case.scene.blast_radius)])


def _is_own_part(case: Case, target: Target) -> bool:
    """The agent's own pod, namespace, node and instance, and whatever is labelled as Simian Army."""
    own = case.config.environment
    if target.labels.get("app.kubernetes.io/name") == "simian-army":
        return True
    if target.platform == "aws":
        as_node = own.get("SIMIAN_NODE", "nowhere") in (target.name, target.facts.get("host"))
        return target.kind == "instance" and (as_node or target.name == own.get("SIMIAN_INSTANCE"))
    if target.platform != "kubernetes":
        return False
    if target.kind == "node":
        return target.name == own.get("SIMIAN_NODE")
    return target.id == own.get("SIMIAN_POD_UID") or target.scope == own.get("SIMIAN_NAMESPACE")


def controlled(case: Case) -> bool:
    return case.target.kind != "pod" or case.target.replaced


def irreversible(case: Case) -> bool:
    kind = KINDS.get(case.scene.fault.kind, Kind(reversible=False))
    if kind.reversible or (kind.replaced and (case.target.replaced or kind.anew)):
        return True
    return case.scene.fault.kind in case.config.safety.get("allow_irreversible", ())


def identity(case: Case) -> bool:
    """Server, cluster or account, and region must be those of the configuration; in a dry run only the server must."""
    here = case.scene.identity
    target = case.target
    if here is None or here.platform != target.platform:
        return False
    settings = case.config.settings["platforms"][target.platform]
    if here.embedded:
        return True
    if "server" in settings and here.endpoint != settings["server"]:
        return False
    if case.scene.dry_run:
        return True
    if target.platform == "aws" and target.scope.partition("/")[2] not in settings["regions"]:
        return False
    known = {
        "kubernetes": [settings["cluster_uid"]] if settings.get("cluster_uid") else [],
        "aws": settings.get("accounts", []),
        "toxiproxy": settings.get("endpoints", []),
    }
    return here.id in known[target.platform]


def skew(case: Case) -> bool:
    """Both clocks are known and at most 5 s apart, beyond what the way of the answer may have added."""
    reading = case.scene.identity.clock if case.scene.identity else None
    if reading is None or reading.age > MAX_CLOCK_AGE or reading.doubt > MAX_CLOCK_DIFFERENCE:
        return False
    return abs(reading.ours - reading.theirs) - reading.doubt <= MAX_CLOCK_DIFFERENCE


def stuck(case: Case) -> bool:
    """No stuck fault of this kind or in this group, and not too many anywhere."""
    found = [fault for fault in case.scene.recent if fault.open and fault.phase is Phase.STUCK]
    if len(found) >= case.config.safety.get("max_stuck", 3):
        return False
    return not any(fault.kind == case.scene.fault.kind or budget.in_same_group(case, fault) for fault in found)


def halt(case: Case) -> bool:
    scopes = {target.scope for target in [case.target, *harmed(case.scene.blast_radius)]}
    if case.scene.partial:
        scopes |= {pod.scope for pod in case.scene.partial.staying}
    return case.scene.halt is None and not any(team.scope in scopes for team in case.scene.scope_halts)


def recovery(case: Case) -> bool:
    """No group that is harmed is stopped after a bad outcome; a target that had no group is stopped alone."""
    stopped = {fault.group or fault.target for fault in case.scene.recent if fault.stopped}
    return not any({target.group, target.id} & stopped for target in [case.target, *harmed(case.scene.blast_radius)])


def segment(case: Case) -> bool:
    settings = case.config.monkey(case.scene.entry).get("segment", {})
    target = case.target
    if "namespaces" in settings:
        return bool(target.scope) and matches(settings["namespaces"], target.scope)
    if "version" in settings:
        key, _, pattern = settings["version"].partition("=")
        return key in target.labels and matches([pattern], target.labels[key])
    if "percent" in settings:
        return _group_number(case, settings.get("salt", "")) * 100 < int(settings["percent"]) << 64
    return True


def _group_number(case: Case, salt: str) -> int:
    """The first 8 bytes of SHA-256 over fleet, salt and group, or the id without a group, with zero bytes between."""
    text = "\0".join((case.config.settings["fleet"], salt, case.target.group or case.target.id))
    return int.from_bytes(hashlib.sha256(text.encode()).digest()[:8], "big")


def zone(case: Case) -> bool:
    settings = case.config.monkey(case.scene.entry).get("segment", {})
    if "zones" not in settings:
        return True
    zones = places(case.target, "zone") or ()
    return bool(zones) and all(matches(settings["zones"], zone) for zone in zones)


# The quorum of a group


def quorum(case: Case) -> bool:
    """Check the target's group, or every group in reach if the fault stops all of these."""
    stops = stopped_by(case.scene.fault)
    settings = case.config.safety.get("quorum", {})
    if stops == "blast_radius":
        return _all_groups_can(case, settings)
    if stops != "target":
        return stops == "nobody"
    if _is_spared(case.target, settings.get("spare", {})):
        return False
    if not case.target.group:
        return True
    health = case.scene.health
    return health is not None and not _drain_begins(case) and _can(case, case.target.group, health, {case.target.id})


def _all_groups_can(case: Case, settings: Mapping[str, Any]) -> bool:
    """If not all members in reach go, the group must be able to do without any that many of them."""
    if case.scene.blast_radius is None or case.scene.group_health is None or _drain_begins(case):
        return False
    going = [other for other in harmed(case.scene.blast_radius) if other.group and not other.facts.get("terminating")]
    if any(_is_spared(member, settings.get("spare", {})) for member in going):
        return False
    for group in {member.group for member in going}:
        health = case.scene.group_health.get(group)
        members = {member.id for member in going if member.group == group}
        count = len(members) if case.scene.most_unavailable is None else min(case.scene.most_unavailable, len(members))
        if health is None or not all(_can(case, group, health, some) for some in combinations(sorted(members), count)):
            return False
    return case.target.platform != "kubernetes" or _shared_budgets_can(case, going)


def _shared_budgets_can(case: Case, going: Collection[Target]) -> bool:
    """Budgets of the same name are one budget, which must have room for the pods of all its workloads together."""
    rooms: dict[str, list[int]] = {}
    lost: dict[str, int] = {}
    for group in {member.group for member in going}:
        health = (case.scene.group_health or {})[group]
        members = {member.id for member in going if member.group == group}
        count = len(members) if case.scene.most_unavailable is None else min(case.scene.most_unavailable, len(members))
        ready_with_fault = _stopped_before(case, group) & health.up
        worst = max(len(ready_with_fault.union(some)) for some in combinations(members, count))
        for floor in health.floors:
            rooms.setdefault(floor.name, []).append(floor.room or 0)
            lost[floor.name] = lost.get(floor.name, 0) + worst
    return all(len(rooms[name]) == 1 or lost[name] <= min(rooms[name]) for name in rooms)


def nodes(case: Case) -> bool:
    """Few workers may be down for other reasons than our faults, and one must remain schedulable."""
    scene = case.scene
    faulted = {case.target.id, *(other.id for other in scene.blast_radius or ())}
    faulted |= {fault.target for fault in scene.recent if fault.open}
    workers = down = remaining = 0
    for node in scene.nodes:
        ready = node.facts["status.conditions"][0]["status"]
        is_joining = ready == "False" and node.created is not None and scene.now - node.created < duration("15m")
        if is_joining or any(taint["key"] != "gpu" for taint in node.facts["spec.taints"]):
            continue  # the other taints in the scenes mark the control plane, or a scale-down
        is_ours = "simian-army/held" in node.labels
        is_cordoned = node.facts["unschedulable"]
        workers += 1
        down += ready != "True" or (is_cordoned and not is_ours)
        remaining += ready == "True" and not (is_cordoned or is_ours or node.id in faulted)
    limit = max(1, workers * case.config.safety.get("max_nodes_down_percent", 10) // 100)
    return not scene.nodes or (down <= limit and remaining > 0)


def _drain_begins(case: Case) -> bool:
    """While a fault that stops others than its target begins, it is unknown which."""
    begun = [fault for fault in case.scene.recent if fault.open and fault.phase is Phase.INTENDED]
    return any(fault.kind in KINDS and KINDS[fault.kind].stops == "blast_radius" for fault in begun)


def _can(case: Case, group: str, health: Health, going: Collection[str]) -> bool:
    return _limits_have_room(case, group, health, going) and _enough_stay(case, group, health, going)


def _stopped_before(case: Case, group: str) -> set[str]:
    """Members that open faults stop. An unknown fault is assumed to stop its target."""
    faults = [fault for fault in case.scene.recent if fault.open and fault.group == group]
    return {fault.target for fault in faults if KINDS.get(fault.kind, Kind(reversible=False)).stops == "target"}


def _limits_have_room(case: Case, group: str, health: Health, going: Collection[str]) -> bool:
    leaving = len((health.up & _stopped_before(case, group)) | set(going))
    return not any(floor.room is None or floor.room < leaving for floor in health.floors)


def _enough_stay(case: Case, group: str, health: Health, going: Collection[str]) -> bool:
    settings = case.config.safety.get("quorum", {})
    keep = settings.get("keep", 1)
    lone = settings.get("spare_lone", True)
    whole = settings.get("whole", True)
    stopped = _stopped_before(case, group)
    wanted = health.wanted
    if health.whole is None:  # an owner without a scale may lose one pod, if all are ready and have their own budget
        may_lose_one = case.config.at_least_one and health.has_own_budget and health.ready == health.pod_count > 0
        if not may_lose_one or len(stopped | set(going)) > 1:
            return not (keep or lone or whole)
        wanted = health.pod_count
    if lone and wanted <= 1:
        return False
    if whole and (health.moving or wanted - health.ready > len(stopped - health.up)):
        return False
    must_stay = math.ceil(int(keep[:-1]) * wanted / 100) if isinstance(keep, str) else keep
    return len(health.up - stopped - set(going)) >= must_stay


def _is_spared(target: Target, settings: Mapping[str, Any]) -> bool:
    """Leaders by their labels, and the first pod of a StatefulSet."""
    key, _, values = settings.get("labels", "").partition(" in ")
    if key and target.labels.get(key) in values.strip("()").split(","):
        return True
    if not settings.get("ordinal_zero") or target.kind != "pod":
        return False
    owner = next((level.name for level in target.levels if level.kind == "StatefulSet"), None)
    if owner is None:
        return False
    return target.name == f"{owner}-0" or target.labels.get("apps.kubernetes.io/pod-index") == "0"


# What systems outside answer


def webhooks(case: Case) -> bool:
    """The API server calls no Service that leads to the target or to anything that is harmed."""
    if case.target.platform != "kubernetes" or not case.config.safety.get("protect_webhooks", True):
        return True
    if "services" in case.outside.away:
        return False
    affected = [case.target, *harmed(case.scene.blast_radius)]
    return not any(
        _leads_to(selector, target)
        for namespace, selector in case.outside.services
        for target in affected
        if target.scope == namespace
    )


def _leads_to(selector: tuple[tuple[str, str], ...] | None, target: Target) -> bool:
    """What is neither a pod nor makes any may be needed by every Service in its namespace."""
    if selector is None:
        return True
    template = next((level.labels for level in target.levels if level.kind == "PodTemplate"), None)
    labels = target.labels if target.kind == "pod" else template
    return bool(selector) and (labels is None or all(labels.get(key) == value for key, value in selector))


def probes(case: Case) -> bool:
    """Every probe that is for this monkey reports no problem."""
    return all(
        next(is_fine for kind, is_fine in PROBES.items() if kind in probe)(case, probe)
        for probe in case.config.safety.get("probes", ())
        if case.scene.entry in probe.get("monkeys", [case.scene.entry])
    )


def _prometheus(case: Case, probe: Mapping[str, Any]) -> bool:
    outside = case.outside
    value = float(case.outside.value)
    if not _has_values(case.target, probe["query"]) or "prometheus" in outside.away:
        return False
    if outside.series != 1 or outside.warns or abs(outside.clock_ahead) > 300 or not math.isfinite(value):
        return False
    return float(probe.get("min", -math.inf)) <= value <= float(probe.get("max", math.inf))


def _has_values(target: Target, query: str) -> bool:
    """A target without a value that the query needs is a problem."""
    if "$namespace" in query and not (target.platform == "kubernetes" and target.scope):
        return False
    if "$node" in query and not (target.platform == "kubernetes" and _has_node(target)):
        return False
    return "$group" not in query or bool(target.group)


def _alertmanager(case: Case, probe: Mapping[str, Any]) -> bool:
    """All alerts but the watchdog match."""
    if "alertmanager" in case.outside.away:
        return False
    counted = {"active"} | {state for state in ("silenced", "inhibited") if probe.get(state)}
    if any(name != "Watchdog" and state in counted for name, state in case.outside.alerts):
        return False
    return "always_firing" not in probe or any(name == "Watchdog" for name, _ in case.outside.alerts)


def _cloudwatch(case: Case, probe: Mapping[str, Any]) -> bool:
    if "cloudwatch" in case.outside.away:
        return False
    fine = {"OK", "INSUFFICIENT_DATA"} if probe.get("insufficient_data") else {"OK"}
    patterns = probe["cloudwatch"] if isinstance(probe["cloudwatch"], list) else [probe["cloudwatch"]]
    for pattern in patterns:
        states = {state for name, state in case.outside.alarms if matches([pattern], name)}
        if not states or not states <= fine:
            return False
    return True


def _http(case: Case, probe: Mapping[str, Any]) -> bool:
    expected = probe.get("status", 200)
    expected = expected if isinstance(expected, list) else [expected]
    outside = case.outside
    return "http" not in outside.away and outside.status in expected and probe.get("contains", "") in outside.text


def _node_pressure(case: Case, _: Mapping[str, Any]) -> bool:
    if case.target.platform != "kubernetes" or case.target.kind == "deployment":
        return True
    conditions = case.outside.node
    if "node_pressure" in case.outside.away or conditions is None or not _has_node(case.target):
        return False
    pressures = {conditions.get(name, "False") for name in ("MemoryPressure", "DiskPressure", "PIDPressure")}
    return conditions.get("Ready") == "True" and pressures == {"False"}


def _has_node(target: Target) -> bool:
    return target.kind == "node" or bool(target.facts.get("node"))


PROBES = {
    "prometheus": _prometheus,
    "alertmanager": _alertmanager,
    "cloudwatch": _cloudwatch,
    "http": _http,
    "node_pressure": _node_pressure,
}


RULES: Mapping[str, Callable[[Case], bool]] = {
    "opt-in": opt_in,
    "spare-on": spare_on,
    "protected": protected,
    "min-age": min_age,
    "myself": myself,
    "controlled": controlled,
    "irreversible": irreversible,
    "blackout": blackouts.blackout,
    "budget": budget.budget,
    "blast-radius": blast_radius,
    "identity": identity,
    "skew": skew,
    "webhooks": webhooks,
    "stuck": stuck,
    "halt": halt,
    "quorum": quorum,
    "nodes": nodes,
    "probes": probes,
    "recovery": recovery,
    "segment": segment,
    "zone": zone,
}
"""The rule of each guard by its name. It returns whether the guard allows the fault."""


def denying(case: Case) -> frozenset[str]:
    """Return which guards must deny."""
    return frozenset(name for name, allows in RULES.items() if not allows(case))
