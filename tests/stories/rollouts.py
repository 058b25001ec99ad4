"""Helpers for the immune system's stories: a health endpoint, releases, and a fleet without monkeys."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from simian_army.app.agent import build_agent
from simian_army.app.build import App
from simian_army.cli.common.feature_tasks import feature_tasks
from simian_army.core.events.event import Phase
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.util.clock import SystemClock
from simian_army.embedded.kube.request import Request as ApiRequest
from simian_army.features.immune.system import ImmuneSystem
from tests.stories.shop import Json, Shop, events
from tests.stub_server import Reply, Request

ROLLOUT_CRD = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "rollouts.argoproj.io"},
    "spec": {
        "group": "argoproj.io",
        "scope": "Namespaced",
        "names": {"plural": "rollouts", "kind": "Rollout"},
        "versions": [{"name": "v1alpha1", "served": True, "storage": True, "subresources": {"status": {}}}],
    },
}
OPTED_IN = {"simian-army/rollback": "enabled"}
NEW = "example.invalid/app:2"


@dataclass
class HealthPage:
    """The health page of the shop, which answers with ``status``. It also answers as Prometheus does: 1 is good."""

    url: str = ""
    status: int = 200
    queries: list[bytes] = field(default_factory=list)

    def answer(self, request: Request) -> Reply:
        if "query" not in request.path:
            return Reply(self.status)
        self.queries.append(request.content)
        value = [SystemClock().now().timestamp(), "1" if self.status == 200 else "0"]
        return Reply(200, {"status": "success", "data": {"resultType": "scalar", "result": value}})

    def immune(self, settings: str = "rollback: true") -> str:
        """Return the section that watches this page after every rollout."""
        return f"immune: {{after_rollout: 10m, watch: [{{name: all, steady_state: [{{http: '{self.url}'}}]}}], {settings}}}"


@contextmanager
def leading(shop: Shop) -> Iterator[tuple[App, ImmuneSystem]]:
    """Lead the configured fleet. Its immune system has seen the cluster once."""
    with shop.app() as app:
        (task,) = build_agent(app, feature_tasks).feature_tasks
        system: Any = task.create()
        system.run_once()
        yield app, system


def rounds(system: ImmuneSystem, count: int = 4) -> None:
    for _ in range(count):
        system.run_once()


def break_page(system: ImmuneSystem, page: HealthPage) -> None:
    """Let the immune system see what was rolled out, and then that the page fails."""
    system.run_once()
    page.status = 500
    rounds(system, 3)


def outcomes(app: App) -> list[str]:
    return [event.data["detail"] for event in events(app, Phase.JUDGED) if is_bad_outcome(event)]


def release(shop: Shop, name: str = "web", kind: str = "Deployment", image: str = NEW, **metadata: Json) -> None:
    """Give a workload another image, and labels or annotations, and wait for its controller."""
    template = {"spec": {"containers": [{"name": name, "image": image}]}}
    shop.change(kind, name, {"metadata": metadata, "spec": {"template": template}})
    assert shop.server.settle(60)
    if kind != "Deployment":  # the embedded controllers apply a new template only to new pods
        for pod in shop.pods(name):
            shop.server.answer(
                ApiRequest("DELETE", f"/api/v1/namespaces/shop/pods/{pod}?gracePeriodSeconds=0", b"", {})
            )
        assert shop.server.settle(60)


def image(shop: Shop, name: str = "web", kind: str = "Deployment") -> str:
    return str(shop.get(kind, name)["spec"]["template"]["spec"]["containers"][0]["image"])
