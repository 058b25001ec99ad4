"""Load a game day file. Each step is either one run of a monkey or one fault on one target."""

import hashlib
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from datetime import timedelta
from pathlib import Path
from typing import Annotated, Any, Literal

from msgspec import field

from simian_army.agent.game_day_steps import GameDayPlan, Step
from simian_army.agent.manual_fault import MonkeyHold, find_hold_problems
from simian_army.config.gameday_probes import FOR_ADMINISTRATORS, KEY, GameDayProbe, with_named_probes
from simian_army.config.key_types import Duration
from simian_army.config.load import insert_secrets
from simian_army.config.mistakes import line_of, read_model
from simian_army.config.model import (
    AfterValidator,
    BeforeValidator,
    Field,
    LocatedError,
    Section,
    field_validator,
    model_validator,
)
from simian_army.config.monkeys import restart_mistakes
from simian_army.config.probes import keyed, misplaced
from simian_army.config.steady_state import SteadyStateSection, has_http_probe
from simian_army.config.yaml_text import InputFile, Lines, read_input, read_keys
from simian_army.core.fault_options import LONGEST_HOLD
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.params import find_admin_values
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import ConfigError, Mistake
from simian_army.core.util.manual_pages import manual_page
from simian_army.core.util.remote_user import is_restricted_session
from simian_army.core.util.text import quoted, span, suggest_or_list
from simian_army.core.util.values import Value
from simian_army.results.base.result import REFUSED

HOW_TO_WRITE = f"for an example, see {manual_page('guides/game-days.md')}"
ASK = "ask"

MOST_STEPS = 100
"""The most steps in a game-day file. A longer script is more than operators can follow in one session."""

Text = Annotated[str, AfterValidator(str.strip), Field(min_length=1, max_length=200)]
ONLY_FAULTS = ("use", "params")


def _pause(value: object) -> timedelta | str:
    """Parse a step's ``pause``: a duration, or ``ask`` to wait until the user continues the game day."""
    if isinstance(value, timedelta) or value == ASK:
        return value
    try:
        pause = parse_duration(value if isinstance(value, str) else "")
    except ValueError as error:
        raise ValueError(
            f"{quoted(str(value))} is not a valid pause: use a duration such as 90s or 30m, "
            f"or `{ASK}` to wait until a user resumes the game day"
        ) from error
    if pause > LONGEST_HOLD:
        raise ValueError(
            f"{value} is too long: the maximum is {span(LONGEST_HOLD)}. To pause until an operator continues the game "
            f"day, use `{ASK}`"
        )
    return pause


class StepSection(Section):
    """One step of a game day, which either runs ``monkey`` or injects ``fault`` into ``target``."""

    name: Text | None = None
    monkey: Text | None = None
    fault: Text | None = None
    target: Text | None = None
    use: Text | None = None
    params: Mapping[str, Any] = Field(default={})
    hold: Duration | None = Field(default=None, gt=timedelta(0), le=LONGEST_HOLD)
    pause: Annotated[Any, BeforeValidator(_pause)] = timedelta(0)
    overlap: bool = False
    traffic: bool | None = None
    restart_callers: bool = False
    expect: Literal["injected", "denied", "any"] = "injected"
    steady_state: tuple[GameDayProbe, ...] = ()

    @model_validator(mode="after")
    def _check_keys(self) -> StepSection:
        if bool(self.monkey) == bool(self.fault):
            keys_set = "both" if self.monkey else "neither"
            raise ValueError(f"specify either `monkey` or `fault` (this step has {keys_set})")
        wrong = []
        if self.fault and not self.target:
            wrong.append(
                ("fault", "a step with a fault requires a target", "add one, such as `target: pod shop/web-1`")
            )
        if self.monkey:
            wrong_keys = [word for word in ONLY_FAULTS if word in self.model_fields_set]
            wrong += [
                (word, f"`{word}` applies only to `fault` steps, not to `monkey` steps", "remove it")
                for word in wrong_keys
            ]
        LocatedError.raise_if_any(wrong)
        return self


class GameDay(Section):
    """A game day file: its name, its steps, and the steady state that must hold throughout."""

    name: Text
    steps: tuple[StepSection, ...]
    steady_state: tuple[GameDayProbe, ...] = ()

    @field_validator("steps")
    @classmethod
    def _check_count(cls, value: tuple[StepSection, ...]) -> tuple[StepSection, ...]:
        if not 1 <= len(value) <= MOST_STEPS:  # a limit on the field would count the valid steps only
            raise ValueError(f"must list between 1 and {MOST_STEPS} steps, not {len(value)}")
        return value


class KnownNames(Value):
    """The available monkeys and faults, used to validate a game day's steps.

    - ``monkeys``: the duration of each monkey's faults, by monkey name.
    - ``faults``: a function that validates each fault's parameters, by fault name.
    - ``lasts``: returns how long a step's fault will last.
    - ``faults_of``: returns the names of a monkey's faults.
    - ``probes``: the probes of ``game_day_objects.probes``, to which a bare name refers.
    """

    monkeys: Mapping[str, timedelta]
    faults: Mapping[str, Callable[[Mapping[str, Any]], Iterable[tuple[str, str, str]]]]
    lasts: Callable[[str, str, timedelta | None], timedelta | None] = lambda _monkey, _fault, _hold: None
    faults_of: Callable[[str], Iterable[str]] = lambda _monkey: ()
    probes: Mapping[str, SteadyStateSection] = field(default_factory=dict)


def load_gameday(path: Path, known: KnownNames) -> GameDayPlan:
    """Read and validate a game day file. ``-`` is stdin.

    Raises:
        ConfigError: the file is invalid. The message lists every error.
    """
    file = read_input(path, HOW_TO_WRITE)
    game_day, lines, text = read_model(file, GameDay, HOW_TO_WRITE, lambda day, _: with_named_probes(day, known.probes))
    problems = list[tuple[str, str, str]]()
    for number, step in enumerate(game_day.steps):
        problems += _check_step(f"steps[{number}]", step, known)
    for probes in _probes(game_day).values():
        problems += _check_probes(probes)
    for where, probe in keyed(KEY, game_day.steady_state).items():
        if probe.fires_within:
            problems.append(
                (f"{where}.fires_within", "applies only to a step's own probes", "move the probe to a step")
            )
    if problems:
        raise _error(str(file.path), lines, problems)
    steps = tuple(_step(step, game_day, known) for step in game_day.steps)
    digest = hashlib.sha256(text.encode()).hexdigest()
    return GameDayPlan(game_day.name, str(file.path), digest, steps, text=text)


def steady_states_of(plan: GameDayPlan, named: Mapping[str, SteadyStateSection]) -> dict[int, dict[str, GameDayProbe]]:
    """Parse a game day's text again, this time with its secrets, and return its probes by step number.

    Steps start at 1, and key 0 holds the top-level probes. Steps without probes are left out. ``named`` has the probes
    to which a bare name refers.

    Raises:
        ConfigError: the file is invalid. The message lists every error.
    """
    path = Path(plan.file)

    def insert_into(section: dict[str, Any], lines: Lines, where: str) -> dict[str, Any]:
        """Return a step or the whole game day with the secrets of its own probes inserted."""
        if KEY not in section or is_restricted_session():
            return section
        return section | {KEY: insert_secrets(path, lines, section[KEY], where)}

    def with_secrets(values: dict[str, Any], lines: Lines) -> dict[str, Any]:
        values = with_named_probes(values, named)
        steps = [insert_into(step, lines, f"steps[{number}].{KEY}") for number, step in enumerate(values["steps"])]
        return insert_into(values, lines, KEY) | {"steps": steps}

    game_day, _, _ = read_model(_file_of(plan), GameDay, HOW_TO_WRITE, with_secrets)
    return {number: probes for number, probes in _probes(game_day).items() if probes}


def misplaced_probes(
    plan: GameDayPlan, sections: Mapping[str, SteadyStateSection], platforms: Collection[str]
) -> ConfigError | None:
    """Check that a game day's probes use only configured platforms.

    Return a ``ConfigError`` that lists the offending probes, or None if there are none.
    """
    _, lines, _ = read_keys(_file_of(plan), HOW_TO_WRITE)
    wrong = misplaced(sections, platforms, ())
    return _error(plan.file, lines, wrong) if wrong else None


def missing_targets(plan: GameDayPlan, reasons: Mapping[int, str]) -> ConfigError:
    """Build the error for game day steps whose targets do not exist. ``reasons`` is keyed by zero-based step index."""
    _, lines, _ = read_keys(_file_of(plan), HOW_TO_WRITE)
    return _error(plan.file, lines, [(f"steps[{number}].target", reason, "") for number, reason in reasons.items()])


def _error(file: str, lines: Lines, problems: Iterable[tuple[str, str, str]]) -> ConfigError:
    return ConfigError([Mistake(file, line_of(lines, key), key, message, hint) for key, message, hint in problems])


def _file_of(plan: GameDayPlan) -> InputFile:
    return InputFile(Path(plan.file), plan.text)


def _probes(game_day: GameDay) -> dict[int, dict[str, GameDayProbe]]:
    """Return a game day's probes as ``{step number: {key path: probe}}``.

    Steps are numbered from 1. The probes that apply to the whole game day are stored under 0.
    """
    probes = {0: keyed(KEY, game_day.steady_state)}
    for index, step in enumerate(game_day.steps):
        probes[index + 1] = keyed(f"steps[{index}].{KEY}", step.steady_state)
    return probes


def _check_probes(probes: Mapping[str, SteadyStateSection]) -> Iterator[tuple[str, str, str]]:
    for where, probe in probes.items():
        for key in probe.keys_for_target:
            why = f"`{key}` refers to the fault's target, but game day probes are not tied to a target"
            hint = "replace any placeholders with literal names, or move the probe to a monkey's `steady_state`"
            yield f"{where}.{key}", why, hint


def _check_step(where: str, step: StepSection, known: KnownNames) -> Iterator[tuple[str, str, str]]:
    if step.monkey and step.monkey not in known.monkeys:
        yield (
            f"{where}.monkey",
            f"monkey {step.monkey} is not defined in the configuration",
            suggest_or_list(step.monkey, known.monkeys),
        )
    if is_restricted_session():
        hint = "remove it, or use a configured monkey that sets it"
        yield from ((f"{where}.{key}", FOR_ADMINISTRATORS, hint) for key in _administrators_keys(step))
    for key, text, hint in (*_check_settings(step, known), *_check_alerts(step, known)):
        yield f"{where}.{key}", text, hint
    if step.fault and step.fault not in known.faults:
        yield (
            f"{where}.fault",
            f"fault {step.fault} is not available on any configured platform",
            suggest_or_list(step.fault, known.faults),
        )
    elif step.fault:
        for key, text, hint in known.faults[step.fault](step.params):
            yield f"{where}.params.{key}".rstrip("."), text, hint


def _administrators_keys(step: StepSection) -> Iterator[str]:
    """Yield the step's keys that an operator may not set."""
    if step.use:  # it chooses which opt-in label counts
        yield "use"
    if step.monkey and step.restart_callers:  # neither the monkey's limits nor safety.by_hand cover those evictions
        yield "restart_callers"
    if plugin := installed("fault").get(step.fault or ""):
        yield from (f"params.{name}" for name in find_admin_values(plugin.options.params, step.params))


def _check_settings(step: StepSection, known: KnownNames) -> Iterator[tuple[str, str, str]]:
    """Yield the step's settings that do not suit its faults."""
    if step.hold and step.fault:
        yield from find_hold_problems(step.hold, [step.fault])
    elif step.hold and step.monkey and step.monkey in known.monkeys:
        monkey = MonkeyHold(step.monkey, known.monkeys[step.monkey])
        yield from find_hold_problems(step.hold, tuple(known.faults_of(step.monkey)), monkey)
    if step.restart_callers and step.fault and step.fault in known.faults:
        yield from restart_mistakes([step.fault])
    elif step.restart_callers and step.monkey and step.monkey in known.monkeys:
        yield from restart_mistakes(known.faults_of(step.monkey))


def _check_alerts(step: StepSection, known: KnownNames) -> Iterator[tuple[str, str, str]]:
    """Yield an error for each expected alert whose time the step's faults would not outlast."""
    if step.monkey not in known.monkeys and step.fault not in known.faults:
        return
    faults = known.faults_of(step.monkey) if step.monkey else [step.fault or ""]
    momentary = [fault for fault in faults if known.lasts("", fault, step.hold) == timedelta(0)]
    hold = known.lasts(step.monkey or "", step.fault or "", step.hold)
    for number, probe in enumerate(step.steady_state):
        key = f"{KEY}[{number}].fires_within"
        if probe.fires_within and momentary:
            yield key, f"{momentary[0]} is over in a moment", "use a fault that has a `hold`, such as scale-down"
        elif probe.fires_within and hold is not None and hold <= probe.fires_within:
            yield key, f"must be shorter than the fault's `hold`, which is {span(hold)}", "set a longer `hold`"


def _step(step: StepSection, game_day: GameDay, known: KnownNames) -> Step:
    probes = (*game_day.steady_state, *step.steady_state)
    # Failing test requests would end the fault before its alert could fire.
    is_silent = any(probe.fires_within for probe in step.steady_state) and not step.traffic
    return Step(
        name=step.name or "",
        monkey=step.monkey or "",
        fault=step.fault or "",
        target=step.target or "",
        use=step.use or "",
        params=step.params,
        hold=step.hold,
        pause=timedelta(0) if step.pause == ASK else step.pause,
        ask=step.pause == ASK,
        lasts=known.lasts(step.monkey or "", step.fault or "", step.hold),
        overlap=step.overlap,
        measures=MeasureOptions(
            traffic=bool(step.traffic),
            restart_callers=step.restart_callers,
            game_day_probe=has_http_probe(probes),
            has_probe=any(not probe.tolerated for probe in probes),
            is_silent=is_silent,
        ),
        is_measured=step.traffic is not False and not is_silent,
        expect=REFUSED if step.expect == "denied" else step.expect,
    )
