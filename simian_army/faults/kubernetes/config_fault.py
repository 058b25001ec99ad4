"""The ``config-fault`` fault: change or remove one key in a ConfigMap."""

from simian_army.core.model.entities import Fault, Json
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.field_change import (
    OWNERS,
    owners_from_undo,
    owners_to_undo,
)
from simian_army.faults.kubernetes.common.key_change import (
    CHANGE,
    KEY,
    VALUE,
    KeyChange,
    KeyFault,
    changed_value,
    expect_mutable,
)
from simian_army.faults.kubernetes.common.objects import read_unmarked, value_at

ROOT_CA = "kube-root-ca.crt"
"""The CA bundle ConfigMap that Kubernetes creates in every namespace. Kubernetes immediately undoes changes to it."""


class ConfigFault(KeyFault):
    """Change one key of a ConfigMap.

    - A mounted file changes within about a minute. An environment variable changes only when a pod starts.
    - Denied for an immutable ConfigMap, or if the old and new values do not fit in the fault's annotation (8 KiB).
    - Pods that read the ConfigMap through the API cannot be detected, so their opt-in is not checked.
    - The old value is stored in the ledger permanently. Use `secret-fault` for sensitive values.
    """

    name = "config-fault"
    target_kind = "configmap"
    restores = ("data", "binaryData")
    params = {
        "key": KEY,
        "change": replace(
            CHANGE,
            meaning=f"{CHANGE.meaning}. `dns` replaces host names with nonexistent ones. It applies to URLs, HOST:PORT "
            "pairs, and values that consist only of host names",
            choices=(*CHANGE.choices, "dns"),
        ),
        "value": VALUE,
    }
    undo = {
        "part": "the field that contains the key: `data` or `binaryData`",
        "key": "the key that the fault changes",
        "before": "the key's original value",
        "after": "the value that the fault sets; null if the fault removes the key",
        "owners": OWNERS,
    }
    permissions = (*allow("get,list,patch", "configmaps"), *allow("list", "pods"))
    revert_permissions = allow("get,patch", "configmaps")

    def prepare(self, fault: Fault) -> Json | None:
        key = self.read_key(fault)
        config_map = read_unmarked(self.port, fault)
        if fault.target.name == ROOT_CA:
            raise Refused(f"{fault.target}: Kubernetes manages this ConfigMap and would undo the change immediately")
        expect_mutable(fault, config_map)
        for part in ("data", "binaryData"):
            before = value_at(config_map, (part, key))
            if isinstance(before, str):
                after = changed_value(fault, before, encoded=part == "binaryData")
                owners = owners_to_undo(config_map, (part, key))
                undo = {"part": part, "key": key, "before": before, "after": after, "owners": owners}
                return self.try_change(fault, config_map, undo)
        raise Refused(f"{fault.target} has no key {key}")

    def change(self, undo: Json) -> KeyChange:
        path = (str(undo.get("part")), str(undo.get("key")))
        encoded = undo.get("part") == "binaryData"
        return KeyChange(path, undo.get("before"), undo.get("after"), owners_from_undo(undo), encoded)
