"""Read from a pod's spec how the kubelet probes and stops its containers. Durations are in seconds."""

import re
from collections.abc import Sequence

from simian_army.core.model.entities import Json
from simian_army.features.resilience.observations.lifecycle import Lifecycle
from simian_army.platforms.kubernetes.objects.facts import at, items_at

GRACE = "terminationGracePeriodSeconds"
REPORTING_DELAY = 4.0
"""How long a probe's effect may take to show in the pod's status and Events."""

_SLEEP = re.compile(
    r"(?:\S{0,40}sh -\w{1,3} )?(?:exec )?(?:\S{0,40}/)?sleep ([0-9]{1,5}(?:\.[0-9]{1,3})?)s?( ?(?:&&|;).*)?"
)


def lifecycle_of(pod: Json, containers: Sequence[Json], age: float) -> Lifecycle:
    """Return the timing of a pod whose long-running ``containers`` started ``age`` seconds ago."""
    return Lifecycle(
        grace=grace_of(pod),
        sleep=min((sleep_of(each) for each in items_at(pod, "spec.containers")), default=0.0),
        liveness_window=max((probe_window(each.get("livenessProbe"), age) for each in containers), default=0.0),
        readiness_window=max((probe_window(each.get("readinessProbe"), age) for each in containers), default=0.0),
        has_hook=any(at(each, "lifecycle.preStop") for each in containers),
        has_startup_probe=any(each.get("startupProbe") for each in containers),
    )


def probe_window(probe: Json | None, age: float = float("inf")) -> float:
    """Return how long a probe that starts failing takes to have its effect, in a container of this ``age``."""
    if not probe:
        return 0.0
    period = probe.get("periodSeconds", 10)
    timeout = probe.get("timeoutSeconds", 1)
    delay = max(0.0, probe.get("initialDelaySeconds", 0) - age)
    return float(delay + probe.get("failureThreshold", 3) * max(period, timeout) + timeout + REPORTING_DELAY)


def grace_of(pod: Json) -> int:
    """Return the termination grace period of a pod or a pod template."""
    grace = at(pod, f"spec.{GRACE}")
    return 30 if grace is None else int(grace)


def sleep_of(container: Json) -> float:
    """Return how long a container's preStop hook waits before it does anything else."""
    found = _sleep_command(container)
    return float(found[1] if found else at(container, "lifecycle.preStop.sleep.seconds") or 0)


def only_sleeps(container: Json) -> bool:
    """Return whether a container's preStop hook does nothing but wait."""
    found = _sleep_command(container)
    return not found[2] if found else at(container, "lifecycle.preStop.sleep") is not None


def _sleep_command(container: Json) -> re.Match[str] | None:
    command = " ".join(at(container, "lifecycle.preStop.exec.command") or ())
    return _SLEEP.fullmatch(" ".join(command[:2000].replace("\n", ";").split()).rstrip(";"))
