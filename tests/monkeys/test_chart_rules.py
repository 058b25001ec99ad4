"""Mistakes that are common in Helm charts: hooks, budgets that select a Job, and replicas beside an autoscaler."""

import json
from pathlib import Path

import pytest

from tests.monkeys.objects import Obj, app, autoscaler, budget, job, manifest, pod, service, workload
from tools.command import Done, run_simian

HOOK = "helm.sh/hook"
DELETED = {HOOK: "pre-upgrade", "helm.sh/hook-delete-policy": "before-hook-creation, hook-succeeded"}


def run_conform(folder: Path, objects: list[Obj], *options: str) -> Done:
    (folder / "all.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    return run_simian("conform", "-f", "all.yaml", *options, cwd=folder)


def conform(folder: Path, *objects: Obj) -> Obj:
    return dict(json.loads(run_conform(folder, list(objects), "--json").stdout))


def rules(result: Obj) -> list[str]:
    return [finding["rule"] for finding in result["findings"]]


def with_metadata(obj: Obj, **metadata: Obj) -> Obj:
    return {**obj, "metadata": {**obj["metadata"], **metadata}}


def test_deployment_installed_as_a_hook_is_checked(tmp_path: Path) -> None:
    result = conform(tmp_path, with_metadata(workload("web"), annotations={HOOK: "post-install,post-upgrade"}))
    assert (result["checked"], rules(result)) == (1, ["disruption-budget"])


@pytest.mark.parametrize(
    "skipped",
    [
        with_metadata(pod("web"), annotations={HOOK: "post-install"}),
        with_metadata(workload("web"), annotations={HOOK: "test"}),
        with_metadata(workload("web"), annotations=DELETED),
        with_metadata(workload("web"), labels={"simian-army/conformity": "disabled"}),
        with_metadata(workload("web"), labels={"simian-army/opt-out": "true"}),
        with_metadata(job("web", "web"), annotations=DELETED),
        workload("web", 0),
    ],
)
def test_skipped_target_counts_as_not_checked(tmp_path: Path, skipped: Obj) -> None:
    result = conform(tmp_path, skipped)
    assert (result["checked"], rules(result), len(result["unchecked"])) == (0, [], 1)
    assert "not checked" in run_conform(tmp_path, [skipped], "web").stderr


ARCHIVE = job("archive", "web")
NIGHTLY = manifest("batch/v1", "CronJob", "archive", schedule="0 1 * * *", jobTemplate={"spec": ARCHIVE["spec"]})
WITHOUT_JOBS = budget("web")
WITHOUT_JOBS["spec"]["selector"]["matchExpressions"] = [
    {"key": "batch.kubernetes.io/job-name", "operator": "DoesNotExist"}
]


@pytest.mark.parametrize(
    ("objects", "is_blocked"),
    [
        ([budget("web"), ARCHIVE], True),
        ([budget("web"), NIGHTLY], True),
        ([budget("web", minAvailable="50%"), ARCHIVE], True),
        ([budget("web"), ARCHIVE, autoscaler("web", minReplicas=2)], True),
        ([budget("web", minAvailable=1), ARCHIVE], False),
        ([budget("web"), job("archive", "other")], False),
        ([budget("web"), with_metadata(ARCHIVE, annotations=DELETED)], False),
        ([WITHOUT_JOBS, NIGHTLY], False),
    ],
)
def test_budget_that_selects_a_job(tmp_path: Path, objects: list[Obj], *, is_blocked: bool) -> None:
    findings = conform(tmp_path, workload("web"), service("web"), *objects)["findings"]
    assert [finding["rule"] for finding in findings] == (["blocked-drain"] if is_blocked else [])
    assert all("Job archive" in finding["detail"] for finding in findings)


@pytest.mark.parametrize(("replicas", "expected"), [(1, ["fixed-replicas"]), (3, []), (None, [])])
def test_replicas_below_the_autoscalers_minimum(tmp_path: Path, replicas: int | None, expected: list[str]) -> None:
    assert rules(conform(tmp_path, *app("web", replicas), autoscaler("web", minReplicas=3))) == expected


def test_budget_with_both_numbers_is_refused(tmp_path: Path) -> None:
    done = run_conform(tmp_path, [workload("web"), budget("web", minAvailable=1, maxUnavailable=1)])
    assert done.returncode == 2
    assert "spec.maxUnavailable" in done.stderr
