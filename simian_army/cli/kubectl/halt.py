"""Halt a fleet whose agents cannot be reached, by annotating the ConfigMap that they watch."""

from contextlib import suppress

from simian_army.config.halt import HALT_CONFIGMAP
from simian_army.core.util.errors import PlatformError
from simian_army.terminal import output
from simian_army.terminal.kubectl.cluster import Cluster, printed
from simian_army.terminal.kubectl.invocation import FleetCommand


def halt_without_agent(cluster: Cluster, command: FleetCommand) -> int:
    """Annotate the halt ConfigMap. Return 0 only if it is the one that the chart's configuration names."""
    settings = cluster.chart_settings()
    namespace = settings.halt_namespace if settings else cluster.fleet_namespace
    name = settings.halt_configmap if settings else HALT_CONFIGMAP
    reason = command.values.get("reason", "").strip() or "incident"
    create = ("create", "configmap", name, "--from-literal=for=simian")
    annotate = ("annotate", "--overwrite", "configmap", name, f"simian-army/halt={reason}")

    try:
        with suppress(PlatformError):  # it may exist already
            cluster.read(*create, namespace=namespace)
        cluster.read(*annotate, namespace=namespace)
    except PlatformError as error:
        output.print_error(error)
    else:
        if settings:
            _confirm(cluster, f"{namespace}/{name}", reason, as_json=bool(command.values.get("as_json")))
            return 0
        output.note(f"Annotated the default halt ConfigMap, {namespace}/{name}.")

    output.note("The fleet may NOT be halted. These commands halt it without an agent:")
    for words in (create, annotate):
        output.note(f"  {printed(cluster.kubectl(*words, namespace=namespace))}", wraps=False)
    if not settings:
        output.note("The chart's values could not be read. If they set config.halt, use that namespace and ConfigMap.")
    return PlatformError.exit_code


def _confirm(cluster: Cluster, configmap: str, reason: str, *, as_json: bool) -> None:
    if as_json:
        result = {"name": configmap, "halted": True, "error": ""}
        output.dump({"halted": True, "source": "configmap", "reason": reason, "configmap": result})
        return
    output.say(f"halted through ConfigMap {configmap}: no new faults will start", "bold")
    output.say("No revert has been confirmed. An agent reverts the active faults when it sees the halt.")
    output.say(f"Once an agent is reachable, `{cluster.plugin('resume', '--reason', 'TEXT')}` lifts the halt.")
