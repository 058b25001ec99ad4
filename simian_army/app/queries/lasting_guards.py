"""Call the guards whose denials last until someone changes a workload, but that need more data than its labels."""

from msgspec import Struct, field

from simian_army.core.model.entities import Decision, Fault, Target
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.guards import ask_guard
from simian_army.safety import policies, webhooks
from simian_army.safety.conformity import ConformityGuard
from simian_army.safety.data_loss import DataLossGuard

_GUARDS = (DataLossGuard.name, webhooks.WebhooksGuard.name, policies.PoliciesGuard.name, ConformityGuard.name)

_FIXES_IF_UNREADABLE = (None, policies.UNREADABLE, webhooks.UNREADABLE)
"""These guards also deny a fault if they cannot read their data, which says nothing about the workload."""


class LastingGuards(Struct):
    """The guards for one search of a monkey.

    ``_unreadable`` has the first failed read in each namespace, so that it is not repeated for every workload.
    """

    context: CheckContext
    monkey: ConfiguredMonkey
    _unreadable: dict[str, Decision] = field(default_factory=dict)

    def find_denial(self, fault: Fault, member: Target) -> Decision | None:
        """Return the first denial that is due to ``member``, which is the fault's target or in its blast radius."""
        if member.scope in self._unreadable:
            return self._unreadable[member.scope]
        try:
            return self._ask(fault, self._read(member))
        except PlatformError as error:
            return self._unreadable.setdefault(member.scope, Decision("platform", allowed=False, reason=str(error)))

    def _read(self, member: Target) -> Target:
        """Add what a listing omits, if a guard needs it: a StatefulSet's volumes, or the labels of a pod template."""
        is_complete = member.kind == "pod" and all(level.kind != "StatefulSet" for level in member.levels)
        if is_complete or member.platform != "kubernetes":
            return member
        return self.monkey.platform.read(member) or member

    def _ask(self, fault: Fault, member: Target) -> Decision | None:
        context = self.context
        is_target = member.id == fault.target.id
        fault = context.kinds.classify(replace(fault, target=member) if is_target else fault)
        scene = Scene(context.clock.now(), context.fleet, self.monkey.use, self.monkey.name, fault)
        scene = replace(scene, blast_radius=() if is_target else (member,))
        for guard in context.guards:
            if guard.name not in _GUARDS or (decision := ask_guard(guard, scene)).allowed:
                continue
            if decision.fix in _FIXES_IF_UNREADABLE:
                raise PlatformError(decision.reason)
            return decision
        return None
