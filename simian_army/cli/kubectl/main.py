"""The entry point of ``kubectl simian``: check the command, find the agent, and run the command there."""

import io
import sys
from collections.abc import Sequence
from contextlib import redirect_stdout

from simian_army.cli import run_program
from simian_army.cli.commands import COMMANDS, app
from simian_army.cli.kubectl.arguments import STARTED_BY_CHART, parse_command, parse_invocation
from simian_army.cli.kubectl.client import read_files, run_in_agent
from simian_army.cli.kubectl.halt import halt_without_agent
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Forbidden, SimianError, UsageError
from simian_army.core.util.printed_commands import FLEET_NAMESPACE, LOCAL_COMMANDS, PLUGIN
from simian_army.core.util.remote_user import HALT_NOT_STORED
from simian_army.terminal import output
from simian_army.terminal.kubectl.cluster import Cluster, printed
from simian_army.terminal.kubectl.invocation import FleetCommand

INTERRUPTED = 130
"""The exit code after Ctrl-C."""

HELP = f"""\
Usage: {PLUGIN} [OPTIONS] COMMAND [ARGS]...

  Run a command in the fleet that the Helm chart installed, under its guards and with its ledger.

    {PLUGIN} --context prod inject pod-delete shop/web
    {PLUGIN} --context prod once pods --target shop/web
    {PLUGIN} --context prod gameday day.yaml --report day.html
    {PLUGIN} --context prod halt --reason "incident 412"

  Game day files, `analyse --file`, --report and -o are files on this machine.

  You need pods/exec in the fleet's namespace, which the chart grants to the groups in operators.groups.
  Without it, `why` and `audit --target` show the summary that the agent publishes in your namespace.

Options:
  --context NAME          The kubeconfig context. Defaults to the current one.
  --fleet-namespace NAME  The namespace of the chart's agent. Defaults to {FLEET_NAMESPACE}.
  --version               Print the plug-in's version and exit.
  -h, --help              Show this message and exit.

  kubectl's global flags, such as --kubeconfig and --as, work too.

Commands:"""


def main() -> None:
    """Run ``kubectl simian``, and exit with the command's exit code."""
    run_program(lambda: sys.exit(_run(sys.argv[1:])))


def _run(words: Sequence[str]) -> int:
    invocation = parse_invocation(words)
    if not invocation.words or invocation.words[0] in ("-h", "--help"):
        _print_help()
        return 0 if invocation.words else UsageError.exit_code

    command = None if invocation.words[0] == "--version" else parse_command(invocation)
    if command is None:
        return int(app(list(invocation.words), prog_name=PLUGIN))

    files = read_files(command)
    cluster = Cluster.of(invocation)
    if command.name == "halt":
        return _halt(cluster, command)
    if not cluster.may_exec():
        return _run_without_exec(cluster, command)
    return _run_in_pod(cluster, cluster.find_best_agent(), command, files)


def _halt(cluster: Cluster, command: FleetCommand) -> int:
    """Try each agent, and then the halt ConfigMap. A pod on a lost node can still look ready."""
    pods = []
    try:
        if not cluster.may_exec():
            raise _exec_refusal(cluster, command)
        pods = cluster.find_agents()
    except UsageError as error:  # there are several fleets, so one ConfigMap may not halt the right one
        output.print_error(error)
        halt_without_agent(cluster, command)
        return error.exit_code
    except SimianError as error:
        output.print_error(error)

    agent_code, document = _halt_in_pods(cluster, pods, command)
    output.document(document)
    if agent_code in (0, INTERRUPTED):
        return agent_code
    with redirect_stdout(sys.stderr if document else sys.stdout):
        code = halt_without_agent(cluster, command)
    # An agent also fails if it cannot revert a fault, which the ConfigMap does not fix.
    return code if code or agent_code in (None, HALT_NOT_STORED) else agent_code


def _halt_in_pods(cluster: Cluster, pods: Sequence[str], command: FleetCommand) -> tuple[int | None, str]:
    """Try each agent until one succeeds. Return the last exit code, if any, and the last JSON document.

    With ``--json``, the output is held back, because the caller expects a single document.
    """
    code = None
    document = b""
    for pod in pods:
        held = io.BytesIO()
        stdout = io.TextIOWrapper(held) if command.values.get("as_json") else sys.stdout
        try:
            with redirect_stdout(stdout):
                code = _run_in_pod(cluster, pod, command, {})
        except SimianError as error:
            output.print_error(error)
            continue
        document = held.getvalue() or document
        if code in (0, INTERRUPTED):
            break
        output.note(f"`halt` exited with code {code} in pod {pod}")
    return code, document.decode(errors="replace")


def _run_without_exec(cluster: Cluster, command: FleetCommand) -> int:
    """Handle a user who may not exec in the fleet's namespace, and perhaps may not even list its pods."""
    from simian_army.features.summaries.cli import (
        commands as summary_commands,  # its imports would slow down an operator's halt
    )

    if summary_commands.works_with_summary(command):
        return summary_commands.show_summary(cluster, command, SystemClock())
    raise _exec_refusal(cluster, command)


def _exec_refusal(cluster: Cluster, command: FleetCommand) -> Forbidden:
    apply = printed([*cluster.program, "apply", "-f", "-"])
    grant = f"{cluster.plugin('rbac', '--operators', 'GROUP')} | {apply}"
    return Forbidden(
        f"`{command.name}` needs pods/exec in namespace {cluster.fleet_namespace}, which you do not have. If the chart "
        f"is in another namespace, name it with --fleet-namespace.\n{_to_annotate(cluster, command)}"
        "An administrator can add your group to the chart value operators.groups or, unless operators.restricted is "
        f"set, give it all of the agent's permissions with `{grant}`"
    )


def _to_annotate(cluster: Cluster, command: FleetCommand) -> str:
    """Return the line that offers an owner the annotation in place of `analyse` or `inject --retest`, if it applies."""
    values = command.values
    is_analysis = command.name == "analyse" and not (values.get("done") or values.get("route"))
    if not (is_analysis or (command.name == "inject" and values.get("retest"))):
        return ""
    from simian_army.results.explain.owner_annotations import annotate_command  # its imports would slow down a halt

    *place, name = str(values.get("workload" if values.get("retest") else "target") or "NAME").split("/")
    namespace = place[0] if place else "NAMESPACE"
    kind = place[1].capitalize() if len(place) > 1 else "Deployment"
    run = values.get("retest") or values.get("run") or "RUN"
    annotate = annotate_command(f"{namespace}/{kind}/{name}", str(run), str(values.get("cause") or "TEXT"))
    if not annotate:
        return ""
    annotate = printed(cluster.program) + annotate.removeprefix("kubectl")
    return f"As the workload's owner, you can record the cause and request the retest yourself: `{annotate}`\n"


def _run_in_pod(cluster: Cluster, pod: str, command: FleetCommand, files: dict[str, bytes]) -> int:
    if command.name == "console":
        from simian_army.cli.kubectl.console import forward_console  # its imports would slow down a halt

        return forward_console(cluster, pod, command)
    return run_in_agent(cluster, pod, command, files)


def _print_help() -> None:
    print(HELP)
    for name, summary in COMMANDS.items():
        if name not in (*LOCAL_COMMANDS, *STARTED_BY_CHART):
            print(f"  {name:<9} {summary}")
