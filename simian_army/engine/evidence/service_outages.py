"""Notice that a workload's Service has no ready pod. That is an outage, whether or not any request shows it.

The watch only raises the suspicion. A direct read confirms it, because a watch can fall silent and miss the recovery.
"""

import threading
from collections.abc import Container
from datetime import datetime, timedelta

from msgspec import Struct, field

from simian_army.core.evidence.service_outages import FindEmptyService, ServiceOutage
from simian_army.core.model.kubernetes.pods import CLOCK_SKEW
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.engine.evidence.pod_history import PodHistory, WorkloadPods
from simian_army.engine.evidence.pod_rules import Circumstances

LONGEST_BLIP = 3.0
"""The seconds for which a Service may lack a ready pod. Routing lags by about as much, so users may not notice."""

READ_EVERY = timedelta(seconds=5)
"""How often to read the Services again while a workload has no ready pod, and they are exempt or unreadable."""


class ServiceOutages(Struct):
    """The outages during one fault, by workload. A thread holds ``reading`` while it calls ``confirm``."""

    found: dict[str, ServiceOutage] = field(default_factory=dict)
    reading: threading.Lock = field(default_factory=threading.Lock)
    _next_read: dict[str, datetime] = field(default_factory=dict)

    @property
    def is_confirmed(self) -> bool:
        """True if a Service certainly had an outage."""
        return any(outage.service for outage in list(self.found.values()))

    def may_be_due(self, group: str, history: WorkloadPods) -> bool:
        """Return True if a workload has lacked a ready pod for a while, and may need a read. This takes no lock."""
        if not history.ready or history.is_interrupted or (group in self.found and self.found[group].service):
            return False
        since, count = history.ready[-1]
        now = history.clock.now()
        return not count and (now - since).total_seconds() > LONGEST_BLIP and now >= self._next_read.get(group, now)

    def confirm(
        self, group: str, history: WorkloadPods, since: datetime | None, allowance: float, find: FindEmptyService
    ) -> ServiceOutage | None:
        """Read a workload's Services once it has been ``unready_since`` for too long. Return a confirmed outage."""
        now = history.clock.now()
        self._next_read[group] = now + timedelta(seconds=1)
        seconds = (now - since).total_seconds() if since else 0.0
        if since is None or seconds <= max(LONGEST_BLIP, allowance):
            return None

        self._next_read[group] = now + READ_EVERY
        outage = ServiceOutage("", since.timestamp(), round(seconds, 1))
        try:
            service = find(group)
        except PlatformError:
            self.found[group] = outage
            return None
        if service and seconds > service.tolerance:
            self.found[group] = replace(outage, service=service.name)
            return self.found[group]
        if service:
            self._next_read[group] = since + timedelta(seconds=service.tolerance)
        return None

    def evidence(self, group: str, history: WorkloadPods) -> ServiceOutage | None:
        """Return a workload's outage, with its whole length."""
        outage = self.found.get(group)
        if outage is None:
            return None
        recoveries = (at for at, count in history.ready if count and at.timestamp() > outage.began)
        ended = next(recoveries, history.clock.now())
        return replace(outage, seconds=round(ended.timestamp() - outage.began, 1))


def unready_since(group: str, history: WorkloadPods, fault: Circumstances, cut_off: Container[str]) -> datetime | None:
    """Return since when a workload has had no ready pod, although one was meant to remain; None if that is not so.

    ``cut_off`` has the UIDs of the pods that may turn unready, because the fault drops their packets.
    """
    emptied, count = history.ready[-1]
    remaining = [pod for uid, pod in history.pods.items() if uid not in cut_off and _was_meant_to_serve(pod, fault)]
    if count or not remaining or (fault.injection.horizon and emptied > fault.injection.horizon):
        return None
    has_opted_in = all(fault.has_opted_in(pod.latest.target) for pod in remaining)
    if group not in fault.affected and (group in fault.hit_by_own_run or not has_opted_in):  # as for a caller's crash
        return None
    return max(emptied, fault.period.start)


def _was_meant_to_serve(pod: PodHistory, fault: Circumstances) -> bool:
    """Return True if a pod served during the fault, and nothing stopped it. The rules for exits judge a restart."""
    if pod.leaving or pod.latest.is_batch or any(stop.covers(pod) for stop in fault.stops):
        return False
    if any(restart.at >= fault.period.start - CLOCK_SKEW for restart in pod.restarts):
        return False
    checked = fault.injection.checked.get(pod.latest.target.id)
    has_turned_unready = pod.has_served and pod.readiness[-1][0] >= fault.period.start
    return has_turned_unready or (checked is not None and checked.is_ready)
