"""The callers of a fault that acts on a Service's traffic, as the guards see them and the ledger records them."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from types import MappingProxyType

from simian_army.core.model import Target
from simian_army.core.targets import ObjectReference
from simian_army.core.text import counted, join_first
from simian_army.core.values import Value, replace

TRAFFIC_FAULTS = frozenset({"service-latency", "dependency-latency", "route-fault", "network-partition"})
"""The faults that delay or break their callers' requests, so that a caller's opt-out denies them."""

CALLERS = "callers"
"""The key in ``Target.facts`` for the callers that were known when a fault on the target was checked."""

MOST_NAMED = 20
"""The most callers that one message names, so that it stays readable. The ledger records all of them."""


class Caller(Value, omit_defaults=True):
    """A workload that calls a Service which a fault affects.

    - ``spare``: the kubectl command with which its owners can stop the fault.
    - ``is_hidden``: it is outside the namespace of the GameDay object that started the fault, so no message names it.
    """

    workload: ObjectReference
    owners: tuple[str, ...] = ()
    spare: str = ""
    is_hidden: bool = False

    @property
    def group(self) -> str:
        """The workload's full name, such as ``shop/Deployment/cart``."""
        return f"{self.workload.namespace}/{self.workload.kind}/{self.workload.name}"


class KnownCallers(Value):
    """A fault's callers, each with its running pods, or with the workload itself if it has none.

    ``gaps`` describes anything that could not be read. If there are gaps, some callers may be missing.
    """

    members: Mapping[Caller, Sequence[Target]] = MappingProxyType({})
    gaps: Sequence[str] = ()

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warning that names the callers before the injection; empty if there are none."""
        return (f"the fault also affects these callers: {name_callers(self.members)}",) if self.members else ()


def name_callers(callers: Collection[Caller]) -> str:
    """Return a list of callers for a message. Hidden callers are only counted."""
    names = [caller.group for caller in callers if not caller.is_hidden]
    hidden = len(callers) - len(names)
    elsewhere = f"{counted(hidden, 'workload')} outside the GameDay's namespace" if hidden else ""
    return ", and ".join(filter(None, (join_first(names, MOST_NAMED), elsewhere)))


def with_callers(target: Target, callers: Collection[Caller]) -> Target:
    """Return a copy of a fault's target that lists the fault's callers."""
    return replace(target, facts={**target.facts, CALLERS: tuple(callers)}) if callers else target


def callers_of(target: Target) -> tuple[Caller, ...]:
    """Return the callers that ``with_callers`` added to a target."""
    return tuple(target.facts.get(CALLERS, ()))
