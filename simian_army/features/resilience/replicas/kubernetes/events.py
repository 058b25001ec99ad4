"""Decide what the absence of an Event about a test pod proves, given that the kubelet drops some of them."""

from collections.abc import Sequence

from simian_army.core.model.entities import Json
from simian_army.features.resilience.replicas.kubernetes.lifecycle import REPORTING_DELAY, probe_window
from simian_army.features.resilience.replicas.kubernetes.pod_status import long_running, unix_time, with_event
from simian_army.platforms.kubernetes.objects.facts import at

ALLOWANCE = 25
"""How many Events the kubelet sends about one pod, including repeats, before it sends only one every five minutes.

From Kubernetes 1.32, warnings and normal Events each have such an allowance.
"""


def may_be_dropped(events: Sequence[Json]) -> bool:
    """Return whether the kubelet may have used up its allowance for a pod with these Events."""
    return sum(each.get("count") or 1 for each in events) >= ALLOWANCE


def covers_exit(pod: Json, events: Sequence[Json], container: str, exited: float) -> bool:
    """Return whether the Events would show it if a probe had caused a container's exit at the time ``exited``.

    The kubelet sends Events in order, so a later one proves that none is still on its way. ``Started`` also proves that
    none was dropped: it is the third normal Event of a restart, and a spent allowance admits only one.
    """
    reasons = ("Started",) if may_be_dropped(events) else ("Started", "BackOff")
    found = (pair for reason in reasons for pair in with_event(pod, events, reason))
    return any(each["name"] == container and _last_seen(event) >= exited for each, event in found)


def unverified_hook(pod: Json, events: Sequence[Json], deleted: float) -> str:
    """Return the name of a container whose preStop hook could have failed without an Event; empty if there is none."""
    # Timestamps are truncated to seconds.
    has_reported = any(_last_seen(event) + 1 >= deleted for _, event in with_event(pod, events, "Killing"))
    if has_reported and not may_be_dropped(events):
        return ""
    hooks = {each["name"]: at(each, "lifecycle.preStop") for each in long_running(pod)}
    return next((name for name, hook in hooks.items() if hook and "sleep" not in hook), "")


def seconds_without_kill(pod: Json, events: Sequence[Json], now: float) -> float:
    """Return for how long no liveness probe can restart a container, because it would first have to fail repeatedly."""
    probes = [probe for each in long_running(pod) if (probe := each.get("livenessProbe"))]
    failed = max((_last_seen(each) for each in events if each.get("reason") == "Unhealthy"), default=0.0)
    may_be_failing = may_be_dropped(events) or any(now - failed < probe_window(probe) for probe in probes)
    if may_be_failing:
        return 0.0
    return min(map(_shortest_failure, probes), default=float("inf")) - REPORTING_DELAY


def _shortest_failure(probe: Json) -> float:
    """Return the shortest time from a probe's first failure, which may be a timeout, to its last."""
    return float(
        (probe.get("failureThreshold", 3) - 1) * probe.get("periodSeconds", 10) - probe.get("timeoutSeconds", 1)
    )


def _last_seen(event: Json) -> float:
    return unix_time(event["lastTimestamp"]) if event.get("lastTimestamp") else 0.0
