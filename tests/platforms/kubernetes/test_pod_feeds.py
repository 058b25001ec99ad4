"""A feed's list and its watch may overtake each other. Listeners never see a pod go back to an earlier version."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from simian_army.core.model.entities import Target
from simian_army.platforms.kubernetes.api.kinds import POD
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.watch import WatchEvent
from simian_army.platforms.kubernetes.pods import pod_feeds
from tests.engine.fakes import FakeClock

WEB = "shop/Deployment/web"


def pod(name, version):
    """Return a pod whose node's name shows its version."""
    whole = {"metadata": {"resourceVersion": str(version)}, "spec": {"nodeName": f"v{version}"}}
    return SimpleNamespace(metadata=SimpleNamespace(uid=name), whole=whole)


class Cluster:
    """Serves a feed, and records in ``seen`` what its listener believes."""

    def __init__(self, monkeypatch):
        self.version = 0
        self.pods = []
        self.changes = []
        self.seen = {}
        lists = SimpleNamespace(client=SimpleNamespace(clock=FakeClock()), collect=self.collect)
        owners = SimpleNamespace(learn=lambda _pods: None, family=lambda _pod: None)
        self.feed = pod_feeds.Feed(SimpleNamespace(lists=lists, owners=lambda **_: owners), Call("list", POD, "shop"))
        self.feed.add(WEB, self)
        monkeypatch.setattr(pod_feeds, "RETRY_EVERY", 0)
        monkeypatch.setattr(pod_feeds, "current_version", lambda *_: self.version)
        monkeypatch.setattr(pod_feeds, "stream_changes", lambda *_: (change for change in self.changes))
        monkeypatch.setattr(pod_feeds, "make_target", self.make_target)

    def make_target(self, kind, meta, _family):
        return Target("kubernetes", kind, meta.uid, meta.uid, "shop", WEB, None, {})

    def collect(self, _call, keep, _fields):
        return list(map(keep, self.pods))

    def replace(self, pods):
        self.seen = {each.target.id: each.node for each in pods}

    def update(self, pod, *, is_gone):
        self.seen[pod.target.id] = pod.node
        if is_gone:
            del self.seen[pod.target.id]

    def list(self, version, *pods):
        self.version = version
        self.pods = pods
        self.feed.list_pods()

    def watch(self, *changes):
        self.changes = changes
        self.feed.read()


@pytest.fixture
def cluster(monkeypatch):
    cluster = Cluster(monkeypatch)
    cluster.list(10, pod("a", 1), pod("b", 2))
    cluster.watch()
    return cluster


def test_late_watch_does_not_undo_a_list(cluster):
    cluster.list(20, pod("a", 15))

    cluster.watch(WatchEvent(11, pod("a", 11)), WatchEvent(12, pod("b", 12)))

    assert cluster.seen == {"a": "v15"}


def test_late_list_does_not_undo_the_watch(cluster):
    deletion = WatchEvent(22, pod("b", 22), is_deleted=True)
    cluster.watch(WatchEvent(21, pod("a", 21)), deletion, WatchEvent(23, pod("c", 23)))

    cluster.list(20, pod("a", 15), pod("b", 2))

    assert cluster.seen == {"a": "v21", "c": "v23"}


@pytest.mark.parametrize("is_listed_again", [False, True])
def test_listener_that_joins_a_broken_feed_is_interrupted_too(cluster, is_listed_again):
    late = Mock()
    cluster.feed.remove(WEB, cluster)
    cluster.feed.interrupt()
    if is_listed_again:
        cluster.list(20, pod("a", 15))

    cluster.feed.add(WEB, late)

    assert [call[0] for call in late.mock_calls] == (["replace"] if is_listed_again else ["replace", "interrupt"])
