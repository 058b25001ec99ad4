"""Store the watchdog's records of active faults as Secrets in the fleet's namespace. Used inside a cluster."""

import base64
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Any

from simian_army.core.plugins.ports.kubernetes import SecretsPort
from simian_army.core.util.errors import Conflict, Gone, PlatformError, Refused
from simian_army.core.util.values import Value
from simian_army.recovery.watchdog.store import RecordsError, Role, StoredRecord

RECORD = "simian-army/record"
"""The label that identifies a Secret as a watchdog record. Its value is the fleet name."""

# The keys in a Secret's data. They are persisted, so they must not change.
_TEXT = "record"
_ACKNOWLEDGED = "acknowledged"
_REVERTED = "ended"
_FAILED = "failed"


class SecretRecordStore(Value):
    """Stores each watchdog record in its own Secret. The agent and the watchdog write heartbeats to a shared Secret."""

    port: SecretsPort
    namespace: str
    fleet: str
    poll_interval: float = 0.5

    @property
    def place(self) -> str:
        return f"the Secrets in namespace {self.namespace}"

    def put(self, name: str, text: str) -> None:
        with self._translate_errors():
            self.port.create_secret(self.namespace, self._secret(name, {RECORD: self.fleet}, {_TEXT: text}))

    def get(self, name: str) -> StoredRecord | None:
        with self._translate_errors():
            secret = self.port.get_secret(self.namespace, name)
            return _stored_record(secret) if secret else None

    def all(self) -> Sequence[StoredRecord]:
        with self._translate_errors():
            secrets = self.port.list_secrets(self.namespace, f"{RECORD}={self.fleet}")
            return [stored for secret in secrets if (stored := _stored_record(secret))]

    def acknowledge(self, name: str) -> None:
        with self._translate_errors():
            self.port.patch_secret(self.namespace, name, {"data": _encode({_ACKNOWLEDGED: "true"})})

    def mark_reverted(self, name: str, proof: str) -> None:
        with self._translate_errors(), suppress(Gone):  # the agent has deleted it: it reverted the fault first
            self.port.patch_secret(self.namespace, name, {"data": _encode({_REVERTED: proof})})

    def mark_failed(self, name: str, failure: str) -> None:
        with self._translate_errors(), suppress(Gone):
            self.port.patch_secret(self.namespace, name, {"data": _encode({_FAILED: failure})})

    def delete(self, name: str) -> None:
        with self._translate_errors():
            self.port.delete_secret(self.namespace, name)

    def clear(self) -> None:
        """Delete the heartbeats and all of the fleet's records, including unreadable ones."""
        with self._translate_errors():
            secrets = self.port.list_secrets(self.namespace, f"{RECORD}={self.fleet}")
            for name in (*(str(secret["metadata"]["name"]) for secret in secrets), self._heartbeats):
                self.port.delete_secret(self.namespace, name)

    def write_heartbeat(self, role: Role, text: str) -> None:
        with self._translate_errors():
            try:
                self.port.patch_secret(self.namespace, self._heartbeats, {"data": _encode({role: text})})
            except Gone:
                # The other process may have just created the Secret. The next heartbeat then patches it.
                with suppress(Conflict):
                    self.port.create_secret(self.namespace, self._secret(self._heartbeats, {}, {role: text}))

    def read_heartbeat(self, role: Role) -> str:
        with self._translate_errors():
            secret = self.port.get_secret(self.namespace, self._heartbeats)
            return _decode(secret).get(role, "") if secret else ""

    @property
    def _heartbeats(self) -> str:
        return f"simian-{self.fleet}-beats"

    def _secret(self, name: str, labels: Mapping[str, str], texts: Mapping[str, str]) -> dict[str, Any]:
        return {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name, "labels": {"app.kubernetes.io/managed-by": "simian-army", **labels}},
            "data": _encode(texts),
        }

    @contextmanager
    def _translate_errors(self) -> Iterator[None]:
        try:
            yield
        except (PlatformError, Refused) as error:
            raise RecordsError(f"cannot access watchdog records stored in {self.place}: {error}") from error


def _stored_record(secret: Mapping[str, Any]) -> StoredRecord | None:
    texts = _decode(secret)
    if _TEXT not in texts:
        return None
    name = str(secret.get("metadata", {}).get("name", ""))
    return StoredRecord(name, texts[_TEXT], _ACKNOWLEDGED in texts, texts.get(_REVERTED, ""), texts.get(_FAILED, ""))


def _encode(texts: Mapping[str, str]) -> dict[str, str]:
    return {key: base64.b64encode(text.encode()).decode() for key, text in texts.items()}


def _decode(secret: Mapping[str, Any]) -> dict[str, str]:
    data = secret.get("data")
    texts: dict[str, str] = {}
    for key, value in (data if isinstance(data, Mapping) else {}).items():
        with suppress(ValueError, TypeError):  # not written by us: ignore it
            texts[str(key)] = base64.b64decode(value, validate=True).decode()
    return texts
