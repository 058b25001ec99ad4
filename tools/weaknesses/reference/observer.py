"""Observe services from the catalogue, and store each observation as soon as it is complete."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from tools.weaknesses.jobs import Job, run_jobs
from tools.weaknesses.reference import store
from tools.weaknesses.reference.facts import DependencyFacts, Lifecycle, Observation
from tools.weaknesses.reference.lifecycle import observe_idling, observe_shutdown, observe_startup
from tools.weaknesses.reference.machine import Machine
from tools.weaknesses.reference.outages import DependencyObserver
from tools.weaknesses.reference.server import RealServer
from tools.weaknesses.reference.workload import Workload
from tools.weaknesses.selection import expected_minutes, is_fixed
from tools.weaknesses.services import Dependency, Entry
from tools.weaknesses.testbed import Testbed


@dataclass(frozen=True)
class Observer:
    """Observes the lifecycle of a service and each of its dependencies at the same time, in separate namespaces.

    These parts are kept in the testbed's folder, so an interrupted run can resume.
    """

    machine: Machine
    testbed: Testbed

    def observe(self, entries: Sequence[Entry], parallel: int) -> list[str]:
        """Observe the services, and return a message for each part that failed."""
        jobs = [job for entry in sorted(entries, key=expected_minutes, reverse=True) for job in self._jobs(entry)]
        jobs.sort(key=lambda job: job.name.endswith("-lifecycle"))  # these are the shortest
        return run_jobs(jobs, parallel, self.machine.has_room)

    def _jobs(self, entry: Entry) -> Iterator[Job]:
        parts: dict[str, Callable[[Workload], object]] = {"lifecycle": partial(_lifecycle, is_fixed=is_fixed(entry))}
        parts |= {each.host: partial(_dependency, dependency=each) for each in entry.service.dependencies}
        for part, observe in parts.items():
            yield Job(f"{entry.name}-{part}", partial(self._observe_part, entry, part, observe))

    def _observe_part(self, entry: Entry, part: str, observe: Callable[[Workload], object]) -> str:
        file = self._file(entry, part)
        service = entry.service
        if not file.exists():
            with deployed(self.machine, self.testbed, entry, f"{entry.name}-{part}") as testbed:
                store.write(file, observe(Workload(self.machine, testbed, entry.name, service)))
        lifecycle = self._file(entry, "lifecycle")
        dependencies = {each.host: self._file(entry, each.host) for each in service.dependencies}
        if not all(each.exists() for each in (lifecycle, *dependencies.values())):
            return "observed"
        observation = Observation(
            store.current_versions(service),
            store.current_definition(service),
            store.read(lifecycle, Lifecycle),
            {name: store.read(each, DependencyFacts) for name, each in dependencies.items()},
        )
        store.write(store.OBSERVATIONS / f"{entry.name}.json", observation)
        return f"observed; stored {entry.name}.json"

    def _file(self, entry: Entry, part: str) -> Path:
        return self.testbed.folder / "parts" / f"{entry.name}.{store.current_definition(entry.service)}.{part}.json"


@contextmanager
def deployed(machine: Machine, testbed: Testbed, entry: Entry, namespace: str) -> Iterator[Testbed]:
    """Provide a new namespace in which one replica of a service runs with its own servers."""
    with testbed.in_namespace(namespace[-50:].lstrip("-")) as own:
        for dependency in entry.service.dependencies:
            own.start_server(dependency.server)
        machine.wait_for_capacity()
        own.deploy(entry.name, replace(entry.service, replicas=1))
        yield own


def dependency_observer(workload: Workload, dependency: Dependency) -> DependencyObserver:
    """Return an observer for one of a workload's dependencies."""
    return DependencyObserver(workload, RealServer(workload.machine, workload.testbed, dependency))


def _lifecycle(workload: Workload, *, is_fixed: bool) -> Lifecycle:
    startup = observe_startup(workload)
    shutdown = observe_shutdown(workload, startup)
    return Lifecycle(startup, shutdown, observe_idling(workload) if is_fixed else None)


def _dependency(workload: Workload, dependency: Dependency) -> DependencyFacts:
    return dependency_observer(workload, dependency).observe_all()
