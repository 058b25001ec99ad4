"""Write a report as JUnit XML for CI systems, with a suite for each run and a test case for each check."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from xml.etree.ElementTree import Element, indent, tostring

from simian_army.core.model.entities import Finding, Target
from simian_army.core.model.targets import file_lines_of
from simian_army.core.util.text import printable
from simian_army.core.util.times import TimeForm, format_time
from simian_army.report.findings.file_lines import path_in_repository
from simian_army.report.model import CheckResult, PeriodReport, Report, Section, Status
from simian_army.report.words import (
    CAME_BACK,
    OPEN_REMEDIES,
    element,
    locations_text,
    remedies,
    remedy_text,
    subject_row,
)

TAGS: dict[Status, str] = {"failed": "failure", "inconclusive": "error", "skipped": "skipped"}
"""Maps each status to the XML tag that reports it inside a JUnit ``<testcase>``.

A passing test case needs no such tag.
"""


def write_report(report: Report) -> str:
    """Render the report for a run or a game day as JUnit XML."""
    suites = [
        _suite(
            number,
            run.name,
            run.started or report.started,
            run.checks or (CheckResult(run.name, run.status, run.summary),),
            properties=_properties(run, report),
            output=_output(run) if run.explanation.headline else (),
        )
        for number, run in enumerate(report.runs)
    ]
    return _document(suites)


def _output(run: Section) -> list[str]:
    """Return the lines of a run's explanation, which CI systems show as the suite's output."""
    explanation = run.explanation
    return [
        f"{run.label.capitalize()}. {explanation.headline}",
        *(f"{name}: {text}" for name, text in explanation.rows()),
        *(f"next: {step.command or step.text}" for step in explanation.next),
    ]


def _properties(run: Section, report: Report) -> Iterator[tuple[str, str]]:
    """Yield the JUnit properties of a run: its fleet, location and times, and each workload's revision and images."""
    if report.resilience:  # a passing test case has no text that could state the limits of the pass
        yield "result", f"{run.label.capitalize()}. {run.summary}"
    yield "fleet", report.fleet
    yield "where", locations_text([run.location] if run.location else report.locations)
    for name, revision, images in map(subject_row, run.tested):
        yield "tested", f"{name}, revision: {revision}, image: {images}"
    for name, moment in (("started", run.started), ("ended", run.ended), ("planned end", run.planned_end)):
        if moment:
            yield name, moment.isoformat()


def write_period(report: PeriodReport) -> str:
    """Render a period's report as JUnit XML, with a test case for each workload that was tested or has a weakness.

    Recurring problems, outstanding fixes and untested workloads appear as skipped test cases, so that they are visible
    but do not fail a pipeline.
    """
    checks = [CheckResult(workload.name, workload.status, workload.result) for workload in report.workloads]
    came_back = [
        CheckResult(
            f"{each.same}: {each.what}", "skipped", " ".join(f"Run {run.run}: {remedies(run)}." for run in each.runs)
        )
        for each in report.came_back
    ]
    still_open = [
        CheckResult(
            remedy_text(cause),
            "skipped",
            f"run {cause.run}, number {cause.number}, since {format_time(cause.at, TimeForm.DATE)}",
        )
        for cause in report.open_remedies
    ]
    untested = [
        CheckResult(workload.name, "skipped", workload.state)
        for workload in (report.coverage.untested if report.coverage else ())
    ]
    listed = {workload.name for workload in report.workloads}
    checks += [
        CheckResult(row.id, "failed", f"Still open: {', '.join(each.name for each in row.weaknesses)}.")
        for row in (report.coverage.failed if report.coverage else ())
        if row.id not in listed
    ]
    others = {CAME_BACK: came_back, OPEN_REMEDIES: still_open, "Not tested": untested}
    follow_ups = {name: found for name, found in others.items() if found}
    suites = {report.title: checks, **follow_ups}
    elements = list[Element]()
    for number, (name, cases) in enumerate(suites.items()):
        # A passing test case has no text that could state the limits of the pass.
        passes = [f"{case.name}: {case.reason}" for case in cases if case.status == "passed"]
        elements.append(_suite(number, name, report.since, cases, output=passes))
    return _document(elements)


def write_findings(title: str, targets: Sequence[Target], findings: Sequence[Finding], at: datetime) -> str:
    """Render conformity findings as JUnit XML.

    Each violated rule is a failed test case, and each target without violations is a passed test case. Case names
    include the file, because several clusters may have objects of the same name.
    """
    broken = defaultdict[str, list[str]](list)
    wrong = set[str]()
    for finding in findings:
        if finding.state == "fix":
            broken[_name(finding.target, f": {finding.rule}")].append(finding.detail)
            wrong.add(finding.target.id)
    failed = [CheckResult(name, "failed", "; ".join(details)) for name, details in broken.items()]
    passed = dict.fromkeys(_name(target) for target in targets if target.id not in wrong)
    return _document([_suite(0, title, at, [*failed, *(CheckResult(name, "passed") for name in passed)])])


def _name(target: Target, rule: str = "") -> str:
    place = file_lines_of(target)
    return f"{target}{rule} ({path_in_repository(place.file)})" if place else f"{target}{rule}"


def _document(suites: Sequence[Element]) -> str:
    """Serialise the suites as XML. Duplicate case names are numbered, because GitLab would show only the first."""
    document = element("testsuites", *suites)
    seen = Counter[tuple[str | None, str | None]]()
    for case in document.iter("testcase"):
        name = case.get("classname"), case.get("name")
        seen[name] += 1
        if seen[name] > 1:
            case.set("name", f"{name[1]} ({seen[name]})")
    indent(document)
    return f'<?xml version="1.0" encoding="UTF-8"?>\n{tostring(document, encoding="unicode")}\n'


def _suite(  # noqa: PLR0913 - the last two are optional
    number: int,
    name: str,
    started: datetime | None,
    checks: Sequence[CheckResult],
    *,
    properties: Iterable[tuple[str, str]] = (),
    output: Iterable[str] = (),
) -> Element:
    """Return a ``testsuite`` element with every attribute and child that the strictest JUnit schema requires."""
    statuses = [check.status for check in checks]
    system_out = element("system-out")
    system_out.text = "\n".join(map(printable, output))
    return element(
        "testsuite",
        element("properties", *(element("property", name=key, value=value) for key, value in properties)),
        *(_case(name, check) for check in checks),
        system_out,
        element("system-err"),
        id=number,
        package="simian-army",
        name=name,
        hostname="localhost",
        timestamp=(started or datetime.fromtimestamp(0, UTC)).strftime("%Y-%m-%dT%H:%M:%S"),
        time=f"{sum(check.seconds for check in checks):.3f}",
        tests=len(checks),
        failures=statuses.count("failed"),
        errors=statuses.count("inconclusive"),
        skipped=statuses.count("skipped"),
    )


def _case(suite: str, check: CheckResult) -> Element:
    tag = TAGS.get(check.status)
    found = list[Element]()
    if tag == "skipped":
        found = [element(tag, message=check.reason)]
    elif tag:
        found = [element(tag, check.reason, message=check.reason, type=check.status)]
    return element("testcase", *found, classname=suite, name=check.name, time=f"{check.seconds:.3f}")
