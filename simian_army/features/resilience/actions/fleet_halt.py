"""Describe which of a fleet's guards apply to a personal test, which belongs to no fleet."""

from collections.abc import Iterator
from contextlib import closing
from typing import TYPE_CHECKING

from simian_army.app.cluster import cluster_settings
from simian_army.core.model.resilience.model import Detail
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.platforms.kubernetes.records.halts import HaltAnnotations

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig

_NO_GUARDS = "This test has no configuration, so a fleet's blackouts, probes and protected namespaces do not apply."


def describe_fleet_guards(loaded: LoadedConfig) -> Iterator[str]:
    """Yield sentences on what applies, and on whether each halt ConfigMap can be read. Yield none for a fleet."""
    personal = loaded.settings.personal
    name = loaded.settings.halt.configmap
    if personal is None:
        return
    yield Detail(_NO_GUARDS)
    with closing(HaltAnnotations.connect(cluster_settings(loaded), SystemClock())) as port:
        for namespace in personal.halt_namespaces:
            yield _describe_halt(port, namespace, name)


def _describe_halt(port: HaltAnnotations, namespace: str, name: str) -> str:
    halt = f"The fleet's halt (ConfigMap {namespace}/{name})"
    try:
        is_set = port.on_configmap(namespace, name)
    except Forbidden:
        return f"You may not read the halt ConfigMap {namespace}/{name}, so it cannot stop this test."
    except PlatformError as error:
        return f"{halt} could not be read: {error}."
    return f"{halt} was read, and is set." if is_set else Detail(f"{halt} was read, and is not set.")
