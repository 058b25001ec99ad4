"""The ``protected`` guard: no faults in protected namespaces."""

from fnmatch import fnmatchcase
from functools import lru_cache
from typing import ClassVar

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.targets import annotation_key
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.values import Value

REQUIRE_CONFIGURATION = "simian-army/require-configuration"
"""The annotation with which a namespace forbids tests that have no configuration, and so no fleet's guards."""

NO_NAMESPACES = Decision("protected", allowed=True, reason="not applicable: only Kubernetes has namespaces")


class ProtectedGuard(Value):
    """Deny faults in the namespaces listed in `safety.protected`.

    ``patterns`` holds the namespace names, which may contain shell-style wildcards. A fault that targets a protected
    Namespace object is also denied. ``is_personal`` is True for tests without a configuration, from which a namespace
    can protect itself with an annotation.
    """

    name: ClassVar[str] = "protected"
    setting: ClassVar[str] = "safety.protected"
    tenant_text: ClassVar[str] = "the namespace is protected from faults (safety.protected)"
    early: ClassVar[bool] = True
    same_later: ClassVar[bool] = True
    differs: ClassVar[None] = None
    patterns: tuple[str, ...] = ()
    is_personal: bool = False

    @property
    def annotations(self) -> tuple[str, ...]:
        """The annotation with which a namespace forbids tests without a configuration."""
        return (REQUIRE_CONFIGURATION,) if self.is_personal else ()

    def __call__(self, scene: Scene) -> Decision:
        """Check the target's namespace. Targets without one, such as nodes, are allowed."""
        target = scene.fault.target
        if target.platform != "kubernetes":
            return NO_NAMESPACES
        if self.is_personal and _requires_configuration(target):
            reason = f"namespace {target.scope} forbids tests without a configuration ({REQUIRE_CONFIGURATION})"
            fix = Fix("other", "ask your platform team for the fleet's configuration, and pass it with -c FILE")
            return Decision(self.name, allowed=False, reason=reason, fix=fix)
        return protection(self.patterns, target.name if target.kind == "namespace" else target.scope)


@lru_cache(maxsize=4096)
def protection(patterns: tuple[str, ...], namespace: str) -> Decision:
    """Return a decision that allows faults in a namespace only if it matches none of the protected ``patterns``."""
    if not namespace:
        return Decision("protected", allowed=True, reason="not applicable: the target is not namespaced")
    match = next((pattern for pattern in patterns if fnmatchcase(namespace, pattern)), "")
    if match:
        reason = f"namespace {namespace} is in safety.protected ({match})"
        fix = Fix(
            "setting",
            "choose a target in a namespace that is not listed in safety.protected",
            "safety.protected",
        )
        return Decision("protected", allowed=False, reason=reason, fix=fix)
    listed = ", ".join(patterns) or "empty"
    return Decision(
        "protected", allowed=True, reason=f"namespace {namespace} is not protected (safety.protected: {listed})"
    )


def _requires_configuration(target: Target) -> bool:
    """Return True if the target's namespace has the annotation, or a label in its place, with any value but false."""
    keys = (annotation_key(REQUIRE_CONFIGURATION), REQUIRE_CONFIGURATION)
    for level in target.levels:
        labels = level.labels or {}
        if level.kind == "Namespace" and any(labels.get(key, "false") != "false" for key in keys):
            return True
    return False
