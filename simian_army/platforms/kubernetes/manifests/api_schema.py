"""Validate an object's kind, fields and field types as an API server would.

The schema comes from the official client's models, which take a second to load.
"""

import re
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from functools import cache
from typing import Any

import kubernetes

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.fields import at
from simian_army.core.model.kubernetes.rules import is_quantity
from simian_army.core.util.text import quoted, suggest
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import ARGO_ROLLOUT, BUDGET

LIST = "List"
SERVED: Mapping[str, tuple[str, ...]] = {
    "v1": (
        *("Binding", "ConfigMap", "Endpoints", "Event", "LimitRange", LIST, "Namespace", "Node", "PersistentVolume"),
        *("PersistentVolumeClaim", "Pod", "PodTemplate", "ReplicationController", "ResourceQuota", "Secret"),
        *("Service", "ServiceAccount"),
    ),
    "apps/v1": ("ControllerRevision", "DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"),
    "autoscaling/v1": ("HorizontalPodAutoscaler",),
    "autoscaling/v2": ("HorizontalPodAutoscaler",),
    "batch/v1": ("CronJob", "Job"),
    "policy/v1": ("PodDisruptionBudget",),
}
"""The valid kinds in the built-in API groups, keyed by API version.

Only API groups without a dot in their name, such as ``apps``, are included. CRDs cannot add kinds to these groups, so
an unlisted kind must be a mistake.
"""

VERSIONS = {kind: version for version, kinds in SERVED.items() for kind in kinds}
"""The latest API version of each kind."""

MISSING = "required field is missing"

NEAR = 0.85
"""The minimum similarity, from 0 to 1, at which an unknown kind is treated as a typo of a known one."""

QUANTITIES = frozenset(
    (
        *("averageValue", "capacity", "default", "defaultRequest", "divisor", "hard", "limits", "max"),
        *("maxLimitRequestRatio", "min", "overhead", "requests", "sizeLimit", "tolerance", "V2MetricTarget.value"),
    )
)
"""Fields that hold a quantity, such as ``500m``. The schema declares them as strings, but they also accept numbers."""

NUMBER_OR_NAME = frozenset({"maxSurge", "maxUnavailable", "minAvailable", "port", "targetPort"})
"""The ``IntOrString`` fields, which accept an integer or a string such as ``http`` or ``25%``.

The schema declares these fields only as ``object``.
"""

MAY_LACK = frozenset({"preference", "seconds", "value"})
"""Fields that the schema requires but that may be omitted, because the API server fills in an empty value or 0."""

NEWER_FIELDS: Mapping[str, Mapping[str, str]] = {
    "V1Container": {"hostCgroupNamespace": "bool"},
    "V1DeploymentSpec": {"scheduling": "object"},
    "V1EphemeralContainer": {"hostCgroupNamespace": "bool"},
    "V1PodFailurePolicyRule": {"name": "str"},
    "V1PodSpec": {"podNetwork": "str"},
    "V1SeccompProfile": {"oci": "object"},
    "V1SecurityContext": {"cgroupOptions": "object"},
}
"""The fields that Kubernetes 1.38 added, with their types, by model. The official client does not know them yet."""

SCALARS: Mapping[str, tuple[Any, str]] = {
    "bool": (bool, "true or false"),
    "bytes": (str, "a string"),
    "datetime": (str, "a string"),
    "float": ((int, float), "a number"),
    "int": ((int, float), "an integer"),
    "number or name": ((str, int), "an integer or a string"),
    "object": (object, "anything"),
    "quantity": ((str, int, float), "a quantity such as 500m or 2Gi"),
    "str": (str, "a string"),
}
"""Maps each scalar field type to the Python types that it accepts and its description in error messages."""

_TYPE = re.compile(r"(List|Dict)\[(?:str, )?(.+)\]")


class FieldMistake(Value):
    """A validation error at ``path`` in an object, such as ``spec.replica``.

    ``value`` is the invalid value, if there is one.
    """

    path: str
    message: str
    suggestion: str = ""
    value: object = None


def find_mistakes(content: Json) -> Iterator[FieldMistake]:
    """Yield the validation errors that an API server would report. Most custom resources are not checked."""
    version = str(content.get("apiVersion"))
    kind = content.get("kind")
    if (version, kind) == (ARGO_ROLLOUT.api_version, ARGO_ROLLOUT.name):
        yield from _check_rollout(content.get("spec"))
        return
    if kind not in SERVED.get(version, ()):
        wrong = _wrong_kind(content)
        if wrong:
            yield wrong
        return
    if kind == LIST:
        return
    model = "CoreV1Event" if kind == "Event" else f"V{version[-1]}{kind}"
    yield from _check_section(_model(model), content, "")
    metadata = content.get("metadata")
    if not isinstance(metadata, Mapping) or not (metadata.get("name") or metadata.get("generateName")):
        yield FieldMistake("metadata.name", MISSING)
    if kind == BUDGET.name and None not in (at(content, "spec.minAvailable"), at(content, "spec.maxUnavailable")):
        yield FieldMistake("spec.maxUnavailable", "cannot be set together with minAvailable", "remove one of them")


def _check_rollout(spec: object) -> Iterator[FieldMistake]:
    """Check the fields that an Argo Rollout shares with a Deployment, because the conformity rules read them."""
    if not isinstance(spec, dict):
        yield FieldMistake("spec", MISSING)
        return
    yield from _check_value("int", spec.get("replicas"), "spec.replicas")
    yield from _check_value("V1LabelSelector", spec.get("selector"), "spec.selector")
    if not spec.get("workloadRef"):
        yield from _check_value("V1PodTemplateSpec", spec.get("template"), "spec.template")


def _wrong_kind(content: Json) -> FieldMistake | None:
    """Return an error if a manifest looks like a built-in object, but its ``kind`` or ``apiVersion`` is invalid."""
    version = str(content.get("apiVersion") or "")
    kind = content.get("kind")
    if {"metadata", "spec"}.isdisjoint(str(key).lower() for key in content) or "." in version:
        return None  # such as Helm's Chart.yaml, or a custom resource
    if kind is None:
        return FieldMistake("kind", MISSING, _same_word("kind", content)) if version in SERVED else None
    meant = _closest_kind(str(kind))
    if not version:
        return FieldMistake("apiVersion", MISSING, f"set it to {VERSIONS[meant]}") if meant else None
    if meant == kind:
        problem = f"{kind} is not available in API version {quoted(version)}"
        return FieldMistake("apiVersion", problem, f"use {VERSIONS[meant]}", version)
    groups = {served.rpartition("/")[0] for served in SERVED} - {""}
    if not meant and version.rpartition("/")[0] not in groups:
        return None
    problem = f"unknown kind {quoted(kind)} in API version {quoted(version)}"
    return FieldMistake("kind", problem, f"did you mean {meant}?" if meant else "", kind)


def _closest_kind(kind: str) -> str:
    lower = {known.lower(): known for known in VERSIONS}
    return next((lower[match] for match in get_close_matches(kind.lower(), lower, n=1, cutoff=NEAR)), "")


def _same_word(name: str, content: Json) -> str:
    """Return a hint if ``content`` capitalises the field ``name`` incorrectly (``Kind`` instead of ``kind``)."""
    found = next((key for key in content if str(key).lower() == name), None)
    return f"field names are case-sensitive, so rename {found} to {name}" if found else ""


@cache
def _model(name: str) -> Any:
    return getattr(kubernetes.client.models, name)


@cache
def _fields(model: Any) -> tuple[Mapping[str, str], tuple[str, ...]]:
    """Return the field types and the required fields of a Kubernetes client model, such as ``V1Container``.

    Fields are named as they are in manifests, for example ``imagePullPolicy``.
    """
    names = model.attribute_map
    required = [names[name] for name, field in model.model_fields.items() if field.is_required()]
    types = {names[name]: kind for name, kind in model.openapi_types.items()}
    for name, kind in types.items():
        if not QUANTITIES.isdisjoint((name, f"{model.__name__}.{name}")):
            types[name] = re.sub(r"\bstr(?=]?$)", "quantity", kind)
        elif kind == "object" and name in NUMBER_OR_NAME:
            types[name] = "number or name"
    return {**NEWER_FIELDS.get(model.__name__, {}), **types}, tuple(name for name in required if name not in MAY_LACK)


def _check_section(model: Any, content: Json, path: str) -> Iterator[FieldMistake]:
    types, required = _fields(model)
    for name in required:
        if content.get(name) is None:
            yield FieldMistake(_join(path, name), MISSING, _same_word(name, content))
    for name, value in content.items():
        where = _join(path, str(name))
        if name not in types:
            yield FieldMistake(where, "unknown field", suggest(str(name), types))
        elif where != "status":  # written by the cluster
            yield from _check_value(types[name], value, where)


def _check_value(kind: str, value: Any, path: str) -> Iterator[FieldMistake]:
    """Check a value against a schema type, such as ``int``, ``List[V1Container]`` or ``Dict[str, str]``."""
    if value is None or (kind in SCALARS and _is_scalar(kind, value)):
        return
    if kind in SCALARS:
        yield FieldMistake(path, f"{quoted(value)} is not {SCALARS[kind][1]}", _advice(kind, value), value)
    elif parts := _TYPE.fullmatch(kind):
        yield from _check_parts(parts[1], parts[2], value, path)
    elif isinstance(value, dict):
        yield from _check_section(_model(kind), value, path)
    else:
        yield FieldMistake(path, f"{quoted(value)} is not a mapping", value=value)


def _check_parts(whole: str, kind: str, value: Any, path: str) -> Iterator[FieldMistake]:
    """Check that ``value`` is a list or mapping of elements of type ``kind``. ``whole`` is ``List`` or ``Dict``."""
    if whole == "List" and isinstance(value, list):
        for number, item in enumerate(value):
            yield from _check_value(kind, item, f"{path}[{number}]")
    elif whole == "Dict" and isinstance(value, dict):
        for key, item in value.items():
            yield from _check_value(kind, item, _join(path, key))
    else:
        yield FieldMistake(path, f"{quoted(value)} is not a {'list' if whole == 'List' else 'mapping'}", value=value)


def _is_scalar(kind: str, value: Any) -> bool:
    if isinstance(value, bool):
        return kind in ("bool", "object")
    if kind == "quantity" and isinstance(value, str):
        return is_quantity(value.strip())
    return isinstance(value, SCALARS[kind][0]) and (kind != "int" or float(value).is_integer())


def _advice(kind: str, value: Any) -> str:
    """Suggest adding or removing quotes if that would give the value the expected type."""
    if kind == "str" and isinstance(value, bool | int | float):
        return "put the value in quotes"
    return "remove the quotes" if kind == "int" and isinstance(value, str) and value.isdecimal() else ""


def _join(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name
