"""A successful revert counts only in the cluster where the fault was injected."""

from dataclasses import dataclass, replace

import pytest

from simian_army.core.events.origin import confirm_reverts
from simian_army.core.model.entities import Evidence, Fault, Identity, Target
from simian_army.core.util.errors import Forbidden, PlatformError

EU = Identity("kubernetes", "eu", "https://api.example.com", authority="ca-1")
FAULT = Fault("node-cordon", Target("kubernetes", "node", "uid", "node-a", "", "", None, {}), origin=EU)
GONE = Evidence(holds=True, detail="the node is gone")


@dataclass
class FakeCluster:
    identity: Identity
    error: Exception | None = None
    has_target: bool = False
    requests: int = 0

    def connection(self):
        return replace(self.identity, id="")

    def identities(self):
        self.requests += 1
        if self.error:
            raise self.error
        return [self.identity]

    def get(self, _target):
        self.requests += 1
        return {} if self.has_target else None


@pytest.mark.parametrize(
    ("cluster", "is_reverted"),
    [
        pytest.param(FakeCluster(EU), True, id="same cluster"),
        pytest.param(FakeCluster(replace(EU, id="us")), False, id="another cluster at the same address"),
        pytest.param(FakeCluster(replace(EU, authority="ca-2")), True, id="rotated CA"),
        pytest.param(FakeCluster(EU, Forbidden()), True, id="no uid, same address and CA"),
        pytest.param(FakeCluster(replace(EU, authority="ca-2"), Forbidden()), False, id="no uid, another CA"),
        pytest.param(FakeCluster(replace(EU, endpoint="https://us"), Forbidden()), False, id="no uid, another address"),
        pytest.param(FakeCluster(replace(EU, authority="ca-2"), Forbidden(), has_target=True), True, id="target found"),
        pytest.param(FakeCluster(EU, PlatformError()), False, id="no response"),
    ],
)
def test_gone_counts_only_in_the_same_cluster(cluster: FakeCluster, is_reverted: bool) -> None:
    assert [result.holds for result in confirm_reverts(cluster, [FAULT], [GONE])] == [is_reverted]


def test_the_watchdog_needs_no_request_at_the_same_address() -> None:
    cluster = FakeCluster(EU)
    assert (confirm_reverts(cluster, [FAULT], [GONE], by_address=True), cluster.requests) == ([GONE], 0)


def test_a_batch_is_checked_once() -> None:
    cluster = FakeCluster(EU, has_target=True)
    assert (confirm_reverts(cluster, [FAULT] * 50, [GONE] * 50), cluster.requests) == ([GONE] * 50, 1)
