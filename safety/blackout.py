"""The ``blackout`` guard: no faults during blackout windows or calendar events."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import ClassVar
from zoneinfo import ZoneInfo

from msgspec import field

from simian_army.core.errors import CalendarError
from simian_army.core.model import Fix, Target, Verdict
from simian_army.core.protocols import Scene
from simian_army.core.targets import CALENDAR, is_harmed
from simian_army.core.text import maybe_quoted, suggest
from simian_army.core.values import Value
from simian_army.scheduler.calendars.blackout_windows import (
    LOOK_AHEAD,
    BlackoutWindow,
    NamedCalendar,
    any_covers,
    covering_windows,
    free_from_all,
)

UNREADABLE = Fix("other", "make sure that the calendar can be read; an unreadable calendar is treated as a blackout")


class BlackoutGuard(Value):
    """Deny faults during a blackout window that applies to the fleet or to an affected workload.

    ``windows`` holds the fleet-wide blackout windows, and ``zone`` is their time zone. Each calendar in ``calendars``
    applies only if a ``simian-army/calendar`` label refers to it. That label can be on the target, on any other
    affected object, or on their workloads or namespaces.
    """

    name: ClassVar[str] = "blackout"
    while_held: ClassVar[bool] = True
    temporary: ClassVar[bool] = True
    windows: tuple[BlackoutWindow, ...]
    zone: ZoneInfo
    calendars: Mapping[str, NamedCalendar] = field(default_factory=dict)

    def __call__(self, scene: Scene) -> Verdict:
        """Deny during a blackout, naming the active blackouts and when the last one ends.

        If the blackout is fleet-wide, the denial is final, which means that no other target is tried. A missing or
        unreadable calendar counts as a blackout.
        """
        fleet = tuple(window for window in self.windows if window.applies_to(scene.entry))
        verdict = self._check(scene.now, fleet)
        if not verdict.allowed:
            return verdict
        chosen = {name: place for target in _harmed(scene) for name, place in _chosen_calendars(target)}
        if not chosen:
            return verdict
        unknown = next((name for name in chosen if name not in self.calendars), None)
        if unknown is not None:
            return self._unknown_calendar(unknown, chosen[unknown])
        return self._check(scene.now, [*fleet, *(self.calendars[name] for name in chosen)], chosen)

    def _check(
        self, now: datetime, windows: Sequence[BlackoutWindow | NamedCalendar], chosen: Mapping[str, str] | None = None
    ) -> Verdict:
        """Deny if ``now`` falls in one of the blackout windows.

        For fleet-wide windows, omit ``chosen``. For calendars selected with the ``simian-army/calendar`` label, pass
        ``{calendar name: object that has the label}``, so that the message can say why each calendar applies.
        """
        if not windows:
            return Verdict(self.name, allowed=True, reason="not applicable: no blackouts are configured")
        local = f"{now.astimezone(self.zone):%a %Y-%m-%d %H:%M} {self.zone}"
        final = chosen is None  # only fleet-wide windows are involved, so every target gets the same verdict
        blackouts = covering_windows(windows, now, self.zone)
        if blackouts:
            listed = " and ".join(
                f"[{window.describe(now, self.zone)}]{_chosen_by(window, chosen)}" for window in blackouts
            )
            end, until = self._end(now, windows)
            reason = f"{local} falls within the blackout {listed}, so faults are denied until {until}"
            text = f"wait until {until}" if end else "the blackout has no known end date: shorten or remove it"
            fix = Fix("wait", text, "safety.blackouts", until=end)
            keys = (f"calendars.{w.name}" if isinstance(w, NamedCalendar) else "safety.blackouts" for w in blackouts)
            key = ", ".join(dict.fromkeys(keys))
            return Verdict(self.name, allowed=False, reason=reason, final=final, fix=fix, key=key)
        try:
            any_covers(windows, now, self.zone)
        except CalendarError as error:
            reason = f"cannot determine whether {local} falls within a blackout: {error}"
            return Verdict(self.name, allowed=False, reason=reason, final=final, fix=UNREADABLE)
        listed = " and ".join(f"[{window}]{_chosen_by(window, chosen)}" for window in windows)
        return Verdict(self.name, allowed=True, reason=f"{local} is outside all blackout windows: {listed}")

    def _end(self, now: datetime, windows: Sequence[BlackoutWindow | NamedCalendar]) -> tuple[datetime | None, str]:
        """Return the end of the blackout, both as a datetime (None if unknown) and as text for messages.

        Overlapping windows count as one continuous blackout.
        """
        try:
            moment = free_from_all(windows, now, self.zone)
        except CalendarError as error:
            return None, f"an unknown time: {error}"
        if moment is None:
            return None, f"more than {LOOK_AHEAD.days} days from now"
        local = moment.astimezone(self.zone)
        # An hour repeats when daylight saving time ends, so add the UTC offset to disambiguate it.
        comes_twice = local.utcoffset() != local.replace(fold=1 - local.fold).utcoffset()
        return moment, f"{local:%a %Y-%m-%d %H:%M}" + (f"{local:%z}" if comes_twice else "")

    def _unknown_calendar(self, name: str, place: str) -> Verdict:
        known = ", ".join(sorted(self.calendars)) or "none"
        reason = f"{CALENDAR}={maybe_quoted(name)} on {place} refers to an unknown calendar (available: {known})"
        hint = suggest(name, self.calendars)
        fix = Fix("other", f"correct or remove the label {CALENDAR} on {place}{f': {hint}' if hint else ''}")
        return Verdict(self.name, allowed=False, reason=reason, fix=fix)


def _chosen_by(window: BlackoutWindow | NamedCalendar, chosen: Mapping[str, str] | None) -> str:
    return f" chosen by {chosen[window.name]}" if chosen and isinstance(window, NamedCalendar) else ""


def _harmed(scene: Scene) -> Iterator[Target]:
    """Yield the fault's target, followed by the objects that the fault affects indirectly.

    If those objects are unknown, only the target is yielded. This is safe, because the ``blast-radius`` guard denies
    the fault in that case.
    """
    yield scene.fault.target
    yield from (other for other in scene.blast_radius or () if is_harmed(other))


def _chosen_calendars(target: Target) -> Iterator[tuple[str, str]]:
    """Yield (calendar name, labelled object) for each calendar label on the target, its owners or its namespace.

    Objects whose labels cannot be read are skipped, because the ``opt-in`` guard denies the fault in that case.
    """
    if CALENDAR in target.labels:
        yield target.labels[CALENDAR], str(target)
    for level in target.levels:
        if level.labels and CALENDAR in level.labels:
            yield level.labels[CALENDAR], f"{level.kind} {level.name}"
