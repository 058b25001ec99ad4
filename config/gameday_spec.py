"""Parse the spec of a GameDay resource.

Cluster tenants write these specs, so a spec can use only the monkeys and probes that simian.yaml allows.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta
from typing import Annotated, Literal

from simian_army.agent.game_day_steps import Step
from simian_army.agent.manual_fault import MonkeyHold, find_hold_problems
from simian_army.config.gameday import ASK
from simian_army.config.key_types import Duration
from simian_army.config.model import BeforeValidator, Field, LocatedError, Section, field_validator, model_validator
from simian_army.config.plugin_checks import fault_names
from simian_army.config.reading import read_section
from simian_army.config.schedule import Schedule
from simian_army.config.schema import Settings
from simian_army.core.fault_options import LONGEST_HOLD
from simian_army.core.util.patterns import matches_patterns
from simian_army.core.util.text import quoted, span, suggest_or_list
from simian_army.results.base.result import REFUSED

MOST_STEPS = 20
"""The most steps in a ``GameDay`` object. Tenants write these, so the limit is lower than for a file."""

MOST_PROBES = 5
"""The most probes in one list, which bounds the requests that a tenant can make the agent send."""

SHORTEST_INTERVAL = timedelta(minutes=10)
"""The shortest ``schedule.every``, so that a tenant's game day cannot keep the agent busy all the time."""

Name = Annotated[str, Field(min_length=1, max_length=63)]


class ObjectStep(Section):
    """One step of a GameDay resource. Each step runs a monkey once."""

    name: str = Field(
        default="", max_length=200, description="Name of the step, as shown in the status and the report."
    )
    monkey: Name = Field(
        description="Name of the monkey to run. Must be listed in the agent's `game_day_objects.monkeys`."
    )
    target: str = Field(
        default="",
        max_length=300,
        description="A target in this namespace, such as `web` or `pod web-1`. By default, the monkey selects one.",
    )
    hold: Duration | None = Field(
        default=None,
        gt=timedelta(0),
        description=(
            "How long the fault lasts, such as 2m. Defaults to the monkey's `hold` setting, and cannot exceed it."
        ),
    )
    pause: Annotated[Duration | None, BeforeValidator(lambda value: None if value == ASK else value)] = Field(
        default=timedelta(0),
        le=LONGEST_HOLD,
        description=(
            "Time to wait after the step, such as 30s. Use `ask` to pause until a user sends the `go-on` command."
        ),
    )
    overlap: bool = Field(default=False, description="Start the next step while this fault is still active.")
    expect: Literal["injected", "denied", "any"] = Field(
        default="injected",
        description=(
            "Expected outcome: `injected` (the fault is injected and the run passes), `denied` (a safety guard "
            "denies the fault), or `any` (either is accepted)."
        ),
    )
    probes: tuple[Name, ...] = Field(
        default=(),
        max_length=MOST_PROBES,
        description="Names of probes that must pass before, during and after the step.",
    )

    def as_step(self) -> Step:
        """Convert this step of a GameDay resource to the form that the game day runner uses."""
        return Step(
            name=self.name,
            monkey=self.monkey,
            target=self.target,
            hold=self.hold,
            pause=self.pause or timedelta(0),
            ask=self.pause is None,
            overlap=self.overlap,
            expect=REFUSED if self.expect == "denied" else self.expect,
        )


class GameDaySpec(Section):
    """A sequence of faults. Without a schedule, the game day runs when it is created and whenever its spec changes."""

    steps: tuple[ObjectStep, ...] = Field(
        max_length=MOST_STEPS,
        description="The steps, in order. The game day ends at the first step that has an unexpected outcome.",
    )
    probes: tuple[Name, ...] = Field(
        default=(),
        max_length=MOST_PROBES,
        description=(
            "Names of probes that must pass throughout the game day. Each must be defined in the agent's "
            "`game_day_objects.probes`."
        ),
    )
    first: int = Field(default=1, alias="from", ge=1, description="Number of the first step to run.")
    schedule: Schedule | None = Field(
        default=None,
        description="Run on this schedule instead of immediately. Times are in the agent's configured time zone.",
    )
    suspend: bool = Field(
        default=False,
        description=(
            "If true, the game day does not start automatically. To start it, run the command shown in "
            "`status.commands`."
        ),
    )
    fleet: str = Field(
        default="",
        max_length=40,
        description="The fleet (Simian Army installation) that runs the game day, if the cluster has several.",
    )

    @field_validator("schedule", mode="before")
    @classmethod
    def _require_times(cls, value: object) -> object:
        if not isinstance(value, Mapping):
            return value
        # Schedule's own error would also suggest `after` and `manual`, which only monkeys support.
        keys_set = [key for key in ("every", "cron", "mtbf") if value.get(key) is not None]
        if len(keys_set) != 1:
            raise ValueError("specify exactly one of `every`, `cron` or `mtbf`")
        return value

    @model_validator(mode="after")
    def _check_keys(self) -> GameDaySpec:
        wrong = []
        schedule = self.schedule
        if not self.steps:
            wrong.append(("steps", "there are no steps", "add at least one step"))
        elif self.first > len(self.steps):
            wrong.append(("from", f"there is no step {self.first}", f"use a number from 1 to {len(self.steps)}"))
        if schedule and schedule.every and schedule.every < SHORTEST_INTERVAL:
            wrong.append(("schedule.every", f"must be at least {span(SHORTEST_INTERVAL)}", ""))
        LocatedError.raise_if_any(wrong)
        return self


def read_spec(values: object, namespace: str, settings: Settings) -> GameDaySpec:
    """Parse and validate the spec of a GameDay resource in ``namespace``.

    Error messages never reveal the names of monkeys or probes that are restricted to other namespaces.

    Raises:
        LocatedError: the spec is invalid. The exception lists each error with its field path, relative to ``spec``.
    """
    spec = read_section(GameDaySpec, values)
    wrong = list(_check_probes("probes", spec.probes, namespace, settings))
    for number, step in enumerate(spec.steps):
        wrong += _check_step(f"steps[{number}]", step, namespace, settings)
        wrong += _check_probes(f"steps[{number}].probes", step.probes, namespace, settings)
    LocatedError.raise_if_any(wrong)
    return spec


def _check_step(where: str, step: ObjectStep, namespace: str, settings: Settings) -> Iterator[tuple[str, str, str]]:
    available = {
        monkey.name: monkey
        for monkey in settings.monkeys
        if monkey.name in settings.game_day_objects.monkeys and matches_patterns(namespace, monkey.select.scopes)
    }
    monkey = available.get(step.monkey)
    if monkey is None:
        problem = f"monkey {quoted(step.monkey)} is not available in namespace {namespace}"
        yield f"{where}.monkey", problem, suggest_or_list(step.monkey, available)
    elif step.hold:
        for key, text, hint in find_hold_problems(step.hold, fault_names(monkey), MonkeyHold(monkey.name, monkey.hold)):
            yield f"{where}.{key}", text, hint


def _check_probes(
    where: str, names: Sequence[str], namespace: str, settings: Settings
) -> Iterator[tuple[str, str, str]]:
    probes = settings.game_day_objects.probes
    available = [name for name, probe in probes.items() if matches_patterns(namespace, probe.namespaces)]
    for number, name in enumerate(names):
        if name not in available:
            problem = f"probe {quoted(name)} is not available in namespace {namespace}"
            yield f"{where}[{number}]", problem, suggest_or_list(name, available)
