"""The Deployment shop/web as plain objects, and the test pod that is planned for it."""

from copy import deepcopy
from datetime import UTC, datetime, timedelta

from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.kubernetes.label_selectors import compile_query
from simian_army.core.model.resilience.names import TEST_ENV, TEST_POD
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.embedded.kube.patches import merge
from simian_army.features.resilience.fault import ResilienceTests
from simian_army.platforms.kubernetes.objects.facts import at

APP = {"name": "app", "image": "example.invalid/web:1", "ports": [{"name": "http", "containerPort": 8080}]}


def obj(kind, name, namespace="shop", **fields):
    return merge({"kind": kind, "metadata": {"name": name, "namespace": namespace, "uid": f"{kind}-{name}"}}, fields)


def service(name, *ports, namespace="shop", **spec):
    spec = {"clusterIP": "10.96.0.7", "ports": [{"port": port} for port in ports], **spec}
    return obj("Service", name, namespace, spec=spec)


def workload(name="web", kind="Deployment", *, app=None, pod=None, **fields):
    """Return a workload and its ReplicaSet. ``app``, ``pod`` and ``fields`` change the container, pod spec and object."""
    hashed = {"app": name, "pod-template-hash" if kind == "Deployment" else "rollouts-pod-template-hash": "abc"}
    spec = {"containers": [{**APP, **(app or {})}], **(pod or {})}
    owner = obj(
        kind,
        name,
        metadata={"generation": 3, "annotations": {TEST_ENV: "{}"}},
        spec={"replicas": 2, "template": {"metadata": {"labels": {"app": name, "team": "blue"}}, "spec": spec}},
        status={"observedGeneration": 3 if kind == "Deployment" else "3", "updatedReplicas": 2},
    )
    template = {"metadata": {"labels": {**hashed, "team": "blue"}}, "spec": spec}
    replica_set = obj(
        "ReplicaSet",
        f"{name}-abc",
        metadata={"ownerReferences": [{"kind": kind, "name": name, "uid": owner["metadata"]["uid"]}]},
        spec={"replicas": 2, "selector": {"matchLabels": hashed}, "template": template},
    )
    return [merge(owner, fields), replica_set]


def replica(name="web-abc-1", *, app=None, **fields):
    """Return a running pod of the Deployment shop/web. ``app`` and ``fields`` change its container and the object."""
    owners = [{"kind": "ReplicaSet", "uid": "ReplicaSet-web-abc"}]
    pod = obj(
        "Pod",
        name,
        metadata={"labels": {"app": "web", "pod-template-hash": "abc", "team": "blue"}, "ownerReferences": owners},
        spec={"containers": [{**APP, **(app or {})}]},
        status={"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    )
    return merge(pod, fields)


def web_service(app="web", **spec):
    ports = [{"name": "http", "port": 80, "targetPort": "http"}]
    return service("web", **{"selector": {"app": app}, "ports": ports, **spec})


class Cluster:
    """The API server as the planning reads it. The first object is the target; ``lists`` are other resources.

    ``errors`` holds what listing a kind raises, and ``webhook`` changes a pod that is being admitted.
    """

    def __init__(self, *objects, lists=None, **settings):
        self.objects = objects
        self.lists = lists or {}
        self.settings = ResilienceSettings(**settings)
        self.missing = []
        self.tried = None
        self.clock = self
        self.seconds = 0.0
        self.errors = {}
        self.webhook = lambda _pod: None

    def fault(self, **params):
        first = self.objects[0]
        kind = first["kind"]
        name = first["metadata"]["name"]
        uid = first["metadata"]["uid"]
        target = Target("kubernetes", kind.lower(), uid, name, "shop", f"shop/{kind}/{name}", None, {})
        return Fault(TEST_POD, target, params, hold=timedelta(minutes=30))

    def plan(self, **params):
        return ResilienceTests(self)._plan(self.fault(**params))

    def first_pod(self, **params):
        ResilienceTests(self).prepare(self.fault(**params))
        return self.tried

    def now(self):
        return datetime(2026, 11, 23, tzinfo=UTC)

    def monotonic(self):
        return self.seconds

    def get(self, target):
        return self.find_by_name(target.kind, target.scope, target.name)

    def find_by_name(self, kind, scope, name):
        assert scope or kind == "namespace"
        return next((each for each in self._all(kind, scope) if each["metadata"]["name"] == name), None)

    def _all(self, kind, scope):
        return [each for each in self.objects if (each["kind"].lower(), each["metadata"]["namespace"]) == (kind, scope)]

    def list_namespace(self, kind, scope, labels=""):
        if error := self.errors.get(kind):
            raise error
        return [each for each in self._all(kind, scope) if compile_query(labels)(each["metadata"].get("labels", {}))]

    def listed(self, kind, labels="", fields=(), scope=""):
        found = self.list_namespace(kind, scope, labels)
        if kind == "service" and not scope:
            if error := self.errors.get("all services"):
                raise error
            found = [each for each in self.objects if each["kind"] == "Service"]
        matching = (each for each in found if all(str(at(each, key)).lower() == value.lower() for key, value in fields))
        return {each["metadata"]["uid"]: each for each in matching}

    def list_each(self, resources, scope):
        def within(found):
            if isinstance(found, Exception) or not scope:
                return found
            return [each for each in found if at(each, "metadata.namespace") in (scope, None)]

        return {resource: within(self.lists.get(resource, [])) for resource in resources}

    def resilience_settings(self):
        return self.settings

    def config_maps(self, scope, names):
        found = {each["metadata"]["name"]: each["data"] for each in self._all("configmap", scope)}
        return {name: self.errors.get("configmap", found[name]) for name in names if name in found}

    def missing_permissions(self, _scope, needed, _everywhere):
        listed = [resource for verb, _, resource, _ in needed if verb == "list"]
        return self.missing + [f"list {each}" for each in listed if each.removesuffix("s") in self.errors]

    def admit(self, _kind, manifest):
        self.tried = manifest
        admitted = deepcopy(manifest)
        self.webhook(admitted)
        return admitted


def web(*others, lists=None, settings=None, **changes):
    """Return a cluster with the Deployment, its Service and ``others``."""
    return Cluster(*workload(**changes), web_service(), *others, lists=lists, **(settings or {}))
