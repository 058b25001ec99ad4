"""The needs of a refused `simian inject`. ``forecast/needs.py`` finds them, and a run's summary stores them."""

from typing import Literal, get_args

from simian_army.core.util.values import Value

NeedKind = Literal[
    "impossible", "problem", "setting", "permission", "parameter", "label", "annotation", "waiver", "wait", "note"
]
"""The kind of obstacle to a fault.

An ``impossible`` fault cannot work on its target. A ``problem`` is any other denial, and a ``note`` denies nothing.
"""

ORDER: tuple[NeedKind, ...] = get_args(NeedKind)
"""The order in which to fix the needs."""


class Need(Value):
    """One missing thing. A shell ``command`` may supply it, or an ``option`` of `simian inject`."""

    kind: NeedKind
    text: str
    command: str = ""
    option: str = ""
