"""Find a workload's annotations that have no effect, because they are invalid, misspelt or in the wrong place.

Opt-ins, opt-outs and spared days are not checked here, because the guards deny a fault for a mistake in those.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from functools import partial

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.services import selecting_services
from simian_army.core.model.reasons import Reason
from simian_army.core.model.resilience.routes import REQUESTS
from simian_army.core.model.targets import OWNER, group_as_target
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import closest, maybe_quoted, quoted
from simian_army.measuring.owner_limits import TIMEOUT, TOLERANCE, limits_of_workload
from simian_army.platforms.kubernetes.api.listing import run_in_parallel
from simian_army.platforms.kubernetes.counted_workloads import PROGRESS, progress_metric
from simian_army.platforms.kubernetes.objects.facts import ANNOTATIONS, at
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.service_address import REQUEST, WORKLOAD_KINDS, is_path
from simian_army.platforms.kubernetes.services.declared_dependencies import (
    DECLARATIONS,
    DEPENDENCIES,
    HOST_AND_PORT,
    listed_words,
)

_WORKLOAD = "the workload"
_TEMPLATE = "the pod template"
_SERVICE = "the Service"
_NAMESPACE = "the namespace"

_DEPENDENCY_KEYS = (DEPENDENCIES, *DECLARATIONS.values())
_PLACES = {
    **dict.fromkeys((TIMEOUT, TOLERANCE, PROGRESS, REQUESTS, *_DEPENDENCY_KEYS), (_WORKLOAD, _TEMPLATE)),
    **dict.fromkeys(("simian-army/test-env", "simian-army/accept-test-errors"), (_WORKLOAD, _TEMPLATE)),
    **dict.fromkeys(("simian-army/secret-headers", "simian-army/writes"), (_WORKLOAD,)),
    REQUEST: (_WORKLOAD, _TEMPLATE, _SERVICE),
}
"""The objects on which each annotation is read."""

_NAMES = {key.partition("/")[2]: key for key in (*_PLACES, OWNER)}

_SIMILAR = 0.8
"""How similar a key must be to count as a misspelling. Plug-ins and our own marks use other keys with our prefix."""


def read_annotation_problems(cluster: Kubernetes, groups: Collection[str]) -> dict[str, list[str]]:
    """Return the problems of each of these workloads that has any. Objects that cannot be read are skipped."""
    workloads = [each for each in map(group_as_target, sorted(groups)) if each.kind in (*WORKLOAD_KINDS, "rollout")]
    scopes = sorted({each.scope for each in workloads})
    surroundings = dict(zip(scopes, run_in_parallel(partial(_read_namespace, cluster), scopes), strict=True))
    manifests = run_in_parallel(lambda each: _read_object(cluster, each.kind, each.scope, each.name), workloads)

    problems = dict[str, list[str]]()
    for workload, manifest in zip(workloads, manifests, strict=True):
        namespace, services = surroundings[workload.scope]
        own_services = selecting_services(services, at(manifest, "spec.template.metadata.labels") or {})
        found = [
            *find_ignored_keys(manifest, own_services, namespace),
            *find_invalid_values(manifest, own_services),
        ]
        if found:
            problems[workload.group] = found
    return problems


def find_ignored_keys(workload: Json, services: Sequence[Json], namespace: Json) -> Iterator[str]:
    """Describe each key that is misspelt, is on the wrong object, or is a label instead of an annotation."""
    objects = [(_WORKLOAD, workload), (_TEMPLATE, at(workload, "spec.template") or {}), (_NAMESPACE, namespace)]
    objects += [(_SERVICE, service) for service in services]
    for place, obj in objects:
        where = f"{place} {at(obj, 'metadata.name')}" if place == _SERVICE else place
        for field in ("annotation", "label"):
            for key in at(obj, f"metadata.{field}s") or {}:
                if fix := _find_fix(key, field, place):
                    yield f"the {field} {maybe_quoted(key)} on {where} is ignored; {fix}"


def find_invalid_values(workload: Json, services: Sequence[Json]) -> Iterator[str]:
    """Describe each annotation whose value is ignored."""
    problems = list(limits_of_workload(workload, None).invalid)
    if isinstance(metric := progress_metric(workload), Reason):
        problems.append(metric.text)

    annotations = [at(workload, ANNOTATIONS) or {}, at(workload, f"spec.template.{ANNOTATIONS}") or {}]
    with_services = [*annotations, *(at(service, ANNOTATIONS) or {} for service in services)]
    paths = [(REQUEST, str(each[REQUEST])) for each in with_services if each.get(REQUEST)]
    paths += [(REQUESTS, path) for path in listed_words(REQUESTS, *annotations)]
    invalid_paths = {key: path for key, path in paths if not is_path(path)}
    for key, path in invalid_paths.items():
        problems.append(f"the annotation {key} has {quoted(path)} instead of a plain URL path such as /products")
    yield from (f"{problem}, so it is ignored" for problem in problems)
    yield from find_invalid_dependencies(workload)


def find_invalid_dependencies(workload: Json) -> Iterator[str]:
    """Describe the first invalid entry of each annotation that lists dependencies."""
    annotations = [at(workload, ANNOTATIONS) or {}, at(workload, f"spec.template.{ANNOTATIONS}") or {}]
    for key in _DEPENDENCY_KEYS:
        if invalid := [entry for entry in listed_words(key, *annotations) if not HOST_AND_PORT.fullmatch(entry)]:
            yield f"{quoted(invalid[0])} in the annotation {key} is ignored; use HOST or HOST:PORT in lower case"


def _find_fix(key: str, field: str, place: str) -> str:
    """Return how to correct a label's or annotation's key; empty if it is correct, or is not meant for us."""
    prefix, _, name = key.lower().replace("_", "-").partition("/")
    if not (prefix.startswith("simian") or closest(prefix, ["simian-army"], _SIMILAR)):
        return ""
    meant = _NAMES.get(closest(name, _NAMES, _SIMILAR))
    if meant is None:
        return ""

    if meant == OWNER:
        is_misplaced = field != "label"
        placement = "set it as a label"
    else:
        is_misplaced = field != "annotation" or place not in _PLACES[meant]
        placement = f"set it as an annotation on {' or '.join(_PLACES[meant])}"
    fixes = [f"rename it to {meant}"] if key != meant else []
    if is_misplaced:
        fixes.append(placement)
    return ", and ".join(fixes)


def _read_namespace(cluster: Kubernetes, name: str) -> tuple[Json, Sequence[Json]]:
    """Return a namespace and its Services."""
    services: Sequence[Json] = ()
    with suppress(PlatformError):
        services = cluster.list_namespace("service", name)
    return _read_object(cluster, "namespace", "", name), services


def _read_object(cluster: Kubernetes, kind: str, scope: str, name: str) -> Json:
    with suppress(PlatformError):
        return cluster.find_by_name(kind, scope, name) or {}
    return {}
