"""The ``segment`` and ``zone`` guards, which restrict a monkey to a subset of the targets."""

import hashlib
from collections.abc import Mapping
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import ClassVar

from msgspec import field

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.targets import places_of
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.patterns import matches_patterns
from simian_army.core.util.text import maybe_quoted
from simian_army.core.util.values import Value

NAME = "segment"
ZONE = "zone"
BITS = 53  # a float's precision; more bits could round a position up to 100
FIX = Fix("setting", "change the monkey's `segment` setting to include the target", "monkeys.segment")


class Segment(Value):
    """A subset of the targets. Exactly one of ``namespaces``, ``zones``, ``version`` and ``percent`` is set.

    ``namespaces`` and ``zones`` are shell-style patterns. A pattern that starts with ``!`` excludes the names that it
    matches. ``version`` has the form ``label=pattern``.

    ``percent`` selects a percentage of the groups, such as Deployments, and never splits a group. The choice is based
    on a hash of the fleet name, ``salt`` and the group name, so raising the percentage only adds groups. If a target
    has no group, its ID is used in place of the group name.
    """

    namespaces: tuple[str, ...] = ()
    zones: tuple[str, ...] = ()
    version: str = ""
    percent: int = 0
    salt: str = ""


class SegmentGuard(Value):
    """Deny faults outside the monkey's `segment`, the subset of targets that it may affect.

    ``monkeys`` maps each monkey's name to its segment. This guard runs before a target's zone is known, so
    ``ZoneGuard`` checks zones separately.
    """

    name: ClassVar[str] = NAME
    setting: ClassVar[str] = "monkeys[].segment"
    tenant_text: ClassVar[str] = "the workload is outside the monkey's `segment`"
    early: ClassVar[bool] = True
    same_later: ClassVar[bool] = True
    differs: ClassVar[None] = None
    monkeys: Mapping[str, Segment] = field(default_factory=dict)

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if its target is outside the monkey's ``segment``, the subset of targets that it may affect.

        The decision shows the segment and the value that was compared with it, such as the target's namespace.
        """
        segment = self.monkeys.get(scene.entry)
        if segment is None:
            return _unrestricted(NAME, scene.entry)
        target = scene.fault.target
        if segment.namespaces:
            return _check_namespace(target.scope, segment.namespaces)
        if segment.version:
            label, _, pattern = segment.version.partition("=")
            return _check_version(target.labels.get(label), label, pattern)
        if segment.percent:
            return _check_share(segment, scene.fleet, target.group or target.id)
        return _unrestricted(NAME, scene.entry, has_zones=True)


class ZoneGuard(Value):
    """Deny faults outside the zones of the monkey's `segment`.

    ``SegmentGuard`` cannot check this, because it runs before the target's zone has been fetched.
    """

    name: ClassVar[str] = ZONE
    setting: ClassVar[str] = "monkeys[].segment.zones"
    tenant_text: ClassVar[str] = "the target is outside the zones of the monkey's `segment`"
    monkeys: Mapping[str, Segment] = field(default_factory=dict)

    def __call__(self, scene: Scene) -> Decision:
        """Check that the target runs only in zones where the monkey may inject faults (the ``segment`` setting)."""
        segment = self.monkeys.get(scene.entry)
        if segment is None or not segment.zones:
            return _unrestricted(ZONE, scene.entry)
        return _check_zones(scene.fault.target, segment.zones)


def share(fleet: str, salt: str, group: str) -> float:
    """Hash a group to a stable number, uniformly distributed in [0, 100), for comparison with ``segment.percent``."""
    # Python's hash() differs between processes, and every agent must select the same groups.
    digest = hashlib.sha256(f"{fleet}\0{salt}\0{group}".encode(errors="surrogatepass")).digest()
    first_64_bits = int.from_bytes(digest[:8], "big")
    leading_bits = first_64_bits >> (64 - BITS)
    return leading_bits * 100 / (1 << BITS)


@lru_cache(maxsize=256)
def _unrestricted(guard: str, entry: str, *, has_zones: bool = False) -> Decision:
    key = "segment.zones" if guard == ZONE else "segment"
    explanation = f"monkey {entry} sets only segment.zones" if has_zones else f"monkey {entry} has no {key}"
    return Decision(guard, allowed=True, reason=f"not applicable: {explanation}")


@lru_cache(maxsize=4096)
def _check_namespace(namespace: str, patterns: tuple[str, ...]) -> Decision:
    segment = f"segment.namespaces ({', '.join(patterns)})"
    if not namespace:
        return Decision(NAME, allowed=False, reason=f"the target is not namespaced, so it is not in {segment}", fix=FIX)
    if matches_patterns(namespace, patterns):
        return Decision(NAME, allowed=True, reason=f"namespace {namespace} is in {segment}")
    return Decision(NAME, allowed=False, reason=f"namespace {namespace} is not in {segment}", fix=FIX)


@lru_cache(maxsize=4096)
def _check_version(value: str | None, label: str, pattern: str) -> Decision:
    segment = f"segment.version ({label}={pattern})"
    if value is None:
        return Decision(
            NAME, allowed=False, reason=f"the target has no {label} label, so it is not in {segment}", fix=FIX
        )
    if fnmatchcase(value, pattern):
        return Decision(NAME, allowed=True, reason=f"{label}={maybe_quoted(value)} is in {segment}")
    return Decision(NAME, allowed=False, reason=f"{label}={maybe_quoted(value)} is not in {segment}", fix=FIX)


@lru_cache(maxsize=16384)
def _check_share(segment: Segment, fleet: str, group: str) -> Decision:
    """Check that the group's hashed position, from 0 to 100, is below ``segment.percent``."""
    position = share(fleet, segment.salt, group)
    percent = segment.percent
    selection = f"the {percent}% of groups selected by segment.percent"
    if segment.salt:
        selection += f", salt {segment.salt}"
    if position < percent:
        return Decision(NAME, allowed=True, reason=f"the target is in {selection}")

    needed = int(position) + 1  # the lowest percentage that includes the group
    advice = f"set the monkey's segment.percent to {needed} or more"
    fix = Fix("setting", advice, "monkeys.segment.percent", str(needed))
    return Decision(NAME, allowed=False, reason=f"the target is not in {selection}", fix=fix)


def _check_zones(target: Target, patterns: tuple[str, ...]) -> Decision:
    segment = f"segment.zones ({', '.join(patterns)})"
    zones = places_of(target.facts).get("zone")
    if not zones:
        state = "the target's zone is unknown" if zones is None else "the target has no zone"
        return Decision(ZONE, allowed=False, reason=f"{state}, so the target is not in {segment}", fix=FIX)
    # An Auto Scaling group can span several zones. All of them must match, because a fault may affect any of them.
    outside = [zone for zone in zones if not matches_patterns(zone, patterns)]
    if outside:
        subject = f"zone {outside[0]} is" if len(outside) == 1 else f"zones {', '.join(outside)} are"
        return Decision(ZONE, allowed=False, reason=f"{subject} not in {segment}", fix=FIX)
    return Decision(ZONE, allowed=True, reason=f"zone {', '.join(zones)} is in {segment}")
