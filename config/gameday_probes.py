"""The probes of a game day file: their extra keys, the lookup of named ones, and those that operators may not write."""

from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any, ClassVar

from simian_army.config.key_types import Duration
from simian_army.config.model import Field, Found, LocatedError
from simian_army.config.steady_state import SteadyStateSection
from simian_army.core.util.remote_user import is_restricted_session
from simian_army.core.util.text import quoted, suggest_or_list

KEY = "steady_state"
FOR_ADMINISTRATORS = "operators may not use this key, so only an administrator can run this game day"

_OPERATORS_KEYS = {"workload", *SteadyStateSection.KEYS["workload"], *SteadyStateSection.FOR_ALL}
"""The keys of a ``workload`` probe. Those of the other kinds name hosts, files and secrets."""


class GameDayProbe(SteadyStateSection):
    """A game day's probe. With ``fires_within``, it is an alert that its step's fault must trigger.

    ``receiver`` is the Alertmanager receiver that must get that alert.
    """

    KEYS: ClassVar[Mapping[str, frozenset[str]]] = {
        **SteadyStateSection.KEYS,
        **{kind: SteadyStateSection.KEYS[kind] | {"fires_within"} for kind in ("prometheus", "cloudwatch")},
        "alertmanager": SteadyStateSection.KEYS["alertmanager"] | {"fires_within", "receiver"},
    }

    fires_within: Duration | None = Field(default=None, gt=timedelta(0))
    receiver: str = Field(default="", pattern=r"^\S.*$")

    @classmethod
    def of(cls, named: SteadyStateSection) -> GameDayProbe:
        """Return a probe from the configuration, which is never an expected alert."""
        probe = cls(named.model_fields_set)
        vars(probe).update(vars(named), fires_within=None, receiver="")
        return probe

    def _missing_keys(self, kind: str) -> Iterator[tuple[str, str, str]]:
        yield from super()._missing_keys(kind)
        if self.fires_within:
            for key in sorted({"tolerated", "lag"} & self.model_fields_set):
                yield key, f"`{key}` cannot be used with `fires_within`", "remove it"
        elif self.receiver:
            yield "receiver", "`receiver` applies only to an expected alert", "add `fires_within`, or remove it"


def with_named_probes(game_day: dict[str, Any], named: Mapping[str, SteadyStateSection]) -> dict[str, Any]:
    """Return a game day's values, with each bare name in a ``steady_state`` replaced by that probe.

    The values have not been validated yet. Whatever has an unexpected type is left for the validation to report.

    Raises:
        LocatedError: a name cannot be used, or an operator has written a probe that is for administrators.
    """
    mistakes = list[Found]()
    probes = {name: GameDayProbe.of(probe) for name, probe in named.items()}

    def look_up(section: Any, where: str) -> Any:
        if not isinstance(section, dict) or not isinstance(section.get(KEY), list):
            return section
        for number, probe in enumerate(section[KEY]):
            mistakes.extend(_check_probe(probe, f"{where}[{number}]", named))
        return section | {KEY: [probes.get(probe) if isinstance(probe, str) else probe for probe in section[KEY]]}

    resolved: dict[str, Any] = look_up(game_day, KEY)
    if isinstance(resolved.get("steps"), list):
        steps = [look_up(step, f"steps[{number}].{KEY}") for number, step in enumerate(resolved["steps"])]
        resolved = resolved | {"steps": steps}
    LocatedError.raise_if_any(mistakes)
    return resolved


def _check_probe(probe: object, where: str, named: Mapping[str, SteadyStateSection]) -> Iterator[Found]:
    if isinstance(probe, str) and probe not in named:
        hint = suggest_or_list(probe, named) if named else "write a probe, such as {workload: shop/web}"
        yield where, f"probe {quoted(probe)} is not defined in `game_day_objects.probes`", hint
    elif isinstance(probe, str) and named[probe].keys_for_target:
        yield where, f"probe {probe} uses $namespace, which only a GameDay object has", "name another probe"
    elif isinstance(probe, Mapping) and is_restricted_session():
        refused = next((key for key in probe if key not in _OPERATORS_KEYS), None)
        if refused is not None:
            hint = "use a `workload` probe, or the name of a probe in `game_day_objects.probes`"
            yield f"{where}.{refused}", FOR_ADMINISTRATORS, hint
