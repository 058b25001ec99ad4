"""Run ``simian test -- COMMAND``, and print and save its results."""

from __future__ import annotations

import os
import secrets
import signal
import tempfile
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path

from simian_army.actions.report import write_for_file
from simian_army.app.context import actor
from simian_army.cli.common import output
from simian_army.cli.common.options import check_writable
from simian_army.cli.common.process_options import ProcessOptions
from simian_army.cli.common.resilience_output import ProgressPrinter, as_document
from simian_army.cli.common.result import print_result
from simian_army.core.clock import SystemClock
from simian_army.core.errors import UsageError
from simian_army.core.resilience import ResilienceReport, ResilienceTest
from simian_army.core.selected_tests import selected_tests
from simian_army.core.subjects import Location
from simian_army.core.threads import stop_on_signals
from simian_army.core.values import replace
from simian_army.report.model import STATUS_OF_WORD, Advice, CheckResult, LedgerRows, Report, Section, TestedWorkload
from simian_army.report.runs import with_result
from simian_army.resilience.local.planning import LocalPlan, plan_tests
from simian_army.resilience.local.replica import Host
from simian_army.resilience.local.run import run_tests
from simian_army.resilience.local.service import SCOPE
from simian_army.resilience.local.wording import reword
from simian_army.results.model import Result, result
from simian_army.results.record import RunRecord
from simian_army.results.resilience import report_result

_DRY_RUN = replace(result("not tested", "dry run: nothing was started. To run the tests, omit --dry-run"), exit_code=0)


def run_process_tests(
    options: ProcessOptions, config: Path, files: Sequence[Path], *, dry_run: bool, as_json: bool
) -> tuple[Result, Sequence[ResilienceReport]]:
    """Test a command, write the report ``files``, and return the result with its tests.

    Raises:
        UsageError: an option is invalid, or the port is in use.
    """
    clock, service = SystemClock(), options.service()
    started = clock.now()
    choices, printer = options.choices(service, config, started.date()), ProgressPrinter(started.date(), as_json)
    for file in files:
        check_writable(file)
    if service.is_port_in_use():
        raise UsageError(
            f"port {service.port} is already in use; stop the process that listens there, or change --port"
        )
    selected = selected_tests(options.only, *options.dependencies.values())
    with plan_tests(service, choices) as plan:
        planned = replace(plan, report=replace(plan.report, selected=selected))
        tests, found = (planned.report, _DRY_RUN) if dry_run else _run(planned, printer, clock)
    run = f"{SCOPE}-{secrets.token_hex(4)}"
    document = as_document(tests.name, RunRecord(run, planned_tests=[tests]), found, printer.today)
    if as_json:
        output.dump(document)
    else:
        printer.finish_report(tests, is_dry_run=dry_run)
        print_result(found)
    report = replace(_report(run, tests, found, started, clock.now()), dry_run=dry_run)
    for file in files:
        try:
            output.save(file, write_for_file(report, file, document))
        except UsageError as error:  # the exit code still has to report the result
            output.note(str(error))
    return found, [tests]


def _run(planned: LocalPlan, printer: ProgressPrinter, clock: SystemClock) -> tuple[ResilienceReport, Result]:
    descriptor, path = tempfile.mkstemp(prefix="simian-test-", suffix=".log")
    os.close(descriptor)
    notes = (*planned.report.notes, f"The process's output goes to {path}")
    planned = replace(planned, report=replace(planned.report, notes=notes))
    with _stop_on_signals_or_hangup() as stop, output.working("starting ..."):
        tests = run_tests(planned, Host(clock, Path(path), output.note), printer.show_report, stop)
    found = report_result(tests)
    if found.word in ("failed", "inconclusive") or tests.finished == len(tests.tests):
        return tests, replace(found, reason=reword(found.reason))
    why = "the command was interrupted" if stop.is_set() else "resilience.timeout expired"
    return tests, result("inconclusive", f"the tests were stopped before they finished: {why}", "cut short")


@contextmanager
def _stop_on_signals_or_hangup() -> Iterator[threading.Event]:
    """Also stop when the terminal is closed, since the process is in another session and would not notice that."""
    with stop_on_signals() as stop:
        previous = signal.getsignal(signal.SIGHUP)
        if previous is not signal.SIG_IGN:  # as under nohup
            signal.signal(signal.SIGHUP, signal.getsignal(signal.SIGTERM))
        try:
            yield stop
        finally:
            signal.signal(signal.SIGHUP, previous)


def _report(run: str, tests: ResilienceReport, found: Result, started: datetime, ended: datetime) -> Report:
    status, title = STATUS_OF_WORD[found.word], f"Resilience tests of {tests.name}"
    advice = (
        Advice(f"Fix {each.id} ({test.title}): {each.evidence}. {each.advice.rstrip('.')}")
        for test in tests.tests
        for each in test.weaknesses
        if not each.exempt
    )
    section = Section(
        name=tests.name,
        status=status,
        summary=found.reason,
        planned=f"{', '.join(test.title for test in tests.tests)}, on a local process",
        run=run,
        started=started,
        ended=ended,
        checks=with_result([_check(tests.name, test) for test in tests.tests], found, title),
        advice=tuple(advice),
        verdict=found.as_json(),
        location=Location(SCOPE, name="local process"),
    )
    return Report(
        id=run,
        about=f"run {run}",
        title=title,
        fleet="none",
        by=actor(),
        status=status,
        summary=found.reason,
        started=started,
        ended=ended,
        dry_run=False,
        runs=(section,),
        evidence=LedgerRows(0, 0, ""),
        verdict=found.as_json(),
        resilience=(TestedWorkload(tests, found),),
    )


def _check(name: str, test: ResilienceTest) -> CheckResult:
    ids = "".join(f" ({weakness.id})" for weakness in test.weaknesses)
    return CheckResult(f"{test.title} of {name}", STATUS_OF_WORD[test.result], test.evidence + ids, test.seconds)
