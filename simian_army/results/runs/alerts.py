"""Decide whether an expected alert fired and cleared in time, and what that means for a game day's step.

The check is about the alert, so it changes only the step's result, and never a workload's outcome.
"""

from collections.abc import Sequence

from simian_army.core.evidence.alerts import AlertChange, AlertResult
from simian_army.core.model.reasons import Code
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value, replace
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.measurements import Answer
from simian_army.results.base.phrases import duration_text
from simian_army.results.base.result import Result, result, sentence
from simian_army.results.base.run_record import FaultRecord

ALERT_FAILED = "alert failed"
"""The state of a step whose alert did not fire or clear in time, or notified nobody."""

LATEST_READ = 5.0
"""The seconds after a limit in which a read still counts. Probes are read every 2 s, and a response takes time."""

MAX_RECEIVERS = 5  # that a result names

_NOTHING_TO_NOTICE = (Code.NO_EFFECT, Code.EFFECT_UNSEEN, Code.INJECTION_UNKNOWN, Code.NO_TRAFFIC)
"""The outcomes of a fault that may have changed nothing, so that no alert had a reason to fire."""

_TO_FIRE = Advice("Check the alert's rule, the probe's selector, and whether the alert is silenced or inhibited")
_TO_NOTIFY = Advice("Check the alert's routes and time intervals, or the alarm's actions")
_TO_CLEAR = Advice("Check whether the outage has ended, and how long the alert's rule keeps it firing")


class ExpectedAlert(Value):
    """The seconds within which a probe must turn unhealthy after the injection, and healthy after the revert."""

    fires_within: float
    recovers_within: float


def judge_alert(expected: ExpectedAlert, reads: Sequence[Answer], faults: Sequence[FaultRecord]) -> AlertResult:
    """Judge a probe's ``reads`` so far. The step's ``faults`` have ended, and there is at least one."""
    intent = min(fault.injected for fault in faults).timestamp()
    began = min(fault.began for fault in faults).timestamp()
    reverted = max(fault.revert_began or fault.deadline for fault in faults).timestamp()
    limit = expected.fires_within
    probe = reads[0].probe

    before = [read for read in reads if read.sample.at < intent]
    if before and before[-1].sample.fine is False:
        return AlertResult(probe, AlertChange("unknown", limit, detail="it was firing before the fault"))

    is_cut_short = reverted < began + limit
    later = [read for read in reads[len(before) :] if not is_cut_short or read.sample.at <= reverted]
    fired = _find_change(later, began, limit, to_healthy=False)
    if fired.state != "seen" and is_cut_short:
        fired = AlertChange("unknown", limit, detail="the fault ended before the alert's time was up")
    if fired.state == "missed" and all(fault.judgement.coded_detail.code in _NOTHING_TO_NOTICE for fault in faults):
        fired = AlertChange("unknown", limit, detail="the fault may have had no effect")
    if fired.state != "seen":
        return AlertResult(probe, fired)

    fired_at = next(read.sample.at for read in later if read.sample.fine is False)
    afterwards = [read for read in reads if read.sample.at > max(reverted, fired_at)]
    cleared = _find_change(afterwards, reverted, expected.recovers_within, to_healthy=True)
    # Alertmanager may mark a route as muted only when its first notification is due, so the last read counts.
    last_firing = [read for read in later if read.sample.fine is False][-1]
    return AlertResult(probe, fired, cleared, last_firing.routing)


def with_alerts(found: Result, alerts: Sequence[AlertResult]) -> Result:
    """Return a step's result, given that of its run. The alerts lead, unless the run's result is worse."""
    if not alerts:
        return found
    ranked = sorted(alerts, key=lambda alert: ("missed", "unknown", "pending", "seen").index(alert.last_change.state))
    first, *others = (_describe(alert, is_named=len(alerts) > 1) for alert in ranked)
    change = ranked[0].last_change
    if found.kind == "failed" or (found.kind == "inconclusive" and change.state != "missed"):
        return found.with_notes(first, *others)

    own = found.explanation
    notes = (*others, own.with_cause, *own.notes)
    explanation = Explanation(first, sentence(change.detail), own.users, details=own.details, notes=notes)
    if change.state == "missed":
        judged = result("failed", replace(explanation, next=(_advice_for(ranked[0]),)), ALERT_FAILED)
    elif change.state == "seen":
        judged = replace(result("passed", explanation, found.state), qualifier=found.qualifier)
    else:
        judged = result("inconclusive", explanation, "unknown")
    return replace(judged, later=found.later, callers=found.callers, workloads=found.workloads)


def _advice_for(missed: AlertResult) -> Advice:
    if missed.routing and missed.routing.state == "missed":
        return _TO_NOTIFY
    return _TO_CLEAR if missed.cleared else _TO_FIRE


def _find_change(reads: Sequence[Answer], start: float, limit: float, *, to_healthy: bool) -> AlertChange:
    """Return whether a probe reached a state within ``limit`` seconds of ``start``. Only complete reads show a miss."""
    changed = next((read for read in reads if read.sample.fine is to_healthy), None)
    seconds = max(0.0, round(changed.sample.at - start, 1)) if changed else None
    unreadable = ""
    for read in reads:
        if read.sample.at > start + limit + LATEST_READ:
            return AlertChange("unknown", limit, seconds, "the probe was not read when its time was up")
        if read is changed:
            return AlertChange("seen", limit, seconds)
        if read.sample.fine is None:
            unreadable = read.detail
        if read.sample.at >= start + limit:
            return AlertChange("unknown" if unreadable else "missed", limit, seconds, unreadable or read.detail)
    return AlertChange("pending", limit, detail=unreadable or "the check ended before the alert's time was up")


def _describe(alert: AlertResult, *, is_named: bool) -> str:
    subject = f"The alert ({alert.probe})" if is_named else "The alert"
    fired = _describe_change(alert.fired, "fire", "fired", "the injection")
    if alert.cleared is None:
        return f"{subject} {fired}."
    if alert.routing and alert.routing.state == "missed":
        return f"{subject} {fired}, but its notification was not sent."
    if alert.routing and alert.last_change.state == alert.routing.state == "unknown":
        return f"{subject} {fired}, but its notification may not have been sent."
    if alert.routing and alert.routing.receivers:
        noun = "receiver" if len(alert.routing.receivers) == 1 else "receivers"
        fired += f", was routed to the {noun} {join_first(alert.routing.receivers, MAX_RECEIVERS)}"
    conjunction = "and" if alert.cleared.state == "seen" else "but"
    return f"{subject} {fired}, {conjunction} {_describe_change(alert.cleared, 'clear', 'cleared', 'the revert')}."


def _describe_change(change: AlertChange, verb: str, past: str, moment: str) -> str:
    limit = duration_text(change.limit)
    if change.state in ("unknown", "pending"):
        return f"was not seen to {verb} within {limit} of {moment}"
    if change.seconds is None:
        return f"did not {verb} within {limit} of {moment}"
    took = f"{duration_text(change.seconds)} after {moment}"
    return f"{past} {took}" if change.state == "seen" else f"{past} only {took}, although the limit is {limit}"
