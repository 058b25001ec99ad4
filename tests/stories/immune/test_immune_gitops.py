"""Under GitOps, a failed rollout triggers a hook and a notification instead of a rollback."""

import json
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from simian_army.core.events.event import Phase
from simian_army.embedded.kube.controllers import manager
from simian_army.features.immune import hook
from simian_army.monitoring.notifications.message import notice_of
from tests.real.cluster.policy import needs
from tests.stories.rollouts import NEW, OPTED_IN, HealthPage, break_page, image, leading, outcomes, release, rounds
from tests.stories.shop import Json, Shop, events
from tests.stub_server import Answer, Reply, StubServer, close, serving
from tools.docs.tables import DOCS

OLD_COMMIT = "0a1b2c3"
COMMIT = "9f8e7d6c5b4a39281706f5e4d3c2b1a098765432"
SECRETS = ("sesame-in-query", "sesame-as-bearer", "sesame-in-header")
ARGO_CD = {"argocd.argoproj.io/tracking-id": "shop:apps/Deployment:shop/web"}
EXAMPLES = DOCS.parent / "examples/gitops"


def managed_by(manager: str) -> list[Json]:
    return [{"manager": manager, "operation": "Update", "apiVersion": "apps/v1", "fieldsV1": {"f:spec": {}}}]


TRACES: list[tuple[str, Json]] = [
    ("Argo CD", {"annotations": ARGO_CD}),
    ("Argo CD", {"labels": {"app.kubernetes.io/instance": "shop"}, "managedFields": managed_by("argocd-controller")}),
    ("Flux", {"labels": {"kustomize.toolkit.fluxcd.io/name": "apps"}}),
    ("Flux", {"labels": {"helm.toolkit.fluxcd.io/name": "web", "app.kubernetes.io/managed-by": "Helm"}}),
    (
        "Config Sync",
        {
            "labels": {"app.kubernetes.io/managed-by": "configmanagement.gke.io"},
            "annotations": {"configmanagement.gke.io/managed": "enabled", "configsync.gke.io/manager": ":root"},
        },
    ),
    (
        "Rancher Fleet",
        {
            "labels": {"app.kubernetes.io/managed-by": "Helm", "objectset.rio.cattle.io/hash": "5d41402abc4b2a76"},
            "annotations": {"meta.helm.sh/release-name": "shop", "objectset.rio.cattle.io/id": "default-shop"},
        },
    ),
    (
        "kapp-controller",
        {
            "labels": {"kapp.k14s.io/app": "1700000000000000000"},
            "annotations": {"kapp.k14s.io/identity": "v1;shop/apps/Deployment/web;apps/v1"},
        },
    ),
]


@contextmanager
def hooked(
    shop: Shop, page: HealthPage, *answers: Answer, settings: str = "rollback: true", dry_run: bool = False
) -> Iterator[StubServer]:
    """Configure a hook that gives these answers, and then 204. The owner of ``web`` allows rollbacks."""
    left = iter(answers)
    shop.change("Deployment", "web", {"metadata": {"labels": OPTED_IN}})
    with serving(lambda _: next(left, Reply(204))) as server, pytest.MonkeyPatch.context() as patch:
        patch.setattr(hook, "RETRY_DELAYS", (0.0, 0.0))
        keys = f"url: '{server.url}/revert?token={SECRETS[0]}', bearer: {SECRETS[1]}, headers: {{X-Key: {SECRETS[2]}}}"
        shop.configure(more=page.immune(f"hook: {{{keys}}}, {settings}"), dry_run=dry_run)
        yield server


@pytest.mark.slow
@pytest.mark.parametrize(("tool", "metadata"), TRACES, ids=[tool for tool, _ in TRACES])
def test_each_tool_is_recognised_by_what_it_leaves(shop: Shop, page: HealthPage, tool: str, metadata: Json) -> None:
    shop.change("Deployment", "web", {"metadata": metadata})
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        release(shop, labels=OPTED_IN, annotations={"simian-army/commit": COMMIT})
        break_page(system, page)
        assert image(shop) == NEW
        assert (
            f"this workload is deployed by {tool}, which would undo a rollback: revert commit {COMMIT} in"
            in outcomes(app)[0]
        )


def test_hook_and_notice_get_the_same_facts_after_they_are_recorded(shop: Shop, page: HealthPage) -> None:
    token = "configmanagement.gke.io/token"
    first = image(shop)
    recorded = list[int]()
    shop.annotate("Deployment", "web", token, OLD_COMMIT)
    assert shop.server.settle(60)

    def answer(_: socket.socket) -> None:
        recorded.append(len(app.context.ledger.with_key("rollback/")))

    with hooked(shop, page, answer) as server, leading(shop) as (app, system):
        release(shop, annotations={token: COMMIT})
        system.run_once()
        shop.annotate("Deployment", "web", token, "1234567")  # a later commit, which changed something else
        break_page(system, page)
        (judged,) = events(app, Phase.JUDGED)
    request = server.requests[-1]
    case = server.requests[-1].body["client_payload"]
    assert (image(shop), recorded) == (NEW, [1])
    assert case["workload"] == {"kind": "Deployment", "namespace": "shop", "name": "web"}
    assert case["old"] == {"revision": "1", "images": {"web": first}, "commit": OLD_COMMIT}
    assert case["new"] == {"revision": "2", "images": {"web": NEW}, "commit": COMMIT}
    assert (request.query["token"], request.headers["authorization"][7:], request.headers["x-key"]) == SECRETS
    assert request.headers["content-type"] == "application/json"
    assert judged.data["detail"].endswith(f"accepted the request with id {case['id']} (204 No Content)")
    notice = notice_of(judged, "test")
    assert notice.facts["rollout"] == case
    assert f"\nNew: revision 2, commit {COMMIT}, image {NEW}\n" in notice.body
    shown = json.loads((EXAMPLES / "request.json").read_text())
    assert (shown.keys(), shown["client_payload"].keys()) == (request.body.keys(), case.keys())
    assert shown["event_type"] == request.body["event_type"]


@pytest.mark.slow
def test_the_revert_of_a_pipeline_is_not_handed_over_but_the_next_release_is(shop: Shop, page: HealthPage) -> None:
    first = image(shop)
    with hooked(shop, page, settings="rollback: false") as server, leading(shop) as (_, system):
        release(shop)
        break_page(system, page)
    with leading(shop) as (app, system):  # another agent leads
        page.status = 200
        system.run_once()
        release(shop, image=first)
        break_page(system, page)
        assert len(server.requests) == len(outcomes(app)) == 1
        page.status = 200
        system.run_once()
        release(shop, image="example.invalid/app:3")
        break_page(system, page)
        assert len(app.context.ledger.with_key("rollback/")) == 2


@pytest.mark.slow
@pytest.mark.parametrize(
    ("before", "after", "commit"),
    [
        (OLD_COMMIT, f"main@sha1:{COMMIT}", COMMIT),
        (COMMIT, COMMIT, None),
        (OLD_COMMIT, f"{COMMIT}; echo hello", None),
        (OLD_COMMIT, f"{COMMIT}\n", None),
        (OLD_COMMIT, "1.0.1", None),
    ],
    ids=["as Flux writes it", "unchanged", "with more", "with a new line", "the version of a chart"],
)
def test_only_a_commit_that_came_with_the_rollout_is_named(
    shop: Shop, page: HealthPage, before: str, after: str, commit: str | None
) -> None:
    shop.change("Deployment", "web", {"metadata": {"annotations": {**ARGO_CD, "shop/commit": before}}})
    assert shop.server.settle(60)
    with hooked(shop, page, settings="commit_annotations: [shop/commit]") as server, leading(shop) as (_, system):
        release(shop, image="app:2 $(date)", annotations={"shop/commit": after})
        break_page(system, page)
    assert server.requests[0].body["client_payload"]["new"] == {"revision": "2", "images": {}, "commit": commit}


@pytest.mark.slow
def test_a_template_that_the_controller_has_not_seen_is_not_taken_for_the_old_one(shop: Shop, page: HealthPage) -> None:
    first = image(shop)
    with hooked(shop, page, settings="rollback: false") as server, leading(shop) as (_, system):
        with pytest.MonkeyPatch.context() as patch:
            patch.delitem(manager.RECONCILE, "deployments.apps")
            release(shop)
            system.run_once()
        release(shop, labels={"seen": "now"})
        break_page(system, page)
    assert server.requests[0].body["client_payload"]["old"]["images"] == {"web": first}


def echo(connection: socket.socket) -> None:
    """Answer with something that is not HTTP, and has the secrets."""
    connection.sendall(f"{' '.join(SECRETS)}\r\n".encode())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("answers", "tries", "result"),
    [
        ([Reply(503), Reply(429)], 3, " accepted the request with id "),
        ([Reply(404, " ".join(SECRETS))], 1, " rejected the request (404 Not Found)"),
        ([Reply(302, headers={"Location": "/elsewhere"})], 1, " rejected the request (302 Found)"),
        ([Reply(500)] * 3, 3, " rejected the request (500 Internal Server Error; 3 attempts)"),
        ([close, Reply(401)], 2, "cannot confirm that the hook at "),
        ([echo] * 3, 3, "cannot confirm that the hook at "),
    ],
    ids=["busy", "refused", "redirected", "broken", "lost answer", "no HTTP"],
)
def test_the_outcome_says_whether_the_hook_took_it(
    shop: Shop, page: HealthPage, answers: list[Answer], tries: int, result: str
) -> None:
    with hooked(shop, page, *answers) as server, leading(shop) as (app, system):
        release(shop, annotations=ARGO_CD)
        break_page(system, page)
        rounds(system, 1)
        assert result in outcomes(app)[0]
        assert "sesame" not in str(events(app))
    assert [request.body for request in server.requests] == [server.requests[0].body] * tries


@pytest.mark.slow
@pytest.mark.parametrize(
    ("dry_run", "label", "result"),
    [(True, "enabled", "dry run: would call the hook at 127.0.0.1"), (False, None, "lacks the label")],
    ids=["dry run", "no label"],
)
def test_the_hook_is_not_called(shop: Shop, page: HealthPage, dry_run: bool, label: str | None, result: str) -> None:
    with hooked(shop, page, dry_run=dry_run) as server, leading(shop) as (app, system):
        release(shop, annotations=ARGO_CD, labels={"simian-army/rollback": label})
        break_page(system, page)
        assert (server.requests, result in outcomes(app)[0]) == ([], True)


@pytest.mark.slow
def test_what_git_does_not_decide_on_is_rolled_back_without_the_hook(shop: Shop, page: HealthPage) -> None:
    first = image(shop)
    with hooked(shop, page) as server, leading(shop) as (_, system):
        release(shop, labels={"app.kubernetes.io/managed-by": "Helm", "kappa/team": "web"})
        break_page(system, page)
    assert (server.requests, image(shop)) == ([], first)


@pytest.mark.slow
def test_the_documented_script_reverts_only_the_named_workload(tmp_path: Path) -> None:
    if not (shutil.which("jq") and shutil.which("git")):
        needs("jq and git are not installed")

    def run(script: str) -> subprocess.CompletedProcess[str]:
        command = ["bash", "-c", script, "revert.sh", "event.json"]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    def commit(version: int, *files: str) -> str:
        for file in files:
            (tmp_path / f"apps/{file}.yaml").write_text(f"{version}\n")
        done = run("git add apps && git -c user.name=test -c user.email=test@example.com commit -qm release")
        assert done.returncode == 0, done.stderr
        return run("git rev-parse HEAD").stdout.strip()

    def revert(old: str | None, new: str | None, name: str = "web") -> tuple[bool, list[str]]:
        case = {"workload": {"namespace": "shop", "name": name}, "old": {"commit": old}, "new": {"commit": new}}
        (tmp_path / "event.json").write_text(json.dumps({"client_payload": case}))
        script = (EXAMPLES / "revert.sh").read_text()
        return run(script).returncode == 0, run("cat apps/shop/web.yaml apps/shop/pay.yaml apps/till/*").stdout.split()

    run("git init -q && mkdir -p apps/shop apps/till")
    old = commit(1, "shop/web", "shop/pay", "till/web")
    commit(2, "shop/web", "till/web")
    new = commit(2, "shop/pay")  # both commits reach the cluster in one sync
    for refused in ((None, new), (old, None), (new, old), (old, new, "*"), (old, new, "cart")):
        assert revert(*refused) == (False, ["2", "2", "2"])
    assert revert(old, new) == (True, ["1", "2", "2"])
    assert revert(old, new) == (False, ["1", "2", "2"])
