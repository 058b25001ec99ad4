"""The agent publishes a summary of each namespace, for engineers who have only the ``view`` role."""

import threading
from typing import Any

import pytest

from simian_army.app.agent import build_agent
from simian_army.app.context import read_config
from simian_army.app.without_ledger import open_uninstaller
from simian_army.cli.common.feature_tasks import feature_tasks
from simian_army.core.util.errors import ConfigError
from simian_army.features.summaries.build import summary_publisher
from simian_army.features.summaries.publisher import MIN_GAP, REFRESH
from simian_army.platforms.kubernetes.records.summary_configmaps import SummaryConfigMaps
from simian_army.results.fleet.namespace_summary import HISTORY_DAYS, Screening
from tests.stories.namespace_summaries import CONFIGMAP, SUMMARIES, entry, publish, summary, summary_writes
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    OPT_IN,
    Shop,
    denials,
    monkey,
    result,
    revert_all,
    run_monkey,
    running_agent,
    skip_time,
    workload,
)
from tools.cluster.waiting import until

WEB = "shop/Deployment/web"
CHECKOUT = "shop/Deployment/checkout"


@pytest.fixture(autouse=True)
def summaries_on(shop: Shop) -> None:
    shop.configure(EVICT_PODS, CORDON_NODES, more=SUMMARIES)


def test_each_workload_has_a_verdict_before_any_run(shop: Shop) -> None:
    publish(shop)

    assert entry(shop, "web").screenings == (Screening("pods", "eligible"),)
    assert entry(shop, "cart").screenings == (Screening("pods", "opted-out"),)
    assert entry(shop, "search").screenings == (Screening("pods", "not-opted-in", OPT_IN),)
    assert summary(shop).texts.keys() == {"eligible", "opted-out", "not-opted-in", "quorum"}


@pytest.mark.slow
@pytest.mark.parametrize(("at_least_one", "code"), [("false", "too-few-replicas"), ("true", "eligible")])
def test_two_replicas_are_eligible_only_if_the_budget_allows_a_fault(shop: Shop, at_least_one: str, code: str) -> None:
    shop.configure(EVICT_PODS, budget=f"max_percent: 34, at_least_one: {at_least_one}", more=SUMMARIES)
    shop.label("Deployment", "search", OPT_IN, "enabled")
    publish(shop)

    assert entry(shop, "search").screenings == (Screening("pods", code),)
    assert entry(shop, "web").screenings == (Screening("pods", "eligible"),)


@pytest.mark.slow
def test_single_pod_is_not_eligible_even_with_at_least_one(shop: Shop) -> None:
    shop.create(workload("Deployment", "lone", {OPT_IN: "enabled"}, replicas=1))
    shop.configure(EVICT_PODS, budget="max_percent: 34, at_least_one: true", more=SUMMARIES)
    with shop.app() as app:
        assert list(denials(run_monkey(app, "pods", only="shop/Deployment/lone"))) == ["quorum"]
    publish(shop)

    assert entry(shop, "lone").screenings == (Screening("pods", "quorum"),)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("replicas", "at_least_one", "code"),
    [(5, "false", "too-few-selected"), (1, "false", "too-few-replicas"), (5, "true", "eligible")],
)
def test_more_replicas_are_not_advised_if_the_monkey_selects_only_a_leader(
    shop: Shop, replicas: int, at_least_one: str, code: str
) -> None:
    shop.create(workload("StatefulSet", "db", {OPT_IN: "enabled"}, replicas=replicas))
    shop.label("Pod", "db-0", "role", "leader")
    leader = monkey("leader", "pod-evict", select="{labels: role=leader}")
    shop.configure(
        leader, budget=f"max_percent: 34, at_least_one: {at_least_one}", safety="min_age: 0s", more=SUMMARIES
    )
    publish(shop)

    assert entry(shop, "db", kind="StatefulSet").screenings == (Screening("leader", code),)


@pytest.mark.slow
def test_only_managed_namespaces_get_a_summary_even_in_a_dry_run(shop: Shop) -> None:
    shop.configure(EVICT_PODS, cluster="namespaces: [shop, default]", more=SUMMARIES, dry_run=True)
    publish(shop)

    written = [obj["metadata"] for obj in shop.server.objects("ConfigMap") if obj["metadata"]["name"] == CONFIGMAP]
    assert {metadata["namespace"] for metadata in written} == {"shop", "default"}
    assert summary(shop, "default").workloads == ()
    assert entry(shop, "web").screenings == (Screening("pods", "eligible", dry_run=True),)
    assert entry(shop, "cart").screenings == (Screening("pods", "opted-out", dry_run=True),)


def test_monkey_with_several_faults_still_names_the_opt_in_label(shop: Shop) -> None:
    faults = "[{fault: pod-evict}, {fault: pod-failure}]"
    mixed = f"{{name: mixed, use: chaos, on: kubernetes, schedule: {{every: 2h}}, with: {{faults: {faults}}}}}"
    shop.configure(mixed, more=SUMMARIES)
    shop.label("Deployment", "search", f"{OPT_IN}.cpu-hog", "enabled")
    publish(shop)

    assert entry(shop, "search").screenings == (Screening("mixed", "not-opted-in", f"{OPT_IN}.pod-evict"),)


@pytest.mark.slow
def test_no_label_is_suggested_if_the_pods_would_override_it(shop: Shop) -> None:
    shop.create(workload("Deployment", "typo", {OPT_IN: "true"}, replicas=1))
    publish(shop)

    assert entry(shop, "typo").screenings == (Screening("pods", "opt-in"),)


@pytest.mark.slow
def test_conformity_monkey_needs_no_opt_in(shop: Shop) -> None:
    shop.configure("{name: rules, use: conformity, on: kubernetes, schedule: {every: 2h}}", more=SUMMARIES)
    publish(shop)

    assert entry(shop, "search").screenings == (Screening("rules", "read-only"),)


@pytest.mark.slow
def test_fault_is_running_until_it_has_a_result(shop: Shop) -> None:
    with shop.app() as app:
        publisher = summary_publisher(app)
        publisher.run_once()
        outcome = run_monkey(app, "pods", only=WEB)
        publisher.run_once()
        assert [fault.result for fault in entry(shop, "web").faults] == ["running"]

        result(app, outcome.run.id)
        publisher.run_once()

    (fault,) = entry(shop, "web").faults
    assert (fault.run, fault.monkey, fault.fault) == (outcome.run.id, "pods", "pod-evict")
    assert (fault.target, fault.role, fault.result) == (str(outcome.taken[0].fault.target), "target", "passed")


@pytest.mark.slow
def test_new_leader_reads_earlier_faults_and_denials_until_they_expire(shop: Shop) -> None:
    with shop.app() as app:
        denied = run_monkey(app, "pods", only=CHECKOUT).run.id
        cordon = run_monkey(app, "nodes").run.id
        revert_all(app)
    publish(shop)

    denial = entry(shop, "checkout").denial
    assert denial
    assert (denial.run, denial.codes) == (denied, ("quorum",))
    (fault,) = entry(shop, "web").faults
    assert (fault.run, fault.target, fault.role) == (cordon, "node node-a", "affected")
    assert (fault.result, fault.code) == ("inconclusive", "ended-early")

    with shop.app() as app:
        publisher = summary_publisher(app)
        publisher.run_once()
        skip_time(shop, app, (HISTORY_DAYS + 1) * 24 * 3600)
        publisher.run_once()
    assert entry(shop, "checkout").denial is None
    assert entry(shop, "web").faults == ()


@pytest.mark.slow
def test_only_the_last_ten_faults_are_listed(shop: Shop) -> None:
    shop.configure(CORDON_NODES, budget="cooldown: 0s, max_percent: 100, per_day: 100", more=SUMMARIES)
    runs = []
    with shop.app() as app:
        for hour in range(12):
            runs.append(run_monkey(app, "nodes", hour).run.id)
            revert_all(app)
    publish(shop)

    assert [fault.run for fault in entry(shop, "web").faults] == runs[2:]


@pytest.mark.slow
def test_denial_does_not_quote_the_error(shop: Shop) -> None:
    with shop.app() as app, shop.refusing("/eviction", code=429, message="bank/ledger-db is secret"):
        outcome = run_monkey(app, "pods", only=WEB)
    publish(shop)

    assert "bank/ledger-db" in str(outcome.summary().data)
    assert "bank" not in str(shop.server.objects("ConfigMap", "shop"))
    denial = entry(shop, "web").denial
    assert denial
    assert denial.codes == ("unsuitable",)
    assert entry(shop, "web").faults == ()


@pytest.mark.slow
def test_summary_is_written_only_when_it_changes(shop: Shop) -> None:
    publish(shop)
    assert summary_writes(shop) == ["PATCH 201"]

    with shop.app() as app:  # as after a restart
        publisher = summary_publisher(app)
        publisher.run_once()
        skip_time(shop, app, REFRESH)
        publisher.run_once()
        assert summary_writes(shop) == ["PATCH 201"]

        shop.label("Deployment", "search", OPT_IN, "enabled")
        skip_time(shop, app, REFRESH)
        publisher.run_once()
    assert summary_writes(shop) == ["PATCH 201", "PATCH 200"]
    assert entry(shop, "search").screenings == (Screening("pods", "eligible"),)


@pytest.mark.slow
def test_run_refreshes_the_verdicts_early(shop: Shop) -> None:
    with shop.app() as app:
        publisher = summary_publisher(app)
        publisher.run_once()
        shop.label("Deployment", "search", OPT_IN, "enabled")
        run_monkey(app, "pods", only=CHECKOUT)
        skip_time(shop, app, MIN_GAP)
        publisher.run_once()
    assert entry(shop, "search").screenings == (Screening("pods", "eligible"),)


@pytest.mark.slow
@pytest.mark.parametrize(
    "edit",
    [
        {"data": {"summary.json": '{"version": 1, "fleet": "test", "workloads": []}'}},
        {"data": {"updated": None}},
        {"metadata": {"labels": None}},
    ],
)
def test_edited_summary_is_restored(shop: Shop, edit: dict[str, Any]) -> None:
    with shop.app() as app:
        publisher = summary_publisher(app)
        publisher.run_once()
        original = summary(shop)
        shop.change("ConfigMap", CONFIGMAP, edit)
        skip_time(shop, app, REFRESH)
        publisher.run_once()

    assert summary_writes(shop) == ["PATCH 201", "PATCH 200"]
    assert summary(shop) == original


@pytest.mark.slow
def test_failed_write_is_retried_and_spares_other_namespaces(shop: Shop) -> None:
    with shop.app() as app:
        publisher = summary_publisher(app)
        with shop.refusing("/namespaces/default/configmaps"):
            publisher.run_once()
        assert summary(shop).workloads
        publisher.run_once()
        assert summary_writes(shop, "default") == []

        skip_time(shop, app, MIN_GAP)
        publisher.run_once()
    assert summary_writes(shop, "default") == ["PATCH 201"]


@pytest.mark.slow
def test_failed_search_keeps_the_verdicts_and_says_so(shop: Shop) -> None:
    with shop.app() as app:
        publisher = summary_publisher(app)
        publisher.run_once()
        assert summary(shop).is_complete
        skip_time(shop, app, REFRESH)
        with shop.refusing("GET", "/pods"):
            publisher.run_once()

    assert not summary(shop).is_complete
    assert entry(shop, "web").screenings == (Screening("pods", "eligible"),)


def test_only_the_leader_writes(shop: Shop) -> None:
    with shop.app() as app:
        app.context.lease.release()
        summary_publisher(app).run_once()
    assert summary_writes(shop) == []


@pytest.mark.slow
def test_hanging_write_blocks_neither_a_fault_nor_its_revert(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    is_hanging = threading.Event()
    release = threading.Event()

    def hang(*_: object) -> None:
        is_hanging.set()
        release.wait()

    monkeypatch.setattr(SummaryConfigMaps, "publish", hang)
    monkeypatch.setattr("simian_army.features.summaries.build.INTERVAL", 0.05)
    with shop.app() as app:
        with running_agent(app):
            until("the agent to publish", is_hanging.is_set, 60, 0.02)
            run_monkey(app, "nodes")
            assert shop.cordoned() == ["node-a"]
        assert shop.cordoned() == []
        release.set()


@pytest.mark.slow
def test_uninstalling_removes_the_summaries(shop: Shop) -> None:
    own = "{namespace: shop}"
    shop.configure(EVICT_PODS, more=f"{SUMMARIES}\nleader: {own}\nhalt: {own}\nwatchdog: {own}")
    before = shop.server.objects("ConfigMap")
    publish(shop)
    assert summary(shop).workloads

    with open_uninstaller(read_config(shop.config)) as uninstaller:
        uninstaller.uninstall(["agent", "watchdog"], "it is over", 8, lambda _: None)
    assert shop.server.objects("ConfigMap") == before


def test_summaries_are_off_by_default(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    with shop.app() as app:
        assert build_agent(app, feature_tasks).feature_tasks == ()


def test_summaries_require_kubernetes(shop: Shop) -> None:
    shop.config.write_text(f"fleet: test\nkey: {'k' * 32}\nplatforms: {{toxiproxy: {{embedded: true}}}}\n{SUMMARIES}\n")
    with pytest.raises(ConfigError) as raised:
        read_config(shop.config)
    assert [(mistake.line, mistake.path) for mistake in raised.value.mistakes] == [(4, "observe.summaries")]
