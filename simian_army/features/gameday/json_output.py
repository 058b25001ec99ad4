"""The output of `simian gameday --json`, built entirely from the ledger."""

from datetime import datetime
from typing import Any

from simian_army.results.base.run_record import FaultRecord
from simian_army.results.explain.denials import refusals
from simian_army.results.explain.fault_results import fault_result
from simian_army.results.runs.game_day_progress import GameDayProgress, StepProgress
from simian_army.results.runs.game_days import SKIPPED
from simian_army.results.runs.view import RunStage
from simian_army.results.runs.view_reader import RunViews

NOT_STARTED = "not begun"
SHOWN = 10
"""The maximum number of denials listed for one step."""


def report(day: GameDayProgress, views: RunViews, fleet: str) -> dict[str, Any]:
    """Return a game day's full report as a JSON object."""
    return {
        "gameday": day.id,
        "name": day.name,
        "file": day.file,
        "digest": day.digest,
        "fleet": fleet,
        "by": day.by,
        "begun": _iso(day.started),
        "ended": _iso(day.ended),
        "resumed": day.resumed,
        "dry_run": day.dry_run,
        "stage": RunStage.FINISHED if day.result else RunStage.RUNNING,
        "result": day.result,
        "why": day.why,
        "verdict": day.verdict.as_json(),
        "from": day.first,
        "orders": [
            {
                "order": each.order,
                "step": each.number or None,
                "by": each.by,
                "at": _iso(each.at),
                "reason": each.reason,
            }
            for each in day.orders
        ],
        "steps": [step_report(day, day.step(number), views) for number in range(1, len(day.planned) + 1)],
    }


def step_report(day: GameDayProgress, progress: StepProgress, views: RunViews) -> dict[str, Any]:
    """Return one step's section of the JSON report."""
    planned = day.planned[progress.number - 1]
    view = views.of_step(day, progress)
    result = view.record
    denied = refusals(result.summary)[:SHOWN]
    has_verdict = progress.started or progress.state == SKIPPED
    return {
        "number": progress.number,
        "name": planned.name,
        "what": planned.what,
        "expect": planned.expect,
        "state": progress.state or NOT_STARTED,
        "why": progress.why,
        "stage": view.stage if has_verdict else None,
        "verdict": view.verdict.as_json() if has_verdict else None,
        "runs": list(progress.runs),
        "dry_run": result.dry_run,
        "begun": _iso(progress.started),
        "ended": _iso(progress.ended),
        "injected": [_fault_report(fault) for fault in result.injected],
        "would_be_injected": result.would_be_injected,
        "refused": [
            {"target": target, "guard": guard, "reason": reason.text, "change": change}
            for target, guard, reason, change in denied
        ],
        "spared": [row.data for row in result.summary.not_eligible],
        "other_tries": [step_report(day, each, views) for each in progress.other_tries],
    }


def _fault_report(fault: FaultRecord) -> dict[str, Any]:
    return {
        "target": fault.name,
        "id": fault.target,
        "fault": fault.kind,
        "begun": _iso(fault.injected),
        "ended": _iso(fault.ended),
        "end": fault.end_phase or None,
        "outcome": fault.outcome or None,
        "recovery_seconds": fault.recovery_seconds,
        "detail": fault_result(fault).reason,
    }


def _iso(moment: datetime | None) -> str | None:
    return moment.isoformat() if moment else None
