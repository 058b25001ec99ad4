"""The ``controlled`` guard: faults are allowed only on pods that a controller would replace."""

from typing import ClassVar

from simian_army.core.model.entities import Decision, Fix
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.values import Value

FIX = Fix("other", "use a controller, such as a Deployment, so that the pod is replaced automatically")
NOT_A_POD = Decision("controlled", allowed=True, reason="not applicable: the target is not a pod")
REPLACED = Decision("controlled", allowed=True, reason="a controller owns the pod and will replace it")
BARE = Decision("controlled", allowed=False, reason="no controller owns the pod, so nothing would replace it", fix=FIX)
STATIC = Decision(
    "controlled",
    allowed=False,
    reason="the target is a static pod, which is managed by the kubelet rather than a controller",
    fix=FIX,
)


class ControlledGuard(Value):
    """Deny faults on pods that no controller would replace."""

    name: ClassVar[str] = "controlled"
    tenant_text: ClassVar[str] = "no controller would replace the pod"
    tenants_see_reason: ClassVar[bool] = True
    early: ClassVar[bool] = True
    same_later: ClassVar[bool] = True
    differs: ClassVar[None] = None

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if the target is a pod that has no owner, or whose top-level owner would not replace it.

        Static pods are denied too: they are owned by their node, which is not a controller.
        """
        target = scene.fault.target
        if target.kind != "pod":
            return NOT_A_POD
        if "/Node/" in target.group:
            return STATIC
        return REPLACED if target.group and target.replaced else BARE
