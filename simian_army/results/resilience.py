"""Decide whether a workload passed its resilience tests, and build the commands that patch or exempt it."""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import date

from simian_army.core.printed_commands import kubectl
from simian_army.core.resilience import ResilienceReport, VerifiedPatch, Weakness
from simian_army.core.text import counted
from simian_army.results.model import Result, result


def report_result(report: ResilienceReport) -> Result:
    """Return the overall result of one workload's tests.

    Tests that could not run count as neither passed nor failed.
    """
    found = [weakness.id for test in report.tests for weakness in test.weaknesses if not weakness.exempt]
    passed = [test.title for test in report.tests if test.result == "passed"]
    untested = [test.title for test in report.tests if test.result == "not tested"]
    rest = f"; not tested: {', '.join(untested)}" if untested else ""
    if found:
        amount = "1 weakness" if len(found) == 1 else f"{len(found)} weaknesses"
        return result("failed", f"found {amount}: {', '.join(dict.fromkeys(found))}{rest}")
    if passed:
        checks = (check for test in report.tests if test.result == "passed" for check in test.checks)
        skipped = sum(check.result == "not tested" for check in checks)
        rest = f" ({counted(skipped, 'check')} not tested){rest}" if skipped else rest
        return result("passed", f"{counted(len(passed), 'test')} passed on a test pod: {', '.join(passed)}{rest}")
    return result("not tested", "no test could be completed")


def patch_command(patch: VerifiedPatch) -> str:
    """Return the kubectl command that applies a patch."""
    operations = json.dumps(patch.operations, separators=(",", ":"))
    return kubectl("-n {} patch {} {} --type=json -p {}", patch.namespace, patch.kind, patch.name, operations)


def exempt_command(report: ResilienceReport, weakness: Weakness, until: date) -> str:
    """Return the kubectl command that exempts a workload from a weakness."""
    return annotate_command(report.workload, {f"simian-army/exempt.{weakness.id}": f"accepted for now, until {until}"})


def annotate_command(workload: str, annotations: Mapping[str, str]) -> str:
    """Return the kubectl command that annotates a workload (``shop/Deployment/web``); empty without annotations."""
    if not annotations:
        return ""
    namespace, kind, name = workload.split("/", 2)
    resource = "rollouts.argoproj.io" if kind == "Rollout" else "deployment"
    pairs = [f"{key}={value}" for key, value in sorted(annotations.items())]
    return kubectl("-n {} annotate --overwrite {} {}" + " {}" * len(pairs), namespace, resource, name, *pairs)
