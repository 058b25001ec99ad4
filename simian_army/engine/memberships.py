"""Read the size and members of the cloud groups that a fault affects, so that the intent can store them."""

from collections.abc import Mapping

from simian_army.core.fault_options import BLAST_RADIUS, TARGET, FaultOptions
from simian_army.core.model.entities import Fault, Health
from simian_army.core.model.membership import Membership, PriorMembership
from simian_army.core.model.targets import STAYS_UP
from simian_army.core.plugins.optional_methods import ReportsProblems
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.engine.context import CheckContext


def read_memberships(
    context: CheckContext, monkey: ConfiguredMonkey, fault: Fault, known: Mapping[str, Health | None]
) -> dict[str, PriorMembership]:
    """Return the membership of each group that must recover, given the health that is already ``known`` of each.

    Raises:
        PlatformError: a group's health cannot be read.
    """
    if not isinstance(context.kinds.platforms.get(fault.target.platform), ReportsProblems):
        return {}

    members = {member.group: member for member in (*fault.others, fault.target)}
    memberships = dict[str, PriorMembership]()
    for group, health in known.items():
        is_unread = group and (health is None or health.whole is None)
        current = monkey.platform.health(members[group]) if is_unread else health
        if current and current.membership:
            memberships[group] = _before_fault(context, fault, group, current.membership)
    return memberships


def _before_fault(context: CheckContext, fault: Fault, group: str, now: Membership) -> PriorMembership:
    options = context.kinds.options[fault.kind]
    name = fault.target.id.rpartition("/")[2]
    removes_target = options.stopped_by(fault) == TARGET and not context.kinds[fault.kind].reversible
    if removes_target and name in now.members:
        return PriorMembership(now.members, now.size, loses_member=True, lost=name)
    return PriorMembership(now.members, now.size, loses_member=_may_remove_any(options, fault, group))


def _may_remove_any(options: FaultOptions, fault: Fault, group: str) -> bool:
    """Return True if the fault has lasting effects, and takes down members of the group that the platform chooses."""
    is_at_risk = any(other.group == group and not other.facts.get(STAYS_UP) for other in fault.others)
    is_lasting = options.irreversible_because is not None and bool(options.irreversible_because(fault))
    return options.stopped_by(fault) == BLAST_RADIUS and is_at_risk and is_lasting
