"""The fields that the embedded API server fills in on creation, such as spec defaults and the initial status."""

from collections.abc import Callable
from typing import Any

from simian_army.embedded.kube.objects import Json, meta, name_of, put, spec_of, status_of
from simian_army.embedded.kube.resources import Resource, defined
from simian_army.platforms.kubernetes.manifests.server_defaults import fill_defaults

TOLERATED = [
    {"key": f"node.kubernetes.io/{key}", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300}
    for key in ("not-ready", "unreachable")
]
NODE_INFO = [
    "machineID",
    "systemUUID",
    "bootID",
    "kernelVersion",
    "osImage",
    "containerRuntimeVersion",
    "kubeletVersion",
    "kubeProxyVersion",
    "operatingSystem",
    "architecture",
]
CAPACITY = {"cpu": "8", "memory": "32Gi", "pods": "10000"}


def filled(resource: Resource, obj: Json, now: str) -> Json:
    """Return the object with its kind's defaults filled in. Existing fields are preserved."""
    fill = FILLS.get(resource.id)
    obj = fill_defaults({**obj, "apiVersion": resource.api_version, "kind": resource.kind})
    return fill(obj, now) if fill else obj


def _pod(obj: Json, now: str) -> Json:
    del now
    spec = {"serviceAccountName": "default", "enableServiceLinks": True, "priority": 0, **spec_of(obj)}
    known = {item.get("key") for item in spec.get("tolerations") or ()}
    extra = [item for item in TOLERATED if item["key"] not in known]
    spec["tolerations"] = [*(spec.get("tolerations") or ()), *extra]
    return {**obj, "spec": spec, "status": {"phase": "Pending", "qosClass": "BestEffort", **status_of(obj)}}


def _with_status(**status: Any) -> Callable[[Json, str], Json]:
    def fill(obj: Json, now: str) -> Json:
        del now
        return {**obj, "status": {**status, **status_of(obj)}}

    return fill


def _job(obj: Json, now: str) -> Json:
    del now
    result = {**obj, "status": status_of(obj)}
    if spec_of(obj).get("selector"):
        return result
    # without a selector, the server uses the uid of the job
    labels = {"batch.kubernetes.io/controller-uid": str(meta(obj)["uid"]), "job-name": name_of(obj)}
    template_labels = meta(result["spec"]["template"]).get("labels") or {}
    result = put(result, ("spec", "template", "metadata", "labels"), {**template_labels, **labels})
    return put(result, ("spec", "selector"), {"matchLabels": {"batch.kubernetes.io/controller-uid": meta(obj)["uid"]}})


def _node(obj: Json, now: str) -> Json:
    labels = {"kubernetes.io/hostname": name_of(obj), **(meta(obj).get("labels") or {})}
    ready = {"type": "Ready", "status": "True", "reason": "KubeletReady", "message": "kubelet is posting ready status"}
    info = {**dict.fromkeys(NODE_INFO, ""), "kubeletVersion": "v0-simian-embedded"}
    status: Json = {
        "capacity": CAPACITY,
        "allocatable": CAPACITY,
        "conditions": [{**ready, "lastHeartbeatTime": now, "lastTransitionTime": now}],
        "addresses": [{"type": "Hostname", "address": name_of(obj)}],
        "nodeInfo": info,
        **status_of(obj),
    }
    return {**put(obj, ("metadata", "labels"), labels), "spec": spec_of(obj), "status": status}


def _namespace(obj: Json, now: str) -> Json:
    del now
    labels = {"kubernetes.io/metadata.name": name_of(obj), **(meta(obj).get("labels") or {})}
    return {
        **put(obj, ("metadata", "labels"), labels),
        "spec": {"finalizers": ["kubernetes"]},
        "status": {"phase": "Active"},
    }


def _service(obj: Json, now: str) -> Json:
    del now
    number = int(str(meta(obj)["uid"])[:4], 16)
    address = f"10.96.{number // 256}.{number % 254 + 1}"
    spec: Json = {
        "ipFamilies": ["IPv4"],
        "ipFamilyPolicy": "SingleStack",
        "internalTrafficPolicy": "Cluster",
        "clusterIP": address,
        **spec_of(obj),
    }
    spec["clusterIPs"] = [spec["clusterIP"]]
    return {**obj, "spec": spec, "status": {"loadBalancer": {}, **status_of(obj)}}


def _event(obj: Json, now: str) -> Json:
    times = {"firstTimestamp": now, "lastTimestamp": now, "eventTime": None}
    return {"source": {}, **times, "type": "Normal", "reportingComponent": "", "reportingInstance": "", **obj}


def _definition(obj: Json, now: str) -> Json:
    spec = spec_of(obj)
    names = spec.get("names") or {}
    kind = str(names.get("kind", ""))
    names = {"singular": kind.lower(), "listKind": f"{kind}List", **names}
    result = {**obj, "spec": {"conversion": {"strategy": "None"}, **spec, "names": names}}
    conditions = [
        {"type": name, "status": "True", "reason": "Accepted", "message": "", "lastTransitionTime": now}
        for name in ("NamesAccepted", "Established")
    ]
    stored = [v["name"] for v in spec.get("versions") or () if v.get("storage")]
    served = bool(defined(result)) if spec.get("group") and names.get("plural") else False
    status = {"conditions": conditions if served else [], "acceptedNames": names, "storedVersions": stored}
    return {**result, "status": status}


FILLS: dict[str, Callable[[Json, str], Json]] = {  # by resource id
    "pods": _pod,
    "nodes": _node,
    "namespaces": _namespace,
    "services": _service,
    "events": _event,
    "deployments.apps": _with_status(),
    "replicasets.apps": _with_status(replicas=0),
    "statefulsets.apps": _with_status(replicas=0, availableReplicas=0),
    "daemonsets.apps": _with_status(
        currentNumberScheduled=0, desiredNumberScheduled=0, numberMisscheduled=0, numberReady=0
    ),
    "jobs.batch": _job,
    "poddisruptionbudgets.policy": _with_status(
        disruptionsAllowed=0, currentHealthy=0, desiredHealthy=0, expectedPods=0
    ),
    "horizontalpodautoscalers.autoscaling": _with_status(currentReplicas=0, desiredReplicas=0),
    "customresourcedefinitions.apiextensions.k8s.io": _definition,
}
