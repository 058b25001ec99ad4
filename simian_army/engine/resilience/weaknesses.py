"""Look up the weaknesses that resilience tests have found and that have not been fixed yet.

The ledger holds what was true at the time of a test. Every view reads it through this module, which applies today's
exemptions and leaves out the dependencies that a workload no longer has.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from datetime import date
from functools import partial
from typing import TYPE_CHECKING, cast

from simian_army.core.model import Finding, Selector, Target
from simian_army.core.protocols import Platform
from simian_army.core.resilience.model import RESILIENCE
from simian_army.core.subjects import REVISION
from simian_army.engine.context import CheckContext
from simian_army.engine.resilience.removed_dependencies import RemovedDependencies
from simian_army.monkeys.conformity.exemptions import ANNOTATIONS
from simian_army.monkeys.resilience.exemptions import with_exemptions
from simian_army.results.resilience.history import OpenWeakness, WorkloadTests, read_tests
from simian_army.results.resilience.result import patch_command

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.platform import Kubernetes

FACTS = (ANNOTATIONS, REVISION)
"""The facts about a workload that ``reassess`` needs."""


def reassess(
    cluster: Kubernetes, workloads: Iterable[Target], stored: Mapping[str, WorkloadTests], today: date
) -> dict[str, WorkloadTests]:
    """Return the test results of these workloads as they stand today, keyed by workload name like ``stored``."""
    tested = [(workload, stored[workload.group]) for workload in workloads if workload.group in stored]
    removed = RemovedDependencies.read(cluster, tested)
    configured = cluster.resilience_settings().exemptions

    def exemption(workload: Target, weakness: str) -> str:
        finding = with_exemptions(Finding(RESILIENCE, workload, weakness, "error", ""), configured, today)
        return finding.detail if finding.state == "exempt" else ""

    return {
        workload.group: tests.reassessed(partial(exemption, workload), partial(removed.includes, workload))
        for workload, tests in tested
    }


def find_weaknesses(context: CheckContext, platforms: Mapping[str, Platform], workload: str = "") -> list[Finding]:
    """Return a finding for each unfixed weakness that resilience tests have revealed. Skip deleted workloads.

    ``workload``, such as ``shop/Deployment/web``, limits the result to that workload.

    Raises:
        LedgerError, PlatformError: the ledger or the workloads cannot be read.
    """
    cluster = cast("Kubernetes | None", platforms.get("kubernetes"))
    if cluster is None:
        return []
    stored = read_tests(context.ledger, context.cluster_uid)
    weak = {group: tests for group, tests in stored.items() if tests.weaknesses and workload in ("", group)}
    workloads = find_tested(cluster, weak)
    today = context.clock.now().date()
    current = reassess(cluster, workloads, weak, today)
    configured = cluster.resilience_settings().exemptions
    return [
        with_exemptions(_finding(target, each), configured, today)
        for target in workloads
        for each in current[target.group].weaknesses.values()
    ]


def find_tested(cluster: Platform, groups: Collection[str]) -> list[Target]:
    """Return the workloads with these names that still exist, with ``FACTS``.

    Raises:
        PlatformError: the workloads cannot be read.
    """
    scopes: dict[str, set[str]] = {}
    for scope, kind, _ in (group.split("/", 2) for group in groups):
        scopes.setdefault("rollout" if kind == "Rollout" else "deployment", set()).add(scope)
    selectors = (Selector(kind, tuple(sorted(names)), facts=FACTS) for kind, names in scopes.items())
    return [target for selector in selectors for target in cluster.find(selector) if target.group in groups]


def _finding(workload: Target, found: OpenWeakness) -> Finding:
    weakness = found.weakness
    test = found.found
    tested = f"tested on {test.at:%Y-%m-%d}" + (f", revision {test.revision}" if test.revision else "")
    detail = f"{weakness.evidence} ({tested}); {weakness.advice[0].lower()}{weakness.advice[1:].rstrip('.')}"
    remedy = patch_command(weakness.patch) if weakness.patch else ""
    return Finding(RESILIENCE, workload, weakness.id, "error", detail, remedy=remedy, proof=test.run)
