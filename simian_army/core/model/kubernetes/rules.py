"""Parse quantities, such as ``100m`` or ``1.5Gi``, and match tolerations to taints, as Kubernetes does."""

import math
import re
from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import Any

_QUANTITY = re.compile(
    r"([+-]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][+-]?[0-9]{1,3})?)(n|u|m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?"
)
_DECIMAL = {
    unit: Decimal(1000) ** power for power, unit in enumerate(("n", "u", "m", "", "k", "M", "G", "T", "P", "E"), -3)
}
_BINARY = {f"{unit}i": Decimal(1024) ** power for power, unit in enumerate("KMGTPE", 1)}
_UNITS = {**_DECIMAL, **_BINARY}


def is_quantity(text: str) -> bool:
    """Return True if the text is a valid Kubernetes quantity, such as ``500m`` or ``1Gi``."""
    return _QUANTITY.fullmatch(text) is not None


def parse_quantity(quantity: object) -> Decimal:
    """Return the numeric value of a Kubernetes resource quantity, such as ``500m`` or ``1Gi``.

    Raises:
        ValueError: the quantity is invalid.
    """
    match = _QUANTITY.fullmatch(str(quantity))
    if match is None:
        raise ValueError(f"{quantity!r} is not a valid quantity")
    return Decimal(match[1]) * _UNITS[match[2] or ""]


FOREVER = math.inf


def tolerates(tolerations: Sequence[Mapping[str, Any]] | None, taint: Mapping[str, Any]) -> bool:
    """Return True if a pod with these tolerations tolerates the taint, at least temporarily."""
    return tolerated_seconds(tolerations, taint) > 0


def tolerated_seconds(tolerations: Sequence[Mapping[str, Any]] | None, taint: Mapping[str, Any]) -> float:
    """Return how many seconds a pod tolerates the taint, or ``FOREVER`` if there is no time limit.

    If several tolerations match, the shortest applies. If none match, the result is 0.
    """
    limits = [toleration.get("tolerationSeconds") for toleration in tolerations or () if _matches(toleration, taint)]
    return min((FOREVER if limit is None else limit for limit in limits), default=0)


def _matches(toleration: Mapping[str, Any], taint: Mapping[str, Any]) -> bool:
    key = toleration.get("key") or ""
    operator = toleration.get("operator") or "Equal"
    if (toleration.get("effect") or taint["effect"]) != taint["effect"]:
        return False
    # In Kubernetes, an empty key with the operator Exists tolerates every taint key.
    if key != taint["key"] and (key or operator != "Exists"):
        return False
    return operator == "Exists" or (
        operator == "Equal" and (toleration.get("value") or "") == (taint.get("value") or "")
    )
