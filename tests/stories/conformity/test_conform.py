"""``simian conform`` shows what would not survive a fault, in the cluster or in manifests, and how to fix it."""

import json
import re
import sys
from pathlib import Path

import fastjsonschema
import pytest

from simian_army.cli.once import once
from simian_army.core.events.event import Phase
from simian_army.report.runs import read_run
from tests.capabilities import needs_cel
from tests.report.junit_schema import problems
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    Shop,
    denials,
    disruption_budget,
    events,
    monkey,
    run_monkey,
    running_agent,
)
from tools.cluster import build
from tools.command import run_simian

WEB = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: web
          readinessProbe: {httpGet: {path: /, port: 80}}
          resources: {requests: {cpu: 100m, memory: 64Mi}}
"""
BUDGET = """\
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: web}}}
"""


def test_it_lists_each_problem_of_a_workload_with_the_command_that_mends_it(shop: Shop) -> None:
    shop.configure(EVICT_PODS)

    done = run_simian("conform", "shop/web", cwd=shop.folder)

    assert done.returncode == 0
    assert "deployment shop/web" in done.stdout
    assert "disruption-budget: no PodDisruptionBudget selects the workload's pods" in done.stdout
    assert "create poddisruptionbudget web -n shop --selector=app=web --max-unavailable=1" in done.stdout


@pytest.mark.slow
def test_a_broken_rule_can_keep_faults_away_until_it_is_mended(shop: Shop) -> None:
    shop.configure(EVICT_PODS, safety="conformity: [disruption-budget]")
    denied = run_simian("why", "shop/web", cwd=shop.folder).stdout
    assert "conformity" in denied
    assert "disruption-budget: deployment shop/web: no PodDisruptionBudget selects the workload's pods" in denied
    assert "create poddisruptionbudget web -n shop" in denied

    shop.create(disruption_budget("web", 1))
    shop.annotate("Deployment", "web", "simian-army/exempt.replicas", "unreadable")  # not of a required rule
    assert "conformity" not in run_simian("why", "shop/web", cwd=shop.folder).stdout


@pytest.mark.slow
def test_a_required_rule_that_cannot_be_checked_keeps_faults_away(shop: Shop) -> None:
    web = monkey("pods", "pod-evict", select="{labels: app=web}")
    shop.configure(web, safety="conformity: [disruption-budget]\nquorum: {pdb: false}")
    with shop.refusing("GET", "/poddisruptionbudgets"), shop.app() as app:
        denied = denials(run_monkey(app, "pods"))
    assert denied == {"conformity": "disruption-budget: deployment shop/web: PodDisruptionBudgets cannot be read"}


@pytest.mark.slow
@pytest.mark.parametrize(("selected", "denied"), [("shop", False), ("kube-system", True)])
def test_an_exemption_of_a_monkey_lets_faults_through_where_the_monkey_selects(
    shop: Shop, selected: str, denied: bool
) -> None:
    exemption = "{rule: disruption-budget, reason: it is being replaced, until: 2099-12-31}"
    rules = monkey("rules", "", use="conformity", select=f"{{namespaces: [{selected}]}}")
    rules = rules.replace("{fault: }", f"{{exemptions: [{exemption}]}}")
    shop.configure(EVICT_PODS, rules, safety="conformity: [disruption-budget]")

    answer = run_simian("why", "shop/web", cwd=shop.folder).stdout

    assert ("no PodDisruptionBudget selects the workload's pods" in answer) is denied


@pytest.mark.slow
def test_a_clean_fault_with_requests_proves_what_a_rule_claims(shop: Shop, page) -> None:
    pods = monkey("pods", "pod-evict", steady_state=f"[{{http: '{page.url}'}}]")
    shop.configure(pods, monkey("rules", "", use="conformity").replace("{fault: }", "{rules: [replicas]}"))
    claimed = run_simian("conform", "shop/web", cwd=shop.folder).stdout
    assert "unproven  replicas: the workload has not been tested against the loss of a pod" in claimed
    assert "simian once pods --target shop/web" in claimed

    assert once("pods", target="shop/web", config=shop.config) == 0
    with shop.app() as app:
        (injected,) = events(app, Phase.INJECTED)
        findings = run_monkey(app, "rules").findings
        recorded = [event for event in events(app, Phase.FOUND) if event.entry == "rules"]
    assert [(found.target.name, found.state, found.proof) for found in findings] == [
        ("checkout", "prove", ""),
        ("dns", "prove", ""),
        ("web", "proved", injected.run),
    ]
    assert f"-c {shop.config}" in findings[0].remedy
    assert recorded[0].data["remedy"].endswith(" -c CONFIG"), "others read it too"
    for command in (["conform"], ["why", "--verbose"]):
        assert f"run {injected.run}" in " ".join(run_simian(*command, "shop/web", cwd=shop.folder).stdout.split())


@pytest.mark.slow
def test_a_run_that_only_reports_counts_problems_apart_from_what_is_untested(shop: Shop) -> None:
    shop.configure(EVICT_PODS, monkey("rules", "", use="conformity").replace("{fault: }", "{rules: [replicas]}"))
    shop.change("Deployment", "web", {"spec": {"replicas": 1}})

    done = run_simian("once", "rules", cwd=shop.folder)
    status = run_simian("status", cwd=shop.folder)

    result = "Found 1 problem; 1 target not checked"
    assert done.returncode == 0
    assert f"FINISHED {result}" in " ".join(done.stdout.split())
    assert f"finished. {result}" in " ".join(status.stdout.split())


@pytest.mark.slow
def test_a_run_of_the_agent_that_only_reports_is_printed_and_reported_as_one(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(monkey("rules", "", use="conformity").replace("{fault: }", "{rules: [replicas]}"))
    with shop.app() as app, running_agent(app):
        assert once("rules", config=shop.config) == 0
        printed = capsys.readouterr().out
        found = read_run(app.context.ledger, [event for event in events(app) if event.run], "shop")
    assert "deployment shop/web\n   unproven  replicas: the workload has not been tested" in printed
    assert (found.runs[0].planned, found.advice) == ("check 5 targets without changing anything", ())


@pytest.mark.slow
def test_no_command_is_printed_for_a_fault_that_guards_would_deny(shop: Shop) -> None:
    shop.configure(EVICT_PODS, budget="max_percent: 20")  # of 4 pods: less than one
    shop.create(disruption_budget("web", 1))

    web, checkout = (run_simian("conform", f"shop/{name}", cwd=shop.folder).stdout for name in ("web", "checkout"))

    assert "simian once" not in web
    assert "simian suggest shop/web" in web, "which says why"
    assert "blocked-drain" in checkout
    assert "unproven" not in checkout


@pytest.mark.slow
def test_rule_and_owner_narrow_the_findings_and_the_exit_code(shop: Shop) -> None:
    shop.label("Deployment", "search", "simian-army/owner", "finders")

    narrowed = run_simian("conform", "--rule", "disruption-budget", "--owner", "finders", "--json", cwd=shop.folder)
    listed = run_simian("conform", "--rule", "disruption-budget", "--fail-on", "error", cwd=shop.folder)

    findings = json.loads(narrowed.stdout)["findings"]
    assert [(each["target"], each["rule"]) for each in findings] == [("deployment shop/search", "disruption-budget")]
    assert re.search(r"^shop/search +finders +no PodDisruptionBudget", listed.stdout, re.MULTILINE)
    assert listed.returncode == 0


@pytest.mark.parametrize(("option", "typo"), [("--rule", "replica"), ("--owner", "finder")])
def test_mistyped_filter_is_an_error(shop: Shop, option: str, typo: str) -> None:
    shop.label("Deployment", "search", "simian-army/owner", "finders")
    done = run_simian("conform", option, typo, cwd=shop.folder)
    assert done.returncode == 2
    assert f"did you mean {typo}s?" in done.stderr


def test_many_workloads_are_summed_up_by_rule(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    done = run_simian("conform", cwd=shop.folder)
    assert "(kube-system/dns, shop/search, shop/web)" in done.stdout
    assert len(done.stdout.splitlines()) < 20


@pytest.mark.slow
def test_without_cel_a_custom_rule_is_an_error_but_halt_and_revert_work(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.configure(CORDON_NODES)
    with shop.app() as app:
        run_monkey(app, "nodes")
    assert shop.cordoned()

    monkeypatch.setitem(sys.modules, "cel_expr_python", None)
    custom = "{validations: [{name: size, expression: object.spec.replicas > 9}]}"
    shop.configure(CORDON_NODES, monkey("rules", "", use="conformity").replace("{fault: }", custom))
    refused = run_simian("conform", cwd=shop.folder)
    assert refused.returncode == 2
    assert refused.stderr.count("cel-expr-python") == 1
    assert "monkeys[1].with.validations[0].expression" in refused.stderr

    assert run_simian("halt", cwd=shop.folder).returncode == 0
    assert run_simian("revert", "--all", cwd=shop.folder).returncode == 0
    assert shop.cordoned() == []


@needs_cel
@pytest.mark.slow
def test_rules_of_your_own_and_exemptions_that_cannot_be_read_are_explained(shop: Shop) -> None:
    own = "[{name: size, expression: object.spec.replicas > 9, message: it is too small}]"
    rules = monkey("rules", "", use="conformity")
    shop.configure(rules.replace("{fault: }", f"{{rules: [replicas], validations: {own}}}"))
    for rule in ("replicas", "one-node"):
        shop.annotate("Deployment", "web", f"simian-army/exempt.{rule}", "for ever")

    overview = run_simian("conform", cwd=shop.folder).stdout
    assert "it is too small" in overview
    assert "An exemption is invalid and has no effect" in overview
    assert run_simian("conform", "shop/web", cwd=shop.folder).stdout.count("has no expiry date") == 2


@pytest.mark.slow
def test_whoever_writes_an_exemption_where_it_does_not_count_is_told(shop: Shop, tmp_path: Path) -> None:
    key = "simian-army/exempt.replicas"
    shop.configure(monkey("rules", "", use="conformity").replace("{fault: }", "{rules: [replicas]}"))
    shop.annotate("Namespace", "shop", key, "it is a demo, until 2099-12-31")
    told = f"{key} has no effect on a namespace"

    assert "(namespace shop)" in run_simian("conform", cwd=shop.folder).stdout
    assert told in " ".join(run_simian("conform", "namespace shop", cwd=shop.folder).stdout.split())
    with shop.app() as app:
        assert told in "".join(finding.detail for finding in run_monkey(app, "rules").findings)

    namespace = f"apiVersion: v1\nkind: Namespace\nmetadata:\n  name: default\n  annotations:\n    {key}: x\n---\n"
    (tmp_path / "web.yaml").write_text(namespace + WEB)
    done = run_simian("conform", "-f", "web.yaml", "--json", cwd=tmp_path)
    (found,) = (each for each in json.loads(done.stdout)["findings"] if each["rule"] == "exemption")
    assert (found["target"], found["file"]) == ("namespace default/default", "web.yaml")


@pytest.mark.slow
def test_owners_hear_of_each_exemption_that_ends(shop: Shop) -> None:
    rules = ("disruption-budget", "readiness-probe")
    settings = f"{{rules: [{', '.join(rules)}]}}"
    shop.configure(monkey("rules", "", use="conformity", select="{names: [web]}").replace("{fault: }", settings))
    for rule in rules:
        shop.annotate("Deployment", "web", f"simian-army/exempt.{rule}", "it is being replaced, until 2099-12-31")

    with shop.app() as app:
        run_monkey(app, "rules")
        for hour, rule in enumerate(rules, 1):
            shop.annotate("Deployment", "web", f"simian-army/exempt.{rule}", "it is being replaced, until 2020-12-31")
            run_monkey(app, "rules", hour)
        changes = [event.data["detail"] for event in events(app, Phase.CHANGED)]

    assert changes == [f"new: {rule} at deployment shop/web" for rule in rules]


@pytest.mark.slow
def test_manifests_are_checked_without_a_cluster(tmp_path: Path) -> None:
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/web.yaml").write_text(f"# the shop\n---\n{WEB}")

    failed = run_simian("conform", "-f", "shop", "--fail-on", "warning", cwd=tmp_path)
    assert failed.returncode == 1
    to_file = run_simian("conform", "-f", "shop", "--fail-on", "warning", "-o", "found.xml", cwd=tmp_path)
    assert (to_file.returncode, to_file.stdout) == (1, "")
    assert to_file.stderr == "1 target checked: 0 errors, 1 warning; found.xml has the details\n"
    assert "deployment default/web (shop/web.yaml:3)" in failed.stdout
    assert "no PodDisruptionBudget selects the workload's pods" in failed.stdout

    junit = run_simian("conform", "-f", "shop", "--format", "junit", "--fail-on", "error", cwd=tmp_path)
    assert junit.returncode == 0, "it is only a warning"
    assert 'name="deployment default/web: disruption-budget (shop/web.yaml)"' in junit.stdout
    assert problems(junit.stdout) == []

    (tmp_path / "shop/budget.yml").write_text(BUDGET, encoding="utf-16")
    assert run_simian("conform", "-f", "shop", "--fail-on", "warning", cwd=tmp_path).returncode == 0


def test_a_check_of_nothing_fails(tmp_path: Path) -> None:
    (tmp_path / "values.yaml").write_text("replicas: 2\n")
    done = run_simian("conform", "-f", "values.yaml", cwd=tmp_path)
    assert done.returncode == 2
    assert "values.yaml: no Kubernetes objects found" in done.stderr


@pytest.mark.slow
def test_the_command_for_details_names_the_same_files(tmp_path: Path) -> None:
    (tmp_path / "my shop").mkdir()
    for name in ("web", "api", "till"):
        (tmp_path / f"my shop/{name}.yaml").write_text(WEB.replace("name: web", f"name: {name}"))

    assert "simian conform TARGET -f 'my shop'" in run_simian("conform", "-f", "my shop", cwd=tmp_path).stdout
    assert "deployment default/api" in run_simian("conform", "default/api", "-f", "my shop", cwd=tmp_path).stdout
    unknown = run_simian("conform", "default/apo", "-f", "my shop", cwd=tmp_path).stderr
    assert "`simian conform -f 'my shop'` to check all targets" in unknown


def test_a_file_that_cannot_be_read_is_named_and_the_others_are_still_checked(tmp_path: Path) -> None:
    (tmp_path / "template.yaml").write_text("kind: Service\nmetadata:\n  name: {{ .Values.name }}\n")
    (tmp_path / "web.yaml").write_text(WEB)

    done = run_simian("conform", "-f", ".", "--json", cwd=tmp_path)

    assert done.returncode == 2
    assert "template.yaml:3: invalid YAML" in done.stderr
    assert "render it first" in done.stderr
    assert [found["rule"] for found in json.loads(done.stdout)["findings"]] == ["disruption-budget"]


@pytest.mark.real
def test_sarif_keeps_to_its_schema_and_has_file_and_line(tmp_path: Path) -> None:
    (tmp_path / "the web.yaml").write_text(WEB)

    done = run_simian("conform", "-f", "the web.yaml", "--output", "web.sarif", cwd=tmp_path)

    assert done.returncode == 0
    found = json.loads((tmp_path / "web.sarif").read_text())
    fastjsonschema.compile(json.loads(build.sarif_schema().read_text()))(found)
    (result,) = found["runs"][0]["results"]
    assert result["ruleId"] == "disruption-budget"
    place = result["locations"][0]["physicalLocation"]
    assert (place["artifactLocation"]["uri"], place["region"]["startLine"]) == ("the%20web.yaml", 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("kind: A\na: &a [*a]\n", "more than 4,000,000 keys and values"),
        (f"{WEB}".replace("{name: web}", "{generateName: web-}"), ""),
    ],
)
def test_an_odd_manifest_is_no_accident(tmp_path: Path, text: str, problem: str) -> None:
    (tmp_path / "odd.yaml").write_text(text)
    done = run_simian("conform", "-f", "odd.yaml", cwd=tmp_path)
    assert done.returncode == (2 if problem else 0), done.stderr
    assert problem in done.stderr
