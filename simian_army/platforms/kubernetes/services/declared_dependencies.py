"""Name the dependencies that a workload's annotations list, without looking them up in the cluster."""

import re
from collections.abc import Iterator, Mapping

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.discovery import Need

DEPENDENCIES = "simian-army/dependencies"
"""The annotation that lists a workload's dependencies, with a value such as ``cache, db.data:5432``."""

DECLARATIONS: Mapping[Need, str] = {
    "optional": "simian-army/optional-dependencies",
    "required": "simian-army/required-dependencies",
}
"""The annotations that list dependencies in the same way, and declare them optional or required."""

MAX_LOOKUPS = 50

HOST_AND_PORT = re.compile(r"(?!.*\.\.)([a-z0-9](?:[-a-z0-9.]{0,251}[a-z0-9])?)(?::([1-9][0-9]{0,4}))?")

_KEYS = (DEPENDENCIES, *DECLARATIONS.values())


def declared_dependencies(namespace: str, *annotations: Json) -> Iterator[str]:
    """Yield the dependencies in the annotations of a workload and of its pod template, named as a report names them."""
    for key in _KEYS:
        for entry in listed_words(key, *annotations)[:MAX_LOOKUPS]:
            if match := HOST_AND_PORT.fullmatch(entry):
                name, *rest = match[1].split(".")
                if rest[1:2] in ([], ["svc"]):
                    yield name if rest[:1] in ([], [namespace]) else f"{name}.{rest[0]}"
                else:
                    yield match[1]


def listed_words(key: str, *annotations: Json) -> list[str]:
    """Return the words of an annotation, from the first of these sets of annotations that has it."""
    for each in annotations:
        if key in each:
            return re.findall(r"[^\s,]+", str(each[key])[:12_000])
    return []
