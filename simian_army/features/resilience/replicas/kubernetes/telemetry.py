"""Tag the test pod's OpenTelemetry and Datadog data, so that alerts can exclude the errors that a test causes."""

import json
from collections.abc import Iterator
from copy import deepcopy
from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_states import containers_of

TAG = "simian_army.test"
"""The name of the resource attribute or tag. Its value is ``true``."""

DATADOG_TAGS = "ad.datadoghq.com/tags"
"""The annotation whose JSON object Datadog's agent adds to the logs and metrics that it collects from a pod."""


class _Vendor(Value):
    """A pod uses a vendor if a variable starts with ``prefix``, or a label or annotation key contains ``domain``."""

    prefix: str
    domain: str
    variable: str
    entry: str

    def is_in_metadata(self, pod: Json) -> bool:
        return any(
            self.domain in key for part in ("labels", "annotations") for key in at(pod, f"metadata.{part}") or ()
        )

    def is_in_environment(self, container: Json) -> bool:
        return any(str(each.get("name")).startswith(self.prefix) for each in items_at(container, "env"))


_OPENTELEMETRY = _Vendor("OTEL_", "opentelemetry.io/", "OTEL_RESOURCE_ATTRIBUTES", f"{TAG}=true")
_DATADOG = _Vendor("DD_", "datadoghq.com/", "DD_TAGS", f"{TAG}:true")


def tag_telemetry(pod: dict[str, Any]) -> list[str]:
    """Add the tag to a pod or pod template, and return a warning for each place where that could override a value."""
    warnings = [
        f"The telemetry of {container['name']} is not tagged as a test, because {vendor.variable} may come from a "
        "ConfigMap or Secret. The test's errors may count as the service's own."
        for vendor in (_OPENTELEMETRY, _DATADOG)
        for container in _users(pod, vendor)
        if not _extend_variable(container, vendor)
    ]
    if any(_users(pod, _DATADOG)):
        metadata = pod.setdefault("metadata", {})
        annotations = metadata["annotations"] = metadata.get("annotations") or {}
        try:
            annotations[DATADOG_TAGS] = json.dumps({TAG: "true", **json.loads(annotations.get(DATADOG_TAGS, "{}"))})
        except ValueError, TypeError, RecursionError:
            warnings.append(
                f"The test pod's logs are not tagged as a test, because {DATADOG_TAGS} is not a JSON object."
            )
    return warnings


def telemetry_warnings(template: Json) -> list[str]:
    """Return the warnings of ``tag_telemetry``, without changing the template."""
    return tag_telemetry(deepcopy(dict(template)))


def _users(pod: Json, vendor: _Vendor) -> Iterator[dict[str, Any]]:
    injected = items_at(pod, "spec.containers") if vendor.is_in_metadata(pod) else ()
    return (each for each in containers_of(pod) if each in injected or vendor.is_in_environment(each))


def _extend_variable(container: dict[str, Any], vendor: _Vendor) -> bool:
    """Add the tag to the vendor's variable. Return False, and change nothing, if its present value is unknown."""
    variables = items_at(container, "env")
    variable = next((each for each in reversed(variables) if each.get("name") == vendor.variable), None)
    if variable is None:
        if any(vendor.variable.startswith(each.get("prefix") or "") for each in items_at(container, "envFrom")):
            return False
        container["env"] = [*variables, {"name": vendor.variable, "value": vendor.entry}]
    elif variable.get("valueFrom"):
        return False
    elif TAG not in (value := variable.get("value") or ""):
        # Datadog splits at spaces only if there is no comma.
        separator = " " if vendor is _DATADOG and "," not in value and " " in value.strip() else ","
        variable["value"] = f"{value.rstrip(', ')}{separator}{vendor.entry}".removeprefix(separator)
    return True
