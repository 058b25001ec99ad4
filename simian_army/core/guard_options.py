"""Optional attributes that a guard can set to declare when it should be called and when its verdict may change.

They are read once, when the guard is loaded.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import TypeAlias

from simian_army.core.model import Target
from simian_army.core.values import Value

Differs: TypeAlias = Callable[[Target, datetime], bool]
ChangeTime: TypeAlias = Callable[[Target, datetime], "datetime | None"]
HistoryStart: TypeAlias = Callable[[datetime], datetime]

FLAGS = ("early", "while_held", "when_recorded", "same_later", "temporary", "faults_only")
"""The boolean guard options."""


def _always_differs(_target: Target, _now: datetime) -> bool:
    return True


def _changes_any_time(_target: Target, now: datetime) -> datetime:
    return now


class GuardOptions(Value):
    """The optional attributes of a guard, with their defaults.

    A guard that declares none is called once for each selected target, and by `simian plan` for each run.

    When the guard is called:

    - ``early``: for every candidate, before selection. The scene then has only the target, the time and the monkey.
    - ``when_recorded``: again inside the transaction that records the fault, because a fault recorded a moment ago
      could change the verdict. The guard must decide from the scene alone, because the open transaction blocks
      other agents.
    - ``while_held``: every few seconds while the fault is active. A denial ends the fault. The scene then has ``held``
      set, and has neither ``recent`` nor group health.
    - ``faults_only``: never for a resilience test, which harms no existing pod.

    What `simian plan` and `simian why` assume about later runs:

    - ``same_later``: the verdict for a target will not change, so the guard is called only once.
    - ``temporary``: a denial expires without any change to the target or the configuration, as a blackout does. The
      verdict depends only on data from a target listing, unless the guard is also ``same_later``.

    For ``early`` guards, which may be called for thousands of targets:

    - ``differs``: a method that returns whether a target must be checked individually, because the verdict may depend
      on its id, name, age or ``Target.facts``. Otherwise, a workload's pods or instances share one verdict if they have
      the same labels. Set ``differs`` to None if they can always share it. Default: always True.
    - ``changes``: a method that returns the first time after ``now`` at which a target's verdict may change, or None
      if it never will. Default: at any time.

    For guards that need more than their input (the ``Scene``) normally provides:

    - ``looks_back_to``: a method that returns the earliest time that the fault history in ``scene.recent`` must cover.
      Default: a few days ago.
    - ``read_ahead``: a method that starts fetching, in the background, any data that does not depend on the target.
    """

    early: bool = False
    when_recorded: bool = False
    while_held: bool = False
    faults_only: bool = False
    same_later: bool = False
    temporary: bool = False
    differs: Differs | None = _always_differs
    changes: ChangeTime = _changes_any_time
    looks_back_to: HistoryStart | None = None
    read_ahead: Callable[[], None] | None = None

    @classmethod
    def of(cls, guard: object) -> GuardOptions:
        """Read a guard's options. No other code looks up these attributes."""
        return cls(**{name: getattr(guard, name) for name in cls.__struct_fields__ if hasattr(guard, name)})
