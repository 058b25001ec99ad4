"""The validated spec of a GameDay resource."""

from collections.abc import Mapping

from simian_army.agent.game_day_steps import Step
from simian_army.core.util.values import Value
from simian_army.scheduler.fire_times import Schedule


class Spec(Value):
    """A valid GameDay spec. ``probes`` maps step numbers to probe names; key 0 holds the whole game day's probes."""

    steps: tuple[Step, ...]
    probes: Mapping[int, tuple[str, ...]]
    first: int = 1
    schedule: Schedule | None = None
    suspend: bool = False
