"""Run each example pipeline in the manual, using action.yml or the GitLab jobs."""

import json
import re
import signal
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.docs.guides import blocks
from tests.judge.metrics import range_answer
from tests.pipelines.runners import HOME, JOBS, GitHub, expand, extended, gitlab, shell_environment
from tests.stories.failing import breaking_steady_state
from tests.stories.shop import EVICT_PODS, monkey, open_shop
from tests.stub_server import Reply, Request, serving
from tools.cluster import build
from tools.cluster.plane import Cluster
from tools.command import run_simian
from tools.packaging.project import run

pytestmark = [pytest.mark.slow, pytest.mark.real_date]
PAGE = (HOME / "docs/guides/ci.md").read_text()
CONFIG, TEST_WORKFLOW, TEST_GITLAB = blocks("guides/ci.md", "yaml")
COMPOSE_WORKFLOW = (HOME / "examples/pipelines/compose-github.yaml").read_text()
WORKFLOW = (HOME / "examples/pipelines/conform-github.yaml").read_text()
STEPS = (HOME / "examples/pipelines/judge-github.yaml").read_text()
GITLAB = (HOME / "examples/pipelines/judge-gitlab.yaml").read_text()
(CHECK,) = (step for step in yaml.safe_load(WORKFLOW)["jobs"]["conform"]["steps"] if step.get("id") == "conform")
COMPARE, INJECT = (step for step in yaml.safe_load(STEPS) if "simian-army@" in step.get("uses", ""))
KEY = {"SIMIAN_KEY": "0123456789abcdef0123456789abcdef"}
CORDON = """\
  - {name: nodes, use: chaos, on: kubernetes, select: {names: [node-a]}, hold: 1h, schedule: {every: 1d}, with: {fault: node-cordon}}
"""
RELEASES = {"github.sha": "new", "steps.previous.outputs.release": "old"}

PASSED, FAILED, USAGE, NOT_TESTED, INCONCLUSIVE = range(5)


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A repository as docs/guides/ci.md has it, with a manifest that has no readiness probe. Its cluster is the embedded one."""
    (tmp_path / ".git").mkdir()
    (tmp_path / "manifests").mkdir()
    container = {"name": "web", "image": "web:1"}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}}
    spec = {"replicas": 3, "selector": {"matchLabels": {"app": "web"}}, "template": template}
    manifest = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}
    (tmp_path / "manifests/web.yaml").write_text(yaml.safe_dump(manifest))
    config = re.sub(r"  kubernetes:\n(    .*\n)+", "  kubernetes: {embedded: true}\n", CONFIG)
    (tmp_path / "simian.yaml").write_text(config.replace("budget: {", "budget: {max_percent: 100, ") + CORDON)
    return tmp_path


@pytest.fixture
def github(folder: Path) -> GitHub:
    return GitHub(folder, **KEY)


@pytest.fixture
def metrics() -> Iterator[dict[str, str]]:
    """The variables for a Prometheus by which the release ``slow`` is slower than all others."""

    def answer(request: Request) -> Reply:
        return range_answer(request, lambda query, _time: 0.2 if '"slow"' in query else 0.1)

    with serving(answer) as server:
        yield {"PROMETHEUS_URL": server.url}


# --- GitHub


def test_findings_are_in_the_log_and_in_a_file_for_code_scanning_and_fail_the_job(github: GitHub) -> None:
    done = github.use(CHECK["with"]["command"])
    assert done.code == FAILED
    assert "error  readiness-probe" in done.log
    *_, upload = yaml.safe_load(WORKFLOW)["jobs"]["conform"]["steps"]
    sarif = expand(upload["with"]["sarif_file"], {"steps.conform.outputs.sarif": done.outputs["sarif"]})
    found = json.loads(Path(sarif).read_text())["runs"][0]["results"]
    places = {result["locations"][0]["physicalLocation"]["artifactLocation"]["uri"] for result in found}
    assert places == {"manifests/web.yaml"}


@pytest.mark.parametrize(("new", "code"), [("fast", PASSED), ("slow", FAILED)])
def test_the_judge_decides_about_the_job(github: GitHub, metrics: dict[str, str], new: str, code: int) -> None:
    command = expand(COMPARE["with"]["command"], RELEASES | {"github.sha": new})
    done = github.use(command, **metrics)
    assert (done.code, done.outputs) == (code, {"exit-code": str(code)}), done.log
    kept = [step["with"]["path"] for step in yaml.safe_load(STEPS) if "path" in step.get("with", {})]
    assert [new in (github.workspace / file).read_text() for file in kept] == [True, True], "the history and the page"


def test_without_data_the_judge_fails_the_job(github: GitHub) -> None:
    nothing = Reply(200, {"status": "success", "data": {"resultType": "matrix", "result": []}})
    with serving(lambda _: nothing) as server:
        done = github.use(expand(COMPARE["with"]["command"], RELEASES), PROMETHEUS_URL=server.url)
    assert done.code == INCONCLUSIVE, done.log


def test_the_report_of_a_fault_is_the_summary(github: GitHub) -> None:
    done = github.use(INJECT["with"]["command"])
    assert (done.code, done.outputs) == (PASSED, {"exit-code": "0"}), done.log
    assert done.summary.startswith("# pod-evict on pod shop/web-")
    assert "**Passed (unmeasured).**" in done.summary


def test_a_fault_that_guards_deny_is_a_warning_and_the_summary_says_why(github: GitHub) -> None:
    done = github.use("once pods --target shop/search")
    assert (done.code, done.outputs) == (0, {"exit-code": str(NOT_TESTED)}), done.log
    assert "::warning title=Simian Army::Not tested" in done.log
    assert "no simian-army/chaos label" in done.summary


@pytest.mark.parametrize(("value", "code"), [("true", FAILED), ("yes", USAGE)])
def test_not_tested_fails_the_job_on_request(github, folder, value, code):
    assert github.use("once pods --target shop/search", {"fail-on-not-tested": value}).code == code
    chaos = job("chaos", variables={"SIMIAN_MONKEY": "pods", "SIMIAN_TARGET": "shop/search"})
    assert gitlab(chaos, folder, **KEY, SIMIAN_FAIL_ON_NOT_TESTED=value).code == code


@pytest.mark.parametrize(("strict", "step_code", "job_code"), [("false", 0, NOT_TESTED), ("true", FAILED, FAILED)])
def test_a_workload_that_did_not_opt_in_is_not_tested(github, folder, strict, step_code, job_code):
    inputs = yaml.safe_load(TEST_WORKFLOW)["jobs"]["resilience"]["steps"][-1]["with"]
    assert inputs["fail-on-not-tested"] == "true"
    command = inputs["command"].replace("shop/web", "shop/search")
    done = github.use(f"{command} --report mine.json", {"fail-on-not-tested": strict})
    assert (done.code, done.outputs) == (step_code, {"exit-code": str(job_code)}), done.log
    assert "simian-army/resilience" in done.summary and json.loads((folder / "mine.json").read_text())
    test = yaml.safe_load(TEST_GITLAB)["resilience"]
    done = gitlab(test, folder, **KEY, SIMIAN_TARGET="shop/search", SIMIAN_FAIL_ON_NOT_TESTED=strict)
    assert done.code == job_code, done.log
    assert "skipped" in (folder / reports("chaos")["junit"]).read_text()


def test_dry_run_fails_a_strict_job(tmp_path):
    with open_shop(tmp_path) as shop:
        shop.opt_in_to_tests("web")
        shop.configure(dry_run=True)
        assert GitHub(tmp_path).use("test shop/web", {"fail-on-not-tested": "true"}).code == FAILED
        assert gitlab(yaml.safe_load(TEST_GITLAB)["resilience"], tmp_path).code == FAILED


def test_unanalysed_failure_keeps_jobs_red(tmp_path):
    with open_shop(tmp_path) as shop:
        with breaking_steady_state(shop) as steady_state:
            shop.configure(monkey("pods", "pod-evict", steady_state=steady_state))
            assert run_simian("once", "pods", "--target", "shop/web", cwd=tmp_path).returncode == FAILED
        shop.configure(EVICT_PODS)
        github = GitHub(tmp_path)
        assert github.use(INJECT["with"]["command"]).code == FAILED
        assert gitlab(job("chaos"), tmp_path).code == FAILED
        not_ready = github.use("ready shop/web")
        assert (not_ready.code, "::warning" in not_ready.log) == (3, False)
        assert shop.evictions() == 1


def test_own_report_is_written_with_the_summary(github):
    done = github.use("-c simian.yaml once pods --target shop/search --report chaos.xml")
    assert (done.code, done.outputs) == (0, {"exit-code": str(NOT_TESTED)}), done.log
    assert "<testsuite" in (github.workspace / "chaos.xml").read_text()
    assert done.summary.startswith("# ")


@pytest.mark.parametrize(("option", "content"), [("--format junit", "<testsuite"), ("--json", '"findings"')])
def test_own_format_does_not_affect_the_sarif_file(github, option, content):
    done = github.use(f"conform -f manifests/ {option} --output mine.txt")
    assert content in (github.workspace / "mine.txt").read_text()
    assert json.loads(Path(done.outputs["sarif"]).read_text())["runs"][0]["results"]


def test_a_cancelled_job_reverts_its_faults_and_reports_that(github: GitHub) -> None:
    step = github.start("Run", "once nodes")
    assert step.stdout
    said = next(line for line in step.stdout if "held until" in line or "Not tested" in line)
    assert "held until" in said
    step.send_signal(signal.SIGINT)  # as GitHub does: to the shell alone
    done = github.end(step)
    assert done.code == INCONCLUSIVE
    assert "uncordoned, mark removed; verified" in done.summary


@pytest.mark.parametrize(
    "command",
    [
        "once pods $(touch made) `touch made`",
        "once 'pods; touch made'",
        'once "pods',
        "once pods > made",
        "",
        "nothing",
    ],
)
def test_a_command_is_never_run_by_a_shell(github: GitHub, command: str) -> None:
    done = github.use(command)
    assert done.code == USAGE, done.log
    assert not (github.workspace / "made").exists()


def test_quotes_keep_words_together(github: GitHub) -> None:
    (github.workspace / "manifests").rename(github.workspace / "my manifests")
    done = github.use("""conform\n-f 'my manifests' "-f" my\\ manifests/web.yaml""")
    assert (done.code, "readiness-probe" in done.log) == (PASSED, True), done.log


# --- GitLab


def job(name: str, **changed: Any) -> dict[str, Any]:
    found: dict[str, Any] = yaml.safe_load(GITLAB)[name]
    return found | changed


def test_gitlab_examples_share_one_setup():
    setup = yaml.safe_load(TEST_GITLAB)
    pipeline = yaml.safe_load(GITLAB)
    assert (pipeline["include"], pipeline["variables"]) == (setup["include"], setup["variables"])


def reports(name: str) -> dict[str, str]:
    """The files that GitLab reads after a job."""
    found: dict[str, str] = extended(job(name), yaml.safe_load(JOBS.read_text()))["artifacts"]["reports"]
    return found


def test_gitlab_gets_the_findings_though_they_fail_the_job(folder: Path) -> None:
    done = gitlab(job("conformity"), folder)
    assert done.code == FAILED
    assert "error  readiness-probe" in done.log
    found = json.loads((folder / reports("conformity")["codequality"]).read_text())
    assert {issue["location"]["path"] for issue in found} == {"manifests/web.yaml"}


def test_gitlab_compares_two_releases(folder: Path, metrics: dict[str, str]) -> None:
    for new, code in (("fast", PASSED), ("slow", FAILED)):
        done = gitlab(job("judge"), folder, **metrics, CI_COMMIT_SHA=new, PREVIOUS_RELEASE="old")
        assert done.code == code, done.log
        kept = [file for part in ("cache", "artifacts") for file in job("judge")[part]["paths"]]
        assert [new in (folder / file).read_text() for file in kept] == [True, True], "the history and the page"


def test_gitlab_gets_the_report_of_a_fault(folder: Path) -> None:
    done = gitlab(job("chaos"), folder, **KEY)
    assert done.code == PASSED, done.log
    assert 'tests="1" failures="0" errors="0" skipped="0"' in (folder / reports("chaos")["junit"]).read_text()
    assert gitlab(job("chaos"), folder, "after_script", **KEY).log == ""
    (folder / reports("chaos")["junit"]).unlink()  # as if the job had been cancelled
    assert "all faults have been reverted" in gitlab(job("chaos"), folder, "after_script", **KEY).log


def test_gitlab_templates_do_not_override_top_level_variables() -> None:
    assert [name for name, template in yaml.safe_load(JOBS.read_text()).items() if "variables" in template] == []


def test_gitlab_warns_of_a_fault_that_guards_deny(folder: Path) -> None:
    chaos = job("chaos", variables={"SIMIAN_MONKEY": "pods", "SIMIAN_TARGET": "shop/search"})
    assert gitlab(chaos, folder, **KEY).code == NOT_TESTED
    assert extended(chaos, yaml.safe_load(JOBS.read_text()))["allow_failure"] == {"exit_codes": NOT_TESTED}
    assert "skipped" in (folder / reports("chaos")["junit"]).read_text()


# --- the page


def test_an_account_with_the_roles_of_the_page_is_enough(real_cluster: Cluster, github: GitHub) -> None:
    command = "simian rbac --namespace pipelines --agent pipeline | kubectl --context my-context apply -f -"
    assert f"{command}\n" in PAGE
    for namespace in ("pipelines", "shop"):
        real_cluster.namespace(namespace)
    real_cluster.deployment("shop", "web", 3, template_labels={"simian-army/chaos": "enabled"})
    real_cluster.settle("shop")
    config = CONFIG.replace("5f1c0a52-8a0e-4c39-9d50-4b8f7a2f5c11", real_cluster.uid)
    (github.workspace / "simian.yaml").write_text(config)

    def kubeconfig(name: str, text: str) -> dict[str, str]:
        file = github.workspace / name
        file.write_text(text.replace(f'"{real_cluster.context}"', '"my-context"'))
        return {"KUBECONFIG": name}

    mine = kubeconfig("mine", real_cluster.kubeconfig.read_text())
    env = shell_environment() | KEY | mine
    env["PATH"] = f"{build.kubectl().parent}:{env['PATH']}"
    subprocess.run(["bash", "-eo", "pipefail", "-c", command], cwd=github.workspace, env=env, check=True, timeout=120)
    account = real_cluster.service_account("pipelines", "pipeline")
    theirs = real_cluster.kubeconfig_with(github.workspace / "token", account).read_text()
    done = github.use(INJECT["with"]["command"], **kubeconfig("kubeconfig", theirs))
    for namespace in ("pipelines", "shop"):
        real_cluster.remove_namespace(namespace)
    assert (done.code, done.outputs) == (PASSED, {"exit-code": "0"}), done.log


@pytest.mark.real  # it installs the linter
def test_actionlint_finds_nothing_in_the_examples(tmp_path: Path) -> None:
    workflow = yaml.safe_load(WORKFLOW)
    workflow["jobs"]["conform"]["steps"] = yaml.safe_load(STEPS)
    workflow["on"] = workflow.pop(True)  # what YAML makes of the key
    (tmp_path / "steps.yaml").write_text(yaml.safe_dump(workflow))
    (tmp_path / "workflow.yaml").write_text(WORKFLOW)
    (tmp_path / "test.yaml").write_text(TEST_WORKFLOW)
    (tmp_path / "compose.yaml").write_text(COMPOSE_WORKFLOW)
    run(build.actionlint(), *tmp_path.glob("*.yaml"))


# --- installation


@pytest.mark.real  # it asks the package index
def test_github_installs_the_locked_packages(github: GitHub) -> None:
    github.install()
    done = github.use("plugins pod-evict")
    assert done.code == PASSED, done.log
    assert list(github.temp.glob("simian-army/venv/lib/python*/site-packages/simian_army/monkeys/chaos.py"))


@pytest.mark.real  # it asks the package index
def test_gitlab_installs_a_package(folder: Path) -> None:
    subprocess.run([sys.executable, "-m", "venv", folder / "python"], check=True)
    path = f"{folder / 'python/bin'}:/usr/bin:/bin"
    # pip is slow to unpack the dependencies, so let it find ours. `make test-lowest` installs them from scratch.
    (packages,) = folder.glob("python/lib/*/site-packages")
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    plugins = job("judge", script="simian plugins pod-evict")
    done = gitlab(plugins, folder, "before_script", "script", PATH=path, SIMIAN_PACKAGE=str(HOME), PIP_COMPILE="0")
    assert done.code == PASSED, done.log
