"""The plain words in which explanations name faults, workloads and durations."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from datetime import timedelta, tzinfo

from simian_army.core.model.entities import Halt
from simian_army.core.plugins.by_hand import BY_STEP
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.printed_commands import PROGRAM
from simian_army.core.util.text import join_first, span
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value

LOSSES: Mapping[str, str] = {
    "pod-evict": "a pod",
    "pod-delete": "a pod",
    "container-crash": "a container",
    "container-kill": "a container",
    "instance-terminate": "an instance",
    "task-stop": "a task",
    "db-failover": "its primary",
}
"""The thing that a workload loses to each momentary fault."""

_PREDICATES: Mapping[str, str] = {
    **{kind: f"lost {loss}" for kind, loss in LOSSES.items()},
    **dict.fromkeys(("config-fault", "secret-fault"), "was given a bad value"),
    **dict.fromkeys(("packet-latency", "service-latency", "dependency-latency"), "was slowed down"),
    **dict.fromkeys(("instance-latency", "proxy-latency"), "was slowed down"),
    **dict.fromkeys(("job-suspend", "asg-suspend"), "was suspended"),
    "pod-failure": "lost the use of a pod",
    "outbound-blackhole": "had a pod cut off from a dependency",
    "pod-blackhole": "had a pod cut off from the network",
    "instance-stop": "lost the use of an instance",
    "node-cordon": "was cordoned",
    "node-taint": "was tainted",
    "node-drain": "was drained",
    "zone-outage": "was taken out of service",
    "zone-shift": "was shifted away from a zone",
    "scale-down": "was scaled down",
    "service-outage": "lost all its pods",
    "rollout-restart": "was restarted",
    "network-partition": "was cut off from the network",
    "cpu-hog": "was put under CPU pressure",
    "memory-hog": "was put under memory pressure",
    "dns-fault": "stopped resolving",
    "route-fault": "was disrupted",
    "exec": "ran the fault's command",
    "fis": "ran as an FIS experiment",
}

_KUBERNETES_WORKLOAD = re.compile(r"(?<![\w/:.-])([a-z0-9-]+)/[A-Z][A-Za-z]+/(?=[a-z0-9])")
_AWS_GROUP = re.compile(r"^\d{12}/[a-z0-9-]+/[\w-]+/")


class FaultWords(Value):
    """Describes a fault of this ``kind`` on a ``subject``, such as ``shop/orders`` or ``node worker-1``.

    ``is_lone`` is True if the subject is the fault's target itself, which belongs to no workload.
    """

    kind: str
    subject: str
    is_lone: bool = False

    def __str__(self) -> str:
        """Return a clause such as ``shop/orders lost a pod``."""
        return f"{self.subject} {self.predicate}"

    @property
    def predicate(self) -> str:
        """The fault's effect on the subject, such as ``lost a pod``."""
        if self.is_lone and self.kind == "instance-stop":
            return "was stopped"
        return _PREDICATES.get(self.kind) or f"was the target of {self.kind or 'a fault'}"

    def seen_by(self, workloads: str) -> str:
        """Return the clause for a sentence that has already named these workloads."""
        return f"it {self.predicate}" if workloads == self.subject else str(self)


def short_names(text: str) -> str:
    """Shorten the workload names in a text as people do: ``shop/Deployment/web`` becomes ``shop/web``."""
    return _KUBERNETES_WORKLOAD.sub(r"\1/", _AWS_GROUP.sub("", text))


def workload_names(workloads: Iterable[str]) -> dict[str, str]:
    """Map workloads' full names to their short ones. Workloads that would share a short name keep their full names."""
    names = {workload: short_names(workload) for workload in workloads}
    counts = Counter(names.values())
    return {workload: name if counts[name] == 1 else workload for workload, name in names.items()}


def describe_measuring_gap(reason: str, *, has_counters: bool) -> str:
    """Return the warning for a workload that gets no test requests. Counters in Prometheus may still measure it."""
    return f"not measured by test requests: {reason}" if has_counters else f"not measured: {reason}"


def monkey_text(entry: str) -> str:
    """Name what a run belongs to: ``monkey pods``, a command such as ``simian inject``, or ``a game day``."""
    prefix, _, use = entry.partition("-")
    if prefix == BY_STEP and (not use or use in installed("monkey")):
        return "a game day"
    return entry if entry.startswith(f"{PROGRAM} ") else f"monkey {entry}"


def describe_halt(found: Halt, zone: tzinfo | None = None) -> str:
    """Describe a halt's scope, author, time and reason."""
    place = f"in {found.scope} " if found.scope else ""
    return f"{place}by {found.author} at {format_time(found.at, TimeForm.DATE_MINUTE, zone=zone)}: {found.reason}"


def name_list(names: Iterable[str]) -> str:
    """Return short names as ``a``, ``a and b`` or ``a, b and 3 more``."""
    distinct = list(workload_names(names).values())
    return " and ".join(distinct) if len(distinct) == 2 else join_first(distinct, 2)


def duration_text(seconds: float) -> str:
    """Round a duration as people do: ``2.3 s``, ``47 s`` or ``5 min``."""
    return f"{round(seconds, 1):g} s" if seconds < 10 else span(timedelta(seconds=round(seconds)))
