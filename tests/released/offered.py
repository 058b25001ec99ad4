"""Describe the installed version's public interface as JSON.

The tests compare it with `interface.json`. After a release, `python -m tests.released.offered` rewrites that file.
"""

import enum
import importlib
import inspect
import json
import sys
from collections.abc import Iterator, Mapping
from importlib.metadata import distribution
from typing import Any

import typer

from simian_army import SimianError
from simian_army.cli.commands import app
from simian_army.config.five_whys import Analysis
from simian_army.config.gameday import GameDay
from simian_army.config.model import Section
from simian_army.config.schema import Settings
from simian_army.core.fault_options import FaultOptions
from simian_army.core.plugins.discovery import KINDS, installed
from simian_army.engine.decisions.guard_options import GuardOptions
from tests.released.json_schema import schema_of
from tests.released.snapshot import INTERFACE

WIDTH = 120
PUBLIC_MODULES = ("simian_army", "simian_army.testing", "simian_army.copies")
FILES: Mapping[str, type[Section]] = {"simian.yaml": Settings, "a game day": GameDay, "an analysis": Analysis}
WRITTEN_BY_OTHERS = frozenset({"EndsAlone", "FaultKind", "Guard", "Monkey", "Notifier", "World"})
"""Protocols that plug-ins implement: a member or parameter more breaks them, as one less would."""
OPTIONAL = {"FaultKind": FaultOptions.__struct_fields__, "Guard": GuardOptions.__struct_fields__}
"""What such a plug-in may have besides."""

Described = dict[str, Any]


def offered() -> Described:
    """Describe commands, configuration keys, public names, and plug-ins."""
    return {
        "commands": dict(_commands(typer.main.get_command(app), "simian")),
        "keys": {name: dict(_keys(schema_of(model), "")) for name, model in FILES.items()},
        "names": {name: _module(name) for name in PUBLIC_MODULES},
        "plug-ins": _plugins(),
    }


# --- commands


def _commands(command: Any, name: str) -> Iterator[tuple[str, Described]]:
    parameters = [one for one in command.params if one.name != "help"]
    options = [one for one in parameters if one.param_type_name == "option"]
    yield (
        name,
        {
            "arguments": [_input(one) for one in parameters if one.param_type_name == "argument"],
            "options": [{"names": sorted([*one.opts, *one.secondary_opts]), **_input(one)} for one in options],
        },
    )
    for word in command.list_commands(None) if hasattr(command, "list_commands") else ():
        yield from _commands(command.get_command(None, word), f"{name} {word}")


def _input(parameter: Any) -> Described:
    found_input = {
        "required": parameter.required,
        "takes a value": not getattr(parameter, "is_flag", False),
        "several times": parameter.nargs != 1 or getattr(parameter, "multiple", False),
    }
    return {what: True for what, holds in found_input.items() if holds}


# --- configuration keys


def _keys(schema: Described, path: str) -> Iterator[tuple[str, Described]]:
    """Yield each key below a place, such as `monkeys[].schedule.every`."""
    for part in ("anyOf", "oneOf", "allOf", "prefixItems"):
        for one in schema.get(part, ()):
            yield from _keys(one, f"{path}[]" if part == "prefixItems" else path)
    if isinstance(schema.get("items"), dict):
        yield from _keys(schema["items"], f"{path}[]")
    if isinstance(schema.get("additionalProperties"), dict):
        yield from _keys(schema["additionalProperties"], f"{path}.*")
    for key, inner in schema.get("properties", {}).items():
        here = f"{path}.{key}".lstrip(".")
        described: Described = {"required": True} if key in schema.get("required", ()) else {}
        if "default" in inner and not isinstance(inner["default"], dict):
            described["default"] = inner["default"]
        if words := sorted(_words(inner), key=str):
            described["words"] = words
        yield here, described
        yield from _keys(inner, here)


def _words(schema: Described) -> Iterator[Any]:
    """Yield the words that a key accepts, where they are listed."""
    yield from schema.get("enum", ())
    if "const" in schema:
        yield schema["const"]
    for one in schema.get("anyOf", ()):
        yield from _words(one)


# --- names for plug-in authors


def _module(name: str) -> Described:
    module = importlib.import_module(name)
    return {word: _described(word, getattr(module, word)) for word in sorted(module.__all__)}


def _described(name: str, value: Any) -> Described:
    if inspect.ismodule(value):
        return {"is": "module"}
    if inspect.isclass(value):
        return _class(name, value)
    if inspect.isfunction(value):
        return {"is": "function", "parameters": _parameters(value)}
    return {"is": "value", "items": _items(value)} if isinstance(value, tuple) else {"is": "value"}


def _items(value: tuple[Any, ...]) -> list[Any]:
    return [getattr(one, "name", list(one) if isinstance(one, tuple) else one) for one in value]


def _class(name: str, found_class: type) -> Described:
    own = [one for one in found_class.__mro__ if one.__module__.partition(".")[0] not in sys.stdlib_module_names]
    public = importlib.import_module(PUBLIC_MODULES[0])
    words = {word for one in own for word in (*vars(one), *inspect.get_annotations(one)) if not word.startswith("_")}
    methods = {word: method for word in sorted(words) if (method := _method(found_class, word)) is not None}
    described: Described = {
        "is": "class",
        "also a": sorted(one.__name__ for one in own[1:] if hasattr(public, one.__name__)),
        "attributes": sorted(words - methods.keys()),
        "methods": methods,
    }
    if issubclass(found_class, enum.Enum):
        return {**described, "values": {one.name: one.value for one in found_class}}
    if issubclass(found_class, SimianError):
        described["values"] = {"exit_code": found_class.exit_code}
    if name in WRITTEN_BY_OTHERS:
        return {**described, "written by others": True, "optional": OPTIONAL.get(name, ())}
    return (
        described
        if getattr(found_class, "_is_protocol", False)
        else {**described, "parameters": _parameters(found_class)}
    )


def _method(owner: type, name: str) -> dict[str, str] | None:
    """Describe the parameters of a method; None when it is no method."""
    static = inspect.getattr_static(owner, name, None)
    if isinstance(static, classmethod | staticmethod):
        return _parameters(getattr(owner, name))
    if not inspect.isfunction(static):
        return None
    _, *others = _parameters(static).items()  # without self
    return dict(others)


_HOW = {
    inspect.Parameter.POSITIONAL_ONLY: "by position",
    inspect.Parameter.POSITIONAL_OR_KEYWORD: "",
    inspect.Parameter.KEYWORD_ONLY: "by name",
    inspect.Parameter.VAR_POSITIONAL: "any number",
    inspect.Parameter.VAR_KEYWORD: "any names",
}


def _parameters(function: Any) -> dict[str, str]:
    """Describe each parameter in words, such as `optional by name`."""
    if inspect.isclass(function) and issubclass(function, Exception):
        return {"args": "optional any number"}
    found_parameters: dict[str, str] = {}
    for name, parameter in inspect.signature(function).parameters.items():
        several = parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)
        need = "optional" if several or parameter.default is not parameter.empty else "required"
        found_parameters[name] = f"{need} {_HOW[parameter.kind]}".strip()
    return found_parameters


# --- plug-ins


def _plugins() -> Described:
    """Describe the entry points of our own distribution; names in `with:` are those of their parameters."""
    points = distribution("simian-army").entry_points
    described: Described = {"console_scripts": {one.name: [] for one in points.select(group="console_scripts")}}
    for kind, group in KINDS.items():
        described[group] = {
            point.name: sorted(installed(kind)[point.name].parameters()) for point in points.select(group=group)
        }
    return described


# --- the file


def _text(value: Any, indent: str = "") -> str:
    """Write JSON with one line for whatever fits into one, so that people can read it and its changes."""
    line = json.dumps(value)
    if len(indent) + len(line) <= WIDTH or not isinstance(value, dict | list):
        return line
    deeper = indent + "  "
    inner = (
        [f"{json.dumps(key)}: {_text(one, deeper)}" for key, one in value.items()]
        if isinstance(value, dict)
        else [_text(one, deeper) for one in value]
    )
    first, last = "{}" if isinstance(value, dict) else "[]"
    return f"{first}\n{deeper}" + f",\n{deeper}".join(inner) + f"\n{indent}{last}"


if __name__ == "__main__":
    INTERFACE.write_text(_text(offered()) + "\n", encoding="utf-8")
