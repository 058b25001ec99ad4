"""``simian once``: run one monkey immediately."""

from typing import Annotated

import typer

from simian_army.app.context import open_context, read_config
from simian_army.cli.common.completion import fault_names, monkey_names
from simian_army.cli.runs.run_options import RunOptions, command_line
from simian_army.cli.runs.start import start_run
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import UsageError
from simian_army.core.util.values import replace
from simian_army.terminal.fail_on import FailOnOption, run_test
from simian_army.terminal.options import (
    DEFAULT_CONFIG,
    AsJson,
    ConfigFile,
    DryRun,
    Namespace,
    Reason,
    ReportFiles,
    Verbose,
    Waive,
    as_paths,
    check_writable,
    in_namespace,
    parse_option,
)


def once(
    monkey: Annotated[
        str, typer.Argument(help="The name of a monkey in the configuration.", autocompletion=monkey_names)
    ],
    *,
    target: Annotated[
        str | None,
        typer.Option(
            "--target", metavar="NAME", help="The target to use, such as deployment/web, pod/web-1, shop/web or an ID."
        ),
    ] = None,
    namespace: Namespace = None,
    fault: Annotated[
        str | None,
        typer.Option(
            "--fault", metavar="NAME", help="Which of the monkey's faults to inject.", autocompletion=fault_names
        ),
    ] = None,
    hold: Annotated[
        str | None,
        typer.Option(
            "--hold",
            metavar="TIME",
            help="Revert the faults after this time, such as 30s. It cannot exceed the monkey's `hold`.",
        ),
    ] = None,
    config: ConfigFile = DEFAULT_CONFIG,
    reason: Reason = "",
    waive: Waive = None,
    dry_run: DryRun = False,
    wait: Annotated[
        str, typer.Option("--wait", metavar="TIME", help="How long to wait for an approval, such as 10m.")
    ] = "1m",
    report: ReportFiles = None,
    fail_on: FailOnOption = None,
    verbose: Verbose = False,
    as_json: AsJson = False,
) -> int:
    """Run one monkey immediately: select targets, and inject the faults that all guards allow.

    The command waits until all faults are reverted, and Ctrl-C reverts them immediately. If an agent is running, the
    agent injects the faults instead. In that case, Ctrl-C withdraws the request if no fault has started yet, and
    otherwise only ends this command; `simian revert` reverts the faults. A dry run changes nothing, and always uses the
    local configuration file, even if an agent is running.

    A resilience monkey runs tests instead. The command prints one workload's results as `simian test` does, and
    summarises those of several.
    """
    only = _value("--target", target)
    if namespace and not only:
        raise UsageError("--namespace requires --target NAME; omit both to let the monkey select its targets")
    options = RunOptions(
        monkey,
        in_namespace(only, namespace),
        _value("--fault", fault),
        reason,
        parse_option("--wait", wait, parse_duration),
        as_paths(report),
        as_json,
        hold=None if hold is None else parse_option("--hold", hold, parse_duration),
        verbose=verbose,
    )
    loaded = read_config(config)
    choices = [("--target", options.target), ("--fault", fault), ("--hold", hold), ("--dry-run", dry_run)]
    options = replace(options, command=command_line("once", [monkey], choices))
    dry_run = dry_run or loaded.settings.is_dry_run(monkey)
    for file in options.reports:
        check_writable(file)
    with open_context(loaded) as context:
        options = replace(options, waiver=context.waiver(waive, reason))
        return run_test(
            context, lambda: start_run(context, options, dry_run=dry_run), fail_on, [(monkey, options.target)]
        )


def _value(option: str, value: str | None) -> str:
    """Return an option's value, or an empty string if the option was omitted.

    Raises:
        UsageError: the option was given an empty value. This prevents an unset shell variable from being interpreted as
            "any target".
    """
    if value is not None and not value.strip():
        raise UsageError(f"{option} is empty: specify a value, or omit {option} to let the monkey choose")
    return value or ""
