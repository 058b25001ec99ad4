"""Propose manifest changes that can fix a weakness. ``session.py`` tests each change before it is suggested."""

from __future__ import annotations

import math
from collections.abc import Mapping
from copy import deepcopy
from typing import Any

from simian_army.core.model import Json
from simian_army.core.resilience import VerifiedPatch
from simian_army.core.values import Value
from simian_army.faults.kubernetes.common.pods import containers_of
from simian_army.platforms.kubernetes.facts import at, items_at

START_SECONDS = 300
_HANDLERS = ("httpGet", "tcpSocket", "grpc", "exec")
_GRACE = "terminationGracePeriodSeconds"


class TemplateChange(Value):
    """A proposed change to a pod template.

    ``containers`` maps each container's name to the fields to set on it. ``grace``, if set, is the new termination
    grace period in seconds. ``summary`` describes the change in messages, for example "a preStop sleep".
    """

    summary: str
    containers: Mapping[str, Json]
    grace: int | None = None

    def apply(self, template: Json) -> dict[str, Any]:
        """Return a copy of the pod template with this change applied."""
        changed = deepcopy(dict(template))
        for container in containers_of(changed):
            container.update(self.containers.get(container["name"], {}))
        if self.grace is not None:
            changed["spec"][_GRACE] = self.grace
        return changed

    def for_workload(self, source: Json, verified: str) -> VerifiedPatch | None:
        """Convert this change to a patch for ``source``, the Deployment or Rollout that defines the pod template.

        ``verified`` describes how a test confirmed that the change works. Return None if the change refers to a
        container that is no longer in the template.
        """
        operations: list[Json] = []
        spec: dict[str, Any] = {} if self.grace is None else {_GRACE: self.grace}
        operations += [{"op": "add", "path": f"/spec/template/spec/{_GRACE}", "value": self.grace}] if spec else []
        for part in ("initContainers", "containers"):
            for index, container in enumerate(items_at(source, f"spec.template.spec.{part}")):
                if fields := self.containers.get(name := container["name"]):
                    # A JSON patch also works on an Argo Rollout. The test makes it fail if containers were reordered.
                    path = f"/spec/template/spec/{part}/{index}"
                    operations.append({"op": "test", "path": f"{path}/name", "value": name})
                    operations += [{"op": "add", "path": f"{path}/{key}", "value": new} for key, new in fields.items()]
                    merged = {key: _for_merging(container.get(key), new) for key, new in fields.items()}
                    spec.setdefault(part, []).append({"name": name, **merged})
        if sum(operation["op"] == "test" for operation in operations) != len(self.containers):
            return None
        kind = "rollouts.argoproj.io" if source.get("kind") == "Rollout" else "deployment"
        namespace, name = at(source, "metadata.namespace"), at(source, "metadata.name")
        return VerifiedPatch(kind, namespace, name, operations, {"spec": {"template": {"spec": spec}}}, verified)


def pre_stop_sleep(template: Json, drain: float) -> TemplateChange | None:
    """Propose a preStop sleep that keeps the pod serving for at least ``drain`` seconds after it is deleted.

    Every container gets the sleep, because a request may depend on any of them, such as a database proxy. Native
    sidecars are left out, because they already stop last. Return None if an existing preStop hook cannot be combined
    with a sleep.
    """
    seconds, changes = math.ceil(drain) + 3, dict[str, Json]()
    for container in items_at(template, "spec.containers"):
        hook = at(container, "lifecycle.preStop") or {"sleep": {"seconds": 0}}
        if "sleep" in hook:
            hook = {"sleep": {"seconds": max(seconds, int(hook["sleep"]["seconds"]))}}
        elif "exec" in hook:
            hook = {"exec": {"command": ["sh", "-c", f'sleep {seconds} && exec "$@"', "sh", *hook["exec"]["command"]]}}
        else:
            return None
        changes[container["name"]] = {"lifecycle": {**(container.get("lifecycle") or {}), "preStop": hook}}
    grace = at(template, f"spec.{_GRACE}")
    return TemplateChange("a preStop sleep", changes, (30 if grace is None else int(grace)) + seconds)


def startup_probe(template: Json, name: str) -> TemplateChange | None:
    """Propose a startup probe that gives the named container five minutes to start.

    The probe reuses the check from the container's existing startup or liveness probe. Return None if it has neither.
    """
    container = _container(template, name)
    probe = container.get("startupProbe") or container.get("livenessProbe")
    if not probe:
        return None
    check = {key: value for key, value in probe.items() if key in (*_HANDLERS, "timeoutSeconds")}
    patient = {**check, "periodSeconds": 2, "failureThreshold": START_SECONDS // 2}
    return TemplateChange("a startup probe", {name: {"startupProbe": patient}})


def tcp_liveness_probe(template: Json, name: str, serving_port: int) -> TemplateChange | None:
    """Replace a container's liveness probe with a TCP probe that has the same timing settings."""
    container = _container(template, name)
    probe = container.get("livenessProbe")
    if not probe:
        return None
    is_only = len(items_at(template, "spec.containers")) == 1
    declared = [each.get("containerPort") for each in items_at(container, "ports")]
    ports = [at(probe, "httpGet.port"), at(probe, "grpc.port"), *declared, serving_port if is_only else None]
    port = next(filter(None, ports), None)
    timing = {key: value for key, value in probe.items() if key not in _HANDLERS}
    changed = {"livenessProbe": {"tcpSocket": {"port": port}, **timing}}
    return TemplateChange("a TCP liveness probe", {name: changed}) if port else None


def _container(template: Json, name: str) -> Json:
    return next((each for each in containers_of(template) if each["name"] == name), {})  # empty if it was injected


def _for_merging(old: Json | None, new: Json) -> Json:
    """Return ``new``, with a null value added for each key that exists only in ``old``.

    A strategic merge patch removes a key only if the key is set to null.
    """
    return {**new, **dict.fromkeys(key for key in old or () if key not in new)}
