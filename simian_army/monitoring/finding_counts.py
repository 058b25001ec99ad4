"""Count the problems that read-only monkeys, such as conformity, found in their latest runs.

The counts are exported as Prometheus metrics.
"""

import threading
from collections import Counter
from typing import NamedTuple

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.base import TargetRow
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.runs import RunData


class FindingLabels(NamedTuple):
    """The Prometheus labels of a finding. ``namespace`` is ``account/region`` on AWS, and empty for a node."""

    namespace: str
    rule: str
    severity: str


class FindingCounts(Struct):
    """Tracks the problems found in each monkey's latest run. Thread-safe.

    A problem that several monkeys report is counted once.
    """

    _runs: dict[str, str] = field(default_factory=dict)
    _found: dict[str, dict[tuple[str, str], FindingLabels]] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def handle(self, event: AuditEvent) -> None:
        """Update the counts from a ledger event.

        Each run replaces the findings of its monkey's previous run. A run on a single target is ignored, because it
        reveals nothing about the other targets.
        """
        with self._lock:
            if event.phase is Phase.FIRED and not RunData.of(event).is_single:
                self._runs[event.entry] = event.run
                self._found[event.entry] = {}
            finding = FindingData.of(event)
            is_problem = event.phase is Phase.FOUND and finding.state == "fix"
            if is_problem and self._runs.get(event.entry) == event.run:
                labels = FindingLabels(_scope_of(finding.target), finding.rule, finding.severity)
                self._found[event.entry][event.target, labels.rule] = labels

    def by_labels(self) -> Counter[FindingLabels]:
        """Return the number of problems (findings in state ``fix``) for each combination of Prometheus labels."""
        with self._lock:
            problems = {problem: labels for found in self._found.values() for problem, labels in found.items()}
        return Counter(problems.values())


def _scope_of(target: TargetRow) -> str:
    """Extract the namespace, or the AWS account and region, from a target name of the form ``KIND SCOPE/NAME``.

    On AWS, the scope ends at the second slash, because ``NAME`` may contain slashes too (as it does on ECS). For Auto
    Scaling groups, it ends at the last slash instead, so that existing metric labels do not change.
    """
    parts = target.name.partition(" ")[2].split("/")
    is_account_and_region = target.platform == "aws" and target.kind != "asg"
    return "/".join(parts[:2] if is_account_and_region else parts[:-1])
