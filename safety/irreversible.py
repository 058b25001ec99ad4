"""The ``irreversible`` guard: faults that cannot be undone must be allowed explicitly."""

from collections.abc import Callable, Mapping
from typing import ClassVar

from msgspec import field

from simian_army.core.model.entities import Decision, Fault, Fix
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.values import Value, replace

KEY = "safety.allow_irreversible"


class Reversibility(Value):
    """Describes how a target recovers from a particular kind of fault.

    - ``reversible``: the fault can be reverted.
    - ``replaces``: the fault destroys its target, which a controller can then replace, as with an evicted pod.
    - ``target_replaces``: the target itself replaces whatever the fault destroys, as a restarted Deployment replaces
      its pods.
    - ``because``: an optional function that explains why a particular fault cannot be undone. It returns an empty
      string if the fault can be undone.
    """

    reversible: bool
    replaces: bool
    target_replaces: bool = False
    because: Callable[[Fault], str] | None = None


class IrreversibleGuard(Value):
    """Deny faults that cannot be undone, unless `safety.allow_irreversible` names them.

    A fault does not have to be listed there if its target is replaced automatically, as a Deployment's pod is.
    """

    name: ClassVar[str] = "irreversible"
    setting: ClassVar[str] = "safety.allow_irreversible"
    tenant_text: ClassVar[str] = "the fault cannot be undone (safety.allow_irreversible)"
    tenants_see_reason: ClassVar[bool] = True
    early: ClassVar[bool] = True
    same_later: ClassVar[bool] = True
    differs: ClassVar[None] = None
    kinds: Mapping[str, Reversibility] = field(default_factory=dict)
    allow: frozenset[str] = frozenset()

    def __call__(self, scene: Scene) -> Decision:
        """Check whether the fault can be undone. If that is unknown for this kind of fault, deny the fault."""
        kind = scene.fault.kind
        reversibility = self.kinds.get(kind)
        if reversibility is None:
            return Decision(self.name, allowed=False, reason=f"cannot determine whether {kind} is reversible")

        # A particular fault can be irreversible even if most faults of its kind are not.
        why_irreversible = ""
        if reversibility.because:
            why_irreversible = reversibility.because(replace(scene.fault, others=scene.blast_radius or ()))
        if reversibility.reversible and not why_irreversible:
            return Decision(self.name, allowed=True, reason=f"not applicable: {kind} is reversible")

        # A fault that cannot be reverted is still allowed if whatever it destroys comes back automatically.
        target_rebuilds_itself = reversibility.target_replaces  # as a restarted Deployment recreates its pods
        destroys_target = reversibility.replaces  # as an eviction destroys a pod
        target_has_controller = scene.fault.target.replaced  # such as a Deployment, which replaces a lost pod
        is_replaced = target_rebuilds_itself or (destroys_target and target_has_controller)
        if is_replaced and not why_irreversible:
            reason = f"not applicable: anything that {kind} destroys is replaced automatically"
            return Decision(self.name, allowed=True, reason=reason)

        allowed_kinds = ", ".join(sorted(self.allow)) or "empty"
        if kind in self.allow:
            return Decision(self.name, allowed=True, reason=f"{kind} is in {KEY} ({allowed_kinds})")

        if why_irreversible:
            reason = f"{why_irreversible}, and {kind} is not listed in {KEY} ({allowed_kinds})"
        else:
            # At this point, no controller would replace a destroyed target.
            effect = "permanently destroys the target" if destroys_target else "cannot be undone"
            reason = f"{kind} {effect} and is not listed in {KEY} (current value: {allowed_kinds})"
        return Decision(self.name, allowed=False, reason=reason, fix=Fix("setting", f"add {kind} to {KEY}", KEY, kind))
