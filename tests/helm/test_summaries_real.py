"""On a real API server, the chart's roles allow the summary's ConfigMap, and no other."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest

from simian_army.app.cluster import kubernetes_of
from simian_army.app.context import read_config
from simian_army.app.platforms import connect
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Forbidden
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.kinds import CONFIGMAP
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.records.summary_configmaps import SummaryConfigMaps
from tests.helm.chart import FULL, HOME, WHO, Helm
from tests.helm.shop import RBAC, SPACE, Shop
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until

NAME = "simian-army-summary-prod"
CONFIGMAPS = f"/api/v1/namespaces/{SPACE}/configmaps"
NOON = datetime(2026, 11, 23, 12, tzinfo=UTC)


@pytest.fixture
def shop(helm: Helm, real_cluster: Cluster, tmp_path: Path) -> Iterator[Shop]:
    """An empty namespace, and the roles of a release that publishes summaries."""
    kubernetes = {"context": "in-cluster", "namespaces": [SPACE]}
    config = {"fleet": "prod", "platforms": {"kubernetes": kubernetes}, "observe": {"summaries": True}}
    config |= {section: {"namespace": HOME} for section in ("leader", "halt", "watchdog")}
    for namespace in (HOME, SPACE):
        real_cluster.namespace(namespace, {})
    try:
        shop = Shop(real_cluster, tmp_path)
        shop.install(helm.template({"config": config}))
        yield shop
    finally:
        for account in WHO:
            for kind in ("clusterroles", "clusterrolebindings"):
                real_cluster.admin.delete(f"{RBAC}/{kind}/{HOME}-{FULL}-{account}")
        for namespace in (HOME, SPACE):
            real_cluster.remove_namespace(namespace, wait=True)


@contextmanager
def summaries_as(shop: Shop, account: str) -> Iterator[SummaryConfigMaps]:
    with pytest.MonkeyPatch.context() as patch, ExitStack() as closing:
        patch.setenv("KUBECONFIG", shop.kubeconfig(account))
        kubernetes = kubernetes_of(connect(read_config(shop.config), SystemClock(), closing).platforms)
        assert kubernetes
        yield kubernetes.summary_configmaps()


def test_agent_writes_and_leaver_deletes_only_the_summary(shop: Shop) -> None:
    admin = shop.cluster.admin
    admin.create(CONFIGMAPS, {"metadata": {"name": "simian-army-summary-other"}})
    until("the roles to take effect", lambda: shop.simian("agent", "check").returncode == 0)

    with summaries_as(shop, "agent") as summaries:
        summaries.publish(SPACE, "created", NOON)
        admin.patch(f"{CONFIGMAPS}/{NAME}", {"data": {"summary.json": "edited"}})
        summaries.publish(SPACE, "restored", NOON)
        assert admin.get(f"{CONFIGMAPS}/{NAME}")["data"]["summary.json"] == "restored"

        other = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "new"}}
        options = (("fieldManager", "test"),)
        for call in (
            Call("create", CONFIGMAP, SPACE, body=other),
            Call("patch", CONFIGMAP, SPACE, "new", query=options, body=other, apply=True),
            Call("get", CONFIGMAP, SPACE, "simian-army-summary-other"),
        ):
            with pytest.raises(Forbidden):
                summaries.lists.client.act(call)

    with summaries_as(shop, "leaver") as summaries:
        summaries.remove()
        with pytest.raises(Forbidden):
            replace(summaries, fleet="other").remove()
    assert NAME not in [configmap["metadata"]["name"] for configmap in admin.items(CONFIGMAPS)]
