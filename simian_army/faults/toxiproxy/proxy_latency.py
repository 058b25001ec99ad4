"""The ``proxy-latency`` fault: use toxiproxy to delay or otherwise disrupt the connections through a proxy."""

from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Selector
from simian_army.core.model.params import Params, read_params
from simian_army.core.plugins.ports.toxiproxy import (
    PARAMS,
    ToxiproxyPort,
    amounts_from_params,
    check_toxics,
    differences,
    toxic_warnings,
    toxics_from_params,
)
from simian_army.core.util.errors import Gone, Refused
from simian_army.core.util.values import Value
from simian_army.faults.pass_criteria import toxic_latency

OURS = "simian-"
"""The name prefix of the toxics that Simian Army adds. All installations use the same prefix."""

_NOT_THERE = "nothing to undo: the proxy has no toxics from this run"
_REMOVED = "toxics removed (verified)"


class ProxyLatency(Value):
    """Slow down, throttle or cut the connections through a toxiproxy proxy.

    - Affects both new and existing connections, but not the TCP handshake. The effect applies once in each
      direction that `stream` selects.
    - Reverting a `timeout` closes all connections through the proxy, because their data was lost.
    - `reset` resets new connections. Connections that were already open end normally.
    - Denied for a disabled proxy.
    """

    port: ToxiproxyPort
    name: ClassVar[str] = "proxy-latency"
    platform: ClassVar[str] = "toxiproxy"
    is_latency: ClassVar[bool] = True
    target_kind: ClassVar[str] = "proxy"
    reversible: ClassVar[bool] = True
    replaces: ClassVar[bool] = False
    unavailable: ClassVar[str] = "nobody"
    restores: ClassVar[tuple[str, ...]] = ("toxics", "enabled")
    without_agent: ClassVar[str] = "the fault stays active until you revert it, restart the agent, or restart toxiproxy"
    params: ClassVar[Params] = PARAMS
    undo: ClassVar[Mapping[str, str]] = {"toxics": "the names of the toxics that the proxy had before the fault"}
    permissions: ClassVar[tuple[tuple[str, ...], ...]] = ()

    def applied_params(self, fault: Fault) -> Json:
        """Return the toxics' amounts, including the default delay."""
        return amounts_from_params(fault)

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        return toxic_latency(fault, "add an `http` probe whose requests pass through the proxy to `steady_state`")

    @staticmethod
    def check_params(fault: Fault) -> None:
        """Check that the toxics are compatible with each other."""
        check_toxics(fault)

    @staticmethod
    def warnings(fault: Fault) -> Iterator[str]:
        """Yield warnings about the side effects that the fault's toxics will have on connections."""
        return toxic_warnings(fault)

    def blast_radius(self, fault: Fault) -> Selector | None:
        del fault
        return None

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        self.check_params(fault)
        proxy = self.port.get(fault.target)
        if proxy is None:
            raise Refused(f"{fault.target}: not found")
        if not proxy["enabled"]:
            raise Refused(f"{fault.target}: the proxy is disabled, so there are no connections to delay")
        names = _names(proxy)
        ours = [name for name in names if name.startswith(OURS)]
        if ours:
            raise Refused(f"{fault.target}: another fault is already active: {', '.join(ours)}")
        return {"toxics": names}

    def inject(self, fault: Fault, mark: Mark) -> None:
        self.port.add_all(fault.target, mark, toxics_from_params(fault))

    def observe(self, fault: Fault) -> Evidence:
        proxy = self.port.get(fault.target)
        if proxy is None:
            return Evidence(holds=False, detail="the proxy no longer exists")
        before = (fault.undo or {}).get("toxics", ())
        ours = [toxic for toxic in proxy["toxics"] if toxic["name"].startswith(OURS) and toxic["name"] not in before]
        if not ours:
            return Evidence(holds=False, detail="the fault's toxics are missing")
        described = "; ".join(map(_describe, ours))
        wanted = toxics_from_params(fault)
        if any(all(differences(one, toxic) for toxic in ours) for one in wanted):
            return Evidence(holds=False, detail=f"the fault's toxics were modified: {described}")
        if not proxy["enabled"]:
            return Evidence(holds=False, detail="the proxy was disabled during the fault")
        return Evidence(holds=True, detail=described, facts=amounts_from_params(fault))

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        try:
            result = _REMOVED if self.port.remove(fault.target, mark) else _NOT_THERE
        except Gone:
            return _gone(fault)
        return _proof(fault, result, self.port.get(fault.target))

    def revert_all(self, held: Sequence[tuple[Fault, Mark]]) -> list[Evidence]:
        """Revert many faults at once. Each server's proxies are listed only twice, instead of once per fault."""
        removals = self.port.remove_all([(fault.target, mark) for fault, mark in held])
        return [
            Evidence(holds=False, detail=removal.trouble, under_way=removal.under_way)
            if removal.trouble
            else _proof(fault, _REMOVED if removal.removed else _NOT_THERE, removal.proxy)
            for (fault, _), removal in zip(held, removals, strict=True)
        ]


def _names(proxy: Json) -> list[str]:
    return sorted(toxic["name"] for toxic in proxy["toxics"])


def _describe(toxic: Json) -> str:
    values = ", ".join(f"{name} {value}" for name, value in toxic.get("attributes", {}).items())
    return f"{toxic.get('type')} {toxic.get('stream')} ({values}), toxicity {toxic.get('toxicity')}"


def _proof(fault: Fault, result: str, proxy: Json | None) -> Evidence:
    """Describe a completed revert, including the proxy's remaining toxics and whether the proxy is enabled.

    ``proxy`` is None if the proxy was deleted.
    """
    if proxy is None:
        return _gone(fault)
    facts = {"toxics": _names(proxy), "enabled": proxy["enabled"]}
    return Evidence(holds=True, detail="; ".join([result, *_changes(fault, proxy)]), facts=facts)


def _gone(fault: Fault) -> Evidence:
    """Report the fault as ended. Toxiproxy stores its proxies and toxics in memory, so a restart removes them."""
    detail = (
        "nothing to revert: the proxy no longer exists. It may have been lost in a toxiproxy restart; if so, clients "
        "cannot connect until the proxy is recreated"
    )
    return Evidence(holds=True, detail=detail, facts={"proxy": fault.target.name, "there": False})


def _changes(fault: Fault, after: Json) -> list[str]:
    """Describe the changes that other clients made to the proxy during the fault, which the revert does not undo."""
    before = set((fault.undo or {}).get("toxics", ()))
    now = set(_names(after))
    changes = []
    if now - before:
        changes.append(f"toxics added by another client were left in place: {', '.join(sorted(now - before))}")
    if before - now:
        changes.append(f"toxics removed by another client: {', '.join(sorted(before - now))}")
    if not after["enabled"]:
        changes.append("another client disabled the proxy, and the revert did not re-enable it")
    return changes
