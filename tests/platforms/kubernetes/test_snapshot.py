"""A snapshot gives the same responses as single reads, with fewer requests."""

from contextlib import closing

import pytest

from simian_army.core.util.errors import Gone, Refused
from simian_army.platforms.kubernetes.api.kinds import POD, SECRET
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.api.snapshot import Snapshot
from simian_army.testing import FakeClock
from tests.platforms.kubernetes.stub import FakeApi, meta, obj, pod
from tests.stub_server import serving

PODS = [pod(f"web-{n}", f"team-{team}", labels={"number": str(n)}) for team in range(8) for n in range(8)]
ALL_PODS = "/api/v1/pods"
PODS_BY_TEAM = {f"/api/v1/namespaces/team-{team}/pods" for team in range(8)}


def snapshot_of(url, **options):
    return closing(Snapshot(ClusterSettings(url=url, fleet="test", key=b"secret", **options), FakeClock()))


def read_each(snapshot, kind, objects):
    places = [(each["metadata"]["namespace"], each["metadata"]["name"]) for each in objects]
    return [snapshot.read_object(Call("get", kind, namespace, name)) for namespace, name in places]


@pytest.mark.parametrize(
    ("forbidden", "requests"),
    [(set(), 3 * 4 + 2), ({ALL_PODS}, 8 * 4 + 1), ({ALL_PODS, *PODS_BY_TEAM}, 64 + 8 + 1)],
    ids=["cluster-wide rights", "rights in each namespace", "no right to list"],
)
def test_objects_are_listed_as_widely_as_permitted(forbidden, requests):
    with serving(FakeApi(PODS, forbidden, page_size=40)) as server, snapshot_of(server.url) as snapshot:
        assert read_each(snapshot, POD, PODS) == PODS
        assert read_each(snapshot, POD, PODS) == PODS
        assert len(server.requests) == requests


def test_configured_namespaces_are_never_exceeded():
    teams = tuple(f"team-{team}" for team in range(8))
    with serving(FakeApi(PODS)) as server, snapshot_of(server.url, namespaces=teams) as snapshot:
        read_each(snapshot, POD, PODS)
        assert ALL_PODS not in {request.path for request in server.requests}


def test_listed_objects_are_filtered_by_label_and_missing_ones_are_gone():
    with serving(FakeApi(PODS)) as server, snapshot_of(server.url) as snapshot:
        read_each(snapshot, POD, PODS)
        call = Call("list", POD, "team-7", query=(("labelSelector", "number in (2,5)"),))
        assert [entry.whole for entry in ObjectLists(snapshot, 500).all(call)] == [PODS[58], PODS[61]]
        with pytest.raises(Gone):
            snapshot.read(Call("get", POD, "team-7", "absent"))


def test_secrets_are_never_listed():
    secrets = [obj("v1", "Secret", meta(f"token-{n}", "shop")) for n in range(8)]
    with serving(FakeApi(secrets)) as server, snapshot_of(server.url) as snapshot:
        assert read_each(snapshot, SECRET, secrets) == secrets
        assert not any(request.path.endswith("/secrets") for request in server.requests)


def test_a_snapshot_changes_nothing():
    with serving(FakeApi(PODS)) as server, snapshot_of(server.url) as snapshot:
        with pytest.raises(Refused):
            snapshot.act(Call("delete", POD, "team-0", "web-0"))
        assert not server.requests
