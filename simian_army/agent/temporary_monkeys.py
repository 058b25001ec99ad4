"""Find the monkey for a game day's step, or create a temporary one for a step's fault or for `simian inject`."""

import re
from typing import TYPE_CHECKING

from simian_army.agent.game_day_steps import Step, step_of
from simian_army.agent.manual_fault import ManualFault, MonkeyHold, check_hold
from simian_army.agent.resilience import BY_COMMAND, monkey_for_test
from simian_army.core.events.event import BY_INJECT
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Json, Selector
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.plugins.by_hand import BY_STEP
from simian_army.core.plugins.discovery import pick, runs_tests
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import UsageError
from simian_army.core.util.values import replace
from simian_army.results.base.result import REFUSED
from simian_army.scheduler.monkeys import Monkeys

if TYPE_CHECKING:
    from simian_army.agent.fault_request import FaultRequest


def monkey_for_step(monkeys: Monkeys, step: Step) -> ConfiguredMonkey:
    """Return the monkey that runs a step: the configured monkey that the step names, or a new one for the step's fault.

    Raises:
        UsageError: the step names an unknown monkey or fault, would run resilience tests, or sets a longer fault
            duration (``hold``) than its monkey allows.
    """
    monkey = monkeys.by_name.get(step.monkey)
    if monkeys.kinds.is_test(step.fault) or (monkey and runs_tests(monkey.use)):
        raise UsageError(f"a game day cannot run resilience tests ({step.fault or step.monkey}); use `simian test`")
    only_checks = step.expect == REFUSED  # if no guard denies the fault, the step fails without it
    if step.fault:
        return replace(_monkey_for_fault(monkeys, step, step.entry, step.use), only_checks=only_checks)
    if monkey is None:
        raise UsageError(f"the configuration has no monkey named {step.monkey!r}")
    monkey = replace(monkey, measures=monkey.measures | step.measures, only_checks=only_checks)
    check_hold(step.hold, monkey.plugin.needs.faults, "the step's `hold`", MonkeyHold(monkey.name, monkey.hold))
    return replace(monkey, hold=step.hold or monkey.hold)


def monkey_for_request(monkeys: Monkeys, request: Json) -> ConfiguredMonkey:
    """Return the monkey for a step that a game day has asked the agent to run.

    ``request`` is the step as JSON, as it is stored in the ledger.

    Raises:
        UsageError: the request cannot be read, or ``monkey_for_step`` rejects the step.
    """
    try:
        step = step_of(request)
    except (KeyError, TypeError, ValueError) as error:
        raise UsageError(f"the requested step cannot be read: {error!r}") from error
    return monkey_for_step(monkeys, step)


def monkey_for_injection(monkeys: Monkeys, request: FaultRequest) -> ConfiguredMonkey:
    """Return the monkey that injects a person's fault for `simian inject` or the console.

    Raises:
        UsageError, PluginError: the request is invalid, or its fault is not available.
    """
    request.check(monkeys.platforms)
    options = monkeys.kinds.options.get(request.fault) or FaultOptions()
    monkey = _monkey_for_fault(monkeys, request, BY_INJECT, options.use)
    return replace(monkey, waiver=request.waiver, skips_screening=True)


def monkey_of_held_fault(monkeys: Monkeys, name: str, kind: str) -> ConfiguredMonkey | None:
    """Recreate the temporary monkey that injected an active fault.

    Game day steps, `simian inject` and `simian test` create monkeys that are not in the configuration. Recreating one
    requires only its ``name`` and the ``kind`` of fault, both of which are in the ledger.

    Return None if the monkey is a configured one, or if the step's fault kind is no longer available.
    """
    if name == BY_COMMAND:
        return monkey_for_test(monkeys.kinds)
    if kind not in monkeys.kinds:
        return None
    fault = ManualFault(kind, is_measured=False)
    if name == BY_INJECT:
        return _monkey_for_fault(monkeys, fault, name, monkeys.kinds.options[kind].use)
    prefix, _, use = name.partition("-")
    return _monkey_for_fault(monkeys, fault, name, use) if prefix == BY_STEP else None


def _monkey_for_fault(monkeys: Monkeys, manual: ManualFault, name: str, use: str) -> ConfiguredMonkey:
    kind = monkeys.kinds.get(manual.fault)
    make = pick("monkey", "chaos").make
    if kind is None or make is None:
        raise UsageError(
            f"the fault {manual.fault!r} is not available: its plug-in is not installed, or its platform is not "
            "configured"
        )
    named = re.split("[ /]", manual.target)[0]  # as in `cache sessions` or `cache/sessions`
    options = monkeys.kinds.options[manual.fault]
    is_known = named in options.target_kinds
    return ConfiguredMonkey(
        name=name,
        use=use or "chaos",
        plugin=make(fault=kind.name, params=dict(manual.params)),
        platform=monkeys.platforms[kind.platform],
        selectors=tuple(map(Selector, [named] if is_known else options.usual_target_kinds)),
        hold=manual.hold or monkeys.by_hand.default_hold(options),
        dry_run=False,
        approval=monkeys.by_hand.approval,
        needs_operator=monkeys.by_hand.needs_operator,
        measures=_measures_of(manual, options),
        by_hand=True,
    )


def _measures_of(manual: ManualFault, options: FaultOptions) -> MeasureOptions:
    """Return what a fault by hand measures: its target and the target's callers, unless the request turns that off."""
    if not manual.is_measured:
        return manual.measures
    usual = usual_measures(manual.fault, manual.params, options)
    return replace(manual.measures, traffic=usual.traffic, callers=usual.callers)


def usual_measures(fault: str, params: Json, options: FaultOptions) -> MeasureOptions:
    """Return what a fault by hand measures by default."""
    return MeasureOptions(traffic=not options.stops_service(fault, params), callers=options.has_callers)
