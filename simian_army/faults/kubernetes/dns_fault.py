"""The ``dns-fault`` fault: point a Service to a host that does not exist."""

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Fault, Json, Selector
from simian_army.core.model.params import Param, read_params
from simian_army.core.util.errors import Refused
from simian_army.faults.kubernetes.common.base import allow, expect_host_name
from simian_army.faults.kubernetes.common.field_change import (
    OWNERS,
    FieldChange,
    SettingFault,
    owners_from_undo,
    owners_to_undo,
)
from simian_army.faults.kubernetes.common.objects import read_unmarked, value_at
from simian_army.faults.kubernetes.common.text_merge import UNKNOWN_HOST

_HOST = ("spec", "externalName")

_DNS_CACHE_SECONDS = 30.0  # as in the usual CoreDNS configuration


class DnsFault(SettingFault):
    """Point a Service of type `ExternalName` to another host.

    - Clients notice once their DNS caches expire.
    - Callers in other namespaces cannot be detected, so their opt-in is not checked.
    """

    name = "dns-fault"
    target_kind = "service"
    restores = ("spec.externalName",)
    params = {
        "to": Param(
            str,
            "host name to point the Service to; defaults to a nonexistent host",
            default=UNKNOWN_HOST,
            admin_only=True,
        )
    }
    undo = {"name": "the original host", "to": "the replacement host", "owners": OWNERS}
    permissions = (*allow("get,list,patch", "services"), *allow("list", "pods"))
    revert_permissions = allow("get,patch", "services")

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        del fault
        return PassCriteria(
            target=("probe",),
            affected=("route",),
            callers=("route", "pod unready", "new container"),
            if_unfelt="inconclusive if measured",
            advice="delete one of a caller's pods during the fault, so that its replacement resolves the name",
            lead_in=_DNS_CACHE_SECONDS,
            is_external=True,
        )

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for every pod in the namespace, since any of them may call the Service."""
        return Selector(kind="pod", scopes=(fault.target.scope,))

    @staticmethod
    def check_params(fault: Fault) -> None:
        """Check that the replacement host is a valid DNS name."""
        expect_host_name(fault, "to")

    def prepare(self, fault: Fault) -> Json | None:
        new_host = read_params(fault, self.params)["to"]
        self.check_params(fault)
        service = read_unmarked(self.port, fault)
        host = value_at(service, _HOST)
        if value_at(service, ("spec", "type")) != "ExternalName" or not isinstance(host, str):
            raise Refused(f"{fault.target} is not an ExternalName Service, so it has no host name to change")
        if host == new_host:
            raise Refused(f"{fault.target} already points to {new_host}")
        undo = {"name": host, "to": new_host, "owners": owners_to_undo(service, _HOST)}
        return self.try_change(fault, service, undo)

    def change(self, undo: Json) -> FieldChange:
        return FieldChange(_HOST, undo.get("name"), undo.get("to"), owners_from_undo(undo))
