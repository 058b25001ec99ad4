"""Base class for faults that mark their target, and start an injector pod for each pod that they affect."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from itertools import filterfalse
from typing import ClassVar

from simian_army.core.evidence.packets import INTERRUPTED, PacketCounters
from simian_army.core.model import marks
from simian_army.core.model.entities import ABORTED, COMPLETED, Evidence, Fault, Json, Mark
from simian_army.core.model.kubernetes.services import routing_services
from simian_army.core.model.params import read_params
from simian_army.core.plugins.ports.kubernetes import KubernetesInjectorPort
from simian_army.core.util.errors import NOTHING_CHANGED, Conflict, Forbidden, NotYet, Refused, Unknown
from simian_army.core.util.text import counted
from simian_army.faults.kubernetes.common.base import KubernetesFault, allow
from simian_army.faults.kubernetes.common.objects import is_terminating, read_unmarked, value_at
from simian_army.faults.kubernetes.common.pods import is_ready
from simian_army.faults.kubernetes.common.reverts import UndoPatch, restore
from simian_army.faults.kubernetes.packets.injectors import FAULT_LABEL, POD_LABEL, Injector, Injectors
from simian_army.faults.kubernetes.packets.manifest import (
    START_WITHIN,
    blackhole_spec,
    exempt_probes,
    injector_metadata,
    injector_pod_spec,
)
from simian_army.faults.kubernetes.packets.refusals import has_address, pod_refusal
from simian_army.injector.messages import InjectorSpec

CERTAINLY_OVER = timedelta(minutes=1)
"""This long after the deadline, the kernel has ended the fault, even on a node that no longer reports its pods."""


class PacketFault(KubernetesFault):
    """A subclass finds the pods, and describes what their injectors do.

    The permissions in the injectors' namespace come with the ``injector`` setting, so a subclass does not list them.
    """

    port: KubernetesInjectorPort
    without_agent = "the injector pods end the fault on time, and remain until it is reverted"
    cleanup_takes = 20.0  # for the longest delay's packets to drain, and for the kubelet to remove the pods
    undo = {
        "namespace": "the injector pods' namespace",
        "injectors": "the value of their label",
        "pods": "the affected pods' UIDs",
        "service": "the Service in front of those pods",
    }
    effect: ClassVar[str]
    """The word for an affected packet, such as ``dropped``."""
    if_idle: ClassVar[str] = "; run the fault while the callers have traffic"

    def pods(self, target: Json) -> Sequence[Json]:
        """Return the pods that the fault should affect now."""
        raise NotImplementedError

    def service_name(self, target: Json) -> str:
        """Return the name of the Service through which callers reach the pods; empty if there is none."""
        raise NotImplementedError

    def specs(self, fault: Fault, target: Json, pods: Sequence[Json], deadline: datetime) -> Sequence[InjectorSpec]:
        """Return the argument of each pod's injector, or raise ``Refused`` if the target is unsuitable."""
        raise NotImplementedError

    def unsuitable_because(self, fault: Fault) -> str:
        """Return an error message if injector pods are disabled, or else an empty string."""
        del fault
        try:
            self.port.injector_settings()
        except Refused as refusal:
            return str(refusal)
        return ""

    def effect_delay(self, fault: Fault) -> float:
        """Return the seconds that the injectors may take to start."""
        del fault
        return START_WITHIN

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        now = self.port.clock.now()
        namespace = self.port.injector_settings().namespace
        target = read_unmarked(self.port, fault)
        pods = self.pods(target)
        # The time keeps a repeated revert from deleting a later fault's injectors.
        injectors = Injectors(
            self.port, namespace, f"{marks.created_object_name(fault)}-{round(now.timestamp() * 1000):x}"
        )
        self.port.try_create("pod", self._manifests(fault, injectors, target, pods, now + fault.hold)[0])
        return {
            "namespace": namespace,
            "injectors": injectors.name,
            "pods": _uids(pods),
            "service": self.service_name(target),
        }

    def inject(self, fault: Fault, mark: Mark) -> None:
        target = read_unmarked(self.port, fault)
        pods = self.pods(target)
        if _uids(pods) != list(mark.undo["pods"]):
            raise Conflict(f"{fault.target}: its pods have changed since the safety checks ran")
        manifests = self._manifests(fault, self._injectors(mark.undo), target, pods, mark.deadline)
        self.port.patch(fault.target, self.port.mark(target, mark))
        try:
            for manifest in manifests:
                if reason := self.port.reason_to_stop():
                    raise Refused(reason)
                self.port.create("pod", manifest)
        except NOTHING_CHANGED as refusal:  # the mark and any earlier injectors still need a revert
            raise Unknown(f"not all injector pods were created: {refusal}") from refusal

    def observe(self, fault: Fault) -> Evidence:
        target = self.port.get(fault.target)
        if target is None:
            return Evidence(holds=False, detail=f"the {fault.target.kind} no longer exists")
        undo = fault.undo or {}
        injectors = self._injectors(undo).read()
        if len(injectors) < len(undo["pods"]):
            detail = f"only {len(injectors)} of {len(undo['pods'])} injector pods exist"
            return Evidence(holds=False, detail=detail, facts={INTERRUPTED: True})
        if not marks.is_marked(target):
            return marks.marked_evidence("the injector pods exist", is_changed=True, is_marked=False)
        if problem := _find_problem(injectors, _uids(self.pods(target))):
            is_interrupted = any(injector.is_interrupted for injector in injectors.values())
            return Evidence(holds=False, detail=problem, facts={INTERRUPTED: is_interrupted}, ending=ABORTED)
        return self._describe_effect(list(injectors.values()))

    def read_counters(self, fault: Fault) -> PacketCounters:
        """Return what the injectors have counted so far, and the pods that have none."""
        undo = fault.undo or {}
        injectors = self._injectors(undo).read()
        statuses = {uid: injector.status for uid, injector in injectors.items() if injector.status}
        reached = set(undo["pods"]) - {uid for uid, status in statuses.items() if status.state == "pod gone"}
        target = self.port.get(fault.target)
        serving = [pod["metadata"] for pod in self.pods(target) if is_ready(pod)] if target else []
        escaped = tuple(pod["name"] for pod in serving if pod["uid"] not in reached)
        starts = [status.since or status.at for status in statuses.values() if status.state != "failed"]
        return PacketCounters(
            packets=sum(status.packets for status in statuses.values()),
            clients=frozenset(address for status in statuses.values() for address in status.clients),
            escaped=escaped,
            share=1 - len(escaped) / len(serving) if serving else 1.0,
            service=undo["service"],
            since=min(starts, default=None),
        )

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        is_over = self.port.clock.now() > mark.deadline + CERTAINLY_OVER
        try:
            is_confirmed = not self._injectors(fault.undo or mark.undo).delete()
        except Forbidden:  # turning the setting off removes the namespace, along with our Role
            if not is_over:
                raise
            is_confirmed = False
        if not (is_confirmed or is_over):
            return Evidence(holds=False, detail="waiting for the injector pods to stop", under_way=True)
        summary = "injector pods deleted" if is_confirmed else "the fault expired, but its injector pods may remain"
        return restore(self.port, fault, mark, lambda _target: UndoPatch([], summary))

    def _injectors(self, undo: Json) -> Injectors:
        return Injectors(self.port, undo["namespace"], undo["injectors"])

    def _manifests(
        self, fault: Fault, injectors: Injectors, target: Json, pods: Sequence[Json], deadline: datetime
    ) -> list[Json]:
        if refusal := next(filter(None, map(pod_refusal, pods)), ""):
            raise Refused(f"{fault.target}: {refusal}")
        for pod in filterfalse(has_address, pods):
            raise NotYet(f"{fault.target}: pod {pod['metadata']['name']} has no IP address")
        settings = self.port.injector_settings()
        image = self.port.proxy_pod_settings().sidecar
        nodes = {name: self._read_node(name) for name in {pod["spec"]["nodeName"] for pod in pods}}

        manifests = list[Json]()
        for pod, spec in zip(pods, self.specs(fault, target, pods, deadline), strict=True):
            labels = {FAULT_LABEL: injectors.name, POD_LABEL: pod["metadata"]["uid"]}
            metadata = injector_metadata(f"{injectors.name}-{len(manifests)}", injectors.namespace, labels)
            node = pod["spec"]["nodeName"]
            # A fault on one port leaves the kubelet's probes alone anyway, and the node may run a dependency.
            argument = spec if spec.to_port else exempt_probes(spec, pod, nodes[node], settings)
            pod_spec = injector_pod_spec(argument, node, image, settings)
            manifests.append({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod_spec})
        return manifests

    def _read_node(self, name: str) -> Json:
        # Every agent may list nodes, but only some may get one.
        for node in self.port.listed("node", fields=(("metadata.name", name),)).values():
            return node
        raise Refused(f"node {name} no longer exists")

    def _describe_effect(self, injectors: Sequence[Injector]) -> Evidence:
        for injector in injectors:
            if injector.status is None:
                detail = f"the injector on node {injector.node} has not started ({injector.waits_for or 'pending'})"
                return Evidence(holds=False, detail=detail, under_way=True)

        statuses = [injector.status for injector in injectors if injector.status]
        packets = sum(status.packets for status in statuses)
        if not packets:
            detail = f"no packet was {self.effect}{self.if_idle}"
            return Evidence(holds=False, detail=detail, under_way=True)
        detail = f"{counted(packets, 'packet')} {self.effect} so far, in {counted(len(statuses), 'pod')}"
        has_expired = any(status.state == "expired" for status in statuses)
        return Evidence(holds=True, detail=detail, ending=COMPLETED if has_expired else "")


class PodPacketFault(PacketFault):
    """A fault that drops packets of the one pod that is its target."""

    target_kind = "pod"
    effect = "dropped"
    own_opt_in = True
    longest_hold = timedelta(minutes=2)
    revert_permissions = allow("get,patch", "pods")

    def cut_off(self, fault: Fault, pod: Json, spec: InjectorSpec) -> InjectorSpec:
        """Narrow down an argument that would drop all of the pod's packets."""
        del fault, pod
        return spec

    def pods(self, target: Json) -> Sequence[Json]:
        return [] if is_terminating(target) else [target]

    def service_name(self, target: Json) -> str:
        services = routing_services(self.port.list_namespace("service", target["metadata"]["namespace"]), target)
        return str(services[0]["metadata"]["name"]) if services else ""

    def specs(self, fault: Fault, target: Json, pods: Sequence[Json], deadline: datetime) -> Sequence[InjectorSpec]:
        # A pod that has finished still shows its IP address, which another pod may have by now.
        if not pods or value_at(target, ("status", "phase")) != "Running":
            raise Refused(f"{fault.target} is not running, or is being deleted")
        return [self.cut_off(fault, target, blackhole_spec(target, self.port.clock.now(), deadline))]


def _find_problem(injectors: Mapping[str, Injector], current_pods: Sequence[str]) -> str:
    """Return why the fault cannot continue, or an empty string."""
    for uid, injector in injectors.items():
        if injector.problem:
            return f"the injector on node {injector.node} failed: {injector.problem}"
        if injector.status is None and uid not in current_pods:
            return "a pod was deleted before its injector started, and another pod may get its IP address"
    if all(injector.status and injector.status.state == "pod gone" for injector in injectors.values()):
        return "every affected pod has been replaced"
    return ""


def _uids(pods: Sequence[Json]) -> list[str]:
    return sorted(pod["metadata"]["uid"] for pod in pods)
