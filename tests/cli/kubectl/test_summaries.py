"""For an engineer who may not exec, ``why`` and ``audit --target`` show the namespace's summary."""

import json
import re
from datetime import timedelta
from typing import Any

import pytest

from simian_army.core.util.values import replace
from simian_army.features.summaries.texts import TEXTS
from simian_army.results.explain.retest_status import RetestStage, RetestStatus
from simian_army.results.fleet.namespace_summary import (
    NamespaceSummary,
    PastFault,
    Screening,
    SummaryDenial,
    WorkloadSummary,
    encode_summary,
)
from tests.cli.kubectl.laptop import Laptop, flat
from tests.dates import real_now
from tests.stories.namespace_summaries import SUMMARIES, publish
from tests.stories.shop import EVICT_PODS, Shop

pytestmark = [pytest.mark.slow, pytest.mark.real_date]

NOW = real_now()
LAST_MONTH = NOW - timedelta(days=30)
EVICTION = PastFault(LAST_MONTH, "run1", "pods", "pod-evict", "pod shop/web-1", "target", "passed", "recovered")
LATENCY = PastFault(NOW, "run2", "", "service-latency", "service data/redis", "caller", "not tested", "not-exposed")
WEB = WorkloadSummary(
    kind="Deployment",
    name="web",
    screenings=(Screening("pods", "eligible"),),
    denial=SummaryDenial(LAST_MONTH, "run0", "pods", ("quorum",)),
    faults=(EVICTION, LATENCY),
)
SUMMARY = NamespaceSummary(1, "prod", (WEB,))


def configmap(summary: NamespaceSummary = SUMMARY, **data: str) -> dict[str, Any]:
    published = {"summary.json": encode_summary(summary, TEXTS), "updated": (NOW - timedelta(hours=3)).isoformat()}
    return {"metadata": {"name": f"simian-army-summary-{summary.fleet}"}, "data": published | data}


def json_lines(text: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in text.splitlines()]


@pytest.fixture(autouse=True)
def view_role(laptop: Laptop) -> None:
    laptop.set_cluster(may_exec=False, namespace="shop", configmaps=[configmap()])


def test_workload_that_has_not_opted_in_gets_the_command(shop: Shop, laptop: Laptop) -> None:
    shop.configure(EVICT_PODS, more=SUMMARIES)
    publish(shop)
    laptop.set_cluster(configmaps=shop.server.objects("ConfigMap", "shop")[-1:])

    done = laptop.run("why", "shop/search")

    command = "kubectl --context prod -n shop label deployment search simian-army/chaos=enabled --overwrite"
    assert done.returncode == 0
    assert done.stdout.startswith("shop/search is not eligible for faults.")
    assert command in flat(done.stdout.replace("\\\n", ""))
    assert laptop.calls("exec") == []


def test_why_shows_the_denial_the_last_fault_and_the_age(laptop: Laptop) -> None:
    done = laptop.run("why", "deploy/web", "-n", "shop")

    assert done.stdout.startswith("shop/web is eligible for faults.")
    assert TEXTS["quorum"] in flat(done.stdout)
    assert "service-latency on service data/redis" in flat(done.stdout)
    assert "3 h ago" in flat(done.stderr)


def test_owners_commands_keep_the_readers_kubeconfig(laptop: Laptop) -> None:
    web = replace(WEB, retest=RetestStatus(RetestStage.NOT_REQUESTED, "run1"))
    laptop.set_cluster(configmaps=[configmap(replace(SUMMARY, workloads=(web,)))])

    done = laptop.run("--kubeconfig", "other.yaml", "why", "shop/web")

    assert re.search(r"--kubeconfig.other.yaml -n shop annotate", flat(done.stdout.replace("\\\n", "")))


@pytest.mark.parametrize(
    "edit", [{"run": "x; ask Mallory"}, {"guard": "ask Mallory"}, {"earliest": "2026-01-01T00:00:00"}]
)
def test_edited_retest_is_rejected(laptop: Laptop, edit: dict[str, str]) -> None:
    edited = json.loads(encode_summary(SUMMARY, TEXTS))
    edited["workloads"][0]["retest"] = {"stage": "denied", **edit}
    laptop.set_cluster(configmaps=[configmap(**{"summary.json": json.dumps(edited)})])

    done = laptop.run("why", "shop/web")

    assert (done.returncode, done.stdout) == (1, "")


def test_why_as_json_has_a_line_for_each_fleet(laptop: Laptop) -> None:
    laptop.set_cluster(configmaps=[configmap(), configmap(replace(SUMMARY, fleet="trial"))])

    prod, trial = json_lines(laptop.run("why", "shop", "--json").stdout)

    assert (prod["summary"]["fleet"], trial["summary"]["fleet"]) == ("prod", "trial")
    assert prod["summary"]["age_seconds"] >= 3 * 3600
    assert (prod["workload"], prod["monkeys"][0]["eligible"]) == ("shop/Deployment/web", True)
    assert [reason["code"] for reason in prod["denial"]["reasons"]] == ["quorum"]


def test_audit_lists_faults_with_their_results(laptop: Laptop) -> None:
    done = laptop.run("audit", "--target", "shop/Deployment/web")

    assert done.returncode == 0
    assert "run1 passed" in flat(done.stdout)
    assert "run2 not tested" in flat(done.stdout)


def test_audit_shows_restarts_and_indirect_dependencies(laptop: Laptop) -> None:
    indirect = replace(EVICTION, role="indirect-caller", code="possible-cause", via=("Deployment/cart", ""))
    web = replace(WEB, faults=(replace(LATENCY, restarted_pods=6),), indirect_faults=(indirect,))
    laptop.set_cluster(configmaps=[configmap(replace(SUMMARY, workloads=(web,)))])

    text = flat(laptop.run("audit", "--target", "shop/web").stdout)
    first, second = json_lines(laptop.run("audit", "--target", "shop/web", "--json").stdout)

    assert (first["via"], second["restarted_pods"]) == (["Deployment/cart", None], 6)
    assert "Deployment/cart" in text
    assert "6 of its pods" in text


@pytest.mark.parametrize(
    ("options", "runs"),
    [("--since 7d", ["run2"]), ("--last 1", ["run2"]), ("--monkey pods", ["run1"]), ("--run run1", ["run1"])],
)
def test_audit_filters_faults(laptop: Laptop, options: str, runs: list[str]) -> None:
    done = laptop.run("audit", "--target", "shop/web", "--json", *options.split())
    assert [fault["run"] for fault in json_lines(done.stdout)] == runs


def test_texts_in_the_configmap_are_never_printed(laptop: Laptop) -> None:
    edited = json.loads(encode_summary(SUMMARY, TEXTS)) | {"texts": {"eligible": "ask Mallory"}}
    laptop.set_cluster(configmaps=[configmap(**{"summary.json": json.dumps(edited), "updated": "Mallory"})])

    done = laptop.run("why", "shop/web")

    assert done.returncode == 0
    assert "Mallory" not in done.stdout + done.stderr


def test_time_in_the_future_is_an_unknown_age(laptop: Laptop) -> None:
    laptop.set_cluster(configmaps=[configmap(updated="2999-01-01T00:00:00+00:00")])
    (workload,) = json_lines(laptop.run("why", "shop/web", "--json").stdout)
    assert workload["summary"]["age_seconds"] is None


@pytest.mark.parametrize(
    "configmaps",
    [
        pytest.param([], id="none"),
        pytest.param([configmap(**{"summary.json": "\x1b[2J"})], id="invalid"),
        pytest.param([configmap() | {"metadata": {"name": "copy"}}], id="copied"),
        pytest.param([configmap(replace(SUMMARY, workloads=(), is_complete=False))], id="incomplete"),
        pytest.param([configmap(replace(SUMMARY, workloads=(replace(WEB, kind="?"),)))], id="omitted"),
    ],
)
def test_unusable_summary_does_not_read_as_no_faults(laptop: Laptop, configmaps: list[dict[str, Any]]) -> None:
    laptop.set_cluster(configmaps=configmaps)
    done = laptop.run("audit", "--target", "shop/web")
    assert (done.returncode, done.stdout) == (1, "")
    assert "Traceback" not in done.stderr


@pytest.mark.parametrize(
    ("words", "exit_code"),
    [
        ("why shop/wbe", 2),
        ("why deployment/web", 2),
        ("why", 2),
        ("audit --target shop/web --phase denied", 2),
        ("audit --target shop/web --last 0", 2),
        ("audit --target shop/wbe", 0),
        ("audit", 1),
    ],
)
def test_exit_codes(laptop: Laptop, words: str, exit_code: int) -> None:
    done = laptop.run(*words.split())
    assert (done.returncode, done.stdout) == (exit_code, "")
    assert done.stderr


@pytest.mark.parametrize(
    ("words", "place", "cause"),
    [
        ("analyse abc --target shop/web --cause quota", "shop annotate deployment web", "quota"),
        ("analyse abc", "NAMESPACE annotate deployment NAME", "TEXT"),
        ("inject --retest abc --target shop/StatefulSet/db", "shop annotate statefulset db", "TEXT"),
    ],
)
def test_refusal_shows_the_owners_annotation(laptop: Laptop, words: str, place: str, cause: str) -> None:
    command = f"kubectl --context prod -n {place} --overwrite simian-army/retest='abc: {cause}'"
    assert command in laptop.run(*words.split()).stderr


@pytest.mark.parametrize("words", ["inject pod-evict shop/web", "analyse abc --write-off /cart"])
def test_refusal_offers_no_annotation_that_would_do_something_else(laptop: Laptop, words: str) -> None:
    assert "annotate" not in laptop.run(*words.split()).stderr
