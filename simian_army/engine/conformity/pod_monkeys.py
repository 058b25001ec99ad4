"""Use a workload's manifest to determine which faults its pods may receive. This avoids listing thousands of pods."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Protocol, runtime_checkable

from msgspec import Struct, field

from simian_army.core.model.entities import Decision, Fault, Level, Selector, Target
from simian_army.core.model.kubernetes.label_selectors import compile_query
from simian_army.core.plugins.discovery import DEFAULT_FAULT
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value, replace
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.guard_options import GuardOptions
from simian_army.engine.decisions.guards import ask_guard
from simian_army.engine.screen import OPT_IN, early_guards

POD_LABELS = "spec.template.metadata.labels"
DEFAULT_USE = "chaos"
BUDGET = "budget"
QUORUM = "quorum"
MANY = 1000
"""A stand-in for the number of pods in a namespace.

The budget guard needs a pod count, but this module never lists pods. The value is large enough that even a 1% budget
allows a fault.
"""


class PodMonkey(Value):
    """A configured monkey that injects faults into pods.

    - ``selects(pod)`` returns whether the pod matches the monkey's selectors.
    - ``denial(fault)`` returns the first decision that denies the fault, or None. It runs only the guards that can
      decide from the target alone.
    """

    monkey: ConfiguredMonkey
    selects: Callable[[Target], bool]
    denial: Callable[[Fault], Decision | None]


def find_pod_monkeys(context: CheckContext) -> Sequence[PodMonkey]:
    """Return the configured monkeys that inject faults into pods. Monkeys in dry-run mode are left out."""
    monkeys = list[PodMonkey]()
    for monkey in context.monkeys.values():
        if not monkey.plugin.needs.faults or context.is_dry_run(monkey):
            continue
        pod_selectors = [selector for selector in monkey.selectors if selector.kind == "pod"]
        monkeys += [
            PodMonkey(monkey, matcher_of(selector), early_guards(context, monkey)) for selector in pod_selectors
        ]
    return monkeys


def pod_of(workload: Target) -> Target:
    """Build a synthetic pod for the workload, with the labels and owners that guards need to check eligibility."""
    labels = workload.facts.get(POD_LABELS)
    kind = workload.group.removeprefix(f"{workload.scope}/").partition("/")[0]
    return replace(
        workload,
        kind="pod",
        name=f"{workload.name}-0",
        labels=labels if isinstance(labels, Mapping) else {},
        levels=(Level(kind, workload.name, workload.labels), *workload.levels),
        replaced=True,
    )


def is_opted_in(context: CheckContext, pod: Target) -> bool:
    """Return True if the pod has opted in to faults.

    A pod can opt in to some monkeys and faults but not others. This function checks only the default combination: an
    eviction by a ``chaos`` monkey.
    """
    scene = Scene(context.clock.now(), context.fleet, DEFAULT_USE, "", Fault(DEFAULT_FAULT, pod))
    return any(ask_guard(guard, scene).allowed for guard in context.guards if guard.name == OPT_IN)


@runtime_checkable
class SizeGuard(Protocol):
    """A guard that can predict its decision from the size of the target's group alone."""

    def denial_by_size(self, fault: Fault, replicas: int) -> Decision | None:
        """Return the denial that a fault would get even if all ``replicas`` of its target's group were ready."""


def denial_by_size(context: CheckContext, fault: Fault, replicas: int) -> Decision | None:
    """Return the quorum guard's denial if a group of this size may never lose a replica. 0 means an unknown size."""
    quorum = next((guard for guard in context.guards if guard.name == QUORUM), None)
    depends_on_params = context.kinds.options[fault.kind].unavailable_for is not None
    if not replicas or depends_on_params or not isinstance(quorum, SizeGuard):
        return None
    denial = quorum.denial_by_size(fault, min(replicas, MANY))
    return denial and replace(denial, setting=GuardOptions.of(quorum).setting)


class ReplicaBudget(Struct):
    """Checks whether workloads have enough replicas for ``safety.budget`` and ``safety.quorum`` to allow one fault.

    Earlier faults are ignored, so one allowed decision holds for all workloads of that size.
    """

    context: CheckContext
    _allowed: set[tuple[str, str, int]] = field(default_factory=set)

    def is_large_enough(self, pod: Target) -> bool:
        """Return whether the pod's workload can lose a pod to an eviction; True if its replica count is unknown."""
        now = self.context.clock.now()
        fleet = self.context.fleet
        return self.denial(Scene(now, fleet, DEFAULT_USE, "", Fault(DEFAULT_FAULT, pod))) is None

    def denial(self, scene: Scene) -> Decision | None:
        """Return a guard's denial if the target pod's workload has too few replicas, and None otherwise."""
        pod = scene.fault.target
        replicas = pod.facts.get("replicas")
        if not isinstance(replicas, int):
            return None
        key = (scene.entry, scene.fault.kind, replicas)
        if key in self._allowed:
            return None

        # The guard needs pod counts, but no pods were listed. Assume one copy of the pod per replica, and a namespace
        # so large (MANY) that only the workload's size can cause a denial.
        scene = replace(scene, peers=(pod,) * min(replicas, MANY), scope_size=MANY)
        for guard in self.context.guards:
            if guard.name != BUDGET:
                continue
            decision = ask_guard(guard, scene)
            if not decision.allowed:
                return decision
        if denial := denial_by_size(self.context, scene.fault, replicas):
            return denial
        self._allowed.add(key)
        return None


def commands_for(monkeys: Sequence[PodMonkey], pod: Target, workload: Target) -> Mapping[str, str]:
    """Return the `simian once` commands that a user could run against this workload, keyed by fault kind."""
    name = f"{workload.scope}/{workload.name}"
    faults = list(_faults_for(monkeys, pod))
    commands: dict[str, str] = {}
    for kind, monkey, has_several_faults in reversed(faults):  # so that the first monkey with each fault wins
        if has_several_faults:
            commands[kind] = simian("once {} --fault {} --target {}", monkey, kind, name)
        else:
            commands[kind] = simian("once {} --target {}", monkey, name)
    return commands


def _faults_for(monkeys: Sequence[PodMonkey], pod: Target) -> Iterator[tuple[str, str, bool]]:
    """Yield ``(fault kind, monkey name, has_several_faults)`` for each fault that may be injected into the pod.

    ``has_several_faults`` is True if the monkey can inject more than one kind of fault.
    """
    for pod_monkey in monkeys:
        monkey = pod_monkey.monkey
        if monkey.platform.name == pod.platform and pod_monkey.selects(pod):
            kinds = monkey.plugin.needs.faults
            for kind in kinds:
                if pod_monkey.denial(Fault(kind, pod)) is None:
                    yield kind, monkey.name, len(kinds) > 1


def matcher_of(selector: Selector) -> Callable[[Target], bool]:
    """Return a function that tests whether a target matches the selector. The target's kind is not checked.

    A selector that filters by node or zone never matches, because the target may be built from a workload's manifest,
    which does not show where the pods run.
    """
    scopes = Scopes((selector.scopes,))
    names = Scopes((selector.names,))
    matches = compile_query(selector.labels)
    # Test labels first: they are the most selective, and this runs for thousands of pods.
    return lambda target: (
        not selector.placement and matches(target.labels) and target.scope in scopes and target.name in names
    )
