"""The steps of a game day, as defined in its file."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from msgspec import structs

from simian_army.agent.manual_fault import ManualFault
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.plugins.by_hand import BY_STEP
from simian_army.core.util.values import Value
from simian_army.results.base.result import INJECTED


class Step(ManualFault):
    """One step: either a configured monkey runs once, or one fault is injected into one target.

    A monkey's step has no ``fault`` or ``params``, and ignores ``is_measured``, because the monkey's settings apply.

    - ``use``: the kind of monkey whose opt-in label a ``fault`` step needs. Empty for the fault's own, or ``chaos``.
    - ``pause``: the delay before the next step. If ``ask`` is true, wait for user confirmation instead.
    - ``overlap``: start the next step while this step's faults are still active.
    - ``lasts``: the expected duration, for display. Zero for momentary faults, and None if it equals ``hold``.
    """

    name: str = ""
    monkey: str = ""
    use: str = ""
    pause: timedelta = timedelta(0)
    overlap: bool = False
    expect: str = INJECTED
    ask: bool = False
    lasts: timedelta | None = None

    @property
    def what(self) -> str:
        """A description of the step's fault (or monkey) and its target, such as ``node-cordon on node node-c``."""
        return (
            f"{f'monkey {self.monkey}' if self.monkey else self.fault} on "
            f"{self.target or 'a target that the monkey selects'}"
        )

    @property
    def entry(self) -> str:
        """The name of the monkey that runs this step, as it appears in the ledger."""
        return self.monkey or (f"{BY_STEP}-{self.use}" if self.use else BY_STEP)

    def json(self) -> dict[str, Any]:
        """Return the step as JSON, for the agent that runs it. `step_of` is the inverse."""
        hold = None if self.hold is None else self.hold.total_seconds()
        step = {"monkey": self.monkey, "fault": self.fault, "params": self.params, "hold": hold}
        step["use"] = self.use
        step["target"] = self.target  # its kind, as in `cache sessions`, decides what the agent searches for
        step["is_measured"] = self.is_measured
        step["expect"] = self.expect
        return step | {name: True for name, is_set in structs.asdict(self.measures).items() if is_set}


def step_of(data: Mapping[str, Any]) -> Step:
    """Parse the output of `Step.json`.

    Raises:
        KeyError, TypeError, ValueError: the data is malformed.
    """
    hold = None if data["hold"] is None else timedelta(seconds=float(data["hold"]))
    return Step(
        fault=str(data["fault"]),
        target=str(data.get("target", "")),
        params=dict(data["params"]),
        hold=hold,
        is_measured=bool(data.get("is_measured")),
        measures=MeasureOptions(**{name: bool(data.get(name)) for name in MeasureOptions.__struct_fields__}),
        monkey=str(data["monkey"]),
        use=str(data["use"]),
        expect=str(data.get("expect", INJECTED)),
    )


class GameDayPlan(Value):
    """The definition of a game day, including all its steps.

    ``text`` is the content of the game day file, and ``digest`` is its SHA-256 hash.

    A plan can also come from a GameDay resource. In that case, ``file`` is only a display name, and ``key`` is an
    idempotency key. The ledger accepts each key only once, so the game day cannot start twice.
    """

    name: str
    file: str
    digest: str
    steps: tuple[Step, ...]
    key: str = ""
    text: str = ""
