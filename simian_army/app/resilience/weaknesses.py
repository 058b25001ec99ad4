"""Look up the weaknesses that resilience tests have found and that have not been fixed yet.

The ledger holds what was true at the time of a test. Every view reads it through this module, which applies today's
exemptions and leaves out the dependencies that a workload no longer has.
"""

from collections.abc import Collection, Iterable, Mapping
from datetime import date
from functools import partial
from typing import TYPE_CHECKING, cast

from simian_army.app.resilience.removed_dependencies import RemovedDependencies
from simian_army.core.model.entities import Finding, Selector, Target
from simian_army.core.model.resilience.names import RESILIENCE
from simian_army.core.model.tested_workloads import REVISION
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.times import TimeForm, format_time
from simian_army.engine.context import CheckContext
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
    exemptions = cluster.resilience_settings().exemptions

    def exemption(workload: Target, weakness: str) -> str:
        finding = with_exemptions(Finding(RESILIENCE, workload, weakness, "error", ""), exemptions, today)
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
    exemptions = cluster.resilience_settings().exemptions

    findings = list[Finding]()
    for target in workloads:
        weaknesses = current[target.group].weaknesses.values()
        findings += [with_exemptions(_finding(target, weakness), exemptions, today) for weakness in weaknesses]
    return findings


def find_tested(cluster: Platform, groups: Collection[str]) -> list[Target]:
    """Return the workloads in ``groups`` that still exist, with the facts that ``reassess`` needs.

    A group is a name such as ``shop/Deployment/web``.

    Raises:
        PlatformError: the workloads cannot be read.
    """
    scopes_by_kind: dict[str, set[str]] = {}
    for group in groups:
        scope, workload_kind, _ = group.split("/", 2)
        kind = "rollout" if workload_kind == "Rollout" else "deployment"
        scopes_by_kind.setdefault(kind, set()).add(scope)

    workloads = list[Target]()
    for kind, scopes in scopes_by_kind.items():
        listed = cluster.find(Selector(kind, tuple(sorted(scopes)), facts=FACTS))
        workloads += [workload for workload in listed if workload.group in groups]
    return workloads


def _finding(workload: Target, unfixed: OpenWeakness) -> Finding:
    weakness = unfixed.weakness
    test = unfixed.found
    tested = f"tested on {format_time(test.at, TimeForm.DATE)}"
    if test.revision:
        tested += f", revision {test.revision}"
    advice = weakness.advice[0].lower() + weakness.advice[1:].rstrip(".")  # it continues a sentence
    detail = f"{weakness.evidence} ({tested}); {advice}"
    remedy = patch_command(weakness.patch) if weakness.patch else ""
    return Finding(RESILIENCE, workload, weakness.id, "error", detail, remedy=remedy, proof=test.run)
