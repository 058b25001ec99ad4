"""Targets and scenes for testing guards. All defaults are harmless, so a test sets only what it needs."""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Decision, Fault, Json, Level, Target
from simian_army.core.plugins.protocols import Scene

NOW = datetime(2026, 3, 4, 12, 0, tzinfo=UTC)
HOUR = timedelta(hours=1)
WEB = "shop/Deployment/web"


def pod(
    name: str = "web-1",
    labels: Mapping[str, str] | None = None,
    levels: tuple[Level, ...] = (),
    group: str = WEB,
    facts: Json | None = None,
) -> Target:
    """Return a pod of the Deployment web in the namespace shop, an hour old."""
    return Target(
        "kubernetes",
        "pod",
        f"uid-{name}",
        name,
        "shop",
        group,
        NOW - HOUR,
        labels or {},
        levels,
        facts or {},
        replaced=bool(group),
    )


def node(name: str = "n1", labels: Mapping[str, str] | None = None) -> Target:
    """Return a node, an hour old."""
    return Target("kubernetes", "node", f"uid-{name}", name, "", "", NOW - HOUR, labels or {})


def instance(labels: Mapping[str, str] | None = None, *, replaced: bool = False) -> Target:
    """Return an EC2 instance, an hour old; in an Auto Scaling group if it is replaced."""
    arn = "arn:aws:ec2:eu-west-1:123456789012:instance/i-0a1b"
    scope = "123456789012/eu-west-1"
    group = f"{scope}/AutoScalingGroup/web" if replaced else ""
    return Target("aws", "instance", arn, "i-0a1b", scope, group, NOW - HOUR, labels or {}, replaced=replaced)


def proxy(name: str = "shop-cart") -> Target:
    """Return a proxy of toxiproxy, whose age is unknown."""
    server = "http://127.0.0.1:8474"
    return Target("toxiproxy", "proxy", f"{server}/proxies/{name}", name, "127.0.0.1:8474", "", None, {})


def namespace(name: str) -> Target:
    """Return a namespace, an hour old."""
    return Target("kubernetes", "namespace", f"uid-{name}", name, "", "", NOW - HOUR, {})


def scene(target: Target | None = None, kind: str = "pod-evict", **more: Any) -> Scene:
    """Return a scene in which the monkey ``pods`` of the fleet shop-eu is about to inject ``kind`` at NOW."""
    fault = Fault(kind, target or pod())
    return Scene(**{"now": NOW, "fleet": "shop-eu", "use": "chaos", "entry": "pods", "fault": fault, **more})


def attempt(
    target: str = "uid-web-9",
    group: str = WEB,
    ago: timedelta = HOUR,
    phase: Phase = Phase.REVERTED,
    *,
    still: bool = False,
) -> Attempt:
    """Return an earlier fault that began ``ago`` before NOW; ``still`` if it is open."""
    return Attempt("run", "pods", "pod-evict", target, group, "shop", NOW - ago, phase, still)


def allowed(verdict: Decision) -> str:
    """Return why a guard allowed a fault."""
    assert verdict.allowed, verdict.reason
    return verdict.reason


def denied(verdict: Decision, *, final: bool = False) -> str:
    """Return why a guard denied a fault. ``final`` says that it would deny every other target of the run too."""
    assert not verdict.allowed, verdict.reason
    assert verdict.final is final
    return verdict.reason
