"""A Kubernetes test environment for the conformance suite. Each target is a new object in an embedded API server."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from typing import Any

from simian_army.core.evidence.packets import InjectorSettings
from simian_army.core.model import marks
from simian_army.core.model.entities import NOTHING, Json, Mark, Selector, Target
from simian_army.core.model.resilience.names import POD_PREFIX
from simian_army.core.plugins.ports.kubernetes import CommandResult, ProxyPodSettings
from simian_army.core.util.values import replace
from simian_army.embedded.kube.objects import controller_of, leaving, meta, name_of, space_of, uid_of
from simian_army.embedded.kube.resources import Resource
from simian_army.embedded.kube.store import Key
from simian_army.platforms.kubernetes.api.kinds import KINDS, MAKERS
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.testing.diff import FOREIGN_VALUE, change_again
from simian_army.testing.injector_kubelet import INJECTORS
from simian_army.testing.kubernetes_objects import NAMESPACE, cluster_objects, copy_as, target_objects
from simian_army.testing.recording_server import SETTLE_TIME, RecordingServer, restart_containers
from simian_army.testing.world import OtherPlace

_SERVER_FIELDS = (
    "resourceVersion",
    "generation",
    "managedFields",
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "selfLink",
)
_CONTROLLER_ANNOTATIONS = ("deployment.kubernetes.io/revision",)
_GRANTED_TO_EVERY_FLEET = frozenset(
    {
        ("get", "", "namespaces", ""),
        ("list", "", "nodes", ""),
        # Kubernetes lets every authenticated user check their own permissions.
        *(("create", "authorization.k8s.io", f"selfsubject{kind}reviews", "") for kind in ("access", "rules")),
        *((verb, KINDS[name].group, KINDS[name].plural, "") for name in ("pod", *MAKERS) for verb in ("get", "list")),
    }
)
_EXEC_PERMISSIONS = (("create", "", "pods", "exec"), ("get", "", "pods", "exec"))
"""The permissions that a real API server (1.36) requires for exec; see tests/platforms/kubernetes/test_execution.py."""

_KUBE_SYSTEM = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "kube-system"}}

_IGNORED_KINDS = ("Namespace", "Event", "EndpointSlice", "ServiceAccount", "Lease", "CustomResourceDefinition")


class KubernetesWorld:
    """An embedded Kubernetes cluster with three nodes in three zones.

    ``more`` lists additional objects to create in the cluster. ``like`` maps a target kind to a template object to use
    instead of the default. Each target is a copy of the template with a new name and namespace.
    """

    fleet = "conformance"
    key = b"a key that only tests have"

    def __init__(self, more: Sequence[Json] = (), like: Mapping[str, Json] = NOTHING) -> None:
        self._like = like
        self._seed = [*cluster_objects(), *map(dict, more)]
        self._server = RecordingServer(self._seed)
        self._server.start()
        self._server.settle(SETTLE_TIME)
        self._ports: list[Kubernetes] = []
        self._target_count = 0
        self._objects_of: dict[str, list[dict[str, Any]]] = {}

    def port(self) -> Any:
        """Return a new connection to the embedded cluster.

        The connection's ``exec`` calls run no real commands: ``KubernetesWorld.ran`` simulates them.
        """
        return _PortWithExec(self._connect(), self)

    def target(self, kind: str) -> Target:
        """Create a new target of the given kind.

        For a pod, also create its Deployment. For a node, use a new zone and create two pods on the node.
        """
        self._target_count += 1
        name = f"{kind}-{self._target_count}"
        objects = [copy_as(self._like[kind], name)] if kind in self._like else target_objects(kind, name)
        for obj in objects:
            self._server.apply(obj)
        self._server.settle(SETTLE_TIME)
        labels, names = (f"app={name}", ()) if kind == "pod" else ("", (name,))
        port = self.port()
        (match,) = port.find(Selector(kind, ("*",) if kind == "node" else (NAMESPACE,), labels=labels, names=names))
        target = port.read(match)
        if not isinstance(target, Target):
            raise AssertionError(f"{match} disappeared immediately after it was created")
        self._objects_of[target.id] = objects
        return target

    def look(self) -> Json:
        """Return a snapshot of the cluster's objects, keyed by name.

        Objects that a controller owns, such as ReplicaSets and pods, are included only if they are test targets, or
        the pod of a resilience test.
        """
        objects = [obj for obj in self._all_objects() if not leaving(obj)]
        objects = [
            obj
            for obj in objects
            if controller_of(obj) is None
            or uid_of(obj) in self._objects_of
            or obj["metadata"]["name"].startswith(POD_PREFIX)
        ]
        return {_object_name(obj): _without_server_fields(_without_exited_containers(obj)) for obj in objects}

    def marks(self) -> list[tuple[str, str]]:
        """Return ``(object name, run ID)`` for every object that is marked as having an active fault.

        The run ID is ``?`` if the fault's annotation is missing or cannot be parsed.
        """
        marked = [
            (_marked_name(obj), marks.from_text(marks.mark_text(obj) or ""))
            for obj in self._all_objects()
            if marks.is_marked(obj)
        ]
        return [(name, mark.run if mark else "?") for name, mark in marked]

    def writes(self) -> int:
        """Return the number of successful writes plus the number of commands run in containers."""
        return len(self._server.done)

    def asked(self) -> list[tuple[str, ...]]:
        """Return the verb, group, resource and subresource of each request."""
        return list(self._server.asked)

    def always(self) -> Collection[tuple[str, ...]]:
        """Return the permissions to find and read targets and their annotations. Every installation has these."""
        return _GRANTED_TO_EVERY_FLEET

    def found(self, kinds: Collection[str]) -> Sequence[tuple[Target, Mark | None]]:
        """Return ``(target, mark)`` for each object labelled as having an active fault, like ``Platform.marked``."""
        return list(self._connect(tuple(sorted({*kinds} - {"node", "pod"}))).marked())

    def change(self, target: Target, before: Json) -> None:
        """Simulate a concurrent writer: overwrite each field that differs from ``before``, and add an annotation."""
        old = before.get(str(target), {})

        def change_object(obj: Json) -> dict[str, Any]:
            current = _without_server_fields(obj)
            changed = change_again({key: old.get(key) for key in current}, current)
            annotations = {**(meta(dict(obj)).get("annotations") or {}), "example.invalid/theirs": FOREIGN_VALUE}
            labels = {**(changed["metadata"].get("labels") or {}), **_mark_entries(obj, "labels")}
            body = {key: value for key, value in changed.items() if key not in ("metadata", "status")}
            if containers := (obj.get("spec") or {}).get("ephemeralContainers"):  # no writer can change these
                body["spec"]["ephemeralContainers"] = containers
            return {**obj, **body, "metadata": {**obj["metadata"], "labels": labels, "annotations": annotations}}

        self._update(target, change_object)

    def remove(self, target: Target) -> None:
        """Delete the target immediately, and recreate it under the same name unless a controller will replace it."""
        key = self._key(target)
        self._server.cluster.store.remove(key)
        for obj in self._objects_of.get(target.id, ()):
            if self._key_of(obj) == key:
                self._server.apply(obj)
        self._server.settle(SETTLE_TIME)

    def clear(self, target: Target) -> None:
        """Delete the target and every object that was created for it."""
        for key in [*map(self._key_of, self._objects_of.pop(target.id, ())), self._key(target)]:
            self._server.cluster.store.remove(key)
        self._server.settle(SETTLE_TIME)
        self._disconnect()

    def forge(self, target: Target, mark: Mark) -> None:
        """Add a forged label and annotation to the target, so that it appears to have an active fault."""

        def add_mark(obj: Json) -> dict[str, Any]:
            metadata = obj["metadata"]
            labels = {**(metadata.get("labels") or {}), marks.LABEL: "true"}
            annotations = {**(metadata.get("annotations") or {}), marks.ANNOTATION: marks.to_text(mark)}
            return {**obj, "metadata": {**metadata, "labels": labels, "annotations": annotations}}

        self._update(target, add_mark)

    def strip(self, target: Target) -> None:
        """Remove the fault's mark (a label and an annotation) from the target."""

        def remove_mark(obj: Json) -> dict[str, Any]:
            metadata = {
                key: value
                for key, value in _without_server_fields(obj)["metadata"].items()
                if key in ("labels", "annotations")
            }
            return {**obj, "metadata": {**obj["metadata"], **metadata}}

        self._update(target, remove_mark)

    @contextmanager
    def other_places(self, target: Target) -> Iterator[Sequence[OtherPlace]]:
        """Yield a connection to a second cluster, which has a copy of the target but no record of any fault."""
        server = RecordingServer([])
        server.cluster.random.seed("another cluster")  # the same seed would generate the same UIDs
        server.cluster.store.remove(self._key_of(_KUBE_SYSTEM))
        current = [self._server.cluster.store.get(self._key_of(obj)) for obj in self._objects_of[target.id]]
        with server, closing(Kubernetes.connect(replace(self._settings(), url=server.url))) as port:
            for obj in (_KUBE_SYSTEM, *self._seed, *(_as_new(obj) for obj in current if obj)):
                server.apply(obj)
            yield [OtherPlace("another cluster", port, lambda: len(server.done))]

    def close(self) -> None:
        """Close every connection, and stop the server."""
        self._disconnect()
        self._server.stop()

    def ran(self, target: Target, container: str, argv: Sequence[str]) -> CommandResult:
        """Simulate a command in a container. A command containing ``kill`` restarts the container; others do nothing.

        The embedded server cannot run commands, so no request is sent. Instead, this method adds the exec call directly
        to the server's request log, so that tests can check which permissions the fault used.
        """
        self._server.done.append(_EXEC_PERMISSIONS[0])
        self._server.asked.extend(_EXEC_PERMISSIONS)
        if not any("kill" in word for word in argv):
            return CommandResult(0, "exit code 0")
        self._server.cluster.write(self._key(target), lambda pod: restart_containers(pod, (container,)))
        return CommandResult(137, "exit code 137")

    def _settings(self) -> ClusterSettings:
        return ClusterSettings(
            url=self._server.url,
            embedded=True,
            exec=True,
            namespaces=(NAMESPACE,),
            proxy_pods=ProxyPodSettings(hosts=("*",)),
            injector=InjectorSettings(INJECTORS),
            fleet=self.fleet,
            key=self.key,
        )

    def _connect(self, marked: tuple[str, ...] = ()) -> Kubernetes:
        self._ports.append(Kubernetes.connect(replace(self._settings(), marked=marked)))
        return self._ports[-1]

    def _disconnect(self) -> None:
        while self._ports:
            self._ports.pop().close()

    def _all_objects(self) -> list[dict[str, Any]]:
        resources = [resource for resource in self._server.cluster.kinds.all() if resource.kind not in _IGNORED_KINDS]
        return [obj for kind in resources for obj in self._server.cluster.store.rows(kind.id, "")]

    def _update(self, target: Target, change: Any) -> None:
        self._server.cluster.update(self._resource(target), self._key(target), change)
        self._server.settle(SETTLE_TIME)

    def _resource(self, target: Target) -> Resource:
        target_kind = KINDS[target.kind]
        resource = self._server.cluster.kinds.of(target_kind.api_version, target_kind.name)
        if resource is None:
            raise AssertionError(f"the embedded cluster does not support the kind {target.kind}")
        return resource

    def _key(self, target: Target) -> Key:
        return Key(self._resource(target).id, target.scope, target.name)

    def _key_of(self, obj: dict[str, Any]) -> Key:
        resource = self._server.cluster.kinds.of(obj["apiVersion"], obj["kind"])
        if resource is None:
            raise AssertionError(f"the embedded cluster does not support the kind {obj['kind']}")
        return Key(resource.id, space_of(obj), name_of(obj))


class _PortWithExec:
    """A Kubernetes connection that simulates running commands in containers (``exec``)."""

    def __init__(self, port: Kubernetes, world: KubernetesWorld) -> None:
        self._port = port
        self._world = world

    def __getattr__(self, name: str) -> Any:
        return getattr(self._port, name)

    def run(self, target: Target, container: str, argv: Sequence[str], seconds: float) -> CommandResult:
        """Simulate the command, like ``KubernetesExecPort.run``."""
        del seconds
        return self._world.ran(target, container, argv)


def _object_name(obj: dict[str, Any]) -> str:
    kind = str(obj["kind"]).lower()
    namespace = space_of(obj)
    return f"{kind} {namespace}/{name_of(obj)}" if namespace else f"{kind} {name_of(obj)}"


def _marked_name(obj: dict[str, Any]) -> str:
    """Return the name of an object that has a fault's mark. For a ReplicaSet, also explain how to remove the mark."""
    copied = (
        " (the fault annotation was copied from the Deployment; remove it with "
        "simian_army.copies.remove_replicaset_marks)"
        if obj["kind"] == "ReplicaSet"
        else ""
    )
    return f"{_object_name(obj)}{copied}"


def _without_server_fields(obj: Json) -> dict[str, Any]:
    """Return a copy of an object without the fields that tests should ignore when comparing snapshots.

    These are the status, the metadata that the cluster generates, and the mark that identifies an active fault.

    Faults also add a human-readable annotation, which is ignored only while the mark is present. A test therefore fails
    if a revert removes the mark but leaves that annotation behind.
    """
    metadata = {key: value for key, value in obj["metadata"].items() if key not in _SERVER_FIELDS}
    annotations = (marks.ANNOTATION, *_CONTROLLER_ANNOTATIONS, *((marks.ABOUT,) if marks.is_marked(obj) else ()))
    for field, ours in (("labels", (marks.LABEL,)), ("annotations", annotations)):
        metadata[field] = {key: value for key, value in (metadata.get(field) or {}).items() if key not in ours}
    body = {key: value for key, value in obj.items() if key not in ("metadata", "status")}
    return {**body, "metadata": metadata}


def _without_exited_containers(obj: Json) -> Json:
    """Omit a pod's ephemeral containers that have exited. They never run again, and no revert can remove them."""
    statuses = (obj.get("status") or {}).get("ephemeralContainerStatuses") or ()
    exited = {status["name"] for status in statuses if "terminated" in status["state"]}
    if not exited:
        return obj
    spec = dict(obj["spec"])
    if remaining := [container for container in spec.pop("ephemeralContainers") if container["name"] not in exited]:
        spec["ephemeralContainers"] = remaining
    return {**obj, "spec": spec}


def _as_new(obj: Json) -> dict[str, Any]:
    """Return a copy of the object without its UID, status and marks, so that another cluster accepts it."""
    copy = _without_server_fields(obj)
    del copy["metadata"]["uid"]
    copy["metadata"]["annotations"].pop(marks.ABOUT, None)
    return copy


def _mark_entries(obj: Json, field: str) -> Mapping[str, str]:
    entries = obj["metadata"].get(field) or {}
    return {key: entries[key] for key in (marks.LABEL, marks.ANNOTATION) if key in entries}
