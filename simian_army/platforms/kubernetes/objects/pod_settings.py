"""List the texts that configure a pod: its variables, its arguments and the ConfigMap keys that it uses."""

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Literal, NamedTuple

from simian_army.core.model.entities import NOTHING, Json
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_states import containers_of

_LONG_OPTION = re.compile(r"--[-\w.]+")


class PodSetting(NamedTuple):
    """One text, with the ``name`` of the variable, container or ConfigMap that has it.

    ``variable`` is the variable or file in which the pod receives the text; empty for an argument.
    """

    kind: Literal["environment", "argument", "configmap"]
    name: str
    variable: str
    text: str


def pod_settings(pod: Json, config_maps: Mapping[str, Json] = NOTHING) -> Iterator[PodSetting]:
    """Yield the settings of a pod or pod template. ``config_maps`` maps names to data. Secrets are never read."""
    for container in containers_of(pod):
        for variable in items_at(container, "env"):
            name = str(variable.get("name"))
            if isinstance(value := variable.get("value"), str):
                yield PodSetting("environment", name, name, value)
        for argument in _arguments(container):
            yield PodSetting("argument", str(container.get("name")), "", argument)
    for name, keys, variable_name in _config_map_uses(pod):
        data = config_maps.get(name, {})
        for key in keys or data:
            if isinstance(value := data.get(key), str):
                yield PodSetting("configmap", name, variable_name or key, value)


def used_config_maps(pod: Json) -> list[str]:
    """Return the names of the ConfigMaps that a pod or pod template refers to."""
    return list(dict.fromkeys(use.name for use in _config_map_uses(pod)))


class _ConfigMapUse(NamedTuple):
    """A reference to some ``keys`` of a ConfigMap; none means all. ``variable`` receives a single key's value."""

    name: str
    keys: Sequence[str] = ()
    variable: str = ""


def _arguments(container: Json) -> Iterator[str]:
    """Yield the words of a container's command line. The value in ``--host db`` becomes ``--host=db``."""
    words = (*(container.get("command") or ()), *(container.get("args") or ()))
    for previous, word in pairwise(["", *map(str, words)]):
        yield f"{previous}={word}" if _LONG_OPTION.fullmatch(previous) else word


def _config_map_uses(pod: Json) -> Iterator[_ConfigMapUse]:
    for container in containers_of(pod):
        yield from _uses_in_environment(container)
    for volume in items_at(pod, "spec.volumes"):
        for source in (volume, *items_at(volume, "projected.sources")):
            if name := at(source, "configMap.name"):
                yield _ConfigMapUse(str(name), [str(item.get("key")) for item in items_at(source, "configMap.items")])


def _uses_in_environment(container: Json) -> Iterator[_ConfigMapUse]:
    for source in items_at(container, "envFrom"):
        if name := at(source, "configMapRef.name"):
            yield _ConfigMapUse(str(name))
    for variable in items_at(container, "env"):
        if name := at(variable, "valueFrom.configMapKeyRef.name"):
            key = str(at(variable, "valueFrom.configMapKeyRef.key"))
            yield _ConfigMapUse(str(name), (key,), str(variable.get("name")))
