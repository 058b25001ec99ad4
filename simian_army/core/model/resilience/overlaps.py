"""Relate faults to resilience tests, which would mistake a fault's effect for a weakness."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Protocol

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.model import Progress
from simian_army.core.util.values import Value

type Footprint = Mapping[str, str]
"""The IDs and group names of the objects that a workload's tests rely on, each with its role for messages."""


class ActiveFault(Value):
    """A fault on the ``target`` with this display name. ``affects`` has the IDs and group names that it disturbs."""

    kind: str
    target: str
    run: str
    affects: Sequence[str]
    platform: str = "kubernetes"


class FleetProgress(Progress, Protocol):
    """The ``Progress`` of tests that share a ledger with faults."""

    @property
    def known_dependencies(self) -> Collection[str]:
        """The dependencies in the workload's earlier tests."""
        ...

    @property
    def was_overlapped(self) -> bool:
        """True if a fault kept the workload's previous run from finishing."""
        ...

    def recent_faults(self) -> Sequence[ActiveFault]:
        """Return the faults that have been active at any time since the previous call.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        ...


def describe_overlap(faults: Iterable[ActiveFault], footprint: Footprint) -> str:
    """Describe the first fault that may affect the footprint; empty if there is none."""
    for fault in faults:
        name = f"the fault {fault.kind} on {fault.target} (run {fault.run})"
        # A database's address is often in a Secret, and a proxy can be anywhere, so any workload may depend on them.
        if fault.platform != "kubernetes":
            return f"{name} may affect a dependency on {fault.platform}"
        if role := next((footprint[key] for key in fault.affects if key in footprint), ""):
            return f"{name} affects {role}"
    return ""


def is_attended(params: Json) -> bool:
    """Return whether a user started a test. Its other parameters may be those of a plug-in's fault."""
    return bool(params.get("attended"))
