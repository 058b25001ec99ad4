"""The ``game_day_objects`` section of simian.yaml: what teams may use in their own GameDay resources."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta
from typing import Annotated, Any, ClassVar

from simian_army.config.key_types import Duration, Names, NamespacePatterns, Some
from simian_army.config.model import Field, Section
from simian_army.config.steady_state import SteadyStateSection
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.text import suggest_or_list

KEY = "game_day_objects"


class NamedProbe(SteadyStateSection):
    """A named probe that GameDay resources may refer to."""

    FOR_ALL: ClassVar[frozenset[str]] = SteadyStateSection.FOR_ALL | {"namespaces"}

    namespaces: Annotated[NamespacePatterns, Some] = Field(
        default=("*",), description="Namespaces whose GameDays may use this probe."
    )


class GameDayObjects(Section):
    """The monkeys, probes and limits for GameDay custom resources. GameDays are ignored if ``monkeys`` is empty."""

    monkeys: Names = Field(default=(), description="Monkeys that GameDays can run. If empty, GameDays are ignored.")
    probes: Mapping[str, NamedProbe] = Field(default={}, description="Named probes for GameDays and game day files.")
    at_once: int = Field(
        default=4,
        ge=1,
        le=20,
        description="Maximum number of concurrent game days. Each namespace can run only one at a time.",
    )
    per_hour: int = Field(
        default=12, ge=1, le=600, description="Maximum number of game days started per hour in one namespace."
    )
    per_namespace: int = Field(
        default=50,
        ge=1,
        le=500,
        description=(
            "Maximum number of GameDay objects per namespace. "
            "No game day starts in a namespace that exceeds this limit."
        ),
    )
    longest: Duration = Field(
        default=timedelta(hours=4),
        ge=timedelta(minutes=1),
        le=timedelta(days=1),
        description="Maximum duration of a game day, including time spent waiting.",
    )

    def keyed_probes(self) -> dict[str, NamedProbe]:
        """Return the probes, keyed by their path in simian.yaml, such as ``game_day_objects.probes.checkout``."""
        return {f"{KEY}.probes.{name}": probe for name, probe in self.probes.items()}

    def mistakes(self, monkeys: Sequence[Any]) -> Iterator[tuple[str, str, str]]:
        """Yield an error for each configured monkey or probe that a GameDay custom resource cannot use."""
        known = {monkey.name: monkey for monkey in monkeys}
        for number, name in enumerate(self.monkeys):
            where = f"{KEY}.monkeys[{number}]"
            if name not in known:
                yield where, f"unknown monkey {name!r}", suggest_or_list(name, known)
            elif reason := _leaves_namespace(known[name]):
                yield where, f"{name} {reason}", "list only monkeys whose faults are confined to one namespace"
        for where, probe in self.keyed_probes().items():
            queries = [probe.query, *probe.matchers]
            has_target_placeholders = any(query.names - {"namespace"} for query in queries if query)
            if probe.node_pressure or has_target_placeholders:
                why = "this probe requires a target, but game days do not pass a target to their probes"
                yield where, why, "remove `node_pressure` and any placeholders other than $namespace"


def _leaves_namespace(monkey: Any) -> str:
    """Explain why GameDay resources cannot use this monkey, or return an empty string if they can."""
    if monkey.on != "kubernetes":
        return f"runs on {monkey.on}, which has no namespaces"
    if monkey.plugin is None:  # it cannot be loaded, and is disabled
        return ""
    if not monkey.plugin.needs.faults:
        return "injects no faults"
    for fault in monkey.plugin.needs.faults:
        plugin = installed("fault").get(fault)
        # A fault that needs permission to list pods in all namespaces is one that affects a whole node.
        lists_pods_everywhere = plugin and ("list", "", "pods", "") in plugin.options.granted_everywhere()
        if lists_pods_everywhere:
            return f"injects {fault}, which affects a whole node, including pods in other namespaces"
    return ""
