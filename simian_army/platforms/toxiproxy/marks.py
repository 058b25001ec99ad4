"""Encode a fault's fleet, run and deadline in the names of its toxics, and sign the names with the fleet key.

A fault's toxics share one name, followed by ``.1``, ``.2`` and so on. This suffix is omitted if the fault consists of a
single latency toxic. The suffix is not signed, because it plays no part in identifying the fault.
"""

import hashlib
import hmac
import json
import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from simian_army.core.model.entities import Json, Mark
from simian_army.core.util.errors import UsageError
from simian_army.core.util.log import warn
from simian_army.core.util.values import replace
from simian_army.platforms.toxiproxy.settings import ToxiproxySettings

_MAC_LENGTH = 16
_MAX_TIMESTAMP = 253402300799  # the last second that a datetime can hold
_NAME = re.compile(
    r"simian-(?P<fleet>[a-z0-9][a-z0-9-]{0,39})-(?P<run>[a-z2-7]{10})-(?P<deadline>0|[1-9][0-9]{0,11})-(?P<mac>[0-9a-f]{16})"
    r"(\.[1-9][0-9]?)?"
)
_NUMBER = re.compile(r"\.[1-9][0-9]?$")


def prefix(fleet: str) -> str:
    """Return the prefix of a fleet's toxic names.

    The prefix is ambiguous: the one for the fleet ``shop`` also matches the toxics of the fleet ``shop-eu``.
    """
    return f"simian-{fleet}-"


def toxic_name(key: bytes, endpoint: str, proxy: str, mark: Mark) -> str:
    """Return the signed name for a fault's toxics: ``simian-<fleet>-<run>-<deadline>-<mac>``.

    The fleet, run and deadline (in Unix time) come from ``mark``. ``<mac>`` is a signature over the rest of the name,
    the endpoint and the proxy.

    Raises:
        UsageError: the key is empty, or the mark's fleet, run or deadline cannot be encoded in a name.
    """
    unsigned = f"{prefix(mark.fleet)}{mark.run}-{int(mark.deadline.timestamp())}"
    name = f"{unsigned}-{_mac(key, endpoint, proxy, unsigned)}"
    if parse(name) is None:
        raise UsageError(
            f"{unsigned!r} is not a valid toxic name: "
            "check that the fleet name is valid and that the run ID is 10 base32 characters"
        )
    return name


def names_for(name: str, types: Sequence[str]) -> list[str]:
    """Return the names for one fault's toxics: ``NAME.1``, ``NAME.2`` and so on, one for each entry in ``types``.

    If the only toxic is a latency toxic, it gets no number, so that older Simian Army releases still recognise it.
    """
    return [name] if types == ["latency"] else [f"{name}.{number}" for number in range(1, len(types) + 1)]


def without_number(name: str) -> str:
    """Return a toxic's name without its numeric suffix.

    The result is the same for all of the toxics that belong to one fault.
    """
    return _NUMBER.sub("", name)


def parse(name: str) -> Mark | None:
    """Decode a fault's fleet, run and deadline from a toxic's name. Return None if the name has a different format.

    The name does not include the fault's kind, so ``Mark.kind`` is empty. The signature is not checked; call
    `is_genuine` for that.
    """
    match = _NAME.fullmatch(name)
    if match is None or int(match["deadline"]) > _MAX_TIMESTAMP:
        return None
    deadline = datetime.fromtimestamp(int(match["deadline"]), UTC)
    return Mark(match["fleet"], match["run"], "", deadline, {}, match["mac"])


def is_genuine(key: bytes, endpoint: str, proxy: str, name: str) -> bool:
    """Return whether a toxic's name was signed with the fleet key for this proxy; always False if the key is empty."""
    mark = parse(name)
    if mark is None or not key:
        return False
    return hmac.compare_digest(_mac(key, endpoint, proxy, name.rpartition("-")[0]), mark.mac)


def _mac(key: bytes, endpoint: str, proxy: str, unsigned: str) -> str:
    if not key:
        raise UsageError("the fleet key is empty; generate one with `simian init` and set `key` in simian.yaml")
    text = json.dumps(["simian-army toxic 1", endpoint, proxy, unsigned])
    return hmac.new(key, text.encode(), hashlib.sha256).hexdigest()[:_MAC_LENGTH]


def marked_toxics(settings: ToxiproxySettings, endpoint: str, proxy: Json) -> Iterator[tuple[str, Mark | None]]:
    """Yield ``(toxic name, mark)`` for each fault that this fleet has injected into a proxy.

    The mark is the fault's record, decoded from the toxic's name, or None if its signature is invalid. Other fleets'
    toxics are skipped.
    """
    seen = set[str]()
    for toxic in proxy["toxics"]:
        name = toxic["name"]
        mark = parse(name)
        if not name.startswith(prefix(settings.fleet)) or (mark is not None and mark.fleet != settings.fleet):
            continue
        if mark is None or not is_genuine(settings.key, endpoint, proxy["name"], name):
            warn("forged", endpoint=endpoint, proxy=proxy["name"], toxic=name)
            yield name, None
            continue
        shared = without_number(name)
        if shared not in seen:
            seen.add(shared)
            kind = f"proxy-{toxic['type'].replace('_', '-')}" if shared == name else "proxy-latency"
            yield name, replace(mark, kind=kind)
