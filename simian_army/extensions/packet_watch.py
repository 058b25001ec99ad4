"""Follow a packet fault's counters, to learn who feels it, and end it if one of those workloads has opted out."""

from collections.abc import Sequence
from typing import cast

from msgspec import Struct, field

from simian_army.core.events.event import HeldFault, Phase
from simian_army.core.events.payloads.faults import EffectData
from simian_army.core.evidence.fault_evidence import FaultEvidence
from simian_army.core.evidence.packets import INTERRUPTED, PacketCounters, PacketEvidence, UndeclaredCaller
from simian_army.core.model.callers import callers_of
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.pods import PodChange, pod_group
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.plugins.ports.kubernetes import KubernetesCreatePort
from simian_army.core.plugins.protocols import Platform, Scene
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.engine.callers import read_seen_callers
from simian_army.engine.decisions.guards import ask_guards, denials
from simian_army.engine.early_end import MAX_HALT_UNKNOWN
from simian_army.engine.evidence.pod_watch import MAX_NAMES
from simian_army.engine.extension import Collected
from simian_army.extensions.attached import Attached
from simian_army.extensions.client_pods import MAX_LOOKUPS, find_pods, is_ours
from simian_army.extensions.proxy_clients import with_clients

_CALLER_GUARDS = ("callers", "blackout")


class _Seen(Struct):
    """One fault's totals so far. ``unknown`` has a pod of each caller that no search had found."""

    packets: int = 0
    addresses: frozenset[str] = frozenset()
    unidentified: frozenset[str] = frozenset()
    callers: frozenset[str] = frozenset()
    escaped: frozenset[str] = frozenset()
    unknown: dict[str, Target] = field(default_factory=dict)
    undeclared: tuple[UndeclaredCaller, ...] = ()
    since: float | None = None
    is_optional: bool = False
    note: str = ""


class PacketWatch(Attached):
    """Reads the counters whenever a fault's consent is rechecked, so a fault whose counters are unreadable ends."""

    _seen: _Seen = field(default_factory=_Seen)

    def objection(self) -> Reason:
        """Read the fault's counters, and return why it must end, if a caller that they revealed does not allow it.

        Raises:
            PlatformError: the counters or the callers could not be read.
        """
        held = self.held
        seen = self._seen
        read_counters = self.context.kinds.options[held.fault.kind].read_counters
        if read_counters is None:
            return NO_REASON

        counters = read_counters(held.fault)
        if seen.since is None and counters.since is not None:
            seen.since = min(counters.since, self.context.clock.now().timestamp())  # the node's clock may be ahead
            self.holder.evidence.measurements.note(held, "took effect", seen.since)
            data = EffectData(fault=held.fault.kind, detail="the first injector is active", since=seen.since)
            self.holder.write(self.context.event_factory.create(Phase.OBSERVED, held.run, held.fault.target, data))
        seen.packets = max(seen.packets, counters.packets)
        seen.is_optional = counters.is_optional
        seen.note = counters.note
        seen.escaped |= set(counters.escaped)
        self.holder.evidence.measurements.note_share(held, counters.share)
        platform = self.context.kinds.platforms[held.fault.target.platform]
        new_addresses = sorted(counters.clients - seen.addresses)[:MAX_LOOKUPS]
        pods = find_pods(platform, new_addresses, held.fault.target.scope)
        for pod in pods.values():
            _add_caller(seen, held, pod, platform, counters)
        seen.addresses |= set(new_addresses)
        seen.unidentified |= set(new_addresses) - pods.keys()
        return self._veto(held, platform, list(seen.unknown.values())) if seen.unknown else NO_REASON

    def add_evidence(self, collected: Collected) -> Collected:
        seen = self._seen
        callers = collected.callers | {caller.name for caller in seen.undeclared}
        packets = PacketEvidence(
            packets=seen.packets,
            callers=tuple(sorted(seen.callers & callers)),
            undeclared=seen.undeclared,
            escaped=tuple(sorted(seen.escaped)),
            since=seen.since,
            is_optional=seen.is_optional,
            note=seen.note,
            unidentified=tuple(sorted(seen.unidentified)[:MAX_NAMES]),
            is_interrupted=bool(self.open_fault.effect_facts.get(INTERRUPTED)),
        )
        return Collected(
            replace(_with_lost_pod(collected), packets=packets),
            with_clients(collected.pods, seen.callers, self.held.run.only_in),
            callers,
            is_delayed=dict.fromkeys(packets.callers, collected.evidence.criteria.delay_ms > 0),
        )

    def _veto(self, held: HeldFault, platform: Platform, pods: Sequence[Target]) -> Reason:
        context = self.context
        callers = read_seen_callers(platform, pods, held.run.only_in)
        for pod in pods:
            if context.halts.last_read(pod.platform, {pod.scope}, MAX_HALT_UNKNOWN).halt_for(pod.scope):
                return Reason(Code.DENIED, "the packet counters revealed a caller in a halted namespace")
        scene = Scene(context.clock.now(), context.fleet, "", held.run.entry, held.fault, held=True, callers=callers)
        scene = replace(scene, waived=held.waived, injected_at=held.injected_at)
        denied = denials(ask_guards([guard for guard in context.guards if guard.name in _CALLER_GUARDS], scene))
        return Reason(Code.DENIED, f"the packet counters show that {explain(denied[0])}") if denied else NO_REASON


def _with_lost_pod(collected: Collected) -> FaultEvidence:
    """Return the evidence, as that of an unfinished test if a cut-off pod was deleted before it was judged."""
    evidence = collected.evidence
    events = collected.pods.events if collected.pods else ()
    deleted = [event.pod for event in events if event.change is PodChange.EVICTED]
    if not (evidence.criteria.cut_port and deleted and evidence.ending == "as planned"):
        return evidence
    text = f"the cut-off pod, {deleted[0]}, was deleted by another user or controller, so its recovery is unknown"
    return replace(evidence, ending="not as planned", ending_detail=Reason(Code.EFFECT_GONE, text))


def _add_caller(seen: _Seen, held: HeldFault, pod: Target, platform: Platform, counters: PacketCounters) -> None:
    target = held.fault.target
    group = pod_group(pod)
    if is_ours(pod) or group in (*seen.callers, target.group, *held.fault.groups):
        return
    if all(caller.group != group for caller in callers_of(target)):
        seen.unknown[group] = pod
        if held.run.only_in in ("", pod.scope):
            dependencies = _dependencies(cast("KubernetesCreatePort", platform), pod, counters.service, target.scope)
            seen.undeclared += (UndeclaredCaller(group, dependencies),)
    seen.callers |= {group}


def _dependencies(cluster: KubernetesCreatePort, pod: Target, service: str, namespace: str) -> str:
    """Return the dependencies that a pod's workload declares, plus this Service; empty if it cannot declare that."""
    # These imports would slow down every command, also on other platforms.
    from simian_army.platforms.kubernetes.objects.facts import ANNOTATIONS, at
    from simian_army.platforms.kubernetes.service_address import workload_of
    from simian_army.platforms.kubernetes.services.declared_dependencies import DEPENDENCIES, listed_words

    owner = workload_of(pod)
    if not (owner and service):
        return ""
    kind, name = owner
    try:
        workload = cluster.find_by_name(kind, pod.scope, name) or {}
    except PlatformError:  # advice must not delay the check of its opt-out
        return ""
    annotations = [at(workload, path) or {} for path in (ANNOTATIONS, f"spec.template.{ANNOTATIONS}")]
    host = service if pod.scope == namespace else f"{service}.{namespace}"
    return ",".join(dict.fromkeys([*listed_words(DEPENDENCIES, *annotations), host]))
