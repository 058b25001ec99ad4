"""The part of ``simian why`` about faults by hand, which is shown if the configuration has ``safety.by_hand``."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from concurrent.futures import Future
from contextlib import suppress
from functools import cache

from simian_army.agent.temporary_monkeys import monkey_of_held_fault
from simian_army.app.fleet import Fleet
from simian_army.cli.common.names import with_short_names
from simian_army.core.events.event import BY_INJECT
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.targets import NamedScope
from simian_army.core.plugins.by_hand import ByHandLimits
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import span
from simian_army.core.util.values import replace
from simian_army.engine.decisions.guards import denials
from simian_army.forecast.why import WORKLOAD_KINDS, MonkeyAnswer, WhyReport
from simian_army.terminal import output


def check_by_hand(fleet: Fleet, target: Target, name: str) -> list[MonkeyAnswer]:
    """Check each permitted fault that applies to a target, or to the workload and Service of the same ``name``."""
    is_workload = target.kind in WORKLOAD_KINDS
    kinds = {*WORKLOAD_KINDS, "service"} if is_workload else {target.kind}
    answers = _report(fleet, kinds, target.scope or "*").about(target, name)
    return [replace(answer, entry=BY_INJECT) for answer in answers if answer.fault]


def find_by_hand(fleet: Fleet, name: str) -> Target | NamedScope | None:
    """Resolve a name among the kinds of target that only faults by hand may affect."""
    kinds = {options.target_kind for options in fleet.kinds.options.values()} - {"configmap", "secret"}
    with suppress(UsageError):
        return _report(fleet, kinds, "*").resolve(name)
    return None


def print_by_hand(limits: ByHandLimits, answers: Sequence[MonkeyAnswer], name: str, *, verbose: bool) -> None:
    """Print the limits, and which faults they and the other guards allow."""
    faults = "any fault" if limits.faults is None else ", ".join(limits.faults) or "no fault"
    approval = ", subject to approval" if limits.approval else ""
    output.say(f"By hand, safety.by_hand permits {faults}, for at most {span(limits.max_hold)}{approval}.", "bold")

    allowed = [answer.fault for answer in answers if answer.allowed]
    if allowed:
        output.say(f"  allowed  {', '.join(allowed)}", "green", hang=11)
    denied = defaultdict[str, list[str]](list)
    for answer in answers:
        for decision in denials(answer.decisions)[: None if verbose else 1]:
            guard = "the fault's own checks" if decision.guard == answer.fault else decision.guard
            denied[f"{guard} ({explain(decision)})" if verbose else guard].append(answer.fault)
    for reason, names in denied.items():
        output.say(f"  DENIED   by {with_short_names(reason)}: {', '.join(names)}", "red", hang=11)
    if denied:
        output.remedy(simian("inject FAULT {} --dry-run", name), "To see all that a fault lacks", 2)


def _report(fleet: Fleet, target_kinds: Collection[str], scope: str) -> WhyReport:
    """Return a report with a temporary monkey for each permitted fault on these kinds of target."""
    monkeys = dict[str, ConfiguredMonkey]()

    @cache
    def find(platform: str, kind: str) -> Sequence[Target]:
        with suppress(PlatformError):  # the fleet may have no permissions for a fault that it never uses
            return fleet.platforms[platform].find(Selector(kind, (scope,)))
        return ()

    for fault in sorted(filter(fleet.monkeys.by_hand.allows, fleet.kinds)):
        kinds = tuple(kind for kind in fleet.kinds.options[fault].target_kinds if kind in target_kinds)
        monkey = monkey_of_held_fault(fleet.monkeys, BY_INJECT, fault)
        if monkey and kinds and not fleet.kinds.is_test(fault):
            search = Future[tuple[list[Target], list[str]]]()
            search.set_result(([target for kind in kinds for target in find(monkey.platform.name, kind)], []))
            # Without selectors, the report lists nothing again.
            monkeys[f"{BY_INJECT} {fault}"] = replace(monkey, name=f"{BY_INJECT} {fault}", selectors=(), begun=search)
    return WhyReport(fleet.engine_context, monkeys)
