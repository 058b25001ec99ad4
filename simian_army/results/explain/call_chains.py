"""Describe the routes of indirect callers: the chain of calls to the target, and how much of it an owner may see."""

from collections.abc import Collection, Sequence

from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence
from simian_army.core.util.values import replace
from simian_army.results.base.phrases import short_names
from simian_army.results.verdict.routes import subjects

MOST_CHAINS = 3

_OTHER = "another workload"
_OTHER_ROUTE = "a route of a caller in another namespace"


def chain_notes(evidence: FaultEvidence, owned: Collection[str] | None = None) -> list[str]:
    """Return a sentence for each indirect route's chain, with those of failed routes first.

    The owner of some workloads (``owned``) gets only their chains, and no names from other namespaces.
    """
    notes = list[str]()
    for route in sorted(evidence.probes, key=lambda probe: probe.state == "held"):
        is_visible = owned is None or route.workload in owned or route.recipient in owned
        if not (route.path and route.path.is_indirect and is_visible):
            continue
        chain = [*route.path.chain, _last_link(evidence)]
        names = _short_names([name if owned is None or _is_neighbour(name, owned) else _OTHER for name in chain])
        ownership = f", so the route's result counts for {names[-2]}" if route.path.stands_in_for else ""
        notes.append(f"The call chain is {' → '.join(names)}{ownership}.")
    return list(dict.fromkeys(notes))[:MOST_CHAINS]


def routes_for_owner(probes: Sequence[ProbeEvidence], owned: Collection[str]) -> tuple[ProbeEvidence, ...]:
    """Return the routes that belong to these workloads, or count for them, without naming other tenants."""
    visible = list[ProbeEvidence]()
    for probe in probes:
        if probe.workload in owned and _is_neighbour(probe.recipient, owned):
            visible.append(probe)
        elif probe.workload in owned:
            detail = f"{_OTHER_ROUTE} failed" if probe.detail else ""
            visible.append(replace(probe, name=_OTHER_ROUTE, detail=detail, path=None, visits=None))
        elif probe.recipient in owned:
            visible.append(replace(probe, workload=probe.recipient))
    return tuple(visible)


def _last_link(evidence: FaultEvidence) -> str:
    """Return the workload that had the fault, or the target itself if it affected several, as a node does."""
    affected = subjects(evidence) - {evidence.workloads[0].name}
    return next(iter(affected)) if len(affected) == 1 else evidence.workloads[0].name


def _is_neighbour(workload: str, owned: Collection[str]) -> bool:
    return workload.partition("/")[0] in {name.partition("/")[0] for name in owned}


def _short_names(chain: Sequence[str]) -> list[str]:
    """Leave out the namespace if all workloads share it."""
    namespaces = {name.partition("/")[0] for name in chain if "/" in name}
    return [name.rpartition("/")[2] if len(namespaces) == 1 else short_names(name) for name in chain]
