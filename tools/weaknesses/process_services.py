"""Services that are observed and tested only as local processes: POST routes, and callers of an HTTP service.

They have no probes, since only a kubelet could provide the reference for those.
"""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from tools.weaknesses import framework_images, frameworks, images
from tools.weaknesses.framework_images import SOURCES
from tools.weaknesses.images import PROGRAMS, Contents, Image
from tools.weaknesses.services import BALANCER, STOCK, Entry

NEW_ORDER = 'POST /orders {"id": "{{uuid}}"}'
"""The ID is a primary key, so a repeated one fails."""

CALLER = replace(
    STOCK,
    runtime="node-caller",
    command=("node", "caller.js"),
    dependencies=(replace(BALANCER, optional=True),),
    env={"PRICES_URL": f"http://{BALANCER.address}/prices"},
)


def _with_program(base: str, name: str, program: Path) -> Image:
    """Return a copy of an image with one more file. Changing the original would outdate its observations."""
    image = next(each for each in (*images.IMAGES, *framework_images.IMAGES) if each.name == base)

    def contents() -> Contents:
        files, config = image.contents()
        return {**files, f"/app/{program.name}": program}, config

    return replace(image, name=name, contents=contents)


def _writers(framework: str, name: str, *command: str) -> Iterator[Entry]:
    """Yield a framework with a POST route, with the settings of its stock and its advised version."""
    services = {entry.name: entry.service for entry in frameworks.ENTRIES}
    for suffix, twin in (("", f"{name}-advised"), ("-advised", "")):
        service = replace(
            services[framework + suffix], runtime=name, command=command, routes=(NEW_ORDER,), container={}
        )
        yield Entry(name + suffix, "framework", service, twin, is_local_only=True)


def _callers() -> Iterator[Entry]:
    flaws = {"ignores-status": "optional-dependency-is-required", "unhandled-error-page": "crashes-without-dependency"}
    for flaw, weakness in flaws.items():
        yield Entry(f"caller-{flaw}", "own", replace(CALLER, flaw=flaw), "caller-fixed", weakness, is_local_only=True)
    yield Entry("caller-fixed", "own", CALLER, is_local_only=True)


IMAGES = (
    _with_program("express", "express-orders", SOURCES / "express/orders.js"),
    _with_program("fastapi", "fastapi-orders", SOURCES / "python/fastapi_orders.py"),
    _with_program("node", "node-caller", PROGRAMS / "caller.js"),
)
ENTRIES = (
    *_writers("express-pg", "express-orders", "node", "orders.js"),
    *_writers("fastapi", "fastapi-orders", "python3", "-m", "uvicorn", "fastapi_orders:app"),
    *_callers(),
)
