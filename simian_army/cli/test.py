"""``simian test``: use a test pod to find a workload's weaknesses and to try out fixes."""

# ruff: noqa: PT028 - the function is a command, not a pytest test

from __future__ import annotations

from collections.abc import Callable, Sequence
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import Annotated, TypeAlias

import typer
from msgspec import to_builtins

from simian_army.actions.fleet_halt import describe_fleet_guards
from simian_army.actions.publish import publish_summary
from simian_army.actions.resilience import WorkloadTest
from simian_army.actions.retests import Invocation
from simian_army.app.context import open_context
from simian_army.app.personal import PersonalOptions
from simian_army.cli.common import output
from simian_army.cli.common.fail_on import FailTestOnOption, Strictness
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
from simian_army.cli.common.personal import KubeContext, config_for_test
from simian_army.cli.common.process_options import (
    Arguments,
    Exempt,
    Liveness,
    ProcessOptions,
    Readiness,
    StopSignal,
    is_command,
    parse_outage,
)
from simian_army.cli.common.process_run import run_process_tests
from simian_army.cli.common.requested_run import save_reports
from simian_army.cli.common.resilience_output import ProgressPrinter, as_document, ineligible_json, print_ineligible
from simian_army.cli.common.still_open import find_still_open, parse_successors, print_still_open
from simian_army.config.load import LoadedConfig
from simian_army.core.errors import Refused, UsageError
from simian_army.core.model import Json
from simian_army.core.plugins import pick
from simian_army.core.resilience import DEPENDENCY, TEST_POD, ResilienceReport
from simian_army.core.threads import stop_on_signals
from simian_army.results.denials import not_eligible
from simian_army.results.model import Result, result
from simian_army.results.record import read_record
from simian_army.results.runs import run_result

Outcome: TypeAlias = tuple[Result, Sequence[ResilienceReport]]


class Only(StrEnum):
    """The values of ``--only``."""

    STARTUP = "startup"
    SHUTDOWN = "shutdown"
    DEPENDENCY = "dependency"
    DEPENDENCIES = "dependencies"


def test(
    invocation: typer.Context,
    workload: Annotated[
        str,
        typer.Argument(
            metavar="NAMESPACE/NAME | -- COMMAND",
            help="A Deployment or an Argo Rollout; or a command that serves on --port, to test as a local process.",
        ),
    ],
    arguments: Arguments = None,
    *,
    request: Annotated[
        list[str] | None,
        typer.Option(
            "--request",
            metavar="PATH",
            help="URL path to test; can be repeated. Defaults to the annotations simian-army/request and "
            "simian-army/requests, or else to / or a probe's path.",
        ),
    ] = None,
    successor: Annotated[
        list[str] | None,
        typer.Option(
            "--successor",
            metavar="OLD=NEW",
            help="Test the path NEW, which inherits the open weaknesses of the removed path OLD; can be repeated.",
        ),
    ] = None,
    port: Annotated[
        str,
        typer.Option(
            "--port", metavar="PORT", help="Name or number of the port to test. Defaults to the Service's HTTP port."
        ),
    ] = "",
    header: Annotated[
        list[str] | None, typer.Option("--header", metavar="'NAME: VALUE'", help="Add this header to each request.")
    ] = None,
    secret_header: Annotated[
        list[str] | None,
        typer.Option(
            "--secret-header",
            metavar="NAME=SECRET/KEY",
            help="Add a header whose value is in a Secret in the workload's namespace. Only the test pod reads it.",
        ),
    ] = None,
    dependency: Annotated[
        list[str] | None,
        typer.Option(
            "--dependency", metavar="HOST:PORT", help="Also test how the workload copes when this dependency fails."
        ),
    ] = None,
    optional: Annotated[
        list[str] | None,
        typer.Option(
            "--optional", metavar="HOST", help="Test this dependency, which the workload should work without."
        ),
    ] = None,
    required: Annotated[
        list[str] | None,
        typer.Option("--required", metavar="HOST", help="Test this dependency, which the workload is meant to need."),
    ] = None,
    only: Annotated[
        list[Only] | None,
        typer.Option("--only", metavar="TEST", help="Run only this test: startup, shutdown or dependency."),
    ] = None,
    drain: Annotated[
        float | None,
        typer.Option(
            "--drain",
            metavar="SECONDS",
            help="How long a pod must keep serving after its deletion. Defaults to 2, or to resilience.drain.",
        ),
    ] = None,
    outage: Annotated[
        str | None,
        typer.Option(
            "--outage",
            metavar="DURATION",
            help="How long a dependency refuses connections, such as 180 (seconds) or 3m. Defaults to at least 45 s, "
            "or to resilience.outage.",
        ),
    ] = None,
    image: Annotated[
        str, typer.Option("--image", metavar="IMAGE", help="Without a configuration: the sidecar's Python image.")
    ] = "",
    external_host: Annotated[
        list[str] | None,
        typer.Option(
            "--external-host",
            metavar="HOST",
            help="Without a configuration: allow dependency tests of this host outside the cluster; can be repeated.",
        ),
    ] = None,
    allow_env: Annotated[
        list[str] | None,
        typer.Option(
            "--allow-env",
            metavar="NAME",
            help="Without a configuration: let the annotation simian-army/test-env set this variable; can be repeated.",
        ),
    ] = None,
    halt_namespace: Annotated[
        str,
        typer.Option(
            "--halt-namespace",
            metavar="NAME",
            help="Without a configuration: obey a fleet's halt ConfigMap in this namespace, as well as in simian-army.",
        ),
    ] = "",
    no_publish: Annotated[
        bool, typer.Option("--no-publish", help="Do not write a summary of the results to the workload's annotations.")
    ] = False,
    namespace: Namespace = None,
    kube_context: KubeContext = None,
    config: ConfigFile = DEFAULT_CONFIG,
    dry_run: DryRun = False,
    fail_on: FailTestOnOption = None,
    report: ReportFiles = None,
    as_json: AsJson = False,
    liveness: Liveness = "",
    readiness: Readiness = "",
    stop_signal: StopSignal = "SIGTERM",
    exempt: Exempt = None,
) -> int:
    """Test how a workload starts, stops and handles failing dependencies, on an extra pod that gets no traffic.

    The workload needs the label simian-army/resilience=enabled. With --context, no configuration is needed. If a
    manifest change could fix a weakness, the command tries the change on another test pod and prints the patch, but
    never applies it to the workload. Exit code 1 means that a weakness was found, and 3 means that nothing could be
    tested.

    A test pod that consumes from a queue can lose real jobs, so switch off consumers when SIMIAN_TEST=1 is set.
    """
    if not workload.strip():
        raise UsageError("the workload name is empty; use the format NAMESPACE/NAME")
    tests = [DEPENDENCY if each is Only.DEPENDENCIES else str(each) for each in only or ()]
    addresses = [*(dependency or ()), *(optional or ()), *(required or ())]
    strictness = Strictness(fail_on)
    if is_command(invocation, words := [workload, *(arguments or ())]):
        local = ProcessOptions(
            words=words,
            port=port,
            paths=request or (),
            headers=_headers(header or ()),
            dependencies={"": dependency, "optional": optional, "required": required},
            only=tests,
            liveness=liveness,
            readiness=readiness,
            stop_signal=stop_signal,
            exempt=exempt or (),
            outage=parse_outage(outage),
        )
        run = partial(run_process_tests, local, config, as_paths(report), dry_run=dry_run, as_json=as_json)
        return _exit_code(run, strictness)
    successors = parse_successors(successor or (), request or ())
    paths = list(dict.fromkeys((*(request or ()), *successors.values())))
    given = {
        "attended": True,
        "only": tests,
        "request": next(iter(paths), ""),
        "requests": paths[1:],
        "successors": successors,
        "port": port,
        "headers": _headers(header or ()),
        "secret_headers": secret_header,
        "dependencies": dependency,
        "optional": optional,
        "required": required,
        "outage": parse_outage(outage),
    }
    params = {name: value for name, value in given.items() if value} | ({} if drain is None else {"drain": drain})
    for problem in pick("fault", TEST_POD).options.find_param_problems(TEST_POD, params):
        raise UsageError(problem.text)
    name = in_namespace(workload, namespace)
    options = PersonalOptions(image, tuple(external_host or ()), halt_namespace, tuple(allow_env or ()))
    repeated = {
        "--port": [port],
        "--secret-header": secret_header,
        "--image": [image],
        "--external-host": external_host,
        "--allow-env": allow_env,
        "--halt-namespace": [halt_namespace],
    }
    pairs = [(option, value) for option, values in repeated.items() for value in values or () if value]
    typed = Invocation(name, pairs, paths, addresses, has_headers=bool(header), publishes=not no_publish)

    def run_in_cluster() -> Outcome:
        loaded = config_for_test(config, kube_context, name, options)
        for file in as_paths(report):
            check_writable(file)
        return _test_workload(loaded, typed, params, as_paths(report), dry_run=dry_run, as_json=as_json)

    return _exit_code(run_in_cluster, strictness)


def _exit_code(run: Callable[[], Outcome], strictness: Strictness) -> int:
    try:
        return strictness.exit_code(*run())
    except Refused as error:
        if strictness.fail_on is None:
            raise
        output.print_error(error)
        return strictness.exit_code(result("not tested", str(error)))


def _test_workload(
    loaded: LoadedConfig,
    invocation: Invocation,
    params: Json,
    reports: Sequence[Path],
    *,
    dry_run: bool,
    as_json: bool,
) -> Outcome:
    name = invocation.workload
    if guards := " ".join(describe_fleet_guards(loaded)):
        output.note(guards)
    with open_context(loaded) as context, stop_on_signals() as stop:
        printer = ProgressPrinter(context.clock.now().date(), is_silent=as_json)
        workload_test = WorkloadTest(context, name, params, dry_run, printer.show, stop)
        with output.working("reading the workload ..."):
            events = workload_test.run()
        record = read_record(events, all_injected=True)
        found = run_result(record)
        ineligible = workload_test.explain_ineligible() if not_eligible(record) else None
        denied = {"denied": ineligible_json(*ineligible)} if ineligible else {}
        document = as_document(name, record, found, printer.today) | denied
        still_open = [each for report in record.test_reports for each in find_still_open(context, report, invocation)]
        document["still_open"] = to_builtins(still_open)
        if as_json:
            output.dump(document)
        elif ineligible:
            print_ineligible(name, *ineligible)
        else:
            printer.finish(record, found)
            for weakness in still_open:
                print_still_open(weakness)
        if invocation.publishes and (publication := publish_summary(context, events)):
            output.note(publication.message)
        if events:
            save_reports(context, events, reports, document)
    return found, record.test_reports


def _headers(lines: Sequence[str]) -> dict[str, str]:
    if not all(":" in line for line in lines):  # not quoted, since it may contain a credential
        raise UsageError("a --header has no colon; expected 'Name: value'")
    return {name.strip(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
