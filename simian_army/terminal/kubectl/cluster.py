"""Find the chart's agent with the user's kubectl, so that the plug-in logs in exactly as kubectl does."""

import json
import shlex
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from shutil import which
from typing import Any

from simian_army.app.context import actor
from simian_army.config.halt import HALT_CONFIGMAP
from simian_army.config.yaml_text import parse
from simian_army.core.model import marks
from simian_army.core.util.errors import PlatformError, SimianError, UsageError
from simian_army.core.util.printed_commands import plugin_command
from simian_army.core.util.values import Value, replace
from simian_army.terminal import output
from simian_army.terminal.kubectl.flags import without_secrets
from simian_army.terminal.kubectl.invocation import Invocation

CHART_OBJECTS = "app.kubernetes.io/name=simian-army"
AGENT_PODS = f"{CHART_OBJECTS},app.kubernetes.io/component=agent"
WATCHDOG_PODS = f"{CHART_OBJECTS},app.kubernetes.io/component=watchdog"
OWN_OBJECTS = "app.kubernetes.io/managed-by=simian-army"
AGENT_CONTAINER = "agent"
CONFIG_KEY = "simian.yaml"

REQUEST_TIMEOUT = 20.0
"""Seconds for one call of kubectl. An operator who wants to halt must soon learn that the cluster is unreachable."""

LOGIN_TIMEOUT = 120.0
"""Seconds for the first call, during which the user may have to log in with a browser."""


class ChartSettings(Value):
    """The installed fleet's settings that the plug-in needs. ``console_port`` is 0 if the agent serves no console."""

    halt_namespace: str
    halt_configmap: str
    console_port: int
    is_restricted: bool


class Cluster(Value):
    """A kubeconfig context, the namespace in which the chart is installed, and the user's flags for kubectl."""

    context: str
    fleet_namespace: str
    flags: tuple[str, ...] = ()

    @classmethod
    def of(cls, invocation: Invocation) -> Cluster:
        """Return the cluster that the user named. The default is the current context, whose name is then printed.

        Raises:
            UsageError: kubectl is not installed, or there is no current context.
        """
        if not which("kubectl"):
            raise UsageError("kubectl was not found on PATH")
        cluster = cls(invocation.context, invocation.fleet_namespace, invocation.flags)
        if cluster.context:
            return cluster
        try:
            context = cluster.read("config", "current-context").strip()
        except PlatformError as error:
            raise UsageError(f"name the cluster with --context: {error}") from error
        output.note(f"using the current context, {context}")
        return replace(cluster, context=context)

    @property
    def options(self) -> list[str]:
        """The options that select this cluster, for kubectl and for the plug-in."""
        context = ["--context", self.context] if self.context else []
        return [*context, *self.flags]

    @property
    def program(self) -> list[str]:
        """The start of every kubectl command line for this cluster."""
        return ["kubectl", *self.options]

    def kubectl(self, *words: str, namespace: str = "") -> list[str]:
        """Return a kubectl command line. ``namespace`` defaults to the fleet's."""
        return [*self.program, "-n", namespace or self.fleet_namespace, *words]

    def plugin(self, *words: str) -> str:
        """Return a ``kubectl simian`` command for this fleet, for the user to copy."""
        return f"{plugin_command(self.context, self.fleet_namespace)} {printed([*self.flags, *words])}"

    def read(self, *words: str, namespace: str = "") -> str:
        """Run kubectl, and return its output.

        Raises:
            PlatformError: kubectl failed or timed out.
        """
        done = self._run(self.kubectl(*words, namespace=namespace), REQUEST_TIMEOUT, subprocess.PIPE)
        if done.returncode:
            raise PlatformError(done.stderr.strip() or f"no result from context {self.context}")
        return done.stdout

    def may_exec(self) -> bool:
        """Return whether the user may run commands in the fleet's pods.

        This is the first request, so kubectl's stderr stays on the terminal, where a login prompt may appear.

        Raises:
            PlatformError: the API server did not decide.
        """
        done = self._run(self.kubectl("auth", "can-i", "create", "pods", "--subresource=exec"), LOGIN_TIMEOUT, None)
        # kubectl exits with 1 for a denial and for an error, but prints a decision only for the denial
        if done.returncode and not done.stdout:
            raise PlatformError(f"cannot reach the cluster of context {self.context}")
        return done.returncode == 0

    def user_name(self) -> str:
        """Return the user's name in Kubernetes. If it is unavailable, return ``user@host``, so that a halt proceeds."""
        with suppress(PlatformError):
            if name := self.read("auth", "whoami", "-o", "jsonpath={.status.userInfo.username}").strip():
                return name
        output.note(f"`kubectl auth whoami` failed, so the ledger records you as {actor()}")
        return actor()

    def find_agents(self) -> list[str]:
        """Return the names of the running agents' pods, ready ones first.

        Raises:
            PlatformError: no agent is running, or the pods cannot be listed.
            UsageError: the namespace has the agents of several releases.
        """
        return [pod["metadata"]["name"] for pod in self._running_agents()]

    def _running_agents(self) -> list[dict[str, Any]]:
        pods = self._list("pods", AGENT_PODS)
        releases = sorted({pod["metadata"]["labels"].get("app.kubernetes.io/instance", "") for pod in pods})
        if len(releases) > 1:
            raise UsageError(
                f"namespace {self.fleet_namespace} has the agents of several releases ({', '.join(releases)}); "
                "install each release in its own namespace"
            )
        running = [pod for pod in pods if _is_running(pod)]
        if running:
            return sorted(running, key=_is_ready, reverse=True)

        place = f"namespace {self.fleet_namespace} of context {self.context}"
        watchdogs = self._list("pods", WATCHDOG_PODS)
        if not (pods or watchdogs):
            hint = "if the chart is in another namespace, name it with --fleet-namespace"
            raise PlatformError(f"no agent is running in {place}; {hint}")
        raise PlatformError(f"the agent is down in {place}\n{self._without_agent(watchdogs)}")

    def find_best_agent(self) -> str:
        """Return the leader's pod if it is known and ready, because a standby may have a newer configuration.

        Raises:
            PlatformError, UsageError: as for ``find_agents``.
        """
        pods = self._running_agents()
        ready = [pod["metadata"]["name"] for pod in pods if _is_ready(pod)]
        leaders = self._lease_holders() if len(ready) > 1 else ()
        return next((name for name in ready if name in leaders), str(pods[0]["metadata"]["name"]))

    def _lease_holders(self) -> set[str]:
        """Return the pods that hold a fleet's Lease, whose holder has the form ``user@pod/pid/random``."""
        with suppress(PlatformError):  # any agent is better than none
            holders = [lease["spec"].get("holderIdentity", "") for lease in self._list("leases", OWN_OBJECTS)]
            return {holder.partition("@")[2].partition("/")[0] for holder in holders}
        return set()

    def _without_agent(self, watchdogs: Sequence[Mapping[str, Any]]) -> str:
        """Explain what becomes of active faults while the agent is down, and how to check."""
        reverts = "The watchdog is running, and reverts all active faults once the agent has been gone for a minute."
        if not any(map(_is_ready, watchdogs)):
            reverts = "The watchdog is down too, so active faults remain until one of them starts."
        marked = printed([*self.program, "get", "all,configmaps,nodes", "-A", "-l", marks.LABEL])
        describe = printed(self.kubectl("describe", "pods", "-l", CHART_OBJECTS))
        return (
            f"{reverts}\nTo list the objects that still have a fault, if you may read them, run `{marked}`\n"
            f"To check the agent and the watchdog, run `{describe}`"
        )

    def chart_settings(self) -> ChartSettings | None:
        """Read the settings from the chart's ConfigMap. Return None if it is missing or unreadable."""
        with suppress(SimianError):
            labelled = self._list("configmaps", CHART_OBJECTS)
            if candidates := [each for each in labelled if each.get("data", {}).get(CONFIG_KEY)]:
                config, _ = parse(Path(CONFIG_KEY), self._charts_own(candidates)["data"][CONFIG_KEY])
                return self._settings_in(config)
        return None

    def _charts_own(self, configmaps: Sequence[dict[str, Any]]) -> dict[str, Any]:
        """Return the ConfigMap that the chart's pods mount or, if it has no pods, the oldest with the chart's suffix.

        Operators may create ConfigMaps with any name and labels, but they can neither change a pod nor backdate an
        object.
        """
        if len(configmaps) == 1:
            return configmaps[0]

        mounted = set[str]()
        with suppress(PlatformError):
            for pod in self._list("pods", CHART_OBJECTS):
                volumes = pod.get("spec", {}).get("volumes", ())
                mounted.update(volume["configMap"]["name"] for volume in volumes if _is_config_volume(volume))

        def rank(configmap: Mapping[str, Any]) -> tuple[bool, bool, str]:
            metadata = configmap.get("metadata", {})
            name = metadata.get("name", "")
            return name not in mounted, not name.endswith("-config"), metadata.get("creationTimestamp", "")

        return min(configmaps, key=rank)

    def _settings_in(self, config: Mapping[str, Any]) -> ChartSettings:
        halt = config.get("halt") or {}
        console = config.get("console") or {}
        port = (console.get("listen") or "").rpartition(":")[2]
        return ChartSettings(
            halt_namespace=halt.get("namespace") or self.fleet_namespace,
            halt_configmap=halt.get("configmap") or HALT_CONFIGMAP,
            console_port=int(port or 0),
            is_restricted=bool((config.get("operators") or {}).get("restricted")),
        )

    def _list(self, kind: str, selector: str) -> list[dict[str, Any]]:
        return list(json.loads(self.read("get", kind, "-l", selector, "-o", "json"))["items"])

    def _run(self, command: Sequence[str], timeout: float, stderr: int | None) -> subprocess.CompletedProcess[str]:
        try:
            return subprocess.run(
                command, stdout=subprocess.PIPE, stderr=stderr, text=True, timeout=timeout, check=False
            )
        except subprocess.TimeoutExpired as error:
            raise PlatformError(f"no response from context {self.context} within {timeout:g} s") from error


def printed(words: Sequence[str]) -> str:
    """Return a command line for the user to copy, without credentials."""
    return shlex.join(without_secrets(words))


def exec_command(cluster: Cluster, pod: str, words: Sequence[str], *, with_stdin: bool = False) -> list[str]:
    """Return the command line that runs ``simian WORDS`` in the agent's container, without a TTY."""
    stdin = ["-i"] if with_stdin else []
    return cluster.kubectl("exec", *stdin, pod, "-c", AGENT_CONTAINER, "--", "simian", *words)


def _is_config_volume(volume: Mapping[str, Any]) -> bool:
    return volume["name"] == "config" and "configMap" in volume


def _agent_status(pod: Mapping[str, Any]) -> Mapping[str, Any]:
    statuses = pod.get("status", {}).get("containerStatuses", ())
    return next((status for status in statuses if status["name"] == AGENT_CONTAINER), {})


def _is_running(pod: Mapping[str, Any]) -> bool:
    return "running" in _agent_status(pod).get("state", {}) and not pod["metadata"].get("deletionTimestamp")


def _is_ready(pod: Mapping[str, Any]) -> bool:
    """Return whether the pod is ready. On a lost node, only this condition changes, not the container's status."""
    conditions = pod["status"].get("conditions", ())
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
