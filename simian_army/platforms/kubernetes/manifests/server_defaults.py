"""Fill in an object's spec with the defaults that the API server would apply at creation."""

from collections.abc import Callable, Mapping
from typing import Any

from simian_army.core.model.entities import Json
from simian_army.platforms.kubernetes.api.kinds import group_of

RECREATE = "Recreate"
"""The Deployment strategy that terminates all pods before starting new ones."""

_CONTAINERS = ("containers", "initContainers")
_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")


def fill_defaults(obj: Json) -> dict[str, Any]:
    """Return an object with its kind's defaults filled in. Existing fields are preserved; null counts as unset."""
    fill = _DEFAULTS.get((group_of(obj), str(obj.get("kind"))))
    return {**obj, "spec": fill(obj.get("spec") or {})} if fill else dict(obj)


def _fill(given: Any, defaults: Json) -> dict[str, Any]:
    return {**defaults, **{key: value for key, value in (given or {}).items() if value is not None}}


def _deployment(spec: Json) -> Json:
    filled = _with_template(spec, {"replicas": 1, "revisionHistoryLimit": 10, "progressDeadlineSeconds": 600})
    strategy = _fill(spec.get("strategy"), {"type": "RollingUpdate"})
    if strategy["type"] != RECREATE:
        strategy["rollingUpdate"] = _fill(strategy.get("rollingUpdate"), {"maxUnavailable": "25%", "maxSurge": "25%"})
    return {**filled, "strategy": strategy}


def _statefulset(spec: Json) -> Json:
    defaults = {"replicas": 1, "podManagementPolicy": "OrderedReady", "revisionHistoryLimit": 10}
    return _with_template(spec, {**defaults, "updateStrategy": {"type": "RollingUpdate"}})


def _daemonset(spec: Json) -> Json:
    return _with_template(spec, {"revisionHistoryLimit": 10, "updateStrategy": {"type": "RollingUpdate"}})


def _replicaset(spec: Json) -> Json:
    return _with_template(spec, {"replicas": 1})


def _job(spec: Json) -> Json:
    return _with_template(spec, {"parallelism": 1, "completions": 1, "backoffLimit": 6, "suspend": False})


def _with_template(spec: Json, defaults: Json) -> dict[str, Any]:
    template = spec.get("template") or {}
    return {**_fill(spec, defaults), "template": {**template, "spec": _pod(template.get("spec") or {})}}


def _pod(spec: Json) -> Json:
    defaults = {
        "restartPolicy": "Always",
        "terminationGracePeriodSeconds": 30,
        "dnsPolicy": "ClusterFirst",
        "securityContext": {},
        "schedulerName": "default-scheduler",
    }
    lists = {name: [_container(container) for container in spec[name]] for name in _CONTAINERS if spec.get(name)}
    return {**_fill(spec, defaults), **lists}


def _container(container: Json) -> Json:
    defaults = {
        "resources": {},
        "terminationMessagePath": "/dev/termination-log",
        "terminationMessagePolicy": "File",
        "imagePullPolicy": _pull_policy(str(container.get("image") or "")),
    }
    filled = _fill(container, defaults)
    probes = {name: _probe(filled[name]) for name in _PROBES if filled.get(name)}
    ports = {"ports": [_fill(port, {"protocol": "TCP"}) for port in filled["ports"]]} if filled.get("ports") else {}
    return {**filled, **probes, **ports}


def _pull_policy(image: str) -> str:
    """Return an image's default ``imagePullPolicy``: ``Always`` for the ``latest`` tag, otherwise ``IfNotPresent``.

    An image with neither a tag nor a digest counts as ``latest``.
    """
    name, _, digest = image.partition("@")
    tag = name.rpartition("/")[2].partition(":")[2]  # a colon before the last slash belongs to the registry's port
    return "Always" if tag == "latest" or (name and not tag and not digest) else "IfNotPresent"


def _probe(probe: Json) -> Json:
    filled = _fill(probe, {"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3})
    request = filled.get("httpGet")
    return {**filled, "httpGet": _fill(request, {"path": "/", "scheme": "HTTP"})} if request else filled


def _service(spec: Json) -> Json:
    ports = [_fill(port, {"protocol": "TCP", "targetPort": port.get("port")}) for port in spec.get("ports") or ()]
    return {**_fill(spec, {"type": "ClusterIP", "sessionAffinity": "None"}), "ports": ports}


def _autoscaler(spec: Json) -> Json:
    return _fill(spec, {"minReplicas": 1})


_DEFAULTS: Mapping[tuple[str, str], Callable[[Json], Json]] = {  # by group and kind
    ("", "Pod"): _pod,
    ("", "Service"): _service,
    ("apps", "DaemonSet"): _daemonset,
    ("apps", "Deployment"): _deployment,
    ("apps", "ReplicaSet"): _replicaset,
    ("apps", "StatefulSet"): _statefulset,
    ("autoscaling", "HorizontalPodAutoscaler"): _autoscaler,
    ("batch", "Job"): _job,
}
