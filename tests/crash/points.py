"""The steps at which the crash tests kill an agent, and the fault kinds that they cover."""

import os
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from simian_army.core.model.resilience.names import TEST_POD
from simian_army.core.plugins.discovery import installed


@dataclass(frozen=True)
class Point:
    """``injected`` says whether the fault is on its target then, None if either may be. ``begun`` says whether the
    ledger has its intent, ``adopted`` whether the next agent holds it on, ``ended`` whether the ledger has its end."""

    name: str
    injected: bool | None
    begun: bool = True
    adopted: bool = False
    ended: bool = False

    def __str__(self) -> str:
        return self.name


HELD = (
    Point("before-intended", injected=False, begun=False),
    Point("after-intended", injected=False),
    Point("after-record", injected=False),
    Point("after-entrusted", injected=False),
    Point("before-inject", injected=False),
    Point("inject-sent", injected=None),  # the first write is sent, and its answer is not read
    Point("mid-inject", injected=None),  # its answer is read, and a second write, if there is one, is not sent
    Point("after-inject", injected=True),
    Point("after-injected", injected=True, adopted=True),
    Point("after-observed", injected=True, adopted=True),
    Point("held", injected=True, adopted=True),
    Point("before-revert", injected=True, adopted=True),
    Point("revert-sent", injected=None, adopted=True),
    Point("mid-revert", injected=None, adopted=True),
    Point("after-revert", injected=False, adopted=True),
    Point("after-told", injected=False, ended=True),
    Point("after-released", injected=False, ended=True),
)
"""The steps of a fault that is held and reverted."""

MOMENTARY = tuple(
    replace(point, injected=True) if point.ended else point  # nothing undoes it
    for point in HELD
    if "revert" not in point.name and point.name not in ("after-record", "after-entrusted", "after-released")
)
"""The steps of a fault that cannot be reverted."""

REPLACING = (
    Point("mid-delete-pod", injected=None),
    Point("before-next-pod", injected=False),  # between two pods, when nothing in the cluster has the mark
    Point("next-pod-sent", injected=None),
    Point("after-next-pod", injected=True),
)
"""The steps in which a resilience test replaces its pod."""

TESTING = (*(replace(point, adopted=False) for point in HELD), *REPLACING)
"""The steps of a resilience test, which the next agent never continues."""

FEW = ("after-intended", "mid-inject", "held", "mid-revert", "before-next-pod")
"""The steps at which each test run kills an agent on every platform; on Kubernetes it does at all of them."""


@dataclass(frozen=True)
class Case:
    """A fault kind, its parameters, and which targets it may have, as ``select`` in ``simian.yaml`` says it.

    ``setting`` is ``partial`` or ``at_least_one`` if the guards allow the fault only because of that setting.
    """

    kind: str
    params: Mapping[str, Any] = field(default_factory=dict)
    select: Mapping[str, Any] = field(default_factory=dict)
    setting: str = ""

    @property
    def fault_kind(self) -> Any:
        return installed("fault")[self.kind].make

    def __str__(self) -> str:
        return f"{self.kind}-{self.setting}" if self.setting else self.kind


SPARE = {"names": ["spare"]}
PARAMS = {
    "instance-latency": {"sources": ["db.example.com"]},
    "outbound-blackhole": {"to": "redis"},
    "scale-down": {"to": 2},
    "config-fault": {"key": "a"},
    "secret-fault": {"key": "a"},
    "dependency-latency": {"ports": [5432]},
}
SELECTED = {
    **dict.fromkeys(("node-cordon", "node-drain", "zone-outage", "node-taint"), SPARE),
    "dependency-latency": {"names": ["one"]},
    "dns-fault": {"names": ["one"]},
    "packet-latency": {"names": ["web"]},
    "service-latency": {"names": ["web"]},
    "instance-latency": {"labels": "app=single"},
    "instance-stop": {"labels": "app=single"},
    "zone-shift": {"names": ["front"]},
}
CASES = tuple(
    Case(kind, PARAMS.get(kind, {}), SELECTED.get(kind, {}))
    for kind, plugin in installed("fault").items()
    if plugin.origin.startswith("simian-army ") and kind not in ("container-kill", "exec", "service-outage")
)
"""All fault kinds but those that need a real container or a journey. `scale-down` has the same change and revert."""

WIDER_REACH = (
    Case("node-drain", {"partial": True}, SPARE, "partial"),
    Case("zone-outage", {"partial": True}, SPARE, "partial"),
    Case("pod-evict", setting="at_least_one"),
)

FIRST = ("node-cordon", "pod-evict", "instance-stop", "instance-terminate", "proxy-latency", TEST_POD)
"""The kinds that are tested in each run: one held and one momentary for each platform, and the test pod."""

ALL = os.environ.get("SIMIAN_CRASH") == "all"
"""Whether all kinds are tested at every step, as `make crash` does."""


def planned(*, held: bool) -> list[tuple[Case, Point]]:
    """Return the kinds, held or momentary ones, and the steps at which this run kills their agents."""
    cases = [case for case in CASES if case.fault_kind.reversible is held and (ALL or case.kind in FIRST)]
    cases += [case for case in WIDER_REACH if case.fault_kind.reversible is held and ALL]
    return [
        (case, point)
        for case in cases
        for point in (TESTING if case.kind == TEST_POD else HELD if held else MOMENTARY)
        if ALL or case.kind == "node-cordon" or point.name in FEW
    ]
