"""The annotation that owners use to exclude an object from faults on certain days, and the commands for setting it.

If the annotation lists today's date, any active fault on the object is also stopped.
"""

import re
from collections.abc import Mapping
from datetime import date, datetime, timedelta, tzinfo
from typing import NamedTuple

from simian_army.core.model.entities import Level, Target
from simian_army.core.model.targets import annotation_key
from simian_army.core.util.printed_commands import is_kind, kubectl, without_context
from simian_army.core.util.text import maybe_quoted
from simian_army.core.util.times import format_time
from simian_army.core.util.values import replace

SPARE_ON = "simian-army/spare-on"
"""The annotation that exempts an object from faults on certain days.

Its value is a comma-separated list of dates and inclusive ranges (``FROM..TO``) in the fleet's time zone. It can be
set on a pod, a workload, a namespace or a node, and applies to that object and everything that belongs to it.
"""

_DATE = re.compile(r"\d{4}-\d\d-\d\d", re.ASCII)
_NO_WORKLOADS = frozenset({"Namespace", "Node", "PodTemplate", "Service"})
"""The kinds to skip when choosing which of a pod's owners to name in a ``kubectl annotate`` command.

``Service`` here means a Knative Service. It is skipped because kubectl would mistake it for a Kubernetes Service.
"""


class SparedDays(NamedTuple):
    """An inclusive range of dates, which may be a single day. Tenants write it, so it is never expanded."""

    first: date
    last: date

    def __str__(self) -> str:
        return f"{self.first}" if self.first == self.last else f"{self.first}..{self.last}"


def spared_days(value: str) -> list[SparedDays]:
    """Parse the annotation that excludes an object from faults on certain days. The earliest range comes first.

    Raises:
        ValueError: the value is empty, or contains an invalid date or range.
    """
    parts = [part.strip() for part in value.split(",") if part.strip()]
    return sorted(map(_parse_range, parts or [""]))


def _parse_range(text: str) -> SparedDays:
    first, separator, last = text.partition("..")
    days = SparedDays(_parse_date(first.strip()), _parse_date(last.strip() if separator else first))
    if days.last < days.first:
        raise ValueError(f"the range {days} ends before it starts")
    return days


def _parse_date(text: str) -> date:
    try:
        if _DATE.fullmatch(text):
            return date.fromisoformat(text)
    except ValueError:  # such as the 30th of February
        pass
    raise ValueError(f"{maybe_quoted(text) or 'an empty value'} is not a valid date (expected YYYY-MM-DD)")


def spare_command(target: Target, *days: date) -> str:
    """Return the kubectl command that excludes a target from faults on these days (in the fleet's time zone).

    For a pod, the command annotates the owning workload, because the pod may be replaced. Any other target is annotated
    directly. Any dates already listed in the annotation are kept. Return an empty string if the target is not a
    Kubernetes object or the command cannot be built.
    """
    spared = workload_of(target)
    if target.platform != "kubernetes" or not is_kind(spared.kind):
        return ""
    all_days = {*(SparedDays(day, day) for day in days), *_days_to_keep(spared.labels, min(days))}
    annotation = f"{SPARE_ON}={','.join(map(str, sorted(all_days)))}"
    if target.scope and target.kind != "namespace":
        return kubectl("annotate {} {} -n {} {} --overwrite", spared.kind, spared.name, target.scope, annotation)
    return kubectl("annotate {} {} {} --overwrite", spared.kind, spared.name, annotation)


def workload_of(target: Target) -> Target:
    """Return a ``Target`` for a pod's top-level workload, such as its Deployment.

    The result has the workload's kind, name and labels, but keeps the pod's ``id``. Bare pods and targets that are not
    pods are returned unchanged.
    """
    if target.kind == "pod":
        kind, _, name = target.group.removeprefix(f"{target.scope}/").partition("/")
        levels = target.levels or (Level(kind, name, None),)  # a recorded fault's target has no levels
        workloads = [level for level in levels if is_kind(level.kind) and level.kind not in _NO_WORKLOADS]
        if workloads:
            top = workloads[-1]
            return replace(target, kind=top.kind.lower(), name=top.name, labels=top.labels or {}, levels=())
    return target


def _days_to_keep(labels: Mapping[str, str], day: date) -> frozenset[SparedDays]:
    try:
        days = spared_days(labels.get(annotation_key(SPARE_ON), ""))
    except ValueError:
        return frozenset()
    return frozenset(kept for kept in days if kept.last >= day - timedelta(days=1))  # keep today when adding tomorrow


def about_fault(fleet: str, run_id: str, kind: str, deadline: datetime, command: str) -> str:
    """Return the annotation text that explains an active fault to the object's owners. ``command`` stops the fault.

    ``kubectl describe`` truncates each line to 140 characters, so the command gets its own line near the start.
    """
    how_to_stop = f" To stop it for today:\n{command}" if command else ""
    until = format_time(deadline)
    return f"Simian Army test.{how_to_stop}\n{kind} until {until}, injected by fleet {fleet}, run {run_id}"


def stop_command(zone: tzinfo, target: Target, hold: timedelta, deadline: datetime) -> str:
    """Return the kubectl command that owners can run to stop an active fault, or an empty string if there is none.

    The command annotates the target or its workload to exclude it from faults on the days when this fault starts and
    ends. ``zone`` is the fleet's time zone.
    """
    days = {moment.astimezone(zone).date() for moment in (deadline - hold, deadline)}
    return without_context(spare_command(target, *sorted(days)))
