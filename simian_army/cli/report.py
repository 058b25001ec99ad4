"""``simian report``: report on a run, a game day or a period of time, as Markdown, JSON, JUnit XML or HTML."""

from contextlib import AbstractContextManager, nullcontext
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from simian_army.actions.recovered_faults import with_health_check
from simian_army.actions.report import events_of
from simian_army.app.context import Context, open_context, read_config_for_reading
from simian_army.app.fleet import build_fleet
from simian_army.app.limits import read_pauses
from simian_army.app.queries.coverage import read_coverage
from simian_army.app.queries.journey_tables import read_journey_tables
from simian_army.core.util.errors import SimianError, UsageError
from simian_army.core.util.printed_commands import (
    UNKNOWN,
    as_called,
    config_option,
    current_destination,
    simian,
    thread_destination,
)
from simian_army.core.util.values import replace
from simian_army.features.gameday.report import read_report
from simian_army.features.resilience.report.formats import write
from simian_army.report.formats import Format, format_of
from simian_army.report.model import PeriodReport, Report
from simian_army.report.periods import read_period, with_pauses, without_coverage
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG, ConfigFile, moment_of
from simian_army.terminal.personal import KubeContext, config_paths
from simian_army.terminal.run_report import print_period, print_report


def report(
    run: Annotated[str, typer.Argument(metavar="RUN|DAY", help="The ID of a run or a game day.")] = "",
    *,
    since: Annotated[
        str,
        typer.Option(
            "--since",
            metavar="TIME",
            help="Summarise all runs since TIME (a duration such as 90d, or an ISO 8601 time) and list pending fixes.",
        ),
    ] = "",
    form: Annotated[
        Format | None,
        typer.Option(
            "--format",
            help="The output format. Defaults to the file's extension or Markdown. A terminal shows a summary.",
        ),
    ] = None,
    file: Annotated[
        Path | None,
        typer.Option("-o", "--output", metavar="FILE", help="Write to a .md, .json, .xml (JUnit) or .html file."),
    ] = None,
    kube_context: KubeContext = None,
    config: ConfigFile = DEFAULT_CONFIG,
) -> int:
    """Report what was tested, what happened, and what to do next."""
    if bool(run) is bool(since):
        raise UsageError(
            f"specify either a run or game day ID, or a time period such as --since 90d; `{simian('audit')}` lists "
            "all runs"
        )
    config, *others = config_paths([config], kube_context)
    for other in others:
        output.note(f"For the tests that you ran there with other credentials, use -c {other} instead of --context.")
    with open_context(read_config_for_reading(config)) as opened, output.working("reading the ledger ..."):
        context = with_health_check(opened)
        with _without_local_path() if since and (file or form) else nullcontext():
            found = (
                with_pauses(_read_period(context, since), read_pauses(context)) if since else _read_run(context, run)
            )
    if file:
        output.save(file, write(found, form or format_of(file)))
    elif form is None and output.is_terminal() and isinstance(found, Report) and _has_faults(found):
        print_report(found)
    elif form is None and output.is_terminal() and isinstance(found, PeriodReport):
        print_period(found)
    elif form in (None, Format.MARKDOWN):
        output.document(as_called(write(found, Format.MARKDOWN)))
    else:
        output.document(write(found, form))
    return 0


def _without_local_path() -> AbstractContextManager[None]:
    """Put a placeholder for the configuration's path into commands, because other people read a period's report."""
    destination = current_destination()
    return thread_destination(destination._replace(config=UNKNOWN.config) if config_option() else destination)


def _has_faults(found: Report) -> bool:
    return found.resilience is None and any(run.faults for run in found.runs)


def _read_run(context: Context, run: str) -> Report:
    return read_report(context, events_of(context, run))


def _read_period(context: Context, since: str) -> PeriodReport:
    start = moment_of(since, context.clock)
    now = context.clock.now()
    settings = context.loaded.settings
    read = partial(
        read_period,
        context.ledger,
        start,
        now,
        settings.fleet,
        settings.platforms.cluster_uid,
        find_leader=context.is_led,
    )
    try:
        with build_fleet(context, snapshot=True) as fleet:
            coverage = read_coverage(fleet)
            journeys = read_journey_tables(fleet)
    except SimianError as error:  # the rest needs only the ledger, and is useful without access to the cluster
        return without_coverage(read(), str(error))
    return replace(read(coverage=coverage), journeys=journeys)
