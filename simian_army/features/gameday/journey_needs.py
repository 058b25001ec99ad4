"""Collect the settings, permissions and labels that a journey's game day lacks, in the form in which users add them."""

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import partial

from msgspec import Struct, field

from simian_army.app.cluster import KUBERNETES, kubernetes_of
from simian_army.app.fleet import Fleet
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.journeys import OUTAGE_FAULT
from simian_army.core.model.proxy_faults import RESTART_FAULT
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.printed_commands import kubectl, simian
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value, replace
from simian_army.engine.check import allows_fault
from simian_army.engine.decisions.advice import place_to_label
from simian_army.engine.decisions.guards import ask_guards, denials
from simian_army.engine.screen import OPT_IN

CHAOS = "simian-army/chaos"


class _Place(Value):
    """An object to label, such as ``deployment/cart``."""

    namespace: str
    name: str


class JourneyNeeds(Struct):
    """Collects the needs of one journey's steps. ``faults`` are the kinds that they inject, including restarts."""

    fleet: Fleet
    journey: str
    faults: set[str] = field(default_factory=set)
    _namespaces: set[str] = field(default_factory=set)
    _labels: defaultdict[_Place, set[tuple[str, str]]] = field(default_factory=partial(defaultdict, set))

    def add(self, monkey: ConfiguredMonkey, fault: Fault, targets: Sequence[Target]) -> None:
        """Note that these targets must allow a fault."""
        context = self.fleet.engine_context
        self.faults.add(fault.kind)
        guards = [guard for guard in context.guards if guard.name == OPT_IN]
        for target in targets:
            self._namespaces.add(target.scope)
            aimed = replace(fault, target=target)
            scene = Scene(context.clock.now(), context.fleet, monkey.use, monkey.name, aimed, by_hand=True)
            for fix in filter(None, (denial.fix for denial in denials(ask_guards(guards, scene)))):
                kind, name = place_to_label(target, fix)
                if kind == "Namespace":  # there, the label would opt in every neighbour too
                    kind, name = place_to_label(target, replace(fix, place=("", "")))
                keys = [fix.key, *fix.kept]
                if fix.key.startswith(f"{CHAOS}."):
                    keys += self._labels_to_keep(monkey, target)
                self._labels[_Place(target.scope, f"{kind.lower()}/{name}")].update((key, fault.kind) for key in keys)

    def label_commands(self) -> list[str]:
        """Return one command for each set of labels in each namespace."""
        objects = defaultdict[tuple[str, tuple[str, ...]], list[str]](list)
        for place, needed in self._labels.items():
            # Once an object has a label for one fault, its general label no longer allows the others.
            is_specific = any(key.startswith(f"{CHAOS}.") for key, _ in needed)
            keys = {f"{key}.{fault}" if key == CHAOS and is_specific else key for key, fault in needed}
            for_chaos = {key for key in keys if key.startswith(CHAOS)}
            for labels in filter(None, (for_chaos, keys - for_chaos)):
                objects[place.namespace, tuple(sorted(labels))].append(place.name)
        return [
            kubectl("label --namespace {} {} {} --overwrite", namespace, names, [f"{key}=enabled" for key in keys])
            for (namespace, keys), names in objects.items()
        ]

    @property
    def lacks_cluster_uid(self) -> bool:
        """True if real faults would be denied, because the configuration does not identify its cluster."""
        section = self.fleet.context.loaded.settings.platforms.kubernetes
        return section is not None and not (section.cluster_uid or section.embedded)

    def settings(self) -> list[str]:
        """Return the lines of YAML to merge into the configuration. Each list is complete, because none is merged."""
        settings = self.fleet.context.loaded.settings
        cluster = kubernetes_of(self.fleet.platforms)
        lines = list[str]()
        if not (cluster and self.faults):
            return lines
        if settings.dry_run:
            lines.append("dry_run: false  # the configured monkeys will then inject faults too")
        if self.lacks_cluster_uid:
            lines += ["platforms:", f"  kubernetes: {{cluster_uid: {json.dumps(cluster.identities()[0].id)}}}"]
        allowed = settings.safety.by_hand_limits.faults
        if allowed is not None and not self.faults.issubset(allowed):
            lines += ["safety:", f"  by_hand: {{faults: {_yaml_list([*allowed, *sorted(self.faults)])}}}"]
        if OUTAGE_FAULT in self.faults and not settings.journeys[self.journey].outages:
            lines += ["journeys:", f"  {self.journey}: {{outages: true}}"]
        return lines

    def values(self) -> list[str]:
        """Return the lines of YAML to merge into the chart's values."""
        settings = self.settings()
        lines = ["config:", *(f"  {line}" for line in settings)] if settings else []
        if self._without_permissions(sorted(self.faults)):
            # The agent cannot read its values, so the list repeats the faults that people and monkeys can inject today.
            monkeys = self.fleet.engine_context.monkeys.values()
            scheduled = {name for monkey in monkeys for name in monkey.plugin.needs.faults}
            usable = [
                name
                for name in self._kinds()
                if self._is_allowed_by_hand(name) or self.fleet.kinds.is_test(name) or name in scheduled
            ]
            denied = self._without_permissions(usable)
            granted = [name for name in usable if name not in denied]
            faults = _yaml_list([*granted, *sorted(self.faults)])
            lines += ["rights:", f"  faults: {faults}  # keep any other faults that you already list"]
        return lines

    def rbac_command(self) -> str:
        """Return the command that prints the missing permissions, for a fleet without the chart; empty if none is."""
        missing = self._without_permissions(sorted(self.faults))
        return simian("rbac" + " --fault {}" * len(missing), *missing) if missing else ""

    def other_settings(self) -> list[str]:
        """Return the missing settings whose values only the user knows, such as an image."""
        cluster = kubernetes_of(self.fleet.platforms)
        if cluster is None:
            return []
        texts = (text for name in sorted(self.faults) for text in cluster.missing_settings(self.fleet.kinds[name]))
        return list(dict.fromkeys(texts))

    def _labels_to_keep(self, monkey: ConfiguredMonkey, target: Target) -> Iterator[str]:
        """Yield the labels of the faults that a workload's first label for a single fault would turn off."""
        own_labels = [target.labels, *(level.labels or {} for level in target.levels if level.kind != "Namespace")]
        if any(key.startswith(f"{CHAOS}.") for labels in own_labels for key in labels):
            return
        context = self.fleet.engine_context
        scheduled = [each for each in context.monkeys.values() if each.use == "chaos"]
        ways = [(each, name) for each in scheduled for name in each.plugin.needs.faults]
        for name in filter(self._is_allowed_by_hand, self._kinds()):
            options = self.fleet.kinds.options[name]
            if options.use == "chaos" and not options.is_test and options.target_kind != "job":
                ways.append((monkey, name))
        if any(each.measures.restart_callers for each in context.monkeys.values()):
            ways.append((monkey, RESTART_FAULT))
        for way, name in ways:
            # A pod's general opt-in covers an outage too, but only the workload's owner may choose that label.
            is_kept = way.platform.name == KUBERNETES and not self.fleet.kinds.options[name].needs_journey
            if is_kept and allows_fault(context, way, Fault(name, target), target):
                yield f"{CHAOS}.{name}"

    def _kinds(self) -> list[str]:
        return sorted(name for name, options in self.fleet.kinds.options.items() if options.platform == KUBERNETES)

    def _is_allowed_by_hand(self, fault: str) -> bool:
        return self.fleet.monkeys.by_hand.allows(fault)

    def _without_permissions(self, faults: Sequence[str]) -> list[str]:
        cluster = kubernetes_of(self.fleet.platforms)
        if cluster is None or not self._namespaces:
            return []
        namespace = min(self._namespaces)  # a fleet has the same permissions in all of its namespaces
        describe = partial(cluster.describe_missing_permissions, namespace=namespace)
        checks = {name: in_background(partial(describe, self.fleet.kinds[name])) for name in faults}
        return [name for name, check in checks.items() if check.result()]


def _yaml_list(names: Sequence[str]) -> str:
    return f"[{', '.join(dict.fromkeys(names))}]"
