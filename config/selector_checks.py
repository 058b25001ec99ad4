"""Check that each monkey's selectors are valid for the kinds of object that the monkey targets."""

from collections.abc import Iterator, Mapping
from itertools import chain
from typing import TYPE_CHECKING

from simian_army.core.fault_options import FaultKinds
from simian_army.core.plugins.optional_methods import needs_of, optional_kinds_of
from simian_army.core.plugins.protocols import ConfiguredMonkey, Monkey
from simian_army.core.util.errors import ConfigError
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.text import suggest_or_list
from simian_army.platforms.kubernetes.api.kinds import PLATFORM

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig
    from simian_army.config.monkey_section import MonkeySection


NODE = "node"
KINDS_ON_NODES = (NODE, "pod")
"""The Kubernetes kinds that can be selected by node or zone."""

ROLLED_OUT = ("pod", "deployment", "statefulset")
"""The target kinds that support ``schedule.after: rollout``."""

NO_SCOPE = ""
"""The value of ``Target.scope`` for objects that have no namespace, such as nodes."""


def _wrong_kinds(section: MonkeySection, monkey: Monkey, kinds: FaultKinds) -> Iterator[tuple[str, str]]:
    """Yield ``(message, suggestion)`` for each error in ``select.kinds``.

    The monkey must support every listed kind, and each of its faults must support at least one of them.
    """
    needs = needs_of(monkey, section.on)
    selected = section.select.kinds
    kinds_by_fault = {fault: kinds.options[fault].target_kinds for fault in needs.faults}
    kinds_of_faults = list(chain.from_iterable(kinds_by_fault.values()))
    supported = list(dict.fromkeys(kinds_of_faults or needs.kinds))  # a monkey without faults declares its own
    if selected and not needs.faults:
        every_kind = {kind for options in kinds.options.values() for kind in options.target_kinds}
        supported += [kind for kind in optional_kinds_of(monkey, section.on, every_kind) if kind not in supported]

    unsupported = [kind for kind in selected if kind not in supported]
    for kind in unsupported:
        yield f"monkey {section.name} does not support targets of kind {kind!r}", suggest_or_list(kind, supported)
    if unsupported or not selected:
        return

    for fault, target_kinds in kinds_by_fault.items():
        if set(target_kinds).isdisjoint(selected):
            yield f"fault {fault} supports none of the listed target kinds", f"add {' or '.join(target_kinds)}"


def check_selectors(loaded: LoadedConfig, monkeys: Mapping[str, ConfiguredMonkey], kinds: FaultKinds) -> None:
    """Raise ``ConfigError`` if a monkey has a setting that does not apply to the kind of object it targets.

    For example, a monkey that targets nodes cannot select them by namespace.
    """
    mistakes = []
    for number, section in enumerate(loaded.settings.monkeys):
        monkey = monkeys.get(section.name)
        if monkey is None:
            continue
        for key, problem, hint in _check_monkey(section, monkey, kinds):
            mistakes.append(loaded.mistake(f"monkeys[{number}].{key}", problem, hint))
    if mistakes:
        raise ConfigError(mistakes)


def _check_monkey(
    section: MonkeySection, monkey: ConfiguredMonkey, kinds: FaultKinds
) -> Iterator[tuple[str, str, str]]:
    """Yield ``(key, message, suggestion)`` for each of a monkey's settings that does not suit its kinds of target."""
    if section.select.kinds:
        for problem, hint in _wrong_kinds(section, monkey.plugin, kinds):
            yield "select.kinds", problem, hint

    placed_kinds = [selector.kind for selector in monkey.selectors if selector.placement]  # by node or zone
    not_on_nodes = [kind for kind in placed_kinds if kind not in KINDS_ON_NODES]
    if not_on_nodes and section.on == PLATFORM:
        key = "select.nodes" if section.select.nodes else "select.zones"
        problem = f"{not_on_nodes[0]} targets cannot be selected by node or zone"
        yield key, problem, "use `labels`, `names` or `namespaces` instead"

    target_kinds = [selector.kind for selector in monkey.selectors]
    # Nodes have no namespace (NO_SCOPE), so reject `namespaces` patterns that would require one.
    if NODE in target_kinds and NO_SCOPE not in Scopes((section.select.namespaces,)):
        problem = "nodes are not namespaced, so `namespaces` would not restrict which nodes are selected"
        hint = "use a separate monkey that selects nodes with `labels`, `names` or `zones`"
        yield "select.namespaces", problem, hint

    has_rollouts = any(kind in ROLLED_OUT for kind in target_kinds)
    if section.schedule.after and target_kinds and not has_rollouts:
        problem = (
            f"`after: rollout` would never trigger, because {target_kinds[0]} targets do not belong to a "
            "Deployment or StatefulSet"
        )
        yield "schedule.after", problem, "use `every`, `cron` or `mtbf`"

    if section.announce and not monkey.plugin.needs.faults:
        yield "announce", f"the {section.use} monkey injects no faults, so there is nothing to announce", "remove it"
