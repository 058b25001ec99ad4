"""Build the JSON document of ``simian test --json``."""

from datetime import date
from typing import Any

from msgspec import structs

from simian_army.core.model.resilience.dependency_facts import DependencyFacts
from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, ResilienceWarning, Weakness
from simian_army.features.resilience.actions.workload import patch_yaml
from simian_army.features.resilience.cli.fixes import manual_section, why_it_matters
from simian_army.results.base.result import Result
from simian_army.results.base.run_record import RunRecord
from simian_army.results.resilience import dependency_table
from simian_army.results.resilience.discovery import discovery_json
from simian_army.results.resilience.exemptions import accept_command
from simian_army.results.resilience.result import patch_command


def as_document(name: str, record: RunRecord, found: Result, today: date) -> dict[str, Any]:
    """Return the output of ``simian test --json``."""
    report = next(iter(record.test_reports), ResilienceReport(""))
    return {
        "verdict": found.as_json(),
        "complete": found.is_complete,
        "run": record.run,
        "workload": report.name or name,
        "revision": report.revision,
        "notes": report.notes,
        "expected_seconds": report.expected,
        "tests": list(map(_test_json, report.tests)),
        "weaknesses": [_weakness_json(report, test, each, today) for test in report.tests for each in test.weaknesses],
        "warnings": [_warning_json(test, warning) for test in report.tests for warning in test.warnings],
        "dependencies": [_dependency_json(report, test) for test in report.tests if test.dependency],
        "discovery": discovery_json(report),
        "writes": structs.asdict(report.writes) if report.writes else None,
    }


def _test_json(test: ResilienceTest) -> dict[str, Any]:
    return {
        **{key: getattr(test, key) for key in ("name", "dependency", "result", "evidence", "seconds")},
        "checks": list(map(structs.asdict, test.checks)),
        "omitted_experiments": test.omitted,
        "experiments": [
            _experiment_json(each.experiment)
            | {"found": each.found, "ruled_out": each.ruled_out, "problem": each.problem}
            for each in test.experiments
        ],
    }


def _warning_json(test: ResilienceTest, warning: ResilienceWarning) -> dict[str, Any]:
    return structs.asdict(warning) | {"dependency": test.dependency}


def _dependency_json(report: ResilienceReport, test: ResilienceTest) -> dict[str, Any]:
    unmeasured = DependencyFacts(test.dependency, label=test.label or test.dependency, is_worker=report.is_worker)
    return dependency_table.facts_json(test.facts or unmeasured)


def _experiment_json(experiment: Experiment) -> dict[str, Any]:
    """Return an experiment with every key, whereas its stored form omits defaults."""
    return structs.asdict(experiment) | {"conditions": structs.asdict(experiment.conditions)}


def _weakness_json(report: ResilienceReport, test: ResilienceTest, weakness: Weakness, today: date) -> dict[str, Any]:
    patch = weakness.patch
    fix = {
        "advice": weakness.advice,
        "verified": patch.verified if patch else "",
        "command": patch_command(patch) if patch else "",
        "yaml": patch_yaml(patch) if patch else "",
        "caveat": patch.caveat if patch else "",
    }
    return {
        "id": weakness.id,
        "test": test.name,
        "dependency": test.dependency,
        "exempt": weakness.exempt,
        "evidence": weakness.evidence,
        "experiments": list(map(_experiment_json, weakness.experiments)),
        "why": why_it_matters(weakness),
        "manual": manual_section(weakness),
        "fix": fix,
        "retest": {"fixed": patch.fixed, "remaining": patch.remaining} if patch else None,
        "exempt_command": accept_command(report, weakness, today),
    }
