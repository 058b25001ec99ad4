"""The choices for a fault that a person requests, through `simian inject`, the console or a game day's step."""

from collections.abc import Collection, Iterator
from datetime import timedelta

from msgspec import field

from simian_army.core.fault_options import LONGEST_HOLD
from simian_army.core.model.entities import Json
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.params import ParamProblem
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import span
from simian_army.core.util.values import Value


class ManualFault(Value):
    """One fault on one target.

    - ``target``: the name as the user typed it.
    - ``hold``: how long the fault lasts; None for the default.
    - ``is_measured``: measure whatever the fault usually measures, which is its target and the target's callers.
    - ``measures``: what to measure in addition.
    """

    fault: str = ""
    target: str = ""
    params: Json = field(default_factory=dict)
    hold: timedelta | None = None
    is_measured: bool = True
    measures: MeasureOptions = MeasureOptions()


class MonkeyHold(Value):
    """A configured monkey's name and its ``hold``, which a person may shorten but not extend."""

    name: str
    hold: timedelta


def find_hold_problems(
    hold: timedelta, faults: Collection[str], monkey: MonkeyHold | None = None
) -> Iterator[ParamProblem]:
    """Yield the reasons why these faults, or the monkey that injects them, do not accept a hold."""
    if not timedelta(0) < hold <= LONGEST_HOLD:
        yield ParamProblem("hold", f"must be longer than 0 s, and at most {span(LONGEST_HOLD)}", "")
    elif monkey and hold > monkey.hold:
        limit = f"{span(monkey.hold)}, the fault duration (`hold`) of monkey {monkey.name}"
        text = f"must not exceed {limit}, but is {span(hold)}"
        yield ParamProblem("hold", text, "choose a shorter hold, or increase the monkey's")
    else:
        for name in faults:
            if plugin := installed("fault").get(name):
                yield from plugin.options.find_hold_problems(name, hold)


def check_hold(hold: timedelta | None, faults: Collection[str], name: str, monkey: MonkeyHold | None = None) -> None:
    """Raise ``UsageError`` for the first of ``find_hold_problems``. The message calls the hold by this ``name``."""
    if hold is None:
        return
    for problem in find_hold_problems(hold, faults, monkey):
        raise UsageError("; ".join(filter(None, [f"{name} is invalid: {problem.text}", problem.hint])))
