"""End a long hold as soon as the ledger shows what a test needs, so that no test races the real clock."""

import math

import pytest

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import HeldFault, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.engine.active_faults import ActiveFaults
from simian_army.measuring import sampling
from simian_army.results.base.measurements import measurement_of


def end_holds(
    monkeypatch: pytest.MonkeyPatch, *, until_measured: bool = False, only_first: bool = False, denied_runs: int = 0
) -> None:
    """Let each fault reach its deadline once the ledger records whether it had an effect.

    With ``until_measured``, a probe must also have been sampled after that. With ``only_first``, later faults stay.
    With ``denied_runs``, that many runs must have had a denial, such as the steps that overlap the fault.
    Unlike ``skip_time``, this also works for a command or an agent, which would take a skip for a freeze.
    """
    is_past_deadline = ActiveFaults.is_past_deadline
    due = set[tuple[str, str]]()

    def at_deadline_once_recorded(faults: ActiveFaults, held: HeldFault, now: float) -> bool:
        ledger = faults.context.ledger
        denied = {event.run for event in ledger.query(phase=Phase.DENIED)} if denied_runs else ()
        may_end = not (only_first and due) and len(denied) >= denied_runs
        if may_end and _is_recorded(ledger, held, until_measured=until_measured):
            due.add(held.key)
        return is_past_deadline(faults, held, math.inf if held.key in due else now)

    monkeypatch.setattr(ActiveFaults, "is_past_deadline", at_deadline_once_recorded)
    monkeypatch.setattr(sampling, "SAVE_EVERY", 0)


def _is_recorded(ledger: Ledger, held: HeldFault, *, until_measured: bool) -> bool:
    looks = [event for event in ledger.query(run=held.run.id) if event.phase in (Phase.OBSERVED, Phase.NO_EFFECT)]
    intents = list(ledger.query(run=held.run.id, phase=Phase.INTENDED))
    if any(IntentData.of(intent).effect_source == "injectors" for intent in intents):
        looks = looks[1:]  # the injector's start is an event of its own
    if not (looks and until_measured):
        return bool(looks)
    later = [event for event in ledger.query(phase=Phase.MEASURED) if event.at > looks[0].at]
    measurements = [measurement_of(event.data) for event in later if event.data.get("probe")]
    during = [measurement.probe for measurement in measurements if measurement.stage == "during"]
    return len(during) > len(set(during))  # a probe's second sample shows that every probe has had its turn
