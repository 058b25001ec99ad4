"""Fit the sidecar's resources to the namespace's LimitRanges and to the pod's own budget."""

import math
from collections.abc import Sequence
from decimal import Decimal

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.capacity import pod_total
from simian_army.core.model.kubernetes.rules import parse_quantity
from simian_army.core.model.resilience.settings import SIDECAR_LIMITS, SIDECAR_REQUESTS, ResilienceSettings
from simian_army.core.util.errors import Refused
from simian_army.platforms.kubernetes.objects.facts import at, items_at

_MEBIBYTE = 2**20
_MILLI = Decimal("0.001")


def format_quantity(amount: Decimal) -> str:
    """Return an amount as a Kubernetes quantity, such as ``250m``, ``3`` or ``64Mi``."""
    if amount != int(amount):
        return f"{math.ceil(amount * 1000)}m"
    return f"{int(amount) // _MEBIBYTE}Mi" if amount and not int(amount) % _MEBIBYTE else str(int(amount))


def sidecar_resources(settings: ResilienceSettings, limit_ranges: Sequence[Json], replica: Json) -> Json:
    """Return the sidecar's configured requests and limits, changed as little as the LimitRanges allow.

    ``replica`` is a pod or pod template of the workload, whose containers share the limits for a whole pod.

    Raises:
        Refused: a LimitRange leaves too little for the sidecar.
    """
    requests = {**SIDECAR_REQUESTS, **settings.sidecar_requests}
    limits = {**SIDECAR_LIMITS, **settings.sidecar_limits}
    for resource, given in limits.items():
        wanted = parse_quantity(requests.get(resource, given)), parse_quantity(given)
        if (fitted := _fit(resource, *wanted, limit_ranges, replica)) != wanted:
            requests[resource], limits[resource] = map(format_quantity, fitted)
    return {"requests": requests, "limits": limits}


def budget_with_sidecar(spec: Json, sidecar: Json) -> Json:
    """Return the change to a pod's spec that adds the sidecar's resources to its pod-level ones, if it has any."""
    if not spec.get("resources"):
        return {}
    budget = dict(spec["resources"])
    for part in ("requests", "limits"):
        if amounts := budget.get(part):
            added = sidecar.get(part) or {}
            totals = {name: parse_quantity(amounts[name]) + parse_quantity(added.get(name, 0)) for name in amounts}
            budget[part] = {name: format_quantity(total) for name, total in totals.items()}
    return {"resources": budget}


def _fit(
    resource: str, request: Decimal, limit: Decimal, limit_ranges: Sequence[Json], replica: Json
) -> tuple[Decimal, Decimal]:
    def bounds(field: str, kind: str) -> list[tuple[Decimal, str]]:
        return [
            (parse_quantity(rule[field][resource]), at(each, "metadata.name"))
            for each in limit_ranges
            for rule in items_at(each, "spec.limits")
            if rule.get("type") == kind and resource in (rule.get(field) or ())
        ]

    step = _MILLI if resource == "cpu" else Decimal(_MEBIBYTE)
    least = max((amount for amount, _ in bounds("min", "Container")), default=step)
    # With less CPU the sidecar is only slower, but with less memory it would be killed.
    needed = least if resource == "cpu" else max(least, request)
    taken = pod_total(replica, "limits", resource)
    limit = max(limit, least)
    for most, name in (*bounds("max", "Container"), *((most - taken, name) for most, name in bounds("max", "Pod"))):
        if most < needed:
            raise Refused(
                f"LimitRange {name} leaves {format_quantity(max(most, Decimal(0)))} of {resource} for the test pod's "
                f"sidecar, which needs {format_quantity(needed)}; raise the LimitRange's maximum"
            )
        limit = min(limit, most)
    # Raising the request keeps the sidecar from being throttled. The extra step allows for the server's rounding.
    ratios = (*bounds("maxLimitRequestRatio", "Container"), *bounds("maxLimitRequestRatio", "Pod"))
    by_ratio = [(limit / ratio // step + 1) * step for ratio, _ in ratios if limit > request * ratio]
    return min(limit, max([request, least, *by_ratio])), limit
