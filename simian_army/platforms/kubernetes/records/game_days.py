"""Read GameDay resources, and write their status."""

from collections import Counter
from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.util.errors import Gone, PlatformError
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.text import limited
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.kinds import GAME_DAY
from simian_army.platforms.kubernetes.api.listing import ObjectLists, run_in_parallel
from simian_army.platforms.kubernetes.api.metadata import Entry
from simian_army.platforms.kubernetes.api.request import Call

ORDER = "simian-army/order"
"""The annotation through which users send commands to a game day."""

LONGEST_ORDER = 100  # characters

PAGE_SIZE = 50
"""The page size for lists. It is small because tenants can add 256 KiB of annotations to each object."""


class GameDayObject(Value):
    """A GameDay custom resource as read from the cluster, before validation.

    ``version`` is its resourceVersion. ``order`` is the value of the ``simian-army/order`` annotation, which users set
    to send a command to the game day.
    """

    namespace: str
    name: str
    uid: str
    generation: int
    version: str
    order: str
    spec: Json
    status: Json

    def __str__(self) -> str:
        return f"{GAME_DAY.name} {self.namespace}/{self.name}"


class Listing(Value):
    """The result of listing GameDays.

    ``objects`` holds a limited number of GameDays per namespace, and ``counts`` gives each namespace's total.
    ``errors`` has a message for each failed list request.
    """

    objects: list[GameDayObject]
    counts: Counter[str]
    errors: list[str]


class GameDayObjects(Value):
    """Reads GameDay custom resources and updates their status.

    Only namespaces that match the patterns in ``namespaces`` are searched. GameDays that are being deleted are ignored.
    """

    client: KubernetesClient
    namespaces: tuple[str, ...]

    def list(self, most: int) -> Listing:
        """List the GameDay resources, up to a limit for each namespace.

        Each namespace contributes up to ``most`` GameDays. Beyond that, only new or edited ones (whose status is
        missing or out of date) are added, up to a total of ``2 * most``.
        """
        scopes = Scopes((self.namespaces,))
        counts = Counter[str]()
        kept = Counter[str]()
        seen = set[str]()
        errors = list[str]()
        objects: list[GameDayObject] = []

        def keep(entry: Entry) -> None:
            found = _read(entry.whole or {})
            if found is None or found.namespace not in scopes or found.uid in seen:  # a list may start again
                return
            seen.add(found.uid)
            counts[found.namespace] += 1
            is_new = found.status.get("observedGeneration") != found.generation
            if kept[found.namespace] < (2 * most if is_new else most):
                kept[found.namespace] += 1
                objects.append(found)

        def read(scope: str) -> None:
            try:
                ObjectLists(self.client, PAGE_SIZE).collect(Call("list", GAME_DAY, scope), keep)
            except Gone:
                errors.append(f"the CRD {GAME_DAY.plural}.{GAME_DAY.group} is not installed")
            except PlatformError as error:
                errors.append(str(error))

        exact = scopes.exact()
        run_in_parallel(read, ("",) if exact is None else exact)
        return Listing(objects, counts, errors)

    def get(self, known: GameDayObject) -> GameDayObject | None:
        """Return the current state of an object, or None if it was deleted or replaced.

        Raises:
            PlatformError: the object cannot be read.
        """
        found = _read(self.client.read_object(Call("get", GAME_DAY, known.namespace, known.name)) or {})
        return found if found and found.uid == known.uid else None

    def write_status(self, known: GameDayObject, status: Json) -> None:
        """Replace a GameDay's status, provided that the object has not changed since ``known`` was read.

        Raises:
            Conflict, Gone: the object has changed or was deleted.
            Refused, PlatformError: the write failed for another reason.
        """
        operations = [
            {"op": "test", "path": "/metadata/resourceVersion", "value": known.version},
            {"op": "add", "path": "/status", "value": status},
        ]
        self.client.act(Call("patch", GAME_DAY, known.namespace, known.name, "status", body=operations))


def _read(obj: dict[str, Any]) -> GameDayObject | None:
    meta = obj.get("metadata")
    if not meta or meta.get("deletionTimestamp"):  # a finalizer can keep a deleted object around
        return None
    order = limited(str((meta.get("annotations") or {}).get(ORDER, "")), LONGEST_ORDER)
    spec, status = (part if isinstance(part, dict) else {} for part in (obj.get("spec"), obj.get("status")))
    return GameDayObject(
        meta["namespace"], meta["name"], meta["uid"], meta["generation"], meta["resourceVersion"], order, spec, status
    )
