"""Match embedded Kubernetes objects against label and field selectors. An invalid selector results in a 400."""

import re
from collections.abc import Callable
from typing import Any

from simian_army.core.model.kubernetes import label_selectors
from simian_army.core.model.kubernetes.label_selectors import LabelMatcher
from simian_army.embedded.kube.errors import ApiError, bad_request
from simian_army.embedded.kube.objects import Json, dig, labels_of, meta
from simian_army.embedded.kube.resources import Resource

type Match = Callable[[Json], bool]

_ESCAPED = re.compile(r"\\([\\,=])")


def compile_query(query: str) -> LabelMatcher:
    """Return a function that matches labels against a request's ``labelSelector``.

    An empty selector matches everything.

    Raises:
        ApiError: 400 if the selector is invalid.
    """
    try:
        return label_selectors.compile_query(query)
    except ValueError as error:
        raise bad_request(str(error)) from error


def compile_selector(selector: Json | None) -> LabelMatcher:
    """Return a function that matches labels against a LabelSelector object.

    A selector of None matches nothing, and an empty selector matches everything.

    Raises:
        ApiError: 400 if the selector has an unknown operator.
    """
    try:
        return label_selectors.compile_selector(selector)
    except ValueError as error:
        raise bad_request(str(error)) from error


def compile_field_query(resource: Resource, query: str) -> Match:
    """Return a function that matches objects against a request's ``fieldSelector``.

    Raises:
        ApiError: 400 if the selector is invalid, or uses a field that this kind does not support.
    """
    tests = [_field(resource, part) for part in re.split(r"(?<!\\),", query) if part]
    return lambda obj: all(test(obj) for test in tests)


def _field(resource: Resource, part: str) -> Match:
    found = re.fullmatch(r"([^=!]+)(==|=|!=)(.*)", part)
    if found is None:  # the real API server's message also repeats the selector
        raise bad_request(f"invalid selector: '{part}'; can't understand '{part}'")
    key, sign, escaped_value = found.groups()
    if re.search(r"[\\=]", _ESCAPED.sub("", escaped_value)):
        raise bad_request(f"invalid selector: '{part}'; the value contains an unescaped '=' or backslash")
    value = _ESCAPED.sub(r"\1", escaped_value)
    if key not in _selectable(resource):
        raise _unknown_field(resource, key)
    path = tuple(key.split("."))
    return lambda obj: (_text(_field_value(obj, path), key) == value) is (sign != "!=")


def _field_value(obj: Any, path: tuple[str, ...]) -> Any:
    if path == ("source",):  # an Event's source is an object, which the real server reduces to a component's name
        return dig(obj, ("source", "component")) or obj.get("reportingComponent")
    return dig(obj, path)


def _selectable(resource: Resource) -> tuple[str, ...]:
    return ("metadata.name", *(("metadata.namespace",) if resource.namespaced else ()), *resource.fields)


def _unknown_field(resource: Resource, key: str) -> ApiError:
    return bad_request(
        f"field label not supported: {key} (valid for {resource.id}: {', '.join(_selectable(resource))})"
    )


def _text(value: Any, key: str) -> str:
    if value is None:
        return "false" if key in ("spec.unschedulable", "spec.hostNetwork") else ""
    return str(value).lower() if isinstance(value, bool) else str(value)


def selects(resource: Resource, labels: str, fields: str) -> Match:
    """Return a function that matches objects against a request's label selector and field selector.

    Raises:
        ApiError: 400 if a selector is invalid.
    """
    by_label = compile_query(labels)
    by_field = compile_field_query(resource, fields)
    if not fields:
        return lambda obj: by_label(labels_of(obj))
    return lambda obj: bool(meta(obj)) and by_label(labels_of(obj)) and by_field(obj)
