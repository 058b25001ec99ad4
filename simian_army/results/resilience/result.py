"""Decide whether a workload passed its resilience tests, and build the commands that patch or annotate it."""

import json
from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, VerifiedPatch
from simian_army.core.util.printed_commands import kubectl
from simian_army.core.util.text import counted
from simian_army.core.util.values import replace
from simian_army.results.base.result import INCOMPLETE, Result, result
from simian_army.results.resilience.untested import misses_command_line, not_covered, untested_named, untested_unnamed


def report_result(report: ResilienceReport) -> Result:
    """Return the overall result of one workload's tests.

    Tests that could not run count as neither passed nor failed. If an option named them, the run is inconclusive
    instead of passed. If an annotation or a monkey did, its pass is incomplete.
    """
    missing = tuple(untested_named(report))
    headings = {test.title: test.heading for test in report.tests}
    untested = [headings.get(each, each) for each in missing]
    if found := [weakness.id for test in report.tests for weakness in test.weaknesses if not weakness.exempt]:
        outcome = result("failed", _describe_failure(report, found, untested))
    elif report.inconclusive:
        outcome = result("inconclusive", report.inconclusive, "inconclusive")
    elif report.no_request_succeeded:
        remedy = f"name a route that works with {report.nouns.path_setting}"
        outcome = result("not tested", f"no request to the service succeeded; {remedy}")
    elif not any(test.result == "passed" for test in report.tests):
        outcome = result("not tested", ": ".join(filter(None, ("no test could be completed", report.overlap))))
    elif misses_command_line(report):
        outcome = result("inconclusive", " ".join(_describe_pass(report, untested)), INCOMPLETE)
    else:
        outcome = result("passed", " ".join(_describe_pass(report, untested)))
    return replace(outcome, missing=missing)


def patch_command(patch: VerifiedPatch) -> str:
    """Return the kubectl command that applies a patch."""
    operations = json.dumps(patch.operations, separators=(",", ":"))
    return kubectl("-n {} patch {} {} --type=json -p {}", patch.namespace, patch.kind, patch.name, operations)


def annotate_command(workload: str, annotations: Mapping[str, str]) -> str:
    """Return the kubectl command that annotates a workload (``shop/Deployment/web``); empty without annotations."""
    if not annotations:
        return ""
    namespace, kind, name = workload.split("/", 2)
    resource = "rollouts.argoproj.io" if kind == "Rollout" else "deployment"
    pairs = [f"{key}={value}" for key, value in sorted(annotations.items())]
    return kubectl("-n {} annotate --overwrite {} {}" + " {}" * len(pairs), namespace, resource, name, *pairs)


def _describe_failure(report: ResilienceReport, found: Sequence[str], missing: Sequence[str]) -> str:
    amount = "1 weakness" if len(found) == 1 else f"{len(found)} weaknesses"
    untested = [*missing, *untested_unnamed(report)]
    rest = f"; not tested: {', '.join(untested)}" if untested else ""
    early = "; --fail-fast ended the run" if any(test.is_cut_short for test in report.tests) else ""
    return f"found {amount}: {', '.join(dict.fromkeys(found))}{early}{rest}"


def _describe_pass(report: ResilienceReport, missing: Sequence[str]) -> Iterator[str]:
    if missing:
        yield f"Not tested: {', '.join(missing)}."
    passed = [test for test in report.tests if test.result == "passed"]
    rest = "" if any(test.dependency for test in passed) else "; no dependency was tested"
    names = ", ".join(map(_describe_scope, passed))
    yield f"{counted(len(passed), 'test')} passed {report.nouns.place}: {names}{rest}."
    if outages := [round(test.facts.outage_seconds) for test in passed if test.facts and test.facts.outage_seconds]:
        length = " to ".join(map(str, sorted({min(outages), max(outages)})))
        yield f"{'The' if len(outages) == 1 else 'Each'} outage lasted {length} s."
    if limits := ", ".join(not_covered(report)):
        yield f"Not covered: {limits}."


def _describe_scope(test: ResilienceTest) -> str:
    events = dict.fromkeys(each.experiment.event for each in test.experiments)
    return f"{test.heading} (only {', '.join(events)})" if test.omitted else test.heading
