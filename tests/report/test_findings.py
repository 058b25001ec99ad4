"""Findings in SARIF, Code Quality and JUnit format are valid input for GitHub, GitLab and Jenkins."""

import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from simian_army import Finding, Target
from simian_army.report.findings.file_lines import hash_lines, path_in_repository
from simian_army.report.findings.gitlab import write_code_quality
from simian_army.report.findings.sarif import write_sarif
from simian_army.report.junit import write_findings
from tests.report.junit_schema import problems


def finding(rule: str = "replicas", detail: str = "one pod", remedy: str = "", **facts: Any) -> Finding:
    target = Target("kubernetes", "deployment", "0", "web", "shop", "shop/Deployment/web", None, {}, (), facts)
    return Finding("conformity", target, rule, "warning", detail, remedy=remedy)


def results(*findings: Finding) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(write_sarif(findings, {}))["runs"][0]["results"]
    return found


@pytest.fixture
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a git repository; the current folder is one below it."""
    (tmp_path / ".git").mkdir()
    (tmp_path / "deploy").mkdir()
    (tmp_path / "deploy/web.yaml").write_text("kind: Deployment\nspec:\n  replicas: 1\n")
    monkeypatch.chdir(tmp_path / "deploy")
    return tmp_path


def test_files_are_named_from_the_top_of_the_repository(repository: Path, tmp_path: Path) -> None:
    for written in ("web.yaml", "../deploy/web.yaml", str(repository / "deploy/web.yaml")):
        assert path_in_repository(written) == "deploy/web.yaml"
    (repository / ".git").rmdir()
    assert path_in_repository("web.yaml") == "web.yaml"
    assert path_in_repository("../web.yaml") == str(tmp_path / "web.yaml")


def test_each_line_that_a_finding_is_about_is_a_result(repository: Path) -> None:
    del repository
    found = results(finding(file="web.yaml", line=1, lines=[2, 3]), finding("team", file="web.yaml", line=1))
    places = [result["locations"][0]["physicalLocation"] for result in found]
    assert [place["region"]["startLine"] for place in places] == [2, 3, 1]
    assert {place["artifactLocation"]["uri"] for place in places} == {"deploy/web.yaml"}
    assert len({result["partialFingerprints"]["primaryLocationLineHash"] for result in found}) == 3


def test_findings_of_one_rule_in_one_line_are_one_result_because_github_shows_only_one(repository: Path) -> None:
    del repository
    (result,) = results(*(finding(detail=detail, file="web.yaml", line=1) for detail in ("first", "second")))
    assert result["message"]["text"] == "deployment shop/web: first\ndeployment shop/web: second"


def test_github_recognizes_lines_by_the_hash_that_its_own_action_computes() -> None:
    assert hash_lines("", [1]) == {1: "c129715d7a2bc9a3:1"}
    assert hash_lines(" d", [1]) == {1: "a23a3dc5e078b07b:1"}
    same = hash_lines("replicas: 1\r\n" * 20, [1, 2])
    assert [text.partition(":")[2] for text in same.values()] == ["1", "2"]
    assert hash_lines("\t😀: 1\nb", [2]) == hash_lines("a\n b", [2])


def test_a_message_has_no_placeholder_and_no_link_and_the_command_stays_as_it_is() -> None:
    command = """kubectl patch deployment web -p '{"spec": {"replicas": 2}}'"""
    (result,) = results(finding(detail="{0} [here](https://example.invalid)", remedy=command))
    assert result["message"]["text"] == "deployment shop/web: {{0}} [here] (https://example.invalid)"
    assert result["properties"]["remedy"] == command


def test_gitlab_shows_every_finding_because_each_test_case_has_a_name_of_its_own(repository: Path) -> None:
    del repository
    found = [
        finding(file="staging.yaml", line=1),
        finding(file="production.yaml", line=1),
        finding("exemption", "first", file="staging.yaml", line=1),
        finding("exemption", "second", file="staging.yaml", line=1),
    ]
    xml = write_findings("conformity", [each.target for each in found], found, datetime(2027, 3, 1, tzinfo=UTC))
    assert problems(xml) == []
    cases = {case.get("name"): case.findtext("failure") for case in ElementTree.fromstring(xml).iter("testcase")}
    assert cases == {
        "deployment shop/web: replicas (deploy/staging.yaml)": "one pod",
        "deployment shop/web: replicas (deploy/production.yaml)": "one pod",
        "deployment shop/web: exemption (deploy/staging.yaml)": "first; second",
    }


def test_gitlab_gets_the_findings_that_are_in_files_and_recognizes_them_in_another_line(repository: Path) -> None:
    del repository
    before, after = (
        json.loads(write_code_quality([finding(file="web.yaml", line=line), finding()])) for line in (1, 3)
    )
    fingerprint = before[0].pop("fingerprint")
    assert before == [
        {
            "description": "deployment shop/web: one pod",
            "check_name": "replicas",
            "severity": "minor",
            "location": {"path": "deploy/web.yaml", "lines": {"begin": 1}},
        }
    ]
    assert after[0]["fingerprint"] == fingerprint
    others = [finding(file="other.yaml", line=1), finding("team", file="web.yaml", line=1)]
    assert fingerprint not in {issue["fingerprint"] for issue in json.loads(write_code_quality(others))}
