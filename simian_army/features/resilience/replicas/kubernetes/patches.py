"""Make a proposed fix in a pod template, and express the change as a patch for the workload."""

import math
from collections.abc import Sequence
from copy import deepcopy
from typing import Any, assert_never

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.model import VerifiedPatch
from simian_army.features.resilience.fixes import (
    Fix,
    LongerGracePeriod,
    NativeSleep,
    NoLivenessProbes,
    PreStopSleep,
    StartupProbe,
    TcpProbe,
)
from simian_army.features.resilience.replicas.kubernetes.lifecycle import GRACE, grace_of, only_sleeps, sleep_of
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_states import containers_of

START_SECONDS = 300
"""How long the patched startup probe allows for a start. The test itself waits no longer (``START_LIMIT``)."""

_HANDLERS = ("httpGet", "tcpSocket", "grpc", "exec")


def apply_fixes(template: Json, fixes: Sequence[Fix], port: int) -> dict[str, Any]:
    """Return a copy of a pod template with these fixes. One that cannot be made changes nothing.

    ``port`` is the port on which the workload serves its clients.
    """
    changed = deepcopy(dict(template))
    for fix in fixes:
        match fix:
            case PreStopSleep(seconds):
                _add_sleep(changed, seconds)
            case NativeSleep(seconds):
                _use_native_sleep(changed, seconds)
            case LongerGracePeriod(seconds):
                changed["spec"][GRACE] = max(seconds, grace_of(changed))
            case StartupProbe(name):
                _add_startup_probe(_container(changed, name))
            case TcpProbe(name, probe):
                is_only = len(items_at(changed, "spec.containers")) == 1
                _use_tcp_probe(_container(changed, name), f"{probe}Probe", port if is_only else None)
            case NoLivenessProbes():
                _remove_liveness_probes(changed)
            case _:
                assert_never(fix)
    return changed


def shorten_sleeps(template: dict[str, Any]) -> None:
    """Shorten the preStop sleeps that only wait for traffic to drain, since a test pod gets none.

    Different sleeps, or hooks that do more, may set the order in which the containers stop, and are left alone.
    """
    containers = items_at(template, "spec.containers")
    has_sidecar_hooks = any(at(each, "lifecycle.preStop") for each in items_at(template, "spec.initContainers"))
    is_uniform = all(map(only_sleeps, containers)) and len({*map(sleep_of, containers)}) == 1
    if is_uniform and not has_sidecar_hooks:
        for container in containers:
            _set_hook(container, {"sleep": {"seconds": 1}})  # older API servers reject 0


def patch_between(before: Json, after: Json, source: Json) -> VerifiedPatch | None:
    """Return the difference between two pod templates as a patch for ``source``, the workload that defines them.

    Return None if a changed container is no longer in the workload's template.
    """
    old = {each["name"]: each for each in containers_of(before)}
    changes = {
        each["name"]: fields
        for each in containers_of(after)
        if (fields := {key: value for key, value in each.items() if value != old[each["name"]].get(key)})
    }
    spec: dict[str, Any] = {} if grace_of(after) == grace_of(before) else {GRACE: grace_of(after)}
    operations: list[Json] = [{"op": "add", "path": f"/spec/template/spec/{key}", "value": spec[key]} for key in spec]
    for part in ("initContainers", "containers"):
        for index, container in enumerate(items_at(source, f"spec.template.spec.{part}")):
            if changed := changes.pop(name := container["name"], None):
                # A JSON patch also works on an Argo Rollout. The test makes it fail if containers were reordered.
                path = f"/spec/template/spec/{part}/{index}"
                operations.append({"op": "test", "path": f"{path}/name", "value": name})
                operations += [{"op": "add", "path": f"{path}/{key}", "value": new} for key, new in changed.items()]
                merged = {key: _for_merging(container.get(key), new) for key, new in changed.items()}
                spec.setdefault(part, []).append({"name": name, **merged})
    if changes:
        return None
    kind = "rollouts.argoproj.io" if source.get("kind") == "Rollout" else "deployment"
    namespace = at(source, "metadata.namespace")
    name = at(source, "metadata.name")
    return VerifiedPatch(kind, namespace, name, operations, {"spec": {"template": {"spec": spec}}})


def _add_sleep(template: dict[str, Any], seconds: int) -> None:
    """Make every container sleep, because a request may depend on any of them, such as a database proxy.

    Native sidecars are left out, because they already stop last. An ``httpGet`` hook cannot be combined with a sleep.
    """
    short = [each for each in items_at(template, "spec.containers") if sleep_of(each) < seconds]
    if not short or any(at(each, "lifecycle.preStop.httpGet") for each in short):
        return
    template["spec"][GRACE] = grace_of(template) + seconds
    for container in short:
        hook: Json = {"sleep": {"seconds": seconds}}
        if (command := at(container, "lifecycle.preStop.exec.command")) and not only_sleeps(container):
            hook = {"exec": {"command": ["sh", "-c", f'sleep {seconds} && exec "$@"', "sh", *command]}}
        _set_hook(container, hook)


def _use_native_sleep(template: dict[str, Any], at_least: int) -> None:
    sleeping = [each for each in containers_of(template) if only_sleeps(each) and at(each, "lifecycle.preStop.exec")]
    # The workload has had its whole grace period for itself so far.
    longest = max((max(at_least, math.ceil(sleep_of(each))) for each in sleeping), default=0)
    if longest > grace_of(template) / 2:
        template["spec"][GRACE] = grace_of(template) + longest
    for container in sleeping:
        _set_hook(container, {"sleep": {"seconds": max(at_least, math.ceil(sleep_of(container)))}})


def _set_hook(container: dict[str, Any], hook: Json) -> None:
    container["lifecycle"] = {**(container.get("lifecycle") or {}), "preStop": hook}


def _add_startup_probe(container: dict[str, Any]) -> None:
    """Reuse the check of the container's startup or liveness probe, with more patience."""
    if probe := container.get("startupProbe") or container.get("livenessProbe"):
        check = {key: value for key, value in probe.items() if key in (*_HANDLERS, "timeoutSeconds")}
        container["startupProbe"] = {**check, "periodSeconds": 2, "failureThreshold": START_SECONDS // 2}


def _use_tcp_probe(container: dict[str, Any], key: str, serving_port: int | None) -> None:
    """Replace a probe's check, and keep its timing."""
    probe = container.get(key) or {}
    declared = [each.get("containerPort") for each in items_at(container, "ports")]
    port = next(filter(None, [at(probe, "httpGet.port"), at(probe, "grpc.port"), *declared, serving_port]), None)
    if probe and port and "tcpSocket" not in probe:
        container[key] = {"tcpSocket": {"port": port}, **{k: value for k, value in probe.items() if k not in _HANDLERS}}


def _remove_liveness_probes(template: Json) -> None:
    for container in containers_of(template):
        container.pop("livenessProbe", None)


def _container(template: Json, name: str) -> dict[str, Any]:
    return next((each for each in containers_of(template) if each["name"] == name), {})  # empty if it was injected


def _for_merging(old: Any, new: Any) -> Any:
    """Return ``new``, with a null value added for each key that exists only in ``old``, at every level.

    A strategic merge patch removes a key only if the key is set to null.
    """
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    kept = {key: _for_merging(old.get(key), value) for key, value in new.items()}
    return kept | dict.fromkeys(key for key in old if key not in new)
