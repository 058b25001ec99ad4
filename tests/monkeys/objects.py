"""Kubernetes objects that break no conformity rule, unless their arguments do."""

from typing import Any

Obj = dict[str, Any]
HOST = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"
PROBE = {"httpGet": {"path": "/", "port": 80}}
CONTAINER = {
    "name": "app",
    "image": "example.invalid/app:1",
    "ports": [{"containerPort": 80}],
    "readinessProbe": PROBE,
    "resources": {"requests": {"cpu": "10m", "memory": "10Mi"}},
}
UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}


def manifest(version: str, kind: str, name: str, **spec: Any) -> Obj:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def selector(name: str) -> Obj:
    return {"matchLabels": {"app": name}}


def pod(name: str, container: Obj | None = None, **spec: Any) -> Obj:
    spec = {"containers": [CONTAINER | (container or {})], "terminationGracePeriodSeconds": 1, **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}}, "spec": spec}


def workload(name: str, replicas: int = 2, kind: str = "Deployment", **pod_spec: Any) -> Obj:
    template = {"metadata": {"labels": {"app": name}}, "spec": pod(name, **pod_spec)["spec"]}
    spec = {"replicas": replicas, "selector": selector(name), "template": template}
    if kind == "Rollout":
        return manifest("argoproj.io/v1alpha1", kind, name, strategy={"canary": {}}, **spec)
    return manifest("apps/v1", kind, name, **spec)


def rollout_of(deployment: str, replicas: int = 2) -> Obj:
    reference = {"apiVersion": "apps/v1", "kind": "Deployment", "name": deployment}
    spec = {"replicas": replicas, "workloadRef": reference, "strategy": {"canary": {}}}
    return manifest("argoproj.io/v1alpha1", "Rollout", deployment, **spec)


def budget(app: str, suffix: str = "", **limit: Any) -> Obj:
    limit = limit or {"maxUnavailable": 1}
    return manifest("policy/v1", "PodDisruptionBudget", app + suffix, selector=selector(app), **limit)


def job(name: str, app: str) -> Obj:
    """Return a Job whose pods have the labels of ``app``."""
    template = {"metadata": {"labels": {"app": app}}, "spec": pod(name, restartPolicy="Never")["spec"]}
    return manifest("batch/v1", "Job", name, template=template)


def autoscaler(name: str, **spec: Any) -> Obj:
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
    return manifest("autoscaling/v2", "HorizontalPodAutoscaler", name, scaleTargetRef=target, maxReplicas=4, **spec)


def service(name: str) -> Obj:
    """Return a Service with no address and no port 443, so calling it as a webhook fails without any traffic."""
    return manifest("v1", "Service", name, selector={"app": name}, ports=[{"port": 80}], clusterIP="None")


def app(name: str, replicas: int = 2, kind: str = "Deployment", **pod_spec: Any) -> list[Obj]:
    """Return a workload with its Service and disruption budget."""
    return [workload(name, replicas, kind, **pod_spec), service(name), budget(name)]


def webhook(name: str, namespace: str, resource: str = "pods", **settings: Any) -> Obj:
    hook = {
        "name": "pods.example.invalid",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": {"namespace": namespace, "name": name}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": [resource]}],
    }
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": name},
        "webhooks": [hook | settings],
    }


def claim(name: str, mode: str = "ReadWriteOnce") -> Obj:
    size = {"requests": {"storage": "1Gi"}}
    return manifest("v1", "PersistentVolumeClaim", name, accessModes=[mode], resources=size, volumeName=name)


def volume(name: str, key: str, *values: str, mode: str = "ReadWriteOnce") -> list[Obj]:
    """Return a volume for the nodes with one of these label values, and its claim."""
    term = {"matchExpressions": [{"key": key, "operator": "In", "values": list(values)}]}
    spec = {"capacity": {"storage": "1Gi"}, "accessModes": [mode], "local": {"path": "/data"}}
    affinity = {"required": {"nodeSelectorTerms": [term]}}
    return [manifest("v1", "PersistentVolume", name, nodeAffinity=affinity, **spec), claim(name, mode)]


def mounting(name: str) -> list[Obj]:
    return [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]


def apart(name: str, key: str = HOST) -> Obj:
    term = {"topologyKey": key, "labelSelector": selector(name)}
    return {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


def prestop(*command: str) -> Obj:
    return {"lifecycle": {"preStop": {"exec": {"command": list(command)}}}}
