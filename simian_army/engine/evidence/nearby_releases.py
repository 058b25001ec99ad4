"""Before a fault fails on requests or a probe, look for the releases that its watch could not see.

Those are the releases of unwatched workloads, and those that began between the baseline and the injection.
"""

from collections.abc import Collection, Container, Iterable
from contextlib import suppress
from datetime import datetime

from msgspec import Struct, field

from simian_army.core.evidence.fault_evidence import DependencyRelease, FaultEvidence, Release, WorkloadEvidence
from simian_army.core.model.callers import may_name
from simian_army.core.model.kubernetes.pods import PodSource
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.results.verdict.routes import subjects
from simian_army.results.verdict.rules import unexcused_harm

SEARCH_SECONDS = 10.0
"""The time after which nothing more is read, so that a slow API server cannot hold back a failure."""


class ReleaseSearch(Struct, kw_only=True):
    """Finds the releases since a fault's ``baseline``. Whatever cannot be read in time excuses no harm.

    From the time ``injected`` on, the ``watched`` workloads' pods are the better evidence. Our own faults restarted
    the workloads in ``ours``. If ``only_in`` is set, other namespaces are ignored.
    """

    source: PodSource
    clock: Clock
    baseline: datetime
    injected: datetime
    watched: Container[str] = ()
    ours: Container[str] = ()
    only_in: str = ""
    _deadline: float = 0.0
    _starts: dict[str, float | None] = field(default_factory=dict)

    def add_to(self, evidence: FaultEvidence) -> FaultEvidence:
        """Return the evidence with the releases that may explain its failed routes, counters and probes."""
        self._deadline = self.clock.monotonic() + SEARCH_SECONDS
        self._starts = {each.name: each.release.started_at for each in evidence.workloads if each.release}
        names = {workload.name for workload in evidence.workloads}
        harm = unexcused_harm(evidence)

        if failing := {failure.seen_in for failure in harm if failure.is_of_requests}:
            suspects = failing | subjects(evidence)  # the target passes its dependencies' errors on to its callers
            workloads = [self._search(evidence, each) if each.name in suspects else each for each in evidence.workloads]
            evidence = replace(evidence, workloads=tuple(workloads))
        if any(failure.seen_in not in names for failure in harm):  # a configured probe may reach anything nearby
            evidence = replace(evidence, nearby_releases=self._in_namespaces(namespaces_of(evidence)))
        return evidence

    def _search(self, evidence: FaultEvidence, workload: WorkloadEvidence) -> WorkloadEvidence:
        """Add a workload's own release, those on its routes' paths, and those of all their direct dependencies."""
        paths = [probe.path for probe in evidence.probes if probe.path and probe.recipient == workload.name]
        between = sorted({name for path in paths for name in path.via})
        dependencies = [name for caller in (workload.name, *between) for name in self._dependencies(caller)]
        started_at = self._start(workload.name)
        release = replace(workload.release or Release(), started_at=started_at) if started_at else workload.release
        return replace(workload, release=release, dependency_releases=self._released((*between, *dependencies)))

    def _dependencies(self, caller: str) -> Collection[str]:
        with suppress(PlatformError):
            return self.source.dependencies(caller, self.only_in)
        return ()

    def _released(self, names: Iterable[str]) -> tuple[DependencyRelease, ...]:
        return tuple(DependencyRelease(name, at) for name in dict.fromkeys(names) if (at := self._start(name)))

    def _start(self, workload: str) -> float | None:
        """Return the Unix time at which a workload's release began, if it had one."""
        is_workload = workload.count("/") == 2  # a target such as a node has no pod template
        if workload not in self._starts and is_workload and self.clock.monotonic() < self._deadline:
            self._starts[workload] = None
            with suppress(PlatformError):
                self._note(workload, self.source.release_start(workload, self.baseline))
        return self._starts.get(workload)

    def _in_namespaces(self, namespaces: Iterable[str]) -> tuple[DependencyRelease, ...]:
        found = dict[str, float]()
        for namespace in namespaces:
            if may_name(namespace, self.only_in) and self.clock.monotonic() < self._deadline:
                with suppress(PlatformError):
                    found |= self.source.releases_in(namespace, self.baseline)
        for workload, started_at in found.items():
            self._note(workload, started_at)
        return self._released(name for name in sorted(found) if name in self._starts)

    def _note(self, workload: str, started_at: float | None) -> None:
        is_early = started_at is not None and started_at < self.injected.timestamp()
        if (is_early or workload not in self.watched) and workload not in self.ours:
            self._starts[workload] = started_at


def namespaces_of(evidence: FaultEvidence) -> list[str]:
    """Return the namespaces of a fault's target, and of the workloads in its blast radius."""
    names = [workload.name for workload in evidence.workloads if workload.role != "caller"]
    return sorted({name.partition("/")[0] for name in names if name.count("/") == 2})
