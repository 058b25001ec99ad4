"""Cache metadata lists and refresh them with watches, which cost the API server far less than listing again.

Each watch is a short request for all changes since the list was cached, and the API server ends it after a few seconds.
The result is used only if the server confirms at the end that nothing is missing. The objects are listed again if
that confirmation does not arrive, if the history has expired (410), or if watching is forbidden.
"""

from collections.abc import Callable, Collection, Generator
from concurrent.futures import wait
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from typing import Annotated, Any, ClassVar

import msgspec
from msgspec import Struct

from simian_army.core.util.conversion import Decoder, create_decoder
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.log import info
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.client import OnOpen
from simian_army.platforms.kubernetes.api.errors import decode_response
from simian_army.platforms.kubernetes.api.kinds import KINDS, MAKERS, NAMESPACE, POD
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.metadata import WHOLE, Entry, SharedLabels
from simian_army.platforms.kubernetes.api.request import Call

WATCH_SECONDS = 3
"""The timeout for each watch request, in seconds.

The API server sends a final bookmark event two seconds before the timeout, to confirm that no changes were missed. With
a shorter timeout, that event would not arrive.
"""

LEAST_LEAD = timedelta(seconds=WATCH_SECONDS + 0.5)
"""How long it takes to refresh the cache of Kubernetes objects.

The agent looks up targets ahead of each scheduled run. If the run would start before a refresh could finish, the agent
bypasses the cache and lists the objects directly.
"""

MANY = 16
"""The maximum number of Kubernetes watches that one search for targets may open.

Each watch needs its own connection, so a search that would exceed this limit uses plain list requests instead.
"""

WATCHED = frozenset({POD, NAMESPACE, *(KINDS[name] for name in MAKERS)})
"""The kinds that are cached and watched, because their lists can be large. Other kinds are listed every time."""

KEEP = 900.0
"""Seconds after which an unused cached list is dropped. The API server's watch history has expired by then anyway."""


class Copy(Value):
    """The cached result of a list request, with the objects keyed by UID.

    The objects are at least as recent as the resourceVersion ``version``. ``since`` is when they were requested, in
    seconds on the monotonic clock.
    """

    version: int
    entries: dict[str, Entry]
    since: float


class _Metadata(Struct, rename="camel"):
    resource_version: Annotated[str, msgspec.Meta(pattern="^[0-9]+$")]


class _Versioned(Struct):
    metadata: _Metadata


class _Event(Struct):
    type: str
    object: msgspec.Raw


_versioned = create_decoder(_Versioned)
_event = create_decoder(_Event)


class WatchEvent(Value):
    """A watch event. Events arrive in version order.

    A bookmark has no ``entry``: it only confirms that there were no other changes up to its version.
    """

    version: int
    entry: Entry | None = None
    is_deleted: bool = False


def current_version(lists: ObjectLists, call: Call) -> int:
    """Return the cluster's current resourceVersion."""
    request = Call("list", call.kind, call.scope, query=(("limit", "1"),))
    body = lists.client.read(request)
    return int(decode_response(lists.client.host, request, body, _versioned).metadata.resource_version)


def stream_changes(  # noqa: PLR0913, PLR0917 - most callers need only four
    lists: ObjectLists,
    call: Call,
    version: int,
    seconds: int,
    whole: Decoder[Any] = WHOLE,
    on_open: OnOpen | None = None,
) -> Generator[WatchEvent]:
    """Watch the objects selected by ``call`` for up to ``seconds``. Yield each change newer than ``version``.

    ``whole`` is the JSON decoder for full objects, as in ``ObjectLists.collect``.

    Raises:
        Forbidden, PlatformError: the watch failed, so some changes may have been missed.
    """
    request = _watch_call(call, version, seconds)
    for line in lists.client.stream(request, seconds, on_open):
        yield _parse_change(lists, request, line, whole)


def _watch_call(call: Call, version: int, seconds: int) -> Call:
    watch = {
        "watch": "true",
        "allowWatchBookmarks": "true",
        "resourceVersion": str(version),
        "timeoutSeconds": str(seconds),
    }
    return replace(call, verb="watch", query=(*call.query, *watch.items()))


def _parse_change(lists: ObjectLists, call: Call, line: bytes, whole: Decoder[Any] = WHOLE) -> WatchEvent:
    event = decode_response(lists.client.host, call, line, _event)
    if event.type == "ERROR":  # usually 410: the watch history has expired
        raise PlatformError(f"{call}: the API server ended the watch: {bytes(event.object).decode()}")
    version = int(decode_response(lists.client.host, call, event.object, _versioned).metadata.resource_version)
    if event.type == "BOOKMARK":
        return WatchEvent(version)
    entry = lists.forms.with_annotations(decode_response(lists.client.host, call, event.object, lists.forms.one))
    if not call.partial:
        entry = Entry(entry.metadata, decode_response(lists.client.host, call, event.object, whole))
    return WatchEvent(version, entry, event.type == "DELETED")


@dataclass(slots=True)
class Copies:
    """Caches the results of list requests to one cluster, and refreshes them with watches.

    Threads may share the cache. At worst, a race discards a cached list, which is then fetched again.

    ``patience`` is how long to wait for the watches, in seconds. ``trouble`` explains why the last refresh failed, and
    is empty if it succeeded.
    """

    lists: ObjectLists
    patience: float = WATCH_SECONDS + 1.0
    trouble: str = field(default="", init=False)
    _copies: dict[Call, Copy] = field(default_factory=dict, init=False)

    def list(self, call: Call) -> Copy:
        """List all objects and cache the result.

        Raises:
            Forbidden, PlatformError: the full list could not be fetched.
        """
        # Read the version before listing, so that a watch from it cannot miss a change made during the list.
        now = self._now()
        version = current_version(self.lists, call)
        copy = Copy(version, {entry.metadata.uid: entry for entry in self.lists.all(call)}, now)
        self._copies[call] = copy
        return copy

    def update(self, calls: Collection[Call]) -> dict[Call, Copy]:
        """Use watch requests to update the cached results of the list requests in ``calls``.

        Return the updated results, omitting any that could not be updated.
        """
        now = self._now()
        self._copies = {call: copy for call, copy in self._copies.copy().items() if now - copy.since < KEEP}
        copies = {call: copy for call in calls if (copy := self._copies.get(call))}
        updates = {call: in_background(partial(self._update, call, copy)) for call, copy in copies.items()}
        ended, hanging = wait(updates.values(), self.patience)
        errors = [str(error) for update in ended if (error := update.exception())]
        trouble = "a watch request timed out" if hanging else "".join(errors[:1])
        if trouble and not self.trouble:
            info("no watch", why=trouble, next="falling back to list requests")
        self.trouble = trouble
        updated = {
            call: update.result() for call, update in updates.items() if update in ended and not update.exception()
        }
        self._copies |= updated
        return updated

    def _update(self, call: Call, copy: Copy) -> Copy:
        """Fetch the changes made since a list was cached, and return an updated copy of the list.

        Raises:
            Forbidden, PlatformError: the changes cannot be read from the API server.
        """
        now = self._now()
        version = current_version(self.lists, call)
        if copy.version >= version:  # in that case the server would send nothing, not even a bookmark
            return replace(copy, since=now)
        request = _watch_call(call, copy.version, WATCH_SECONDS)
        entries = copy.entries.copy()
        reached = 0
        for line in self.lists.client.act(request).splitlines():
            change = _parse_change(self.lists, request, line)
            reached = change.version
            if change.entry and change.is_deleted:
                entries.pop(change.entry.metadata.uid, None)
            elif change.entry:
                entries[change.entry.metadata.uid] = change.entry
        if reached < version:
            raise PlatformError(f"{request}: the watch ended early, at resourceVersion {reached} instead of {version}")
        share = SharedLabels().share
        for entry in entries.values():
            share(entry)
        return Copy(reached, entries, now)

    def _now(self) -> float:
        return self.lists.client.clock.monotonic()


@dataclass(slots=True)
class CopiedLists(ObjectLists):
    """An ``ObjectLists`` that caches metadata lists, to speed up a target search that runs repeatedly.

    Each cached list needs its own watch, so caching is turned off if the search uses more than ``MANY`` lists.
    """

    separate: ClassVar[int] = 3
    copies: Copies = field(kw_only=True)
    _current: dict[Call, Copy] = field(default_factory=dict, init=False)
    _used: set[Call] = field(default_factory=set, init=False)
    _too_many: bool = field(default=False, init=False)

    @classmethod
    def of(cls, copies: Copies) -> CopiedLists:
        """Create an instance that lists objects from ``copies``, the watch cache.

        Use a new instance for each target search.
        """
        lists = copies.lists
        return cls(lists.client, lists.page_size, lists.forms, copies=copies)

    def update(self) -> None:
        """Refresh the cached lists that have been used since the previous update."""
        used = self._used
        self._used = set()
        self._too_many = len(used) > MANY
        self._current = {} if self._too_many else self.copies.update(used)

    def collect[T](self, call: Call, keep: Callable[[Entry], T | None], whole: Decoder[Any] = WHOLE) -> list[T]:
        is_copied = call.partial and call.kind in WATCHED
        if is_copied:
            self._used.add(call)
        if self._too_many or not is_copied:
            return self.copies.lists.collect(call, keep, whole)
        copy = self._current.get(call) or self.copies.list(call)
        self._current[call] = copy
        return [kept for entry in copy.entries.values() if (kept := keep(entry)) is not None]
