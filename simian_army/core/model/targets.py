"""Helpers for targets: their groups, owners and placement, whether a fault affects them, and lookup by name."""

import re
from collections.abc import Iterable, Mapping, Sequence
from difflib import get_close_matches
from typing import Any, NamedTuple

from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.namespaced_names import confining_namespace
from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import current_destination, simian
from simian_army.core.util.text import counted, join_first, plural, quoted
from simian_army.core.util.values import Value, replace

type Places = Mapping[str, tuple[str, ...]]
"""Where a target runs. Maps ``node``, ``zone`` and ``region`` to tuples of names.

A target that spans several zones, for example, has several zone names, and one that is not in any zone has none. A
missing key means that the location is unknown.
"""

PLACES = "places"
"""The key for a target's nodes, zones and regions (``Places``) in ``Target.facts`` and in INTENDED events."""

HOSTS = "hosts"
"""The key in ``Target.facts`` for the host names through which clients reach a database."""

ENDPOINTS = "endpoints"
"""The key in ``Target.facts`` for all host names of a database or cache, including those of its readers."""

LABELS_LATER = "labelsLater"
"""This ``Target.facts`` key is set if a target's labels cannot be read yet. Its value explains why."""

KINDS_OF_GROUPS = {
    "AutoScalingGroup": "asg",
    "DBCluster": "database",
    "DBInstance": "database",
    "ReplicationGroup": "cache",
}
"""Maps the kind in a group's name, such as ``AutoScalingGroup``, to the matching ``Target.kind``, such as ``asg``.

Kinds that are not listed are simply lowercased, so ``Deployment`` becomes ``deployment``.
"""

FAIL_OVER = frozenset({"database", "cache"})
"""The target kinds that support failover.

Such a target stands for a whole database or cache, including its replicas, but a fault takes down only the primary.
"""

SWEPT = "swept"
"""The key in ``Target.facts`` that flags a DaemonSet pod as affected by a fault.

Most faults, such as a cordon or a drain, leave DaemonSet pods running, so we normally ignore these pods. But a fault
does affect them if it adds a ``NoExecute`` taint, restarts the DaemonSet, or changes a ConfigMap, Secret or Service
that they use. The DaemonSet must then have opted in, because a node may rely on it for logging, storage or networking.
"""

STAYS_UP = "staysUp"
"""The key in ``Target.facts`` that flags a resource as remaining available even though a fault affects it."""

# The keys in ``Target.facts`` that give the source location of a target that was read from a manifest file.
#
# ``FILE`` is the file name, ``LINE`` is the line on which the object starts, and ``LINES`` lists the lines that a
# finding refers to.
FILE = "file"
LINE = "line"
LINES = "lines"

STDIN = "-"
"""The file name that means standard input."""


class SortedTargets(tuple[Target, ...]):
    """A tuple of targets that are already sorted by ID, so that a monkey need not sort them before selecting.

    A forecast selects from the same targets in hundreds of simulated runs, and would take twice as long if every run
    had to check their order.
    """

    __slots__ = ()


class FileLines(Value):
    """A file name and a list of line numbers in that file."""

    file: str
    lines: Sequence[int]


def file_lines_of(target: Target) -> FileLines | None:
    """Return the manifest file and line numbers to show with a finding, or None if the target is not from a file."""
    file = target.facts.get(FILE)
    return FileLines(file, target.facts.get(LINES) or [target.facts[LINE]]) if file and file != STDIN else None


FINISHED = frozenset({"Succeeded", "Failed"})
"""The phases of a terminated pod."""

DAEMONS = "DaemonSet"


def selection_group_of(target: Target) -> str:
    """Return the key by which this target is grouped during target selection.

    This is normally ``target.group``. Nodes, and targets without a group, are grouped by kind and scope.
    """
    if target.group and target.kind != "node":
        return target.group
    return f"{target.scope}/{target.kind}s"


def group_label(target: Target) -> str:
    """Return the display name of the target's group. A target without a group counts as its own group."""
    return target.group or str(target)


def group_as_target(group: str) -> Target:
    """Return a minimal target for a Kubernetes workload of which only the full name is known."""
    scope, _, workload = group.partition("/")
    kind, _, name = workload.partition("/")
    return Target("kubernetes", kind.lower(), group, name, scope, group, None, {})


def is_daemon(pod: Any) -> bool:
    """Return True if the pod belongs to a DaemonSet, even one that is itself owned by an operator."""
    return f"/{DAEMONS}/" in pod.group or any(level.kind == DAEMONS for level in pod.levels)


def is_job(group: str) -> bool:
    """Return True if a Kubernetes workload, such as ``shop/Job/migrate``, is a Job or a CronJob."""
    return "/Job/" in group or "/CronJob/" in group


def is_harmed(other: Any) -> bool:
    """Return whether a fault actually disrupts an object in its blast radius.

    Static pods, finished pods and Simian Army's own temporary objects never count as disrupted. DaemonSet pods normally
    do not count either, because most faults leave them running. A fault that does disrupt them sets
    ``Target.facts[SWEPT]``.
    """
    facts = other.facts
    stays_as_daemon = is_daemon(other) and facts.get(SWEPT) is not True
    static_or_created_by_us = facts.get("mirror") is True or facts.get("made") is True
    return not stays_as_daemon and not static_or_created_by_us and facts.get("phase") not in FINISHED


OPT_OUT = "simian-army/opt-out"
"""The label that excludes an object from faults. It also excludes everything that belongs to that object."""

# The ``rule`` values for the FOUND events that record when a group opts in or out.
#
# The event's unique key also starts with this value, as in ``opted-in/shop/Deployment/web``.
OPTED_IN = "opted-in"
OPTED_OUT = "opted-out"

CALENDAR = "simian-army/calendar"
"""The label that selects one of the configured calendars. Teams set it on a target, workload or namespace."""

HALT = "simian-army/halt"
"""The annotation that halts faults. On a ConfigMap it halts a whole fleet; on a namespace, only that namespace."""


def annotation_key(annotation: str) -> str:
    """Return the key for looking up an annotation in ``Target.labels``, which stores annotations alongside labels.

    The key has the prefix ``annotation:``, so it cannot collide with a Kubernetes label.
    """
    return f"annotation:{annotation}"


def endpoints_of(target: Target) -> tuple[str, ...]:
    """Return the host names by which a database's or cache's callers can be found, starting with the writer's."""
    return tuple(target.facts.get(ENDPOINTS) or ())


def places_of(data: Mapping[str, Any]) -> Places:
    """Return the nodes, zones and regions in which a target runs, from the target's ``facts``."""
    places = data.get(PLACES)
    if not isinstance(places, Mapping):
        return {}
    return {str(kind): tuple(map(str, names)) for kind, names in places.items() if isinstance(names, (list, tuple))}


SHORT_KINDS = {
    "po": "pod",
    "no": "node",
    "deploy": "deployment",
    "sts": "statefulset",
    "ds": "daemonset",
    "rs": "replicaset",
    "svc": "service",
    "cm": "configmap",
    "hpa": "horizontalpodautoscaler",
    "cj": "cronjob",
}
"""kubectl's short names for kinds."""

_API_GROUP = re.compile(r"(\.v\d\w*)?\.(apps|batch|autoscaling|argoproj\.io)$")
"""The API groups that kubectl appends to these kinds. In another group, such as Knative's, a kind differs."""

LONGEST_NAME = 512
"""The maximum length of a target's name, including its kind and scope."""

MOST_LISTED = 10
"""The maximum number of names that an error message lists. Further names are shown only as a count."""

NAMESPACE_PREFIXES = ("namespace ", "namespace/", "ns ", "ns/")
"""The prefixes that users may type before a namespace's name."""


class NamedScope(Value):
    """The result of resolving a name that refers to a whole namespace, AWS region or toxiproxy server."""

    scope: str


# Phrases that start an error message about a failed target lookup, as in "this monkey found no targets".
ALL_MONKEYS = "the configured monkeys"
THIS_MONKEY = "this monkey"


def resolve(name: str, found: Sequence[Target], finder: str = ALL_MONKEYS) -> Target | NamedScope:
    """Resolve a name typed by a user to one of the ``found`` targets, or to a scope such as a namespace.

    - ``web-1``, ``shop/web-1``, ``pod shop/web-1`` or an ID resolves to that target.
    - ``shop/web`` or ``deployment shop/web`` resolves to the member of that group whose name sorts first.
    - ``shop`` resolves to the scope.

    Raises:
        UsageError: the name is unknown or ambiguous; the message suggests alternatives.
    """
    by_id = {target.id: target for target in found if _is_in_namespace(name, target)}
    known_names = {known for target in by_id.values() for known in (*_names(target), *group_names(target))}
    if name not in known_names and _with_full_kind(name) in known_names:
        name = _with_full_kind(name)
    scopes = {target.scope for target in by_id.values()} - {""}
    if (namespace := _as_namespace(name)) in scopes:
        return NamedScope(namespace)
    matches = [target for target in by_id.values() if name in _names(target)]
    members = sorted((target for target in by_id.values() if name in group_names(target)), key=lambda t: t.name)
    groups = {member.group for member in members}
    if len(matches) > 1 and {match.group for match in matches} == groups and len(groups) == 1:
        # An Auto Scaling group often passes its name on to its instances, as their Name tag.
        matches = [match for match in matches if match.facts.get("Name") != name]
    if matches:
        return _only_match(name, matches, groups)
    if len(groups) > 1:
        raise _ambiguous(name, sorted(groups))
    if members:
        return members[0]
    if name in scopes:
        return NamedScope(name)
    everything = list({target.id: target for target in found}.values())
    raise _unknown(name, everything, {target.scope for target in found} - {""}, finder)


def find_by_name(name: str, found: Sequence[Target]) -> Target:
    """Resolve a name typed by a user to one of the targets that a monkey found.

    Raises:
        UsageError: the name is unknown or ambiguous.
    """
    target = resolve(name, found, THIS_MONKEY)
    if isinstance(target, NamedScope):
        raise UsageError(
            f"{target.scope} refers to an entire namespace, region or server; specify a single target within it"
        )
    return target


def is_called(name: str, target: Target) -> bool:
    """Return True if ``name`` refers to the target or to its group.

    Several forms are accepted, such as ``shop/web``, ``deployment/web`` and ``deploy shop/web``.
    """
    names = (*_names(target), *group_names(target))
    return _is_in_namespace(name, target) and (name in names or _with_full_kind(name) in names)


def parse_group(group: str) -> Target:
    """Parse a workload name of the form ``scope/kind/name``, such as ``shop/Deployment/web``, into a ``Target``.

    On Kubernetes, the scope is the namespace. On AWS, it is ``account/region``, and the name may also contain slashes.
    """
    *scope, kind, name = f"{'/' * (2 - group.count('/'))}{group}".split("/", 3)
    short_kind = KINDS_OF_GROUPS.get(kind, kind.lower())
    return Target("", short_kind, group, name, "/".join(scope), group, None, {})


def is_whole_group(target: Target) -> bool:
    """Return True if the target is itself a Kubernetes workload, such as a Deployment, rather than one of its pods."""
    return target.group.lower() == f"{target.scope}/{target.kind}/{target.name}" and target.platform == "kubernetes"


def group_names(target: Target) -> tuple[str, ...]:
    """Return all names of the target's group, such as ``shop/Deployment/web`` and ``shop/web``."""
    scope = target.scope
    group = target.group
    if not group:
        return ()
    kind, _, name = group.removeprefix(f"{scope}/").partition("/")
    lower = kind.lower()
    names = (group, f"{scope}/{name}", name, f"{kind} {scope}/{name}", f"{lower} {scope}/{name}", f"{lower} {name}")
    if kind == "AutoScalingGroup":
        return *names, f"asg {name}", f"asg {scope}/{name}"
    own = name.partition("/")[2] if kind == "Service" else ""  # an ECS service's name without its cluster
    return (*names, own, f"{lower} {own}") if own else names


def _as_namespace(name: str) -> str:
    """Return the namespace that ``ns/shop``, or ``-n shop`` without a target, refers to; otherwise an empty string."""
    if name == confining_namespace(name):
        return str(name)
    return next((name.removeprefix(prefix) for prefix in NAMESPACE_PREFIXES if name.startswith(prefix)), "")


def _is_in_namespace(name: str, target: Target) -> bool:
    return confining_namespace(name) in ("", target.scope)


def _names(target: Target) -> tuple[str, ...]:
    """Return every name by which a user can refer to the target, starting with its ID."""
    names = (target.id, str(target), target.name, f"{target.scope}/{target.name}", f"{target.kind} {target.name}")
    aws_name = target.facts.get("Name")
    return (*names, aws_name) if isinstance(aws_name, str) else names


def _with_full_kind(name: str) -> str:
    """Normalise a name such as ``deploy/web``, ``deployment.apps/web`` or ``deployments web`` to ``deployment web``.

    Return an empty string unless the name has the form ``KIND/NAME`` or ``KIND NAME``.
    """
    kind, separator, rest = name.replace(" ", "/", 1).partition("/")
    kind = _API_GROUP.sub("", kind.lower())
    singular = f"{kind[:-3]}y" if kind.endswith("ies") else kind.removesuffix("s") or kind
    return f"{SHORT_KINDS.get(kind, singular)} {rest}" if separator and rest else ""


def _only_match(name: str, matches: Sequence[Target], groups: set[str]) -> Target:
    """Return the one target with this name, unless it is a pod, and another workload in ``groups`` has the name too.

    For example, ``api-2`` may be both a Deployment and a pod of the StatefulSet ``api``.
    """
    match, *others = matches
    other_groups = sorted(groups - {match.group}) if match.kind == "pod" else []
    if others or other_groups:
        raise _ambiguous(name, [*map(str, matches), *other_groups])
    return match


def _ambiguous(name: str, names: Iterable[str]) -> UsageError:
    return UsageError(f"{name} is ambiguous; use one of: {join_first(list(names), MOST_LISTED)}")


def _unknown(name: str, found: Sequence[Target], scopes: set[str], finder: str) -> UsageError:
    if len(name) > LONGEST_NAME:
        return UsageError(f"target {quoted(name)} was not found")
    return UsageError(f"target {name} was not found; {_suggest(name, found, scopes, finder)}")


def _suggest(name: str, found: Sequence[Target], scopes: set[str], finder: str) -> str:
    names = {known for target in found for known in (*_names(target)[1:], *group_names(target))}
    if finder != THIS_MONKEY:  # a run refuses a whole namespace
        names |= scopes
        names |= {prefix + scope for prefix in NAMESPACE_PREFIXES if name.startswith(prefix) for scope in scopes}
    from_dns_name = "/".join(reversed(name.split(".")[:2]))  # web.shop or web.shop.svc
    closest = [from_dns_name] if from_dns_name in names else get_close_matches(name, sorted(names), n=3)
    similar = [match for match in closest if match.islower() or match.lower() not in closest]
    if similar:
        return f"did you mean {' or '.join(similar)}?"
    if not found:
        return f"{finder} found no targets; run `{simian('plan')}` to see what each monkey selects"
    kinds = ", ".join(sorted({plural(target.kind) for target in found}))
    return f"{finder} found {counted(len(found), 'target')} ({kinds}), but none with a similar name"


WORKLOADS = "workloads"
"""The key that lists the workloads a target belongs to. It is used in ``Target.facts`` and in INTENDED events.

If a fault on the target also affects other objects, such as the pods on a drained node, their workloads are listed too.
"""

WORKLOAD_KINDS = ("deployment", "statefulset", "daemonset")
"""The kinds of workload that every cluster has. Argo Rollouts are optional."""

MOST_WORKLOADS = 10
"""The maximum number of workloads recorded for a fault's target.

The limit is needed because a single node may run pods from hundreds of workloads. It also limits how many workloads,
and how many callers, get test requests during one fault.
"""


class ObjectReference(NamedTuple):
    """A reference to a Kubernetes object.

    ``kind`` is either a Kubernetes kind, such as ``Deployment``, or a lowercase ``Target.kind``, such as ``pod``. In
    the second case, ``api_version`` is empty. ``namespace`` is empty for a node.
    """

    api_version: str
    kind: str
    namespace: str
    name: str
    uid: str


def with_workloads(target: Target, others: Iterable[Target]) -> Target:
    """Return a copy of ``target`` whose ``facts`` also list the workloads that ``others`` belong to.

    ``others`` are the other targets that a fault affects, such as the pods on a drained node.
    """
    found = dict.fromkeys(workload for affected in (target, *others) for workload in workloads_in(affected.facts))
    workloads = [workload for workload in found if workload.uid != target.id][:MOST_WORKLOADS]
    return replace(target, facts={**target.facts, WORKLOADS: tuple(workloads)}) if workloads else target


def workloads_in(data: Json) -> tuple[ObjectReference, ...]:
    """Return references to the workloads that are listed in a target's ``facts``."""
    rows = data.get(WORKLOADS) or ()
    return tuple(ObjectReference(*map(str, row)) for row in rows if len(row) == len(ObjectReference._fields))


OWNER = "simian-army/owner"
"""The label (on AWS, the tag) that names a target's owner.

The label can be set on the target, its pod template, its workload or its namespace. If several of them have it, the
most specific one takes precedence. On one object, it takes precedence over the setting ``owner_labels``.
"""

OWNERS = "owners"
"""The key that lists the owners to notify about a fault. It is used in both ``Target.facts`` and event data."""

WORKLOAD_OWNERS = "workload_owners"
"""The key in ``Target.facts`` for the owners of each workload, if a fault affects more than its target."""


def owners_of(target: Target) -> tuple[str, ...]:
    """Return the names of the owners to notify about this target."""
    if OWNERS in target.facts:
        return tuple(map(str, target.facts[OWNERS]))
    keys = (OWNER, *current_destination().owner_labels)
    for labels in filter(None, (target.labels, *(level.labels for level in target.levels))):
        if owner := next(filter(None, map(labels.get, keys)), ""):
            return (owner,)
    return ()


def with_owners(target: Target, others: Iterable[Target]) -> Target:
    """Return a copy of ``target`` whose owner list includes everyone who should be notified about a fault.

    A fault can affect more than its target. For example, draining a node affects its pods. Pass those resources as
    ``others`` to include their owners.
    """
    by_workload = dict[str, list[str]]()
    for each in (target, *others):
        workload = each.group or str(each)
        by_workload[workload] = sorted({*by_workload.get(workload, ()), *owners_of(each)})
    owners = tuple(sorted(set[str]().union(*by_workload.values())))
    facts = {OWNERS: owners, WORKLOAD_OWNERS: by_workload if len(by_workload) > 1 else {}}
    return replace(target, facts={**target.facts, **facts}) if owners else target


def describe_selectors(selectors: Sequence[Selector]) -> str:
    """Describe a monkey's selectors in words, such as ``running pods in shop with app=web``."""
    return " and ".join(map(_describe_selector, selectors))


def _describe_selector(selector: Selector) -> str:
    labels = f" with {selector.labels}" if selector.labels else ""
    names = f" named {', '.join(selector.names)}" if selector.names else ""
    places = "".join(
        f" {'in' if kind == 'zone' else 'on'} {kind}s {', '.join(found)}" for kind, found in selector.placement
    )
    scopes = "" if tuple(selector.scopes) == ("*",) else f" in {', '.join(selector.scopes)}"
    state = "" if selector.kind in FAIL_OVER else "running "
    return f"{state}{plural(selector.kind)}{scopes}{labels}{names}{places}"
