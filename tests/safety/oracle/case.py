"""The inputs to a guard's verdict, and the documented behaviour of faults, patterns and locations."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import Any
from zoneinfo import ZoneInfo

from simian_army.core.model.entities import Fault, Target
from simian_army.core.plugins.protocols import Scene

UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
PREFIX = "simian-army/"


@dataclass(frozen=True)
class Event:
    """An event of an iCalendar file: whole local days if ``days``, else moments in UTC; repeated every week."""

    start: datetime
    length: timedelta
    days: bool = False
    weeks: int = 1
    cancelled: bool = False


@dataclass(frozen=True)
class Config:
    """The settings as they are written, the environment of the agent, and its calendar files."""

    settings: Mapping[str, Any]
    environment: Mapping[str, str] = field(default_factory=dict)
    calendars: Mapping[str, tuple[Event, ...]] = field(default_factory=dict)

    @property
    def safety(self) -> Mapping[str, Any]:
        safety: Mapping[str, Any] = self.settings.get("safety", {})
        return safety

    @property
    def at_least_one(self) -> bool:
        return bool(self.safety.get("budget", {}).get("at_least_one"))

    @property
    def zone(self) -> ZoneInfo:
        return ZoneInfo(self.settings.get("timezone", "UTC"))

    def monkey(self, entry: str) -> Mapping[str, Any]:
        return next((monkey for monkey in self.settings.get("monkeys", ()) if monkey["name"] == entry), {})


@dataclass(frozen=True)
class Outside:
    """What systems outside answer.

    ``services`` are those that the API server calls: namespace and selector, which is empty if there is no such Service
    and None if it cannot be read. ``away`` are the systems that do not answer.
    """

    value: Any = 0.1
    series: int = 1
    warns: bool = False
    clock_ahead: float = 0.0
    status: int = 200
    text: str = "all ok"
    alerts: tuple[tuple[str, str], ...] = (("Watchdog", "active"),)
    alarms: tuple[tuple[str, str], ...] = (("shop-cpu", "OK"), ("shop-disk", "OK"))
    node: Mapping[str, str] | None = field(default_factory=lambda: {"Ready": "True"})
    services: tuple[tuple[str, tuple[tuple[str, str], ...] | None], ...] = (("shop", (("app", "policy"),)),)
    away: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Case:
    """Everything that an answer may depend on."""

    config: Config
    scene: Scene
    outside: Outside = Outside()

    @property
    def target(self) -> Target:
        return self.scene.fault.target

    def waives(self, limit: str) -> bool:
        """A waiver counts only if the platform team allows it."""
        return limit in self.scene.waived and limit in self.config.safety.get("waivable", ())


@dataclass(frozen=True)
class Kind:
    """What the documentation says of a fault.

    ``replaced``: what it destroys is made anew, by the owner of the target or, if ``anew``, by the target itself.
    ``stops``: the target, nobody, everything in its reach, or others in words.
    """

    reversible: bool
    replaced: bool = False
    stops: str = "target"
    anew: bool = False


KINDS = {
    "pod-evict": Kind(reversible=False, replaced=True),
    "pod-delete": Kind(reversible=False, replaced=True),
    "node-cordon": Kind(reversible=True, stops="nobody"),
    "node-drain": Kind(reversible=True, stops="blast_radius"),
    "node-taint": Kind(reversible=True, stops="blast_radius"),
    "rollout-restart": Kind(reversible=False, replaced=True, stops="blast_radius", anew=True),
    "instance-stop": Kind(reversible=True),
    "instance-terminate": Kind(reversible=False, replaced=True),
    "asg-suspend": Kind(reversible=True, stops="nobody"),
    "proxy-latency": Kind(reversible=True, stops="nobody"),
    "pod-poison": Kind(reversible=False),  # these two are third parties'
    "node-crash": Kind(reversible=True, stops="every pod on the node"),
}


def stopped_by(fault: Fault) -> str:
    """Return what a fault stops; for a taint that depends on its effect."""
    if fault.kind == "node-taint" and fault.params.get("effect") != "NoExecute":
        return "nobody"
    return KINDS.get(fault.kind, Kind(reversible=False, stops="unknown")).stops


@lru_cache(maxsize=4096)
def duration(text: str) -> timedelta:
    """Read ``90s``, ``2h`` or ``1d``."""
    return timedelta(seconds=sum(int(number) * UNITS[unit] for number, unit in re.findall(r"(\d+)([smhd])", text)))


def matches(patterns: Iterable[str], name: str) -> bool:
    """Match patterns as in a shell; a leading ``!`` excludes."""
    patterns = list(patterns)
    if any(fnmatchcase(name, pattern[1:]) for pattern in patterns if pattern.startswith("!")):
        return False
    return any(fnmatchcase(name, pattern) for pattern in patterns if not pattern.startswith("!"))


def labels_by_level(target: Target) -> Iterator[tuple[str, Mapping[str, str] | None]]:
    """Yield kind and labels of the target and of everything above it, nearest first; None if unreadable."""
    yield target.kind, target.labels
    for level in target.levels:
        yield level.kind, level.labels


def harmed(reach: Sequence[Target] | None) -> list[Target]:
    """Return what a fault harms besides its target.

    These are not harmed: static and finished pods, pods that a fault made, and pods of DaemonSets that stay.
    """
    return [other for other in reach or () if not _keeps_running(other)]


def _keeps_running(pod: Target) -> bool:
    if pod.kind != "pod":
        return False
    owners = {pod.group.split("/")[1] if pod.group else "", *(level.kind for level in pod.levels)}
    stays = "DaemonSet" in owners and not pod.facts.get("swept")
    static_or_made = pod.facts.get("mirror") or pod.facts.get("made")
    return stays or bool(static_or_made) or pod.facts.get("phase") in ("Succeeded", "Failed")


def places(target: Target, kind: str) -> tuple[str, ...] | None:
    """Return the nodes, zones or regions of a target; None if they are unknown."""
    found = target.facts.get("places", {}).get(kind)
    return None if found is None else tuple(found)
