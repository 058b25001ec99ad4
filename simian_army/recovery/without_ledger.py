"""Find and revert faults without using the ledger.

Faults are found through the watchdog's records and through the marks that faults leave on their targets. Both are
signed, and are verified with the fleet's key.

`simian leave` always reverts faults this way, and `simian revert` does so if the ledger is unavailable. This module
shares little code with the rest of the recovery package, because it must work even when that code fails.
"""

import json
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

from simian_army.core.events.origin import confirm_reverts, describe_cluster, failed_revert
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Fault, Target
from simian_army.core.model.reasons import Code
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import SimianError
from simian_army.core.util.printed_commands import kubectl, simian
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.engine.revert import verify_revert
from simian_army.recovery.mark_scan import describe_unverified, scopes_by_platform
from simian_army.recovery.orphans import MARK, RECORD, OrphanedFault, run_of_mark
from simian_army.recovery.watchdog.record import SignedRecords

WORKERS = 8
RETRY_AFTER = 0.5
"""Seconds between revert attempts."""
OLD = timedelta(days=1)
"""How long after a fault's deadline its mark (the annotation or tag on the target) becomes stale.

A stale mark may belong to a fault that was already reverted: restoring the target from a backup brings the mark back.
Without the ledger, there is no way to tell, so a fault with a stale mark is reverted only if the user specifies its run
ID.
"""


class FoundFaults(Value):
    """The result of searching for active faults without using the ledger.

    - ``orphans``: the faults that were found, keyed by ``(run ID, target ID)``.
    - ``record_names``: the names of their watchdog records, under the same keys.
    - ``doubts``: warnings for the operator about unreadable data, and about faults that expired long ago.
    - ``has_old_marks``: true if a target has the mark (annotation or tag) of a fault that expired long ago. An operator
      must decide whether to revert such a fault.
    """

    orphans: Mapping[tuple[str, str], OrphanedFault]
    record_names: Mapping[tuple[str, str], str]
    doubts: tuple[str, ...]
    has_old_marks: bool = False


class RevertedFault(Value):
    """A fault and the result of the last attempt to revert it. ``proof.holds`` is True if the attempt succeeded."""

    orphan: OrphanedFault
    proof: Evidence


class LedgerlessRevert(Value):
    """Finds and reverts faults without using the ledger, the leader lease or the guards.

    It modifies only the faults' targets and the watchdog's records.

    ``cluster_uid`` is used to detect a kubeconfig that points to the wrong cluster. It is empty if no UID is
    configured, or if the process uses in-cluster credentials.
    """

    platforms: Mapping[str, Platform]
    kinds: FaultKinds
    records: SignedRecords
    clock: Clock
    cluster_uid: str = ""

    def wrong_cluster(self) -> str:
        """Return a warning if we are connected to a cluster other than the configured one, or else an empty string.

        Finding no faults in another cluster does not prove that the configured cluster has none.
        """
        if not self.cluster_uid:
            return ""
        try:
            (here,) = self.platforms["kubernetes"].identities()
        except SimianError:
            return ""  # ``find`` reports a cluster that cannot be read, and a Role need not allow reading the uid
        if here.id == self.cluster_uid:
            return ""
        return (
            f"no faults were found in {describe_cluster(here)}, but the configuration is for a different cluster "
            f"({self.cluster_uid}); switch the kubeconfig context, or correct platforms.kubernetes.cluster_uid"
        )

    def find(self, run: str = "") -> FoundFaults:
        """Find active faults without using the ledger.

        The watchdog's records are the preferred source. Any other faults are found by their marks, such as annotations
        or tags on the target. If a mark expired more than a day ago, its fault is left out, and a warning is added to
        ``FoundFaults.doubts`` instead.

        If ``run`` is given, return only that run's faults, however old their marks are.
        """
        doubts: list[str] = []
        record_names: dict[tuple[str, str], str] = {}
        orphans: dict[tuple[str, str], OrphanedFault] = {}
        for name, orphan in self._from_records(doubts):
            record_names[orphan.key] = name
            orphans[orphan.key] = orphan
        targets = [orphan.fault.target for orphan in orphans.values()]
        scopes = scopes_by_platform((target.platform, target.scope) for target in targets)
        old_marks: list[str] = []
        for orphan in self._from_marks(scopes, doubts):
            if orphan.key in orphans:
                continue
            if not run and self.clock.now() - orphan.mark.deadline > OLD:
                old_marks.append(_old_mark(orphan))
            else:
                orphans[orphan.key] = orphan
        chosen = {key: orphan for key, orphan in orphans.items() if run in ("", key[0])}
        return FoundFaults(chosen, record_names, (*doubts, *old_marks), bool(old_marks))

    def revert(
        self, found_faults: FoundFaults, timeout: float, report: Callable[[RevertedFault], None]
    ) -> list[RevertedFault]:
        """Revert the faults, retrying for up to ``timeout`` seconds until each revert is verified.

        Call ``report`` for each fault that is reverted, and return the faults that could not be reverted.
        """
        end = self.clock.monotonic() + timeout
        remaining = list(found_faults.orphans.values())
        with ThreadPoolExecutor(WORKERS, "revert-without-ledger") as pool:
            while True:
                results = list(pool.map(self._revert_one, remaining))
                for result in (result for result in results if result.proof.holds):
                    report(result)
                    self._delete_record(found_faults.record_names.get(result.orphan.key, ""))
                failed = [result for result in results if not result.proof.holds]
                remaining = [result.orphan for result in failed]
                # Stop if nothing is left, or if retrying cannot help because we are connected to the wrong place.
                if all(result.proof.code == Code.WRONG_PLACE for result in failed) or self.clock.monotonic() > end:
                    return failed
                self.clock.wait(threading.Event(), RETRY_AFTER)

    def _from_records(self, doubts: list[str]) -> Iterator[tuple[str, OrphanedFault]]:
        try:
            records = self.records.all()
        except SimianError as error:
            doubts.append(str(error))
            return
        for record in records:
            held = record.held
            if held is None:
                doubts.append(
                    f"the watchdog record {record.name} is not signed with the configured key and fleet name, and may "
                    "be from an earlier installation. Check the fault's target for leftover changes, then delete the "
                    f"record from {self.records.records.place}"
                )
                continue
            yield record.name, OrphanedFault(held.run, held.fault, held.mark, RECORD)

    def _from_marks(self, scopes: Mapping[str, frozenset[str]], doubts: list[str]) -> Iterator[OrphanedFault]:
        for name, platform in self.platforms.items():
            try:
                for target, mark in platform.marked(scopes.get(name, frozenset())):
                    if mark is None:
                        doubts.append(describe_unverified(target))
                        continue
                    fault = Fault(mark.kind, target, undo=mark.undo)
                    yield OrphanedFault(run_of_mark(mark), fault, mark, MARK)
            except SimianError as error:
                doubts.append(f"cannot scan {name} for leftover faults: {error}")

    def _revert_one(self, orphan: OrphanedFault) -> RevertedFault:
        kind = self.kinds.get(orphan.fault.kind)
        if kind is None or not kind.reversible:
            reason = f"the fault kind {orphan.fault.kind} is not available; install the plug-in that provides it"
            return RevertedFault(orphan, Evidence(holds=False, detail=reason))
        try:
            result = verify_revert(self.kinds, orphan.fault, kind.revert(orphan.fault, orphan.mark))
            (proof,) = confirm_reverts(self.platforms.get(orphan.fault.target.platform), [orphan.fault], [result])
        except Exception as error:  # noqa: BLE001 - whatever breaks, the revert must be tried again
            return RevertedFault(orphan, failed_revert(error))
        return RevertedFault(orphan, proof)

    def _delete_record(self, name: str) -> None:
        if not name:
            return
        try:
            self.records.delete(name)
        except SimianError:
            return  # it is found again next time, and reverted once more, which changes nothing


def _old_mark(orphan: OrphanedFault) -> str:
    target = orphan.fault.target
    fault = orphan.fault.kind
    end = orphan.mark.deadline
    undo = simian("revert {}", orphan.run.id)
    return (
        f"{target} still has a fault annotation or tag for {fault}. "
        f"The fault expired on {format_time(end, TimeForm.DATE)}, so this may "
        "be an old copy of the object, restored from a backup. As a precaution, this fault was not reverted. If the "
        f"fault is still active, run `{undo}`. Otherwise, {_how_to_remove_mark(target)}"
    )


def _how_to_remove_mark(target: Target) -> str:
    if target.platform != "kubernetes":
        return f"remove {marks.LABEL} and {marks.ANNOTATION}"
    annotations = dict.fromkeys((marks.ANNOTATION, marks.ABOUT))
    change = json.dumps({"metadata": {"labels": {marks.LABEL: None}, "annotations": annotations}})
    if target.scope:
        command = kubectl("patch {} {} -n {} --type=merge -p {}", target.kind, target.name, target.scope, change)
    else:
        command = kubectl("patch {} {} --type=merge -p {}", target.kind, target.name, change)
    return f"remove the mark: `{command}`"
