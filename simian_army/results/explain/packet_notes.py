"""Describe what a packet fault's counters showed."""

from collections.abc import Iterator

from simian_army.core.evidence.fault_evidence import FaultEvidence
from simian_army.core.evidence.packets import PacketEvidence, UndeclaredCaller
from simian_army.core.util.printed_commands import kubectl
from simian_army.core.util.text import counted, join_first
from simian_army.results.explain.pod_notes import NAMED

ABANDONED_CONNECTIONS = (
    "The injector was killed, froze or vanished, so it may not have closed the connections that the pod abandoned. "
    "Check the pod's databases for idle sessions that still hold locks."
)


def packet_warnings(evidence: FaultEvidence) -> list[str]:
    """Return a warning if a fault that dropped packets may have left connections open."""
    is_interrupted = evidence.packets is not None and evidence.packets.is_interrupted
    return [ABANDONED_CONNECTIONS] if is_interrupted and not evidence.criteria.delay_ms else []


def packet_notes(evidence: PacketEvidence | None, delay_ms: int) -> Iterator[str]:
    """Yield sentences on the number of packets, the pods that escaped, and the callers that were not known."""
    if evidence is None:
        return
    if evidence.packets:
        yield f"The fault {'delayed' if delay_ms else 'dropped'} at least {counted(evidence.packets, 'packet')}."
    if evidence.packets and delay_ms:
        yield f"The {delay_ms} ms apply to each round trip, so a request that needs several is delayed several times."
    if evidence.escaped:
        yield f"These pods started during the fault, and escaped it: {join_first(evidence.escaped, NAMED)}."
    if evidence.unidentified:
        addresses = join_first(evidence.unidentified, NAMED)
        yield f"These clients are not running pods in a managed namespace, so no opt-out applied: {addresses}."
    for caller in evidence.undeclared:
        command = _declaration(caller)
        advice = f"; to declare its dependency, run `{command}`" if command else ""
        yield f"{caller.name} was affected, but is not a known caller{advice}."


def _declaration(caller: UndeclaredCaller) -> str:
    if not caller.dependencies:
        return ""
    namespace, kind, name = caller.name.split("/", 2)
    annotation = f"simian-army/dependencies={caller.dependencies}"
    return kubectl("annotate {} {} --namespace {} --overwrite {}", kind.lower(), name, namespace, annotation)
