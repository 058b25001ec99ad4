"""Store the leader election lease in a Kubernetes Lease object.

The agents must use the same API server, but they can run on different machines.
"""

import math
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from simian_army.core.model.entities import Json
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Conflict, Gone

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.records.own_objects import OwnLease

LONGEST = 60.0
"""The longest Lease duration that the configuration allows, in seconds.

A larger ``leaseDurationSeconds`` is capped at this value, so that a corrupted Lease cannot block a takeover.
"""


class KubernetesLeaseStore(Struct):
    """A ``LeaseStore`` (see ``lease.py``) backed by the Lease ``simian-army-<fleet>``.

    A write succeeds only if the Lease has not changed since it was last read.

    Clocks on different machines are never compared: we take over once the Lease has gone unchanged for one full lease
    duration, timed by our own monotonic clock. If the Lease does not exist, it may have been deleted while another
    agent held it. We therefore create it without a holder, and wait for one full duration before taking it.

    ``identity`` is this process's unique holder name, in the form ``actor/pid/random``.
    """

    connect: Callable[[], OwnLease]
    namespace: str
    fleet: str
    identity: str
    clock: Clock
    duration: float
    _port: OwnLease | None = None
    _written_lease: Json | None = None
    _last_change: tuple[Json, float] | None = None
    _holder_is_alive: bool = False

    @property
    def place(self) -> str:
        return f"the Lease {self.namespace}/{self._name}"

    def acquire(self) -> bool:
        lease = self._read()
        if lease is None:
            self._create()
            return False
        if _holder(lease) != self.identity and not self._is_free(lease):
            return False
        return self._write(lease, is_new_holder=True)

    def renew(self) -> bool:
        if self._written_lease is not None and self._write(self._written_lease):
            return True
        # If an earlier renewal succeeded but its response was lost, our copy of the Lease is out of date.
        lease = self._read()
        return lease is not None and _holder(lease) == self.identity and self._write(lease)

    def is_valid(self) -> bool:
        return True  # checking would need a request to the API server

    def release(self) -> None:
        lease = self._written_lease
        self._written_lease = None
        if lease is not None and not self._write(lease, holder=""):
            current = self._read()
            if current is not None and _holder(current) == self.identity:
                self._write(current, holder="")
        self._written_lease = None

    def holder(self) -> dict[str, Any]:
        lease = self._read()
        identity = _holder(lease) if lease else ""
        if not lease or not identity:
            return {}
        actor, _, pid = identity.rpartition("/")[0].rpartition("/")
        return {"actor": actor or identity, "pid": pid, "beat": str(_spec(lease).get("renewTime", ""))}

    def is_taken(self) -> bool | None:
        lease = self._read()
        if lease is None or self._is_free(lease):
            return False
        return True if self._holder_is_alive else None

    @property
    def _name(self) -> str:
        return f"simian-army-{self.fleet}"

    def _is_free(self, lease: Json) -> bool:
        """Return True if the Lease was released, or if we have seen no renewal for longer than the lease duration."""
        spec = _spec(lease)
        now = self.clock.monotonic()
        # A Lease that was only just created has no holder either, but no acquireTime: it must expire first.
        if not _holder(lease) and spec.get("acquireTime"):
            return True
        content = {"spec": spec, "uid": lease["metadata"].get("uid")}
        if self._last_change is None or self._last_change[0] != content:
            self._holder_is_alive = self._last_change is not None and bool(_holder(lease))
            self._last_change = (content, now)
        return now - self._last_change[1] > self._duration_of(spec)

    def _duration_of(self, spec: Json) -> float:
        value = spec.get("leaseDurationSeconds")
        seconds = float(value) if isinstance(value, int) else 0.0
        return max(self.duration, min(seconds, LONGEST))

    def _read(self) -> Json | None:
        return self._connected().get_lease(self.namespace, self._name)

    def _create(self) -> None:
        labels = {"app.kubernetes.io/managed-by": "simian-army"}
        spec = {"leaseDurationSeconds": math.ceil(self.duration)}
        metadata = {"name": self._name, "namespace": self.namespace, "labels": labels}
        lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec}
        with suppress(Conflict):  # another process created it first; both wait for it to expire
            self._connected().create_lease(self.namespace, lease)

    def _write(self, lease: Json, *, is_new_holder: bool = False, holder: str | None = None) -> bool:
        """Update the Lease, unless it has been changed or deleted since it was read. Return True on success.

        ``holder`` defaults to this process; pass an empty string to release the Lease. ``is_new_holder`` is True if
        this process did not hold the Lease before.
        """
        now = self.clock.now().strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        spec = dict(_spec(lease))
        if is_new_holder:
            count = spec.get("leaseTransitions")
            spec["leaseTransitions"] = (count if isinstance(count, int) else 0) + 1
            spec["acquireTime"] = now
        spec |= {"holderIdentity": self.identity if holder is None else holder, "renewTime": now}
        spec["leaseDurationSeconds"] = math.ceil(self.duration)
        try:
            self._written_lease = self._connected().replace_lease({**lease, "spec": spec})
        except Conflict, Gone:
            return False
        return True

    def _connected(self) -> OwnLease:
        if self._port is None:
            self._port = self.connect()
        return self._port


def _spec(lease: Json) -> Json:
    spec = lease.get("spec")
    return spec if isinstance(spec, Mapping) else {}


def _holder(lease: Json) -> str:
    return str(_spec(lease).get("holderIdentity") or "")
