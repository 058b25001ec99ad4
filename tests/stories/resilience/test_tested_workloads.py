"""A report describes the workload as it was during the run, regardless of later changes."""

import pytest

from simian_army.report.runs import read_run
from tests.stories.shop import EVICT_PODS, Shop, events, finish, monkey, run_monkey

SLOW = "{name: slow, use: latency, on: kubernetes, select: {names: [web]}, schedule: {every: 2h}, hold: 1h}"
IMAGES = {"web": "example.invalid/web:1"}


def test_an_image_that_is_rolled_out_later_does_not_change_the_report(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        finish(app)
        container = {"name": "web", "image": "example.invalid/web:2"}
        shop.change("Deployment", "web", {"spec": {"template": {"spec": {"containers": [container]}}}})
        report = read_run(app.context.ledger, events(app, run=run), "test")
    (tested,) = report.tested
    (cluster,) = report.locations
    assert (tested.name, tested.revision, tested.images) == ("shop/Deployment/web", "1", IMAGES)
    assert (cluster.name, cluster.id) == ("here", shop.get("Namespace", "kube-system")["metadata"]["uid"])


def test_the_workload_behind_a_slow_service_is_named_instead_of_the_service(shop: Shop) -> None:
    shop.configure(SLOW, cluster="proxy_pods: {sidecar: 'simian-army:1'}")
    shop.label("Namespace", "shop", "simian-army/latency", "enabled")
    with shop.app(dry_run=True) as app:
        run = run_monkey(app, "slow").run.id
        (tested,) = read_run(app.context.ledger, events(app, run=run), "test").tested
    assert (tested.name, tested.revision, tested.images) == ("shop/Deployment/web", "1", IMAGES)


@pytest.mark.slow
def test_a_dry_run_a_refusal_and_a_run_that_waits_say_where_that_was(shop: Shop) -> None:
    uid = shop.get("Namespace", "kube-system")["metadata"]["uid"]
    shop.configure(monkey("pods", "pod-evict", select="{names: [checkout-*]}"))
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        refused = read_run(app.context.ledger, events(app, run=run), "test")
    assert (refused.tested, [place.id for place in refused.locations]) == ([], [uid])
    shop.configure(monkey("pods", "pod-evict", approval="{expires: 2h}"))
    with shop.app() as app:
        run = run_monkey(app, "pods", 4).run.id
        pending = read_run(app.context.ledger, events(app, run=run), "test")
    assert (pending.ended, [place.id for place in pending.locations]) == (None, [uid])
    shop.configure(EVICT_PODS, dry_run=True)
    with shop.app() as app:
        run = run_monkey(app, "pods", 2).run.id
        dry_run = read_run(app.context.ledger, events(app, run=run), "test")
    assert ([each.revision for each in dry_run.tested], [place.id for place in dry_run.locations]) == (["1"], [uid])
