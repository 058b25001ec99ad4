"""Sign and verify marks: records left on the targets of active faults, so that any process can revert those faults.

Anyone who can edit the target can read its mark, but forging one requires the fleet key. Each mark includes
an HMAC over its content and the target's ID.
"""

import hashlib
import hmac
import json
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Target
from simian_army.core.model.reasons import Code
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.text import maybe_quoted
from simian_army.core.util.values import replace

LABEL = "simian-army/held"
"""The label that is set on objects with an active fault, so that a label selector can find them.

Its value is always ``"true"``. The details of the fault are in an annotation (see ``ANNOTATION``).
"""

ANNOTATION = "simian-army/fault"
"""The annotation that contains the mark, the signed record of an active fault."""

ABOUT = "simian-army/about"
"""The annotation that explains an active fault to the object's owners: what it is, when it ends and how to stop it."""

CREATED_FOR = "simian-army/created-for"
"""The annotation that links a helper pod, such as a proxy pod, to the fault that it was created for.

Its value is a copy of the fault's mark (the signed record used to revert it). Unlike ``ANNOTATION``, it does not mean
that the pod itself has a fault to revert.
"""

RETAINED = "retained"
"""The key in ``Evidence.facts`` under which a revert lists the objects that it deliberately did not delete.

Each entry is a kind and a name, such as ``secret shop/NAME`` for the backup of a Secret.
"""

UNMARKED = "unmarked"
"""The ``Evidence.facts`` key for the objects that could not be reverted because their mark was missing.

The mark is the label and annotation that a fault puts on the objects it changes.
"""

MAX_BYTES = 8192
"""The maximum size of a serialised mark.

A mark shares Kubernetes' limit of 256 KiB with its target's other annotations. Tenants can write that annotation too,
so longer text is not even parsed.
"""

_FIELDS = {"fleet": str, "run": str, "kind": str, "deadline": str, "undo": dict, "mac": str}


def sign(key: bytes, unsigned: Mark, target: Target) -> Mark:
    """Sign a mark (the record of an active fault) with the fleet key, and return the signed copy.

    The signature also covers the target's ID.

    Raises:
        UsageError: the key is empty, or the deadline has no time zone.
        Refused: the undo data is too large for a mark.
    """
    if unsigned.deadline.tzinfo is None:
        raise UsageError(
            f"the deadline {unsigned.deadline} of run {unsigned.run} has no time zone: pass a timezone-aware datetime"
        )
    mark = replace(unsigned, deadline=unsigned.deadline.astimezone(UTC), mac=_mac(key, unsigned, target.id))
    size = len(to_text(mark).encode())
    if size > MAX_BYTES:
        problem = (
            f"the revert data does not fit in the fault's annotation or tags ({size} bytes; the limit is {MAX_BYTES})"
        )
        raise Refused(f"{mark.kind} on {target}: {problem}")
    return mark


def verify(key: bytes, mark: Mark, target: Target, fleet: str) -> bool:
    """Check a mark's signature. Return True if ``fleet`` signed the mark with ``key`` for this particular target.

    If ``key`` is empty, the result is always False.
    """
    return verify_for_id(key, mark, target.id, fleet)


def verify_for_id(key: bytes, mark: Mark, target_id: str, fleet: str) -> bool:
    """Check a mark's signature. Return True if ``fleet`` signed the mark with ``key`` for the target with this ID."""
    if not key or mark.fleet != fleet:
        return False
    return hmac.compare_digest(_mac(key, mark, target_id).encode(), mark.mac.encode(errors="surrogatepass"))


def to_text(mark: Mark) -> str:
    """Serialise a mark as canonical JSON, so that it can be stored in an annotation or an AWS tag."""
    return _canonical({**_body(mark), "mac": mark.mac})


def from_text(text: str) -> Mark | None:
    """Parse a mark from its JSON text, without verifying its signature.

    Return None unless the text is exactly what ``to_text`` would produce.
    """
    if len(text.encode(errors="replace")) > MAX_BYTES:
        return None
    try:
        mark = _parse(json.loads(text))
        # A date can be written in many ways, but only the canonical text is signed.
        return mark if mark is not None and to_text(mark) == text else None
    except ValueError, RecursionError, OverflowError:
        return None


def describe(mark: Mark) -> str:
    """Name a mark's run, fault and fleet. Messages never show its undo data, which may hold a replaced password."""
    return f"run {maybe_quoted(mark.run)} ({maybe_quoted(mark.kind)}) of fleet {maybe_quoted(mark.fleet)}"


# Kubernetes objects that carry marks


def mark_text(obj: Json) -> str | None:
    """Return the raw, unverified value of the object's ``simian-army/fault`` annotation, or None if it is not set."""
    text = _metadata_part(obj, "annotations").get(ANNOTATION)
    return text if isinstance(text, str) else None


def describe_mark_on(obj: Json) -> str:
    """Describe the mark of a marked object, even if it is incomplete or malformed."""
    text = mark_text(obj)
    if text is None:
        return f"found label {LABEL}"
    mark = from_text(text)
    return describe(mark) if mark else f"found a malformed annotation {ANNOTATION}"


def has_mark_label(obj: Json) -> bool:
    """Return True if the object has the ``simian-army/held`` label (with any value), which flags an active fault."""
    return LABEL in _metadata_part(obj, "labels")


def marked_evidence(state: str, *, is_changed: bool, is_marked: bool) -> Evidence:
    """Report whether a fault is still in effect.

    A fault is in effect if its change is still in place (``is_changed``) and the target still carries its mark
    (``is_marked``). ``state`` describes the target's current state, and is used in the result's message.
    """
    detail = f"{state}, {'marked' if is_marked else 'not marked'}"
    code = Code.LOST_MARK if is_changed and not is_marked else Code.OTHER  # the change itself is still in place
    return Evidence(is_changed and is_marked, detail, code=code, brief=state if is_marked else "")


def is_marked(obj: Json) -> bool:
    """Return True if the object has either the label or the annotation that an active fault puts on its target."""
    return has_mark_label(obj) or ANNOTATION in _metadata_part(obj, "annotations")


def annotations_of(mark: Mark) -> dict[str, str]:
    """Return the annotations that record a fault on an object: the signed mark, and its description if it has one."""
    return {ANNOTATION: to_text(mark), **({ABOUT: mark.about} if mark.about else {})}


def remove_about(obj: Json) -> list[Json]:
    """Return a JSON Patch that removes the fault's human-readable description (``simian-army/about``) from an object.

    The patch is empty if the object does not have that annotation.
    """
    return [{"op": "remove", "path": annotation_path(ABOUT)}] if ABOUT in _metadata_part(obj, "annotations") else []


def annotation_path(key: str) -> str:
    """Return an annotation's path in a JSON Patch, which escapes a slash as ``~1``."""
    return "/metadata/annotations/" + key.replace("/", "~1")


def _metadata_part(obj: Json, name: str) -> dict[str, Any]:
    metadata = obj.get("metadata")
    part = metadata.get(name) if isinstance(metadata, dict) else None
    return part if isinstance(part, dict) else {}


# Faults that mark other objects besides their target, or create objects. All of such a fault's marks are signed for the
# target, and the mark's undo data lists the target and the other objects.

SIGNED_FOR = "struck"
"""The key in a mark's undo data that identifies the fault's target.

The target's ID is part of the signed data. It is stored here so that the mark can also be verified on objects other
than the target.
"""

MARKED_OBJECTS = "bearers"
"""The undo data key that lists the objects that a fault annotates in addition to its target.

Existing objects are listed by UID. Objects that the fault creates are listed as ``kind/namespace/name``.
"""


def undo_of_marked_objects(target: Target, *objects: str) -> dict[str, Any]:
    """Return the undo data for a fault that annotates objects other than its target.

    The data lists the target and those ``objects``, so that the fault's annotation on any of them can be traced back to
    the target.
    """
    names = {"platform": target.platform, "kind": target.kind, "id": target.id, "name": target.name}
    return {SIGNED_FOR: {**names, "scope": target.scope, "group": target.group}, MARKED_OBJECTS: list(objects)}


def created_object_name(fault: Fault) -> str:
    """Return the name of the object that a fault creates, derived only from the fault's kind and target."""
    digest = hashlib.sha256(f"{fault.kind}\0{fault.target.id}".encode()).hexdigest()
    return f"simian-army-{digest[:12]}"


def signed_target_id(mark: Mark, uid: str, place: str) -> str:
    """Return the target ID that was used to sign an object's fault annotation (``mark``).

    Usually the object is the fault's target, so the ID is its own ``uid``. However, a fault can annotate other objects
    too. If ``mark.undo`` lists this object, by ``uid`` or by ``place`` (``kind/namespace/name``), return the target ID
    stored in ``mark.undo`` instead.
    """
    target = mark.undo.get(SIGNED_FOR)
    objects = mark.undo.get(MARKED_OBJECTS)
    if isinstance(target, Mapping) and isinstance(objects, list) and (uid in objects or place in objects):
        return str(target.get("id", ""))
    return uid


def is_created_for(mark: Mark, place: str) -> bool:
    """Return True if an object's name is prefixed with the name of a resource that the fault created.

    ``mark`` is the fault's record, and ``place`` identifies the object as ``kind/namespace/name``. For example,
    ``pod/shop/proxy-x7f2k`` matches if the fault created a resource named ``proxy`` in the ``shop`` namespace.
    """
    objects = mark.undo.get(MARKED_OBJECTS)
    _, scope, name = place.split("/")
    names = [str(found).split("/")[1:] for found in objects] if isinstance(objects, list) else []
    return any(len(found) == 2 and scope == found[0] and name.startswith(f"{found[1]}-") for found in names)


def signed_target(mark: Mark) -> Target | None:
    """Return the fault's target as stored in the mark's undo data, or None if the mark does not store it."""
    target = mark.undo.get(SIGNED_FOR)
    if not isinstance(target, Mapping):
        return None
    platform, kind, uid, name, scope, group = (
        str(target.get(key, "")) for key in ("platform", "kind", "id", "name", "scope", "group")
    )
    return Target(platform, kind, uid, name, scope, group, None, {})


# The signature


def _parse(data: object) -> Mark | None:
    if not isinstance(data, dict) or set(data) != set(_FIELDS):
        return None
    if not all(isinstance(data[name], kind) for name, kind in _FIELDS.items()):
        return None
    deadline = datetime.fromisoformat(data["deadline"])
    if deadline.tzinfo is None:
        return None
    return Mark(**{**data, "deadline": deadline.astimezone(UTC)})


def _body(mark: Mark) -> dict[str, Any]:
    deadline = mark.deadline.astimezone(UTC).isoformat()
    return {"fleet": mark.fleet, "run": mark.run, "kind": mark.kind, "deadline": deadline, "undo": dict(mark.undo)}


def _mac(key: bytes, mark: Mark, target_id: str) -> str:
    if not key:
        raise UsageError("the fleet key is empty: create one with `simian init` and set `key` in simian.yaml")
    # Signing the target's id makes a mark invalid if it is copied to another object.
    text = _canonical({**_body(mark), "target": target_id, "use": "simian-army mark 1"})
    return hmac.new(key, text.encode(), hashlib.sha256).hexdigest()


def _canonical(data: Json) -> str:
    return json.dumps(data, sort_keys=True, separators=(",", ":"), ensure_ascii=True, allow_nan=False)
