"""Name the dependencies that a workload's annotations list, without looking them up in the cluster."""

from __future__ import annotations

from collections.abc import Iterator

from simian_army.core.model import Json
from simian_army.resilience.replicas.kubernetes.dependencies import (
    DECLARATIONS,
    DEPENDENCIES,
    HOST_AND_PORT,
    MAX_LOOKUPS,
)
from simian_army.resilience.replicas.kubernetes.workload import listed_words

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
