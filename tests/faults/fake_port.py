"""An in-memory Kubernetes client for testing individual fault kinds, with one target and its related objects."""

import copy
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

from simian_army.core.model.entities import Fault, Json, Mark, Selector, Target
from simian_army.core.model.kubernetes.label_selectors import compile_query
from simian_army.core.plugins.discovery import installed
from simian_army.core.plugins.ports.kubernetes import ExtensionService, ProxyPodSettings
from simian_army.core.util.errors import Conflict, SimianError
from simian_army.embedded.kube.patches import json_patch
from simian_army.platforms.kubernetes.objects.facts import facts_of
from simian_army.testing import FakeClock, OnePort
from tests.marks import signed

NOW = datetime(2026, 1, 1, tzinfo=UTC)
Obj = dict[str, Any]


class FakePort(OnePort):
    """A cluster with one target of ``kind``, whose fields are given by name: ``FakePort("job", spec={...})``.

    ``nearby`` maps a kind to the other objects of the namespace, ``pods`` are what a search finds. ``errors`` maps
    ``create``, ``try_create``, ``try_create pod``, ``delete`` or the uid of a pod that is to be evicted to the error that this raises once.
    """

    obj: Any

    def __init__(self, kind: str, metadata: Json | None = None, nearby: Json | None = None, **fields: Any) -> None:
        namespace = {} if kind == "node" else {"namespace": "shop"}
        given = {"name": "web", **namespace, "uid": "u1", "resourceVersion": "1", **(metadata or {})}
        super().__init__({"metadata": given, **copy.deepcopy(fields)})
        self.kind = kind
        self.clock = FakeClock()
        self.nearby = defaultdict[str, list[Obj]](list, nearby or {})
        self.pods: list[Target] = []
        self.errors: dict[str, SimianError] = {}

    def target(self) -> Target:
        """Return the target as the agent finds it."""
        metadata = self.obj["metadata"]
        group = "" if self.kind == "node" else "shop/Deployment/web"
        place = (metadata["uid"], metadata["name"], metadata.get("namespace", ""), group, NOW)
        return Target(
            "kubernetes", self.kind, *place, metadata.get("labels") or {}, facts=facts_of(self.kind, self.obj)
        )

    def prepare(self, name: str, params: Json | None = None, others: Sequence[Target] = ()) -> tuple[Any, Fault, Mark]:
        """Prepare the fault of this name on the target; return its kind, the fault and its mark. ``others`` are affected,
        too."""
        make: Any = installed("fault")[name].make
        kind = make(self)
        fault = Fault(name, self.target(), params or {}, hold=timedelta(minutes=5), others=others)
        fault = replace(fault, undo=kind.prepare(fault))
        return kind, fault, sign(fault)

    def inject(self, name: str, params: Json | None = None, others: Sequence[Target] = ()) -> tuple[Any, Fault, Mark]:
        """Prepare a fault, and inject it."""
        kind, fault, mark = self.prepare(name, params, others)
        kind.inject(fault, mark)
        return kind, fault, mark

    def list_namespace(self, kind: str, scope: str, labels: str = "") -> list[Obj]:
        matches = compile_query(labels)
        objects = [obj for obj in self.nearby[kind] if obj["metadata"].get("namespace", scope) == scope]
        return copy.deepcopy([obj for obj in objects if matches(obj["metadata"].get("labels") or {})])

    def list_each(self, kinds: Sequence[str], scope: str) -> dict[str, Any]:
        """Return what ``nearby`` has under these names: objects, or an error."""
        return {kind: self.nearby[kind] for kind in kinds}

    def extension_services(self) -> list[ExtensionService]:
        return [ExtensionService("validating webhook policy", "shop", "policy")]

    def find_by_name(self, kind: str, scope: str, name: str) -> Obj | None:
        return next((obj for obj in self.list_namespace(kind, scope) if obj["metadata"]["name"] == name), None)

    def create(self, kind: str, obj: Json) -> Obj:
        self._fail("create")
        name = obj["metadata"]["name"]
        if self.find_by_name(kind, "shop", name):
            raise Conflict(f"{name} exists already")
        created = copy.deepcopy(dict(obj))
        created["metadata"] |= {"uid": f"uid-{name}", "resourceVersion": "1"}
        self.nearby[kind].append(created)
        self.acts.append(("create", name))
        return created

    def try_create(self, kind: str, obj: Json) -> None:
        self._fail("try_create")
        self._fail(f"try_create {kind}")

    def delete(self, target: Target, grace: int | None = None, version: str = "") -> None:
        self._fail("delete")
        if target.id == "u1":
            super().delete(target, grace, version)
            return
        self.nearby[target.kind] = [obj for obj in self.nearby[target.kind] if obj["metadata"]["name"] != target.name]
        self.acts.append(("delete", target.name))

    def find(self, selector: Selector) -> list[Target]:
        return list(self.pods)

    def patch(self, target: Target, operations: Sequence[Json]) -> Obj:
        for obj in self.nearby[target.kind]:
            if obj["metadata"]["uid"] == target.id:
                obj.update(json_patch(copy.deepcopy(obj), [dict(operation) for operation in operations]))
                return obj
        return super().patch(target, operations)

    def evict_all(self, pods: Sequence[Target], grace: int | None, ends: datetime) -> list[SimianError | None]:
        self.acts.append(("evict", [pod.name for pod in pods], grace, ends))
        refused = [self.errors.get(pod.id) for pod in pods]
        evicted = {pod.id for pod, error in zip(pods, refused, strict=True) if error is None}
        self.pods = [pod for pod in self.pods if pod.id not in evicted]
        return refused

    def hog_image(self) -> str:
        return "busybox:1"

    def proxy_pod_settings(self) -> ProxyPodSettings:
        return ProxyPodSettings("army:1", hosts=("db.example",))

    def secrets(self) -> FakePort:
        return self

    def get_secret(self, namespace: str, name: str) -> Obj | None:
        return self.find_by_name("secret", namespace, name)

    def create_secret(self, namespace: str, secret: Json) -> None:
        self.create("secret", secret)

    def delete_secret(self, namespace: str, name: str) -> None:
        self.delete(Target("kubernetes", "secret", "", name, namespace, "", None, {}))

    def _fail(self, call: str) -> None:
        if call in self.errors:
            raise self.errors.pop(call)


def sign(fault: Fault, run: str = "run-1") -> Mark:
    """Return the mark that the agent gives the fault in this run."""
    return replace(signed(b"key", "fleet", run, fault, NOW), about="a test")


def pod(name: str, group: str = "shop/Deployment/web", labels: Mapping[str, str] | None = None, **facts: Any) -> Target:
    """Return a running pod on the node of the target."""
    facts = {"node": "web", "phase": "Running", "mirror": False, "terminating": False, **facts}
    return Target(
        "kubernetes", "pod", f"uid-{name}", name, "shop", group, NOW, labels or {}, (), facts, replaced=bool(group)
    )
