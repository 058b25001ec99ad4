"""Describe the conditions that block new faults: halts, and failed runs that have not been analysed."""

from collections.abc import Iterator, Sequence
from typing import Any

from simian_army.core.events.attempts import Attempt
from simian_army.core.model.entities import Halt
from simian_army.safety.halts.reader import SourceAnswer


def halts_json(answers: Sequence[SourceAnswer]) -> Iterator[dict[str, Any]]:
    """Yield the state of each halt source, such as the ledger or the halt file, as JSON objects.

    There is one object per halt. A source with no halts yields ``halted: false``, and an unreadable source yields
    ``halted: null`` with the error.
    """
    for answer in answers:
        place = {"source": answer.source.name, "where": answer.source.where}
        if answer.trouble:
            yield {**place, "halted": None, "error": answer.trouble, "command": answer.source.command("")}
        elif not answer.halts:
            yield {**place, "halted": False}
        for found in answer.halts:
            why = {"author": found.author, "reason": found.reason, "at": found.at.isoformat(), "scope": found.scope}
            yield {**place, "halted": True, **why, "command": answer.source.command(found.scope)}


def halt_text(halt: Halt) -> str:
    """Return a message that says who halted the fleet, why, and how to lift the halt."""
    return f"{halt}; {halt.ends}" if halt.doubt else f"{halt}. When it is safe to continue, {halt.ends}"


def stopped_groups_json(attempts: Sequence[Attempt]) -> Iterator[dict[str, Any]]:
    """Yield a JSON document for each workload on which new faults are blocked because a run failed."""
    for attempt in attempts:
        if attempt.stopped:
            stopped = {"since": attempt.stopped.since.isoformat(), "outcome": attempt.stopped.outcome}
            is_other = attempt.stopped.only_callers_failed or attempt.stopped.analysed
            group = attempt.blocked[0] if is_other else attempt.group or attempt.target
            yield {"group": group, "run": attempt.run, **stopped}
