"""Every named service of `make weaknesses`, and every image.

To add software, describe it in a module with ``IMAGES`` and ``ENTRIES``, and list those here.
"""

from collections.abc import Iterator

from tools.weaknesses import applications, framework_images, frameworks, images, process_services
from tools.weaknesses.services import PAIRS, SERVERS, Entry, Service


def _own_entries() -> Iterator[Entry]:
    """List both services of each pair. Pairs with the same fixed service share its entry."""
    fixed: list[Entry] = []
    for pair in PAIRS:
        twin = next((entry for entry in fixed if entry.service == pair.fixed), None)
        if twin is None:
            fixed.append(twin := Entry(f"{pair.name}-fixed", "own", pair.fixed))
        yield Entry(pair.name, "own", pair.weak, twin.name, pair.weakness)
    yield from fixed


IMAGES = {
    image.name: image
    for image in (*images.IMAGES, *framework_images.IMAGES, *applications.IMAGES, *process_services.IMAGES)
}
CATALOGUE = {
    entry.name: entry
    for entry in (*_own_entries(), *frameworks.ENTRIES, *applications.ENTRIES, *process_services.ENTRIES)
}


def runtimes(service: Service) -> set[str]:
    """Return the names of the images of a service and of the servers that it depends on."""
    return {service.runtime, *(SERVERS[dependency.server].runtime for dependency in service.dependencies)}


def versions(service: Service) -> dict[str, str]:
    """Return the versions of the software in a service's image, by name. The software is installed if necessary."""
    return dict(IMAGES[service.runtime].versions())
