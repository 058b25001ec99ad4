"""Extra functions for CEL (Common Expression Language) rules.

The list and quantity functions follow Kubernetes. The math, set and base64 functions follow Google's CEL extensions.
"""

import math
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, Mapping, Sequence
from decimal import Decimal
from itertools import pairwise
from typing import Any, NamedTuple

from simian_army.core.model.kubernetes.rules import is_quantity, parse_quantity

LARGEST = 2**63 - 1  # CEL integers have 64 bits


class Function(NamedTuple):
    """One overload of a CEL function: its name, argument types, result type and implementation.

    If ``method`` is True, the function is called as a method on its first argument, as in ``[1, 2].sum()``.
    """

    name: str
    arguments: Sequence[str]
    result: str
    call: Callable[..., Any]
    method: bool = True


QUANTITY = "MAP"
"""The CEL type that represents a Kubernetes quantity, such as ``500m`` or ``1Gi``.

Custom functions can return only JSON values, so a quantity is a map that holds the amount as a string. The string is
normalised, so that equal amounts compare equal.
"""


def _quantity(text: object) -> Mapping[str, str]:
    return _from_number(parse_quantity(text))


def _from_number(number: Decimal) -> Mapping[str, str]:
    return {"quantity": str(number.normalize() + 0)}  # adding 0 turns -0 into 0


def _number(amount: Any) -> Decimal:
    """Return the numeric value of a quantity or an integer."""
    return Decimal(amount["quantity"] if isinstance(amount, Mapping) else amount)


def _is_integer(quantity: object) -> bool:
    number = _number(quantity)
    return abs(number) <= LARGEST and number == int(number)


def _as_integer(quantity: object) -> int:
    if not _is_integer(quantity):
        raise ValueError("the quantity is not a 64-bit integer")
    return int(_number(quantity))


def _add(quantity: object, other: object) -> Mapping[str, str]:
    return _from_number(_number(quantity) + _number(other))


def _subtract(quantity: object, other: object) -> Mapping[str, str]:
    return _from_number(_number(quantity) - _number(other))


def _compare(quantity: object, other: object) -> int:
    first = _number(quantity)
    second = _number(other)
    return (first > second) - (first < second)


def _contains(items: Sequence[Any], others: Sequence[Any]) -> bool:
    return all(other in items for other in others)


def _round(number: float) -> float:
    """Round to the nearest whole number, with halves rounded away from zero."""
    return math.copysign(math.floor(abs(number) + 0.5), number)


def _sign(number: float) -> float:
    return type(number)((number > 0) - (number < 0))


def _as_double(function: Callable[[float], float]) -> Callable[[float], float]:
    return lambda number: float(function(number))


NUMBERS = ("INT", "DOUBLE")


def _math_functions() -> Iterator[Function]:
    """Yield each math function, with one overload for each type of argument that it accepts."""
    extremes = {"math.greatest": max, "math.least": min, "max": max, "min": min}
    for name, extreme in extremes.items():
        for kind in NUMBERS:
            yield Function(name, [kind, kind], kind, extreme, method=False)
        yield Function(name, ["LIST"], "DYN", extreme, method=False)

    for kind in NUMBERS:
        yield Function("math.abs", [kind], kind, abs, method=False)
    for kind in NUMBERS:
        yield Function("math.sign", [kind], kind, _sign, method=False)

    yield Function("math.ceil", ["DOUBLE"], "DOUBLE", _as_double(math.ceil), method=False)
    yield Function("math.floor", ["DOUBLE"], "DOUBLE", _as_double(math.floor), method=False)
    yield Function("math.round", ["DOUBLE"], "DOUBLE", _as_double(_round), method=False)
    yield Function("math.trunc", ["DOUBLE"], "DOUBLE", _as_double(math.trunc), method=False)


FUNCTIONS = (
    Function("quantity", ["STRING"], QUANTITY, _quantity, method=False),
    Function("isQuantity", ["STRING"], "BOOL", is_quantity, method=False),
    Function("isInteger", [QUANTITY], "BOOL", _is_integer),
    Function("asInteger", [QUANTITY], "INT", _as_integer),
    Function("asApproximateFloat", [QUANTITY], "DOUBLE", lambda quantity: float(_number(quantity))),
    Function("sign", [QUANTITY], "INT", lambda quantity: _compare(quantity, 0), method=False),
    Function("sign", [QUANTITY], "INT", lambda quantity: _compare(quantity, 0)),  # the form that Kubernetes documents
    Function("add", [QUANTITY, QUANTITY], QUANTITY, _add),
    Function("add", [QUANTITY, "INT"], QUANTITY, _add),
    Function("sub", [QUANTITY, QUANTITY], QUANTITY, _subtract),
    Function("sub", [QUANTITY, "INT"], QUANTITY, _subtract),
    Function("compareTo", [QUANTITY, QUANTITY], "INT", _compare),
    Function("isGreaterThan", [QUANTITY, QUANTITY], "BOOL", lambda quantity, other: _compare(quantity, other) > 0),
    Function("isLessThan", [QUANTITY, QUANTITY], "BOOL", lambda quantity, other: _compare(quantity, other) < 0),
    Function("isSorted", ["LIST"], "BOOL", lambda items: all(first <= second for first, second in pairwise(items))),
    Function("sum", ["LIST"], "DYN", sum),
    Function("sum", ["LIST"], "DYN", sum, method=False),  # for existing rules, like max and min below
    Function("min", ["LIST"], "DYN", min),
    Function("max", ["LIST"], "DYN", max),
    Function("sets.contains", ["LIST", "LIST"], "BOOL", _contains, method=False),
    Function(
        "sets.intersects",
        ["LIST", "LIST"],
        "BOOL",
        lambda items, others: any(other in items for other in others),
        method=False,
    ),
    Function(
        "sets.equivalent",
        ["LIST", "LIST"],
        "BOOL",
        lambda items, others: _contains(items, others) and _contains(others, items),
        method=False,
    ),
    *_math_functions(),
    Function("base64.encode", ["BYTES"], "STRING", lambda content: b64encode(content).decode(), method=False),
    Function("base64.decode", ["STRING"], "BYTES", b64decode, method=False),
)
