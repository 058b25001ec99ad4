"""The self-reported test results that ``simian why`` shows for a workload or a namespace."""

from collections.abc import Mapping
from datetime import datetime

from msgspec import to_builtins

from simian_army.app.fleet import Fleet
from simian_army.app.resilience.self_reports import find_self_reports
from simian_army.core.model.entities import Json, Target
from simian_army.core.model.targets import NamedScope
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import PLATFORM
from simian_army.results.resilience.self_reports import CAVEAT, TITLE, SelfReport
from simian_army.terminal import output


class SelfReports(Value):
    """Published summaries, keyed by workload name."""

    reports: Mapping[str, SelfReport]
    now: datetime

    @classmethod
    def about(cls, fleet: Fleet, subject: Target | NamedScope) -> SelfReports:
        """Read the summary of a target's workload, or all summaries in a namespace."""
        if isinstance(subject, NamedScope):
            reports = _read(fleet, subject.scope)
        else:
            found = _read(fleet, subject.scope) if subject.platform == PLATFORM and subject.scope else {}
            reports = {group: report for group, report in found.items() if group == subject.group}
        return cls(reports, fleet.context.clock.now())

    def as_json(self) -> list[Json]:
        """Return each summary as it appears in ``simian coverage --json``, with the name of its workload."""
        return [{"workload": group, **to_builtins(report)} for group, report in self.reports.items()]

    def print(self) -> None:
        """Print the summaries that add something to the ledger."""
        if new := {group: report for group, report in self.reports.items() if not report.is_in_ledger}:
            output.say(TITLE, "bold")
            for group, report in new.items():
                output.say(f"  {group}: {report.result}: {report.describe(self.now)}")
            output.say(CAVEAT, hang=0)


def _read(fleet: Fleet, namespace: str) -> dict[str, SelfReport]:
    try:
        reports = find_self_reports(fleet.platforms, fleet.engine_context, namespace)
        return {workload.group: report for workload, report in reports}
    except PlatformError as error:  # the guards' decisions matter more, and are known
        output.note(f"could not read the self-reported results: {error}")
        return {}
