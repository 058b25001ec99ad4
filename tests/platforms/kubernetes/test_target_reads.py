"""Checking a target reads each object that it needs only once, and sees the latest changes."""

import gc
import weakref
from collections import Counter

from simian_army.core.model.entities import Selector
from tests.platforms.kubernetes.stub import FakeApi, connected, namespace, shop
from tests.stub_server import serving
from tools.cluster.waiting import until


def test_a_check_reads_each_object_once_and_finds_what_single_reads_find() -> None:
    api = FakeApi([namespace("kube-system"), *shop(3, replicas=3)])
    with serving(api) as server, connected(server.url) as cluster:
        listed = cluster.find(Selector("pod"))[0]
        single = cluster.read(listed), cluster.health(listed), cluster.identities()

        server.requests.clear()
        checked = cluster.for_check(listed)
        assert (checked.read(listed), checked.health(listed), checked.identities()) == single
        reads = Counter(request.path for request in server.requests)
        assert reads.total() == len(reads) == 6, "pod, ReplicaSet, Deployment, both namespaces, and the group's pods"


def test_a_check_sees_what_has_changed_since_the_list_and_since_the_last_check() -> None:
    objects = [namespace("kube-system"), *shop(3, replicas=3)]
    with serving(FakeApi(objects)) as server, connected(server.url) as cluster:
        listed = cluster.find(Selector("pod"))[0]
        before = cluster.for_check(listed).read(listed)
        for changed in objects:
            changed["metadata"]["labels"] = {"simian-army/opt-out": "true"}
        target = cluster.for_check(listed).read(listed)
        assert before is not None and "simian-army/opt-out" not in before.labels
        assert target is not None
        assert [level.labels for level in target.levels] == [{"simian-army/opt-out": "true"}] * 3


def test_nothing_of_a_check_stays_in_memory_if_its_target_is_gone() -> None:
    objects = [namespace("kube-system"), *shop(3, replicas=3)]
    with serving(FakeApi(objects)) as server, connected(server.url) as cluster:
        listed = cluster.find(Selector("pod"))[0]
        objects.clear()
        gc.disable()  # it finds cycles, but so seldom that they may hold many megabytes
        try:
            checked = cluster.for_check(listed)
            assert checked.read(listed) is None
            client = weakref.ref(checked.client)
            del checked
            until("the client of the check to be forgotten", lambda: client() is None, 5)
        finally:
            gc.enable()
