"""Optional attributes that a guard can set to declare what it reads, when it is called, and how to explain a denial.

They are read once, when the guard is loaded.
"""

from collections.abc import Callable, Collection
from datetime import datetime

from simian_army.core.model.entities import Target
from simian_army.core.util.values import Value

type Differs = Callable[[Target, datetime], bool]
type ChangeTime = Callable[[Target, datetime], datetime | None]
type HistoryStart = Callable[[datetime], datetime]

FLAGS = ("early", "while_held", "when_recorded", "same_later", "temporary", "faults_only")
"""The names of the guard options that take a boolean value."""


def _always_differs(_target: Target, _now: datetime) -> bool:
    return True


def _changes_any_time(_target: Target, now: datetime) -> datetime:
    return now


class GuardOptions(Value):
    """The optional attributes of a guard, with their defaults.

    A guard receives a ``Scene``, which describes a fault and its circumstances, and allows or denies the fault. By
    default, the guard is called once for each selected target. `simian plan` also calls it for each forecast run.

    Flags that control when the guard is called:

    - ``early``: call it for every candidate, before targets are selected. The scene then has only the target, the time
      and the monkey.
    - ``when_recorded``: call it again inside the transaction that records the fault, because a fault recorded a moment
      ago could change the decision. The open transaction blocks other agents, so the guard must run quickly, from the
      scene alone.
    - ``while_held``: call it every few seconds while the fault is active. A denial ends the fault. The scene then has
      ``held`` set, and has neither the fault history (``recent``) nor group health.
    - ``faults_only``: skip the guard for resilience tests (`simian test`), which do not harm existing pods.

    Flags that help `simian plan` and `simian why` predict decisions for future runs:

    - ``same_later``: the decision for a target will not change, so the guard is called only once.
    - ``temporary``: a denial expires on its own, as a blackout does. Unless ``same_later`` is also set, forecasts give
      the guard only the data returned when the targets were listed, not each target's full details.

    For ``early`` guards, which may be called for thousands of targets:

    - ``differs``: a method that returns True if a target must be checked individually, because the decision may depend
      on its ID, name, age or ``Target.facts``. Targets for which it returns False share one decision if they have the
      same workload and labels. Set ``differs`` to None if no target needs an individual check. By default, every target
      is checked individually.
    - ``changes``: a method that returns the first time after ``now`` at which a target's decision may change, or None
      if it never will. By default, the decision may change at any time.

    For guards that need more than the scene normally provides:

    - ``looks_back_to``: a method that returns the earliest time that the fault history in ``scene.recent`` must cover.
      Default: a few days ago.
    - ``read_ahead``: a method that starts fetching, in the background, any data that does not depend on the target.
    - ``annotations``: the keys of the Kubernetes annotations that the guard reads. Others are skipped when objects are
      parsed. Each appears under ``annotation_key(key)`` in the labels of a target, its owners and its namespace.

    For explaining a built-in guard's denials. Those of a plug-in point to ``safety.guards``, and show tenants no text.

    - ``setting``: the guard's configuration key. Empty if it depends only on labels, halts or the platform's state.
    - ``tenant_text``: what a namespace's users read instead of the reason, which may name other tenants' workloads.
    - ``tenants_see_reason``: a GameDay's status may show the reason itself, because that mentions only the target, its
      blast radius, its callers in the same namespace, and the limits that apply.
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
    annotations: Collection[str] = ()
    setting: str = ""
    tenant_text: str = ""
    tenants_see_reason: bool = False

    @classmethod
    def of(cls, guard: object) -> GuardOptions:
        """Collect the options that a guard declares, using defaults for the rest.

        All other code reads the options from the result, never from the guard itself.
        """
        return cls(**{name: getattr(guard, name) for name in cls.__struct_fields__ if hasattr(guard, name)})
