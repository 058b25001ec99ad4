"""Learn which workloads use a fault's proxy pods."""

import math
from collections.abc import Container, Iterable, Mapping
from contextlib import suppress
from datetime import datetime
from typing import cast

from msgspec import field

from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.callers import may_name
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.kubernetes.pods import PodReport, pod_group
from simian_army.core.model.proxy_faults import CallerExposure, ProxyPodFault
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.clock import wait_until
from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import replace
from simian_army.engine.evidence.pod_watch import MAX_NAMES
from simian_army.engine.extension import Collected
from simian_army.extensions.attached import Attached
from simian_army.extensions.client_pods import MAX_LOOKUPS, find_pods, is_ours
from simian_army.measuring.run_measurements import Measured
from simian_army.results.verdict.routes import slowed_or_failed

SAMPLE_EVERY = 4.0
"""Seconds between reads of the source addresses. The proxy pods remember them, so this only limits the API load."""

POLL_INTERVAL = 0.05
"""Seconds between checks of whether the fault is ending. The last sample must precede the proxy pods' exit."""


class ProxyClients(Attached):
    """Samples the source addresses at the proxy pods of one latency fault.

    - ``redirected``: when the Service was redirected.
    - ``_pods``: the pod behind each source address; None if it is not a pod in a managed namespace.
    - ``_is_moved``: for each workload that used the proxy, whether all its pods started after the redirection and
      connected. Such a workload can have no connection that bypasses the proxy.
    """

    redirected: datetime
    _is_delaying: bool = False
    _pods: dict[str, Target | None] = field(default_factory=dict)
    _is_moved: dict[str, bool] = field(default_factory=dict)

    def follow(self) -> None:
        """Sample while the delay is in effect, and once more when the fault ends."""
        clock = self.context.clock
        if not self.held.fault.restart_limit:
            self.note_delay()
        wait_until(clock, lambda: self._is_delaying or self._is_ending(), math.inf, POLL_INTERVAL)
        while not self._is_ending():
            self._sample()
            wait_until(clock, self._is_ending, SAMPLE_EVERY, POLL_INTERVAL)
        if not self.holder.is_closed:
            self._sample()

    def note_delay(self) -> None:
        """Record that the fault's delay is being added."""
        self.holder.evidence.measurements.note(self.held, "took effect")
        self._is_delaying = True

    def add_evidence(self, collected: Collected) -> Collected:
        evidence = replace(collected.evidence, restarts_callers=self.held.run.measures.restart_callers)
        return replace(collected, evidence=evidence, is_delayed=self._is_moved.copy())

    def add_details(self, data: OutcomeData, measured: Measured) -> OutcomeData:
        clients = self._is_moved.copy()
        report = with_clients(data.pods, clients, self.held.run.only_in)
        slowed = [probe.name for probe in measured.probes if slowed_or_failed(probe)]
        exposures = _caller_exposures(measured.exposures, report, clients, felt={*data.felt_by, *slowed})
        return data | OutcomeData(pods=report, exposures=exposures)

    def _is_ending(self) -> bool:
        is_overdue = self.context.clock.monotonic() > self.held.until
        return self.holder.active.is_ending(self.held) or self.holder.is_closed or is_overdue

    def _sample(self) -> None:
        fault = self.held.fault
        kind = cast("ProxyPodFault", self.context.kinds[fault.kind])
        platform = self.context.kinds.platforms[fault.target.platform]
        with suppress(SimianError):  # the next sample tries again, and an unseen caller is never called exposed
            new_addresses = sorted(kind.source_addresses(fault) - self._pods.keys())[:MAX_LOOKUPS]
            pods = find_pods(platform, new_addresses, fault.target.scope)
            for address in new_addresses:
                pod = pods.get(address)
                if pod and not is_ours(pod):
                    self._note_client(pod, platform)
                self._pods[address] = pod

    def _note_client(self, pod: Target, platform: Platform) -> None:
        """Record whether the workload of a pod that has connected now uses only the proxy."""
        group = pod_group(pod)
        connected = {pod.id, *(other.id for other in self._pods.values() if other)}
        members = [other for other in platform.find(Selector("pod", (pod.scope,))) if pod_group(other) == group]
        are_new = all(member.created and member.created >= self.redirected for member in members)
        have_connected = all(member.id in connected for member in members)
        self._is_moved[group] = bool(members) and are_new and have_connected


def with_clients(report: PodReport | None, clients: Iterable[str], only_in: str) -> PodReport:
    """Add the workloads that used the proxy to a report's callers.

    A workload goes into ``unlisted_callers`` instead if the list is full, or if it is outside ``only_in``, the
    namespace to which a GameDay object is restricted.
    """
    report = report or PodReport()
    listed = list(report.callers)
    unlisted = list(report.unlisted_callers)
    for group in sorted(set(clients).difference(listed, unlisted)):
        if may_name(group, only_in) and len(listed) < MAX_NAMES:
            listed.append(group)
        else:
            unlisted.append(group)
    return replace(report, callers=tuple(sorted(listed)), unlisted_callers=tuple(unlisted))


def _caller_exposures(
    measured: Iterable[CallerExposure], pods: PodReport, is_moved: Mapping[str, bool], felt: Container[str]
) -> tuple[CallerExposure, ...]:
    """Combine what the requests showed with what the proxy pods saw, for every caller that the result names."""
    by_name = {group: CallerExposure(group) for group in pods.callers}
    by_name |= {caller.name: caller for caller in measured}
    exposures = list[CallerExposure]()
    for name, caller in by_name.items():
        is_exposed = name in felt if caller.measured else is_moved.get(name, False)
        exposures.append(replace(caller, used_proxy=name in is_moved, exposed=is_exposed))
    return tuple(exposures)
