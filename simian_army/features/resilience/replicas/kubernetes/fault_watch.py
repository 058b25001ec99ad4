"""Notice the faults that affect a workload or its dependencies while its tests run."""

from collections.abc import Iterator
from contextlib import suppress
from itertools import product

from msgspec import Struct, field

from simian_army.core.model import marks
from simian_army.core.model.entities import Json, Target
from simian_army.core.model.resilience.names import TEST_POD
from simian_army.core.model.resilience.overlaps import ActiveFault, FleetProgress, describe_overlap
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import LedgerError, PlatformError
from simian_army.core.util.text import maybe_quoted
from simian_army.features.resilience.replicas.kubernetes.discovery import PodDiscovery
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.workloads.footprint import read_footprint

_MARKED_KINDS = ("Service", "Pod", "Deployment", "NetworkPolicy")
"""The kinds that faults mark, and that a user who runs tests can usually list."""

_POLL_EVERY = 15.0
"""Seconds between reads of the marks, each of which takes several lists. Held faults rarely end sooner."""


class FaultWatch(Struct):
    """Finds faults in the ledger and, with ``reads_marks``, on the objects, since a user's ledger may not have them.

    Marks cannot be verified without their fleet's key. Scheduled tests ignore them, so that tenants cannot block tests.
    """

    port: KubernetesResiliencePort
    workload: Target
    progress: FleetProgress
    discovery: PodDiscovery
    reads_marks: bool
    _marked: set[ActiveFault] = field(default_factory=set)
    _footprint: dict[str, str] = field(default_factory=dict)
    _next_poll: float = 0.0

    def find_overlap(self) -> str:
        """Describe a fault that has affected the tests since the previous call; empty if there was none."""
        earlier = self._marked
        self._marked = set(self._read_marks())
        try:
            faults = [*self.progress.recent_faults(), *earlier, *self._marked]
            if faults:  # earlier entries stay, because a fault can remove pods and change a Service's selector
                self._footprint |= read_footprint(self.port, self.workload, self._dependencies)
        except (LedgerError, PlatformError) as error:
            return f"a fault cannot be ruled out: {error}"
        return describe_overlap(faults, self._footprint)

    def poll_marks(self) -> None:
        """Remember the current marks, which leave no trace once their fault has ended."""
        if (now := self.port.clock.monotonic()) >= self._next_poll:
            self._next_poll = now + _POLL_EVERY
            self._marked.update(self._read_marks())

    @property
    def _dependencies(self) -> list[str]:
        return [*self.discovery.planned.redirects, *self.progress.known_dependencies]

    def _read_marks(self) -> Iterator[ActiveFault]:
        if not self.reads_marks:
            return
        services = (each.name for each in self.discovery.planned.redirects.values() if each.addresses)
        namespaces = {self.workload.scope, *(name.partition(".")[2] for name in services)} - {""}
        for kind, namespace in product(_MARKED_KINDS, namespaces):
            with suppress(PlatformError):  # the permission is optional, and the next poll tries again
                marked = self.port.list_namespace(kind.lower(), namespace, f"{marks.LABEL}=true")
                yield from filter(None, (self._fault_on(kind, each) for each in marked))

    def _fault_on(self, kind: str, obj: Json) -> ActiveFault | None:
        mark = marks.from_text(marks.mark_text(obj) or "")
        if mark is None or mark.kind == TEST_POD:
            return None
        namespace = at(obj, "metadata.namespace")
        name = at(obj, "metadata.name")
        affects = [at(obj, "metadata.uid"), f"{namespace}/{kind}/{name}"]
        if target := marks.signed_target(mark):
            affects += [target.id, target.group]
        replica_set = at(self.discovery.planned.workload.current, "metadata.uid")
        if any(owner.get("uid") == replica_set for owner in at(obj, "metadata.ownerReferences") or ()):
            affects.append(self.workload.group)
        place = f"{kind.lower()} {namespace}/{name}"
        return ActiveFault(maybe_quoted(mark.kind), place, maybe_quoted(mark.run), tuple(affects))
