"""Attribute a fault's outcome to its callers, so that a dependency is not blamed when only a caller failed."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from simian_army.core.events import BAD, AuditEvent
from simian_army.core.payloads import OutcomeData
from simian_army.core.reasons import Code
from simian_army.core.values import replace
from simian_army.results.measurements import Conclusion
from simian_army.results.record import HARM


def with_measured_callers(
    judged: AuditEvent, conclusion: Conclusion, caller_by_probe: Mapping[str, str], tolerated: Collection[str]
) -> AuditEvent:
    """Return a fault's JUDGED event with the callers whose requests failed, and those whose requests passed.

    Call this before the conclusion changes the event's outcome. ``tolerated`` names the probes that may fail.
    """
    data = OutcomeData.of(judged)
    broken = {probe.probe for probe in conclusion.probes if probe.result == "broken"}.difference(tolerated)
    failed = {caller_by_probe[probe] for probe in broken if probe in caller_by_probe}
    if failed:
        has_own_failure = data.outcome == BAD and data.coded_detail.code not in HARM
        only_callers_failed = broken <= caller_by_probe.keys() and not has_own_failure
        data |= OutcomeData(failed_callers=sorted(failed), only_callers_failed=only_callers_failed)
    elif conclusion.result == "held":
        measured = (totals.probe for totals in conclusion.requests if totals.is_evidence)
        passed = {caller_by_probe[probe] for probe in measured if probe in caller_by_probe}
        data |= OutcomeData(passed_callers=sorted(passed))
    return replace(judged, data=data.data)


def with_crashed_callers(data: OutcomeData, crashed: Collection[str], callers: Collection[str]) -> OutcomeData:
    """Return an outcome that records which of the ``crashed`` workloads are callers.

    Call this before the crashes change the outcome.
    """
    failed = {*data.failed_callers, *(group for group in crashed if group in callers)}
    if not failed:
        return data
    has_other_failure = data.outcome == BAD and data.coded_detail.code is not Code.POD_CRASHED
    has_own_failure = (has_other_failure and not data.only_callers_failed) or not failed.issuperset(crashed)
    return data | OutcomeData(failed_callers=sorted(failed), only_callers_failed=not has_own_failure)
