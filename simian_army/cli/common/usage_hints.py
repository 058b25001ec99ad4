"""Point a likely mistake on the command line to the right option."""

import shlex
from collections.abc import Collection, Sequence
from typing import Any

import typer

from simian_army.core.util.text import printable

ParserError: Any = typer.BadParameter.__base__  # click's UsageError, which Typer does not export

OTHER_NAMES = {
    **dict.fromkeys(("duration", "for", "hold", "length", "time"), "--hold"),
    **dict.fromkeys(("param", "parameter", "params", "with"), "--set"),
    "namespace": "--namespace",
    "target": "--target",
}
"""Our option for each name that other tools, or our own files, give to the same setting."""

RENAMED_OPTIONS = {"--leashed": "--dry-run", "--undertaker": "--watchdog"}
"""The former options whose errors name their successors. Simply omitting one could make a fault real, or hide one."""

_ONE_TARGET = "Name one target, such as shop/web. To select targets by label, use a monkey's `select.labels`."
_CLUSTER = "The configuration names the cluster, in platforms.kubernetes.context. Choose another one with -c FILE."


def explain_parser_error(command: Any, error: Any, words: Sequence[str]) -> str:
    """Return a better message for an unknown option, given the words after the command's name; empty if unsure."""
    is_unknown_option = hasattr(error, "possibilities")
    hint = _suggest_for_option(command, error.option_name, words) if is_unknown_option else ""
    return hint and f"{error.message}. {hint}"


def explain_arguments(command: Any, arguments: Sequence[str], extra: Sequence[str]) -> str:
    """Return the error for the ``extra`` arguments after those that the command takes, or for a stray NAME=VALUE."""
    options = _options_of(command)
    words = [*arguments, *extra]
    for word in words if extra or "--set" in options else ():
        name, equals, value = word.partition("=")
        if equals and (meant := _spell_setting(options, name, value, words, is_assignment=True)):
            return f"Unexpected argument {_quote(word)}. Did you mean `{meant}`?"
    if not extra:
        return ""

    problem = f"Got unexpected extra argument(s) ({printable(' '.join(extra))})"
    if len(extra) == 1 and "--target" in options:
        return f"{problem}. Did you mean `--target {_quote(extra[0])}`?"
    if len(extra) == 1 and "--set" in options and "/" not in "".join(words[-2:]):
        return f"{problem}. Write the target as one word, such as `{_quote('/'.join(words[-2:]))}`."
    return problem


def _suggest_for_option(command: Any, option: str, words: Sequence[str]) -> str:
    options = _options_of(command)
    if (successor := RENAMED_OPTIONS.get(option)) in options:
        return f"Use `{successor}` instead."
    takes_target = "--target" in options or any(parameter.name == "target" for parameter in command.params)
    if option in ("-l", "--selector", "--label", "--labels") and takes_target:
        return _ONE_TARGET
    if option in ("--context", "--kube-context") and "--config" in options:
        return _CLUSTER
    meant = _spell_setting(options, option.lstrip("-"), _value_of(option, words), words)
    return meant and f"Did you mean `{meant}`?"


def _spell_setting(
    options: Collection[str], name: str, value: str, words: Sequence[str], *, is_assignment: bool = False
) -> str:
    """Return the option that sets ``name`` to ``value``; empty if the command has none."""
    if "--set" in options and (param := name.replace("-", "_")) in _params_of(words):
        return f"--set {param}={_quote(value)}"
    if (option := OTHER_NAMES.get(name)) in options:
        return f"{option} {_quote(value)}"
    return f"--set {_quote(f'{name}={value}')}" if is_assignment and "--set" in options else ""


def _params_of(words: Sequence[str]) -> Collection[str]:
    """Return the parameters of the first fault that the command line names."""
    from simian_army.core.plugins.discovery import installed

    faults = installed("fault")
    return next((faults[word].options.params for word in words if word in faults), ())


def _value_of(option: str, words: Sequence[str]) -> str:
    for word, following in zip(words, (*words[1:], "-"), strict=True):
        name, equals, value = word.partition("=")
        if name == option and (equals or not following.startswith("-")):
            return value if equals else following
    return "VALUE"


def _options_of(command: Any) -> set[str]:
    """Return the options worth suggesting. `simian inject` takes its target as an argument, except in a retest."""
    options = {option for parameter in command.params for option in parameter.opts}
    return options - {"--target"} if "--retest" in options else options


def _quote(text: str) -> str:
    return shlex.quote(printable(text))
