"""Build or pull the images that a test needs."""

from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted
from simian_army.features.resilience.replicas.compose.docker import Docker
from simian_army.features.resilience.replicas.compose.engine import Image, find_image
from simian_army.features.resilience.replicas.compose.project import Project
from simian_army.features.resilience.replicas.local.replica import Host


def service_image(docker: Docker, project: Project, service: str) -> Image:
    """Return a service's image, or raise ``UsageError`` if the engine does not have it."""
    if image := find_image(docker, _image_name(project, service)):
        return image
    command = docker.compose_command(*_origin(project, service))
    raise UsageError(f"the image of {service} does not exist yet; run `{command}`")


def prepare_service_image(docker: Docker, project: Project, service: str, host: Host, *, rebuild: bool) -> None:
    """Build or pull a service's image when ``docker compose up`` would. Raises ``UsageError`` if that fails."""
    verb, source = _origin(project, service)
    if rebuild and verb != "build":
        host.notify(f"--build has no effect, because the project does not build the image of {service}")
    if (rebuild and verb == "build") or not find_image(docker, _image_name(project, service)):
        host.notify(f"{verb}ing the image of {service} ...")
        if not docker.run_logged(host.output, *docker.compose, verb, source):
            raise UsageError(f"`{docker.compose_command(verb, source)}` failed; its output is in {host.output}")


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
    return project.services[service].image or f"{project.name}{project.separator}{service}"


def _origin(project: Project, service: str) -> tuple[str, str]:
    """Return the Compose command and the service that provide an image. A worker often uses the web server's."""
    image = _image_name(project, service).removesuffix(":latest")
    for name in (service, *project.services):
        if project.services[name].build and _image_name(project, name).removesuffix(":latest") == image:
            return "build", name
    return "pull", service
