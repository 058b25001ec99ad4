"""The ``blackout`` guard: no faults during blackout windows or calendar events."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import ClassVar
from zoneinfo import ZoneInfo

from msgspec import field

from simian_army.core.model.callers import HIDDEN_CALLER
from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.targets import CALENDAR
from simian_army.core.model.waivers import HOURS
from simian_army.core.plugins.by_hand import BY_HAND
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.errors import CalendarError
from simian_army.core.util.text import maybe_quoted, suggest
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.safety.blast_radius import harmed_targets
from simian_army.scheduler.calendars.blackout_windows import (
    LOOK_AHEAD,
    BlackoutWindow,
    NamedCalendar,
    any_covers,
    covering_windows,
    free_from_all,
)

UNREADABLE = Fix("other", "make sure that the calendar can be read; an unreadable calendar is treated as a blackout")

HIDDEN_BLACKOUT = Decision(
    "blackout",
    allowed=False,
    reason=f"the calendar of {HIDDEN_CALLER} does not allow faults now",
    fix=Fix("other", "retry later, or choose another target"),
    key="calendars",
)
"""Tenants can read a GameDay object's result, so this denial names neither the caller nor its calendar."""


class BlackoutGuard(Value):
    """Deny faults during a blackout window that applies to the fleet or to an affected workload.

    ``windows`` holds the fleet-wide blackout windows, and ``zone`` is their time zone. Each calendar in ``calendars``
    applies only if a ``simian-army/calendar`` label refers to it. That label can be on the target, on any other
    affected object, on a known caller, or on their workloads or namespaces.

    If ``is_waivable``, a person can waive the fleet's weekly windows that are active at a fault's injection.
    """

    name: ClassVar[str] = "blackout"
    setting: ClassVar[str] = "safety.blackouts"
    tenant_text: ClassVar[str] = "a blackout window was in effect (safety.blackouts)"
    while_held: ClassVar[bool] = True
    temporary: ClassVar[bool] = True
    windows: tuple[BlackoutWindow, ...]
    zone: ZoneInfo
    calendars: Mapping[str, NamedCalendar] = field(default_factory=dict)
    is_waivable: bool = False

    def __call__(self, scene: Scene) -> Decision:
        """Deny during a blackout, naming the active blackouts and when the last one ends.

        If the blackout is fleet-wide, the denial is final, which means that no other target is tried. A missing or
        unreadable calendar counts as a blackout.
        """
        monkey = BY_HAND if scene.by_hand else scene.entry
        windows = [window for window in self.windows if window.applies_to(monkey)]
        injected_at = scene.injected_at if scene.held else scene.now
        is_waived = HOURS in scene.waived
        remaining = self.not_waived(windows, injected_at, scene.now) if is_waived else windows
        decision = self._check_all(scene, remaining)
        if decision.allowed:
            waived = " and ".join(f"[{window}]" for window in windows if window not in remaining)
            return replace(decision, reason=f"the blackout {waived} is waived") if waived else decision

        could_be_waived = self.is_waivable and not (is_waived or scene.held)
        if could_be_waived and self._check_all(scene, self.not_waived(windows, scene.now, scene.now)).allowed:
            return replace(decision, lifted_by=HOURS)
        return decision

    def not_waived(
        self, windows: Sequence[BlackoutWindow], injected_at: datetime | None, now: datetime
    ) -> Sequence[BlackoutWindow]:
        """Return the windows that still apply to a fault that was injected at ``injected_at`` with ``hours`` waived."""
        if injected_at is None or not self.is_waivable:
            return windows
        return [window for window in windows if not self._is_waived(window, injected_at, now)]

    def _is_waived(self, window: BlackoutWindow, injected_at: datetime, now: datetime) -> bool:
        if not (window.is_weekly and window.covers(injected_at, self.zone)):
            return False
        if now <= injected_at:
            return True
        end = window.free_from(injected_at, self.zone)  # the waiver does not cover the window's next occurrence
        return end is None or now < end

    def _check_all(self, scene: Scene, fleet_windows: Sequence[BlackoutWindow]) -> Decision:
        """Check the fleet's windows, and then the calendars of the affected workloads and their callers."""
        decision = self._check(scene.now, fleet_windows)
        if not decision.allowed:
            return decision

        affected = [*harmed_targets(scene), *scene.callers.targets(hidden=False)]
        decision = self._check_calendars(scene.now, fleet_windows, affected) or decision
        hidden = self._check_calendars(scene.now, fleet_windows, scene.callers.targets(hidden=True))
        if decision.allowed and hidden and not hidden.allowed:
            return HIDDEN_BLACKOUT
        return decision

    def _check_calendars(
        self, now: datetime, fleet_windows: Sequence[BlackoutWindow], targets: Sequence[Target]
    ) -> Decision | None:
        """Check the calendars that these targets have chosen. Return None if they have chosen none."""
        chosen: dict[str, str] = {}  # {calendar name: object that has the label}
        for target in targets:
            chosen.update(_chosen_calendars(target))
        if not chosen:
            return None

        for name, labelled_object in chosen.items():
            if name not in self.calendars:
                return self._unknown_calendar(name, labelled_object)
        calendars = [self.calendars[name] for name in chosen]
        return self._check(now, [*fleet_windows, *calendars], chosen)

    def _check(
        self, now: datetime, windows: Sequence[BlackoutWindow | NamedCalendar], chosen: Mapping[str, str] | None = None
    ) -> Decision:
        """Deny if ``now`` falls in one of the blackout windows.

        For fleet-wide windows, omit ``chosen``. For calendars selected with the ``simian-army/calendar`` label, pass
        ``{calendar name: object that has the label}``, so that the message can say why each calendar applies.
        """
        if not windows:
            return Decision(self.name, allowed=True, reason="not applicable: no blackouts are configured")

        local_time = format_time(now, TimeForm.WEEKDAY_MINUTE, zone=self.zone)
        final = chosen is None  # only fleet-wide windows are involved, so every target gets the same decision
        blackouts = covering_windows(windows, now, self.zone)
        if blackouts:
            described = [f"[{window.describe(now, self.zone)}]{_chosen_by(window, chosen)}" for window in blackouts]
            listed = " and ".join(described)
            end, until = self._end(now, windows)
            reason = f"{local_time} falls within the blackout {listed}, so faults are denied until {until}"
            advice = f"wait until {until}" if end else "the blackout has no known end date: shorten or remove it"
            fix = Fix("wait", advice, "safety.blackouts", until=end)
            keys = dict.fromkeys(_configuration_key(window) for window in blackouts)
            return Decision(self.name, allowed=False, reason=reason, final=final, fix=fix, key=", ".join(keys))

        try:
            any_covers(windows, now, self.zone)  # raises for the unreadable calendars that `covering_windows` skips
        except CalendarError as error:
            reason = f"cannot determine whether {local_time} falls within a blackout: {error}"
            return Decision(self.name, allowed=False, reason=reason, final=final, fix=UNREADABLE)

        listed = " and ".join(f"[{window}]{_chosen_by(window, chosen)}" for window in windows)
        return Decision(self.name, allowed=True, reason=f"{local_time} is outside all blackout windows: {listed}")

    def _end(self, now: datetime, windows: Sequence[BlackoutWindow | NamedCalendar]) -> tuple[datetime | None, str]:
        """Return the end of the blackout, both as a datetime (None if unknown) and as text for messages.

        Overlapping windows count as one continuous blackout.
        """
        try:
            end = free_from_all(windows, now, self.zone)
        except CalendarError as error:
            return None, f"an unknown time: {error}"
        if end is None:
            return None, f"more than {LOOK_AHEAD.days} days from now"
        return end, format_time(end, TimeForm.WEEKDAY_MINUTE, zone=self.zone, round_up=True)

    def _unknown_calendar(self, name: str, place: str) -> Decision:
        known = ", ".join(sorted(self.calendars)) or "none"
        reason = f"{CALENDAR}={maybe_quoted(name)} on {place} refers to an unknown calendar (available: {known})"
        advice = f"correct or remove the label {CALENDAR} on {place}"
        if hint := suggest(name, self.calendars):
            advice += f": {hint}"
        return Decision(self.name, allowed=False, reason=reason, fix=Fix("other", advice))


def _chosen_by(window: BlackoutWindow | NamedCalendar, chosen: Mapping[str, str] | None) -> str:
    return f" chosen by {chosen[window.name]}" if chosen and isinstance(window, NamedCalendar) else ""


def _configuration_key(window: BlackoutWindow | NamedCalendar) -> str:
    return f"calendars.{window.name}" if isinstance(window, NamedCalendar) else "safety.blackouts"


def _chosen_calendars(target: Target) -> Iterator[tuple[str, str]]:
    """Yield (calendar name, labelled object) for each calendar label on the target, its owners or its namespace.

    Objects whose labels cannot be read are skipped, because the ``opt-in`` guard denies the fault in that case.
    """
    if CALENDAR in target.labels:
        yield target.labels[CALENDAR], str(target)
    for level in target.levels:
        if level.labels and CALENDAR in level.labels:
            yield level.labels[CALENDAR], f"{level.kind} {level.name}"
