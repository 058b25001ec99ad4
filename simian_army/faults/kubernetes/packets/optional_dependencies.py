"""Decide from a workload's annotations whether it has promised to work without a port."""

from collections.abc import Mapping, Sequence

from simian_army.core.model.entities import Json
from simian_army.core.model.outbound_ports import PORTS_BY_NAME, describe_port
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.objects import items_at, value_at
from simian_army.platforms.kubernetes.services.declared_dependencies import (
    DECLARATIONS,
    DEPENDENCIES,
    HOST_AND_PORT,
    MAX_LOOKUPS,
    listed_words,
)
from simian_army.platforms.kubernetes.services.service_names import ServiceName, services_for_host

WEB_PORTS = (80, 443)

NAMED = 3
"""The most dependencies that a note names."""


class Optionality(Value):
    """The owner's promise about a port. If a declaration was ignored, ``note`` says why."""

    is_optional: bool = False
    note: str = ""


class _Dependency(Value):
    """An annotation's entry. ``identity`` is the same for all names of one Service. ``ports`` is empty if unknown."""

    host: str
    identity: ServiceName | str
    ports: frozenset[int]


def find_optionality(workload: Json, namespace: str, services: Sequence[Json], port: int) -> Optionality:
    """Return whether a workload declares dependencies on a port, and all of them as optional.

    ``services`` are those of its ``namespace``. They supply the ports that the annotations leave out.
    """
    paths = (("metadata", "annotations"), ("spec", "template", "metadata", "annotations"))
    annotations = [value_at(workload, path) or {} for path in paths]
    by_name = {ServiceName(namespace, service["metadata"]["name"]): service for service in services}

    def declared(key: str) -> list[_Dependency]:
        entries = map(HOST_AND_PORT.fullmatch, listed_words(key, *annotations)[:MAX_LOOKUPS])
        return [_resolve(entry[1], entry[2], namespace, by_name) for entry in entries if entry]

    optional = declared(DECLARATIONS["optional"])
    cut_off = [each for each in optional if port in each.ports]
    if not cut_off:
        unknown = [each for each in optional if not each.ports]
        return _ignored(unknown, f"no Service in this namespace shows its port; write it as `HOST:{port}`")
    if port in WEB_PORTS:
        return _ignored(cut_off, f"a workload usually calls other hosts on {describe_port(port)} too")

    identities = {each.identity for each in cut_off}
    others = [*declared(DEPENDENCIES), *declared(DECLARATIONS["required"])]
    if needed := [each.host for each in others if port in each.ports and each.identity not in identities]:
        return _ignored(cut_off, f"{needed[0]} uses the same port, and is not optional")
    return Optionality(is_optional=True)


def _resolve(host: str, port: str | None, namespace: str, services: Mapping[ServiceName, Json]) -> _Dependency:
    name = next((name for name in services_for_host(host, namespace) if name in services), None)
    if port:
        ports = {int(port)}
    elif name:
        ports = {each["port"] for each in items_at(services[name], ("spec", "ports"))}
    else:
        ports = set()
    if not ports and host in PORTS_BY_NAME:
        ports = {PORTS_BY_NAME[host]}
    return _Dependency(host, name or host, frozenset(ports))


def _ignored(dependencies: Sequence[_Dependency], reason: str) -> Optionality:
    if not dependencies:
        return Optionality()
    hosts = join_first([each.host for each in dependencies], NAMED)
    return Optionality(note=f"The optional dependency {hosts} was ignored, because {reason}.")
