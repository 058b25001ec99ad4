"""``simian inject``: inject one fault now, without a monkey in the configuration."""

from collections.abc import Sequence
from typing import Annotated, Any

import typer

from simian_army.actions.inject import find_obstacles, parse_param
from simian_army.actions.unknown_fault import check_fault_name
from simian_army.agent.fault_request import FaultRequest
from simian_army.app.context import Context, open_context, read_config
from simian_army.app.fleet import build_fleet
from simian_army.cli.common.completion import injectable_faults, parameter_names
from simian_army.cli.runs.run_options import RunOptions, command_line
from simian_army.cli.runs.start import start_run
from simian_army.config.load import LoadedConfig
from simian_army.core.fault_options import LONGEST_HOLD
from simian_army.core.model.entities import Json
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.params import declared_params
from simian_army.core.plugins.discovery import pick
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.remote_user import is_restricted_session
from simian_army.core.util.values import replace
from simian_army.terminal import output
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


def inject(
    fault: Annotated[
        str | None,
        typer.Argument(help="The fault, such as pod-delete. Omit it to list them.", autocompletion=injectable_faults),
    ] = None,
    target: Annotated[
        str, typer.Argument(help="The target, such as shop/api, pod/api-1, node/node-a or an ID.", show_default=False)
    ] = "",
    *,
    retest: Annotated[
        str | None,
        typer.Option("--retest", metavar="RUN", help="Repeat a failed run's fault, in order to close its failure."),
    ] = None,
    workload: Annotated[
        str | None, typer.Option("--target", metavar="WORKLOAD", help="With --retest, retest only this workload.")
    ] = None,
    namespace: Namespace = None,
    params: Annotated[
        list[str] | None,
        typer.Option(
            "--set",
            metavar="NAME=VALUE",
            help="Set a parameter of the fault; `simian plugins FAULT` lists them. Repeatable.",
            autocompletion=parameter_names,
        ),
    ] = None,
    hold: Annotated[
        str | None,
        typer.Option("--hold", metavar="TIME", help="Revert the fault after this time. Most faults default to 5m."),
    ] = None,
    no_measure: Annotated[
        bool, typer.Option("--no-measure", help="Send no test requests to the target or its callers.")
    ] = False,
    restart_callers: Annotated[
        bool,
        typer.Option("--restart-callers", help="Restart a slowed Service's callers, so that they reconnect."),
    ] = False,
    config: ConfigFile = DEFAULT_CONFIG,
    reason: Reason = "",
    waive: Waive = None,
    dry_run: DryRun = False,
    report: ReportFiles = None,
    fail_on: FailOnOption = None,
    verbose: Verbose = False,
    as_json: AsJson = False,
) -> int:
    """Inject one fault into one target now, if all guards allow it, and report how the target coped.

    \b
      simian inject pod-delete shop/api
      simian inject scale-down shop/api --hold 2m --set to=2
      simian inject --retest RUN

    A workload's name stands for one of its pods, the workload or its Service, whichever the fault needs. The target
    must have opted in. It gets test requests during the fault, and so do its callers if they have opted in.

    A retest runs as the failed run's monkey, with its approval, limits and probes, and repeats every fault whose
    failure is still open. If a pass could not close the failure, it injects nothing.

    If an agent is running, the agent injects the fault. Either way, Ctrl-C or a lost connection reverts it.
    """  # noqa: D301 - the backspace character keeps the examples from being rewrapped
    loaded = read_config(config)
    has_settings = any((fault is not None, namespace, params, hold, no_measure, restart_callers))
    _check_retest_options(retest, workload, has_settings=has_settings)
    if fault is None and retest is None:
        with open_context(loaded) as context:
            _list_faults(context, as_json=as_json)
        return 0

    choices = [
        ("--retest", retest),
        ("--target", workload),
        *(("--set", assignment) for assignment in params or ()),
        ("--hold", hold),
        ("--no-measure", no_measure),
        ("--restart-callers", restart_callers),
        ("--dry-run", dry_run),
    ]
    if fault is None:
        request = _retest_request(loaded, retest or "", workload or "", reason)
    else:
        check_fault_name(loaded, fault)
        request = FaultRequest(
            fault,
            target and in_namespace(target, namespace),
            _parse_params(fault, params or ()),
            None if hold is None else parse_option("--hold", hold, parse_duration),
            is_measured=not no_measure,
            measures=MeasureOptions(restart_callers=restart_callers),
            reason=reason,
        )
        try:
            request.check(loaded.settings.platforms.given)
        except UsageError as error:
            command = command_line("inject", [fault, request.target], choices)
            if as_json or not _print_all_needs(loaded, request, error, command, waive):
                raise
            return error.exit_code
    for file in as_paths(report):
        check_writable(file)
    if loaded.settings.dry_run and not dry_run:
        output.note("this is a dry run, because the configuration does not set `dry_run: false`")
    with open_context(loaded) as context:
        request = replace(request, waiver=context.waiver(waive, reason))
        options = RunOptions(
            request.monkey,
            request.target,
            request.fault,
            reason,
            approval_wait=LONGEST_HOLD,  # a retest waits until its monkey's `approval` expires
            reports=as_paths(report),
            as_json=as_json,
            verbose=verbose,
            waiver=request.waiver,
            injection=request,
            command=command_line("inject", [fault, request.target] if fault else [], choices),
        )
        is_dry_run = dry_run or loaded.settings.is_dry_run(request.monkey)
        tests = [(request.monkey, request.target)]
        return run_test(context, lambda: start_run(context, options, dry_run=is_dry_run), fail_on, tests)


def _print_all_needs(
    loaded: LoadedConfig, request: FaultRequest, error: UsageError, command: str, waive: Sequence[str] | None
) -> bool:
    """If the error is a missing parameter, print it with all else that the fault lacks, and return True."""
    from simian_army.actions.missing_params import needs_without_params
    from simian_army.terminal.needs import print_needs, print_rerun

    with open_context(loaded) as context:
        waiver = context.waiver(waive, request.reason)
        needs = needs_without_params(context, replace(request, waiver=waiver))
    if needs:
        output.print_error(error)
        print_needs(request.fault, request.target, needs)
        print_rerun(command, needs, waiver)
    return bool(needs)


def _check_retest_options(retest: str | None, workload: str | None, *, has_settings: bool) -> None:
    if retest is not None and has_settings:
        raise UsageError("--retest repeats the failed run exactly; omit the fault, its target and its settings")
    if workload is not None and retest is None:
        raise UsageError(f"--target is only for --retest; use `{simian('inject FAULT TARGET')}`")
    if workload == "":
        raise UsageError("--target is empty: name a workload, or omit --target to retest the whole run")


def _retest_request(loaded: LoadedConfig, run: str, workload: str, reason: str) -> FaultRequest:
    """Return the request to retest a run, or raise ``UsageError`` if the run has no open failure."""
    from simian_army.agent.retest import check_operators_retest, open_failures

    if not run.strip():
        raise UsageError(f"--retest is empty: specify a run; `{simian('coverage')}` lists the open failures")
    with open_context(loaded) as context:
        failure, *_ = open_failures(context.ledger, run, workload)
        if is_restricted_session():
            check_operators_retest(context.ledger, run, {monkey.name for monkey in loaded.settings.monkeys})
    return FaultRequest("", workload, reason=reason, retest=run, monkey=failure.judged.entry)


def _parse_params(fault: str, assignments: Sequence[str]) -> Json:
    """Parse the values of ``--set``."""
    declared = declared_params(pick("fault", fault).options.params)
    params = dict[str, Any]()
    for assignment in assignments:
        name, equals, text = assignment.partition("=")
        if not (name and equals):
            raise UsageError(f"--set {assignment}: use NAME=VALUE; `{simian('plugins {}', fault)}` lists the names")
        if name in params:
            raise UsageError(f"--set {name} is given twice; for a list, use --set {name}=A,B")
        params[name] = parse_param(text, declared[name]) if name in declared else text
    return params


def _list_faults(context: Context, *, as_json: bool) -> None:
    """Print the faults that this fleet may inject, and what the others lack."""
    with output.working("checking permissions ..."), build_fleet(context, dry_run=True) as fleet:
        obstacles = find_obstacles(fleet)
    rows = []
    for name, obstacle in obstacles.items():
        options = fleet.kinds.options[name]
        params = declared_params(options.params)
        required = [key for key, param in params.items() if param.required]
        if as_json:
            output.dump({"fault": name, "targets": options.target_kinds, "required": required, "obstacle": obstacle})
        elif not obstacle:
            rows.append((name, ", ".join(options.target_kinds), " ".join(f"--set {key}=VALUE" for key in required)))
    if as_json:
        return
    output.table(("fault", "target", "requires"), rows)
    output.say("")
    for obstacle in dict.fromkeys(filter(None, obstacles.values())):
        names = [name for name in obstacles if obstacles[name] == obstacle]
        output.say(f"Cannot inject {', '.join(names)}: {obstacle}", "cyan")
    output.say(f"To inject one, run `{simian('inject FAULT TARGET')}`. `simian plugins FAULT` lists its parameters.")
