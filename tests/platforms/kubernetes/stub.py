"""Kubernetes objects as plain JSON, a small API server that serves them, and an adapter that never really waits."""

from contextlib import closing
from dataclasses import dataclass, field
from typing import Any

from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.testing import FakeClock
from tests.platforms.kubernetes.protobuf_answers import encoded_list, metadata
from tests.stub_server import Reply, Request

Obj = dict[str, Any]


def connected(url: str, **options: Any) -> closing[Kubernetes]:
    """Connect the adapter to ``url``."""
    clock = options.pop("clock", None) or FakeClock()
    settings = ClusterSettings(url=url, fleet="test", key=b"secret", **{"timeout": 10.0, **options})
    return closing(Kubernetes.connect(settings, clock))


def meta(name: str, namespace: str = "", owner: Obj | None = None, **more: Any) -> Obj:
    """The metadata of an object; ``owner`` is another object."""
    metadata: Obj = {"name": name, "uid": f"uid-{namespace}-{name}", "creationTimestamp": "2026-01-02T03:04:05Z"}
    metadata["resourceVersion"] = "1"
    if namespace:
        metadata["namespace"] = namespace
    if owner is not None:
        ref = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "controller": True}
        metadata["ownerReferences"] = [{**ref, "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"]}]
    return {**metadata, **more}


def obj(api_version: str, kind: str, metadata: Obj, **more: Any) -> Obj:
    """An object."""
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **more}


def pod(name: str, namespace: str, owner: Obj | None = None, **more: Any) -> Obj:
    """A pod."""
    return obj("v1", "Pod", meta(name, namespace, owner, **more))


def namespace(name: str, **labels: str) -> Obj:
    """A namespace."""
    return obj("v1", "Namespace", meta(name, labels=labels))


def page(items: Any, token: str = "", kind: str = "PartialObjectMetadataList") -> Reply:
    """One page of a list."""
    return Reply(200, {"kind": kind, "apiVersion": "v1", "metadata": {"continue": token}, "items": items})


def status(code: int, message: str, causes: list[Obj] | None = None) -> Reply:
    """An error as the API server words it."""
    details = {"details": {"causes": causes}} if causes is not None else {}
    return Reply(code, {"kind": "Status", "status": "Failure", "message": message, "code": code, **details})


def shop(pods: int = 2, scope: str = "shop", **spec: Any) -> list[Obj]:
    """A namespace, and in it the Deployment ``web`` with its ReplicaSet and ready pods; ``spec`` is the Deployment's."""
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}}
    spec = {"replicas": pods, "selector": {"matchLabels": labels}, "template": template, **spec}
    deployment = obj("apps/v1", "Deployment", meta("web", scope, labels={"tier": "front"}), spec=spec)
    replicaset = obj("apps/v1", "ReplicaSet", meta("web-1", scope, deployment))
    members = [ready(pod(f"web-1-{number}", scope, replicaset, labels=labels)) for number in range(pods)]
    return [namespace(scope), deployment, replicaset, *members]


def ready(pod: Obj, status: str = "True") -> Obj:
    """The pod with this answer to whether it is ready."""
    return {**pod, "status": {"conditions": [{"type": "Ready", "status": status}]}}


def collections_of(found: Obj) -> tuple[str, str]:
    """The paths of the lists that have an object: that of its namespace, and that of the whole cluster."""
    version = found["apiVersion"]
    plural = f"{found['kind'].lower()}s"
    root = "/api/v1" if version == "v1" else f"/apis/{version}"
    scope = found["metadata"].get("namespace")
    return (f"{root}/namespaces/{scope}/{plural}" if scope else f"{root}/{plural}", f"{root}/{plural}")


ALWAYS_SERVED = ("pods", "namespaces", "nodes", "replicasets", "deployments", "poddisruptionbudgets")


@dataclass
class FakeApi:
    """Answer reads like an API server with these objects. Other kinds than those and ALWAYS_SERVED are not served.

    ``forbidden`` holds paths that answer 403, ``answers`` other answers by path.
    """

    objects: list[Obj]
    forbidden: set[str] = field(default_factory=set)
    answers: dict[str, Obj] = field(default_factory=dict)
    page_size: int = 1000

    def __call__(self, request: Request) -> Reply:
        if request.path in self.forbidden:
            return status(403, "no")
        if request.path in self.answers:
            return Reply(200, self.answers[request.path])
        accepted = request.headers["accept"]
        partial = "PartialObjectMetadata" in accepted
        for found in self.objects:
            if request.path == f"{collections_of(found)[0]}/{found['metadata']['name']}":
                return Reply(200, {**found, "kind": "PartialObjectMetadata"} if partial else found)
        items = [found for found in self.objects if request.path in collections_of(found)]
        if not items and not request.path.endswith(ALWAYS_SERVED):
            return status(404, f"{request.path} not found")
        start = int(request.query.get("continue", "0"))
        end = start + self.page_size
        token = str(end) if items[end:] else ""
        if "protobuf" in accepted:
            return Reply(200, encoded_list((metadata(item["metadata"]) for item in items[start:end]), token))
        return page(items[start:end], token, "PartialObjectMetadataList" if partial else "List")
