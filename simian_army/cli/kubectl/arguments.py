"""Parse the plug-in's command line, and refuse whatever cannot work in the agent's pod."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Any

import typer

from simian_army.cli.commands import app
from simian_army.cli.common.usage_hints import ParserError, explain_parser_error
from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import CONTEXT, LOCAL_COMMANDS, PLUGIN
from simian_army.core.util.values import replace
from simian_army.terminal.kubectl.flags import BOOLEAN_FLAGS, VALUE_FLAGS
from simian_army.terminal.kubectl.invocation import FleetCommand, Invocation
from simian_army.terminal.personal import without_credentials

OWN_OPTIONS = ("--context", "--fleet-namespace")
NAMESPACE_OPTIONS = ("-n", "--namespace")

INPUT_FILES = {"gameday": "file", "analyse": "file"}
"""The parameter that names a file to send to the agent, by command."""

OUTPUT_OPTIONS = frozenset({"--report", "--output"})
"""The options that name a file to receive from the agent."""

OTHER_FILE_OPTIONS = frozenset({"--filename", "--chart"})
"""The options that name a file, although their type is not a path."""

LOCAL_TEST_OPTIONS = ("compose", "job")
"""The parameters that make `simian test` run something on the user's machine."""

STARTED_BY_CHART = ("run", "serve", "watchdog")


def parse_invocation(words: Sequence[str]) -> Invocation:
    """Separate the plug-in's own options and kubectl's, which may come before or after the command's name.

    Raises:
        UsageError: an option has no value. An unset shell variable must not select the current context.
    """
    options: dict[str, str] = {}
    flags: list[str] = []
    namespaces: list[str] = []
    others: list[str] = []
    remaining = iter(words)
    for word in remaining:
        option, value = _split_option(word)
        if word == "--":
            others += [word, *remaining]
        elif option in OWN_OPTIONS:
            options[option.removeprefix("--").replace("-", "_")] = _value_of(option, value, remaining)
        elif option in NAMESPACE_OPTIONS:
            namespaces.append(_value_of(option, value, remaining))
        elif option in VALUE_FLAGS:
            flags += [option, _value_of(option, value, remaining)]
        elif option in BOOLEAN_FLAGS:
            flags.append(word)
        elif word == "--reason":  # free text, which may look like a flag
            others += [word, *islice(remaining, 1)]
        else:
            others.append(word)
    return Invocation(tuple(others), flags=tuple(flags), namespaces=tuple(namespaces), **options)


def parse_command(invocation: Invocation) -> FleetCommand | None:
    """Parse the command with its own parser. Return None if the user requested its help.

    Raises:
        UsageError: the command line is invalid, or cannot work in the agent's pod.
    """
    if invocation.words[0].startswith("-"):
        option = invocation.words[0].partition("=")[0]
        raise UsageError(f"{option} cannot precede the command; only --fleet-namespace and kubectl's global flags can")

    invocation = _with_namespaces(invocation)
    name, parameters, values = _parse(invocation.words)
    if values.get("help"):
        return None

    _refuse_local_command(name, values, invocation)
    inputs: list[Path] = []
    outputs: list[Path] = []
    for parameter in parameters:
        paths = list(_paths(parameter, values))
        if INPUT_FILES.get(name) == parameter.name:
            inputs += paths
        elif OUTPUT_OPTIONS.intersection(parameter.opts):
            outputs += paths
        elif paths:
            raise _file_refusal(name, parameter, invocation)
    return FleetCommand(name, invocation.words[1:], values, tuple(inputs), tuple(outputs))


def _split_option(word: str) -> tuple[str, str | None]:
    """Split ``--as=admin`` or ``-nshop``. The value is None if the word does not include one."""
    if word.startswith("--"):
        option, equals, value = word.partition("=")
        return option, value if equals else None
    return word[:2], word[2:].removeprefix("=") if word[2:] else None


def _value_of(option: str, attached: str | None, remaining: Iterator[str]) -> str:
    value = next(remaining, "") if attached is None else attached
    if not value or (attached is None and value.startswith("-")):
        raise UsageError(f"{option} requires a value")
    return value


def _with_namespaces(invocation: Invocation) -> Invocation:
    """Pass ``-n`` on to a command that has this option. For other commands, it may only name the fleet's namespace."""
    if not invocation.namespaces:
        return invocation
    name, parameters, _ = _parse(invocation.words)
    if any("--namespace" in parameter.opts for parameter in parameters):
        options = [f"--namespace={namespace}" for namespace in invocation.namespaces]
        return replace(invocation, words=(invocation.words[0], *options, *invocation.words[1:]))
    if set(invocation.namespaces) != {invocation.fleet_namespace}:
        raise UsageError(f"`{name}` cannot be limited with -n; to name the agent's namespace, use --fleet-namespace")
    return invocation


def _parse(words: Sequence[str]) -> tuple[str, Sequence[Any], dict[str, Any]]:
    """Return the command's name, its parameters, and their values."""
    group: Any = typer.main.get_command(app)
    root = group.context_class(group, info_name=PLUGIN, **group.context_settings)
    command = group
    try:
        _, command, arguments = group.resolve_command(root, list(words))
        context = command.context_class(command, info_name=command.name, parent=root, **command.context_settings)
        context.allow_interspersed_args = True  # so that the options of `audit verify` are seen too
        context.ignore_unknown_options = hasattr(command, "commands")
        values, _, _ = command.make_parser(context).parse_args(list(arguments))
    except ParserError as error:
        raise UsageError(explain_parser_error(command, error, words) or error.format_message()) from error
    return command.name, command.params, values


def _paths(parameter: Any, values: Mapping[str, Any]) -> Iterator[Path]:
    if not parameter.type_descriptor.is_path and not OTHER_FILE_OPTIONS.intersection(parameter.opts):
        return
    value = values.get(parameter.name)
    if isinstance(value, str):
        yield Path(value)
    elif isinstance(value, list | tuple):
        yield from map(Path, value)


def _refuse_local_command(name: str, values: Mapping[str, Any], invocation: Invocation) -> None:
    if name in STARTED_BY_CHART:
        raise UsageError(f"the chart already starts `{name}`; to see the agent's state, use the command `status`")
    if name == "leave":
        place = shlex.join(["--kube-context", invocation.context or CONTEXT, "-n", invocation.fleet_namespace])
        raise UsageError(f"`leave` cannot run in the pod that it stops; run `helm uninstall RELEASE {place}`")

    has_local_subject = "--" in invocation.words or any(values.get(option) for option in LOCAL_TEST_OPTIONS)
    if name == "test" and has_local_subject:
        raise UsageError(f"a local test cannot run in the agent's pod; run `{_local_command(invocation)}`")
    if name in LOCAL_COMMANDS:
        raise UsageError(f"`{name}` does not use the installed fleet; run `{_local_command(invocation)}`")


def _file_refusal(name: str, parameter: Any, invocation: Invocation) -> UsageError:
    if name == "console" and parameter.param_type_name == "argument":
        return UsageError("the agent's console cannot list your files; run a game day with the command `gameday FILE`")
    option = max(parameter.opts, key=len)
    return UsageError(
        f"{option} names a file that the agent's pod cannot use. Omit the option, or run the command on this machine "
        f"instead of in the fleet: `{_local_command(invocation)}`"
    )


def _local_command(invocation: Invocation) -> str:
    context = ["--context", invocation.context] if invocation.context and invocation.words[0] == "init" else []
    return shlex.join(["simian", *without_credentials(invocation.words), *context])
