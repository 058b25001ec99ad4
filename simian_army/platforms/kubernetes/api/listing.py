"""List Kubernetes objects with pagination, and look up objects' metadata by name or owner reference."""

import threading
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from typing import Any, ClassVar

import msgspec

from simian_army.core.util.conversion import Decoder
from simian_army.core.util.errors import Gone, PlatformError
from simian_army.core.util.log import info, warn
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.errors import Expired, decode_object
from simian_army.platforms.kubernetes.api.kinds import Kind
from simian_army.platforms.kubernetes.api.metadata import (
    PLAIN,
    WHOLE,
    Entry,
    Meta,
    MetadataParser,
    OwnerRef,
    Page,
    parse_metadata,
    parse_page,
)
from simian_army.platforms.kubernetes.api.protobuf import MAGIC, MetadataDecoder, next_page, parse_protobuf_page
from simian_army.platforms.kubernetes.api.request import FEW, Call
from simian_army.platforms.kubernetes.api.settings import PAGE_SIZE

AT_ONCE = 3
"""The maximum number of concurrent Kubernetes API requests in one search or check."""

METADATA_PAGE_SIZE = 2000
"""The default page size for list requests that fetch only metadata.

Metadata is small, so this many entries take no more space than a normal page of full objects. Smaller pages would be
slower, because the API server sorts all objects again for each page.
"""

PAGES_AHEAD = 2
"""The number of pages that may be prefetched while one is parsed."""

MOST_WARNINGS = 10_000
"""The maximum number of read failures to remember in order to suppress duplicate warnings.

Without a limit, the entries for deleted objects would accumulate forever.
"""

_RESTARTS = 3


class PageReader(msgspec.Struct):
    """Fetches the pages of a paginated Kubernetes list request.

    A protobuf response begins with the continue token, so the next page is requested before the current one has fully
    arrived.
    """

    client: KubernetesClient
    call_for_page: Callable[[str], Call]
    pool: ThreadPoolExecutor
    begun: dict[str, Future[bytes]] = msgspec.field(default_factory=dict)

    def read(self, position: str) -> bytes:
        """Return the page for this continue token, or the first page if the token is empty.

        Raises:
            Forbidden, Gone, PlatformError: the page cannot be read.
        """
        page = self.begun.pop(position, None)
        return page.result() if page else self._read(position)

    def _read(self, position: str) -> bytes:
        return self.client.read(self.call_for_page(position), self._begin_next)

    def _begin_next(self, start: bytes) -> None:
        position = next_page(start)
        if position and position not in self.begun and len(self.begun) < PAGES_AHEAD:
            self.begun[position] = self.pool.submit(self._read, position)


class ReadWarnings(msgspec.Struct):
    """Logs a warning when a read fails, and suppresses duplicates. Thread-safe.

    A failure is logged again only if its reason changes, or if the read has succeeded in between.
    """

    _reasons: dict[Hashable, str] = msgspec.field(default_factory=dict)
    _lock: threading.Lock = msgspec.field(default_factory=threading.Lock)

    def note(self, what: Hashable, reason: str, **words: str) -> None:
        """Record the result of reading ``what``, and log a warning if the failure is new.

        ``reason`` is the error message, or empty if the read succeeded. ``words`` are extra fields for the log entry.
        """
        with self._lock:
            before = self._reasons.pop(what, "")
            if reason:
                self._reasons[what] = reason
            if len(self._reasons) > MOST_WARNINGS:
                del self._reasons[next(iter(self._reasons))]  # the least recently tried
        if reason and reason != before:
            warn("unreadable", **words, reason=reason)


@dataclass(slots=True)
class ObjectLists:
    """Lists objects from one API server. ``unreadable`` is a running count of objects that could not be parsed.

    ``separate`` is the maximum number of namespaces to list individually. Beyond that, one cluster-wide list is used.
    """

    separate: ClassVar[int] = 16
    client: KubernetesClient
    page_size: int
    forms: MetadataParser = PLAIN
    unreadable: int = field(default=0, init=False)
    warnings: ReadWarnings = field(default_factory=ReadWarnings, init=False)

    def all(self, call: Call) -> list[Entry]:
        """Return every object that matches the list request ``call``.

        Objects that cannot be parsed are skipped and counted, and their names are logged.

        Raises:
            Forbidden, PlatformError: the complete list could not be fetched.
        """
        return self.collect(call, lambda entry: entry)

    def collect[T](self, call: Call, keep: Callable[[Entry], T | None], whole: Decoder[Any] = WHOLE) -> list[T]:
        """List objects, call ``keep`` on each one, and return the results that are not None.

        Only one page of full objects is in memory at a time. For an optional custom resource whose CRD is not
        installed, the result is empty.

        ``whole`` is the JSON decoder for full objects. A TypedDict decoder is much faster than the default, because it
        skips undeclared fields.

        Raises:
            Forbidden, PlatformError: the list could not be read completely.
        """
        for restarts_left in range(_RESTARTS, -1, -1):
            try:
                return self._pages(call, keep, whole)
            except Expired:
                if not restarts_left:
                    raise
                info("restarted", call=str(call), reason="410: the continue token has expired")
            except Gone:
                if call.kind and call.kind.optional:
                    return []
                raise
        raise PlatformError(f"{self.client.host}: {call}: not tried")

    def collect_each[T](
        self, calls: Sequence[Call], keep: Callable[[Entry], T | None], whole: Decoder[Any] = WHOLE
    ) -> list[list[T]]:
        """Run ``collect`` for several list requests in parallel, and return the results in order."""
        return run_in_parallel(lambda call: self.collect(call, keep, whole), calls)

    def _pages[T](self, call: Call, keep: Callable[[Entry], T | None], whole: Decoder[Any]) -> list[T]:
        decoder = MetadataDecoder(self.forms)
        found: list[T] = []
        unreadable: list[str] = []
        token = ""
        pool = ThreadPoolExecutor(PAGES_AHEAD, "pages")
        try:
            reader = PageReader(self.client, partial(self._call_for_page, call), pool)
            while True:
                page = self._parse_page(call, reader.read(token), whole, decoder)
                found.extend(kept for entry in page.entries if (kept := keep(entry)) is not None)
                unreadable.extend(page.unreadable)
                if not page.next:
                    break
                if page.next == token:
                    raise PlatformError(
                        f"{self.client.host}: {call}: pagination failed: the server sent a duplicate continue token"
                    )
                token = page.next
        finally:
            pool.shutdown(wait=False, cancel_futures=True)
        self._log_unreadable(call, unreadable)
        return found

    def _parse_page(self, call: Call, body: bytes, whole: Decoder[Any], decoder: MetadataDecoder) -> Page:
        if body.startswith(MAGIC):
            return parse_protobuf_page(self.client.host, call, body, decoder)
        page = parse_page(self.client.host, call, body, self.forms, whole)
        for entry in page.entries:
            decoder.shared.share(entry)
        return page

    def _call_for_page(self, call: Call, token: str) -> Call:
        size = METADATA_PAGE_SIZE if call.partial and self.page_size == PAGE_SIZE else self.page_size
        paging = (("limit", str(size)), *((("continue", token),) if token else ()))
        return replace(call, query=(*call.query, *paging), protobuf=call.partial)

    def _log_unreadable(self, call: Call, names: list[str]) -> None:
        self.unreadable += len(names)
        for name in names:
            warn("unreadable", resource=call.resource, name=name)


class MetadataLists(Value):
    """Reads metadata from one API server. Unreadable objects are omitted and logged once; no error is raised."""

    lists: ObjectLists

    def metas(self, kind: Kind, scopes: Mapping[str, Sequence[OwnerRef]], *, wide: bool) -> dict[str, Meta]:
        """Resolve owner references to the owners' metadata, keyed by UID. Deleted owners are omitted.

        ``wide`` allows a cluster-wide list request.
        """
        wanted = {ref.uid for refs in scopes.values() for ref in refs}
        if wide and kind.namespaced and len(scopes) > 1 and len(wanted) > FEW:
            found = self.listed(kind, "")
        else:
            many = [scope for scope, refs in scopes.items() if len(refs) > FEW and kind.namespaced]
            single = [(scope, ref) for scope, refs in scopes.items() if scope not in many for ref in refs]
            names = {(kind, scope if kind.namespaced else "", ref.name) for scope, ref in single}
            lists = run_in_parallel(lambda scope: self.listed(kind, scope), many)
            found = [*self.named(names), *(meta for metas in lists for meta in metas)]
        return {meta.uid: meta for meta in found if meta.uid in wanted}

    def listed(self, kind: Kind, scope: str, *, logged: type[PlatformError] = PlatformError) -> list[Meta]:
        """Return the metadata of all objects of a kind in a namespace, or in all namespaces if ``scope`` is empty.

        ``logged`` is the type of error that gets a warning.
        """
        try:
            entries = self.lists.all(Call("list", kind, scope, partial=True))
            reason = ""
        except PlatformError as error:
            if not isinstance(error, logged):
                return []
            entries = []
            reason = str(error)
        self.lists.warnings.note((kind, scope), reason, resource=kind.plural, name=scope or "all")
        return [entry.metadata for entry in entries]

    def named(self, names: Iterable[tuple[Kind, str, str]]) -> list[Meta]:
        """Return the metadata of the objects given as ``(kind, namespace, name)``, omitting any that do not exist."""
        return [meta for meta in run_in_parallel(self._read_one, sorted(names, key=str)) if meta]

    def _read_one(self, what: tuple[Kind, str, str]) -> Meta | None:
        kind, scope, name = what
        call = Call("get", kind, scope, name, partial=True)
        client = self.lists.client
        try:
            obj = decode_object(client.host, call, client.read(call))
            reason = "invalid object metadata"
            meta = parse_metadata(obj, self.lists.forms)
        except PlatformError as error:
            meta = None
            reason = str(error)
        self.lists.warnings.note(what, "" if meta else reason, resource=kind.plural, name=f"{scope}/{name}")
        return meta


def run_in_parallel[T, U](work: Callable[[T], U], items: Sequence[T]) -> list[U]:
    """Return ``work(item)`` for each item, in order, running several calls concurrently."""
    if len(items) < 2:
        return [work(item) for item in items]
    with ThreadPoolExecutor(AT_ONCE, "read") as pool:
        return list(pool.map(work, items))
