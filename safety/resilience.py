"""The ``overlap`` guard: a scheduled resilience test waits for the faults that would distort its results."""

from collections.abc import Callable
from typing import ClassVar

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.resilience.overlaps import ActiveFault, Footprint, describe_overlap, is_attended
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.values import Value


class OverlapGuard(Value):
    """Deny faults that are scheduled resilience tests, while a fault affects the workload or a known dependency.

    A fault that begins just after this check is noticed by the running test.
    """

    name: ClassVar[str] = "overlap"
    tenant_text: ClassVar[str] = "a fault was affecting the workload or one of its dependencies"
    temporary: ClassVar[bool] = True
    footprint_of: Callable[[Target], Footprint]

    def __call__(self, scene: Scene) -> Decision:
        """Deny the test, and name the fault that it waits for."""
        if not scene.fault.is_test or is_attended(scene.fault.params):
            return Decision(self.name, allowed=True, reason="not applicable: only scheduled tests wait for faults")
        faults = [
            ActiveFault(fault.kind, fault.name, fault.run, (fault.target, fault.group, *fault.groups), fault.platform)
            for fault in scene.recent
            if fault.open and not fault.is_test
        ]
        if faults and (overlap := describe_overlap(faults, self.footprint_of(scene.fault.target))):
            fix = Fix("wait", "wait until the fault ends, or schedule tests in the gaps between faults")
            return Decision(self.name, allowed=False, reason=f"the test waits while {overlap}", fix=fix)
        return Decision(self.name, allowed=True, reason="no fault affects the workload or a known dependency")
