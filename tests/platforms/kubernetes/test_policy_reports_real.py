"""A real API server accepts our policy reports under Kyverno's CRD, and deletes them with their workload."""

from collections.abc import Sequence

from simian_army.core.model.entities import Finding, Selector
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.kinds import POLICY_REPORTS
from simian_army.platforms.kubernetes.records.policy_reports import MAX_RESULTS, MAX_TEXT
from tests.platforms.kubernetes.grounds import Ground, wait_until
from tools.cluster.mesh import custom_resources
from tools.cluster.plane import Cluster

REPORT = POLICY_REPORTS[0]


def test_the_longest_report_is_kept_as_written_and_goes_with_its_workload(
    real_ground: Ground, real_cluster: Cluster
) -> None:
    real_ground.deploy("web", 1)
    path = REPORT.path(real_ground.scope)
    with custom_resources(real_cluster, [REPORT]), real_ground.connected() as cluster:
        (web,) = cluster.find(Selector("deployment"))
        odd = "\N{GRINNING FACE}<script>\n\x00" * MAX_TEXT
        found = Finding("conformity", web, "readiness-probe", "error", odd, remedy="\N{GRINNING FACE}" * MAX_TEXT)
        states = [replace(found, state=state, proof="r1") for state in ("prove", "proved")]
        reports = cluster.policy_reports({"rules"})

        def update(findings: Sequence[Finding]) -> str:
            reports.update("rules", findings, is_complete=True)
            (report,) = real_ground.api.items(path)
            assert len(report["results"]) == len(findings)
            return str(report["metadata"]["resourceVersion"])

        version = update([*states, *[found] * (MAX_RESULTS - 2)])
        assert update([*states, *[found] * (MAX_RESULTS - 2)]) == version, "nothing was dropped, so nothing is written"
        assert update([found]) != version

        real_ground.api.delete(f"/apis/apps/v1/namespaces/{real_ground.scope}/deployments/web")
        wait_until(lambda: not list(real_ground.api.items(path)))


def test_a_report_as_kyverno_writes_it_is_read(real_ground: Ground, real_cluster: Cluster) -> None:
    result = {
        "category": "Best Practices",
        "message": "validation error: readiness probes are required",
        "policy": "require-probes",
        "properties": {"process": "background scan"},
        "result": "fail",
        "rule": "validate-probes",
        "scored": True,
        "severity": "medium",
        "source": "kyverno",
        "timestamp": {"nanos": 0, "seconds": 1772625600},
    }
    metadata = {"name": "0d3c", "labels": {"app.kubernetes.io/managed-by": "kyverno"}}
    scope = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "namespace": real_ground.scope, "uid": "1"}
    head = {"apiVersion": REPORT.api_version, "kind": REPORT.name, "metadata": metadata}
    report = {
        **head,
        "scope": scope,
        "summary": {"fail": 1, "pass": 1},
        "results": [result, {**result, "result": "pass"}],
    }
    with custom_resources(real_cluster, [REPORT]), real_ground.connected() as cluster:
        real_ground.api.create(REPORT.path(real_ground.scope), report)
        (found,) = cluster.policy_results(("kyverno/*",), frozenset({"fail"})).violations(real_ground.scope)
    assert (found.kind, found.name, found.policy) == ("Deployment", "web", "kyverno/require-probes")
