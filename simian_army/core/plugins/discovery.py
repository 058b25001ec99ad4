"""Discover and load installed plug-ins through their entry points: monkeys, faults, guards, notifiers and rules."""

import inspect
import re
from annotationlib import Format
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache, partial
from importlib.metadata import Distribution, EntryPoint, distributions
from typing import Any

from simian_army.core.fault_options import NOTHING_TO_REVERT, STAYS, FaultOptions
from simian_army.core.model.params import Params
from simian_army.core.plugins.optional_methods import HasDefaultFaults, default_fault_of
from simian_army.core.plugins.protocols import FaultKind, Monkey, missing_members
from simian_army.core.util.errors import PluginError
from simian_army.core.util.grouping import group_by
from simian_army.core.util.text import suggest
from simian_army.core.util.threads import TimeLimited
from simian_army.core.util.values import Value, replace

_RENAMED_OPTIONS = {
    "at_most": "most_unavailable",
    "bears": "other_marked_kinds",
    "stops": "unavailable",
    "stops_by": "unavailable_for",
    "sweeps": "affects_daemonset_pod",
    "unfit": "unsuitable_because",
    "unsettles": "degrades",
}
"""Former attributes that disable a fault, because ignoring one would hide its harm from the guards or from a revert."""

KINDS = {
    "monkey": "simian_army.monkeys",
    "fault": "simian_army.faults",
    "guard": "simian_army.guards",
    "notifier": "simian_army.notifiers",
    "rule": "simian_army.rules",
}
"""Maps each kind of plug-in to the entry point group that packages use to register their plug-ins."""

OURS = "simian-army"
"""The name of Simian Army's own Python distribution package."""

CONFORMITY = "conformity"
"""The name of the conformity monkey.

`simian conform` and the `conformity` guard use the same rules as this monkey.
"""

DEFAULT_FAULT = "pod-evict"
"""The fault that is assumed for a workload that no monkey selects."""

_WITHOUT_QUOTES = str.maketrans("", "", "'\"")
_PARAMETER = re.compile(r"^    (\w+): (.*?)(?=^    \w+: |\Z)", re.MULTILINE | re.DOTALL)

IMPORT = 15.0  # seconds allowed for importing a third-party plug-in: large libraries on a cold disk are slow

UNKNOWN_END = f"unknown; assume that {STAYS}"
"""The default ``without_agent`` text for a reversible fault: what happens if both the agent and the watchdog die."""


class Plugin(Value):
    """An installed plug-in.

    ``make`` is the plug-in's class. If the plug-in is unusable, ``make`` is None and ``error`` gives the reason.

    ``about`` is its description, by default the first paragraph of its docstring.
    """

    kind: str
    name: str
    origin: str
    make: Callable[..., Any] | None = None
    error: str = ""
    about: str = ""

    @property
    def is_built_in(self) -> bool:
        """True if Simian Army's own package provides the plug-in."""
        return self.origin.startswith(f"{OURS} ")

    def create_fault_kind(self, port: object) -> FaultKind:
        """Instantiate the fault kind with its platform's client.

        Raises:
            PluginError: the fault kind's constructor failed or took too long.
        """
        make: Any = partial(self.make, port) if self.make else None
        try:
            kind: FaultKind = self.run(make)
        except Exception as error:  # a plug-in may raise anything
            why = describe_error(error)
            raise PluginError(f"cannot initialise the fault plug-in {self.name} from {self.origin}: {why}") from error
        return kind

    def run[T](self, work: Callable[[], T]) -> T:
        """Call a function that runs the plug-in's code. A third party's code gets a time limit, and cannot exit.

        Raises:
            Exception: the call took too long, or raised an error.
        """
        return work() if self.is_built_in else TimeLimited().do(work)

    def create_monkey(self, arguments: Mapping[str, Any], platform: str) -> Monkey:
        """Create a monkey that targets the given platform.

        ``arguments`` is the ``with`` section of the monkey's configuration.
        """
        assert self.make is not None  # noqa: S101 - callers have checked it
        monkey: Monkey = self.make(**{**self.default_arguments(platform), **arguments})
        return monkey

    def default_arguments(self, platform: str) -> Mapping[str, str]:
        """Return a monkey's default arguments for this platform.

        The ``with`` section of the monkey's configuration can override them.
        """
        fault = default_fault_of(self.make, platform)
        return {"fault": fault} if fault else {}

    @property
    def options(self) -> FaultOptions:
        """The optional attributes that a fault plug-in declares on its class.

        If the plug-in is not a fault, or failed to load, all options have their default values.
        """
        return FaultOptions.of(self.make, is_built_in=self.is_built_in)

    def parameters(self) -> Mapping[str, str]:
        """Descriptions of the plug-in's parameters, by name.

        For a fault parameter, the description gives the meaning and allowed values. For any other parameter, it gives
        the type and default.
        """
        if self.make is None:
            return {}
        params = self.options.params if self.kind == "fault" else self.passed_on()
        own = [] if self.kind == "fault" else self.signature()
        return {
            **{name: str(param) for name, param in params.items()},
            **{name: _type_and_default(parameter) for name, parameter in own},
        }

    def explain_parameters(self) -> Iterator[tuple[str, str]]:
        """Yield each parameter's name and help text."""
        own = {} if self.kind == "fault" or self.make is None else dict(self.signature())
        meanings = documented_parameters(self.make)
        for name, text in self.parameters().items():
            if name not in own:
                yield name, text
            else:  # declared in Python as `type = default`
                _, has_default, default = text.partition(" = ")
                is_set = default not in ("None", "''", "{}", "()")
                shown = f"by default {default.translate(_WITHOUT_QUOTES)}" if is_set else ""
                value = shown if has_default else "required"
                meaning = meanings.get(name, "").removesuffix(".")
                yield name, f"{meaning} ({value})" if meaning and value else meaning or value or "not set by default"

    def undo_info(self) -> Mapping[str, Any]:
        """Describe how to undo this plug-in's fault, and list the permissions that the fault needs.

        Return an empty mapping if the plug-in does not provide a fault.
        """
        if self.kind != "fault" or self.make is None:
            return {}
        options = self.options
        return {
            "reversible": bool(options.reversible),
            "restores": list(options.restores),
            "undo": dict(options.undo),
            "alone": options.without_agent or (UNKNOWN_END if options.reversible else NOTHING_TO_REVERT),
            "permissions": [list(permission) for permission in options.permissions],
        }

    def passed_on(self, fault: str = "") -> Params:
        """Return the fault parameters that a user can set on this monkey, which forwards them through ``**params``.

        These are the parameters of ``fault``, and of every fault that the monkey injects by default.
        """
        assert self.make is not None  # noqa: S101 - callers have checked it
        kinds = [parameter.kind for parameter in _parameters_of(self.make).values()]
        if not isinstance(self.make, HasDefaultFaults) or inspect.Parameter.VAR_KEYWORD not in kinds:
            return {}
        faults = [installed("fault").get(name) for name in (fault, *self.make.default_faults.values())]
        declared = [plugin.options.params for plugin in faults if plugin]
        return {name: param for params in declared if isinstance(params, Mapping) for name, param in params.items()}

    def signature(self) -> list[tuple[str, inspect.Parameter]]:
        """Return the named parameters of the plug-in's constructor."""
        assert self.make is not None  # noqa: S101 - callers have checked it
        without_name = (inspect.Parameter.VAR_POSITIONAL, inspect.Parameter.VAR_KEYWORD)
        parameters = _parameters_of(self.make).items()
        return [(name, parameter) for name, parameter in parameters if parameter.kind not in without_name]


def describe_error(error: BaseException) -> str:
    """Return the type and message of a plug-in's error, or only its type if the message cannot be printed."""
    try:
        return f"{type(error).__name__}: {error}"
    except Exception:  # noqa: BLE001 - the plug-in wrote the error's `__str__`
        return type(error).__name__


def documented_parameters(make: object) -> Mapping[str, str]:
    """Return each parameter's description from the ``Args:`` section of a docstring."""
    text = (inspect.getdoc(make) or "").partition("Args:\n")[2].partition("\n\n")[0]
    return {name: " ".join(meaning.split()) for name, meaning in _PARAMETER.findall(text)}


def installed(kind: str) -> Mapping[str, Plugin]:
    """Return all installed plug-ins of one kind, keyed by name. A plug-in that fails to import has ``error`` set.

    Each plug-in is imported on first lookup. If two packages register the same name, neither plug-in can be used.
    """
    return all_installed()[kind]


@cache
def all_installed() -> Mapping[str, Mapping[str, Plugin]]:
    """Return the installed plug-ins of every kind."""
    points = entry_points()
    return {
        kind: _InstalledPlugins(kind, _by_name(point for point in points if point.group == group))
        for kind, group in KINDS.items()
    }


def entry_points() -> Sequence[EntryPoint]:
    """Return the entry points of the packages that provide plug-ins.

    This is twice as fast as ``importlib.metadata.entry_points``, which parses the entry points of every installed
    package.
    """
    packages = [package for package in distributions() if _provides_plugins(package)]
    if len(packages) > 1:  # if two have the same name, Python imports the first one on the path
        packages = [*{package.name: package for package in reversed(packages)}.values()]
    return [point for package in packages for point in package.entry_points]


def _provides_plugins(package: Distribution) -> bool:
    try:
        return "[simian_army." in (package.read_text("entry_points.txt") or "") and bool(package.entry_points)
    except TypeError, ValueError:  # its entry points are malformed, so its plug-ins count as not installed
        return False


def _by_name(points: Iterable[EntryPoint]) -> Mapping[str, Sequence[EntryPoint]]:
    ordered = sorted(points, key=lambda point: (point.name, point.value))
    return group_by(ordered, lambda point: point.name)


class _InstalledPlugins(Mapping[str, Plugin]):
    def __init__(self, kind: str, offered: Mapping[str, Sequence[EntryPoint]]) -> None:
        self.kind = kind
        self.offered = offered
        self.loaded: dict[str, Plugin] = {}

    def __getitem__(self, name: str) -> Plugin:
        if name not in self.loaded:
            self.loaded[name] = _load(self.kind, name, self.offered[name])
        return self.loaded[name]

    def __contains__(self, name: object) -> bool:
        return name in self.offered

    def __iter__(self) -> Iterator[str]:
        return iter(self.offered)

    def __len__(self) -> int:
        return len(self.offered)


def pick(kind: str, name: str) -> Plugin:
    """Return the plug-in with this name.

    Raises:
        PluginError: the plug-in is not installed or cannot be loaded.
    """
    plugin = installed(kind).get(name)
    if plugin is None:
        offered = ", ".join(installed(kind)) or "none"
        raise PluginError(
            f"there is no {kind} named {name}{_after_comma(suggest(name, installed(kind)))} (available: {offered})"
        )
    if plugin.make is None:
        raise PluginError(f"the {kind} {name} from {plugin.origin} cannot be loaded: {plugin.error}")
    return plugin


def runs_tests(monkey: str) -> bool:
    """Return True if the monkey plug-in with this name is built in and declares ``runs_tests``.

    Such a monkey takes its settings from the configuration's ``resilience`` section.
    """
    plugin = installed("monkey").get(monkey)
    return plugin is not None and plugin.is_built_in and getattr(plugin.make, "runs_tests", False)


def _after_comma(suggestion: str) -> str:
    return f", {suggestion}" if suggestion else ""


def _type_and_default(parameter: inspect.Parameter) -> str:
    annotation = "Any" if parameter.annotation is parameter.empty else parameter.annotation
    return annotation if parameter.default is parameter.empty else f"{annotation} = {parameter.default!r}"


def _parameters_of(make: Callable[..., Any]) -> Mapping[str, inspect.Parameter]:
    """Return a constructor's parameters. Their annotations stay text, because they may name types that are absent."""
    return inspect.signature(make, annotation_format=Format.STRING).parameters


def _load(kind: str, name: str, points: Sequence[EntryPoint]) -> Plugin:
    origins = list(dict.fromkeys(_origin(point) for point in points))
    if len(origins) > 1:
        error = f"multiple packages provide this plug-in: {' and '.join(origins)}; uninstall all but one"
        return Plugin(kind, name, ", ".join(origins), error=error)
    plugin = Plugin(kind, name, origins[0])
    load = partial(_import, plugin, points[-1])
    try:
        return load() if plugin.is_built_in else TimeLimited(IMPORT).do(load)
    except Exception as error:  # noqa: BLE001 - a plug-in may raise anything: it is then disabled
        return replace(plugin, error=describe_error(error))


def _import(plugin: Plugin, point: EntryPoint) -> Plugin:
    """Import a plug-in and read its declarations, so that any error in them disables it instead of a later command."""
    make = point.load()
    if not callable(make):
        return replace(plugin, error=f"{point.value} is not a class")
    if plugin.kind == "fault":
        if renamed := [f"{old} to {new}" for old, new in _RENAMED_OPTIONS.items() if hasattr(make, old)]:
            return replace(plugin, error=f"{point.value} uses former names: rename {', '.join(renamed)}")
        if lacks := missing_members(make):
            return replace(plugin, error=f"{point.value} lacks {', '.join(lacks)}: see simian_army.FaultKind")

    imported = replace(plugin, make=make)
    if not plugin.is_built_in and plugin.kind != "rule":
        imported.parameters()
        imported.undo_info()
        imported.options.marked_kinds  # noqa: B018 - every revert reads them
    return imported


def _origin(point: EntryPoint) -> str:
    """Return the name and version of the package that provides the entry point."""
    return _package(point.dist) if point.dist else point.value


@cache
def _package(dist: Distribution) -> str:
    about = dist.metadata  # every access parses the file again
    return f"{about['Name']} {about['Version']}"
