"""``simian plugins``: list the installed monkeys, faults, guards, notifiers and rules."""

import inspect
from collections.abc import Iterator
from importlib.metadata import version
from typing import Annotated

import typer

from simian_army.app.guard_tables import LISTED_GUARDS
from simian_army.cli.common.completion import plugin_names
from simian_army.core.plugins.discovery import KINDS, OURS, Plugin, installed
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import suggest_or_list
from simian_army.terminal import output
from simian_army.terminal.options import AsJson


def plugins(
    name: Annotated[
        str,
        typer.Argument(
            help="Show only this plug-in, with its parameters.", metavar="NAME", autocompletion=plugin_names
        ),
    ] = "",
    *,
    as_json: AsJson = False,
) -> None:
    """List the plug-ins: monkeys, faults, guards, notifiers and rules.

    Pass NAME to see one plug-in's parameters and, for a fault, how it is reverted.

    In the configuration, set a plug-in's parameters under `with`. If the `chaos` monkey injects a fault, set that
    fault's parameters under `with.params`.
    """
    found = [*(plugin for kind in KINDS for plugin in installed(kind).values()), *_built_in_guards()]
    names = [plugin.name for plugin in found]
    if name and name not in names:
        raise UsageError(f"there is no plug-in {name}; {suggest_or_list(name, names)}")
    shown = [plugin for plugin in found if name in ("", plugin.name)]
    if as_json:
        for plugin in shown:
            about = {"name": plugin.name, "kind": plugin.kind, "origin": plugin.origin, "error": plugin.error}
            output.dump({**about, "parameters": dict(plugin.parameters()), **plugin.undo_info()})
    elif name:
        for plugin in shown:
            _print_details(plugin)
    else:
        _print_list(shown)


def _built_in_guards() -> Iterator[Plugin]:
    """Yield a ``Plugin`` for each built-in guard, so that the guards can be listed with the installed plug-ins.

    No parameters are listed, because these guards are controlled by ordinary configuration settings.
    """
    origin = f"{OURS} {version(OURS)}"
    for guard in LISTED_GUARDS:
        yield Plugin("guard", str(guard.name), origin, about=first_paragraph(guard))


def _print_list(plugins: list[Plugin]) -> None:
    column = max(len(plugin.name) for plugin in plugins) + 4
    for kind in KINDS:
        named = [plugin for plugin in plugins if plugin.kind == kind]
        if named:
            output.say(f"{kind}s", "bold")
        for plugin in named:
            output.say(f"  {plugin.name:<{column - 2}}{_about(plugin)}", "red" if plugin.error else "", hang=column)
    output.say("Run `simian plugins NAME` to see a plug-in's parameters.")


def _about(plugin: Plugin) -> str:
    """Return the first paragraph of a plug-in's docstring. For a third-party plug-in, add its package name."""
    if plugin.error:
        return f"cannot be used: {plugin.error} (from {plugin.origin})"
    text = plugin.about or first_paragraph(plugin.make)
    return text if plugin.is_built_in else f"{text} (from {plugin.origin})".lstrip()


def first_paragraph(documented: object) -> str:
    """Return the first paragraph of a docstring, on one line."""
    return " ".join((inspect.getdoc(documented) or "").partition("\n\n")[0].replace("``", "`").split())


def _print_details(plugin: Plugin) -> None:
    output.say(f"{plugin.kind} {plugin.name}", "bold")
    for line in (_about(plugin), *_undo(plugin)):
        output.say(f"  {line}", hang=2)
    parameters = list(plugin.explain_parameters())
    if parameters:
        output.say("")
        output.table(("parameter", "meaning"), parameters)


def _undo(plugin: Plugin) -> Iterator[str]:
    about = plugin.undo_info()
    if about and plugin.options.own_opt_in:
        yield f"This fault requires a separate opt-in: simian-army/chaos.{plugin.name}=enabled."
    if about and not about["reversible"]:
        over = (
            "is a one-time action that runs to completion on its own"
            if plugin.options.effect_takes
            else "is a one-time action"
        )
        yield f"The fault {over}, so there is nothing to revert."
    elif about:
        yield f"The fault stays active for the duration set by `hold`. Reverting it {_restored(about['restores'])}."
        yield f"If neither the agent nor the watchdog is running: {about['alone']}."


def _restored(fields: list[str]) -> str:
    return f"restores {', '.join(fields)}" if fields else "removes everything that the fault created"
