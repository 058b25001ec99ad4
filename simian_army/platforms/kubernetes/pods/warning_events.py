"""Read the Events that may explain why a workload failed, without any text that the workload wrote."""

import re
from collections.abc import Iterable
from datetime import datetime

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.pod_problems import ProbeKind, WarningEvent, WorkloadProblems
from simian_army.core.util.text import SHOWN, one_line
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.kinds import EVENT, KINDS, MAKERS
from simian_army.platforms.kubernetes.api.listing import MetadataLists
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.objects.pod_states import parse_time, short_message
from simian_army.platforms.kubernetes.records.object_events import REPORTER
from simian_army.platforms.kubernetes.workloads.finder import Finder

MAX_EVENTS = 5
"""How many Events are stored for one pod. The ledger is permanent, so it gets only the latest few."""

# Only these messages are stored. Others can quote a probe, a lifecycle hook or a container's command.
_SAFE_REASONS = (
    *("FailedCreate", "FailedScheduling", "FailedCreatePodSandBox", "NetworkNotReady"),
    *("FailedMount", "FailedAttachVolume", "FailedMapVolume"),
)
_PULL_FAILURE = "Failed to pull image "

# The kubelet names the probe only in the message, before any output.
_PROBES: dict[ProbeKind, re.Pattern[str]] = {
    "liveness": re.compile(r"Liveness probe failed|Container \S+ failed liveness probe"),
    "startup": re.compile(r"Startup probe failed|Container \S+ failed startup probe"),
    "readiness": re.compile(r"Readiness probe failed"),
}
_CONTAINER = re.compile(r"spec\.(?:initC|c)ontainers\{([a-z0-9-]{1,63})\}")


def with_events(finder: Finder, group: str, problems: WorkloadProblems, since: datetime) -> WorkloadProblems:
    """Add the Events of a workload's pods and controllers that occurred at or after ``since``.

    Raises:
        Forbidden, PlatformError: the Events cannot be listed.
    """
    namespace = group.partition("/")[0]
    pods = []
    for pod in problems.pods:
        events = _recent(_list(finder, namespace, f"involvedObject.uid={pod.uid}"), since)
        pods.append(replace(pod, events=tuple(events[:MAX_EVENTS])))

    failures = [event for event in _list(finder, namespace, "reason=FailedCreate") if _recent([event], since)]
    controllers = _controllers(finder, group, failures)
    own = _recent((event for event in failures if at(event, "involvedObject.uid") in controllers), since)
    return replace(problems, pods=tuple(pods), failed_create=own[0] if own else None)


def _list(finder: Finder, namespace: str, selector: str) -> list[Json]:
    call = Call("list", EVENT, namespace, query=(("fieldSelector", selector),))
    return finder.lists.collect(call, lambda entry: entry.whole)


def _controllers(finder: Finder, group: str, events: Iterable[Json]) -> set[str]:
    """Return the UIDs of the workload's controllers that these Events name. A new ReplicaSet has no pod to show it."""
    namespace = group.partition("/")[0]
    uids = set[str]()
    owners = finder.owners()
    for kind, name in {(str(at(each, "involvedObject.kind")), str(at(each, "involvedObject.name"))) for each in events}:
        if kind.lower() not in MAKERS:
            continue
        for meta in MetadataLists(finder.lists).named([(KINDS[kind.lower()], namespace, name)]):
            owners.learn([meta])
            if group == (owners.family(meta).group or f"{namespace}/{kind}/{name}"):
                uids.add(meta.uid)
    return uids


def _recent(events: Iterable[Json], since: datetime) -> list[WarningEvent]:
    """Return the warnings that last occurred at or after ``since``, newest first and without repeats."""
    warnings = [warning for warning in map(_warning, events) if warning and warning.last >= since]
    distinct = dict[tuple[str, ...], WarningEvent]()
    # A probe gets a new Event whenever its output changes, and those must not displace the others.
    for warning in sorted(warnings, key=lambda warning: warning.last, reverse=True):
        distinct.setdefault((warning.reason, warning.container, warning.probe, warning.message), warning)
    return list(distinct.values())


def _warning(event: Json) -> WarningEvent | None:
    if event.get("reportingComponent") == REPORTER:  # our own Events only announce the fault
        return None
    reason = str(event.get("reason"))
    message = str(event.get("message") or "").removeprefix("(combined from similar events): ")
    probe: ProbeKind = ""
    if reason in ("Unhealthy", "Killing"):
        probe = next((kind for kind, pattern in _PROBES.items() if pattern.match(message)), probe)
    first = parse_time(event.get("firstTimestamp") or event.get("eventTime"))
    last = parse_time(at(event, "series.lastObservedTime") or event.get("lastTimestamp")) or first
    # The Event for a container that the kubelet kills because of a probe has the type Normal.
    if last is None or not (probe or event.get("type") == "Warning"):
        return None

    is_safe = reason in _SAFE_REASONS or (reason == "Failed" and message.startswith(_PULL_FAILURE))
    container = _CONTAINER.fullmatch(str(at(event, "involvedObject.fieldPath")))
    return WarningEvent(
        one_line(reason, SHOWN),
        first or last,
        last,
        message=short_message(message) if is_safe else "",
        container=container[1] if container else "",
        probe=probe,
    )
