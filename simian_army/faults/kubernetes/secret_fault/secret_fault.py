"""The ``secret-fault`` fault: change or remove one key of a Secret, backing up its value in another Secret."""

import base64
import json

from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.reasons import Code
from simian_army.core.plugins.ports.kubernetes import KubernetesSecretPort
from simian_army.core.util.errors import (
    NOTHING_CHANGED,
    Conflict,
    PlatformError,
    Refused,
    SimianError,
    Unknown,
)
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.field_change import (
    OWNERS,
    change_field,
    observe_field,
    owners_from_undo,
    owners_to_undo,
    restore_field,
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
from simian_army.faults.kubernetes.common.reverts import UndoPatch
from simian_army.faults.kubernetes.common.text_merge import has_original_lines, shares_lines
from simian_army.faults.kubernetes.secret_fault.secret_backup import (
    RUN_LABEL,
    backup_name,
    create_backup,
    delete_backup,
    digest,
    read_backup,
)

TYPES = (
    "Opaque",
    "kubernetes.io/basic-auth",
    "kubernetes.io/ssh-auth",
    "kubernetes.io/dockercfg",
    "kubernetes.io/dockerconfigjson",
)
"""The Secret types that this fault supports.

Other types are used by Ingresses, Helm or Kubernetes itself, so there is no way to know what a change would affect.
"""

_UNKNOWN_VALUE = "?"
"""A placeholder for the original value until the backup is read. It is invalid base64, so no real value equals it."""


class SecretFault(KeyFault):
    """Change one key of a Secret.

    - A mounted file changes within about a minute. An environment variable changes only when a pod starts.
    - The original value is backed up in another Secret. The ledger, annotations, logs
      and notifications hold only a salted digest.
    - Denied for immutable Secrets, TLS Secrets, service account tokens and Helm releases.
    """

    port: KubernetesSecretPort
    name = "secret-fault"
    target_kind = "secret"
    restores = ("data",)
    params = {
        "key": KEY,
        "change": CHANGE,
        "value": replace(VALUE, is_secret=True),
    }
    undo = {
        "key": "the key that the fault changes",
        "digest": "a digest that identifies the original value",
        "after": "the value that the fault sets, in base64; null if the fault removes the key",
        "owners": OWNERS,
    }
    permissions = (*allow("get,list,patch,create,delete", "secrets"), *allow("list", "pods"))
    revert_permissions = allow("get,patch,delete", "secrets")

    def prepare(self, fault: Fault) -> Json | None:
        key = self.read_key(fault)
        secret = read_unmarked(self.port, fault)
        kind = secret.get("type", "Opaque")
        if kind not in TYPES:
            raise Refused(f"{fault.target} has an unsupported type ({kind}); supported types are {', '.join(TYPES)}")
        if RUN_LABEL in (value_at(secret, ("metadata", "labels")) or {}):
            raise Refused(f"{fault.target} is a backup created by another {self.name} run, so it cannot be a target")
        expect_mutable(fault, secret)
        before = value_at(secret, ("data", key))
        if not isinstance(before, str):
            raise Refused(f"{fault.target} has no key {key}")
        after = _fit_to_type(fault, secret, changed_value(fault, before, encoded=True))
        owners = owners_to_undo(secret, ("data", key))
        undo = {"key": key, "digest": digest(fault.target, key, before), "after": after, "owners": owners}
        return self.try_change(fault, secret, undo)

    def inject(self, fault: Fault, mark: Mark) -> None:
        change = self.change(mark.undo)
        secret = read_unmarked(self.port, fault)
        key = str(mark.undo.get("key"))
        before = value_at(secret, change.path)
        if not isinstance(before, str) or digest(fault.target, key, before) != mark.undo.get("digest"):
            raise Conflict(f"{fault.target}: {change} has changed since the safety checks ran")
        create_backup(self.port.secrets(), fault.target, mark, key, before)
        try:
            change_field(self.port, fault, mark, replace(change, before=before))
        except NOTHING_CHANGED as error:  # nothing was changed, so the backup is not needed
            self._delete_unused_backup(fault, mark, error)
            raise

    def observe(self, fault: Fault) -> Evidence:
        change = self.change(fault.undo or {})
        secret = self.port.get(fault.target)
        mark = marks.from_text(marks.mark_text(secret or {}) or "")
        if secret and mark and not change.is_on(secret):  # only the original value shows whether our part is left
            change = replace(change, before=self._read_original(fault, mark) or change.before)
        return observe_field(self.port, fault, change)[0]

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        change = self.change(fault.undo or mark.undo)
        secret = self.port.get(fault.target)
        before = None if secret is None else self._read_original(fault, mark)
        if secret is None or before is None:
            return self._revert_without_backup(fault, mark, secret)
        change = replace(change, before=before)
        restored = restore_field(self.port, fault, mark, change)
        if restored.holds and _is_original_back(change, self.port.get(fault.target)):
            delete_backup(self.port.secrets(), fault.target, mark)
            return restored
        # The backup may be the only copy of the original value, as after a password rotation, so it is not deleted.
        backup = _backup_place(fault, mark)
        detail = f"{restored.detail}. The original value is in the Secret {backup}"
        return replace(restored, detail=detail, facts={**restored.facts, marks.RETAINED: [f"secret {backup}"]})

    def change(self, undo: Json) -> KeyChange:
        path = ("data", str(undo.get("key")))
        return _SecretChange(path, _UNKNOWN_VALUE, undo.get("after"), owners_from_undo(undo), encoded=True)

    def _read_original(self, fault: Fault, mark: Mark) -> str | None:
        undo = fault.undo or mark.undo
        return read_backup(self.port.secrets(), fault.target, mark, str(undo.get("key")), str(undo.get("digest")))

    def _revert_without_backup(self, fault: Fault, mark: Mark, secret: Json | None) -> Evidence:
        """Finish a revert when the backup is missing or modified, or the Secret itself has been deleted.

        The original value cannot be restored, so this removes the fault's label and annotations, and deletes any
        remaining backup. If the Secret may still contain the injected value, the revert fails and asks the user to
        restore the value manually.
        """
        undo = fault.undo or mark.undo
        change = self.change(undo)
        if secret is not None and self.port.unmark(secret, mark):
            value = value_at(secret, change.path)
            is_original = value is not None and digest(fault.target, change.path[-1], value) == undo.get("digest")
            if not is_original and (
                change.is_on(secret) or shares_lines(change.text(value), change.text(change.after))
            ):
                problem = f"the backup Secret {_backup_place(fault, mark)} was deleted or modified"
                detail = f"{problem}; restore {change} manually so that the revert can complete"
                return Evidence(holds=False, detail=detail, code=Code.EDIT_CONFLICT)
        restored = restore_field(self.port, fault, mark, change)
        if restored.holds:
            delete_backup(self.port.secrets(), fault.target, mark)
        return restored

    def _delete_unused_backup(self, fault: Fault, mark: Mark, refusal: SimianError) -> None:
        try:
            delete_backup(self.port.secrets(), fault.target, mark)
        except PlatformError as error:  # Unknown makes the engine revert, which deletes the backup
            raise Unknown(f"{refusal}; the backup Secret could not be deleted: {error}") from error


class _SecretChange(KeyChange):
    """A change to one key of a Secret.

    ``before`` holds a placeholder until the original value has been read from the backup Secret.
    """

    def undo_patch(self, obj: Json) -> UndoPatch:
        if self.before != _UNKNOWN_VALUE:
            return super().undo_patch(obj)
        if self.is_on(obj):
            return UndoPatch([], f"{self} cannot be restored without its backup", blocked=True)
        return UndoPatch([], f"{self} was changed by another user or controller, so it was not reverted")


def _backup_place(fault: Fault, mark: Mark) -> str:
    return f"{fault.target.scope}/{backup_name(fault.target, mark)}"


def _is_original_back(change: KeyChange, secret: Json | None) -> bool:
    """Return whether everything that the fault overwrote has been restored, so that the backup is no longer needed.

    Also return True if the Secret has been deleted.
    """
    if secret is None:
        return True
    value = value_at(secret, change.path)
    return value is not None and has_original_lines(*map(change.text, (change.before, change.after, value)))


_DOCKER_KEYS = {"kubernetes.io/dockerconfigjson": ".dockerconfigjson", "kubernetes.io/dockercfg": ".dockercfg"}
_EMPTY_JSON = base64.b64encode(b"{}").decode()


def _fit_to_type(fault: Fault, secret: Json, after: str | None) -> str | None:
    """Return the new value in the form that the API server requires for this type of Secret.

    Raises:
        Refused: this type of Secret does not allow the change.
    """
    kind = secret.get("type", "Opaque")
    key = fault.params["key"]
    if kind == "kubernetes.io/ssh-auth" and key == "ssh-privatekey" and not after:
        raise Refused(
            f"{fault.target}: a Secret of type {kind} requires a non-empty {key}; set `value` to a different SSH key"
        )
    if kind == "kubernetes.io/basic-auth" and after is None and not _has_other_login(secret, key):
        raise Refused(
            f"{fault.target}: a Secret of type {kind} must have a username or password key; "
            "use `change: empty` instead of removing the key"
        )
    if key != _DOCKER_KEYS.get(kind):
        return after
    if after is None or not _is_json_object(after or _EMPTY_JSON):
        raise Refused(f"{fault.target}: a Secret of type {kind} needs a JSON object in {key}")
    return after or _EMPTY_JSON


def _has_other_login(secret: Json, key: str) -> bool:
    return bool(({"username", "password"} - {key}) & set(secret.get("data") or {}))


def _is_json_object(encoded: str) -> bool:
    try:
        return isinstance(json.loads(base64.b64decode(encoded)), dict)
    except ValueError:
        return False
