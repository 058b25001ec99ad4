"""``simian coverage``: show which workloads are tested, with one column for each test or fault."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Annotated

import typer

from simian_army.actions.cluster_agent import agent_with_other_ledger
from simian_army.app.context import Context, open_context, read_config_for_reading
from simian_army.app.fleet import Fleet, build_fleet
from simian_army.app.queries.coverage import read_coverage
from simian_army.app.queries.dependency_impact import read_impact
from simian_army.app.queries.journey_tables import read_journey_table
from simian_army.cli.common.impact_output import print_impact
from simian_army.cli.coverage_screen import print_coverage
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Forbidden, LedgerError, NoLedger, UsageError
from simian_army.core.util.text import quoted, suggest_or_list
from simian_army.core.util.values import Value
from simian_army.report import coverage as text
from simian_army.report.dependency_impact import summary
from simian_army.report.journey_table import headline
from simian_army.results.base.result import EXIT_CODES
from simian_army.results.fleet.coverage import Coverage
from simian_army.results.fleet.dependency_impact import parse_dependency
from simian_army.terminal import output
from simian_army.terminal.fleets import FleetResult, config_files, for_each_fleet, is_several
from simian_army.terminal.journey_table import print_journey_table
from simian_army.terminal.options import DEFAULT_CONFIGS, AsJson, ConfigFiles, Namespace, Owner, as_paths
from simian_army.terminal.personal import KubeContext, config_paths

HTML = (".html", ".htm")
MARKDOWN = (".md",)


class Minimum(Value):
    """The percentage of opted-in workloads that must be tested or, if ``is_measured``, measured."""

    percent: float
    is_measured: bool


def coverage(
    *,
    owner: Owner = None,
    namespace: Namespace = None,
    dependency: Annotated[
        str | None,
        typer.Option(
            "--dependency",
            metavar="NAMESPACE/SERVICE",
            help="Instead of the table, show what breaks if this Service, or an external host, fails.",
        ),
    ] = None,
    journey: Annotated[
        str | None,
        typer.Option("--journey", metavar="NAME", help="Instead of the table, show which services this journey needs."),
    ] = None,
    fail_under: Annotated[
        float | None,
        typer.Option(
            "--fail-under",
            metavar="PERCENT",
            help="Exit with code 1 if the percentage of opted-in workloads with an up-to-date test result is below "
            "this value.",
        ),
    ] = None,
    measured: Annotated[
        bool, typer.Option("--measured", help="Make --fail-under count only the workloads whose result is measured.")
    ] = False,
    file: Annotated[
        Path | None, typer.Option("-o", "--output", metavar="FILE", help="Write the table to an .html or .md file.")
    ] = None,
    verbose: Annotated[bool, typer.Option("--verbose", help="List every workload, also in a large fleet.")] = False,
    kube_context: KubeContext = None,
    config: ConfigFiles = DEFAULT_CONFIGS,
    as_json: AsJson = False,
) -> int:
    """Show each workload's latest test and fault results, and its unresolved weaknesses. Nothing is changed."""
    minimum = _read_minimum(fail_under, measured=measured)
    if journey is not None:
        _check_journey(owner, namespace, file, dependency, fail_under)
        return _show_journey(config_paths(as_paths(config), kube_context), journey, as_json=as_json)
    if dependency is not None:
        _check_dependency(dependency, file, fail_under)
        return _show_impact(config_paths(as_paths(config), kube_context), dependency, owner, namespace, as_json=as_json)
    if file and file.suffix.lower() not in (*HTML, *MARKDOWN):
        raise UsageError(f"--output {file}: the file name must end in .html or .md; for JSON, use --json")
    paths = config_paths(as_paths(config), kube_context)
    expand = verbose or bool(owner) or not output.is_terminal()
    if is_several(paths):
        return _cover_fleets(paths, owner, namespace, minimum, file, expand=expand, as_json=as_json)
    with output.working("reading workloads and results ..."):
        everything = read_fleet(paths[0])
    check_filters([everything], owner, namespace)
    found = everything.only(owner or "", namespace or "")
    if file:
        save([found], file)
    if as_json:
        output.dump(found.as_json())
    elif file:
        output.say(f"Wrote {file}: {found.summary}")
    else:
        _print_with_summary(found, namespace, expand=expand)
    return exit_code(found, minimum)


def _read_minimum(fail_under: float | None, *, measured: bool) -> Minimum | None:
    if fail_under is None and measured:
        raise UsageError("--measured needs a percentage, as in --fail-under 50 --measured")
    if fail_under is None:
        return None
    if not 0 <= fail_under <= 100:
        raise UsageError(f"--fail-under {fail_under:g}: the percentage must be between 0 and 100")
    return Minimum(fail_under, measured)


def _print_with_summary(found: Coverage, namespace: str | None, *, expand: bool) -> None:
    if output.is_terminal():
        output.say(found.summary, "bold")
    print_coverage(found, namespace, expand=expand)
    if not output.is_terminal():  # a script expects the table's header on the first line
        output.say_unwrapped(f"\n{found.summary}")


def _cover_fleets(
    paths: Sequence[Path],
    owner: str | None,
    namespace: str | None,
    minimum: Minimum | None,
    file: Path | None,
    *,
    expand: bool,
    as_json: bool,
) -> int:
    """Print each fleet's coverage and the total.

    The ``minimum`` applies to each fleet separately, except for fleets in which no workload matches the filters.
    """
    read: dict[Path, Coverage] = {}

    def cover(config: Path) -> FleetResult:
        read[config] = read_fleet(config)
        found = read[config].only(owner or "", namespace or "")
        if as_json:
            output.dump(found.as_json())
        elif not file:
            print_coverage(found, namespace, expand=expand)
        is_filtered_out = bool(owner or namespace) and not found.workloads and not found.gaps
        return FleetResult(found.summary, 0 if is_filtered_out else exit_code(found, minimum))

    code = for_each_fleet(paths, cover, "coverage unknown or too low", as_json=as_json)
    files = config_files(paths)
    now = SystemClock().now()
    fleets = [read.get(each) or Coverage(each.name, now, (), (), [f"the fleet in {each}"]) for each in files]
    check_filters(fleets, owner, namespace)
    fleets = [fleet.only(owner or "", namespace or "") for fleet in fleets]
    if file:
        save(fleets, file)
    if not as_json:
        output.say(f"\n{text.total_text(fleets)}", "bold")
    return code


def _check_dependency(name: str, file: Path | None, fail_under: float | None) -> None:
    if file or fail_under is not None:
        raise UsageError(
            "--dependency cannot be combined with --output or --fail-under; to save the result, use --json"
        )
    parse_dependency(name)


def _show_impact(paths: Sequence[Path], name: str, owner: str | None, namespace: str | None, *, as_json: bool) -> int:
    """Print what breaks in each fleet if a dependency fails."""

    def show(config: Path) -> FleetResult:
        with _open_fleet(config) as fleet:
            everything = read_impact(fleet, name, must_exist=not is_several(paths))
        found = everything.only(owner or "", namespace or "")
        if everything.workloads and not found.workloads and not is_several(paths):
            raise UsageError(f"none of the users of {name} matches --owner or --namespace; omit them to see all")
        if as_json:
            output.dump(found.as_json())
        else:
            print_impact(found)
        return FleetResult(summary(found), 0)

    if is_several(paths):
        return for_each_fleet(paths, show, "dependency unknown", as_json=as_json)
    result = show(paths[0])
    if not as_json:
        output.say(result.summary, "bold")
    return 0


def _check_journey(*other_options: object) -> None:
    if any(option is not None for option in other_options):
        raise UsageError("--journey cannot be combined with filters, --output or --fail-under; to save it, use --json")


def _show_journey(paths: Sequence[Path], name: str, *, as_json: bool) -> int:
    """Print a journey's table for each fleet."""

    def show(config: Path) -> FleetResult:
        with output.working("reading workloads and results ..."), _open_fleet(config) as fleet:
            table = read_journey_table(fleet, name)
        if as_json:
            output.dump(table.as_json())
        else:
            print_journey_table(table)
        return FleetResult(headline(table), 0)

    if is_several(paths):
        return for_each_fleet(paths, show, "journey unknown", as_json=as_json)
    show(paths[0])
    return 0


def read_fleet(config: Path) -> Coverage:
    """Load a fleet from its configuration file, and return its test coverage.

    Raises:
        LedgerError: the ledger is unreachable. Continuing without it would show every test as never run.
    """
    with _open_fleet(config) as fleet:
        return read_coverage(fleet)


@contextmanager
def _open_fleet(config: Path) -> Iterator[Fleet]:
    try:
        with open_context(read_config_for_reading(config)) as context, build_fleet(context, snapshot=True) as fleet:
            _expect_agents_ledger(context)
            yield fleet
    except NoLedger:
        raise
    except LedgerError as error:
        raise LedgerError(f"cannot report coverage because the fleet's ledger is unreachable: {error}") from error


def _expect_agents_ledger(context: Context) -> None:
    with suppress(Forbidden):
        if agent := agent_with_other_ledger(context):
            advice = "Run this command with `kubectl simian`, or share a PostgreSQL ledger with the agent"
            raise LedgerError(f"the in-cluster agent {agent} uses a different ledger. {advice}")


def check_filters(fleets: Sequence[Coverage], owner: str | None, namespace: str | None) -> None:
    """Raise ``UsageError`` if the ``owner`` or ``namespace`` filter matches no workload.

    Without this check, a typo would silently produce an empty table.
    """
    workloads = [workload for fleet in fleets for workload in fleet.workloads]
    owners = {name for workload in workloads for name in workload.owners}
    namespaces = {workload.namespace for workload in workloads}
    for option, value, known in (("--owner", owner, owners), ("--namespace", namespace, namespaces)):
        if value is not None and value not in known and not any(fleet.gaps for fleet in fleets):
            hint = f"; {suggest_or_list(value, sorted(known))}" if known else ""
            raise UsageError(f"{option} {quoted(value)} matches no workload{hint}")


def save(fleets: Sequence[Coverage], file: Path) -> None:
    """Write the tables as HTML or Markdown, depending on the file's extension."""
    from simian_army.report import markdown, web_page

    write = web_page.write_coverage if file.suffix.lower() in HTML else markdown.write_coverage
    output.save(file, write(fleets))


def exit_code(found: Coverage, minimum: Minimum | None) -> int:
    """Return the exit code for ``--fail-under``: non-zero if coverage is too low or some data could not be read."""
    if minimum is None:
        return 0

    percent = found.totals.percent_measured if minimum.is_measured else found.totals.percent
    if percent < minimum.percent:
        subject = f"{'measured' if minimum.is_measured else 'test'} coverage of opted-in workloads"
        output.print_error(f"{subject} is {percent:.4g}%, below the required {minimum.percent:g}% (--fail-under)")
        return EXIT_CODES["failed"]
    if found.gaps:
        output.print_error(f"the coverage check is inconclusive: could not read {found.gaps[0]}")
        return EXIT_CODES["inconclusive"]
    return 0
