"""``simian test``: find the weaknesses of a process, a Compose service or a workload."""

# ruff: noqa: PT028 - the function is a command, not a pytest test

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Annotated, Any

import typer

from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.values import replace
from simian_army.features.resilience.actions.options import parse_headers, parse_outage
from simian_army.features.resilience.actions.spellings import normalise
from simian_army.features.resilience.cli.options import GROUPS, Place
from simian_army.features.resilience.cli.runs import show_cluster_run, show_local_run
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.results.base.result import result
from simian_army.terminal import output
from simian_army.terminal.fail_on import Strictness
from simian_army.terminal.option_groups import with_option_groups
from simian_army.terminal.options import DEFAULT_CONFIG, check_writable, in_namespace

Subject = Annotated[
    str | None,
    typer.Argument(
        metavar="NAMESPACE/NAME | -- COMMAND",
        help="A Deployment or an Argo Rollout, or a command to run as a local process.",
    ),
]
Arguments = Annotated[list[str] | None, typer.Argument(metavar="[ARGS]...", help="The arguments of COMMAND.")]


@with_option_groups(GROUPS)
def test(context: typer.Context, workload: Subject = None, arguments: Arguments = None, **typed: Any) -> int:
    """Test how a service starts, stops and handles failing dependencies.

    \b
      simian test --request /products -- npm start    # a local process
      simian test --compose web --request /products   # a Compose service
      simian test shop/web --context staging          # a workload in a cluster

    The tests run on an extra replica that uses the real dependencies. It gets SIMIAN_TEST=1, so that it can switch off
    its queue consumers and cron jobs. A workload needs the label simian-army/resilience=enabled and the annotation
    simian-army/test-env.

    Exit code 1 means that a weakness was found, and 3 that nothing could be tested. Exit code 4 means that the result
    is inconclusive, for example because a route, dependency or test that you named was not tested.
    """  # noqa: D301 - the backspace character keeps the examples from being rewrapped
    options = normalise(_parse(context, [] if workload is None else [workload, *(arguments or ())], typed))
    strictness = Strictness(typed["fail_on"])
    show_run = show_cluster_run if options.workload else show_local_run
    try:
        return strictness.exit_code(*show_run(options))
    except Refused as error:
        if strictness.fail_on is None:
            raise
        output.print_error(error)
        return strictness.exit_code(result("not tested", str(error)))


def _parse(context: typer.Context, words: Sequence[str], typed: Mapping[str, Any]) -> TestOptions:
    values = {name: value for name, value in typed.items() if value is not None}
    values["header"] = parse_headers(typed["header"] or ())
    values["outage"] = parse_outage(typed["outage"])
    options = TestOptions(**values)
    place = _find_place(words, options)
    _reject_other_options(context, place)
    for file in options.report:
        check_writable(file)
    if options.config is DEFAULT_CONFIG and not DEFAULT_CONFIG.exists():
        options = replace(options, config=None)
    if place is Place.CLUSTER:
        return replace(options, workload=in_namespace(words[0], options.namespace), namespace=None)
    return replace(options, command=words)


def _find_place(words: Sequence[str], options: TestOptions) -> Place:
    if options.compose:
        if words:
            raise UsageError("--compose runs the service's own command; remove either --compose or the arguments")
        return Place.COMPOSE
    if not words:
        raise UsageError("name what to test: a command after `--`, --compose SERVICE, or a workload as NAMESPACE/NAME")
    if not words[0].strip():
        raise UsageError("the workload name is empty; use the format NAMESPACE/NAME")
    # The parser drops the "--". It may also precede a workload's name, as it may precede any argument.
    follows_dashes = sys.argv[-len(words) - 1 :] == ["--", *words]
    is_workload = bool(options.namespace) or (words[0].count("/") == 1 and words[0][0].isalnum())
    if follows_dashes and (len(words) > 1 or not is_workload or Path(words[0]).is_file()):
        return Place.PROCESS
    if len(words) > 1:
        raise UsageError("expected one workload, or a command after `--`, as in `simian test -- npm start`")
    return Place.CLUSTER


def _reject_other_options(context: typer.Context, place: Place) -> None:
    elsewhere = {name: places for group, places in GROUPS.items() if place not in places for name in vars(group)}
    for option in context.command.params:
        source = context.get_parameter_source(option.name or "")
        if option.name in elsewhere and source and source.name == "COMMANDLINE":
            raise UsageError(
                f"{max(option.opts, key=len)} applies to {' or '.join(elsewhere[option.name])}, not to {place}"
            )
