"""Base classes for immutable values, ``replace`` for copying them, and a lazily evaluated mapping."""

import dataclasses
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar, Protocol, dataclass_transform

from msgspec import NODEFAULT, Struct, field, structs


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
class Value(Struct, frozen=True):
    """Base class for immutable values, which are declared like frozen dataclasses.

    Dataclasses are avoided because defining one can add a millisecond to startup, whereas defining a ``Value`` class
    costs almost nothing. For the same reason, mutable classes derive from ``Struct`` unless they need a dataclass
    feature.
    """


class _FromDataclass:
    """A descriptor that lets a ``Struct`` pass for a dataclass.

    It looks up an attribute such as ``__dataclass_fields__`` on an equivalent dataclass, which is generated on demand.
    """

    def __set_name__(self, owner: type, name: str) -> None:
        self.name = name

    def __get__(self, _value: object, owner: type[Struct]) -> Any:
        return getattr(_dataclass_like(owner), self.name)


@cache
def _dataclass_like(owner: type[Struct]) -> type:
    specs = []
    for each in structs.fields(owner):
        given = {
            name: value
            for name, value in (("default", each.default), ("default_factory", each.default_factory))
            if value is not NODEFAULT
        }
        specs.append((each.name, each.type, dataclasses.field(**given)))
    return dataclasses.make_dataclass(owner.__name__, specs, frozen=True)


class PublicValue(Value):
    """Base class for values that plug-ins treat as frozen dataclasses.

    `dataclasses.replace`, `fields` and `asdict` work with them.
    """

    if TYPE_CHECKING:
        __dataclass_fields__: ClassVar[dict[str, dataclasses.Field[Any]]]
    else:
        __dataclass_fields__ = _FromDataclass()
        __dataclass_params__ = _FromDataclass()


def replace[V](value: V, /, **changes: Any) -> V:
    """Return a copy of a ``Struct`` or a dataclass with these fields changed."""
    if isinstance(value, Struct):
        return structs.replace(value, **changes)
    return dataclasses.replace(value, **changes)  # type: ignore[type-var]


class Names(Iterable[str], Container[str], Protocol):
    """The collection of keys that a ``LazyMapping`` may contain."""


class LazyMapping[V](Mapping[str, V]):
    """A read-only mapping that computes each value on first access by calling ``make(name)``.

    If ``make`` returns None, the key is treated as missing.
    """

    def __init__(self, names: Names, make: Callable[[str], V | None]) -> None:
        self._names = names
        self._make = make
        self._made: dict[str, V | None] = {}

    def __getitem__(self, name: str) -> V:
        if name not in self._made and name in self._names:
            self._made.setdefault(name, self._make(name))  # another thread may have been faster
        value = self._made.get(name)
        if value is None:
            raise KeyError(name)
        return value

    def __iter__(self) -> Iterator[str]:
        return (name for name in self._names if name in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)
