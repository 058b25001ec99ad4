"""Find the callers of a latency, route or partition fault, and read their labels for the ``callers`` guard."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence

from simian_army.core.model.callers import Caller, CallEvidence, EvidenceKind, KnownCallers, callers_of, may_name
from simian_army.core.model.entities import Fault, Selector, Target
from simian_army.core.model.kubernetes.pods import pod_group
from simian_army.core.model.targets import WORKLOAD_KINDS, ObjectReference, group_as_target, owners_of, workloads_in
from simian_army.core.plugins.protocols import ConfiguredMonkey, Platform
from simian_army.core.util.values import replace
from simian_army.engine.context import CheckContext

HIDDEN_GAP = "some workloads or Services could not be listed"
"""Replaces the read errors of a GameDay object's fault, because they may name other namespaces."""

_THROUGH_OTHERS = CallEvidence(EvidenceKind.INDIRECT, "its calls to another caller")


def read_callers(
    context: CheckContext, monkey: ConfiguredMonkey, fault: Fault, reach: Sequence[Target]
) -> KnownCallers:
    """Search every managed namespace for the workloads that call what a traffic fault affects.

    A fault that takes a whole Service away needs the consent of its callers at any depth.

    ``reach`` is the fault's blast radius. If the monkey is restricted to one namespace (``only_in``), nothing about
    other namespaces may be revealed: their callers are marked as hidden, and read errors are replaced by a general
    message.

    Raises:
        PlatformError: the callers' labels could not be read.
    """
    options = context.kinds.options[fault.kind]
    if not (options.affects_callers or options.read_counters):
        return KnownCallers()
    target = fault.target
    search = context.find_callers([target] if target.kind == "service" else [target, *reach])
    # The workloads behind the target do not count as its callers. An external host has none.
    criteria = context.kinds.criteria(fault)
    providers = () if criteria.is_external else [target.group, *(pod.group for pod in reach)]
    deadline = context.clock.now() + fault.hold
    indirect = search.indirect if criteria.removes_service and search.indirect else {}
    members_by_group = read_members(monkey.platform, search.groups.union(indirect).difference(providers))

    callers = dict[Caller, Sequence[Target]]()
    for group, members in sorted(members_by_group.items()):
        member = members[0]
        caller = Caller(
            workload=_reference(member),
            owners=owners_of(member),
            spare=context.stop_command(member, fault.hold, deadline),
            is_hidden=monkey.only_in not in ("", member.scope),
            evidence=search.evidence[group] if group in search.groups else _THROUGH_OTHERS,
        )
        callers[caller] = members
    gaps = (HIDDEN_GAP,) if search.gaps and monkey.only_in else search.gaps
    if criteria.removes_service and search.indirect is None:
        gaps = gaps or (HIDDEN_GAP,)
    paths = search.paths.restricted(providers, lambda group: may_name(group, monkey.only_in))
    return KnownCallers(callers, gaps, search.unsearched, search.indirect or {}, have_veto=True, paths=paths)


def reread_callers(monkey: ConfiguredMonkey, fault: Fault) -> KnownCallers:
    """Read the current labels of an active fault's callers.

    This does not search for new callers: listing every workload could delay the response to an opt-out.

    Raises:
        PlatformError: the callers' labels could not be read.
    """
    callers = callers_of(fault.target)
    members = read_members(monkey.platform, {caller.group for caller in callers})
    remaining = {caller: members[caller.group] for caller in callers if caller.group in members}
    return KnownCallers(remaining, have_veto=bool(callers))


def read_seen_callers(platform: Platform, pods: Sequence[Target], only_in: str) -> KnownCallers:
    """Read the current labels of the workloads behind these pods, which were seen to feel a fault.

    Raises:
        PlatformError: the callers' labels could not be read.
    """
    current = list(find_live_pods(platform, Selector("pod", tuple(sorted({pod.scope for pod in pods})))))
    callers = dict[Caller, Sequence[Target]]()
    for pod in pods:
        reference = _reference(pod) if pod.group else ObjectReference("v1", "Pod", pod.scope, pod.name, pod.id)
        caller = Caller(reference, is_hidden=only_in not in ("", pod.scope))
        callers[caller] = [member for member in current if pod_group(member) == pod_group(pod)]
    return KnownCallers(callers, have_veto=True)


def find_live_pods(platform: Platform, selector: Selector) -> Iterator[Target]:
    """Yield the pods that can open connections. A pod is still pending while its init containers run.

    The pending pods are read first, so that a pod which starts in between is not missed.

    Raises:
        PlatformError: the pods could not be read.
    """
    yield from platform.find(replace(selector, fields=(*selector.fields, ("status.phase", "Pending"))))
    yield from platform.find(selector)


def read_references(platform: Platform, groups: Collection[str]) -> dict[str, ObjectReference]:
    """Return a reference to each of these workloads that still exists.

    Raises:
        PlatformError: the workloads could not be read.
    """
    return {group: _reference(members[0]) for group, members in read_members(platform, groups).items()}


def read_owners(platform: Platform, groups: Collection[str]) -> dict[str, Sequence[str]]:
    """Return the owners of each of these workloads that has any.

    Raises:
        PlatformError: the workloads could not be read.
    """
    owners = {group: owners_of(members[0]) for group, members in read_members(platform, groups).items()}
    return {group: names for group, names in owners.items() if names}


def read_members(platform: Platform, groups: Collection[str]) -> Mapping[str, Sequence[Target]]:
    """Return each workload's running pods, or the workload itself if it has none. Deleted workloads are left out."""
    kinds = ["pod", *WORKLOAD_KINDS]
    if any(group_as_target(group).kind == "rollout" for group in groups):
        kinds.append("rollout")
    members = defaultdict[str, list[Target]](list)
    for kind in kinds:
        missing = {group for group in groups if group not in members}
        if not missing:
            break
        namespaces = tuple(sorted({group_as_target(group).scope for group in missing}))
        for target in platform.find(Selector(kind, namespaces)):
            if target.group in missing:
                members[target.group].append(target)
    return dict(members)


def _reference(member: Target) -> ObjectReference:
    """Return a reference to the top-level owner of a pod or workload, or to the workload itself if it has no owner."""
    if owners := workloads_in(member.facts):
        return owners[0]
    _, kind, name = member.group.split("/", 2)
    api_version = "argoproj.io/v1alpha1" if member.kind == "rollout" else "apps/v1"
    return ObjectReference(api_version, kind, member.scope, name, member.id)
