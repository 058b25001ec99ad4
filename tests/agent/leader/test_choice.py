"""The configuration determines where a fleet's lease is stored, and its duration."""

from pathlib import Path

import pytest

from simian_army.agent.leader.file import FileLeaseStore
from simian_army.agent.leader.kubernetes import LONGEST
from simian_army.agent.leader.lease import RenewedLease
from simian_army.agent.leader.postgres import PostgresLeaseStore
from simian_army.app.lease import LeasePlace, lease_of
from simian_army.config.load import LoadedConfig, load
from simian_army.core.util.errors import ConfigError, NotLeader
from simian_army.engine.inject import LEASE_MARGIN
from simian_army.platforms.kubernetes.api import settings
from tests.agent.leader.contender import CLOCK

KUBERNETES = "{context: here, cluster_uid: u}"
SERVED = "postgresql://boss:open-sesame@db/simian"


def config(folder: Path, kubernetes: str = KUBERNETES, more: str = "") -> LoadedConfig:
    file = folder / "simian.yaml"
    file.write_text(f"fleet: shop\nkey: {'k' * 32}\nplatforms:\n  kubernetes: {kubernetes}\n{more}")
    return load(file)


def lease(loaded: LoadedConfig, ledger: str = "sqlite:///simian.db") -> RenewedLease:
    return lease_of(loaded, LeasePlace(ledger, loaded.file.with_name("simian.db.lock"), "me@here"), CLOCK)


@pytest.fixture(autouse=True)
def outside(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """No pod: neither the environment nor the account's file tells a namespace."""
    monkeypatch.delenv("SIMIAN_NAMESPACE", raising=False)
    monkeypatch.setattr(settings, "NAMESPACE_FILE", tmp_path / "namespace")
    return tmp_path / "namespace"


def test_outside_a_cluster_it_is_beside_the_ledger(tmp_path: Path) -> None:
    loaded = config(tmp_path)
    assert lease(loaded).store.place == str(tmp_path / "simian.db.lock")
    assert isinstance(lease(loaded).store, FileLeaseStore)
    served = lease(loaded, SERVED)
    assert isinstance(served.store, PostgresLeaseStore)
    assert served.store.place == "the advisory lock for fleet shop in postgresql://boss:***@db/simian"
    assert "open-sesame" not in repr(served)


@pytest.mark.parametrize("ledger", ["sqlite:///simian.db", SERVED])
def test_inside_a_cluster_and_wherever_config_says_so_it_is_a_lease(
    tmp_path: Path, outside: Path, monkeypatch: pytest.MonkeyPatch, ledger: str
) -> None:
    inside = config(tmp_path, "{context: in-cluster, cluster_uid: u}")
    outside.write_text("chaos\n")
    assert lease(inside, ledger).store.place == "the Lease chaos/simian-army-shop"
    monkeypatch.setenv("SIMIAN_NAMESPACE", "told")
    assert lease(inside, ledger).store.place == "the Lease told/simian-army-shop"
    said = config(tmp_path, more="leader: {namespace: said}\n")
    assert lease(said, ledger).store.place == "the Lease said/simian-army-shop"


def test_a_pod_that_does_not_know_its_namespace_is_told_so_when_it_is_to_lead_and_not_before(tmp_path: Path) -> None:
    made = lease(config(tmp_path, "{context: in-cluster, cluster_uid: u}"))
    with pytest.raises(NotLeader, match="set this key or the SIMIAN_NAMESPACE environment variable"):
        made.acquire()


def test_just_before_a_renewal_there_is_still_time_for_an_act(tmp_path: Path) -> None:
    for more, duration, every in (
        ("", 15, 2),
        ("leader: {duration: 30s, renew: 3s}\n", 30, 3),
        ("leader: {duration: 1m}\n", LONGEST, 2),
        ("  aws: {regions: [eu-west-1], timeout: 40s}\n", 48, 2),
    ):
        loaded = config(tmp_path, more=more)
        found = lease(loaded)
        assert (found.duration, found.interval) == (duration, every)
        assert found.duration - found.interval > loaded.settings.platforms.timeout + LEASE_MARGIN


@pytest.mark.parametrize(
    ("kubernetes", "more", "expected"),
    [
        (KUBERNETES, "leader: {duration: 9s}\n", "leader.duration: .* 5s; use 10s or more"),
        (KUBERNETES, "leader: {duration: 20s, renew: 10s}\n", "leader.duration: .* use 30s or more"),
        (KUBERNETES, "leader: {duration: 2m}\n", "leader.duration: .*1 min"),
        (KUBERNETES, "leader: {renew: 0s}\n", "leader.renew: "),
        (KUBERNETES, "leader: {namespace: Chaos}\n", "leader.namespace: "),
        (
            KUBERNETES,
            "  aws: {regions: [eu-west-1], timeout: 55s}\n",
            "platforms: .* 58s .* set a shorter timeout for each platform",
        ),
        (
            "{embedded: true}",
            "leader: {namespace: chaos}\n",
            "leader.namespace: a Lease requires a real .not simulated. Kubernetes cluster",
        ),
    ],
)
def test_what_could_never_lead_is_a_mistake_with_its_place_and_fix(
    tmp_path: Path, kubernetes: str, more: str, expected: str
) -> None:
    with pytest.raises(ConfigError, match=f"simian.yaml:[345] {expected}"):
        config(tmp_path, kubernetes, more)
