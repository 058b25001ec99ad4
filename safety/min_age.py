"""The ``min-age`` guard: no faults on recently created targets."""

from datetime import datetime, timedelta
from functools import lru_cache
from typing import ClassVar

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.text import age, span
from simian_army.core.util.values import Value

ZERO = timedelta(0)
AGELESS = frozenset({"proxy"})
"""Target kinds whose platform reports no creation time."""

ANY_AGE = Decision("min-age", allowed=True, reason="not applicable: safety.min_age is 0 s")
FIX = Fix("wait", "wait until the target is old enough", "safety.min_age")


class MinAgeGuard(Value):
    """Deny faults on targets younger than `safety.min_age`."""

    name: ClassVar[str] = "min-age"
    setting: ClassVar[str] = "safety.min_age"
    tenant_text: ClassVar[str] = "the target is too new (safety.min_age)"
    tenants_see_reason: ClassVar[bool] = True
    faults_only: ClassVar[bool] = True
    early: ClassVar[bool] = True
    temporary: ClassVar[bool] = True
    minimum: timedelta = ZERO

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if its target is younger than the minimum age.

        If clock skew puts the creation time in the future, the target is treated as newly created.
        """
        if self.minimum <= ZERO:
            return ANY_AGE
        created = scene.fault.target.created
        if created is None:
            return _unknown_age(scene.fault.target.kind, self.minimum)
        target_age = scene.now - created
        return _decision(target_age >= self.minimum, age(target_age), self.minimum)

    def differs(self, target: Target, now: datetime) -> bool:
        """Return True if the target must be checked individually, because it is too young or its age is unknown.

        Older pods or instances in the same group can share one decision from this guard.
        """
        return self.minimum > ZERO and (target.created is None or now - target.created < self.minimum)

    def changes(self, target: Target, now: datetime) -> datetime | None:
        """Return the time when the target reaches the minimum age, or None if it already has or its age is unknown."""
        if not target.created or self.minimum <= ZERO:
            return None
        old_enough_at = target.created + self.minimum
        return old_enough_at if old_enough_at > now else None


@lru_cache(maxsize=64)
def _unknown_age(kind: str, minimum: timedelta) -> Decision:
    if kind in AGELESS:
        return Decision("min-age", allowed=True, reason=f"not applicable: a {kind} has no creation time")
    return Decision(
        "min-age",
        allowed=False,
        reason=f"the target's age is unknown, so safety.min_age ({span(minimum)}) cannot be checked",
        fix=FIX,
    )


@lru_cache(maxsize=1024)
def _decision(allowed: bool, age_text: str, minimum: timedelta) -> Decision:  # noqa: FBT001 - positional, as a cache key
    reason = f"the target is {age_text} old; the minimum age (safety.min_age) is {span(minimum)}"
    return Decision("min-age", allowed, reason, fix=None if allowed else FIX)
