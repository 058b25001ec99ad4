"""Report how many writes a test has sent."""

from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.results.base.result import Result


def with_writes(found: Result, report: ResilienceReport | None) -> Result:
    """Return a run's result with a sentence about its writes, if it has any. This also applies to a stopped run."""
    if not (report and (writes := report.writes)):
        return found
    amount = f"{writes.sent:,}" if writes.is_exact else f"at least {writes.sent:,}"
    sentence = f"Writes sent: {amount} (maximum {writes.maximum:,})."
    return found.with_notes(sentence)
