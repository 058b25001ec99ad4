"""Let the application read the real replicas' labels through the Downward API, although the test pod has others."""

import re

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.label_selectors import Labels
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_states import containers_of

_ANNOTATION = "simian-army/replica-labels"


def keep_label_values(spec: Json, labels: Labels) -> dict[str, str]:
    """Make every reference to a label in a pod ``spec`` yield its value in ``labels``.

    A file cannot be given a literal value, so it refers to an annotation instead. Return those annotations.
    """
    for variable in (each for container in containers_of({"spec": spec}) for each in items_at(container, "env")):
        if (value := _value(at(variable, "valueFrom.fieldRef.fieldPath"), labels)) is not None:
            del variable["valueFrom"]
            variable["value"] = value
    volumes = items_at(spec, "volumes")
    annotations = dict[str, str]()
    sources = [*volumes, *(source for volume in volumes for source in items_at(volume, "projected.sources"))]
    for file in (each for source in sources for each in items_at(source, "downwardAPI.items")):
        if (value := _value(at(file, "fieldRef.fieldPath"), labels)) is not None:
            key = f"{_ANNOTATION}-{len(annotations)}"
            annotations[key] = value
            file["fieldRef"]["fieldPath"] = f"metadata.annotations['{key}']"
    return annotations


def _value(path: object, labels: Labels) -> str | None:
    if path == "metadata.labels":  # in the kubelet's format; no valid label needs escaping
        return "\n".join(f'{key}="{value}"' for key, value in sorted(labels.items()))
    found = re.fullmatch(r"metadata\.labels\['(.+)'\]", str(path))
    return labels.get(found[1]) if found else None
