"""A denial names its real cause, and suggests only what can work."""

import pytest

from simian_army.platforms.kubernetes.workloads.health import Group, count_ready
from tests.stories.shop import DONE, OPT_IN, REFUSED, monkey, workload
from tools.command import run_simian

pytestmark = pytest.mark.slow


def dry_run(shop, *words):
    done = run_simian("inject", *words, "--dry-run", "--no-measure", cwd=shop.folder)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


def create_job(shop, **labels):
    job = workload("Job", "migrate", labels)
    del job["spec"]["selector"]
    job["spec"]["template"]["spec"] |= {"restartPolicy": "Never", "nodeName": "node-a"}
    shop.create(job)


@pytest.mark.parametrize("fault", [("rollout-restart",), ("scale-down", "--set", "to=2")])
def test_overlapping_selector_needs_no_consent_from_the_other_workload(shop, fault):
    api = workload("Deployment", "api", {OPT_IN: "enabled"}, replicas=3)
    worker = workload("Deployment", "worker", {"app": "api", "role": "worker"}, replicas=2)
    worker["spec"]["selector"] = {"matchLabels": {"role": "worker"}}
    shop.create(api, worker)
    code, printed = dry_run(shop, *fault, "shop/api")
    assert code == DONE, printed
    assert "worker" not in printed


@pytest.mark.parametrize("fault", ["pod-evict", "pod-delete"])
def test_jobs_pod_gets_no_advice_about_limits_or_permissions(shop, fault):
    shop.configure(budget="cooldown: 0s")
    create_job(shop, **{OPT_IN: "enabled"})
    code, printed = dry_run(shop, fault, "shop/migrate")
    assert code == REFUSED, printed
    assert "a Job's pods are never evicted" in printed
    assert "at_least_one" not in printed
    assert "permission" not in printed


def test_drain_names_the_job(shop):
    shop.label("Namespace", "shop", OPT_IN, "enabled")
    create_job(shop)
    _, printed = dry_run(shop, "node-drain", "node-a", "--set", "partial=false")
    assert "a Job's pods are never evicted" in printed
    assert "permission" not in printed


@pytest.mark.parametrize("updated", [0, 3])
def test_paused_deployment_is_named_if_a_change_waits(updated):
    web = workload("Deployment", "web", {}, replicas=3)
    web["metadata"]["uid"] = "uid"
    web["spec"]["paused"] = True
    web["status"] = {"replicas": 3, "updatedReplicas": updated}
    health = count_ready(Group("shop", "Deployment", "web"), web, lambda *_: frozenset("abc"))
    assert ("paused" in health.moving) is (updated == 0)


def plan(shop):
    return " ".join(run_simian("plan", cwd=shop.folder).stdout.split())


def test_missing_kube_monkey_label_is_the_only_reason(shop):
    for key, value in {"identifier": "web", "mtbf": "1"}.items():
        shop.label("Deployment", "web", f"kube-monkey/{key}", value)
    shop.configure(monkey("pods", "pod-delete, labels: kube-monkey", select="{labels: app=web}"))
    why = run_simian("why", "shop/web", "--verbose", cwd=shop.folder).stdout
    assert "kube-monkey/identifier" in plan(shop)
    assert "kube-monkey/identifier" in why
    assert "`mode`" not in why


def test_plan_names_a_mode_that_selects_nothing(shop):
    shop.configure(monkey("pods", "pod-evict, mode: {fixed-percent: 10}", select="{labels: app=web}"))
    assert "`mode` setting selects 0 of" in plan(shop)
