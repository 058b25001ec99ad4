"""The ``by-hand`` guard: the platform team's limits on faults that have no configured monkey."""

from typing import ClassVar

from simian_army.core.model.entities import Decision, Fix
from simian_army.core.model.fixes import join_fixes
from simian_army.core.plugins.by_hand import ByHandLimits
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.text import span
from simian_army.core.util.values import Value

KEY = "safety.by_hand"


class ByHandGuard(Value):
    """Deny faults that are injected by hand, if `safety.by_hand` does not allow their type or duration."""

    name: ClassVar[str] = "by-hand"
    setting: ClassVar[str] = "safety.by_hand"
    tenant_text: ClassVar[str] = "the fault exceeds the limits for faults by hand (safety.by_hand)"
    same_later: ClassVar[bool] = True
    faults_only: ClassVar[bool] = True
    limits: ByHandLimits

    def __call__(self, scene: Scene) -> Decision:
        """Check the fault's kind and hold. The engine waits for the approval, as it does for a monkey."""
        if not scene.by_hand:
            return Decision(self.name, allowed=True, reason="not applicable: the fault has a configured monkey")

        fault = scene.fault
        limits = self.limits
        reasons = list[str]()
        fixes = list[Fix]()
        if not limits.allows(fault.kind):
            reasons.append(f"{fault.kind} may not be injected by hand")
            fixes.append(Fix("setting", f"add {fault.kind} to {KEY}.faults", f"{KEY}.faults"))
        if fault.hold > limits.max_hold:
            reasons.append(f"a hold of {span(fault.hold)} exceeds the limit of {span(limits.max_hold)}")
            fixes.append(Fix("setting", f"choose a shorter hold, or increase {KEY}.max_hold", f"{KEY}.max_hold"))
        if limits.approval and fault.target.platform != "kubernetes":
            reasons.append(f"faults by hand need approval, which is not supported on {fault.target.platform}")
            fixes.append(Fix("setting", "configure a monkey for this fault", f"{KEY}.approval"))
        if reasons:
            return Decision(self.name, allowed=False, reason="; ".join(reasons), fix=join_fixes(fixes), key=KEY)
        return Decision(self.name, allowed=True, reason=f"{KEY} allows {fault.kind}")
