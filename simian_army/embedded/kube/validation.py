"""Validate objects before the embedded API server stores them."""

import re

from simian_army.core.model.kubernetes.label_selectors import KEY, VALUE
from simian_army.embedded.kube.errors import invalid
from simian_army.embedded.kube.objects import Json, copied, labels_of, meta, name_of, spec_of
from simian_army.embedded.kube.resources import CRD, EVENT, POD, Resource
from simian_army.embedded.kube.selectors import compile_selector

NAME = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
WITH_SELECTOR = {"deployments.apps", "replicasets.apps", "statefulsets.apps", "daemonsets.apps"}


def check(resource: Resource, obj: Json) -> None:
    """Validate an object before it is stored.

    Raises:
        ApiError: 422 if the object is invalid. The error names the invalid field.
    """
    name = name_of(obj)
    if len(name) > 253 or not NAME.fullmatch(name):
        raise invalid(
            resource, name, "metadata.name", f'Invalid value: "{name}": must be a lowercase RFC 1123 subdomain'
        )
    for key, value in labels_of(obj).items():
        if not KEY.fullmatch(key) or not isinstance(value, str) or len(value) > 63 or not VALUE.fullmatch(value):
            raise invalid(resource, name, "metadata.labels", f'Invalid value: "{key}={value}": not a valid label')
    for key, value in (meta(obj).get("annotations") or {}).items():
        if not KEY.fullmatch(key.lower()) or not isinstance(value, str):
            raise invalid(
                resource,
                name,
                f"metadata.annotations.{key}",
                "Invalid value: the key must be valid and the value must be a string",
            )
    if resource == POD:
        _containers(resource, name, spec_of(obj), "spec")
    if resource.id in WITH_SELECTOR:
        _template(resource, obj)
    if resource == CRD:
        _definition(obj)
    if resource == EVENT:
        _event(obj)


def _containers(resource: Resource, name: str, spec: Json, path: str) -> None:
    containers = spec.get("containers")
    if not containers:
        raise invalid(resource, name, f"{path}.containers", "Required value")
    for number, container in enumerate(containers):
        for field in ("name", "image"):
            if not container.get(field):
                raise invalid(resource, name, f"{path}.containers[{number}].{field}", "Required value")


def _template(resource: Resource, obj: Json) -> None:
    name = name_of(obj)
    spec = spec_of(obj)
    if not spec.get("selector"):
        raise invalid(resource, name, "spec.selector", "Required value")
    template = spec.get("template") or {}
    if not compile_selector(spec["selector"])(labels_of(template)):
        why = "Invalid value: `selector` does not match template `labels`"
        raise invalid(resource, name, "spec.template.metadata.labels", why)
    _containers(resource, name, spec_of(template), "spec.template.spec")


def _definition(obj: Json) -> None:
    name = name_of(obj)
    spec = spec_of(obj)
    names = spec.get("names") or {}
    for field, value in (("group", spec.get("group")), ("versions", spec.get("versions"))):
        if not value:
            raise invalid(CRD, name, f"spec.{field}", "Required value")
    for field in ("plural", "kind"):
        if not names.get(field):
            raise invalid(CRD, name, f"spec.names.{field}", "Required value")
    if name != f"{names['plural']}.{spec['group']}":
        raise invalid(CRD, name, "metadata.name", "Invalid value: must be spec.names.plural+'.'+spec.group")


EVENT_TEXTS = {"reportingComponent": 0, "reportingInstance": 128, "action": 128, "reason": 128}
"""The fields required in an Event with an ``eventTime``, and their maximum lengths (0 means no limit)."""
LONGEST_MESSAGE = 1024


def _event(obj: Json) -> None:
    name = name_of(obj)
    namespace = meta(obj).get("namespace")
    involved = obj.get("involvedObject") or {}
    if namespace != (involved.get("namespace") or "default"):
        why = f'Invalid value: "{involved.get("namespace", "")}": does not match event.namespace'
        raise invalid(EVENT, name, "involvedObject.namespace", why)
    if not obj.get("eventTime"):
        return
    for field, longest in EVENT_TEXTS.items():
        if not obj.get(field):
            raise invalid(EVENT, name, field, "Required value")
        if longest and len(obj[field]) > longest:  # the real API server also reports the value as ""
            raise invalid(EVENT, name, field, f'Invalid value: "": can have at most {longest} characters')
    if len(obj.get("message", "").encode()) > LONGEST_MESSAGE:
        raise invalid(EVENT, name, "message", f'Invalid value: "": can have at most {LONGEST_MESSAGE} characters')


def check_update(resource: Resource, old: Json, new: Json) -> None:
    """Validate an update from ``old`` to ``new``.

    Raises:
        ApiError: 422 if the update changes an immutable field, or the new object is invalid.
    """
    name = name_of(old)
    if resource == POD and _immutable_part(spec_of(old)) != _immutable_part(spec_of(new)):
        why = "Forbidden: pod updates may not change fields other than `spec.containers[*].image`, "
        why += "`spec.activeDeadlineSeconds`, `spec.tolerations`, `spec.terminationGracePeriodSeconds`"
        raise invalid(resource, name, "spec", why)
    if resource.id in WITH_SELECTOR and spec_of(old).get("selector") != spec_of(new).get("selector"):
        raise invalid(resource, name, "spec.selector", "Invalid value: field is immutable")
    check(resource, new)


def check_ephemeral_containers(pod: Json, containers: list[Json]) -> None:
    """Validate a pod's new list of ephemeral containers.

    Raises:
        ApiError: 422 if a container was changed or removed, or a name is used twice.
    """
    if any(existing not in containers for existing in spec_of(pod).get("ephemeralContainers") or ()):
        why = "Forbidden: existing ephemeral containers may not be changed or removed"
        raise invalid(POD, name_of(pod), "spec.ephemeralContainers", why)
    names = [container.get("name") for container in (*spec_of(pod)["containers"], *containers)]
    if len(set(names)) < len(names):
        raise invalid(POD, name_of(pod), "spec.ephemeralContainers", "Duplicate value")


def _immutable_part(spec: Json) -> Json:
    mutable = ("activeDeadlineSeconds", "tolerations", "terminationGracePeriodSeconds")
    fixed: Json = copied({key: value for key, value in spec.items() if key not in mutable})
    for container in [*(fixed.get("containers") or ()), *(fixed.get("initContainers") or ())]:
        container.pop("image", None)
    return fixed
