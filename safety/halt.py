"""The ``halt`` guard: no faults while the fleet or an affected namespace is halted."""

from __future__ import annotations

from typing import ClassVar

from simian_army.core.model import Fix, Halt, Verdict
from simian_army.core.protocols import Scene
from simian_army.core.reasons import Code
from simian_army.core.values import Value
from simian_army.safety.blast_radius import harmed_targets

NOT_HALTED = Verdict("halt", allowed=True, reason="no halt is in effect")


class HaltGuard(Value):
    """Deny faults while the fleet or an affected namespace is halted."""

    name: ClassVar[str] = "halt"
    when_recorded: ClassVar[bool] = True
    while_held: ClassVar[bool] = True
    temporary: ClassVar[bool] = True

    def __call__(self, scene: Scene) -> Verdict:
        """Deny faults during a halt, and report who set the halt, when and why.

        If the halt is fleet-wide, the denial is final, which means that no other target is tried.
        """
        halt = scene.halt or _namespace_halt(scene)
        if halt is None:
            return NOT_HALTED
        if halt.doubt:  # a halt source is unreadable
            fix = Fix("other", halt.ends)
            code = Code.HALT_UNKNOWN
            reason = halt.reason
        else:
            fix = Fix("other", f"once the issue that caused the halt is resolved, {halt.ends}")
            place = f" in {halt.scope}" if halt.scope else ""
            code = Code.HALTED
            reason = f"halted{place} by {halt.author} at {halt.at:%Y-%m-%d %H:%M} UTC: {halt.reason}"
        return Verdict(
            self.name, allowed=False, reason=reason, final=not halt.scope, fix=fix, code=code, scope=halt.scope
        )


def _namespace_halt(scene: Scene) -> Halt | None:
    """Return the first halt that is set on a namespace that the fault would affect, or None."""
    if not scene.scope_halts:
        return None
    namespaces = {target.scope for target in harmed_targets(scene)}
    return next((halt for halt in scene.scope_halts if halt.scope in namespaces), None)
