"""Count how many of a fleet's workloads have been tested, so that coverage can be exported as Prometheus metrics."""

from collections import Counter
from collections.abc import Mapping

from simian_army.core.util.values import Value
from simian_army.results.fleet.coverage import OVERALL_STATES, Coverage

REFRESH = 300.0
"""Seconds between coverage refreshes. A refresh lists all workloads, so it runs only if metrics are scraped."""


class CoverageCounts(Value):
    """Counts of workloads by coverage state, and of open weaknesses by namespace.

    A namespace is listed only if one of its workloads has opted in or has a weakness. ``exempt`` counts the
    exempt weaknesses, in the namespaces that have any.
    """

    workloads: Mapping[str, int]
    weaknesses: Mapping[str, int]
    exempt: Mapping[str, int] = {}

    @classmethod
    def of(cls, coverage: Coverage) -> CoverageCounts:
        """Count a coverage table's workloads by state, and its weaknesses by namespace."""
        workloads = dict.fromkeys(OVERALL_STATES, 0)
        weaknesses = Counter[str]()
        exempt = Counter(row.namespace for row in coverage.workloads for _ in row.exempt_weaknesses)
        for workload in coverage.workloads:
            workloads[workload.state] += 1
            if workload.opted_in or workload.weaknesses:
                weaknesses[workload.namespace] += len(workload.weaknesses)
        return cls(workloads, weaknesses, exempt)
