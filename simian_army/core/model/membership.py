"""Judge a cloud group's recovery against the size and members that it had before the fault.

Losing a member raises the load that autoscalers watch, so a group's size often changes while it recovers.
"""

from collections.abc import Mapping

from simian_army.core.util.values import Value


class Membership(Value):
    """The members of an Auto Scaling group, an ECS service, a database or a cache.

    - ``members``: the names of all members, whatever their state.
    - ``serving``: the capacity units of each member that serves.
    - ``size``: the desired capacity, in the same units. None for a database or cache, whose members keep their names.
    """

    members: tuple[str, ...]
    serving: Mapping[str, int]
    size: int | None = None


class PriorMembership(Value, omit_defaults=True):
    """A group's ``members`` and ``size`` before a fault. The ledger stores this type, so rename nothing.

    ``loses_member`` is True if the fault may remove a member permanently. ``lost`` is its name, if that is known.
    """

    members: tuple[str, ...]
    size: int | None = None
    loses_member: bool = False
    lost: str = ""

    def has_recovered(self, now: Membership) -> bool:
        """Return True if the smaller of both sizes serves, or else all original members that still exist."""
        if self.size is None or now.size is None:
            return all(name in now.serving for name in self.members if name in now.members)
        capacity = sum(units for name, units in now.serving.items() if name != self.lost)
        return capacity >= min(self.size, now.size)

    def lacks_replacement(self, now: Membership) -> bool:
        """Return True if the fault cost the group a member, and no new member serves, whatever the size did."""
        if not self.loses_member or self.size is None:
            return False
        is_member_gone = bool(self.lost) or any(name not in now.serving for name in self.members)
        return is_member_gone and now.serving.keys() <= set(self.members)

    def describe_changes(self, now: Membership) -> list[str]:
        """Return what a count of the serving members does not show."""
        changes = list[str]()
        if self.lost in now.serving:
            changes.append(f"{self.lost} is still counted, although the fault removed it")
        if now.size != self.size:
            changes.append(f"the desired capacity changed from {self.size} to {now.size} during the run")
        return changes
