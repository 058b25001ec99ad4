"""Check that the configured plug-ins are installed and accept their parameters."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from random import Random
from typing import Any

from simian_army.config.model import LocatedError, fields_of, keys_of
from simian_army.config.monkey_section import MonkeySection
from simian_army.config.observe import NoticeSection
from simian_army.config.safety import GuardPlugin
from simian_army.config.schema import Settings
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.proxy_faults import RESTART_FAULT
from simian_army.core.model.resilience.masking import CREDENTIAL_EXPOSED, carries_credential
from simian_army.core.model.resilience.names import SECRET_HEADERS, TEST_POD
from simian_army.core.plugins.discovery import Plugin, describe_error, installed, pick
from simian_army.core.plugins.optional_methods import HasDefaultFaults, default_fault_of
from simian_army.core.plugins.protocols import Monkey, missing_members
from simian_army.core.util.errors import ParameterError
from simian_army.core.util.text import similar_faults, suggest, suggest_or_list

type Problem = tuple[str, str, str]
"""A problem with a plug-in's parameters, as (key under ``with``, message, suggestion)."""

BESIDE = "move this key up one level, out of `with`"

_ANY_TARGET = Target("", "", "", "", "", "", None, {})


def check_use(kind: str, name: str, arguments: Mapping[str, Any], on: str = "") -> object:
    """Check that a plug-in named in the configuration is installed and accepts its arguments.

    ``arguments`` is the plug-in's ``with`` section. For a monkey, ``on`` is the platform that it runs on.

    If the plug-in is a monkey, return the instance that was created for the check. Otherwise return None.

    Raises:
        LocatedError: the plug-in's configuration is invalid. The exception lists every error.
    """
    plugin = installed(kind).get(name)
    if plugin is None:
        raise _located([_not_installed("", kind, name)])
    # A fault is only named here; its parameters are checked with its monkey. A plug-in that cannot be loaded is not an
    # error: the agent starts without it, so that it can still revert held faults.
    if kind == "fault" or plugin.make is None:
        return None

    try:
        return plugin.run(partial(_check_arguments, plugin, arguments, on))
    except LocatedError:
        raise
    except (
        Exception,
        SystemExit,
    ) as error:  # a halt skips an invalid entry, but a traceback would stop it
        raise _located([("", f"{name} cannot be used: {describe_error(error)}", "")]) from error


def _check_arguments(plugin: Plugin, arguments: Mapping[str, Any], on: str) -> object:
    created, problems = try_to_create(plugin, arguments, on)
    if problems:
        # For a key that belongs next to `with` rather than inside it, suggest moving the key.
        beside = _keys_beside(plugin.kind)
        raise _located([(key, text, BESIDE if key in beside else hint) for key, text, hint in problems])
    if plugin.kind != "monkey":
        return None
    if problems := _fault_problems(plugin, created, arguments, on):
        raise _located(problems)
    return created


def check_use_offline(kind: str, name: str, arguments: Mapping[str, Any], on: str = "") -> object:
    """Like ``check_use``, but check only the names of a notifier's arguments, whose values may be secrets."""
    plugin = installed(kind).get(name)
    if kind != "notifier" or plugin is None or plugin.make is None or _wrong_names(plugin, arguments):
        return check_use(kind, name, arguments, on)
    return None


def _fault_problems(plugin: Plugin, monkey: Monkey, arguments: Mapping[str, Any], on: str) -> list[Problem]:
    """Check that a monkey's faults can be used on its platform and, if so, that their parameters are valid.

    Raises:
        LocatedError: the monkey has no default fault for this platform.
    """
    if unusable := _unusable_faults(monkey.needs.faults, on):
        _check_implied_faults(plugin, arguments, monkey.needs.faults, on)
        return [(_key_of(arguments, fault), text, hint) for fault, text, hint in unusable]
    if default_fault_of(plugin.make, on):
        # The monkey builds its fault's parameters from its own arguments, so check a fault that it proposes. If an
        # error has no key, blame the argument that its message mentions.
        refused = _refused_by_fault(monkey)
        return [(key or _first_named(text, arguments), text, hint) for key, text, hint in refused]
    exposed = _exposed_credentials(arguments) if TEST_POD in monkey.needs.faults else ()
    return [*_wrong_params(arguments), *exposed]


def _check_implied_faults(plugin: Plugin, arguments: Mapping[str, Any], faults: Sequence[str], on: str) -> None:
    """Report unusable ``faults`` as an error in the key ``on``, if the monkey chose them rather than the user.

    Do nothing if the user named a fault, or if one is not installed. The caller reports those errors.

    Raises:
        LocatedError: the monkey cannot run on this platform as it is configured.
    """
    names_a_fault = "fault" in arguments or "faults" in arguments
    if names_a_fault or any(fault not in installed("fault") for fault in faults):
        return

    # Suggest the platforms for which the monkey has a default fault, or else those that its faults need.
    platforms: Collection[str] = plugin.make.default_faults if isinstance(plugin.make, HasDefaultFaults) else ()
    if not platforms:
        platforms = {installed("fault")[fault].options.platform for fault in faults} - {"", on}
    hint = (
        f"set `on` to {' or '.join(sorted(platforms))}, or use a chaos monkey and set `with.fault` to one of "
        f"{', '.join(_faults_on(on))}"
    )
    raise LocatedError([("on", f"the {plugin.name} monkey has no default fault for {on}", hint)])


def _located(problems: Sequence[Problem]) -> LocatedError:
    return LocatedError([(f"with.{key}" if key else "", message, hint) for key, message, hint in problems])


def try_to_create(plugin: Plugin, arguments: Mapping[str, Any], on: str = "") -> tuple[Any, Sequence[Problem]]:
    """Try to create the plug-in, and return ``(instance, problems)``. The instance is None if it was not created.

    Guard plug-ins are not created here; only their parameter names are checked. Otherwise, an error in one guard would
    invalidate the whole configuration and prevent reverts. If a guard fails to load later, every fault is denied.
    """
    problems = _wrong_names(plugin, arguments)
    if problems or plugin.kind == "guard" or plugin.make is None:
        return None, problems
    try:
        created = plugin.make(**{**plugin.default_arguments(on), **arguments})
    except ParameterError as error:
        return None, [(error.key, str(error), error.suggestion)]
    except (ValueError, TypeError) as error:
        return None, [("", str(error), "")]
    except Exception as error:  # noqa: BLE001 - a plug-in may raise anything: it is one mistake in the configuration, not a traceback
        return None, [("", f"{plugin.name} cannot be created: {describe_error(error)}", "")]
    missing = missing_members(created, Monkey) if plugin.kind == "monkey" else []
    if not missing:
        return created, []
    message = f"{plugin.name} does not implement the simian_army.Monkey protocol: it is missing {', '.join(missing)}"
    return created, [("", message, "")]


def _wrong_names(plugin: Plugin, arguments: Mapping[str, Any]) -> list[Problem]:
    known = dict(plugin.signature())
    names = {**known, **plugin.passed_on(str(arguments.get("fault", "")))}
    unknown = [
        (key, f"unknown parameter of {plugin.name}", _hint_for_params(key, arguments, known) or suggest(key, names))
        for key in arguments
        if key not in names
    ]
    missing = [
        (name, f"{plugin.name} requires the parameter {name}", "")
        for name, parameter in known.items()
        if parameter.default is parameter.empty and name not in arguments
    ]
    return unknown or missing


def _hint_for_params(key: str, arguments: Mapping[str, Any], known: Collection[str]) -> str:
    """Return a hint if ``key`` is a parameter of the monkey's fault, and so belongs under ``params``."""
    fault = installed("fault").get(str(arguments.get("fault")))
    params = fault.options.params if fault else None
    if fault and "params" in known and isinstance(params, Mapping) and key in params:
        return f"it is a parameter of {fault.name}, so move it under `params`: params: {{{key}: ...}}"
    return ""


def _keys_beside(kind: str) -> Collection[str]:
    """Return the top-level keys of a monkey, notifier or guard entry. These do not belong in its ``with`` section."""
    sections = {"monkey": MonkeySection, "notifier": NoticeSection, "guard": GuardPlugin}
    return keys_of(fields_of(sections[kind]).values())


def _unusable_faults(faults: Sequence[str], on: str) -> list[Problem]:
    """Return a problem for each fault that is not installed or does not support the platform ``on``.

    Platforms are checked only if all the faults are installed.
    """
    unknown = [fault for fault in faults if fault not in installed("fault")]
    if unknown:
        return [_unknown_fault(fault, on) for fault in unknown]
    return [problem for fault in faults if (problem := _check_platform(fault, on))]


def configured_faults(settings: Settings, platform: str) -> tuple[object, ...]:
    """Return the classes of the faults that the configured monkeys may propose on a platform, without duplicates."""
    names = list[str]()
    for monkey in settings.monkeys:
        if monkey.on == platform:
            names += used_faults(monkey)

    plugins = [installed("fault")[name] for name in names if name in installed("fault")]
    classes = [plugin.make for plugin in plugins if plugin.make is not None]
    return tuple(dict.fromkeys(classes))


def used_faults(section: MonkeySection) -> tuple[str, ...]:
    """Return the names of a monkey's faults, and of the fault that restarts their callers if it does that."""
    return (*fault_names(section), RESTART_FAULT) if section.restart_callers else fault_names(section)


def fault_names(section: MonkeySection) -> tuple[str, ...]:
    """Return the names of the faults that a configured monkey may propose.

    The result is empty if the monkey's plug-in cannot be loaded.
    """
    plugin = installed("monkey").get(section.use)
    return monkey_of(section).needs.faults if plugin and plugin.make else ()


def monkey_of(section: MonkeySection) -> Monkey:
    """Return the monkey for a configuration entry, reusing any instance created during validation.

    Raises:
        PluginError: the monkey's plug-in is not installed, or cannot be loaded.
    """
    created: Monkey | None = section.plugin
    return created or pick("monkey", section.use).create_monkey(section.with_, section.on)


def markable_kinds(settings: Settings, platform: str) -> tuple[str, ...]:
    """Return the kinds of object that the configured faults may mark.

    A mark is a signed annotation or tag that records an active fault on the object.
    """
    kinds = set[str]()
    for fault in configured_faults(settings, platform):
        options = FaultOptions.of(fault)
        if options.reversible:
            kinds.update(options.marked_kinds)
    return tuple(sorted(kinds))


def _not_installed(key: str, kind: str, name: str) -> Problem:
    hint = suggest_or_list(name, installed(kind))
    return key, f"unknown {kind} {name!r}", hint


def _unknown_fault(name: str, platform: str) -> Problem:
    similar = similar_faults(name, _faults_on(platform))
    if not similar:
        return _not_installed(name, "fault", name)
    return name, f"unknown fault {name!r}", f"did you mean {' or '.join(similar)}?"


def _key_of(arguments: Mapping[str, Any], fault: str) -> str:
    """Return the key in a monkey's ``with`` section that names this fault, such as ``faults[0].fault``."""
    for number, entry in enumerate(_listed_faults(arguments)):
        if isinstance(entry, Mapping) and entry.get("fault") == fault:
            return f"faults[{number}].fault"
    return "fault"


def _check_platform(fault: str, on: str) -> Problem | None:
    platform = installed("fault")[fault].options.platform or on
    if not on or platform == on:
        return None
    return (
        fault,
        f"{fault} requires {platform}, but this monkey's platform is {on}",
        f"available: {', '.join(_faults_on(on)) or 'none'}",
    )


def _faults_on(platform: str) -> list[str]:
    return [name for name, plugin in installed("fault").items() if plugin.options.platform == platform]


def _refused_by_fault(monkey: Monkey) -> Iterator[Problem]:
    """Have the monkey propose a fault for a dummy target, and yield a problem for each invalid fault parameter."""
    name = monkey.needs.faults[0]
    plugin = installed("fault")[name]
    is_third_party = not plugin.is_built_in
    for proposed in monkey.propose([_ANY_TARGET], Random("")):  # noqa: S311 - there is only one target
        if isinstance(proposed, Fault):
            yield from plugin.options.find_param_problems(name, proposed.params, allow_unknown=is_third_party)


def _first_named(text: str, arguments: Mapping[str, Any]) -> str:
    """Guess which argument an error message is about, by looking for the argument's name in ``text``.

    Only the text up to the first comma is searched. Return the first name found, or an empty string.
    """
    return next((word for word in text.partition(",")[0].split() if word in arguments), "")


def _wrong_params(arguments: Mapping[str, Any]) -> Iterator[Problem]:
    """Check the fault parameters in a monkey's ``with`` section, and yield a problem for each invalid name or value."""
    for prefix, name, params in _configured_params(arguments):
        if name == TEST_POD and "successors" in params:  # even with `attended: true`, a monkey runs on a schedule
            yield f"{prefix}params.successors", "a monkey cannot replace a route", "use `simian test --successor`"
            continue
        for key, text, hint in installed("fault")[name].options.find_param_problems(name, params):
            yield f"{prefix}params.{key}".rstrip("."), text, hint


def _exposed_credentials(arguments: Mapping[str, Any]) -> Iterator[Problem]:
    """Yield a problem for each header in a ``with`` section that would put a credential into a test pod's spec."""
    headers_by_key = {"headers": arguments.get("headers")}
    for prefix, _, params in _configured_params(arguments):
        headers_by_key[f"{prefix}params.headers"] = params.get("headers")

    for key, headers in headers_by_key.items():
        if not isinstance(headers, Mapping):
            continue
        for name in filter(carries_credential, map(str, headers)):
            hint = (
                "put its whole value in a Secret in each workload's namespace, and annotate the workload with "
                f"{SECRET_HEADERS}={name}=SECRET/KEY"
            )
            yield f"{key}.{name}", f"this header {CREDENTIAL_EXPOSED}", hint


def likely_typos(settings: Settings) -> Iterator[Problem]:
    """Yield the monkeys' fault parameters that are valid, but probably do not mean what their author intended."""
    for number, monkey in enumerate(settings.monkeys):
        for prefix, name, params in _configured_params(monkey.with_):
            for key, text, hint in installed("fault")[name].options.find_likely_typos(name, params):
                yield f"monkeys[{number}].with.{prefix}params.{key}", text, hint


def _configured_params(arguments: Mapping[str, Any]) -> Iterator[tuple[str, str, Mapping[str, Any]]]:
    """Yield the key prefix, name and parameters of each installed fault that has any in a ``with`` section."""
    faults = [(f"faults[{number}].", entry) for number, entry in enumerate(_listed_faults(arguments))]
    for prefix, entry in [("", arguments), *faults]:
        name = str(entry.get("fault"))
        params = entry.get("params")
        if name in installed("fault") and isinstance(params, Mapping):
            yield prefix, name, params


def _listed_faults(arguments: Mapping[str, Any]) -> list[Any] | tuple[Any, ...]:
    faults = arguments.get("faults")
    return faults if isinstance(faults, list | tuple) else ()
