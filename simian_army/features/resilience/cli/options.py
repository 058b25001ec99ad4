"""Declare the options of ``simian test``, grouped by where they apply.

Each attribute fills the field of ``TestOptions`` that has its name. A group's docstring is its heading in ``--help``.
"""

from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from simian_army.terminal.fail_on import FailTestOnOption
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile, DryRun, Namespace, ReportFiles
from simian_army.terminal.personal import KubeContext


class Place(StrEnum):
    """The subject of a test, as an error message names it."""

    PROCESS = "a command after `--`"
    COMPOSE = "a Compose service"
    CLUSTER = "a workload"


class Only(StrEnum):
    """The values of ``--only``."""

    STARTUP = "startup"
    SHUTDOWN = "shutdown"
    DEPENDENCY = "dependency"
    DEPENDENCIES = "dependencies"


class Selection:
    """Requests, dependencies and tests."""

    request: Annotated[
        list[str] | None,
        typer.Option(
            "--request",
            metavar="REQUEST",
            help="A path to GET, such as /products, or 'METHOD PATH [BODY]', where BODY is text or @FILE; can be "
            "repeated. Writes change real data. {{uuid}} becomes a new UUID in each request. Defaults to a "
            "workload's annotated paths, or else to / or a probe's path.",
        ),
    ] = None
    max_writes: Annotated[
        int | None,
        typer.Option(
            "--max-writes",
            metavar="N",
            min=1,
            help="Send at most this many writes, such as POST requests. The default is announced when the run begins.",
        ),
    ] = None
    port: Annotated[
        str,
        typer.Option(
            "--port",
            metavar="PORT",
            help="The port to test; in a cluster, its name works too. Defaults to the only port of a process or "
            "container, or to the Service's HTTP port.",
        ),
    ] = ""
    header: Annotated[
        list[str] | None, typer.Option("--header", metavar="'NAME: VALUE'", help="Add this header to each request.")
    ] = None
    dependency: Annotated[
        list[str] | None,
        typer.Option(
            "--dependency",
            metavar="HOST:PORT",
            help="Simulate failures of this dependency; can be repeated. A URL, a local port or a Compose service's "
            "name works too.",
        ),
    ] = None
    optional: Annotated[
        list[str] | None,
        typer.Option(
            "--optional", metavar="HOST", help="Like --dependency, but the service must keep working without it."
        ),
    ] = None
    required: Annotated[
        list[str] | None,
        typer.Option(
            "--required",
            metavar="HOST",
            help="Like --dependency, but the service may be unready or fail to start without it.",
        ),
    ] = None
    only: Annotated[
        list[Only] | None,
        typer.Option("--only", metavar="TEST", help="Run only this test: startup, shutdown or dependency."),
    ] = None
    experiment: Annotated[
        list[str] | None,
        typer.Option(
            "--experiment",
            metavar="NAME",
            help="Run only this part of a test, such as stop, hang or failover; can be repeated. If you name "
            "dependencies, only those fail.",
        ),
    ] = None
    outage: Annotated[
        str | None,
        typer.Option(
            "--outage",
            metavar="DURATION",
            help="How long a dependency refuses connections or returns 503, such as 180 (seconds) or 3m. Defaults to "
            "resilience.outage in the configuration, or else to at least 45 s.",
        ),
    ] = None
    fail_fast: Annotated[
        bool, typer.Option("--fail-fast", help="End the run at the first weakness that is not exempt.")
    ] = False


class ResultOptions:
    """Settings and results."""

    config: ConfigFile = DEFAULT_CONFIG
    dry_run: DryRun = False
    fail_on: FailTestOnOption = None
    report: ReportFiles = None
    as_json: AsJson = False
    verbose: Annotated[
        bool,
        typer.Option("--verbose", help="Also print the plan, every dependency's table, and why checks do not apply."),
    ] = False


class Local:
    """For a local process or a Compose service."""

    env_file: Annotated[
        list[Path] | None,
        typer.Option(
            "--env-file",
            metavar="FILE",
            help="A file of variables that the service or Compose loads, which takes precedence over .env; can be "
            "repeated.",
        ),
    ] = None
    login: Annotated[
        str,
        typer.Option(
            "--login",
            metavar="COMMAND",
            help="Log in to each replica with this command, which gets the address in SIMIAN_URL, and prints headers "
            "for the requests, one per line. Quote it if it has arguments.",
        ),
    ] = ""
    liveness: Annotated[
        str, typer.Option("--liveness", metavar="PATH", help="Test this URL path as the liveness probe.")
    ] = ""
    readiness: Annotated[
        str, typer.Option("--readiness", metavar="PATH", help="Test this URL path as the readiness probe.")
    ] = ""
    parallel: Annotated[
        int,
        typer.Option(
            "--parallel",
            metavar="N",
            help="Run independent experiments on N replicas. A command must take its port from {port} in an argument "
            "or variable.",
        ),
    ] = 1
    exempt: Annotated[
        list[str] | None,
        typer.Option(
            "--exempt", metavar="'ID=REASON, until DATE'", help="Report this weakness without failing the test."
        ),
    ] = None


class Worker:
    """For a queue worker, as a local process or a Compose service."""

    job: Annotated[
        str,
        typer.Option(
            "--job",
            metavar="COMMAND",
            help="Test a worker with this command, which submits one job to the broker, and exits with 0 when that "
            "job is done. Quote it if it has arguments.",
        ),
    ] = ""
    job_timeout: Annotated[
        str | None,
        typer.Option(
            "--job-timeout",
            metavar="DURATION",
            help="How long to wait for a job to be done or redelivered. Defaults to 300 (seconds).",
        ),
    ] = None


class ProcessOptions:
    """For a local process."""

    stop_signal: Annotated[
        str, typer.Option("--stop-signal", metavar="NAME", help="The signal that stops the process.")
    ] = "SIGTERM"


class Compose:
    """For a Compose service."""

    compose: Annotated[
        str,
        typer.Option(
            "--compose",
            metavar="SERVICE",
            help="Test this service. COMPOSE_FILE, COMPOSE_PROFILES and COMPOSE_PROJECT_NAME select the project.",
        ),
    ] = ""
    build: Annotated[bool, typer.Option("--build", help="Build the service's image first.")] = False
    remote_engine: Annotated[
        str,
        typer.Option(
            "--remote-engine",
            metavar="HOST",
            help="Allow the test to use a remote Docker engine, which must be on this host.",
        ),
    ] = ""


class ContainerOptions:
    """For a Compose service or a workload."""

    image: Annotated[
        str,
        typer.Option(
            "--image",
            metavar="IMAGE",
            help="The Python image of the sidecar that sends the requests. For a workload with a configuration, set "
            "resilience.image instead.",
        ),
    ] = ""


class Cluster:
    """For a workload in a cluster."""

    kube_context: KubeContext = None
    namespace: Namespace = None
    successor: Annotated[
        list[str] | None,
        typer.Option(
            "--successor",
            metavar="OLD=NEW",
            help="Test the path NEW, which inherits the open weaknesses of the removed path OLD; can be repeated.",
        ),
    ] = None
    secret_header: Annotated[
        list[str] | None,
        typer.Option(
            "--secret-header",
            metavar="NAME=SECRET/KEY",
            help="Add a header whose value is in a Secret in the workload's namespace. Only the test pod reads it.",
        ),
    ] = None
    drain: Annotated[
        float | None,
        typer.Option(
            "--drain",
            metavar="SECONDS",
            help="How long a pod must keep serving after its deletion. Defaults to resilience.drain in the "
            "configuration, or else to 2.",
        ),
    ] = None
    external_host: Annotated[
        list[str] | None,
        typer.Option(
            "--external-host",
            metavar="HOST",
            help="Without a configuration: allow dependency tests of this host outside the cluster; can be repeated.",
        ),
    ] = None
    allow_env: Annotated[
        list[str] | None,
        typer.Option(
            "--allow-env",
            metavar="NAME",
            help="Without a configuration: let the annotation simian-army/test-env set this variable; can be repeated.",
        ),
    ] = None
    halt_namespace: Annotated[
        str,
        typer.Option(
            "--halt-namespace",
            metavar="NAME",
            help="Without a configuration: look for the halt ConfigMap in this namespace, as well as in simian-army.",
        ),
    ] = ""
    no_publish: Annotated[
        bool, typer.Option("--no-publish", help="Do not write a summary of the results to the workload's annotations.")
    ] = False


GROUPS: dict[type, tuple[Place, ...]] = {
    Selection: tuple(Place),
    ResultOptions: tuple(Place),
    Local: (Place.PROCESS, Place.COMPOSE),
    Worker: (Place.PROCESS, Place.COMPOSE),
    ProcessOptions: (Place.PROCESS,),
    Compose: (Place.COMPOSE,),
    ContainerOptions: (Place.COMPOSE, Place.CLUSTER),
    Cluster: (Place.CLUSTER,),
}
