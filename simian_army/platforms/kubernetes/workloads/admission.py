"""Read what the API server does when it admits a pod: the webhooks that it calls, and the requests that it adds."""

from collections import defaultdict
from collections.abc import Mapping, Sequence

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.workload_facts import ApiExtension
from simian_army.platforms.kubernetes.api.kinds import API_SERVICE, MUTATING, READ, VALIDATING
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.services.webhooks import service_of_url

type Extensions = Mapping[tuple[str, str], Sequence[ApiExtension]]
"""Webhooks or API services, by the namespace and name of the Service that they call."""

_PATTERNS = {"pods": {"pods", "pods/*", "*", "*/*"}, "pods/binding": {"pods/binding", "pods/*", "*/binding", "*/*"}}
"""The entries in a webhook's ``resources`` that match each step in starting a pod."""


def list_webhooks(lists: ObjectLists) -> Extensions:
    """Return the fail-closed admission webhooks.

    Raises:
        PlatformError: the webhooks cannot be listed.
    """
    found = defaultdict[tuple[str, str], list[ApiExtension]](list)
    for kind in (MUTATING, VALIDATING):
        for entry in lists.all(Call("list", kind)):
            for webhook in items_at(entry.whole or {}, "webhooks"):
                service = _called_service(webhook.get("clientConfig") or {})
                if service and webhook.get("failurePolicy") != "Ignore":
                    found[service].append(_summarise(webhook, f"{kind.name} {entry.metadata.name}"))
    return found


def list_api_services(lists: ObjectLists) -> Extensions:
    """Return the aggregated APIs.

    Raises:
        PlatformError: the API services cannot be listed.
    """
    found = defaultdict[tuple[str, str], list[ApiExtension]](list)
    for entry in lists.all(Call("list", API_SERVICE)):
        if service := _called_service(at(entry.whole or {}, "spec") or {}):
            found[service].append(ApiExtension(f"{API_SERVICE.name} {entry.metadata.name}"))
    return found


def list_default_requests(lists: ObjectLists, namespaces: Sequence[str]) -> Mapping[str, set[str]]:
    """Return the resources, such as ``cpu``, that LimitRanges request for every container, by namespace.

    Raises:
        PlatformError: the LimitRanges cannot be listed.
    """
    calls = [Call("list", READ["limitrange"], namespace) for namespace in namespaces]
    limit_ranges = [entry for listed in lists.collect_each(calls, lambda entry: entry) for entry in listed]
    found = defaultdict[str, set[str]](set)
    for entry in limit_ranges:
        for limit in items_at(entry.whole or {}, "spec.limits"):
            if limit.get("type") == "Container":
                # The API server derives a missing defaultRequest from any of the other three.
                for field in ("defaultRequest", "default", "max", "min"):
                    found[entry.metadata.namespace].update(limit.get(field) or ())
    return found


def _called_service(client: Json) -> tuple[str, str] | None:
    if service := at(client, "service"):
        return str(at(service, "namespace")), str(at(service, "name"))
    return service_of_url(str(at(client, "url")))


def _summarise(webhook: Json, configuration: str) -> ApiExtension:
    resources = set[str]()
    if not webhook.get("matchConditions"):  # these may exclude any pod
        for rule in filter(_matches_core_creation, items_at(webhook, "rules")):
            resources.update(_values(rule, "resources"))
    return ApiExtension(
        configuration,
        webhook=str(webhook.get("name")),
        intercepts=[step for step, patterns in _PATTERNS.items() if patterns & resources],
        namespace_selector=webhook.get("namespaceSelector") or {},
        object_selector=webhook.get("objectSelector") or {},
    )


def _matches_core_creation(rule: Json) -> bool:
    request = {"apiGroups": "", "apiVersions": "v1", "operations": "CREATE"}
    matches = all({value, "*"} & _values(rule, field) for field, value in request.items())
    return matches and rule.get("scope") != "Cluster"


def _values(rule: Json, field: str) -> set[str]:
    values = rule.get(field)
    return set(map(str, values)) if isinstance(values, list) else set()
