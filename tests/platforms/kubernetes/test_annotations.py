"""Reading the annotations for halts and approvals, with their author and time."""

from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from simian_army.core.events.approvals import APPROVE, Approval, ApprovalObject
from simian_army.core.model.entities import Halt
from simian_army.core.model.targets import HALT
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Conflict, Forbidden, PlatformError
from simian_army.core.util.text import MAX_LENGTH
from simian_army.platforms.kubernetes.api.request import FEW
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.records.annotations import ApprovalAnnotations
from simian_army.platforms.kubernetes.records.halts import HaltAnnotations
from simian_army.testing import FakeClock
from tests.platforms.kubernetes.grounds import Ground
from tests.platforms.kubernetes.stub import FakeApi, connected, meta, obj, status
from tests.stub_server import Reply, Request, serving

KUBECTL = "an unknown user (field manager kubectl-annotate)"
NAME = "simian-army-halt"


@pytest.fixture
def halts(ground: Ground) -> Iterator[HaltAnnotations]:
    with closing(HaltAnnotations.connect(ground.place(timeout=30.0), SystemClock())) as halts:
        yield halts


def annotate(ground: Ground, path: str, text: str) -> None:
    """Send what ``kubectl annotate`` sends."""
    ground.api.patch(f"{path}?fieldManager=kubectl-annotate", {"metadata": {"annotations": {HALT: text}}})


def test_the_annotation_halts_until_exactly_it_is_cleared(ground: Ground, halts: HaltAnnotations) -> None:
    path = f"/api/v1/namespaces/{ground.scope}/configmaps"
    configmap = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": NAME}, "data": {"a": "b"}}
    has_managers = "managedFields" in ground.api.create(path, configmap)["metadata"]
    assert halts.on_configmap(ground.scope, NAME) is None
    assert halts.on_configmap(f"{ground.scope}-no-such", NAME) is None
    found: list[Halt] = []
    for text, reason in (("", "no reason given"), ("false", "false"), ("incident 8", "incident 8")):
        annotate(ground, f"{path}/{NAME}", text)
        halt = halts.on_configmap(ground.scope, NAME)
        assert halt is not None
        assert halt.reason == reason
        assert halt.author == (KUBECTL if has_managers else "an unknown user")
        assert abs(halt.at - datetime.now(UTC)) < timedelta(minutes=1)  # noqa: TID251 - the server's own time
        found.append(halt)
    with pytest.raises(Conflict):
        halts.clear(ground.scope, NAME, found[1])
    for _ in range(2):
        halts.clear(ground.scope, NAME, found[2])
        assert halts.on_configmap(ground.scope, NAME) is None
    ground.api.patch(f"{path}/{NAME}", {"metadata": {"labels": {HALT: "a-label"}}})
    halt = halts.on_configmap(ground.scope, NAME)
    assert halt is not None and halt.reason == "a-label"
    halts.clear(ground.scope, NAME, halt)
    assert halts.on_configmap(ground.scope, NAME) is None
    assert ground.api.get(f"{path}/{NAME}")["data"] == {"a": "b"}


def test_a_namespace_is_halted_by_its_own_annotation(ground: Ground, halts: HaltAnnotations) -> None:
    assert halts.on_namespaces([ground.scope]) == {}
    annotate(ground, f"/api/v1/namespaces/{ground.scope}", "ours")
    few = [ground.scope, "default"]
    for namespaces in (few, [*few, *(f"no-such-{number}" for number in range(FEW))]):
        assert {name: halt.reason for name, halt in halts.on_namespaces(namespaces).items()} == {ground.scope: "ours"}
    assert halts.on_namespaces(None)[ground.scope].reason == "ours"
    assert halts.on_namespaces(["default"]) == {}


def ask[T](
    answer: Callable[[Request], Reply],
    question: Callable[[HaltAnnotations], T],
    confined: tuple[str, ...] | None = None,
) -> tuple[T, list[Request]]:
    """Return the answer to a question about halts, and the requests that it took."""
    with serving(answer) as server:
        settings = ClusterSettings(url=server.url, page_size=2)
        with closing(HaltAnnotations.connect(settings, SystemClock(), confined)) as halts:
            return question(halts), server.requests


def test_halt_without_managed_fields_is_dated_by_its_first_read():
    clock = FakeClock()
    api = FakeApi([obj("v1", "Namespace", meta("shop", annotations={HALT: "incident 8"}))])
    with serving(api) as server, connected(server.url, clock=clock) as cluster:
        halts = HaltAnnotations(cluster.client)
        first = halts.on_namespaces(None)["shop"]
        clock.advance(60)

        assert halts.on_namespaces(None)["shop"].at == first.at


def test_halts_of_all_namespaces_are_read_page_by_page_or_of_those_in_use_one_by_one() -> None:
    namespaces = [obj("v1", "Namespace", meta(name, annotations={HALT: "x"})) for name in "abc"]
    api = FakeApi(namespaces, page_size=2)
    names = ("b", "d", "e", "f")
    found, requests = ask(api, lambda halts: halts.on_namespaces(None))
    assert (sorted(found), [request.query["limit"] for request in requests]) == (["a", "b", "c"], ["2", "2"])
    # where config names the namespaces, the list is not even tried
    found, requests = ask(api, lambda halts: halts.on_namespaces(None), names)
    assert (list(found), len(requests)) == (["b"], 4)
    api.forbidden.add("/api/v1/namespaces")
    found, requests = ask(api, lambda halts: halts.on_namespaces(names))
    assert (list(found), len(requests)) == (["b"], 5)
    with pytest.raises(Forbidden, match="verbs"):
        ask(api, lambda halts: halts.on_namespaces(None))


@pytest.mark.parametrize(
    "answer",
    [
        Reply(200, {"kind": "Status", "metadata": {}, "message": "all is well"}),
        Reply(200, {"kind": "PartialObjectMetadata", "metadata": {"name": "x", "annotations": {HALT: 7}}}),
        status(500, "no"),
    ],
)
def test_an_answer_that_cannot_be_read_is_an_error_and_never_no_halt(answer: Reply) -> None:
    with serving(lambda _: answer) as server, connected(server.url) as cluster:
        halts = HaltAnnotations(cluster.client)
        with pytest.raises(PlatformError):
            halts.on_configmap("simian", NAME)
        with pytest.raises(PlatformError):
            halts.on_namespaces(None)
        assert len(server.requests) == 2, "halts are read every few seconds anyway"


def approval(answer: Reply) -> Approval | None:
    """Return the approval that is read from this answer."""
    with serving(lambda _: answer) as server, connected(server.url) as cluster:
        found = ApprovalAnnotations(cluster.client).read_approval(ApprovalObject("namespace", "shop"), "abc")
        assert server.lines() == ["GET /api/v1/namespaces/shop"]
        return found


def annotated(annotations: Any, **more: Any) -> Reply:
    return Reply(200, {"kind": "PartialObjectMetadata", "metadata": meta("shop", annotations=annotations, **more)})


def test_an_approval_has_its_runs_author_and_time() -> None:
    def write_of(manager: str, annotation: str) -> dict[str, Any]:
        fields = {"f:metadata": {"f:annotations": {f"f:{annotation}": {}}}}
        return {"manager": manager, "operation": "Update", "time": "2026-03-04T12:00:05Z", "fieldsV1": fields}

    writes = [write_of("helm", "other"), write_of("kubectl-annotate", APPROVE)]
    found = approval(annotated({APPROVE: "abc, def\n\tghi,"}, managedFields=writes))
    time = datetime(2026, 3, 4, 12, 0, 5, tzinfo=UTC)
    assert found == Approval(frozenset({"abc", "def", "ghi"}), KUBECTL, time)
    assert str(found) == f"{KUBECTL} at 2026-03-04 12:00:05 UTC"
    longest = "x" * MAX_LENGTH
    found = approval(annotated({APPROVE: f"{longest} abc"}, managedFields=writes[:1]))
    assert found is not None
    assert (found.runs, str(found)) == ({longest}, "an unknown user")
    as_label = Reply(200, {"kind": "PartialObjectMetadata", "metadata": meta("shop", labels={APPROVE: "abc"})})
    found = approval(as_label)
    assert found is not None
    assert found.runs == {"abc"}


def test_without_the_annotation_nothing_is_approved() -> None:
    for answer in (
        annotated(None),
        annotated({f"{APPROVE}-abc": "false", f"{APPROVE}-d": "true"}),
        status(404, "gone"),
    ):
        assert approval(answer) is None
    with pytest.raises(Forbidden, match=r'resources: \["namespaces"\], verbs: \["get"\]'):
        approval(status(403, "no"))
    with pytest.raises(PlatformError, match="not a Kubernetes API response"):
        approval(annotated({APPROVE: 7}))


def test_field_manager_cannot_pass_for_a_verified_name() -> None:
    writer = {"manager": "ada (kubectl, verified)", "fieldsV1": {"f:metadata": {"f:annotations": {f"f:{HALT}": {}}}}}
    api = FakeApi([obj("v1", "Namespace", meta("a", annotations={HALT: "x"}) | {"managedFields": [writer]})])
    found, _ = ask(api, lambda halts: halts.on_namespaces(None))
    assert "ada" in found["a"].author
    assert "(kubectl, verified)" not in found["a"].author
