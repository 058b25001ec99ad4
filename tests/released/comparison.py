"""Compare a release's public interface with the current one, as described by `offered.py`.

Each incompatibility is reported on one line. Additions are allowed.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

Described = Mapping[str, Any]


def problems(released: Described, today: Described) -> Iterator[str]:
    """Yield everything that is gone or has become incompatible."""
    yield from _each(released["commands"], today["commands"], "command `{}`", _command)
    for file, keys in released["keys"].items():
        yield from _each(keys, today["keys"].get(file, {}), f"{file}: key {{}}", _key)
    for module, names in released["names"].items():
        yield from _each(names, today["names"].get(module, {}), f"{module}.{{}}", _name)
    for group, plugins in released["plug-ins"].items():
        yield from _each(plugins, today["plug-ins"].get(group, {}), f"entry point {{}} of {group}", _plugin)


def _each(
    released: Described, today: Described, words: str, compare: Callable[[str, Any, Any], Iterator[str]]
) -> Iterator[str]:
    for name, one in released.items():
        what = words.format(name)
        if name in today:
            yield from compare(what, one, today[name])
        else:
            yield f"{what} is gone"


# --- commands


def _command(what: str, released: Described, today: Described) -> Iterator[str]:
    before = released["arguments"]
    now = today["arguments"]
    if len(now) < len(before):
        yield f"{what} takes {len(now)} arguments, and took {len(before)}"
    for number, argument in enumerate(now):
        yield from _input(f"{what}: argument {number + 1}", before[number] if number < len(before) else {}, argument)
    known = _by_name(released["options"])
    there = _by_name(today["options"])
    yield from _each(known, there, f"{what}: option {{}}", _input)
    for option in today["options"]:
        if option.get("required") and not known.keys() & set(option["names"]):
            yield f"{what} now needs {option['names'][0]}"


def _by_name(options: list[Described]) -> dict[str, Described]:
    return {name: option for option in options for name in option["names"]}


def _input(what: str, released: Described, today: Described) -> Iterator[str]:
    if released and released.get("takes a value") != today.get("takes a value"):
        yield f"{what} {'now' if today.get('takes a value') else 'no longer'} takes a value"
    if today.get("required") and not released.get("required"):
        yield f"{what} is now required"
    if released.get("several times") and not today.get("several times"):
        yield f"{what} can no longer be given several times"


# --- configuration keys


def _key(what: str, released: Described, today: Described) -> Iterator[str]:
    if today.get("required") and not released.get("required"):
        yield f"{what} is now required"
    elif "default" in released and _unpinned(today.get("default")) != _unpinned(released["default"]):
        yield f"{what} now defaults to {today.get('default')!r} instead of {released['default']!r}"
    for word in released.get("words", ()):
        if word not in today.get("words", (word,)):
            yield f"{what} no longer accepts {word!r}"


def _unpinned(default: object) -> str:
    """Return a default without its digest, if it is an image: pinning a tag is compatible."""
    return str(default).partition("@sha256:")[0]


# --- names for plug-in authors


def _name(what: str, released: Described, today: Described) -> Iterator[str]:
    if released["is"] != today["is"]:
        yield f"{what} was a {released['is']}, and is a {today['is']}"
    elif released["is"] == "class":
        yield from _class(what, released, today)
    elif released["is"] == "function":
        yield from _parameters(what, released["parameters"], today["parameters"])
    for item in released.get("items", ()):
        if item not in today.get("items", ()):
            yield f"{what} no longer holds {item}"


def _class(what: str, released: Described, today: Described) -> Iterator[str]:
    for base in released["also a"]:
        if base not in today["also a"]:
            yield f"{what} is no longer a {base}"
    for name, value in released.get("values", {}).items():
        if today["values"].get(name, value) != value:
            yield f"{what}.{name} is {today['values'][name]!r}, and was {value!r}"
    if "parameters" in released:
        yield from _parameters(what, released["parameters"], today["parameters"])
    before = _members(released)
    now = _members(today)
    still_read = {name: None for name in today.get("optional", ()) if name in before}
    yield from _each(before, still_read | now, f"{what}.{{}}", _member)
    if released.get("written by others"):
        yield from _new_members(what, before, now)


def _members(described: Described) -> dict[str, Any]:
    """Map each method to its parameters, and each attribute to None."""
    return {**dict.fromkeys(described["attributes"]), **described["methods"]}


def _member(what: str, released: Mapping[str, str] | None, today: Mapping[str, str] | None) -> Iterator[str]:
    if released is not None and today is None:
        yield f"{what} can no longer be called"
    elif released is not None and today is not None:
        yield from _parameters(what, released, today)


def _new_members(what: str, released: Described, today: Described) -> Iterator[str]:
    """Yield what the product would use of a plug-in although no plug-in of the release has it."""
    for name, parameters in today.items():
        if name not in released:
            yield f"{what}.{name} is new: released plug-ins lack it"
        elif parameters:
            for parameter in parameters.keys() - (released[name] or {}).keys():
                yield f"{what}.{name}: parameter {parameter} is new: released plug-ins do not take it"


def _parameters(what: str, released: Mapping[str, str], today: Mapping[str, str]) -> Iterator[str]:
    order = [name for name, how in today.items() if "by name" not in how]
    for position, (name, how) in enumerate(released.items()):
        now = today.get(name)
        if now is None:
            yield f"{what}: parameter {name} is gone"
        elif "required" in now and "required" not in how:
            yield f"{what}: parameter {name} is now required"
        elif "by name" not in how and order[position : position + 1] != [name]:
            yield f"{what}: parameter {name} can no longer be given at position {position + 1}"
    for name, how in today.items():
        if name not in released and "required" in how:
            yield f"{what} needs the new parameter {name}"


# --- plug-ins


def _plugin(what: str, released: list[str], today: list[str]) -> Iterator[str]:
    for name in released:
        if name not in today:
            yield f"{what}: no parameter {name}"
