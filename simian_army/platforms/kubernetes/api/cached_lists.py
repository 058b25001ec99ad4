"""List the objects that use a Service, such as Ingresses. Lists are cached briefly, because many checks need them."""

import threading
from collections.abc import Sequence
from typing import Any

from msgspec import Struct, field

from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.discovery import KEPT, Catalog
from simian_army.platforms.kubernetes.api.kinds import find_kind
from simian_army.platforms.kubernetes.api.listing import ObjectLists, run_in_parallel
from simian_army.platforms.kubernetes.api.metadata import Entry
from simian_army.platforms.kubernetes.api.request import Call

type Objects = Sequence[dict[str, Any]] | PlatformError
"""All objects of one kind, or the error that prevented listing them."""


class CachedLists(Struct):
    """A thread-safe cache of object lists, by kind and namespace.

    Lists are cached for 30 s. Errors are cached too, so that an unresponsive server does not delay every check.
    """

    lists: ObjectLists
    catalog: Catalog
    _known: dict[tuple[str, str], tuple[float, Objects]] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def read(self, kinds: Sequence[str], scope: str) -> dict[str, Objects]:
        """Return the objects of each kind in the namespace ``scope``, or in all namespaces if ``scope`` is empty."""
        clock = self.lists.client.clock
        with self._lock:
            oldest = clock.monotonic() - KEPT
            self._known = {key: found for key, found in self._known.items() if found[0] > oldest}
            missing = [kind for kind in kinds if (kind, scope) not in self._known]
            found = dict(zip(missing, self._list_all(missing, scope), strict=True))
            self._known |= {(kind, scope): (clock.monotonic(), objects) for kind, objects in found.items()}
            return {kind: self._known[kind, scope][1] for kind in kinds}

    def _list_all(self, kinds: Sequence[str], scope: str) -> Sequence[Objects]:
        if not kinds:
            return ()
        try:
            groups = self.catalog.groups()
        except PlatformError as error:
            return [error] * len(kinds)

        def find(name: str) -> Objects:
            kind = find_kind(name)
            versions = groups.get(kind.group, ())
            if kind.optional and not versions:
                # without the permission, the server would deny the list instead of reporting that the kind is not
                # served
                return ()
            served = kind if kind.version in versions or not versions else replace(kind, version=versions[0])
            try:
                return self.lists.collect(Call("list", served, scope), _without_managers)
            except PlatformError as error:
                return error

        return run_in_parallel(find, kinds)


def _without_managers(entry: Entry) -> dict[str, Any] | None:
    """Return the entry's full object, minus ``managedFields``, which is large and unused."""
    obj = entry.whole or {}
    obj.get("metadata", {}).pop("managedFields", None)
    return obj or None
