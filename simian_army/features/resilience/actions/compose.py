"""Plan the tests of ``simian test --compose SERVICE``."""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import cache
from pathlib import Path

from simian_army.core.model.resilience.names import COMPOSE_KIND
from simian_army.core.util.values import replace
from simian_army.features.resilience.actions.options import check_options, check_probes
from simian_army.features.resilience.actions.settings import read_exemptions, read_settings
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.replicas.compose.docker import Docker, project_directory
from simian_army.features.resilience.replicas.compose.engine import check_engine, read_inventory
from simian_army.features.resilience.replicas.compose.images import (
    prepare_service_image,
    prepare_sidecar_image,
    service_image,
)
from simian_army.features.resilience.replicas.compose.planning import ComposeChoices, ComposePlan, plan_tests
from simian_army.features.resilience.replicas.compose.project import load_project
from simian_army.features.resilience.replicas.compose.replica import Containers
from simian_army.features.resilience.replicas.compose.service import ComposeService, check_supported
from simian_army.features.resilience.replicas.local.planning import plan_endpoint
from simian_army.features.resilience.replicas.local.replica import Host
from simian_army.features.resilience.subject import Subject


@contextmanager
def prepare_compose(options: TestOptions, host: Host) -> Iterator[Subject]:
    """Yield the Compose service as the subject of a test."""
    docker = Docker(os.environ, options.env_file)
    host = replace(host, notify=cache(host.notify))  # several replicas would repeat a message
    planned = plan_compose(options, docker, host)
    yield Subject(
        planned.plan,
        planned.report,
        lambda progress: closing(Containers(planned, docker, host, progress)),
        planned.parallel_problem,
        project=planned.service.project.name,
        directory=project_directory(os.environ, Path.cwd()),
        discovery=planned.discovery,
    )


def plan_compose(options: TestOptions, docker: Docker, host: Host) -> ComposePlan:
    """Plan the tests. Unless this is a dry run, also build or pull their images.

    Raises:
        UsageError: an option is invalid, or the project cannot be tested in its current state.
    """
    check_probes(options)
    # Unlike a DNS name, a service's name may contain underscores and capitals.
    check_options(TestOptions(dependency=[text.replace("_", "-").lower() for text in options.addresses]))
    settings = read_settings(options)
    exempt = read_exemptions(options, settings, COMPOSE_KIND, options.compose, host.clock.now().date())

    service = _find_service(options, docker, host)
    port = 0 if options.job else service.find_port(options.port)
    endpoint = plan_endpoint(port, options.routes.requests, options.liveness, options.readiness)
    planned = plan_tests(service, ComposeChoices(options, endpoint, settings, exempt), docker)
    if not options.dry_run:
        prepare_sidecar_image(docker, settings.image, host)
    return planned


def _find_service(options: TestOptions, docker: Docker, host: Host) -> ComposeService:
    name = options.compose
    check_engine(docker, options.remote_engine)
    project = load_project(docker, name)
    check_supported(name, project.services[name])
    inventory = read_inventory(docker, project.name)
    if not options.dry_run:
        prepare_service_image(docker, project, name, host, rebuild=options.build)
    return ComposeService(name, project, service_image(docker, project, name), inventory)
