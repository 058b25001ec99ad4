"""Handle watches in the embedded API server: stream every change since a resource version, until the timeout."""

import queue
import threading
from collections.abc import Callable, Iterator
from typing import Any

from simian_army.core.util.values import Value
from simian_army.embedded.kube.cluster import Cluster
from simian_army.embedded.kube.errors import bad_request, expired
from simian_army.embedded.kube.read import PARTIAL, PARTIAL_LIST, page, shaped
from simian_army.embedded.kube.request import Route, number
from simian_army.embedded.kube.selectors import selects
from simian_army.embedded.kube.store import StoreEvent, TooOld

type Json = dict[str, Any]
DEFAULT_TIMEOUT = 1800.0  # seconds
POLL_INTERVAL = 0.1  # seconds between checks for server shutdown
BOOKMARK = 2.0  # a bookmark event is sent this many seconds before the watch times out


def watch(
    cluster: Cluster, route: Route, query: dict[str, str], wanted: str, stopping: threading.Event
) -> Iterator[Json]:
    """Start a watch, and return an iterator that yields each matching event as it occurs.

    ``wanted`` is the response format that the client requested, such as metadata only.

    Raises:
        ApiError: 400 if the query is invalid; 410 if the version is too old.
    """
    if route.name or query.get("sendInitialEvents"):
        raise bad_request("the embedded API server does not support single-object watches or sendInitialEvents")
    match = selects(route.resource, query.get("labelSelector", ""), query.get("fieldSelector", ""))
    seconds = float(number(query, "timeoutSeconds") or DEFAULT_TIMEOUT)
    form = PARTIAL if wanted == PARTIAL_LIST else wanted
    changes: queue.SimpleQueue[StoreEvent] = queue.SimpleQueue()
    # List and subscribe under one lock, so that no change is missed or sent twice.
    with cluster.lock:
        first = _first(cluster, route, query, match)
        cluster.store.listen(changes.put)
    bookmark = query.get("allowWatchBookmarks") == "true" and seconds > BOOKMARK
    return _events(_Watch(cluster, route, match, form, stopping, seconds, bookmark), first, changes)


class _Watch(Value):
    cluster: Cluster
    route: Route
    match: Callable[[Json], bool]
    form: str
    stopping: threading.Event
    seconds: float
    bookmark: bool


def _events(request: _Watch, first: list[tuple[str, Json]], changes: queue.SimpleQueue[StoreEvent]) -> Iterator[Json]:
    cluster = request.cluster
    route = request.route
    match = request.match
    form = request.form
    ends = cluster.clock.monotonic() + request.seconds
    bookmark_due = ends - BOOKMARK if request.bookmark else float("inf")
    try:
        for kind, obj in first:
            yield {"type": kind, "object": shaped(cluster, obj, form, route.resource)}
        while not request.stopping.is_set() and cluster.clock.monotonic() < ends:
            try:
                change = changes.get(timeout=POLL_INTERVAL)
            except queue.Empty:
                if cluster.clock.monotonic() >= bookmark_due and (version := _version(cluster, changes)):
                    yield {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": str(version)}}}
                    bookmark_due = float("inf")
                continue
            event = _event_of(change, route, match)
            if event:
                yield {"type": event[0], "object": shaped(cluster, event[1], form, route.resource)}
    finally:
        cluster.store.forget(changes.put)


def _version(cluster: Cluster, changes: queue.SimpleQueue[StoreEvent]) -> int:
    """Return the cluster's current resource version if the watcher is up to date.

    Return 0 if ``changes`` still holds events that have not been sent to the watcher.
    """
    with cluster.lock:
        return cluster.store.version if changes.empty() else 0


def _first(cluster: Cluster, route: Route, query: dict[str, str], match: Any) -> list[tuple[str, Json]]:
    version = query.get("resourceVersion", "")
    if version in ("", "0"):
        plain = {key: value for key, value in query.items() if key in ("labelSelector", "fieldSelector")}
        return [("ADDED", obj) for obj in page(cluster, route, plain)[0]]
    try:
        changes = cluster.store.since(number(query, "resourceVersion") or 0)
    except TooOld as error:  # the message copies the real API server's wording
        raise expired(f"too old resource version: {version}") from error
    events = (_event_of(change, route, match) for change in changes)
    return [event for event in events if event]


def _event_of(change: StoreEvent, route: Route, match: Any) -> tuple[str, Json] | None:
    if change.key.resource != route.resource.id or route.namespace not in ("", change.key.namespace):
        return None
    before = change.old is not None and match(change.old)
    after = change.type != "DELETED" and match(change.obj)
    if not before and not after:
        return None
    if before and after:
        return "MODIFIED", change.obj
    return ("ADDED" if after else "DELETED"), change.obj
