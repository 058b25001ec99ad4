"""Publish the shop's summaries, and read them back."""

from simian_army.features.summaries.build import summary_publisher
from simian_army.results.fleet.namespace_summary import NamespaceSummary, WorkloadSummary, decode_summary
from tests.stories.shop import Shop

SUMMARIES = "observe: {summaries: true}"
CONFIGMAP = "simian-army-summary-test"


def publish(shop: Shop) -> None:
    """Publish once, as an agent does that has just become the leader."""
    with shop.app() as app:
        summary_publisher(app).run_once()


def summary(shop: Shop, namespace: str = "shop") -> NamespaceSummary:
    """Return a namespace's summary."""
    (configmap,) = (obj for obj in shop.server.objects("ConfigMap", namespace) if obj["metadata"]["name"] == CONFIGMAP)
    return decode_summary(configmap["data"]["summary.json"])


def entry(shop: Shop, name: str, namespace: str = "shop", kind: str = "Deployment") -> WorkloadSummary:
    """Return a workload's entry in its namespace's summary."""
    workloads = summary(shop, namespace).workloads
    return next(workload for workload in workloads if (workload.kind, workload.name) == (kind, name))


def summary_writes(shop: Shop, namespace: str = "shop") -> list[str]:
    """Return each write to a namespace's summary, such as ``PATCH 201``."""
    path = f"/api/v1/namespaces/{namespace}/configmaps/{CONFIGMAP}"
    return [f"{write.method} {write.code}" for write in shop.server.writes if write.path == path]
