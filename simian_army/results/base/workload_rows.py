"""A run that reached several workloads is shown as a table. Every output renders these rows."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any

from simian_army.core.evidence.fault_evidence import ResultKind
from simian_army.core.util.values import Value, replace
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.phrases import duration_text

SEE_ALL = "To see all failures"
"""The step that replaces the commands of many failures, in an output that has no table."""


class WorkloadRow(Value):
    """One workload's worst result in a run, with an ``explanation`` that is only about that workload.

    - ``workload``: its full name. ``name``: its shortest name that is unambiguous in the table.
    - ``label``: the result as it is shown, with its qualifier.
    - ``injected``, ``judged``: when its fault began, and when that had a result.
    - ``recovery_seconds``: how long it took to recover; None if it did not, or if that is unknown.
    - ``is_stuck``: its fault still has to be reverted. ``fixed_by``: the runs that have closed its failure since.
    """

    workload: str
    name: str
    kind: ResultKind
    label: str
    fault: str
    injected: datetime
    judged: datetime | None
    explanation: Explanation
    recovery_seconds: float | None = None
    is_stuck: bool = False
    fixed_by: tuple[str, ...] = ()

    @property
    def needs_attention(self) -> bool:
        """True if someone should read the explanation."""
        return self.kind in ("failed", "inconclusive") and not self.fixed_by

    @property
    def shown_label(self) -> str:
        """The result, and whether a failure has been fixed since."""
        return f"{self.label}, now fixed" if self.fixed_by else self.label

    @property
    def cause(self) -> str:
        """The recognised cause in a word or two; ``unknown`` for a failure without one."""
        return self.explanation.short_cause or ("unknown" if self.kind == "failed" else "")

    @property
    def observed(self) -> str:
        """The headline, without the workload's name. An observation replaces it if the cause is unknown."""
        observation = dict(self.explanation.rows()).get("observed")
        return observation or self.explanation.headline.removeprefix(f"{self.name} ")

    @property
    def recovery(self) -> str:
        """The time that the workload took to recover, such as ``2.3 s``; empty if there is none."""
        return "" if self.recovery_seconds is None else duration_text(self.recovery_seconds)

    def as_json(self) -> dict[str, Any]:
        """Return the row as it appears in ``--json`` output."""
        return {
            "workload": self.workload,
            "result": self.kind,
            "label": self.label,
            "fault": self.fault,
            "injected": self.injected.isoformat(),
            "judged": self.judged and self.judged.isoformat(),
            "recovery_seconds": self.recovery_seconds,
            "fixed_by": list(self.fixed_by),
            "explanation": self.explanation.as_json(),
        }


def above_table(explanation: Explanation, table: Sequence[WorkloadRow]) -> Explanation:
    """Return a run's explanation without what its rows repeat. A stuck fault's explanation is never folded."""
    folded = [row.explanation for row in table if not row.is_stuck]
    steps = {step for each in folded for step in each.next}
    details = {detail for each in folded for detail in each.details}
    return replace(
        explanation,
        cause="" if any(each.cause == explanation.cause for each in folded) else explanation.cause,
        next=tuple(step for step in explanation.next if step not in steps and not (table and step.text == SEE_ALL)),
        details=tuple(detail for detail in explanation.details if detail not in details),
    )
