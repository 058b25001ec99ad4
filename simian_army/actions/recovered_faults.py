"""Check whether the workloads of failed evictions are healthy again. A leader does this, but there may be none."""

from contextlib import suppress

from simian_army.app.context import Context
from simian_army.core.events.event import AuditEvent, HeldFault, Phase
from simian_army.core.events.fault_events import fault_of, run_of
from simian_army.core.events.origin import was_injected_elsewhere
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import replace
from simian_army.ledger.checked_ledger import CheckedLedger


def with_health_check(context: Context) -> Context:
    """Return a context for reading, in which the faults that ``check_recoveries`` finds are over. Nothing is saved."""
    return replace(context, ledger=CheckedLedger.of(context.ledger, check_recoveries(context)))


def close_recovered_faults(context: Context) -> None:
    """Record the ends that ``check_recoveries`` finds. This takes no lease."""
    for end in check_recoveries(context):
        with suppress(SimianError):  # two commands may get here at the same time, and the key admits only one
            context.ledger.append(end)


def check_recoveries(context: Context) -> list[AuditEvent]:
    """Return an unsaved end for each failed momentary fault whose workload is healthy, unless there is a leader.

    A fault whose workload cannot be read stays open.
    """
    with suppress(SimianError):
        intents = _find_unrecovered(context)
        is_reachable = not context.loaded.settings.platforms.embedded  # those platforms belong to another process
        if intents and is_reachable and context.is_led() is False:
            return _check(context, intents)
    return []


def _find_unrecovered(context: Context) -> list[AuditEvent]:
    """Return the intents of the open momentary faults that have an outcome."""
    ledger = context.ledger
    momentary = [intent for intent, _ in ledger.open_faults() if not IntentData.of(intent).is_held]
    judged = {(event.run, event.target) for event in ledger.read_runs({each.run for each in momentary}, Phase.JUDGED)}
    return [intent for intent in momentary if (intent.run, intent.target) in judged]


def _check(context: Context, intents: list[AuditEvent]) -> list[AuditEvent]:
    # `simian status` rarely gets here, and starts faster without the engine.
    from simian_army.app.fleet import build_fleet
    from simian_army.engine.momentary import end_of_momentary
    from simian_army.engine.open_fault import OpenFault
    from simian_army.engine.record import mark_of

    ends = []
    with build_fleet(context) as fleet:
        for intent in intents:
            fault, deadline = fault_of(intent)
            if fault.kind not in fleet.kinds or was_injected_elsewhere(fleet.platforms, intent):
                continue
            run = run_of(intent)
            mark = mark_of(fleet.engine_context, run, fault, deadline, context.loaded.settings.fleet)
            open_fault = OpenFault(HeldFault(run, fault, mark, deadline, until=0.0), is_adopted=True)
            health = fleet.platforms[fault.target.platform].health
            # The fault already has its outcome, so a late observation of its effect would add nothing.
            if update := end_of_momentary(fleet.engine_context, open_fault, health, write=lambda *_events: None):
                _, phase, data = update
                key = f"recovered/{run.id}/{intent.target}"
                ends.append(context.event_factory.create(phase, run, fault.target, data, key=key))
    return ends
