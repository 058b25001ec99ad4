"""A repeated search fetches only the changes, and lists everything again if it may have missed one."""

import json
from itertools import count
from typing import Any
from uuid import uuid4

import pytest
import structlog

from simian_army.platforms.kubernetes.api.kinds import POD
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.watch import CopiedLists, Copies
from tests.platforms.kubernetes.grounds import Ground
from tests.platforms.kubernetes.stub import connected, page, pod, status
from tests.stub_server import Answer, Reply, Request, close, hang, serving
from tools.weaknesses.jobs import repeating


def names(lists: CopiedLists, call: Call) -> list[str]:
    (entries,) = lists.collect_each([call], lambda entry: entry)  # as a search does
    return sorted(entry.metadata.name for entry in entries)


@pytest.mark.slow
def test_a_copy_becomes_what_a_new_list_would_be(ground: Ground) -> None:
    """Also for a pod that no longer matches the selector."""
    ground.deploy("web", 4)
    opted_in = Call("list", POD, ground.scope, query=(("labelSelector", "simian-army/chaos=enabled"),), partial=True)
    with ground.connected() as cluster:
        lists = CopiedLists.of(Copies(cluster.finder.lists))
        assert len(names(lists, opted_in)) == 4
        relabelled, deleted, *_ = (found["metadata"]["name"] for found in ground.pods("web"))
        path = f"/api/v1/namespaces/{ground.scope}/pods"
        ground.api.patch(f"{path}/{relabelled}", {"metadata": {"labels": {"simian-army/chaos": None}}})
        ground.api.delete(f"{path}/{deleted}")
        ground.deploy("more", 2)

        def advance_watch_cache() -> None:
            """With our etcd, the API server's cache catches up promptly only if some pod changes."""
            ground.api.patch(f"{path}/{relabelled}", {"metadata": {"annotations": {"tick": uuid4().hex}}})

        with repeating(0.1, advance_watch_cache), structlog.testing.capture_logs() as logs:
            lists.update()
        assert names(lists, opted_in) == sorted(entry.metadata.name for entry in cluster.finder.lists.all(opted_in))
        assert logs == []


def event(change: str, obj: Any) -> str:
    return json.dumps({"type": change, "object": obj}) + "\n"


BOOKMARK = event("BOOKMARK", {"metadata": {"resourceVersion": "99"}})
ADDED = event("ADDED", pod("b", "shop"))


@pytest.mark.parametrize(
    ("answer", "is_enough"),
    [
        pytest.param(Reply(200, ADDED + BOOKMARK), True, id="complete"),
        pytest.param(Reply(200, ADDED), False, id="not confirmed"),
        pytest.param(Reply(200, ADDED + BOOKMARK.replace("99", "5")), False, id="behind the cluster"),
        pytest.param(Reply(200, ADDED[:-9] + "\n" + BOOKMARK), False, id="unreadable"),
        pytest.param(
            Reply(200, event("ERROR", {"code": 410, "message": "too old"}) + BOOKMARK), False, id="forgotten meanwhile"
        ),
        pytest.param(status(410, "too old resource version"), False, id="forgotten"),
        pytest.param(status(403, "pods is forbidden"), False, id="not allowed"),
        pytest.param(close, False, id="broken off"),
        pytest.param(hang, False, id="silent"),
    ],
)
def test_only_complete_changes_save_a_list(answer: Answer, is_enough: bool) -> None:
    pods = [pod("a", "shop")]
    versions = count(5)

    def respond(request: Request) -> Answer:
        if "watch" in request.query:
            return answer
        if request.query.get("limit") == "1":
            return Reply(200, {"metadata": {"resourceVersion": str(next(versions))}})
        return page(pods)

    everything = Call("list", POD, partial=True)
    with (
        serving(respond) as server,
        connected(server.url, timeout=2.0) as cluster,
        structlog.testing.capture_logs() as logs,
    ):
        found = CopiedLists.of(Copies(cluster.finder.lists, patience=0.2 if answer is hang else 60))
        assert names(found, everything) == ["a"]
        pods.append(pod("b", "shop"))
        for _ in range(2):
            found.update()
            assert names(found, everything) == ["a", "b"]
        listed = [request for request in server.requests if request.query.get("limit") == "2000"]
    assert len(listed) == (1 if is_enough else 3)
    assert len(logs) == (0 if is_enough else 1), "said once"
