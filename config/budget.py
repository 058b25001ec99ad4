"""The sections ``safety.budget`` and ``monkeys.budget`` of simian.yaml: how many faults may be injected."""

from datetime import timedelta
from typing import Annotated

from simian_army.config.blackouts import HolidaysSection
from simian_army.config.key_types import Days, MaxPercent
from simian_army.config.model import AfterValidator, BeforeValidator, Field, Section
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.text import whole_number
from simian_army.scheduler.working_days import MAX_DAYS, MON_TO_FRI, Gap, Rate, WorkingDays


def _parse_rate(value: object) -> object:
    return value if value is None or isinstance(value, Rate) else Rate.parse(value)


def _parse_cooldown(value: object) -> object:
    if value is None or isinstance(value, Gap):
        return value
    text = str(value)
    working = WorkingDays.parse(text)
    if working is not None:
        return working
    try:
        cooldown = parse_duration(text)
    except ValueError as error:
        raise ValueError(
            f"{text!r} is not a valid cooldown: use a value such as 30m, 4h, 1d or 2 working days"
        ) from error
    return _check_length(cooldown, text)


def _parse_due_after(value: object) -> object:
    if value is None or isinstance(value, timedelta):
        return value
    length = parse_duration(str(value))
    if not length:
        raise ValueError("must be greater than 0: use a duration such as 14d, or remove the key")
    return _check_length(length, str(value))


def _check_length(length: timedelta, text: str) -> timedelta:
    if length > timedelta(days=MAX_DAYS):
        raise ValueError(
            f"{text!r} is too long, because only {MAX_DAYS} days of fault history are checked: use {MAX_DAYS}d or less"
        )
    return length


def _check_limit(value: object) -> object:
    if value is None:
        return None
    number = whole_number(value.strip()) if isinstance(value, str) else value  # text, as from an environment variable
    if isinstance(number, int) and not isinstance(number, bool) and number >= 0:
        return number
    raise ValueError(f"must be a non-negative integer, not {value!r}; only `per_day` accepts fractions")


def _require_days(days: frozenset[int]) -> frozenset[int]:
    if not days:
        raise ValueError("at least one working day is required, for example [sun, mon, tue, wed, thu]")
    return days


Limit = Annotated[int | None, BeforeValidator(_check_limit)]
DueAfter = Annotated[timedelta | None, BeforeValidator(_parse_due_after)]


class MonkeyBudget(Section):
    """Limits on the faults of one monkey. A limit that is omitted or ``null`` does not apply."""

    concurrent: Limit = Field(default=None, description="Maximum number of active faults.")
    per_hour: Limit = Field(default=None, description="Maximum number of faults started within an hour.")
    per_day: Annotated[Rate | None, BeforeValidator(_parse_rate)] = Field(
        default=None, description="Maximum number of faults started within 24 hours. `1/3` means one every 3 days."
    )
    per_group: Limit = Field(
        default=None,
        description="Maximum number of faults in one workload or Auto Scaling group that have no verdict yet.",
    )
    per_namespace: Limit = Field(default=None, description="Maximum number of active faults in one namespace.")
    per_node: Limit = Field(default=None, description="Maximum number of active faults on one node.")
    per_zone: Limit = Field(default=None, description="Maximum number of active faults in one zone.")
    per_region: Limit = Field(default=None, description="Maximum number of active faults in one region.")
    max_percent: MaxPercent = Field(
        default=None,
        description=(
            "Maximum percentage of a group's pods or instances affected at the same time. "
            "The resulting count is rounded down. Weighted instances count as their capacity units."
        ),
    )
    max_percent_namespace: MaxPercent = Field(
        default=None,
        description=(
            "Maximum percentage of a namespace's targets affected at the same time. "
            "The resulting count is rounded down."
        ),
    )
    cooldown: Annotated[Gap | None, BeforeValidator(_parse_cooldown)] = Field(
        default=None, description="Minimum time from the start of one fault to the start of the next in the same group."
    )
    due_after: DueAfter = Field(
        default=None,
        description="Prioritise opted-in groups (such as Deployments) that have gone this long without a fault.",
    )


class FleetBudget(MonkeyBudget):
    """Fault limits for all monkeys combined. Set a limit to ``null`` to disable it."""

    concurrent: Limit = 3
    per_day: Annotated[Rate | None, BeforeValidator(_parse_rate)] = Rate.parse(20)
    per_group: Limit = 1
    max_percent: MaxPercent = 34
    at_least_one: bool = Field(
        default=False, description="Let any `max_percent` above 0, including a monkey's, take one pod or instance."
    )
    cooldown: Annotated[Gap | None, BeforeValidator(_parse_cooldown)] = timedelta(hours=1)
    workdays: Annotated[Days, AfterValidator(_require_days)] = Field(
        default=MON_TO_FRI, description="Days of the week that count as working days."
    )
    holidays: HolidaysSection | None = Field(
        default=None, description="Public holidays, which do not count as working days."
    )
