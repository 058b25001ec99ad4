"""Warn if faults by hand bypass a limit that the platform team has set for a monkey."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from simian_army.config.plugin_checks import fault_names
from simian_army.core.plugins.by_hand import BY_HAND
from simian_army.core.plugins.discovery import runs_tests

if TYPE_CHECKING:
    from simian_army.config.schema import Settings


def bypassed_limits(settings: Settings) -> Iterator[tuple[str, str, str]]:
    """Yield each approval or blackout that a person can bypass, as (configuration key, problem, suggestion).

    A blackout gets no warning if the fleet has ``safety.by_hand``, because its list of monkeys is then deliberate.
    """
    limits = settings.safety.by_hand_limits
    injecting = {monkey.name for monkey in settings.monkeys if fault_names(monkey) and not runs_tests(monkey.use)}
    for number, monkey in enumerate(settings.monkeys):
        if not (monkey.approval and monkey.name in injecting and any(map(limits.allows, fault_names(monkey)))):
            continue
        needs_operator = monkey.approval.needs_operator
        if limits.approval is None or (needs_operator and not limits.needs_operator):
            problem = f"`simian inject` and game days can bypass the approval that monkey {monkey.name} needs"
            approval = "{by: another-operator}" if needs_operator else "{}"
            suggestion = f"set `approval: {approval}` under `safety.by_hand`, or leave those faults out of its `faults`"
            yield f"monkeys[{number}].approval", problem, suggestion
    if settings.safety.by_hand:
        return
    for number, blackout in enumerate(settings.safety.blackouts):
        if injecting.intersection(blackout.monkeys) and BY_HAND not in blackout.monkeys:
            problem = "`simian inject` and game days can inject faults during this blackout"
            suggestion = f"add {BY_HAND} to this list, or set `safety.by_hand` if that is intended"
            yield f"safety.blackouts[{number}].monkeys", problem, suggestion
