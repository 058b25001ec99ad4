"""Decide what to test on a Compose service."""

from collections.abc import Iterator, Mapping
from pathlib import Path

from simian_army.core.model.resilience.model import OpeningNote, ResilienceReport
from simian_army.core.model.resilience.names import COMPOSE_KIND, DEPENDENCY
from simian_army.core.model.resilience.nouns import CONTAINER
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.text import join_first, printable
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.harness.attached import Probing
from simian_army.features.resilience.planning.languages import infer_language
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.package_manifests import find_libraries
from simian_army.features.resilience.planning.plan import Endpoint, Plan, Remedies
from simian_army.features.resilience.replicas.compose.dependencies import ComposeRedirect, plan_dependencies
from simian_army.features.resilience.replicas.compose.discovery import ComposeDiscovery
from simian_army.features.resilience.replicas.compose.docker import Docker
from simian_army.features.resilience.replicas.compose.documents import Documents
from simian_army.features.resilience.replicas.compose.service import ComposeService
from simian_army.features.resilience.replicas.local.planning import DRAIN, empty_report, unobservable_checks

REMEDIES = Remedies(
    cannot_start="check the container's output, --port and --readiness",
    not_connected="check that the service connects by a host name without a trailing dot",
    unreachable="check that the dependency has finished starting",
)


class ComposeChoices(Value):
    """The ``options``, and what follows from them. ``exempt`` describes the exemptions, keyed by weakness ID."""

    options: TestOptions
    endpoint: Endpoint
    settings: ResilienceSettings
    exempt: Mapping[str, str]


class ComposePlan(Value):
    """The tests of a Compose service, and the redirection of each dependency. ``report`` has no results yet."""

    service: ComposeService
    plan: Plan
    probing: Probing
    discovery: ComposeDiscovery
    report: ResilienceReport

    @property
    def redirects(self) -> Mapping[str, ComposeRedirect]:
        """The redirections by the dependency's name, including those that the run has discovered."""
        return self.discovery.redirects

    @property
    def parallel_problem(self) -> str:
        """Why only one replica can run at a time; empty if several can."""
        if mounts := _describe_mounts(self.service):
            return (
                f"the replicas of {self.service.name} would all write to {mounts}; omit --parallel, or make those "
                "mounts read-only or anonymous volumes in an override file"
            )
        return ""

    def documents(self, project: str) -> Documents:
        """Return the files of a temporary project with this name."""
        port = self.plan.endpoint.port
        return Documents(self.service, project, is_worker=not port, login_port=port if self.plan.options.login else 0)


def plan_tests(service: ComposeService, choices: ComposeChoices, docker: Docker) -> ComposePlan:
    """Plan the tests without starting anything.

    Raises:
        UsageError: a dependency is invalid, or the user has to start or stop a service first.
        Refused: there is nothing to test.
    """
    options = choices.options
    is_worker = not choices.endpoint.port
    _check_no_conflict(service, docker, is_worker=is_worker)
    found = plan_dependencies(service, choices.endpoint.port, options.dependencies, options.schemes, docker)
    dependencies = [each.dependency for each in found.redirects.values()]
    is_tested = DEPENDENCY in options.tests
    if is_tested and options.experiment:  # a retest names its dependency
        dependencies = [each for each in dependencies if each.source.is_named] or dependencies
    plan = Plan(
        choices.endpoint,
        options.tests,
        dependencies if is_tested else (),
        replace(choices.settings, drain=DRAIN),
        choices.exempt,
        unobservable=dict(unobservable_checks(options.liveness, options.readiness)),
        has_manifest=False,
        remedies=REMEDIES,
        delayable=() if is_tested else dependencies,
        nouns=CONTAINER,
        language=infer_language(service.command.words, service.command.environment),
        libraries=find_libraries(service.definition.source_folder) or find_libraries(Path()),
        options=options,
    )
    discovery = ComposeDiscovery(service, choices.endpoint.port, dict(found.redirects))
    can_connect = not (is_worker and plan.is_empty)  # a worker is started only for a planned test
    if is_tested and can_connect and discovery.candidates:
        plan = replace(plan, watches_connections=True)
    if not (plan.tests or plan.watches_connections):
        raise Refused(f"{service.name} has no dependency to test; add --dependency SERVICE or HOST:PORT")
    notes = (*_warnings(service, is_worker=is_worker), *(found.notes if is_tested else ()))
    probing = Probing(options.header, options.liveness, options.readiness)
    return ComposePlan(service, plan, probing, discovery, empty_report(COMPOSE_KIND, service.name, plan, notes))


def _check_no_conflict(service: ComposeService, docker: Docker, *, is_worker: bool) -> None:
    if not any(each.is_active for each in service.inventory.containers_of(service.name)):
        return
    remedy = f"run `{docker.compose_command('stop', service.name)}` first"
    if is_worker:
        raise UsageError(f"the worker {service.name} is running, and would take the test's jobs; {remedy}")
    if mounts := _describe_mounts(service):
        raise UsageError(f"{service.name} is running, and the test container would also write to {mounts}; {remedy}")


def _describe_mounts(service: ComposeService) -> str:
    return printable(join_first(service.definition.writable_mounts, 3))


def _warnings(service: ComposeService, *, is_worker: bool) -> Iterator[str]:
    yield OpeningNote(
        f"The test container uses the real data of the project {service.project.name}: its volumes and services."
    )
    if is_worker and not service.definition.has_restart_policy:
        yield (
            f"Warning: {service.name} has no restart policy, so a worker that exits stays down. "
            "Add `restart: unless-stopped` to the service."
        )
