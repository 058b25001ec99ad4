"""Storing the records of held faults in files, or in Secrets on the embedded and real API servers."""

import os
import stat
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from simian_army.embedded.kube.server import KubeServer
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.records.own_objects import OwnSecrets
from simian_army.recovery.watchdog.files import FileRecordStore
from simian_army.recovery.watchdog.kubernetes_secrets import SecretRecordStore
from simian_army.recovery.watchdog.store import RecordsError, RecordStore
from tests.refusing import refusing_port
from tools.cluster.plane import Cluster

SPACE = "simian-records"


class Store:
    """What every store promises; each subclass has ``records`` of its own."""

    def test_records_are_kept_with_what_the_watchdog_says_of_them(self, records: RecordStore) -> None:
        assert list(records.all()) == []
        records.put("simian-a-1", "one")
        records.put("simian-b-2", "two")
        assert sorted(record.text for record in records.all()) == ["one", "two"]
        for _ in range(2):
            records.delete("simian-b-2")
        assert records.get("simian-b-2") is None
        first = records.get("simian-a-1")
        assert first and (first.name, first.text, first.acknowledged, first.revert_proof) == (
            "simian-a-1",
            "one",
            False,
            "",
        )
        records.acknowledge("simian-a-1")
        records.mark_failed("simian-a-1", "forbidden")
        assert [record.failure for record in (*records.all(), records.get("simian-a-1"))] == ["forbidden"] * 2
        records.mark_reverted("simian-a-1", "uncordoned")
        (record,) = records.all()
        assert (record.acknowledged, record.revert_proof) == (True, "uncordoned")

    def test_agent_and_watchdog_read_the_heartbeat_of_each_other(self, records: RecordStore) -> None:
        assert records.read_heartbeat("agent") == ""
        for role, number in (("agent", "1"), ("undertaker", "7"), ("agent", "2")):
            records.write_heartbeat(role, number)
        assert (records.read_heartbeat("agent"), records.read_heartbeat("undertaker")) == ("2", "7")
        assert list(records.all()) == [], "a heartbeat is no record"


class TestFolder(Store):
    def test_status_of_a_deleted_record_leaves_no_file(self, records: FileRecordStore) -> None:
        records.put("a", "one")
        records.delete("a")
        records.acknowledge("a")
        records.mark_failed("a", "forbidden")
        records.mark_reverted("a", "uncordoned")
        assert list(records.path.iterdir()) == []

    @pytest.fixture
    def records(self, tmp_path: Path) -> FileRecordStore:
        return FileRecordStore(tmp_path / "records")

    def test_nobody_else_may_read_it(self, records: FileRecordStore) -> None:
        records.put("simian-a-1", "one")
        assert stat.S_IMODE(records.path.stat().st_mode) == 0o700
        assert {stat.S_IMODE(file.stat().st_mode) for file in records.path.iterdir()} == {0o600}

    def test_a_record_that_was_written_again_is_read_again(self, records: FileRecordStore) -> None:
        for text in ("one", "two"):
            records.put("simian-a-1", text)
            assert [record.text for record in records.all()] == [text]

    def test_only_one_process_claims_it_and_gives_it_up(self, records: FileRecordStore) -> None:
        assert records.lock()
        other = FileRecordStore(records.path)
        assert not other.lock()
        records.unlock()
        assert other.lock()
        other.unlock()

    def test_unlock_without_the_lock_releases_nothing(self, records):
        other = FileRecordStore(records.path)
        assert records.lock()
        other.unlock()
        assert not other.lock()
        records.unlock()

    def test_vanished_record_hides_no_other(self, records):
        records.put("simian-b-2", "two")
        # Like a record that is deleted during the scan, a dangling link is listed but cannot be read.
        (records.path / "simian-a-1.json").symlink_to("deleted")
        assert [record.text for record in records.all()] == ["two"]

    def test_a_folder_that_cannot_be_is_an_error_that_names_it(self, tmp_path: Path) -> None:
        (tmp_path / "file").write_text("")
        with pytest.raises(RecordsError, match="file/records"):
            FileRecordStore(tmp_path / "file" / "records").put("simian-a-1", "one")

    def test_half_a_record_is_never_seen(self, records: FileRecordStore, monkeypatch: pytest.MonkeyPatch) -> None:
        def full(descriptor: int) -> None:
            raise OSError(28, "No space left on device")

        monkeypatch.setattr(os, "fsync", full)
        with pytest.raises(RecordsError, match="No space left"):
            records.put("simian-a-1", "one")
        assert list(records.all()) == []


def cluster_records(place: ClusterSettings) -> tuple[Kubernetes, SecretRecordStore]:
    platform = Kubernetes.connect(place)
    return platform, SecretRecordStore(OwnSecrets(platform.finder.lists), SPACE, "test", poll_interval=0.1)


class TestSecretsEmbedded(Store):
    @pytest.fixture
    def records(self) -> Iterator[SecretRecordStore]:
        with KubeServer() as server:
            server.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SPACE}})
            platform, records = cluster_records(ClusterSettings(url=server.url))
            yield records
            platform.close()

    def test_an_api_server_that_refuses_connections_is_an_error_that_names_the_place(self) -> None:
        with refusing_port() as port:
            platform, records = cluster_records(ClusterSettings(url=f"http://127.0.0.1:{port}", timeout=0.2))
            calls: list[Callable[[], object]] = [
                records.all,
                lambda: records.get("a"),
                lambda: records.put("a", "b"),
                lambda: records.delete("a"),
                lambda: records.mark_reverted("a", "b"),
                lambda: records.write_heartbeat("agent", "1"),
                lambda: records.read_heartbeat("agent"),
            ]
            for call in calls:
                with pytest.raises(RecordsError, match="namespace simian-records"):
                    call()
            platform.close()

    def test_a_fleet_sees_its_own_records_only(self, records: SecretRecordStore) -> None:
        records.put("simian-a-1", "one")
        assert list(SecretRecordStore(records.port, SPACE, "other").all()) == []

    def test_secret_without_a_record_hides_no_other(self, records):
        records.put("simian-a-1", "one")
        records.put("simian-b-2", "two")
        records.port.patch_secret(SPACE, "simian-a-1", {"data": {"record": None}})
        assert records.get("simian-a-1") is None
        assert [record.text for record in records.all()] == ["two"]


class TestSecretsReal(Store):
    @pytest.fixture
    def records(self, real_cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[SecretRecordStore]:
        monkeypatch.setenv("KUBECONFIG", str(real_cluster.kubeconfig_of("admin")))
        real_cluster.namespace(SPACE)
        platform, records = cluster_records(ClusterSettings(context=real_cluster.context))
        yield records
        platform.close()
        real_cluster.remove_namespace(SPACE)
