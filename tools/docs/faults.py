"""Generate the fault reference in docs/reference/faults.md."""

import inspect
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from simian_army.core.fault_options import BLAST_RADIUS, NOBODY, STAYS, FaultOptions
from simian_army.core.model.params import Param, show
from simian_army.core.model.resilience.names import TEST_POD
from simian_army.core.plugins.discovery import Plugin
from simian_army.core.plugins.ports.toxiproxy import PARAMS as DISTURBANCES
from simian_army.faults.kubernetes.common.evictions import GRACE
from simian_army.platforms.aws.zonal_shifts import SHIFTS
from tools.built_in import built_in_faults
from tools.docs.tables import DOCS, table

PAGE = DOCS / "reference/faults.md"
STOPS = {NOBODY: "", BLAST_RADIUS: "the whole blast radius (see the previous row)", "target": "the target"}
RETURNS = re.compile(r"^Return (a selector for |selectors for |the number of |what counts as unavailable: )?")
PLATFORMS = {"kubernetes": "Kubernetes", "aws": "AWS", "toxiproxy": "toxiproxy"}


def part(name: str) -> str:
    """Return ``summary PLATFORM``, ``faults PLATFORM``, ``disturbances``, or ``grace``."""
    if name == "disturbances":
        return _parameters(DISTURBANCES)
    if name == "grace":
        return _parameters({"grace": GRACE})
    what, platform = name.split()
    kinds = [plugin for plugin in built_in_faults().values() if _of(plugin).platform == platform]
    if what == "summary":
        return table((f"{PLATFORMS[platform]} target", "held", "momentary"), _summary(kinds))
    return "\n\n".join(map(_section, kinds)) + "\n"


def _of(plugin: Plugin) -> Any:
    """The class of a fault."""
    return plugin.make


def _summary(plugins: Sequence[Plugin]) -> Iterator[Sequence[str]]:
    """Yield a row for each kind of target, with links to its held and its momentary faults."""
    links: dict[str, tuple[list[str], list[str]]] = {}
    for plugin in plugins:
        for target in FaultOptions.of(_of(plugin)).target_kinds:
            held, momentary = links.setdefault(target, ([], []))
            (held if _of(plugin).reversible else momentary).append(f"[`{plugin.name}`](#{plugin.name})")
    for target, (held, momentary) in sorted(links.items()):
        yield target, ", ".join(held), ", ".join(momentary)


def _targets(plugin: Plugin) -> str:
    return ", ".join(FaultOptions.of(_of(plugin)).target_kinds)


def _section(plugin: Plugin) -> str:
    summary, _, notes = (inspect.getdoc(_of(plugin)) or "").partition("\n\n")
    facts = table(("target", _targets(plugin)), [*_facts(plugin), *_parameter_rows(plugin)])
    return "\n\n".join(filter(None, [f"### {plugin.name}", summary.replace("\n", " "), facts, notes]))


def _parameter_rows(plugin: Plugin) -> Iterator[Sequence[str]]:
    """Yield a row for each of a fault's parameters, with links for those that have their own section."""
    if plugin.name == TEST_POD:
        yield "`only` and others", f"the options of `simian test`; `simian plugins {TEST_POD}` lists them"
        return

    parameters = FaultOptions.of(_of(plugin)).params
    disturbs = parameters.items() >= DISTURBANCES.items()
    if disturbs:
        yield "`latency` and others", "all [toxic parameters](#toxic-parameters)"
    for name, param in parameters.items():
        if param == GRACE:
            yield f"`{name}`", "[grace period](#grace-period)"
        elif not disturbs or name not in DISTURBANCES:
            key, values, default, meaning = _parameter((name, param))
            if default and isinstance(param, Param) and not param.required:
                default = f"default {default}"
            details = "; ".join(filter(None, [values, default]))
            yield key, f"({details}) {meaning}" if details else meaning


def _parameters(params: Mapping[str, Any]) -> str:
    return table(("parameter", "values", "default", "meaning"), map(_parameter, params.items()))


def _parameter(named: tuple[str, Any]) -> Sequence[str]:
    name, param = named
    default = "" if param.default in (None, "", []) else f"`{show(param.default)}`"
    return f"`{name}`", param.values, "required" if param.required else default, param.meaning


def _facts(plugin: Plugin) -> Iterator[Sequence[str]]:
    kind = _of(plugin)
    said = plugin.undo_info()
    harms_others = not kind.blast_radius.__qualname__.startswith("KubernetesFault.")  # the method of the base class
    if plugin.options.own_opt_in:
        section = "../guides/opt-in.md#explicit-opt-in"
        yield "opt-in", f"[explicit]({section}): `simian-army/chaos.{plugin.name}`"
    if harms_others and _first(kind.blast_radius):
        yield "must also opt in", _first(kind.blast_radius)
    if down := _down(kind):
        yield "takes down", down
    if said["reversible"]:
        restored = ", ".join(f"`{path}`" for path in said["restores"])
        creates_pod = not restored and kind.platform == "kubernetes" and not hasattr(kind, "fallback_permissions")
        created = " and ".join(getattr(kind, "other_marked_kinds", ())) or ("pod" if creates_pod else "")
        deletes = created and ("cancels the shift" if created == SHIFTS else f"deletes the {created} that it created")
        if restored or deletes:
            yield "revert", "; ".join(filter(None, [restored and f"restores {restored}", deletes]))
        if said["alone"] != STAYS:
            yield "if unattended", said["alone"]


def _first(method: Any) -> str:
    """The first paragraph of a method's own docstring, without the opening words that describe the return type."""
    text = RETURNS.sub("", (method.__doc__ or "").partition("\n\n")[0].strip().rstrip("."))
    return text[:1].lower() + text[1:]


def _down(kind: Any) -> str:
    by = getattr(kind, "unavailable_for", None) or getattr(kind, "most_unavailable", None)
    return _first(by) if by else STOPS[FaultOptions.of(kind).unavailable]
