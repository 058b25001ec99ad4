"""Uninstalling a fleet whose halt and lease are outside the cluster. See also stories/recovery/test_leaving.py."""

from unittest.mock import create_autospec

from simian_army.core.fault_options import FaultKinds
from simian_army.platforms.kubernetes.api.settings import OwnNames
from simian_army.platforms.kubernetes.records.own_objects import OwnObjects
from simian_army.recovery.uninstall import Uninstaller
from simian_army.recovery.watchdog.kubernetes_secrets import SecretRecordStore
from simian_army.recovery.watchdog.record import SignedRecords
from simian_army.recovery.without_ledger import LedgerlessRevert
from tests.recovery.world import FLEET, KEY


def test_fleet_without_a_halt_configmap_or_lease_is_uninstalled(world):
    world.add_mark("a", world.add_events("run", "a"))
    objects = create_autospec(OwnObjects, instance=True)
    secrets = create_autospec(SecretRecordStore, instance=True)
    secrets.all.return_value = []
    records = SignedRecords(KEY, FLEET, secrets, world.clock)
    ledgerless_revert = LedgerlessRevert(world.platforms, FaultKinds({"lever": world.kind}), records, world.clock)
    uninstaller = Uninstaller(OwnNames(fleet=FLEET), objects, secrets, ledgerless_revert, [], world.clock)
    reports = []

    uninstaller.uninstall([], "no longer needed", timeout=10, report=reports.append)

    assert world.kind.reverts == ["a"]
    assert objects.method_calls == []
    secrets.clear.assert_called_once()
    assert "halt" not in " ".join(reports)
