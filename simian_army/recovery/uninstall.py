"""Uninstall a fleet (`simian leave`): halt it, revert its faults, stop its Deployments and delete its objects."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from simian_army.core.util.clock import Clock, wait_until
from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import Value
from simian_army.recovery.watchdog.kubernetes_secrets import SecretRecordStore
from simian_army.recovery.without_ledger import LedgerlessRevert, RevertedFault

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.api.settings import OwnNames
    from simian_army.platforms.kubernetes.records.own_objects import OwnObjects
    from simian_army.platforms.kubernetes.records.policy_reports import PolicyReports
    from simian_army.platforms.kubernetes.records.summary_configmaps import SummaryConfigMaps

POLL_INTERVAL = 1.0  # seconds
AGENT_SHARE = 0.3
"""The fraction of the uninstall timeout that is spent waiting for the agent to revert its own faults."""

type Report = Callable[[str], None]
"""A callback that reports each completed step to the user."""


class UninstallError(SimianError):
    """Raised if Simian Army cannot be uninstalled yet. The message lists the reasons."""


class Uninstaller(Value):
    """Removes one fleet (an installation of Simian Army). An interrupted removal can safely be run again.

    - ``leftover_finders``: functions that find objects left behind by faults, such as backups of Secrets. Each
      returns messages that describe the objects and what to do with them.
    - ``reports``: the fleet's policy reports, which are deleted too; None if the fleet writes none.
    - ``summaries``: the fleet's summary in each namespace, likewise; None if the fleet publishes none.
    - ``has_game_days``: true if teams may have created GameDay resources, which are not deleted.
    """

    names: OwnNames
    objects: OwnObjects
    records: SecretRecordStore
    ledgerless_revert: LedgerlessRevert
    leftover_finders: Sequence[Callable[[], Sequence[str]]]
    clock: Clock
    reports: PolicyReports | None = None
    summaries: SummaryConfigMaps | None = None
    has_game_days: bool = False

    def uninstall(self, deployments: Sequence[str], reason: str, timeout: float, report: Report) -> None:
        """Halt the fleet, revert its faults, stop its Deployments and delete its objects, within ``timeout`` seconds.

        List the watchdog last in ``deployments``, because it must keep running until every fault is reverted.

        Raises:
            UninstallError: a fault is still active, or something could not be read. The fleet stays halted, and its
                watchdog keeps running. If a target is still marked with a fault that expired long ago, the agent keeps
                running too: the user needs the agent's ledger to decide whether to revert that fault.
            PlatformError, RecordsError: the cluster cannot be reached.
        """
        names = self.names
        end = self.clock.monotonic() + timeout
        if not self.ledgerless_revert.find().orphans and (problem := self.ledgerless_revert.wrong_cluster()):
            raise UninstallError(f"nothing was changed: {problem}")
        if names.halt:
            self.objects.halt(names.halt, names.configmap, reason)
            report("halted")
        wait_until(self.clock, self._nothing_is_held, timeout * AGENT_SHARE, POLL_INTERVAL)
        if self.ledgerless_revert.find().has_old_marks:
            # This raises an error for the old marks. Do it before stopping the agent, whose ledger the operator needs
            # in order to decide about them.
            self._revert_remaining(end, report)
        # Stop the watchdog last, so that it keeps running if a fault cannot be reverted.
        self._stop(deployments[:-1], end, report)
        self._revert_remaining(end, report)
        self._stop(deployments[-1:], end, report)
        if self.reports:
            self.reports.remove()
        if self.summaries:
            self.summaries.remove()
            report("removed the summary in each namespace")
        self.records.clear()
        removed = ["the watchdog records"]
        if names.lease:
            self.objects.remove_lease(names.lease, f"simian-army-{names.fleet}")
            removed.append("the Lease")
        if names.halt:
            self.objects.remove_halt(names.halt, names.configmap)
            removed.append("the halt ConfigMap")
        left = "GameDay objects and their CRD are kept" if self.has_game_days else "nothing is left"
        report(f"removed {', '.join(removed)}; {left}")

    @property
    def _halt_state(self) -> str:
        return "the halt remains in effect" if self.names.halt else "no halt was set"

    def _nothing_is_held(self) -> bool:
        return all(record.revert_proof for record in self.records.all())

    def _stop(self, deployments: Sequence[str], end: float, report: Report) -> None:
        """Scale each Deployment to zero and wait for its pods to exit, so that they cannot recreate deleted objects."""
        for name in deployments:
            self.objects.stop(self.names.home, name)
            if not wait_until(
                self.clock, partial(self._has_no_pods, name), end - self.clock.monotonic(), POLL_INTERVAL
            ):
                pods = ", ".join(self.objects.pods(self.names.home, name))
                raise UninstallError(f"{name} was scaled to 0 but still has pods: {pods}; {self._halt_state}")
            report(f"{name} has stopped")

    def _has_no_pods(self, deployment: str) -> bool:
        return not self.objects.pods(self.names.home, deployment)

    def _revert_remaining(self, end: float, report: Report) -> None:
        found_faults = self.ledgerless_revert.find()
        timeout = max(0.0, end - self.clock.monotonic())
        failed = self.ledgerless_revert.revert(found_faults, timeout, lambda result: report(_reverted(result)))
        problems = [
            f"{result.orphan.fault.kind} on {result.orphan.fault.target}: {result.proof.detail}" for result in failed
        ]
        problems += [*found_faults.doubts, *self._leftovers()]
        if problems:
            heading = f"cannot finish uninstalling ({self._halt_state}, and the watchdog is still running):"
            raise UninstallError("\n  ".join([heading, *problems]))

    def _leftovers(self) -> list[str]:
        try:
            return [text for find in self.leftover_finders for text in find()]
        except SimianError as error:
            return [f"cannot check for objects left behind by faults: {error}"]


def _reverted(result: RevertedFault) -> str:
    fault = result.orphan.fault
    run = result.orphan.run
    return f"reverted {fault.kind} on {fault.target} (run {run.id}): {result.proof.detail}"
