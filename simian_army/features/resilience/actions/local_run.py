"""Test a service outside a cluster."""

import os
import secrets
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from simian_army.core.model.resilience.model import Detail, OpeningNote, ResilienceReport
from simian_army.core.model.resilience.names import SCOPE
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.threads import stop_on_signals
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.actions.compose import prepare_compose
from simian_army.features.resilience.actions.helper_commands import check_login
from simian_army.features.resilience.actions.local_report import build_report, read_project
from simian_army.features.resilience.actions.process import prepare_process
from simian_army.features.resilience.actions.resolution import resolve
from simian_army.features.resilience.actions.worker import as_worker, read_jobs
from simian_army.features.resilience.estimates import expected_seconds
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.replicas.local.replica import Host
from simian_army.features.resilience.running.parallel import MAX_REPLICAS
from simian_army.features.resilience.selection import check_events, select_experiments
from simian_army.features.resilience.subject import Subject, run_tests
from simian_army.report.model import Report
from simian_army.results.base.result import Result, result
from simian_army.results.resilience.result import report_result
from simian_army.results.resilience.writes import with_writes

_DRY_RUN = replace(result("not tested", "dry run: nothing was started. To run the tests, omit --dry-run"), exit_code=0)


class LocalRun(Value):
    """A finished run: its tests, their overall result, and the content of its report files."""

    tests: ResilienceReport
    result: Result
    report: Report


def run_locally(
    options: TestOptions, clock: Clock, show: Callable[[ResilienceReport, str], None], notify: Callable[[str], None]
) -> LocalRun:
    """Run the tests. ``show`` receives the results so far, and ``notify`` the messages that no report may store.

    Raises:
        UsageError: an option is invalid, or the service cannot be tested as it is set up.
    """
    options = resolve(options)
    _check_experiments(options)
    started = clock.now()
    jobs = read_jobs(options, clock, notify)
    check_login(options)
    prepare = prepare_compose if options.compose else prepare_process
    with _log_file() as log, prepare(options, Host(clock, log, notify)) as whole:
        subject = _apply_selection(as_worker(whole, jobs) if jobs else whole, options)
        tests = subject.report
        project = read_project(subject.directory or Path.cwd(), subject.project)
        found = _DRY_RUN
        if not options.dry_run:
            tests = tests.with_notes(OpeningNote(f"The service's output goes to {log}"))
            tests, found = _run(replace(subject, report=tests), clock, show)
    found = with_writes(found, tests)
    report = build_report(f"{SCOPE}-{secrets.token_hex(4)}", tests, found, started, clock.now())
    return LocalRun(tests, found, replace(report, dry_run=options.dry_run, project=project))


@contextmanager
def _log_file() -> Iterator[Path]:
    """Yield a private file for the service's output, and remove it afterwards if it is empty."""
    descriptor, name = tempfile.mkstemp(prefix="simian-test-", suffix=".log")
    try:
        yield Path(name)
    finally:
        if not os.fstat(descriptor).st_size:
            Path(name).unlink(missing_ok=True)
        os.close(descriptor)


def _run(
    subject: Subject, clock: Clock, show: Callable[[ResilienceReport, str], None]
) -> tuple[ResilienceReport, Result]:
    with stop_on_signals(on_hangup=True) as stop:  # in its own session, the service would miss a closed terminal
        tests = run_tests(subject, clock, show, stop)
    found = report_result(tests)
    if found.kind in ("failed", "inconclusive") or tests.finished == len(tests.tests):
        return tests, found
    why = "the command was interrupted" if stop.is_set() else "resilience.timeout expired"
    return tests, result("inconclusive", f"the tests were stopped before they finished: {why}", "cut short")


def _check_experiments(options: TestOptions) -> None:
    """Raise ``UsageError`` if ``--experiment`` names something that this kind of service does not have."""
    try:
        check_events(options.experiment, is_worker=bool(options.job))
    except Refused as error:
        raise UsageError(str(error)) from error


def _apply_selection(subject: Subject, options: TestOptions) -> Subject:
    """Return the subject with only the selected experiments, or raise ``UsageError``."""
    plan, report = select_experiments(subject.plan, subject.report, options.experiment)
    if options.parallel != 1:
        _check_parallel(subject, options)
        report = report.with_notes(
            Detail(f"Up to {options.parallel} replicas run at a time, each with its own test traffic.")
        )
    report = replace(report, selected=options.selected, expected=expected_seconds(plan, options.parallel))
    return replace(subject, plan=plan, report=report, replicas=options.parallel)


def _check_parallel(subject: Subject, options: TestOptions) -> None:
    if not 1 <= options.parallel <= MAX_REPLICAS:
        raise UsageError(f"--parallel {options.parallel} is out of range; use a number from 1 to {MAX_REPLICAS}")
    if subject.plan.has_writes:
        raise UsageError(
            "--parallel cannot test writes, since a frozen transaction could block other replicas; omit it"
        )
    if subject.parallel_problem:
        raise UsageError(f"--parallel cannot be used: {subject.parallel_problem}")
