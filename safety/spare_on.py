"""The ``spare-on`` guard: owners can exclude a workload from faults on specific dates."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, date, datetime, time, timedelta
from typing import ClassVar
from zoneinfo import ZoneInfo

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.spared_days import SPARE_ON, SparedDays, spared_days
from simian_army.core.model.targets import annotation_key, is_harmed
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.text import maybe_quoted
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value

KEYS = (annotation_key(SPARE_ON), SPARE_ON)
"""The two keys under which ``simian-army/spare-on`` can appear in ``Target.labels``.

The first is for an annotation, and the second for a label or AWS tag. Accepting both is safe, because spare-on dates
can only block faults, never allow them.
"""

LAST_DAY = date(9999, 1, 1)
"""A range that ends on 9999-12-31 is shown as ending earlier, because no date can represent the day after it."""

NOT_SPARED = Decision("spare-on", allowed=True, reason=f"{SPARE_ON} is not set on any affected target")


class SpareOnGuard(Value):
    """Deny faults that affect an object whose `simian-army/spare-on` value includes today's date.

    ``zone`` is the fleet's time zone, which determines when each day starts and ends.
    """

    name: ClassVar[str] = "spare-on"
    tenant_text: ClassVar[str] = "simian-army/spare-on excludes an affected object on this day"
    tenants_see_reason: ClassVar[bool] = True
    early: ClassVar[bool] = True
    while_held: ClassVar[bool] = True
    temporary: ClassVar[bool] = True
    differs: ClassVar[None] = None
    annotations: ClassVar[tuple[str, ...]] = (SPARE_ON,)
    zone: ZoneInfo

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if any object that it would harm has today's date in ``simian-army/spare-on``.

        If a value cannot be parsed, the fault is denied regardless of today's date.
        """
        others = [(str(other), other) for other in scene.blast_radius or () if is_harmed(other)]
        target = scene.fault.target
        own = f"the {target.kind} itself", target  # unnamed, so a group shares one reason
        return self.check([own, *others], scene.now)

    def check(self, affected: Iterable[tuple[str, Target]], now: datetime) -> Decision:
        """Return the decision for these objects, each paired with the name that the reason uses for it."""
        today = now.astimezone(self.zone).date()
        decision = NOT_SPARED
        for name, harmed in affected:
            for place, value in _values(harmed, name):
                written = f"{SPARE_ON}={maybe_quoted(value)} on {place}"
                try:
                    days = spared_days(value)
                except ValueError as error:
                    fix = Fix("other", f"correct or remove {SPARE_ON} on {place}")
                    return Decision(self.name, allowed=False, reason=f"{written}: {error}", fix=fix)
                if any(first <= today <= last for first, last in days):
                    return self._spared(written, days, today)
                decision = Decision(self.name, allowed=True, reason=f"{written} does not include today")
        return decision

    def _spared(self, written: str, days: Sequence[SparedDays], today: date) -> Decision:
        end = today
        for first, last in days:
            if first <= end <= last:
                end = min(last, LAST_DAY) + timedelta(days=1)
        free = self._beginning(end)
        until = format_time(free, TimeForm.WEEKDAY_MINUTE, zone=self.zone)
        reason = f"{written} excludes the target from faults until {until}"
        fix = Fix("wait", f"wait until {until}", until=free)
        return Decision(self.name, allowed=False, reason=reason, fix=fix)

    def changes(self, target: Target, now: datetime) -> datetime | None:
        """Return the next time at which this guard's decision for the target could change.

        This is the next local midnight if the target has ``spare-on`` dates, and None if it has none.
        """
        if not any(_values(target, "")):
            return None
        return self._beginning(now.astimezone(self.zone).date() + timedelta(days=1))

    def _beginning(self, day: date) -> datetime:
        return datetime.combine(day, time(), self.zone).astimezone(UTC)


def _values(target: Target, name: str) -> Iterator[tuple[str, str]]:
    """Yield (object name, value) for each ``simian-army/spare-on`` annotation or label that applies to the target.

    The target's owners and namespace are searched as well.
    """
    yield from _values_in(target.labels, name)
    for level in target.levels:
        if level.labels:  # if the labels are unreadable, the `opt-in` guard denies the fault
            yield from _values_in(level.labels, f"{level.kind} {level.name}")


def _values_in(labels: Mapping[str, str], place: str) -> Iterator[tuple[str, str]]:
    for key in KEYS:
        if key in labels:
            yield place, labels[key]
