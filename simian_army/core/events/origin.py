"""Check that a process is connected to a fault's origin: the cluster in which the fault was injected.

In any other cluster, a revert would find neither the target nor the fault's annotation, and so would appear to have
succeeded.

Only Kubernetes needs this check. On AWS and toxiproxy, a target's ID includes its location (the account and region,
or the server), so those platforms detect a wrong connection themselves and raise ``WrongPlace``.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Protocol, runtime_checkable

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import AuditEvent
from simian_army.core.events.fault_events import fault_of
from simian_army.core.model.entities import Evidence, Fault, Identity, Json, Target
from simian_army.core.model.reasons import Code
from simian_army.core.model.tested_workloads import Location, is_other_cluster
from simian_army.core.util.errors import Forbidden, PlatformError, WrongPlace
from simian_army.core.util.text import is_same_server
from simian_army.core.util.values import replace


@runtime_checkable
class ClusterPlatform(Protocol):
    """A platform, such as Kubernetes, that can report which cluster it is connected to.

    A target's ID does not include its cluster, so these methods are needed to detect a connection to the wrong one.
    """

    def connection(self) -> Identity:
        """Return the API server's address and CA fingerprint, without sending a request.

        The result's ``id`` is the cluster's UID if that is already known, and empty otherwise.
        """
        ...

    def identities(self) -> Sequence[Identity]:
        """Fetch the cluster's UID from the API server, and return its ``Identity`` as a one-item sequence."""
        ...

    def get(self, target: Target) -> Json | None:
        """Fetch the target's Kubernetes object. Return None if this cluster has no object with the target's UID."""
        ...


def confirm_reverts(
    platform: object, faults: Sequence[Fault], results: Sequence[Evidence], *, by_address: bool = False
) -> list[Evidence]:
    """Check that each successful revert ran against the cluster in which its fault was injected.

    In any other cluster, a revert finds nothing to undo and appears to succeed. Return ``results`` with those false
    successes replaced by failures.

    With ``by_address``, a matching server address and CA are enough to identify the cluster. The watchdog needs this
    because its Role cannot read the cluster's UID.
    """
    if not isinstance(platform, ClusterPlatform):
        return list(results)
    failures: dict[Identity | None, Evidence | None] = {None: None}
    for fault, result in zip(faults, results, strict=True):
        if result.holds and fault.origin not in failures:
            failures[fault.origin] = _failure(platform, fault, by_address=by_address)
    return [
        (failures[fault.origin] or result) if result.holds else result
        for fault, result in zip(faults, results, strict=True)
    ]


def check_origin(platform: object, fault: Fault, *, by_address: bool = False) -> None:
    """Check that the platform is connected to the cluster in which the fault was injected.

    Faults recorded by early versions of Simian Army do not name their cluster, so they always pass this check.

    Raises:
        WrongPlace: the platform is connected to another cluster.
        PlatformError: the cluster's UID is temporarily unreadable.
    """
    origin = fault.origin
    if origin is None or not isinstance(platform, ClusterPlatform):
        return
    here = platform.connection()
    if here.id == origin.id or (by_address and _is_same_address(origin, here)):
        return
    with suppress(PlatformError):  # a Role need not allow reading the target
        if platform.get(fault.target) is not None:
            return  # no other cluster has an object with this uid
    try:
        (here,) = platform.identities()
    except Forbidden:
        # The Role cannot read the cluster's uid, so fall back on the server's address and CA.
        if not origin.endpoint or _is_same_address(origin, here):
            return
    if here.id != origin.id:
        raise WrongPlace(
            f"the fault was injected in {describe_cluster(origin)}, but this process is connected to "
            f"{describe_cluster(here)}; use a configuration whose context points to the original cluster"
        )


def was_injected_elsewhere(platforms: Mapping[str, object], intent: AuditEvent) -> bool:
    """Return True if a fault was injected in a cluster other than the connected one, or if that cannot be ruled out.

    ``intent`` is the fault's INTENDED event in the ledger.
    """
    try:
        fault, _ = fault_of(intent)
    except KeyError, TypeError, ValueError:
        return False  # the caller reports an unreadable intent
    try:
        check_origin(platforms.get(fault.target.platform), fault)
    except PlatformError:
        return True
    return False


def seen_from(cluster: str, attempts: Sequence[Attempt]) -> list[Attempt]:
    """Return the faults, adjusted so that those in other clusters cannot be mistaken for faults in ``cluster``.

    If a fault is in another cluster, its group and namespace are prefixed with that cluster's UID. Such faults then
    match no group or namespace in ``cluster``, but still count towards fleet-wide limits.
    """
    return [_qualified(each) if is_other_cluster(each.cluster, cluster) else each for each in attempts]


def cluster_of(identity: Identity | None) -> str:
    """Return the cluster's UID if ``identity`` describes a real Kubernetes cluster, or else an empty string."""
    return Location.of(identity).cluster if identity else ""


def failed_revert(error: Exception) -> Evidence:
    """Convert an exception raised during a revert into a failed result."""
    if isinstance(error, WrongPlace):
        return Evidence(holds=False, detail=str(error), code=Code.WRONG_PLACE)
    return Evidence(holds=False, detail=f"{type(error).__name__}: {error}")


def describe_cluster(cluster: Identity) -> str:
    """Format a cluster's identity for use in messages.

    For example: ``cluster 5f1c0a52 (context eu, server https://eu.example.com, CA 9d2f41c07ab3)``.
    """
    parts = {"context": cluster.name, "server": cluster.endpoint, "CA": cluster.authority[:12]}
    details = ", ".join(f"{label} {value}" for label, value in parts.items() if value)
    name = f"cluster {cluster.id}" if cluster.id else "a cluster whose UID cannot be read"
    return f"{name} ({details})" if details else name


def _failure(platform: ClusterPlatform, fault: Fault, *, by_address: bool) -> Evidence | None:
    try:
        check_origin(platform, fault, by_address=by_address)
    except PlatformError as error:
        return failed_revert(error)
    return None


def _qualified(attempt: Attempt) -> Attempt:
    def qualify(name: str) -> str:
        return name and f"{attempt.cluster}:{name}"

    stop = attempt.stopped
    if stop:
        stop = replace(stop, groups=tuple(map(qualify, stop.groups)), callers=tuple(map(qualify, stop.callers)))
        stop = replace(
            stop, to_analyse=tuple(map(qualify, stop.to_analyse)), analysed=tuple(map(qualify, stop.analysed))
        )
    groups = tuple(map(qualify, attempt.groups))
    return replace(attempt, group=qualify(attempt.group), scope=qualify(attempt.scope), groups=groups, stopped=stop)


def _is_same_address(origin: Identity, here: Identity) -> bool:
    return (
        bool(origin.endpoint) and is_same_server(origin.endpoint, here.endpoint) and origin.authority == here.authority
    )
