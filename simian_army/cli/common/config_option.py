"""Collect every ``-c`` option on a command line. By default the parser keeps only the last one."""

import os
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import Destination, set_destination

FOR_SEVERAL_FLEETS = ("status", "halt", "resume", "revert", "coverage")
"""The commands that accept more than one configuration file."""

OPTION_NAMES = ("-c", "--config")


def with_option_for_each_file(words: Sequence[str], commands: Collection[str]) -> list[str]:
    """Rewrite ``-c A B``, which is what a shell makes of ``-c fleets/*.yaml``, as ``-c A -c B``.

    The words after a command that takes only one configuration are left alone, because its argument may be a file too.
    """
    rewritten: list[str] = []
    command = ""
    for number, word in enumerate(words):
        if word == "--" or (command and command not in FOR_SEVERAL_FLEETS):
            return [*rewritten, *words[number:]]
        before_previous, previous = ["", "", *rewritten[-2:]][-2:]
        if previous not in OPTION_NAMES and not word.startswith("-"):
            may_be_name = (command == "revert" and "--all" not in words) or (not command and word in commands)
            if before_previous in OPTION_NAMES and _is_path(word, may_be_name=may_be_name):
                rewritten.append(before_previous)
            else:
                command = command or word
        rewritten.append(word)
    return rewritten


def collect_configs(command: Any) -> None:
    """Make a command and its subcommands collect every ``-c`` option instead of keeping only the last.

    An option before the command name counts too, so ``simian -c a.yaml status -c b.yaml`` uses both files.
    """
    for option in command.params:
        if option.name == "config":
            option.callback = partial(_read_option, is_list=option.multiple)
            if not option.multiple:
                option.multiple = True
                option.default = (option.default,)
                paths = list[Path]
                option.type_descriptor = replace(option.type_descriptor, annotation=paths, validation_annotation=paths)
    for subcommand in getattr(command, "commands", {}).values():
        collect_configs(subcommand)


def add_configs(context: Any, files: Iterable[str | Path]) -> list[Path]:
    """Record these configuration files, and return all the files seen on the command line so far, without duplicates.

    Raises:
        UsageError: several files were given, but the command accepts only one.
    """
    given: dict[str, Path] = context.meta.setdefault(__name__, {})
    for file in files:
        given.setdefault(os.path.abspath(file), Path(file))  # noqa: PTH100 - keep symlinks: the ledger path is relative to the link
    command = context.find_root().invoked_subcommand
    if len(given) > 1 and command not in FOR_SEVERAL_FLEETS and not context.resilient_parsing:
        names = ", ".join(map(str, given.values()))
        raise UsageError(
            f"{command} takes one configuration file, but {len(given)} were given: {names}. "
            "Run the command once for each file. "
            f"Only these commands accept several files: {', '.join(FOR_SEVERAL_FLEETS)}"
        )
    return list(given.values())


def _is_path(word: str, *, may_be_name: bool) -> bool:
    """Return whether a word is a path. The name of a run or command is not, even if a file has the same name."""
    return "/" in word or "." in word or (not may_be_name and os.path.lexists(word))


def _read_option(context: Any, option: Any, values: Iterable[str | Path], *, is_list: bool) -> Path | list[Path]:
    is_typed = context.get_parameter_source(option.name).name == "COMMANDLINE"
    # read the variable directly: for a repeatable option, the parser would split it at spaces
    from_environment = os.environ.get(option.envvar or "")
    defaults = [Path(from_environment)] if from_environment else option.default
    # keep the default object itself, by which a command recognises that no file was named
    files = add_configs(context, values if is_typed else ()) or list(defaults)
    set_destination(Destination(files[0]))  # so that commands suggested in early errors name this file
    return files if is_list else files[0]
