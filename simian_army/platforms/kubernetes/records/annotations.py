"""Read an object's annotation, such as ``simian-army/approve``, and find out who set it."""

import re
from datetime import datetime
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Struct, field, structs

from simian_army.core.events.approvals import APPROVE, Approval, ApprovalObject, approval_key
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.errors import Gone
from simian_army.core.util.remote_user import unknown_user
from simian_army.core.util.text import limited
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.errors import decode_response
from simian_army.platforms.kubernetes.api.kinds import find_kind
from simian_army.platforms.kubernetes.api.request import Call


class ManagedFields(Struct, rename="camel"):
    """An entry in ``managedFields``: who wrote which fields, and when."""

    manager: str = ""
    time: Annotated[datetime, msgspec.Meta(tz=True)] | None = None
    fields_v1: Any = field(default=None, name="fieldsV1")


class AnnotatedObject(Struct, rename="camel"):
    """An object's metadata, including its annotations."""

    name: str
    uid: str = ""
    annotations: dict[str, str] | None = None
    labels: dict[str, str] | None = None
    managed_fields: list[ManagedFields] | None = None


class _Object(Struct):
    kind: Literal["PartialObjectMetadata"]
    metadata: AnnotatedObject


_objects = create_decoder(_Object)


def read_metadata(client: KubernetesClient, call: Call) -> AnnotatedObject | None:
    """Return an object's metadata, or None if the object does not exist. The request is not retried.

    Raises:
        Forbidden, PlatformError: the object could not be read.
    """
    try:
        body = client.act(call)
    except Gone:
        return None
    return decode_response(client.host, call, body, _objects).metadata


def text_under(metadata: AnnotatedObject, key: str) -> str | None:
    """Return the value of an annotation, falling back to a label with the same key."""
    return {**(metadata.labels or {}), **(metadata.annotations or {})}.get(key)


def last_writer(meta: AnnotatedObject, key: str) -> ManagedFields:
    """Return the field manager that last set an annotation or label, named as ``unknown_user`` does.

    Parentheses are removed, so that a field manager cannot imitate a name like ``ada (kubectl, verified)``.
    """
    writer = next((entry for entry in meta.managed_fields or () if _has_written(entry, key)), ManagedFields())
    return structs.replace(writer, manager=unknown_user(re.sub(r"[()]", "", writer.manager)))


def _has_written(entry: ManagedFields, key: str) -> bool:
    written = entry.fields_v1.get("f:metadata") if isinstance(entry.fields_v1, dict) else None
    parts = [written.get(part) for part in ("f:annotations", "f:labels")] if isinstance(written, dict) else []
    return any(isinstance(part, dict) and f"f:{key}" in part for part in parts)


class ApprovalAnnotations(Value):
    """Reads the annotations that users set to approve a run.

    Failed reads are not retried, because callers poll.
    """

    client: KubernetesClient

    def read_approval(self, annotated: ApprovalObject, run: str) -> Approval | None:
        """Return the approval in the run's own annotation, or else in the shared one, which may name only other runs.

        Return None if the object does not exist, or has neither annotation.

        Raises:
            Forbidden, PlatformError: the object cannot be read.
        """
        metadata = read_metadata(self.client, Call("get", find_kind(annotated.kind), name=annotated.name, partial=True))
        if metadata and text_under(metadata, approval_key(run)) == "true":
            writer = last_writer(metadata, approval_key(run))
            return Approval(frozenset({run}), writer.manager, writer.time)
        value = text_under(metadata, APPROVE) if metadata else None
        if metadata is None or value is None:
            return None
        writer = last_writer(metadata, APPROVE)
        return Approval(frozenset(re.split(r"[\s,]+", limited(value))) - {""}, writer.manager, writer.time)
