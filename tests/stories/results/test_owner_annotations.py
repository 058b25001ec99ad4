"""The leader records an owner's annotation as the analysis of that workload's failures, and nothing more."""

import shlex
from collections.abc import Iterator
from unittest.mock import patch

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.model.owner_retests import ANALYSED, RETEST
from simian_army.results.explain.owner_annotations import LONGEST_CAUSE, annotate_command, find_annotations
from simian_army.results.explain.retest_status import RetestStage, ignored_notes, retest_advice
from simian_army.results.runs.closures import closed_by
from tests.stories.failures import DELETE_WEB, find_targets, simian
from tests.stories.owners import WEB, Leader, leading
from tests.stories.shop import NOON, OPT_IN, Shop, events, result, run_monkey, skip_time, workload
from tools.cluster.waiting import BUSY

CART = "shop/Deployment/cart"
SEARCH = "shop/Deployment/search"


@pytest.fixture
def leader(shop: Shop) -> Iterator[Leader]:
    shop.configure(DELETE_WEB)
    with leading(shop) as leader:
        yield leader


def test_suggested_command_sets_the_annotation(leader: Leader) -> None:
    leader.record_failure("failed")
    command = retest_advice(WEB, leader.status(), "the owner's fault").command
    assert "-n shop annotate deployment web --overwrite " in command

    key, _, value = shlex.split(command)[-1].partition("=")
    leader.shop.annotate("Deployment", "web", key, value)
    assert leader.status().stage is RetestStage.RECEIVED

    leader.agent.failures.run_once()
    assert leader.analyses()[0].causes[0].why == "the owner's fault"


@pytest.mark.parametrize("name", ["123/eu-west-1/AutoScalingGroup/web", "pod shop/web", "shop/ReplicaSet/web"])
def test_only_a_kubernetes_workload_has_a_command(name: str) -> None:
    assert annotate_command(name, "failed") == ""


@pytest.mark.slow
def test_analysed_unblocks_the_release_but_requests_no_retest(leader: Leader) -> None:
    leader.record_failure("failed")
    assert simian(leader.shop, "ready", "shop/web").returncode == 3

    leader.annotate("failed: wrong tag", key=ANALYSED)
    assert simian(leader.shop, "ready", "shop/web").returncode == 0
    assert leader.status().stage is RetestStage.NOT_REQUESTED
    assert leader.run_retests() == []


def test_value_covers_the_workloads_earlier_failures_only(leader: Leader) -> None:
    leader.record_failure("first")
    leader.record_failure("shared", "checkout", callers=("web", "cart"))
    leader.record_failure("latest")
    leader.annotate("latest: wrong tag")
    assert leader.blocked() == {CART}
    assert {analysis.workload for analysis in leader.analyses()} == {WEB}


def test_placeholder_is_not_recorded_by_the_command(leader: Leader) -> None:
    leader.record_failure("failed")
    assert simian(leader.shop, "analyse", "failed", "--cause", "TEXT").returncode == 2
    assert leader.blocked() == {WEB}


def test_value_counts_on_the_pod_template(leader: Leader) -> None:
    leader.record_failure("failed")
    leader.annotate("earlier: a value that was left on the Deployment")
    template = {"metadata": {"annotations": {RETEST: "failed: wrong tag"}}}
    leader.shop.change("Deployment", "web", {"spec": {"template": template}})
    assert leader.shop.server.settle(BUSY)
    leader.agent.failures.run_once()
    assert leader.blocked() == set()
    assert leader.status().stage is RetestStage.SCHEDULED
    assert leader.status().ignored == {}


def test_values_of_one_run_are_recorded_together(leader: Leader) -> None:
    leader.record_failure("shared", "checkout", callers=("web", "cart", "search"))
    for name in ("web", "cart"):
        for key in (ANALYSED, RETEST):
            leader.shop.annotate("Deployment", name, key, "shared: no timeout")
    leader.agent.failures.run_once()
    assert leader.blocked() == {SEARCH}
    assert sorted(group for analysis in leader.analyses() for group in analysis.groups) == [CART, WEB]


def test_failed_workloads_of_a_namespace_are_read_together(leader: Leader) -> None:
    def count_requests() -> int:
        server = leader.shop.server
        with patch.object(server, "answer", wraps=server.answer) as answer:
            leader.agent.failures.run_once()
        return sum("/deployments" in call.args[0].path for call in answer.call_args_list)

    leader.record_failure("failed")
    leader.record_failure("shared", "checkout", callers=("cart", "search"))
    assert count_requests() == 1


def test_each_distinct_value_is_recorded_once(leader: Leader) -> None:
    leader.record_failure("failed")
    for cause in ("one", "one", "two", "one"):
        leader.annotate(f"failed: {cause}")
    assert [analysis.causes[0].why for analysis in leader.analyses()] == ["one", "two"]


def test_new_leader_does_not_record_a_value_again(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    with leading(shop) as first:
        first.record_failure("failed")
        first.annotate("failed: wrong tag")
    with leading(shop) as second:
        writes = shop.writes()
        second.agent.failures.run_once()
        assert len(second.analyses()) == 1
        assert shop.writes() == writes


def test_standby_records_nothing(leader: Leader) -> None:
    leader.record_failure("failed")
    leader.app.context.lease.release()
    leader.annotate("failed: wrong tag")
    assert leader.blocked() == {WEB}


def test_cause_is_one_short_printable_line(leader: Leader) -> None:
    leader.record_failure("failed")
    leader.annotate("failed: \x1b[2J\x00wrong\ntag" + "x" * 100_000)
    cause = leader.analyses()[0].causes[0].why
    assert cause.isprintable()
    assert len(cause) == LONGEST_CAUSE


@pytest.mark.parametrize(
    ("value", "problem"),
    [
        ("latest", "no cause"),
        ("latest:  ", "no cause"),
        ("", "no cause"),
        ("latest: TEXT", "placeholder"),
        ("first: wrong tag", "other run"),
        ("theirs: wrong tag", "other run"),
    ],
)
def test_value_must_name_the_latest_failed_run_and_a_cause(leader: Leader, value: str, problem: str) -> None:
    leader.record_failure("first")
    leader.record_failure("latest")
    leader.record_failure("theirs", "cart")
    leader.annotate(value)
    assert leader.analyses() == []
    assert leader.status().ignored == {RETEST: problem}


def test_workload_without_a_failure_is_not_polled(leader: Leader) -> None:
    leader.record_failure("failed", "web", callers=("cart",))
    leader.annotate("failed: the caller's fault")
    assert leader.blocked() == {CART}

    (note,) = ignored_notes(leader.status())
    assert "does nothing" in note


@pytest.mark.parametrize("kind", ["ReplicaSet", "Pod"])
def test_annotation_never_counts_on_a_replica_set_or_pod(leader: Leader, kind: str) -> None:
    leader.record_failure("failed")
    name = find_targets(leader.app, kind.lower(), "web-*")[0].name
    leader.annotate("failed: wrong tag", name, kind=kind)
    assert leader.blocked() == {WEB}
    assert find_annotations(find_targets(leader.app, kind.lower(), name)) == []


@pytest.mark.parametrize(("kind", "name"), [("Rollout", "db"), ("StatefulSet", "db-main")])
def test_annotation_counts_on_a_custom_resource_and_beneath_it(leader: Leader, kind: str, name: str) -> None:
    shop = leader.shop
    names = {"plural": "rollouts", "kind": "Rollout"}
    versions = [{"name": "v1alpha1", "served": True, "storage": True}]
    spec = {"group": "argoproj.io", "scope": "Namespaced", "names": names, "versions": versions}
    definition = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "spec": spec}
    shop.create(definition | {"metadata": {"name": "rollouts.argoproj.io"}})
    api = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}
    shop.create(api | {"metadata": {"name": "db", "namespace": "shop"}})
    owner = api | {"name": "db", "uid": shop.get("Rollout", "db")["metadata"]["uid"], "controller": True}
    beneath = workload("StatefulSet", "db-main", {OPT_IN: "enabled"}, replicas=2)
    beneath["metadata"]["ownerReferences"] = [owner]
    shop.create(beneath)
    assert shop.server.settle(BUSY)

    leader.record_failure("failed", "db-main")
    assert leader.blocked() == {"shop/Rollout/db"}
    leader.annotate("failed: wrong tag", name, kind=kind)
    assert leader.blocked() == set()


def test_unreadable_workload_does_not_hide_the_others(leader: Leader) -> None:
    leader.shop.create(workload("StatefulSet", "db", {}, replicas=1))
    assert leader.shop.server.settle(BUSY)
    leader.record_failure("theirs", "db")
    leader.record_failure("failed")
    with leader.shop.refusing("GET", "/statefulsets"):
        leader.annotate("failed: wrong tag")
    assert leader.blocked() == {"shop/StatefulSet/db"}


@pytest.mark.slow
def test_annotation_neither_closes_a_failure_nor_frees_its_slot(leader: Leader) -> None:
    leader.shop.change("Node", "node-a", {"spec": {"unschedulable": True}})
    run = run_monkey(leader.app, "pods").run.id
    leader.app.fault_holder.tick()
    skip_time(leader.shop, leader.app, 301)
    result(leader.app, run)

    leader.annotate(f"{run}: --write-off everything")
    leader.app.fault_holder.tick()
    assert leader.blocked() == set()
    assert leader.open_runs() == [run]
    assert [attempt.is_unrecovered for attempt in leader.app.context.ledger.attempts(NOON)] == [True]


def test_closed_failure_blocks_nothing(leader: Leader) -> None:
    leader.record_failure("failed", callers=("cart", "search"))
    leader.record_closure("failed", "cart")
    assert leader.blocked() == {SEARCH}
    assert [analysis.workload for analysis in leader.analyses()] == [CART]

    (later,) = events(leader.app, Phase.JUDGED, run="later")
    assert closed_by(leader.app.context.ledger, later) == [("failed", CART)]


def test_leader_unblocks_a_failure_that_another_process_closed(leader: Leader) -> None:
    leader.record_failure("failed", callers=("cart",))
    leader.agent.failures.run_once()
    leader.app.context.listeners.clear()
    leader.record_closure("failed", "cart")
    assert leader.blocked() == {CART}

    leader.agent.failures.run_once()
    assert leader.blocked() == set()


def test_written_off_failure_blocks_nothing(leader: Leader) -> None:
    leader.record_failure("failed", route="GET /old")
    assert simian(leader.shop, "analyse", "failed", "--write-off", "GET /old").returncode == 0
    assert leader.blocked() == set()
