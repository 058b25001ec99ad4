"""Encode a mark (the signed record of an active fault) as AWS tags, and find such tags on a resource."""

import base64
import binascii
import re
from collections.abc import Mapping

from simian_army.core.model import marks
from simian_army.core.model.entities import Mark
from simian_army.core.util.errors import Refused

MAX_TAGS = 10
"""The maximum number of tags used to store one mark (the signed record of an active fault)."""

AWS_LIMIT = 50
"""The maximum number of tags on an AWS resource, not counting AWS's own ``aws:`` tags."""

_MAX_VALUE = 256
_MAX_KEY = 128
_PART = re.compile(rf"{re.escape(marks.ANNOTATION)}\.(.+)\.(\d+)", re.ASCII)


def to_tags(mark: Mark) -> dict[str, str]:
    """Encode a fault mark as the tags ``simian-army/fault.<fleet>.1``, ``.2`` and so on, plus ``simian-army/held``.

    Raises:
        Refused: the mark is too long.
    """
    text = base64.urlsafe_b64encode(marks.to_text(mark).encode()).decode().rstrip("=")
    pieces = [text[start : start + _MAX_VALUE] for start in range(0, len(text), _MAX_VALUE)]
    keys = [f"{marks.ANNOTATION}.{mark.fleet}.{number}" for number in range(1, len(pieces) + 1)]
    if len(pieces) > MAX_TAGS or len(keys[-1]) > _MAX_KEY:
        raise Refused(f"{mark.kind}: the revert data ({len(text)} characters) does not fit in {MAX_TAGS} tags")
    return {**dict(zip(keys, pieces, strict=True)), marks.LABEL: "true"}


def check_room(tags: Mapping[str, str], new: Mapping[str, str]) -> None:
    """Check that the resource has room for the new tags.

    Raises:
        Refused: the resource would exceed AWS's tag limit.
    """
    present = {key for key in tags if not key.startswith("aws:")}
    if len(present | set(new)) > AWS_LIMIT:
        raise Refused(
            f"cannot add {len(new)} tags to record the fault: the resource already has {len(present)} tags, "
            f"and the AWS limit is {AWS_LIMIT}"
        )


def mark_tags(tags: Mapping[str, str], fleet: str) -> dict[str, str]:
    """Return the tags in which this fleet has recorded an active fault.

    This record, called a mark, is split across numbered tags, which are returned in numerical order.
    """
    found = [(int(match[2]), key) for key, match in _matches(tags).items() if match[1] == fleet]
    return {key: tags[key] for _, key in sorted(found)}


def fleets(tags: Mapping[str, str]) -> frozenset[str]:
    """Return the names of the fleets that have recorded a fault in these tags, even if the record is incomplete."""
    return frozenset(match[1] for match in _matches(tags).values())


def read_mark(tags: Mapping[str, str], fleet: str) -> Mark | None:
    """Decode this fleet's fault mark from a resource's tags. Return None if the mark is missing or damaged.

    The signature is not checked; use `marks.verify` for that.
    """
    found = mark_tags(tags, fleet)
    if list(found) != [f"{marks.ANNOTATION}.{fleet}.{number}" for number in range(1, len(found) + 1)]:
        return None
    text = "".join(found.values())
    try:
        raw = base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
        return marks.from_text(raw.decode())
    except binascii.Error, UnicodeDecodeError, ValueError:
        return None


def tags_to_remove(tags: Mapping[str, str], mark: Mark) -> dict[str, str]:
    """Return the tags to delete in order to remove this fault's record from a resource.

    If this fleet's record on the resource is for a different fault, nothing is deleted. A record that cannot be decoded
    is always deleted. All fleets share the ``simian-army/held`` tag, so it is left in place if another fleet has also
    marked the resource.
    """
    present = read_mark(tags, mark.fleet)
    if present is not None and (present.fleet, present.run, present.kind) != (mark.fleet, mark.run, mark.kind):
        return {}
    held = {marks.LABEL: tags[marks.LABEL]} if marks.LABEL in tags and not fleets(tags) - {mark.fleet} else {}
    return {**mark_tags(tags, mark.fleet), **held}


def describe(tags: Mapping[str, str]) -> str:
    """Describe the faults that are recorded in a resource's tags. Return an empty string if there are none."""
    descriptions = []
    for fleet in sorted(fleets(tags)):
        mark = read_mark(tags, fleet)
        descriptions.append(
            f"run {mark.run} ({mark.kind}) of fleet {fleet}"
            if mark
            else f"an unidentified fault from fleet {fleet} (malformed tags)"
        )
    return "; ".join(descriptions) or (f"the tag {marks.LABEL}" if marks.LABEL in tags else "")


def _matches(tags: Mapping[str, str]) -> dict[str, re.Match[str]]:
    return {key: match for key in tags if (match := _PART.fullmatch(key))}
