"""``simian test``: use a test pod to find a workload's weaknesses and to try out fixes."""

# ruff: noqa: PT028 - the function is a command, not a pytest test

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import Annotated, Any

import typer
from msgspec import Struct

from simian_army.actions.resilience import WorkloadTest, patch_yaml
from simian_army.app.context import open_context, read_config
from simian_army.cli.common import output
from simian_army.cli.common.events import print_summary
from simian_army.cli.common.options import (
    DEFAULT_CONFIG,
    AsJson,
    ConfigFile,
    DryRun,
    Namespace,
    ReportFiles,
    as_paths,
    check_writable,
    in_namespace,
)
from simian_army.cli.common.requested_run import save_reports
from simian_army.cli.common.result import COLORS, print_result
from simian_army.core.errors import UsageError
from simian_army.core.plugins import pick
from simian_army.core.resilience import DEPENDENCY, TEST_POD, ResilienceReport, ResilienceTest, Weakness
from simian_army.core.text import quoted
from simian_army.core.threads import stop_on_signals
from simian_army.results.denials import without_reasons
from simian_army.results.model import Result
from simian_army.results.record import RunRecord, read_record
from simian_army.results.resilience import patch_command
from simian_army.results.runs import run_result


class Only(StrEnum):
    """The values of ``--only``."""

    STARTUP = "startup"
    SHUTDOWN = "shutdown"
    DEPENDENCY = "dependency"
    DEPENDENCIES = "dependencies"


def test(
    workload: Annotated[str, typer.Argument(metavar="NAMESPACE/NAME", help="A Deployment or an Argo Rollout.")],
    *,
    request: Annotated[
        str,
        typer.Option(
            "--request",
            metavar="PATH",
            help="URL path to test. Defaults to the simian-army/request annotation on the workload or its Service.",
        ),
    ] = "",
    port: Annotated[
        str,
        typer.Option(
            "--port", metavar="PORT", help="Name or number of the port to test. Defaults to the Service's HTTP port."
        ),
    ] = "",
    header: Annotated[
        list[str] | None, typer.Option("--header", metavar="'NAME: VALUE'", help="Add this header to each request.")
    ] = None,
    dependency: Annotated[
        list[str] | None,
        typer.Option(
            "--dependency", metavar="HOST:PORT", help="Also test how the workload copes when this dependency fails."
        ),
    ] = None,
    only: Annotated[
        list[Only] | None,
        typer.Option("--only", metavar="TEST", help="Run only this test: startup, shutdown or dependency."),
    ] = None,
    namespace: Namespace = None,
    config: ConfigFile = DEFAULT_CONFIG,
    dry_run: DryRun = False,
    report: ReportFiles = None,
    as_json: AsJson = False,
) -> int:
    """Test how a workload starts, stops and handles failing dependencies, on an extra pod that gets no traffic.

    The workload needs the label simian-army/resilience=enabled. If a manifest change could fix a weakness, the
    command tries the change on another test pod and prints the patch, but never applies it to the workload. Exit code 1
    means that a weakness was found, and 3 means that nothing could be tested.
    """
    if not workload.strip():
        raise UsageError("the workload name is empty; use the format NAMESPACE/NAME")
    tests = [DEPENDENCY if each is Only.DEPENDENCIES else str(each) for each in only or ()]
    given = {
        "only": tests,
        "request": request,
        "port": port,
        "headers": _headers(header or ()),
        "dependencies": dependency,
    }
    params = {name: value for name, value in given.items() if value}
    for problem in pick("fault", TEST_POD).options.find_param_problems(TEST_POD, params):
        raise UsageError(problem.text)
    loaded, name = read_config(config), in_namespace(workload, namespace)
    for file in as_paths(report):
        check_writable(file)
    printer = ProgressPrinter(is_silent=as_json)
    with open_context(loaded) as context, stop_on_signals() as stop:
        with output.working("reading the workload ..."):
            events = WorkloadTest(context, name, params, dry_run, printer.show, stop).run()
        record = read_record(events, all_injected=True)
        found = run_result(record)
        if as_json:
            output.dump(_document(name, record, found))
        else:
            printer.finish(record, found)
        if events:
            save_reports(context, events, as_paths(report))
    return found.exit_code


def _headers(lines: Sequence[str]) -> dict[str, str]:
    for line in lines:
        if ":" not in line:
            raise UsageError(f"--header {quoted(line)} has no value; expected 'Name: value'")
    return {name.strip(): value.strip() for name, _, value in (line.partition(":") for line in lines)}


class ProgressPrinter(Struct):
    """Prints the result of each resilience test as soon as the test finishes.

    ``printed`` is the number of tests printed so far, or None until the heading has been printed.
    """

    is_silent: bool = False
    printed: int | None = None
    activity: str = ""

    def show(self, record: RunRecord) -> None:
        """Print the newly finished tests and the current activity of a run in progress."""
        for fault in record.injected:
            if fault.report and not self.is_silent:
                self._print_tests(fault.report, fault.report.finished)
            if fault.activity and fault.activity != self.activity and not output.can_show():
                output.note(f"{fault.activity} ...")
            self.activity = fault.activity
            output.show(f"{fault.activity or 'deleting the test pod'} ...")

    def finish(self, record: RunRecord, found: Result) -> None:
        """Print any test results that have not been shown yet, the suggested fixes and the overall result."""
        for report in record.test_reports:
            self._print_tests(report, len(report.tests), is_dry_run=record.dry_run)
            for each in report.tests:
                for weakness in each.weaknesses:
                    print_fix(each, weakness)
        if not record.test_reports and record.summary:
            print_summary(record.summary)
        print_result(without_reasons(found, record))

    def _print_tests(self, report: ResilienceReport, count: int, *, is_dry_run: bool = False) -> None:
        if self.printed is None:
            revision = f" (revision {report.revision})" if report.revision else ""
            heading = f"{'Would test' if is_dry_run else 'Testing'} {report.name}{revision} on a test pod."
            output.say(" ".join((heading, *report.notes)), hang=0)
        width = max(len(each.title) for each in report.tests)
        for each in report.tests[self.printed or 0 : count]:
            word = "FAILED" if each.result == "failed" else each.result
            ids = f" ({', '.join(weakness.id for weakness in each.weaknesses)})" if each.weaknesses else ""
            line = f"  {word:<10}  {each.title:<{width}}  {each.evidence}{ids}"
            output.say(line, COLORS[each.result], hang=width + 16)
        self.printed = max(count, self.printed or 0)


def print_fix(test: ResilienceTest, weakness: Weakness) -> None:
    """Print how to fix a weakness: a patch that has been tested, or general advice if there is no such patch."""
    if weakness.exempt:
        output.say(f"{weakness.id} is {weakness.exempt}")
    elif patch := weakness.patch:
        output.say(f"Tried a fix for {test.title}: {patch.verified}.", hang=0)
        output.command(patch_command(patch), indent=2)
        output.say("Or make the same change in the manifest:")
        for line in patch_yaml(patch).splitlines():
            output.say_unwrapped(f"  {line}")
    else:
        output.say(f"To fix {weakness.id} ({test.title}): {weakness.advice}", hang=0)


def _document(name: str, record: RunRecord, found: Result) -> dict[str, Any]:
    report = next(iter(record.test_reports), ResilienceReport(""))
    return {
        "verdict": found.as_json(),
        "run": record.run,
        "workload": report.name or name,
        "revision": report.revision,
        "notes": report.notes,
        "tests": [
            {key: getattr(each, key) for key in ("name", "dependency", "result", "evidence", "seconds")}
            for each in report.tests
        ],
        "weaknesses": [_weakness_json(each, weakness) for each in report.tests for weakness in each.weaknesses],
    }


def _weakness_json(test: ResilienceTest, weakness: Weakness) -> dict[str, Any]:
    patch = weakness.patch
    fix = {
        "advice": weakness.advice,
        "verified": patch.verified if patch else "",
        "command": patch_command(patch) if patch else "",
        "yaml": patch_yaml(patch) if patch else "",
    }
    about = {"id": weakness.id, "test": test.name, "dependency": test.dependency, "exempt": weakness.exempt}
    return {**about, "evidence": weakness.evidence, "fix": fix}
