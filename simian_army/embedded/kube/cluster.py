"""Create, update and delete the objects of the embedded Kubernetes cluster.

API requests and controllers make all their changes through this module. The only exception is that the controller
manager removes empty namespaces directly.
"""

from collections.abc import Callable
from datetime import timedelta
from random import Random
from typing import Any

from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value
from simian_army.embedded.kube.defaults import filled
from simian_army.embedded.kube.errors import (
    already_exists,
    bad_request,
    conflict,
    forbidden,
    invalid,
    not_found,
)
from simian_army.embedded.kube.objects import (
    Json,
    finished,
    leaving,
    meta,
    name_of,
    new_uid,
    put,
    spec_of,
    stamp,
    status_of,
    suffix,
    uid_of,
)
from simian_army.embedded.kube.resources import NAMESPACE, POD, Catalogue, Resource
from simian_army.embedded.kube.store import Key, Store, version_of
from simian_army.embedded.kube.validation import check, check_ephemeral_containers, check_update


class WriteOptions(Value):
    """The options for a create, update or delete request.

    ``uid`` and ``version`` are preconditions on the object's UID and resourceVersion. ``dry`` requests a dry run, and
    ``grace`` is the deletion grace period in seconds.
    """

    dry: bool = False
    uid: str = ""
    version: str = ""
    grace: int | None = None


DEFAULT = WriteOptions()
AT_ONCE = WriteOptions(grace=0)


class Cluster:
    """Holds the embedded cluster's state, with methods to create, read, update and delete its objects.

    Every method is atomic. ``random`` is used to generate names and UIDs.
    """

    def __init__(self, clock: Clock, random: Random) -> None:
        self.store = Store()
        self.kinds = Catalogue()
        self.clock = clock
        self.random = random
        self.lock = self.store.lock
        self.store.listen(self.kinds.learn)

    def now(self) -> str:
        """Return the current time as a Kubernetes timestamp."""
        return stamp(self.clock.now())

    def get(self, resource: Resource, namespace: str, name: str) -> Json:
        """Return the object with this namespace and name.

        Raises:
            ApiError: 404 if the object does not exist.
        """
        found = self.store.get(Key(resource.id, namespace, name))
        if found is None:
            raise not_found(resource, name)
        return found

    def create(self, resource: Resource, namespace: str, obj: Json, options: WriteOptions = DEFAULT) -> Json:
        """Store a new object. Its status is dropped, unless the object is a node.

        Raises:
            ApiError: 403, 404 (the namespace does not exist), 409 (the name is taken), 422.
        """
        if resource.status and resource.id != "nodes":
            obj = {key: value for key, value in obj.items() if key != "status"}
        return self.create_with_status(resource, namespace, obj, options)

    def create_with_status(
        self, resource: Resource, namespace: str, obj: Json, options: WriteOptions = DEFAULT
    ) -> Json:
        """Store a new object as ``create`` does, but keep its status."""
        with self.lock:
            new = self._with_metadata(resource, namespace, obj)
            key = Key(resource.id, namespace, name_of(new))
            self._expect_active_namespace(namespace, resource, key.name)
            new = filled(resource, new, meta(new)["creationTimestamp"])
            if resource.id == POD.id:
                new = self._with_pull_secrets(namespace, new)
            check(resource, new)
            if self.store.get(key) is not None:
                raise already_exists(resource, key.name)
            return new if options.dry else self.store.put(key, new)

    def update(
        self,
        resource: Resource,
        key: Key,
        change: Callable[[Json], Json],
        options: WriteOptions = DEFAULT,
        sub: str = "",
    ) -> Json:
        """Replace an object with ``change(old_object)``, and return the result.

        ``sub`` is the subresource being updated. The object's status can be changed only if ``sub`` is ``status``.

        Raises:
            ApiError: the object does not exist (404), there is a conflict (409), or the change is invalid (422).
        """
        with self.lock:
            old = self.get(resource, key.namespace, key.name)
            new = self._updated(resource, old, change(old), sub)
            if new == old:
                return old
            if options.dry:
                return new
            if leaving(new) and not meta(new).get("finalizers") and not self._lingers(resource, new):
                self.store.put(key, new)
                return self.store.remove(key) or new
            return self.store.put(key, new)

    def write(self, key: Key, change: Callable[[Json], Json]) -> None:
        """Replace an object with the result of ``change``, without validation. Controllers use this.

        Does nothing if the object is gone or has not changed.
        """
        with self.lock:
            old = self.store.get(key)
            if old is None:
                return
            new = change(old)
            if new != old:
                self.store.put(key, new)

    def delete(self, resource: Resource, key: Key, options: WriteOptions = DEFAULT) -> tuple[Json, bool]:
        """Delete an object, or mark it as terminating. Return the object, and whether it has been removed.

        Raises:
            ApiError: the object does not exist (404), or a precondition failed (409).
        """
        with self.lock:
            old = self.get(resource, key.namespace, key.name)
            _check_preconditions(resource, old, options)
            kept = [*(meta(old).get("finalizers") or ())]
            grace = self._grace(resource, old, options)
            if not kept and not grace and resource != NAMESPACE:
                return (old, True) if options.dry else (self.store.remove(key) or old, True)
            new = self._begin_deletion(resource, old, grace, kept)
            if options.dry or new == old:
                return new, False
            return self.store.put(key, new), False

    def _begin_deletion(self, resource: Resource, old: Json, grace: int, kept: list[str]) -> Json:
        new = put(old, ("metadata", "finalizers"), kept) if kept else old
        sooner = grace < meta(old).get("deletionGracePeriodSeconds", grace + 1)
        if leaving(old) and not sooner:
            return new
        moment = stamp(self.clock.now() + timedelta(seconds=grace))
        changed = {**meta(new), "deletionTimestamp": moment, "deletionGracePeriodSeconds": grace}
        if "generation" in changed:
            changed["generation"] += 1
        if resource == NAMESPACE:
            new = put(new, ("status", "phase"), "Terminating")
        return {**new, "metadata": changed}

    def _grace(self, resource: Resource, pod: Json, options: WriteOptions) -> int:
        if resource != POD or not spec_of(pod).get("nodeName") or finished(pod):
            return 0
        grace = spec_of(pod).get("terminationGracePeriodSeconds", 30) if options.grace is None else options.grace
        before: int | Any = meta(pod).get("deletionGracePeriodSeconds", grace)
        return min(int(grace), before)

    @staticmethod
    def _lingers(resource: Resource, obj: Json) -> bool:
        """Return True if this object stays in the Terminating state after deletion, until a controller removes it."""
        if resource == NAMESPACE:
            return bool(spec_of(obj).get("finalizers"))
        return resource == POD and bool(meta(obj).get("deletionGracePeriodSeconds"))

    def _with_metadata(self, resource: Resource, namespace: str, obj: Json) -> Json:
        given = meta(obj)
        name = given.get("name") or (given["generateName"] + suffix(self.random) if given.get("generateName") else "")
        if not name:
            raise invalid(resource, "", "metadata.name", "Required value: name or generateName is required")
        if given.get("resourceVersion"):
            raise bad_request("resourceVersion should not be set on objects to be created")
        if given.get("namespace", namespace) != namespace:
            raise bad_request("the namespace of the provided object does not match the namespace sent on the request")
        stamps: Json = {"name": name, "uid": new_uid(self.random), "creationTimestamp": self.now()}
        if namespace:
            stamps["namespace"] = namespace
        if resource.generation:
            stamps["generation"] = 1
        mine = {k: v for k, v in given.items() if k not in ("deletionTimestamp", "deletionGracePeriodSeconds")}
        head = {"apiVersion": resource.api_version, "kind": resource.kind}
        return {**head, **obj, **head, "metadata": {**mine, **stamps}}

    def _with_pull_secrets(self, namespace: str, pod: Json) -> Json:
        """Copy a ServiceAccount's pull Secrets into a pod that lists none, as the ServiceAccount admission does."""
        account = self.store.get(Key("serviceaccounts", namespace, str(spec_of(pod)["serviceAccountName"]))) or {}
        if spec_of(pod).get("imagePullSecrets") or not account.get("imagePullSecrets"):
            return pod
        return put(pod, ("spec", "imagePullSecrets"), account["imagePullSecrets"])

    def _expect_active_namespace(self, namespace: str, resource: Resource, name: str) -> None:
        if not resource.namespaced:
            return
        space = self.get(NAMESPACE, "", namespace)
        if leaving(space):
            raise forbidden(
                resource, name, f"unable to create new content in namespace {namespace} because it is being terminated"
            )

    def _updated(self, resource: Resource, old: Json, new: Json, sub: str) -> Json:
        name = name_of(old)
        _must_be_the_same(resource, old, new)
        if version_of(new) not in ("", version_of(old)):
            raise conflict(resource, name)
        if uid_of(new) not in ("", uid_of(old)):
            raise invalid(resource, name, "metadata.uid", f'Invalid value: "{uid_of(new)}": field is immutable')
        if sub == "status":
            return {**old, "status": status_of(new)}
        if resource == POD and sub == "ephemeralcontainers":
            containers = spec_of(new).get("ephemeralContainers") or []
            check_ephemeral_containers(old, containers)
            return put(old, ("spec", "ephemeralContainers"), containers)
        fixed = (
            "uid",
            "creationTimestamp",
            "deletionTimestamp",
            "deletionGracePeriodSeconds",
            "generation",
            "namespace",
        )
        held = {key: meta(old)[key] for key in (*fixed, "resourceVersion") if key in meta(old)}
        kept = {key: value for key, value in meta(new).items() if value or key not in ("labels", "annotations")}
        new = {**new, "apiVersion": old["apiVersion"], "kind": old["kind"], "metadata": {**kept, **held}}
        if resource.status:
            new = {**new, "status": old["status"]} if "status" in old else {k: new[k] for k in new if k != "status"}
        check_update(resource, old, new)
        if resource.generation and _body(old) != _body(new):
            new = put(new, ("metadata", "generation"), meta(old).get("generation", 0) + 1)
        return new


def _must_be_the_same(resource: Resource, old: Json, new: Json) -> None:
    """Check that an update does not change the object's name, namespace or kind."""
    name = name_of(old)
    new_name = name_of(new)
    namespace = meta(old).get("namespace", "")
    if new_name != name:
        raise bad_request(f"the name of the object ({new_name}) does not match the name on the URL ({name})")
    if meta(new).get("namespace", namespace) != namespace:
        raise bad_request("the namespace of the provided object does not match the namespace sent on the request")
    if new.get("kind", old["kind"]) != old["kind"]:
        raise invalid(resource, name, "kind", f'Invalid value: "{new["kind"]}": must be {old["kind"]}')


def _body(obj: Json) -> Json:
    return {key: value for key, value in obj.items() if key not in ("metadata", "status")}


def _check_preconditions(resource: Resource, old: Json, options: WriteOptions) -> None:
    name = name_of(old)
    uid = uid_of(old)
    version = version_of(old)
    # Both messages copy the real API server's wording.
    if options.uid and options.uid != uid:
        why = f"the UID in the precondition ({options.uid}) does not match the UID in record ({uid}). "
        raise conflict(resource, name, why + "The object might have been deleted and then recreated")
    if options.version and options.version != version:
        why = (
            f"the ResourceVersion in the precondition ({options.version}) does not match the ResourceVersion in record "
        )
        raise conflict(resource, name, f"{why}({version}). The object might have been modified")
