"""Prepare a fault for injection: read the state to restore later, and find the workloads that will have to recover.

This is step 5 of a monkey's run (see ``engine.py``).
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import timedelta

from simian_army.core.model.callers import with_callers
from simian_army.core.model.entities import Fault, Health, Target
from simian_army.core.model.partial_drains import describe_left_running
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.resilience.names import RESILIENCE
from simian_army.core.model.resilience.routes import HttpRequest
from simian_army.core.model.targets import STAYS_UP, is_harmed, with_owners, with_workloads
from simian_army.core.model.tested_workloads import Subject
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.values import replace
from simian_army.engine.check import health_of_groups
from simian_army.engine.context import CheckContext
from simian_army.engine.memberships import read_memberships
from simian_army.engine.model import CheckedFault, permission_fix
from simian_army.engine.observe import shutdown_limit
from simian_army.engine.witnesses import check_witnesses

UNKNOWN = Health(None, 0, 0, "unknown")


def prepare_fault(
    context: CheckContext, monkey: ConfiguredMonkey, checked: CheckedFault, responding: Collection[str] | None = None
) -> CheckedFault:
    """Prepare an allowed fault for injection, without changing the target.

    Return a copy of ``checked`` with the undo data, any warnings, and snapshots of the workloads that must recover. A
    fault that was already denied is returned unchanged. After the baseline, ``responding`` names the workloads whose
    routes succeeded.
    """
    if not checked.taken or checked.scene is None:
        return checked
    scene = checked.scene
    reach: Sequence[Target] = scene.blast_radius or ()
    groups = _recovering_groups(context, monkey, scene)
    disturbed = [other for other in reach if other.group in groups]
    fault = with_reach(scene)
    checked = replace(checked, tested=_tested(scene, groups))
    try:
        fault = replace(fault, target=with_workloads(fault.target, disturbed), groups=tuple(groups))
        fault = replace(fault, undo=context.kinds[fault.kind].prepare(fault))
        fault = replace(fault, shutdown_limit=shutdown_limit(context, fault))
        if unseen := check_witnesses(context, monkey, fault, responding):
            return replace(checked, fault=fault).denied(unseen.guard, unseen.reason, fix=unseen.fix)
        known = {fault.target.group: scene.health, **groups}
        fault = replace(fault, memberships=read_memberships(context, monkey, fault, known))
        if fault.is_test and (plan_tests := context.kinds.options[fault.kind].plan_tests):
            planned = plan_tests(fault)
            _expect_no_scheduled_writes(monkey, planned)
            checked = replace(checked, planned_tests=planned)
            # The intent's deadline cannot be extended, so it leaves room for whatever the tests may still find.
            fault = replace(fault, hold=timedelta(seconds=max(planned.time_limit, planned.longest_time_limit)))
        warnings = (*context.kinds.options[fault.kind].warnings_for(fault), *scene.callers.warnings)
        warnings += (*scene_warnings(scene), *monkey.warnings)
        return replace(checked, fault=fault, warnings=warnings)
    except Refused as refusal:
        return replace(checked, fault=fault).denied(fault.kind, str(refusal))
    except PlatformError as error:
        return replace(checked, fault=fault).denied("platform", str(error), fix=permission_fix(error, fault))


def with_reach(scene: Scene) -> Fault:
    """Return a scene's fault with what its kind's ``prepare`` may read: the blast radius, owners and callers."""
    reach: Sequence[Target] = scene.blast_radius or ()
    target = with_callers(with_owners(scene.fault.target, filter(is_harmed, reach)), scene.callers.members)
    fault = replace(scene.fault, target=target, others=reach)
    return replace(fault, sizes=_apparent_sizes(scene), left_running=_left_running(scene))


def scene_warnings(scene: Scene) -> tuple[str, ...]:
    """Return warnings about the workloads of unknown size, and about those that a partial drain leaves running."""
    unknown = [
        f"the desired size of {group} is unknown; it counts as recovered once {size} pods are ready again"
        for group, size in _apparent_sizes(scene).items()
    ]
    return *unknown, *describe_left_running(_left_running(scene))


def _left_running(scene: Scene) -> Mapping[str, str]:
    return scene.partial.reasons if scene.partial else {}


def _apparent_sizes(scene: Scene) -> dict[str, int]:
    """Return the pod count of each group that loses a pod, and whose desired size is unknown."""
    groups = {other.group: (scene.group_health or {}).get(other.group) for other in scene.blast_radius or ()}
    groups[scene.fault.target.group] = scene.health
    return {group: health.apparent_size for group, health in groups.items() if health and health.apparent_size}


def _expect_no_scheduled_writes(monkey: ConfiguredMonkey, planned: ResilienceReport) -> None:
    """Refuse the writes of a configured monkey that passes the same parameters as `simian test`.

    That command uses the resilience monkey, whose configuration cannot name any request.
    """
    if monkey.use != RESILIENCE and any(HttpRequest.parse(route.path).is_write for route in planned.paths):
        raise Refused(f"the monkey {monkey.name} cannot send writes; use `simian test --request`")


def _recovering_groups(context: CheckContext, monkey: ConfiguredMonkey, scene: Scene) -> Mapping[str, Health]:
    """Return the current health of the groups that must recover from the fault, excluding the target's own group.

    For a node drain, for example, these are the workloads with pods on the node. A group that is already unhealthy is
    normally left out, because the fault could not be blamed for its state.
    """
    fault = scene.fault
    reach = scene.blast_radius or ()
    harmed = {other.group: other for other in reach if other.group not in ("", fault.target.group) and is_harmed(other)}
    if not harmed or not context.kinds.options[fault.kind].disturbs_reach(fault):
        return {}

    if scene.group_health is None:  # not read for the guards, so read it now
        health_by_group = health_of_groups(monkey, harmed, floors=False)
        checked_by_quorum = set[str]()
    else:  # the quorum guard has checked every group that loses a member
        health_by_group = scene.group_health
        checked_by_quorum = {other.group for other in reach if not other.facts.get(STAYS_UP)}

    recovering: dict[str, Health] = {}
    for group in sorted(harmed):
        health = health_by_group.get(group, UNKNOWN)
        # Leave out an unhealthy group, unless the quorum guard has already accepted its state.
        if health.whole is not False or group in checked_by_quorum:
            recovering[group] = health
    return recovering


def _tested(scene: Scene, groups: Mapping[str, Health]) -> Sequence[Subject]:
    """Return the images and revision of each workload that a fault tests.

    The result covers the target's own workload and the other affected workloads (``groups``). A target such as a
    Service has no images, so it is included only if no other workloads are affected.

    The workload's revision number is preferred because it is easy to read. During a rollout, however, pods run
    different revisions, so the target pod's revision label is used instead.
    """
    own = Subject.of(scene.fault.target)
    health = scene.health
    if health and health.revision and not health.moving:  # no rollout is in progress
        own = replace(own, revision=health.revision)
    others = [Subject(group, other.images, other.revision) for group, other in groups.items()]
    if others and own.images == {}:
        return others
    return [own, *others]
