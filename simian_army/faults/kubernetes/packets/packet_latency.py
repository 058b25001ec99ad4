"""The ``packet-latency`` fault: delay a Service's replies inside its own pods' network namespaces."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.fault_options import NOBODY
from simian_army.core.model.entities import Fault, Json, Selector, Target
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.model.params import MILLISECONDS, Param, read_params
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import LIST_EXTENSIONS, allow
from simian_army.faults.kubernetes.packets.base import PacketFault
from simian_army.faults.kubernetes.packets.manifest import START_WITHIN, delay_specs
from simian_army.faults.kubernetes.packets.refusals import running_backends, service_refusal
from simian_army.faults.pass_criteria import LONGEST_MEASURED_DELAY, latency
from simian_army.injector.messages import LONGEST_DELAY_MS, LONGEST_SECONDS, InjectorSpec


class PacketLatency(PacketFault):
    """Delay a Service's TCP replies. This fault is experimental.

    See [Delay or drop packets](../guides/packets.md).
    """

    name = "packet-latency"
    target_kind = "service"
    effect = "delayed"
    unavailable = NOBODY
    degrades = True
    is_latency = True
    longest_hold = timedelta(seconds=LONGEST_SECONDS)
    params = {
        "latency": Param(
            int,
            "delay of each round trip",
            default=200,
            least=1,
            most=LONGEST_DELAY_MS,
            unit=MILLISECONDS,
            harsher="higher",
        )
    }
    revert_permissions = allow("get,patch", "services")
    permissions = (
        *allow("get,list,patch", "services"),
        *allow("list", "pods"),
        *allow("list", "nodes"),
        *LIST_EXTENSIONS,
    )

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for the pods behind the Service."""
        query = str(fault.target.facts.get("selects") or "")
        return Selector(kind="pod", scopes=(fault.target.scope,), labels=query) if query else None

    def affects_daemonset_pod(self, fault: Fault, other: Target) -> bool:
        """Return True, because a DaemonSet's pod is delayed like any other."""
        del fault, other
        return True

    def takes_service_down(self, fault: Fault) -> bool:
        """Return True if the delay is longer than a test request waits."""
        return bool(read_params(fault, self.params)["latency"] > LONGEST_MEASURED_DELAY)

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        """Return the criteria of a delay that begins once the injectors have started."""
        delay_ms = read_params(fault, self.params)["latency"]
        return replace(latency(delay_ms, 1.0, "measure a caller's route that uses the Service"), lead_in=START_WITHIN)

    def pods(self, target: Json) -> Sequence[Json]:
        return running_backends(self.port, target)

    def service_name(self, target: Json) -> str:
        return str(target["metadata"]["name"])

    def specs(self, fault: Fault, target: Json, pods: Sequence[Json], deadline: datetime) -> Sequence[InjectorSpec]:
        if refusal := service_refusal(self.port, target, pods):
            raise Refused(f"{fault.target}: {refusal}")
        if selector_to_query({"matchLabels": target["spec"]["selector"]}) != fault.target.facts.get("selects"):
            raise Refused(f"{fault.target}: spec.selector has changed since the safety checks ran")
        return delay_specs(target, pods, read_params(fault, self.params)["latency"], self.port.clock.now(), deadline)
