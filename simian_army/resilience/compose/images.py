"""Build or pull the images that a test needs."""

from __future__ import annotations

from simian_army.core.errors import UsageError
from simian_army.core.text import quoted
from simian_army.resilience.compose.docker import Docker
from simian_army.resilience.compose.engine import Image, find_image
from simian_army.resilience.compose.project import Project
from simian_army.resilience.local.replica import Host


def service_image(docker: Docker, project: Project, service: str) -> Image:
    """Return a service's image, or raise ``UsageError`` if the engine does not have it."""
    if image := find_image(docker, _image_name(project, service)):
        return image
    command = docker.compose_command(_verb(project, service), service)
    raise UsageError(f"the image of {service} does not exist yet; run `{command}`")


def prepare_service_image(docker: Docker, project: Project, service: str, host: Host, *, rebuild: bool) -> None:
    """Build or pull a service's image when ``docker compose up`` would. Raises ``UsageError`` if that fails."""
    verb = _verb(project, service)
    if (rebuild and verb == "build") or not find_image(docker, _image_name(project, service)):
        host.notify(f"{verb}ing the image of {service} ...")
        if not docker.run_logged(host.output, *docker.compose, verb, service):
            raise UsageError(f"`{docker.compose_command(verb, service)}` failed; its output is in {host.output}")


def prepare_sidecar_image(docker: Docker, name: str, host: Host) -> None:
    """Pull the sidecar's image if it is missing. Raises ``UsageError`` if that fails."""
    if find_image(docker, name):
        return
    host.notify("pulling the sidecar's Python image ...")
    if not docker.run_logged(host.output, "pull", "--", name):
        raise UsageError(
            f"the sidecar's image {quoted(name.partition('@')[0])} could not be pulled (see {host.output}); "
            "use --image to name any image with Python 3.9 or later"
        )


def _image_name(project: Project, service: str) -> str:
    return project.services[service].image or f"{project.name}-{service}"


def _verb(project: Project, service: str) -> str:
    return "build" if project.services[service].build else "pull"
