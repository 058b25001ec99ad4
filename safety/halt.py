"""The ``halt`` guard: no faults while the fleet or an affected namespace is halted."""

from collections.abc import Iterable
from typing import ClassVar

from simian_army.core.model.callers import HIDDEN_CALLER
from simian_army.core.model.entities import Decision, Fix, Halt, Target
from simian_army.core.model.reasons import Code
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.safety.blast_radius import harmed_targets

NOT_HALTED = Decision("halt", allowed=True, reason="no halt is in effect")

# Tenants can read a GameDay object's result, so these denials name no namespace, author or reason.
HIDDEN_HALT = Decision(
    "halt", allowed=False, reason=f"a halt applies to {HIDDEN_CALLER}", fix=Fix("other", "retry once it is lifted")
)
HIDDEN_DOUBT = Decision(
    "halt",
    allowed=False,
    reason="cannot check whether an affected namespace is halted",
    fix=Fix("other", "restore the agent's read access to the managed namespaces"),
    code=Code.HALT_UNKNOWN,
)


class HaltGuard(Value):
    """Deny faults while the fleet or an affected namespace is halted, including that of a known caller."""

    name: ClassVar[str] = "halt"
    tenant_text: ClassVar[str] = "the fleet or an affected namespace was halted"
    when_recorded: ClassVar[bool] = True
    while_held: ClassVar[bool] = True
    temporary: ClassVar[bool] = True

    def __call__(self, scene: Scene) -> Decision:
        """Deny faults during a halt, and report who set the halt, when and why.

        If the halt is fleet-wide, the denial is final, which means that no other target is tried.
        """
        if not (scene.halt or scene.scope_halts):
            return NOT_HALTED
        hidden = scene.callers.targets(hidden=True)
        halt = scene.halt or _namespace_halt(scene, [*harmed_targets(scene), *scene.callers.targets(hidden=False)])
        if halt is None and scene.partial:  # the cordon also affects the pods that stay
            halt = next((halt for halt in scene.scope_halts if halt.scope in scene.partial.namespaces), None)
        if halt is None:
            return HIDDEN_HALT if _namespace_halt(scene, hidden) else NOT_HALTED
        if halt.doubt and halt.scope and hidden:
            return HIDDEN_DOUBT
        if halt.doubt:  # a halt source is unreadable
            fix = Fix("other", halt.ends)
            code = Code.HALT_UNKNOWN
            reason = halt.reason
        else:
            fix = Fix("other", f"once the issue that caused the halt is resolved, {halt.ends}")
            place = f" in {halt.scope}" if halt.scope else ""
            code = Code.HALTED
            reason = f"halted{place} by {halt.author} at {format_time(halt.at, TimeForm.DATE_MINUTE)}: {halt.reason}"
        return Decision(
            self.name, allowed=False, reason=reason, final=not halt.scope, fix=fix, code=code, scope=halt.scope
        )


def _namespace_halt(scene: Scene, targets: Iterable[Target]) -> Halt | None:
    """Return the first halt that is set on the namespace of one of these targets, or None."""
    namespaces = {target.scope for target in targets}
    return next((halt for halt in scene.scope_halts if halt.scope in namespaces), None)
