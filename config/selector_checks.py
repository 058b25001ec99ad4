"""Check that each monkey's selectors are valid for the kinds of object that the monkey targets."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from simian_army.core.errors import ConfigError
from simian_army.core.fault_options import FaultKinds
from simian_army.core.optional_methods import needs_of
from simian_army.core.patterns import Scopes
from simian_army.core.protocols import ConfiguredMonkey, Monkey
from simian_army.core.text import suggest_or_list
from simian_army.platforms.kubernetes.kinds import PLATFORM

if TYPE_CHECKING:
    from simian_army.config import schema
    from simian_army.config.load import LoadedConfig


NODE = "node"
KINDS_ON_NODES = (NODE, "pod")
"""The Kubernetes kinds that can be selected by node or zone."""

ROLLED_OUT = ("pod", "deployment", "statefulset")
"""The target kinds that support ``schedule.after: rollout``."""

NO_SCOPE = ""
"""The value of ``Target.scope`` for objects that have no namespace, such as nodes."""


def _wrong_kinds(section: schema.MonkeyEntry, monkey: Monkey, kinds: FaultKinds) -> Iterator[tuple[str, str]]:
    """Yield ``(message, suggestion)`` for each error in ``select.kinds``."""
    needs = needs_of(monkey, section.on)
    selected = section.select.kinds
    of_faults = {fault: kinds.options[fault].target_kinds for fault in needs.faults}
    possible = list(dict.fromkeys([kind for each in of_faults.values() for kind in each] or needs.kinds))
    unknown = [kind for kind in selected if kind not in possible]
    for kind in unknown:
        yield f"monkey {section.name} does not support targets of kind {kind!r}", suggest_or_list(kind, possible)
    for fault, own in of_faults.items():
        if selected and not unknown and not {*own} & {*selected}:
            yield f"fault {fault} supports none of the listed target kinds", f"add {' or '.join(own)}"


def check_selectors(loaded: LoadedConfig, entries: Mapping[str, ConfiguredMonkey], kinds: FaultKinds) -> None:
    """Raise ``ConfigError`` if a monkey has a setting that does not apply to the kind of object it targets.

    For example, a monkey that targets nodes cannot select them by namespace.
    """
    mistakes = []
    for number, section in enumerate(loaded.settings.monkeys):
        selectors = entries[section.name].selectors if section.name in entries else ()
        if section.select.kinds and section.name in entries:
            wrong = _wrong_kinds(section, entries[section.name].monkey, kinds)
            mistakes += [loaded.mistake(f"monkeys[{number}].select.kinds", *each) for each in wrong]
        not_on_nodes = [
            selector.kind for selector in selectors if selector.placement and selector.kind not in KINDS_ON_NODES
        ]
        if not_on_nodes and section.on == PLATFORM:
            key = f"monkeys[{number}].select.{'nodes' if section.select.nodes else 'zones'}"
            hint = "use `labels`, `names` or `namespaces` instead"
            mistakes.append(loaded.mistake(key, f"{not_on_nodes[0]} targets cannot be selected by node or zone", hint))
        if any(selector.kind == NODE for selector in selectors) and NO_SCOPE not in Scopes(
            (section.select.namespaces,)
        ):
            key = f"monkeys[{number}].select.namespaces"
            problem = "nodes are not namespaced, so `namespaces` would not restrict which nodes are selected"
            hint = "use a separate monkey that selects nodes with `labels`, `names` or `zones`"
            mistakes.append(loaded.mistake(key, problem, hint))
        if section.schedule.after and selectors and not any(selector.kind in ROLLED_OUT for selector in selectors):
            problem = (
                f"`after: rollout` would never trigger, because {selectors[0].kind} targets do not belong to a "
                "Deployment or StatefulSet"
            )
            hint = "use `every`, `cron` or `mtbf`"
            mistakes.append(loaded.mistake(f"monkeys[{number}].schedule.after", problem, hint))
        if section.announce and section.name in entries and not entries[section.name].monkey.needs.faults:
            problem = f"the {section.use} monkey injects no faults, so there is nothing to announce"
            mistakes.append(loaded.mistake(f"monkeys[{number}].announce", problem, "remove it"))
    if mistakes:
        raise ConfigError(mistakes)
