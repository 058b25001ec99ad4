"""Helpers for choosing targets at random: work out how many a monkey should pick, and shuffle them reproducibly."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, repeat, starmap, zip_longest
from operator import attrgetter
from random import Random

from simian_army import Json, Target
from simian_army.core.model.targets import SortedTargets
from simian_army.core.util.grouping import group_by

type Mode = Mapping[str, int] | str
"""The number of targets to select, as written in the configuration: ``{"fixed": 2}`` or ``"all"``."""

type Count = Callable[[Sequence[Target], Random], int]

DEFAULT_MODE: Json = {"fixed": 1}
PER_GROUP = "one-per-group"
_MODES = "fixed: N, fixed-percent: P, random-max-percent: P, all"
_FIRST_BATCH = 16  # approximate size of the first batch that _sorted_lazily sorts
_BATCH_GROWTH = 16  # each batch scans all keys, so the batches grow quickly to keep their number small


def count_for(mode: Mode, *, grouped: bool = False) -> Count:
    """Return a function that computes how many targets to select, according to ``mode``. Percentages round down.

    Args:
        mode: one of `fixed: N` (N targets), `fixed-percent: P` (P% of the targets), `random-max-percent: P` (a random
            percentage from 0 to P) or `all`.
        grouped: whether `one-per-group` is also allowed.

    Raises:
        ValueError: the mode is invalid; the message gives the value and the allowed modes.
    """
    count = _count_for(mode, grouped=grouped)
    return lambda targets, rng: max(0, min(count(targets, rng), len(targets)))


def shuffled(targets: Iterable[Target], rng: Random) -> Iterator[Target]:
    """Yield the targets in a random order that depends on the seed, but not on the input order."""
    ordered = targets if isinstance(targets, SortedTargets) else sorted(targets, key=attrgetter("id"))
    return _shuffled(ordered, rng)


def shuffled_by_group(targets: Iterable[Target], rng: Random) -> list[Target]:
    """Return the targets in random order, such that every group appears once before any group appears twice."""
    groups = group_by(shuffled(targets, rng), group_of)
    names = list(_shuffled(list(groups), rng))
    rounds = zip_longest(*(groups[name] for name in names))
    return [target for target in chain.from_iterable(rounds) if target is not None]


def group_of(target: Target) -> str:
    """Return the target's group. A target that belongs to no group counts as its own group."""
    return target.group or target.id


def _count_for(mode: Mode, *, grouped: bool) -> Count:
    allowed = f"{_MODES}, {PER_GROUP}" if grouped else _MODES
    if mode == "all":
        return lambda targets, _: len(targets)
    if mode == PER_GROUP and grouped:
        return lambda targets, _: len({group_of(target) for target in targets})
    if not isinstance(mode, Mapping) or len(mode) != 1:
        raise ValueError(f"mode: {mode!r} is not one of {allowed}")
    ((name, value),) = mode.items()
    if name == "fixed":
        number = _whole_number(name, value)
        return lambda _, __: number
    if name == "fixed-percent":
        percent = _whole_number(name, value, 100)
        return lambda targets, _: len(targets) * percent // 100
    if name == "random-max-percent":
        highest = _whole_number(name, value, 100)
        return lambda targets, rng: len(targets) * int(rng.random() * (highest + 1)) // 100
    raise ValueError(f"mode: {name!r} is not one of {allowed}")


def _whole_number(name: str, value: object, highest: int | None = None) -> int:
    """Validate the number in a mode. ``highest`` is set for percentages, which may also be written as ``10%``."""
    if highest and isinstance(value, str) and value.removesuffix("%").strip().isdecimal():
        value = int(value.removesuffix("%"))
    if isinstance(value, int) and not isinstance(value, bool):
        is_too_high = highest is not None and value > highest
        if value >= 1 and not is_too_high:
            return value

    allowed = "a positive integer" if highest is None else f"an integer from 1 to {highest}"
    raise ValueError(f"mode.{name}: {value!r} is not {allowed}")


def _shuffled[Item](items: Sequence[Item], rng: Random) -> Iterator[Item]:
    # Avoid rng.shuffle: only random() is guaranteed to give the same sequence for a seed in every Python version.
    keys = list(starmap(rng.random, repeat((), len(items))))  # one random number per item, without a Python loop
    return _sorted_lazily(items, keys)


def _sorted_lazily[Item](items: Sequence[Item], keys: Sequence[float]) -> Iterator[Item]:
    """Yield the items in the order of their keys, which range from 0 to 1.

    Items are sorted in growing batches as they are consumed, because most runs need just one out of many thousands.
    """
    if not items:
        return
    first = keys.index(min(keys))
    yield items[first]
    low = 0.0
    high = _FIRST_BATCH / len(items)
    while low < 1.0:
        batch = [(key, index) for index, key in enumerate(keys) if low <= key < high and index != first]
        yield from (items[index] for _, index in sorted(batch))
        low = high
        high = high * _BATCH_GROWTH
