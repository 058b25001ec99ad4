"""Look up the weaknesses that resilience tests have found and that have not been fixed yet.

They are read from the ledger, and shown by `simian conform` and `simian why`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from simian_army.core.model import Finding, Json, Selector, Target
from simian_army.core.protocols import Platform
from simian_army.core.resilience import RESILIENCE
from simian_army.engine.context import CheckContext
from simian_army.monkeys.conformity.exemptions import ANNOTATIONS
from simian_army.monkeys.conformity.weaknesses import with_exemptions
from simian_army.results.resilience import OpenWeakness, patch_command, read_tests


def find_weaknesses(
    context: CheckContext, platforms: Mapping[str, Platform], exemptions: Sequence[Json]
) -> list[Finding]:
    """Return a finding for each unfixed weakness that resilience tests have revealed. Skip deleted workloads.

    Raises:
        LedgerError, PlatformError: the ledger or the workloads cannot be read.
    """
    cluster = platforms.get("kubernetes")
    tested = read_tests(context.ledger, context.cluster_uid) if cluster else {}
    weak = {group: tests.weaknesses.values() for group, tests in tested.items() if tests.weaknesses}
    if cluster is None or not weak:
        return []
    today = context.clock.now().date()
    return [
        with_exemptions(_finding(workload, each), exemptions, today)
        for selector in _selectors(weak)
        for workload in cluster.find(selector)
        for each in weak.get(workload.group, ())
    ]


def _selectors(groups: Iterable[str]) -> list[Selector]:
    scopes: dict[str, set[str]] = {}
    for scope, kind, _ in (group.split("/", 2) for group in groups):
        scopes.setdefault("rollout" if kind == "Rollout" else "deployment", set()).add(scope)
    return [Selector(kind, tuple(sorted(names)), facts=(ANNOTATIONS,)) for kind, names in scopes.items()]


def _finding(workload: Target, found: OpenWeakness) -> Finding:
    weakness, test = found.weakness, found.found
    tested = f"tested on {test.at:%Y-%m-%d}" + (f", revision {test.revision}" if test.revision else "")
    detail = f"{weakness.evidence} ({tested}); {weakness.advice[0].lower()}{weakness.advice[1:].rstrip('.')}"
    remedy = patch_command(weakness.patch) if weakness.patch else ""
    return Finding(RESILIENCE, workload, weakness.id, "error", detail, remedy=remedy, proof=test.run)
