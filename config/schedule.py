"""The ``schedule`` section of a monkey or a GameDay: when it runs."""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Annotated, Any, Literal
from zoneinfo import ZoneInfo

from simian_army.config.key_types import Duration, Window
from simian_army.config.model import (
    BeforeValidator,
    Field,
    Section,
    model_validator,
)
from simian_army.scheduler.cron import Cron
from simian_army.scheduler.fire_times import CronSchedule, IntervalSchedule, upcoming


def _parse_cron(value: object) -> object:
    return Cron.parse(str(value))


def _check_interval(every: timedelta) -> None:
    if every < timedelta(seconds=1):
        raise ValueError("`every` must be at least 1s")
    if every > timedelta(days=1) and every % timedelta(days=1):
        raise ValueError("an `every` interval longer than a day must be a whole number of days")


def _check_mtbf(mtbf: timedelta, between: Window | None) -> None:
    if mtbf < timedelta(days=1):
        raise ValueError("`mtbf` must be at least 1d; to run more often, use `every`")
    if between is None or between.over_midnight:
        raise ValueError('`mtbf` requires a window that does not cross midnight, such as `between: "09:00-16:00"`')


class Schedule(Section):
    """A monkey's schedule.

    Set exactly one of `every`, `cron`, `mtbf`, `after` or `manual`.
    """

    every: Duration | None = Field(
        default=None,
        description=(
            "Time between runs. The schedule is aligned to local midnight. Intervals over 1d must be whole days."
        ),
    )
    cron: Annotated[Cron, BeforeValidator(_parse_cron)] | None = Field(
        default=None, description="Cron expression with five fields. Use names for weekdays, not numbers."
    )
    mtbf: Duration | None = Field(
        default=None, description="Mean time between runs, in working days. Must be at least 1d. Requires `between`."
    )
    after: Literal["rollout"] | None = Field(
        default=None,
        description="Set to `rollout` to run the monkey on a Deployment or StatefulSet after each of its rollouts.",
    )
    manual: bool = Field(
        default=False, description="Run the monkey only on demand, with `simian once` or in a game day."
    )
    rest: Duration = Field(
        default=timedelta(0),
        le=timedelta(days=1),
        description="With `after: rollout`, how long a new revision must be stable before the monkey runs.",
    )
    between: Window | None = Field(
        default=None, description="Daily time window in which runs may start, such as `09:00-16:00`."
    )
    jitter: Duration = Field(
        default=timedelta(0), description="Delay each run by a random amount of time, up to this limit."
    )

    @model_validator(mode="before")
    @classmethod
    def _read_interval(cls, values: Any) -> Any:
        """Convert Chaos Mesh's ``cron: "@every 2h"`` to ``every: 2h``."""
        if not isinstance(values, Mapping) or "every" in values:
            return values
        before, marker, interval = str(values.get("cron")).strip().partition("@every ")
        if before or not marker:  # it does not start with "@every "
            return values
        others = {key: value for key, value in values.items() if key != "cron"}
        return {**others, "every": interval}

    @model_validator(mode="after")
    def _check_keys(self) -> Schedule:
        kinds = [name for name in ("every", "cron", "mtbf", "after") if getattr(self, name) is not None]
        if self.manual:
            kinds.append("manual")
        if len(kinds) != 1:
            raise ValueError(
                "specify exactly one of `every`, `cron`, `mtbf`, `after` or `manual` "
                f"(found {' and '.join(kinds) or 'none'})"
            )

        if self.every is not None:
            _check_interval(self.every)
        if self.mtbf is not None:
            _check_mtbf(self.mtbf, self.between)
        elif not self._ever_runs():
            why = "the `cron` expression specifies a nonexistent date, or a time outside the `between` window"
            if self.every:
                why = (
                    "no scheduled run falls within the `between` window (the interval set by `every` is counted from "
                    "midnight)"
                )
            raise ValueError(f"the schedule would never run: {why}")
        return self

    @model_validator(mode="after")
    def _check_pause(self) -> Schedule:
        if self.after and self.jitter:
            raise ValueError("`jitter` applies only to time-based schedules; to wait after a rollout, set `rest: 5m`")
        if self.manual and (self.between or self.jitter):
            raise ValueError(
                "`between` and `jitter` cannot be used with `manual`: to restrict run times, use `safety.blackouts`"
            )
        if self.rest and not self.after:
            raise ValueError("`rest` (the delay after a rollout) requires `after: rollout`")
        return self

    def _ever_runs(self) -> bool:
        schedule: CronSchedule | IntervalSchedule | None = None
        if self.cron:
            schedule = CronSchedule(self.cron, self.between)
        elif self.every and self.between:
            schedule = IntervalSchedule(self.every, self.between)
        start = datetime(2024, 1, 1, tzinfo=UTC)  # a leap year, so that 29 February can match
        return schedule is None or any(True for _ in upcoming(schedule, start, ZoneInfo("UTC"), ""))
