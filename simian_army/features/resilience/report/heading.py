"""The facts that open and close a report of resilience tests, in every format."""

from collections.abc import Mapping, Sequence
from datetime import UTC, date, datetime

from simian_army.core.model.resilience.dependency_facts import DependencyFacts
from simian_army.core.model.resilience.model import is_local
from simian_army.core.util.text import counted
from simian_army.report import words
from simian_army.report.model import Report, TestedWorkload
from simian_army.results.base.explanation import Advice
from simian_army.results.base.result import STUCK


def name_of(report: Report) -> str:
    """Return the name of the tested project or workload, or the number of workloads if there are several."""
    if report.project and report.project.name:
        return report.project.name
    workloads = report.resilience or ()
    if len(workloads) > 1:
        return counted(len(workloads), "workload")
    return workloads[0].report.name if workloads else "Nothing was tested"


def version_of(report: Report) -> str:
    """Return the project's commit or the only workload's revision, in words; empty if it is unknown."""
    if report.project:
        return report.project.version
    revisions = [each.report.revision for each in report.resilience or ()]
    return f"revision {revisions[0]}" if len(revisions) == 1 and revisions[0] else ""


def method_of(report: Report) -> str:
    """Tell a reader who has never seen such a report how its results were measured; empty if nothing was."""
    if report.dry_run or not report.resilience:
        return ""
    if is_local(tests := report.resilience[0].report):
        return (
            f"Simian Army, a chaos engineering tool, ran these tests {tests.nouns.place}. It simulated each outage in "
            "a proxy, so the real dependencies kept running."
        )
    return (
        "Simian Army, a chaos engineering tool, sent test requests to an extra copy of the pod. It simulated each "
        "outage inside that pod, so the real dependencies kept running."
    )


def facts_of(report: Report, workload: TestedWorkload | None) -> Mapping[str, str]:
    """Return a workload's image, and when, where and by whom it was tested. An empty value is unknown."""
    subject = next((each for each in report.tested if workload and each.name == workload.report.workload), None)
    return {
        "Service": workload.report.name if workload and report.project else "",
        "Image": words.images_text(subject) if subject and subject.images else "",
        "Where": ", ".join(filter(None, (each.name or each.id for each in report.locations))),
        "When": words.period_text(report.started, report.ended, report.stage),
        "By": report.by,
    }


def dependency_hint(dependencies: Sequence[DependencyFacts]) -> str:
    """Return the sentences that introduce the dependency table."""
    if any(each.is_worker for each in dependencies):
        return (
            "What the worker did after a dependency had failed. Exiting is not a weakness if a supervisor restarts it."
        )
    return (
        "What each route did while a dependency was failing. Failing quickly without a required dependency is normal, "
        "and is not a weakness."
    )


def next_steps(report: Report) -> Sequence[Advice]:
    """Return the steps that no weakness explains: how to allow a denied test, or remove a test pod that remains."""
    is_stuck = any(each.result.state == STUCK for each in report.resilience or ())
    return report.advice if is_stuck or not report.resilience else ()


def day_of(report: Report) -> date:
    """Return the day on which the tests ended, or else began."""
    return (report.ended or report.started or datetime.fromtimestamp(0, UTC)).date()
