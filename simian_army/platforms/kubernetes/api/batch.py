"""Bulk operations on Kubernetes objects: list many at once, and send patches and evictions in parallel."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from typing import Any

from simian_army.core.model.entities import Json, Target
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Refused, SimianError
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.kinds import find_kind
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.request import Call

AT_ONCE = 8
"""The maximum number of concurrent evictions."""

PATCHES_AT_ONCE = 32
"""The maximum number of concurrent patches.

On a real API server, reverting 1,000 faults was 40% faster with 32 than with 8.
"""

SENDING = 10.0
"""The time limit for sending a batch of patches, in seconds. Unsent patches are left for the caller's next attempt."""

EVICTING = 120.0
"""The time limit for sending a batch of evictions, in seconds. Any remaining pods are not evicted.

The guards checked the pods before the first eviction, and their decision becomes outdated while a slow batch is sent.
"""

type Patch = Callable[[Target, Sequence[Json]], dict[str, Any]]
type PatchRequest = tuple[Target, Sequence[Json]]


def list_objects(
    lists: ObjectLists, kind: str, labels: str, fields: Sequence[tuple[str, str]], scope: str = ""
) -> dict[str, dict[str, Any]]:
    """Return all matching objects of a kind, by UID. ``scope`` is the namespace, unless the kind is cluster-scoped.

    Raises:
        PlatformError: the complete list could not be fetched.
    """
    selectors = [("labelSelector", labels), ("fieldSelector", ",".join(f"{key}={value}" for key, value in fields))]
    call = replace(Call("list", find_kind(kind), scope), query=tuple((key, value) for key, value in selectors if value))
    return {entry.metadata.uid: entry.whole for entry in lists.all(call) if entry.whole}


def patch_objects(
    patch: Patch, requests: Sequence[PatchRequest], clock: Clock
) -> list[dict[str, Any] | SimianError | None]:
    """Send each patch once, without retries.

    Each result is the patched object, the error, or None if time ran out before the patch was sent.
    """
    deadline = clock.monotonic() + SENDING
    return send_all(lambda request: patch(*request), requests, lambda: clock.monotonic() <= deadline, PATCHES_AT_ONCE)


def evict_pods(
    evict: Callable[[Target], None], pods: Sequence[Target], reason_to_skip: Callable[[], str]
) -> list[SimianError | None]:
    """Evict pods, without retries, unless ``reason_to_skip`` returns a reason.

    Return one item per pod: None if the pod was evicted, or an error if its eviction failed or was skipped.
    """

    def send(pod: Target) -> None:
        if reason := reason_to_skip():
            raise Refused(f"eviction skipped: {reason}")
        evict(pod)

    return send_all(send, pods, lambda: True)


def send_all[T, U](
    act: Callable[[T], U], items: Sequence[T], may_send: Callable[[], bool], at_once: int = AT_ONCE
) -> list[U | SimianError | None]:
    """Call ``act`` once for each item, in parallel, and return each call's result or error.

    If ``may_send`` returns False, the item is skipped and its result is None.
    """

    def send(item: T) -> U | SimianError | None:
        try:
            return act(item) if may_send() else None
        except SimianError as error:
            return error

    caller = copy_context()  # holds the fault's waiver, on which ``may_send`` depends
    with ThreadPoolExecutor(at_once, "sending") as pool:
        return list(pool.map(lambda item: caller.copy().run(send, item), items))
