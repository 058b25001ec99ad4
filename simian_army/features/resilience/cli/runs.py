"""Show a run of ``simian test`` as it happens, then print and save its results."""

import os
from collections.abc import Sequence

from msgspec import to_builtins

from simian_army.app.context import open_context
from simian_army.app.resilience.personal import PersonalOptions
from simian_army.core.model.resilience.model import Detail, ResilienceReport
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.threads import stop_on_signals
from simian_army.features.resilience.actions.fleet_halt import describe_fleet_guards
from simian_army.features.resilience.actions.local_run import run_locally
from simian_army.features.resilience.actions.options import check_options
from simian_army.features.resilience.actions.publish import publish_summary
from simian_army.features.resilience.actions.repeats import cluster_repeater, local_repeater
from simian_army.features.resilience.actions.resolution import resolve
from simian_army.features.resilience.actions.still_open import StillOpen, find_still_open
from simian_army.features.resilience.actions.workload import WorkloadTest
from simian_army.features.resilience.cli.document import as_document
from simian_army.features.resilience.cli.printer import ProgressPrinter, ineligible_json, print_ineligible
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.replicas.kubernetes.secret_headers import reject_credentials
from simian_army.features.resilience.report.formats import write
from simian_army.report.runs import read_run
from simian_army.results.base.result import Result
from simian_army.results.base.run_record import RunRecord
from simian_army.results.explain.denials import not_eligible
from simian_army.results.runs.view import view_ended_run
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG
from simian_army.terminal.personal import config_for_test
from simian_army.terminal.report_files import save_reports
from simian_army.terminal.result import print_test_result

type TestedRun = tuple[Result, Sequence[ResilienceReport]]


def show_local_run(options: TestOptions) -> TestedRun:
    """Test a process or a Compose service."""
    clock = SystemClock()
    printer = ProgressPrinter(clock.now().date(), options, local_repeater(options, os.environ))
    with printer.line.ticking("starting"):
        run = run_locally(options, clock, printer.show_report, output.note)
    record = RunRecord(run.report.id, planned_tests=[run.tests])
    document = as_document(run.tests.name, record, run.result, printer.today)
    if options.as_json:
        output.dump(document)
    else:
        printer.finish_report(run.tests, is_dry_run=options.dry_run)
        print_test_result(run.result)
    save_reports(run.report, options.report, write, document)
    return run.result, [run.tests]


def show_cluster_run(options: TestOptions) -> TestedRun:
    """Test a workload, and publish the summary."""
    name = options.workload
    options = resolve(options)
    check_options(options)
    reject_credentials(options.header)
    personal = PersonalOptions(
        options.image, tuple(options.external_host), options.halt_namespace, tuple(options.allow_env)
    )
    loaded = config_for_test(options.config or DEFAULT_CONFIG, options.kube_context, name, personal)
    for sentence in describe_fleet_guards(loaded):
        if not (options.is_brief and isinstance(sentence, Detail)):
            output.note(sentence)
    with open_context(loaded) as context, stop_on_signals() as stop:
        repeater = cluster_repeater(options, loaded.settings.resilience.as_settings())
        printer = ProgressPrinter(context.clock.now().date(), options, repeater)
        workload_test = WorkloadTest(context, name, options, options.dry_run, printer.show, stop)
        with printer.line.ticking("reading the workload"):
            events = workload_test.run()
        view = view_ended_run(events)
        record = view.record
        found = view.verdict
        ineligible = workload_test.explain_ineligible() if not_eligible(record) else None
        denied = {"denied": ineligible_json(*ineligible)} if ineligible else {}
        document = as_document(name, record, found, printer.today) | denied
        still_open = [each for report in record.test_reports for each in find_still_open(context, report, options)]
        document["still_open"] = to_builtins(still_open)
        if options.as_json:
            output.dump(document)
        elif ineligible:
            print_ineligible(name, *ineligible)
        else:
            printer.finish(record, found)
            for weakness in still_open:
                _print_still_open(weakness)
        if not options.no_publish and (publication := publish_summary(context, events)):
            output.note(publication.message)
        if events and options.report:
            report = read_run(context.ledger, events, context.loaded.settings.fleet)
            save_reports(report, options.report, write, document)
    return found, record.test_reports


def _print_still_open(weakness: StillOpen) -> None:
    """Print that a weakness stays open, and how to retest or accept it."""
    title = f"{weakness.test} {weakness.dependency}".rstrip()
    reason = "this run did not rule it out on the routes and under the conditions that revealed it"
    output.say(f"\n{weakness.id} ({title}) stays open: {reason}.", "yellow", hang=0)
    for retest in weakness.retests:
        output.say(retest.instruction, hang=0)
        output.command(retest.command, indent=2)
    for note in weakness.notes:
        output.say(note, hang=0)
    output.say("To accept it instead, with your reason:")
    output.command(weakness.exempt_command, indent=2)
