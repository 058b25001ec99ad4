"""Read the summaries that `simian test` has published on workloads, and compare them with the workloads' state."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import TYPE_CHECKING

from simian_army.app.cluster import kubernetes_of
from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.tested_workloads import REVISION
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.errors import Forbidden
from simian_army.core.util.values import replace
from simian_army.engine.context import EngineContext
from simian_army.monkeys.resilience.exemptions import exempt_weaknesses
from simian_army.platforms.kubernetes.api.kinds import ARGO_ROLLOUT
from simian_army.platforms.kubernetes.objects.facts import ANNOTATIONS
from simian_army.results.fleet.coverage import proves_resilience, why_outdated
from simian_army.results.resilience.history import WorkloadTests, read_tests
from simian_army.results.resilience.published import ANNOTATION, PublishedTest, left_open, parse_summary
from simian_army.results.resilience.self_reports import SelfReport

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.platform import Kubernetes

INVALID = f"the annotation {ANNOTATION} is not a valid summary, or was written by a later version"
COPIED = "the summary has another object's UID, so it was copied or restored from a backup"


def self_report_of(
    workload: Target, stored: WorkloadTests | None, exemptions: Sequence[Json], now: datetime
) -> SelfReport | None:
    """Return a workload's published summary, or None if it has none. This sends no request.

    ``workload`` needs the facts ``ANNOTATIONS`` and ``REVISION``, and ``stored`` has its results in the ledger.
    """
    annotations = workload.facts.get(ANNOTATIONS) or {}
    if (text := annotations.get(ANNOTATION)) is None:
        return None
    summary = parse_summary(text, now)
    if summary is None or summary.uid != workload.id:
        return SelfReport("ignored", COPIED if summary else INVALID)
    found = list(dict.fromkeys(each for test in summary.tests for each in test.weaknesses))
    exempt = exempt_weaknesses(workload, annotations, exemptions, now.date()) if found else {}
    weaknesses = [each for each in found if each not in exempt]
    results = [test for test in summary.tests if test.result != "not tested" and proves_resilience(test.name)]
    is_current = any(not why_expired(test, workload, now) for test in results)
    return SelfReport(
        "failed" if weaknesses else "passed" if is_current else "outdated" if results else "inconclusive",
        ", ".join(_describe(test, workload, now) for test in summary.tests),
        summary.revision or None,
        summary.at,
        weaknesses,
        [each for each in found if each in exempt],
        is_current,
        is_in_ledger=all(_adds_nothing(test, stored, summary.uid) for test in summary.tests),
        tests=summary.tests,
    )


def why_expired(test: PublishedTest, workload: Target, now: datetime) -> str:
    """Return why a published result is outdated; empty if it is up to date."""
    # The UID has shown that the workload was not recreated, and the tester's clock may be behind the cluster's.
    return why_outdated(test.at, test.revision, replace(workload, created=None), now)


def is_in_ledger(test: PublishedTest, stored: WorkloadTests | None) -> bool:
    """Return whether the ledger has this result, or a newer one that replaces it."""
    if not stored or not (past := stored.latest.get(test.title)):
        return False
    if test.result == "not tested" or (past.test.result != "not tested" and past.at >= test.at):
        return True
    # A test that --fail-fast cut short is stored only with its weaknesses.
    findings = (weakness.found for weakness in stored.weaknesses.values())
    return any(found.test.is_cut_short and found.test.title == test.title and found.at >= test.at for found in findings)


def find_self_reports(
    platforms: Mapping[str, Platform], context: EngineContext, namespace: str = ""
) -> list[tuple[Target, SelfReport]]:
    """Return each workload that has a summary, in one namespace or in all. Skip the kinds that may not be listed.

    Raises:
        LedgerError, PlatformError: the ledger or the workloads cannot be read.
    """
    cluster = kubernetes_of(platforms)
    workloads = list(_with_summaries(cluster, namespace)) if cluster else []
    if not (cluster and workloads):
        return []
    stored = read_tests(context.ledger, context.cluster_uid)
    exemptions = cluster.resilience_settings().exemptions
    reports = (
        (each, self_report_of(each, stored.get(each.group), exemptions, context.clock.now())) for each in workloads
    )
    return [(workload, report) for workload, report in reports if report]


def _adds_nothing(test: PublishedTest, stored: WorkloadTests | None, uid: str) -> bool:
    """Return whether the ledger makes a published result redundant. A newer but easier pass does not."""
    if not (stored and is_in_ledger(test, stored)):
        return False
    still_open = left_open(test, stored.latest[test.title].test, uid) if test.experiments else ()
    return all((test.title, weakness) in stored.weaknesses for weakness in still_open)


def _with_summaries(cluster: Kubernetes, namespace: str) -> Iterator[Target]:
    for kind in ("deployment", "rollout"):
        with suppress(Forbidden):
            if kind != "rollout" or _may_list_rollouts(cluster, namespace):
                found = cluster.find(Selector(kind, (namespace or "*",), facts=(ANNOTATIONS, REVISION)))
                yield from (each for each in found if ANNOTATION in (each.facts[ANNOTATIONS] or ()))


def _may_list_rollouts(cluster: Kubernetes, namespace: str) -> bool:
    # Most agents may not, and a rejected request would show up in the cluster's audit log.
    needed = [("list", ARGO_ROLLOUT.group, ARGO_ROLLOUT.plural, "")]
    if not cluster.finder.catalog.serves(ARGO_ROLLOUT):
        return False
    return not (namespace and cluster.missing_permissions(namespace, needed, ()))


def _describe(test: PublishedTest, workload: Target, now: datetime) -> str:
    reason = "" if test.result == "not tested" else why_expired(test, workload, now)
    return f"{test.title} {test.result} ({reason})" if reason else f"{test.title} {test.result}"
