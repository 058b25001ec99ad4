"""The immune system without monkeys: which rollouts it watches and rolls back, and what a dry run reports."""

import json
from typing import Any
from urllib.parse import unquote_plus

import pytest

from simian_army.cli.check import check
from simian_army.cli.status import status
from simian_army.core.events.event import Phase
from simian_army.core.util.errors import PlatformError
from simian_army.embedded.kube.controllers import manager
from simian_army.engine.conformity.history import read_faults
from simian_army.monitoring.notifications.message import notice_of
from simian_army.monitoring.open_faults import OpenFaultCounts
from simian_army.results.runs.run_results import result_of
from tests.stories.rollouts import NEW, OPTED_IN, HealthPage, break_page, image, leading, outcomes, release
from tests.stories.shop import OPT_OUT, Shop, events, finish, monkey, revert_all, run_monkey, skip_time, workload

pytestmark = pytest.mark.slow

KINDS = ("Deployment", "StatefulSet", "DaemonSet")


def add(shop: Shop, kind: str, name: str = "app") -> str:
    """Create a workload whose owner allows rollbacks, and return its image."""
    new = workload(kind, name, {}, replicas=None if kind == "DaemonSet" else 1)
    new["metadata"]["labels"] = {"app": name, **OPTED_IN}
    shop.create(new)
    return image(shop, name, kind)


@pytest.mark.parametrize("kind", KINDS)
def test_a_bad_rollout_is_rolled_back_and_the_rollback_is_left_alone(shop: Shop, page: HealthPage, kind: str) -> None:
    first = add(shop, kind)
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        release(shop, "app", kind)
        break_page(system, page)
        assert image(shop, "app", kind) == first
        assert shop.server.settle(60)
        page.status = 200
        break_page(system, page)
        (detail,) = outcomes(app)
        assert "; rolled back to revision " in detail and "may not have completed" not in detail
        assert [event.data["rule"] for event in events(app, Phase.FOUND)] == ["rollout", "rollback"]
        assert app.context.ledger.stopped_groups() == {f"shop/{kind}/app"}


def test_a_rollback_says_if_the_revision_before_never_ran(shop: Shop, page: HealthPage, monkeypatch) -> None:
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        release(shop, image="example.invalid/app:stuck", labels=OPTED_IN)
        with monkeypatch.context() as stuck:
            stuck.delitem(manager.RECONCILE, "deployments.apps")
            shop.change("Deployment", "web", {"status": {"updatedReplicas": 1}}, "/status")
            system.run_once()
        release(shop)
        break_page(system, page)
        assert outcomes(app)[0].endswith(
            "the rollout of revision 2 may not have completed: check that its pods are running"
        )


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("part", ["image", "workingDir"])
def test_an_undo_by_somebody_else_is_not_rolled_back(shop: Shop, page: HealthPage, kind: str, part: str) -> None:
    """Probes lag: the harm of a release may show only when it has been undone."""

    def roll_out(container: dict[str, Any]) -> None:
        shop.change(kind, "app", {"spec": {"template": {"spec": {"containers": [container]}}}})
        assert shop.server.settle(60)

    add(shop, kind)
    first = shop.get(kind, "app")["spec"]["template"]
    (container,) = first["spec"]["containers"]
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        roll_out({**container, part: "bad"})
        system.run_once()
        roll_out(container)
        break_page(system, page)
        assert shop.get(kind, "app")["spec"]["template"] == first
        assert [event.data["rule"] for event in events(app, Phase.FOUND)] == ["rollout"]


@pytest.mark.parametrize("meanwhile", ["another rollout", "the cluster is away"])
def test_a_remedy_is_not_blamed_because_the_steady_state_held_earlier(
    shop: Shop, page: HealthPage, meanwhile: str
) -> None:
    shop.configure(more=page.immune())
    with leading(shop) as (_, system):
        page.status = 500
        if meanwhile == "another rollout":
            release(shop, image="example.invalid/app:bad")
            system.run_once()
        else:
            with shop.refusing("GET", "/deployments"), pytest.raises(PlatformError):
                system.run_once()
        release(shop, labels=OPTED_IN)
        break_page(system, page)
    assert image(shop) == NEW


@pytest.mark.parametrize("kind", KINDS)
def test_a_fix_that_its_controller_has_not_seen_is_not_overwritten(
    shop: Shop, page: HealthPage, kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    add(shop, kind)
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        release(shop, "app", kind)
        system.run_once()
        monkeypatch.delitem(manager.RECONCILE, f"{kind.lower()}s.apps")
        release(shop, "app", kind, "example.invalid/app:fixed")
        break_page(system, page)
        assert image(shop, "app", kind) == "example.invalid/app:fixed"
        assert "another rollout may have started" in outcomes(app)[0]


def test_a_good_rollout_passes(shop: Shop, page: HealthPage, capsys: pytest.CaptureFixture[str]) -> None:
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        release(shop)
        system.run_once()
        status(config=shop.config)
        assert "watching the steady state after the rollout of deployment shop/web" in " ".join(
            capsys.readouterr().out.split()
        )
        skip_time(shop, app, 600)
        system.run_once()
        (seen,) = events(app, Phase.FOUND)
        assert (seen.entry, result_of(events(app, run=seen.run)).kind) == ("immune/all", "passed")
    status(config=shop.config, as_json=True)
    assert json.loads(capsys.readouterr().out)["rollout"]["verdict"]["result"] == "passed"


def test_a_workload_has_the_steady_state_of_the_first_entry_that_selects_it(shop: Shop, page: HealthPage) -> None:
    query = f"""[{{prometheus: '{page.url}', query: 'up{{ns="$namespace",app="$name"}}', min: 1}}]"""
    selects = {"far": "namespaces: [till]", "front": "labels: tier=front", "rest": "names: [web, 'check*']"}
    watch = ", ".join(f"{{name: {name}, select: {{{keys}}}, steady_state: {query}}}" for name, keys in selects.items())
    shop.label("Deployment", "web", "tier", "front")
    shop.configure(more=f"immune: {{after_rollout: 10m, watch: [{watch}]}}")
    with leading(shop) as (app, system):
        for name in ("web", "checkout", "search"):
            release(shop, name)
        system.run_once()
        watched = {event.data["group"]: event.entry for event in events(app, Phase.FOUND)}
    assert watched == {"shop/Deployment/web": "immune/front", "shop/Deployment/checkout": "immune/rest"}
    asked = {unquote_plus(query.decode()).partition("&")[0] for query in page.queries}
    assert asked == {f'query=up{{ns="shop",app="{name}"}}' for name in ("web", "checkout")}


@pytest.mark.parametrize(
    ("kind", "change", "safety"),
    [
        ("Deployment", {"metadata": {"labels": {OPT_OUT: "true"}}}, ""),
        ("Deployment", {"metadata": {"annotations": {"simian-army/optOut": "yes"}}}, ""),
        ("Deployment", {"spec": {"template": {"metadata": {"labels": {OPT_OUT: "true"}}}}}, ""),
        ("Namespace", {"metadata": {"labels": {OPT_OUT: "true"}}}, ""),
        ("Namespace", {}, "protected: [shop]"),
    ],
    ids=["workload", "misspelled", "pod template", "namespace", "protected"],
)
def test_what_opted_out_is_not_watched(
    shop: Shop, page: HealthPage, kind: str, change: dict[str, Any], safety: str
) -> None:
    shop.change(kind, "web" if kind == "Deployment" else "shop", change)
    shop.configure(more=page.immune(), safety=safety)
    with leading(shop) as (app, system):
        release(shop, labels=OPTED_IN)
        break_page(system, page)
        assert (image(shop), events(app, Phase.FOUND, Phase.JUDGED)) == (NEW, [])


def test_an_opt_out_while_it_is_watched_counts(shop: Shop, page: HealthPage) -> None:
    shop.configure(more=page.immune())
    with leading(shop) as (app, system):
        release(shop, labels=OPTED_IN)
        system.run_once()
        shop.label("Namespace", "shop", OPT_OUT, "true")
        break_page(system, page)
        assert image(shop) == NEW
        assert f"not rolled back: {OPT_OUT}=true on Namespace shop" in outcomes(app)[0]


def test_nothing_is_rolled_back_in_another_cluster_than_the_configured_one(shop: Shop, page: HealthPage) -> None:
    uid = shop.get("Namespace", "kube-system")["metadata"]["uid"]
    shop.config.write_text(shop.configure(more=page.immune()).read_text().replace(uid, "another"))
    with leading(shop) as (app, system):
        release(shop, labels=OPTED_IN)
        break_page(system, page)
        assert image(shop) == NEW
        assert "does not match `platforms.kubernetes.cluster_uid`" in outcomes(app)[0]


def test_a_dry_run_says_what_it_would_roll_back(shop: Shop, page: HealthPage) -> None:
    shop.configure(more=page.immune(), dry_run=True)
    with leading(shop) as (app, system):
        release(shop, labels=OPTED_IN)
        before = shop.writes()
        break_page(system, page)
        assert shop.writes() == before
        (judged,) = events(app, Phase.JUDGED)
        assert judged.dry_run
        assert judged.data["detail"].endswith("; dry run: would roll back to revision 1")
        notice = notice_of(judged, "test")
        assert notice.title == "(test, dry run) JUDGED: failed: The rollout of shop/web violated the steady state."
        assert "unknown" not in notice.body
        assert "\nResponse: dry run: would roll back to revision 1\n" in notice.body
        assert "analyse" not in notice.body
        assert not app.context.ledger.with_key("rollback/"), "a live agent may still do it"


def test_a_monkey_in_a_dry_run_watches_and_holds_back_no_live_one(shop: Shop, page: HealthPage) -> None:
    steady_state = f"[{{http: '{page.url}'}}]"
    trial = monkey("trial", "pod-evict", dry_run="true", steady_state=steady_state, stages="{steps: [1, 2]}")
    scale = monkey("scale", "scale-down, params: {to: 3}", select="{names: [web]}", hold="1h")
    shop.configure(trial, scale, more="immune: {after_rollout: 10m, rollback: true}")
    with leading(shop) as (app, system):
        release(shop, labels=OPTED_IN)
        system.run_once()
        assert run_monkey(app, "scale").taken
        break_page(system, page)
        finish(app)
        assert shop.get("Deployment", "web")["spec"]["replicas"] == 3, "its fault goes on"
        (judged,) = events(app, Phase.JUDGED)
        assert judged.data["detail"].endswith(
            "; would not be rolled back: the failure may have been caused by an injected fault, not by the rollout"
        )
        ledger = app.context.ledger
        counts = OpenFaultCounts(shop.clock)
        counts.handle(judged)
        assert (ledger.stopped_groups(), counts.stopped_groups()) == (set(), 0)
        assert not read_faults(ledger, shop.clock.now(), embedded=False)
        assert judged.run not in app.engine.context.stages.of("trial", 4).why
        revert_all(app)


def test_a_kind_that_may_not_be_listed_is_left_out(
    shop: Shop, page: HealthPage, capsys: pytest.CaptureFixture[str]
) -> None:
    first = add(shop, "Deployment")
    add(shop, "DaemonSet", "logs")
    shop.configure(more=page.immune())
    with shop.refusing("GET", "/controllerrevisions"):
        assert check(config=shop.config) == 1
        assert "cannot watch DaemonSets (other kinds are still watched)" in " ".join(capsys.readouterr().out.split())
        with leading(shop) as (_, system):
            release(shop, "app")
            break_page(system, page)
    assert image(shop, "app") == first


@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
def test_check_says_what_is_watched_and_what_would_follow(
    shop: Shop, page: HealthPage, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.label("Deployment", "web", "simian-army/rollback", "enabled")
    shop.label("Deployment", "web", "simian-army/owner", "team-web")
    notices = "notices: [{use: apprise, owners: [team-web], with: {urls: ['json://127.0.0.1']}}]"
    second = f"}}, {{name: late, steady_state: [{{http: '{page.url}'}}]}}], rollback"
    shop.configure(more=f"{page.immune().replace('}], rollback', second)}\n{notices}", dry_run=True)
    assert check(config=shop.config) == 0
    said = " ".join(capsys.readouterr().out.split())
    assert (
        "monitored for 10 min after each rollout; "
        "in dry-run mode, failing rollouts are reported instead of being rolled back" in said
    )
    assert (
        "immune/all applies to daemonset shop/log-agent, deployment shop/checkout, deployment shop/search and 1 more"
        in said
    )
    assert "immune.watch[1]: does not apply to any workload" in said
    assert (
        "rollback=enabled is missing from daemonset shop/log-agent, "
        "deployment shop/checkout, deployment shop/search, so" in said
    )
    assert "Argo Rollouts is not installed" in said
    assert "targets is owned by" not in said
