"""Find out what blocks a recovery while the run still waits for it."""

from datetime import datetime, timedelta

from msgspec import Struct, field

FIRST_LOOK = timedelta(seconds=3)
"""How long to wait before looking for obstacles. Most recoveries are over sooner, and need no Events to be read."""

LOOK_EVERY = timedelta(seconds=10)

MAX_REPORTS = 5
"""The most reports of obstacles. Each is an event in the ledger, and a crash loop changes with every exit."""


class ObstacleReports(Struct):
    """Decides when to look at one fault's recovery, and which obstacles are worth reporting."""

    _last_look: datetime | None = None
    _reported: list[str] = field(default_factory=list)

    def is_due(self, waiting_since: datetime, now: datetime) -> bool:
        """Return True if it is time for another look."""
        due = self._last_look + LOOK_EVERY if self._last_look else waiting_since + FIRST_LOOK
        return now >= due and len(self._reported) < MAX_REPORTS

    def add(self, obstacle: str, now: datetime) -> bool:
        """Record a look, which found nothing if ``obstacle`` is empty. Return True if the obstacle is news."""
        self._last_look = now
        is_news = bool(obstacle) and obstacle not in self._reported[-1:]
        if is_news:
            self._reported.append(obstacle)
        return is_news
