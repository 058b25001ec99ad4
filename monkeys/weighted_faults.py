"""Choose among several faults for each target, in proportion to their weights."""

from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from random import Random

from msgspec import field

from simian_army import Fault, Json, Target
from simian_army.core.util.text import is_quoted_number
from simian_army.core.util.values import Value

NO_PARAMS: Json = {}

MAX_WEIGHT = 1_000_000
"""The largest weight of a fault. At a million to one, the other faults would in practice never be chosen."""

_KEYS = ("fault", "weight", "params")
_ITEM = "{fault: NAME, weight: N, params: {...}}"


class WeightedFault(Value):
    """A fault kind with its parameters and its relative weight."""

    fault: str
    weight: int = 1
    params: Json = field(default_factory=dict)


def parse_faults(value: object) -> tuple[WeightedFault, ...]:
    """Parse the weighted list under the `faults` key of a monkey's configuration.

    Raises:
        ValueError: the list is invalid; the message gives the key, its value and the allowed values.
    """
    if not isinstance(value, Sequence) or isinstance(value, str) or not value:
        raise ValueError(f"faults: must be a non-empty list of {_ITEM}, not {value!r}")
    return tuple(_parse_item(f"faults[{index}]", item) for index, item in enumerate(value))


def parse_fault_name(key: str, value: object) -> str:
    """Validate and return the name of a fault kind.

    Raises:
        ValueError: the value is empty or is not a string.
    """
    if not isinstance(value, str) or not value:
        raise ValueError(f"{key}: {value!r} is not a valid fault name; use a name such as pod-evict")
    return value


def parse_fault_params(key: str, value: object) -> Json:
    """Validate and return the parameters of a fault.

    Raises:
        ValueError: the value is not a mapping.
    """
    if not isinstance(value, Mapping):
        raise ValueError(f"{key}: {value!r} is not a mapping of parameter names to values")
    return value


def propose_fault(faults: Sequence[WeightedFault], target: Target, seed: float) -> Fault:
    """Propose a fault for the target, chosen at random in proportion to the weights.

    The other faults become fallbacks (``Fault.instead``), in weighted random order. If the chosen fault does not apply
    to the target, the first applicable fallback is injected. The same seed and target always give the same order.
    """
    rng = Random(f"{seed!r}/{target.id}")  # noqa: S311 - must be reproducible, not secret
    # Efraimidis-Spirakis weighted shuffle: sort by random ** (1 / weight), descending. The first element of any subset
    # is also correctly weighted, which matters because some faults may not apply to the target.
    keyed = [(rng.random() ** (1 / weighted.weight), weighted) for weighted in faults]
    ordered = [weighted for _, weighted in sorted(keyed, key=lambda pair: pair[0], reverse=True)]
    first, *others = (Fault(weighted.fault, target, weighted.params) for weighted in ordered)
    return Fault(first.kind, target, first.params, instead=tuple(others)) if others else first


def _parse_item(key: str, value: object) -> WeightedFault:
    if not isinstance(value, Mapping):
        raise ValueError(f"{key}: expected a mapping of the form {_ITEM}, got {value!r}")
    unknown = next((word for word in value if word not in _KEYS), None)
    if unknown is not None:
        close = get_close_matches(str(unknown), _KEYS, n=1)
        hint = f"; did you mean {close[0]}?" if close else ""
        raise ValueError(f"{key}: unknown key {unknown!r} (valid keys: {', '.join(_KEYS)}){hint}")
    weight = value.get("weight", 1)
    if not isinstance(weight, int) or isinstance(weight, bool) or not 1 <= weight <= MAX_WEIGHT:
        hint = "; remove the quotes" if is_quoted_number(weight) else ""
        raise ValueError(f"{key}.weight: {weight!r} is not an integer from 1 to {MAX_WEIGHT}{hint}")
    name = parse_fault_name(f"{key}.fault", value.get("fault"))
    return WeightedFault(name, weight, parse_fault_params(f"{key}.params", value.get("params", {})))
