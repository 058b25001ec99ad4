"""The ``callers`` guard: a workload that allows no faults must not have its requests delayed or broken either."""

from collections.abc import Sequence
from datetime import datetime
from typing import ClassVar

from simian_army.core.model.callers import Caller, name_callers
from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.safety.opt_in import find_opt_out
from simian_army.safety.spare_on import SpareOnGuard

ASK_OWNERS = Fix("other", "choose another target, or ask the callers' owners to allow faults")


class CallersGuard(Value):
    """Deny faults that delay or break the requests of a known caller that has opted out, or is spared that day.

    Callers need no opt-in.
    """

    name: ClassVar[str] = "callers"
    tenant_text: ClassVar[str] = (
        "a known caller had opted out or was spared that day, or the callers could not be checked"
    )
    tenants_see_reason: ClassVar[bool] = True
    while_held: ClassVar[bool] = True
    temporary: ClassVar[bool] = True  # a spared day passes; an opt-out has a fix of the kind `other`, which lasts
    spare_on: SpareOnGuard

    def __call__(self, scene: Scene) -> Decision:
        """Check each known caller. Deny the fault if some callers may have been missed."""
        if not scene.callers.have_veto:
            return Decision(self.name, allowed=True, reason="not applicable: not a latency, route or partition fault")
        callers = scene.callers
        objections = dict[Caller, Decision]()
        for caller, members in callers.members.items():
            if objection := self._objection(members, scene.now):
                objections[caller] = objection
        if objections:
            return self._denial(objections)
        if callers.gaps:
            reason = f"cannot check whether a caller has opted out: {callers.gaps[0].removeprefix('callers: ')}"
            fix = Fix("command", "check the agent's access to the managed namespaces", value=simian("check"))
            return Decision(self.name, allowed=False, reason=reason, fix=fix)
        count = counted(len(callers.members), "known caller")
        return Decision(self.name, allowed=True, reason=f"{count}; none has opted out or is spared today")

    def _objection(self, members: Sequence[Target], now: datetime) -> Decision | None:
        """Return the denial for one caller, given its pods; None if it accepts the fault."""
        for member in members:
            if opt_out := find_opt_out(member):
                return replace(opt_out, fix=ASK_OWNERS)
        for member in members:
            decision = self.spare_on.check([(str(member), member)], now)
            if not decision.allowed:
                return decision
        return None

    def _denial(self, objections: dict[Caller, Decision]) -> Decision:
        reason = f"these callers do not allow faults: {name_callers(objections)}"
        explained = next((caller for caller in objections if not caller.is_hidden), None)
        if explained:
            reason += f" ({objections[explained].reason})"
        ends = [decision.fix.until if decision.fix else None for decision in objections.values()]
        fix = ASK_OWNERS
        if all(ends):  # every caller is only spared, so waiting for the last one is enough
            last = max(filter(None, ends))
            until = format_time(last, TimeForm.WEEKDAY_MINUTE, zone=self.spare_on.zone, round_up=True)
            fix = Fix("wait", f"wait until {until}", until=last)
        return Decision(self.name, allowed=False, reason=reason, fix=fix)
