"""Build the commands that are suggested to users, including the config file or cluster to use."""

import os
import re
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import UTC, tzinfo
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from shlex import join, quote
from shutil import which
from typing import NamedTuple

from simian_army.core.util.remote_user import remote_user

EMBEDDED = "simian-embedded"
"""The dummy kubeconfig context and AWS profile name used in printed commands for the embedded demo servers.

Those servers exist only inside this process. No real context or profile has this name, so a pasted command fails
without changing anything.
"""

CONTEXT = "CONTEXT"
"""A placeholder in printed commands. The user must replace it with the name of a kubeconfig context.

A process inside a cluster has no kubeconfig, so it does not know the context's name.
"""

CONFIG = "CONFIG"
"""A placeholder in printed commands. The user must replace it with the path of the configuration file."""

CONFIG_VARIABLE = "SIMIAN_CONFIG"
DEFAULT_CONFIG = Path("simian.yaml")
"""The file that a command reads if neither ``-c`` nor ``CONFIG_VARIABLE`` names one."""

SHELL_COMMANDS = ("kubectl", "aws", "simian")
"""The programs that a suggested fix may ask the user to run.

If a suggestion starts with one of these names, it is displayed as a shell command instead of as ordinary text.
"""

ENABLE_GROUP_SHIFT = (
    "autoscaling update-auto-scaling-group --region {} --auto-scaling-group-name {} "
    "--availability-zone-impairment-policy ZonalShiftEnabled=true,ImpairedZoneHealthCheckBehavior=ReplaceUnhealthy"
)
"""The template for the ``aws`` command that enables zonal shift on an Auto Scaling group.

It sets a policy under which the group continues to replace unhealthy instances during a shift.
"""


type CommandValue = str | Sequence[str]
"""One or more arguments of a command."""

PLUGIN = "kubectl simian"

FLEET_NAMESPACE = "simian-army"
"""The namespace in which the plug-in looks for the agent by default."""

CHART_CONFIG = Path("/etc/simian-army/simian.yaml")
"""The path of the agent's configuration in every release of the chart."""

LOCAL_COMMANDS = frozenset({"demo", "init", "judge", "leave", "run", "sandbox", "serve", "watchdog"})
"""The commands that the plug-in does not run in the agent's pod."""

PROGRAM = "simian"
_ACCEPT_CONTEXT = frozenset({"test", "revert", "report", "coverage"})
_IN_TEXT = re.compile(rf"(^|`){PROGRAM} (?=([a-z]+))")
_EXPLAINED = re.compile(rf"(.+?): ((?:{'|'.join(SHELL_COMMANDS)}) .+)")
_KIND = re.compile(r"[A-Za-z][A-Za-z0-9.-]{0,252}")
_PLAIN_IN_AWS = re.compile(r"[\w.:/+@-]*")


class Destination(NamedTuple):
    """The configuration file, kubeconfig context and AWS profile to include in commands printed for the user.

    ``is_personal`` is True if the configuration was generated for the context, which is then printed where possible.
    ``zone`` is the fleet's time zone, in which messages show their times. ``kubectl_flags`` are quoted for a shell.
    ``owner_labels`` are the fleet's other labels for the owners that its messages name.
    """

    config: Path | None = None
    context: str = ""
    profile: str = ""
    is_personal: bool = False
    zone: tzinfo = UTC
    kubectl_flags: str = ""
    owner_labels: tuple[str, ...] = ()


UNKNOWN = Destination(Path(CONFIG), CONTEXT, "PROFILE")
"""Placeholders for the configuration file, kubeconfig context and AWS profile in printed commands.

They are used when the intended fleet is unknown, so that a pasted command cannot run against the wrong fleet.
"""

_destination = Destination()
_thread_destination: ContextVar[Destination | None] = ContextVar("destination", default=None)


def set_destination(destination: Destination) -> None:
    """Set the configuration file, kubeconfig context and AWS profile that printed commands refer to.

    The setting is process-wide, except inside a ``thread_destination`` block, where it affects only the current thread.
    """
    global _destination  # noqa: PLW0603 - messages are written in every package, and all need it
    if _thread_destination.get():
        _thread_destination.set(destination)
    else:
        _destination = destination


def current_destination() -> Destination:
    """Return the configuration file, kubeconfig context and AWS profile to use in commands that this thread prints."""
    return _thread_destination.get() or _destination


@contextmanager
def thread_destination(destination: Destination) -> Iterator[None]:
    """Temporarily set the configuration file, kubeconfig context and AWS profile that printed commands refer to.

    Only the current thread is affected, since other threads may be working on other fleets.
    """
    token = _thread_destination.set(destination)
    try:
        yield
    finally:
        _thread_destination.reset(token)


def simian(template: str, *values: CommandValue) -> str:
    """Build a ``simian`` command line by inserting ``values`` into ``template``.

    For example, ``simian("why {}", "shop/web")`` returns ``simian why shop/web -c /etc/simian.yaml``. In a pod of the
    chart, it returns ``kubectl simian --context CONTEXT why shop/web``.

    The template is trusted, but values such as object names are untrusted, so each is quoted as a single argument. The
    result is empty if a value looks like an option or is not printable. The other command builders in this module treat
    values in the same way.
    """
    command = _fill(template, values)
    destination = current_destination()
    if destination.is_personal and command.partition(" ")[0] in _ACCEPT_CONTEXT:
        return f"simian {command} --context {quote(destination.context)}"
    return with_plugin(f"simian {command}{config_option()}") if command else ""


def plugin_command(context: str, fleet_namespace: str) -> str:
    """Return the start of a ``kubectl simian`` command for one fleet."""
    namespace_option = "" if fleet_namespace == FLEET_NAMESPACE else f" --fleet-namespace {quote(fleet_namespace)}"
    return f"{PLUGIN} --context {quote(context)}{namespace_option}"


def with_plugin(text: str) -> str:
    """In a pod of the chart, rewrite the ``simian`` commands in ``text`` so that they work on the reader's machine."""
    namespace = chart_namespace()
    if not namespace:
        return text

    def rewrite(match: re.Match[str]) -> str:
        return match[0] if match[2] in LOCAL_COMMANDS else f"{match[1]}{plugin_command(CONTEXT, namespace)} "

    return _IN_TEXT.sub(rewrite, text)


def chart_namespace() -> str:
    """Return the release's namespace if this process runs in a pod of the chart, and otherwise an empty string."""
    namespace = os.environ.get("SIMIAN_NAMESPACE", "")
    if not namespace or remote_user():
        return namespace
    config = current_destination().config
    return namespace if config and config.absolute().parent == CHART_CONFIG.parent else ""


def how_to_grant(fault: str, platform: str) -> str:
    """Return how to give the fleet the permissions of a fault that none of its monkeys uses."""
    if platform == "aws":
        return f"grant the policy that `{simian('iam --fault {}', fault)}` prints"
    if chart_namespace():
        return f"add {fault} to the chart value rights.faults"
    rbac = simian("rbac --fault {}", fault)
    return f"grant the permissions that `{rbac}` prints, or add {fault} to the chart value rights.faults"


def setting(key: str, option: str = "") -> str:
    """Return how advice should refer to a setting. A user without a configuration gets the ``option``, if any."""
    if not current_destination().is_personal:
        return key
    return option or f"{key} in a configuration file"


def as_called(text: str) -> str:
    """Rewrite the ``simian`` commands in ``text`` to match how this process was invoked.

    ``simian`` may not be on PATH, and ``-c`` may be needless here. Use this function only for local output, not for
    text that others will read, such as ledger events and notifications.
    """
    text = with_plugin(text)
    if user := remote_user():
        return text.replace(f"--context {CONTEXT} ", f"{join(user.cluster_options)} ")
    text = _without_needless_config(text)
    program = _program()
    return text if program == PROGRAM else _IN_TEXT.sub(lambda found: f"{found[1]}{program} ", text)


def _without_needless_config(text: str) -> str:
    """Remove ``-c`` from the commands in ``text`` that would find the same file without it."""
    is_among_fleets = _thread_destination.get() is not None  # then the option shows which fleet a command is for
    if " -c " not in text or is_among_fleets or not _is_found_by_default(current_destination().config):
        return text
    before = rf"\b{PROGRAM} (?:(?! -c |\b{PROGRAM} )[^`])*"  # each command is scanned only once
    is_only_file = r"(?=[.,;:)]?(?:\s|`|$))(?! -c )"
    return re.sub(f"({before}){re.escape(config_option())}{is_only_file}", r"\1", text)


def _is_found_by_default(config: Path | None) -> bool:
    # The variable may have been set for this command only. The next command would then read the default file, which
    # must not belong to another fleet.
    candidates = [DEFAULT_CONFIG] if os.path.lexists(DEFAULT_CONFIG) else []
    if variable := os.environ.get(CONFIG_VARIABLE):
        candidates.append(Path(variable))
    # A link to a file is not the same configuration, because the ledger's path is relative to the link.
    places = {file.parent.resolve() / file.name for file in candidates}
    return config is not None and places == {config.parent.resolve() / config.name}


@cache
def _program() -> str:
    called = Path(sys.argv[0])
    if called.name not in (PROGRAM, "__main__.py") or not called.is_file():
        return PROGRAM
    found = which(PROGRAM)
    if found and (called.name != PROGRAM or called.samefile(found)):
        return PROGRAM
    return quote(sys.argv[0]) if called.name == PROGRAM else f"{quote(sys.executable)} -m simian_army"


def config_option() -> str:
    """Return the ``-c`` option for printed commands. Its path is absolute, so that it works from any directory."""
    if chart_namespace():  # the plug-in needs no configuration
        return ""
    config = current_destination().config
    if config == UNKNOWN.config:
        return f" -c {CONFIG}"
    return f" -c {quote(str(config.absolute()))}" if config else ""


def for_others(command: str) -> str:
    """Replace the local configuration path in ``command`` with a placeholder, for use on other machines."""
    option = config_option()
    return command.replace(option, f" -c {CONFIG}") if option else command


def for_this_machine(command: str) -> str:
    """Undo ``for_others``, so that a stored command can be pasted here."""
    return command.replace(f" -c {CONFIG}", config_option())


def installation(*packages: str) -> str:
    """Return the command that installs packages into the current Python environment."""
    names = " ".join(map(quote, packages))
    python = quote(sys.executable)
    # Environments created by `uv tool install` have no pip.
    return f"{python} -m pip install {names}" if find_spec("pip") else f"uv pip install --python {python} {names}"


def split_remedy(remedy: str) -> tuple[str, str]:
    """Split a suggested fix into its explanation and the shell command that ends it. Either may be empty."""
    if remedy.split(" ", 1)[0] in SHELL_COMMANDS:
        return "", remedy
    explained = _EXPLAINED.fullmatch(remedy)
    return (explained[1], explained[2]) if explained else (remedy, "")


def kubectl(template: str, *values: CommandValue) -> str:
    """Build a kubectl command for the user to copy, such as ``kubectl --context my-cluster get pod web-1``.

    Each ``{}`` in the template is replaced with a shell-quoted value. The result is empty if a value looks like an
    option or is not printable.
    """
    destination = current_destination()
    context = f"--context {quote(destination.context)}" if destination.context else ""
    command = _fill(template, values)
    return " ".join(filter(None, ("kubectl", context, destination.kubectl_flags, command))) if command else ""


def without_context(command: str) -> str:
    """Remove ``--context`` from a kubectl command that will be shown in an annotation, an Event or a status.

    The reader's kubeconfig may use a different context name for the same cluster. Commands for the embedded demo
    cluster keep the option, so that they fail instead of running against a real cluster.
    """
    context = CONTEXT if command.startswith(PLUGIN) else current_destination().context
    return command if context == EMBEDDED else command.replace(f"--context {quote(context)} ", "", 1)


def aws(template: str, *values: CommandValue) -> str:
    """Build an AWS CLI command for the user to copy, such as ``aws --profile ops ec2 describe-instances``.

    Each ``{}`` in the template is replaced with a shell-quoted value. The result is empty if a value looks like an
    option or is not printable.
    """
    profile = f"--profile {quote(current_destination().profile)} " if current_destination().profile else ""
    command = _fill(template, values)
    return f"aws {profile}{command}" if command else ""


def is_kind(text: str) -> bool:
    """Return True if kubectl would interpret the text as a single resource kind.

    For example, ``pods`` is a single kind, but ``pods,secrets`` is not.
    """
    return bool(_KIND.fullmatch(text))


def aws_fields(**fields: str) -> str:
    """Format fields in the AWS CLI's shorthand syntax: ``Key=team,Value="web, api"``."""
    return ",".join(f"{name}={_aws_text(text)}" for name, text in fields.items())


def _aws_text(text: str) -> str:
    if _PLAIN_IN_AWS.fullmatch(text):
        return text
    escaped = text.replace("\\", r"\\").replace('"', r"\"")
    return f'"{escaped}"'


def _fill(template: str, values: Sequence[CommandValue]) -> str:
    """Replace each ``{}`` with a shell-quoted value.

    Return an empty string if a value looks like an option or is not printable.
    """
    words = [(value,) if isinstance(value, str) else tuple(value) for value in values]
    if any(word.startswith("-") or not word.isprintable() for several in words for word in several):
        return ""
    return template.format(*(" ".join(map(quote, several)) for several in words)) if values else template
