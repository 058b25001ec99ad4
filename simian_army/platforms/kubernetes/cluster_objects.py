"""Read, create, patch, evict and delete Kubernetes objects, with preconditions and server-side dry runs."""

from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Any

from msgspec import field

from simian_army.core.model.entities import Identity, Json, Target
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Conflict, Forbidden, Gone, PlatformError, Refused, SimianError, Unknown
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api import batch
from simian_army.platforms.kubernetes.api.cached_lists import CachedLists, Objects
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.errors import decode_object
from simian_army.platforms.kubernetes.api.kinds import PLATFORM, find_kind
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.objects.nodes import NodeZones
from simian_army.platforms.kubernetes.objects.target_reads import CheckedPods
from simian_army.platforms.kubernetes.services.webhooks import WebhookServices
from simian_army.platforms.kubernetes.workloads.finder import Finder

DRY_RUN = (("dryRun", "All"),)
"""The query string for a server-side dry run."""

NO_DRY_RUN = "does not support dry run"
"""The API server's error text when an admission webhook does not support dry-run requests."""

MARGIN = 2.0
"""A safety margin, in seconds, that keeps a write from finishing after this agent's leader lease has expired.

``may_go_on`` allows another write only if the time left on the lease is at least the request timeout plus
this margin.
"""


class ClusterObjects(Value):
    """Reads and changes the objects in one cluster. Thread-safe."""

    settings: ClusterSettings
    client: KubernetesClient
    finder: Finder
    zones: NodeZones
    extensions: WebhookServices
    cached: CachedLists
    time_left: Callable[[], float] = lambda: float("inf")
    interruption: Callable[[], str] = lambda: ""
    name: str = PLATFORM
    checked_pods: CheckedPods = field(default_factory=CheckedPods)
    _known_uids: dict[Identity, str] = field(default_factory=dict)  # by address, until a target is not found

    def get(self, target: Target) -> dict[str, Any] | None:
        obj = self.find_by_name(target.kind, _scope(target), target.name)
        if obj and obj["metadata"].get("uid") == target.id:
            return obj
        self._known_uids.clear()  # a tunnel at the same address may lead to another cluster by now
        return None

    def find_by_name(self, kind: str, scope: str, name: str) -> dict[str, Any] | None:
        call = Call("get", find_kind(kind), scope, name)
        obj = self.client.read_object(call)
        if obj is not None and not isinstance(obj.get("metadata"), dict):
            raise PlatformError(f"{self.client.host}: {call}: the response has no metadata")
        return obj

    def create(self, kind: str, obj: Json) -> dict[str, Any]:
        return self._change(Call("create", find_kind(kind), str(obj["metadata"]["namespace"]), body=obj))

    def try_create(self, kind: str, obj: Json) -> None:
        self._try(_dry_create_call(kind, obj))

    def admit(self, kind: str, obj: Json) -> dict[str, Any] | None:
        call = _dry_create_call(kind, obj)
        body = self._try(call)
        return None if body is None else decode_object(self.client.host, call, body)

    def evict(self, target: Target, grace: int | None = None) -> None:
        self._expect_unchanged(target)
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": target.name, "namespace": target.scope},
            "deleteOptions": _options(target, grace, ""),
        }
        self._change(Call("create", find_kind(target.kind), _scope(target), target.name, "eviction", body=eviction))

    def _expect_unchanged(self, pod: Target) -> None:
        """Verify that a pod has not changed since the guards checked it.

        We avoid using a precondition on the eviction request, because the API server counts the eviction against the
        PodDisruptionBudget even if the precondition fails. That can block other evictions for two minutes.

        Raises:
            Gone, Conflict: the pod was deleted or has changed.
        """
        version = pod.facts.get("resourceVersion")
        if not version:
            return
        # Use a list request, because every agent may list pods, but not every agent may get them.
        query = (("fieldSelector", f"metadata.name={pod.name}"),)
        entries = self.finder.lists.all(Call("list", find_kind(pod.kind), pod.scope, query=query))
        present = next((entry.whole for entry in entries if entry.whole and entry.metadata.uid == pod.id), None)
        if present is None:
            raise Gone(f"{pod} is gone")
        if present["metadata"].get("resourceVersion") != version:
            raise Conflict(f"{pod} has changed since the safety checks ran")

    def delete(self, target: Target, grace: int | None = None, version: str = "") -> None:
        body = {"apiVersion": "v1", "kind": "DeleteOptions", **_options(target, grace, version)}
        self._change(Call("delete", find_kind(target.kind), _scope(target), target.name, body=body))

    def patch(self, target: Target, operations: Sequence[Json]) -> dict[str, Any]:
        try:
            return self._change(patch_call(target, operations))
        except Conflict as error:
            if self.get(target) is None:
                raise Gone(f"{target}: the object was deleted or replaced: {error}") from error
            raise

    def patch_status(self, target: Target, operations: Sequence[Json]) -> None:
        """Apply a JSON patch to the target's ``status`` subresource."""
        self._change(replace(patch_call(target, operations), sub="status"))

    def try_patch(self, target: Target, operations: Sequence[Json]) -> None:
        self._try(replace(patch_call(target, operations), query=DRY_RUN))

    def preview_patch(self, target: Target, operations: Sequence[Json]) -> dict[str, Any]:
        """Return the object as a patch would leave it, after admission control. Nothing is changed.

        Unlike ``try_patch``, this raises an error if the server-side dry run is not possible.
        """
        try:
            return self._change(replace(patch_call(target, operations), query=DRY_RUN))
        except Unknown as error:
            raise _dry_run_failed(error) from error

    def patch_all(self, wishes: Sequence[batch.PatchRequest]) -> list[dict[str, Any] | SimianError | None]:
        return batch.patch_objects(self.patch, wishes, self.client.clock)

    @property
    def clock(self) -> Clock:
        return self.client.clock

    def may_go_on(self) -> bool:
        return not self.reason_to_stop()

    def reason_to_stop(self) -> str:
        if reason := self.interruption():
            return reason
        left = max(0.0, self.time_left())
        needed = self.client.timeout + MARGIN
        return f"the leader lease has {left:.1f} s left, and a change needs {needed:g} s" if left < needed else ""

    def evict_all(self, pods: Sequence[Target], grace: int | None, ends: datetime) -> list[SimianError | None]:
        clock = self.client.clock
        latest = clock.monotonic() + batch.EVICTING

        def reason_to_skip() -> str:
            if clock.now() >= ends:
                return "the fault's deadline passed"
            if clock.monotonic() > latest:
                return f"the earlier evictions took more than {batch.EVICTING:g} s"
            return self.reason_to_stop()

        return batch.evict_pods(lambda pod: self.evict(pod, grace), pods, reason_to_skip)

    def listed(
        self, kind: str, labels: str = "", fields: Sequence[tuple[str, str]] = (), scope: str = ""
    ) -> dict[str, dict[str, Any]]:
        return batch.list_objects(self.finder.lists, kind, labels, fields, scope)

    def list_namespace(self, kind: str, scope: str, labels: str = "") -> list[dict[str, Any]]:
        """Return all objects of a kind in one namespace that match a label query."""
        return self.finder.list_namespace(kind, scope, labels)

    def exists(self, kind: str, scope: str, name: str) -> bool:
        """Return whether an object exists, requesting only the summary row that ``kubectl get`` would print.

        The object's metadata is not fetched, because a Secret's annotations may contain its secret data.
        """
        call = Call("get", find_kind(kind), scope, name, query=(("includeObject", "None"),), table=True)
        return self.client.read_object(call) is not None

    def list_each(self, kinds: Sequence[str], scope: str) -> dict[str, Objects]:
        return self.cached.read(kinds, scope)

    def _change(self, call: Call) -> dict[str, Any]:
        """Send a write request and return the response.

        Raise ``Unknown`` if the response is not a Kubernetes object.
        """
        body = self.client.act(call)
        try:
            answer = decode_object(self.client.host, call, body)
        except PlatformError as error:
            raise Unknown.after(str(error)) from error
        if not isinstance(answer.get("kind"), str):
            raise Unknown.after(f"{self.client.host}: {call}: the response is not a Kubernetes object")
        return answer

    def _try(self, call: Call) -> bytes | None:
        """Send a change as a server-side dry run. Return the response, or None if a dry run is not possible."""
        try:
            return self.client.act(call)
        except Forbidden:
            return None  # read-only users also run `simian why`; `simian check` reports missing permissions
        except Refused as refusal:
            if NO_DRY_RUN not in str(refusal):
                raise
            return None
        except Unknown as error:
            raise _dry_run_failed(error) from error


def _dry_run_failed(error: Unknown) -> PlatformError:
    return PlatformError(f"{error.problem or error}; the request was a dry run, so nothing was changed")


def _dry_create_call(kind: str, obj: Json) -> Call:
    return Call("create", find_kind(kind), str(obj["metadata"]["namespace"]), query=DRY_RUN, body=obj)


def patch_call(target: Target, operations: Sequence[Json]) -> Call:
    """Return the request for a JSON patch that fails if the target has been replaced."""
    same = {"op": "test", "path": "/metadata/uid", "value": target.id}
    return Call("patch", find_kind(target.kind), _scope(target), target.name, body=[same, *operations])


def _scope(target: Target) -> str:
    return target.scope if find_kind(target.kind).namespaced else ""


def _options(target: Target, grace: int | None, version: str) -> dict[str, Any]:
    preconditions = {"uid": target.id, **({"resourceVersion": version} if version else {})}
    return {"preconditions": preconditions, **({} if grace is None else {"gracePeriodSeconds": grace})}
