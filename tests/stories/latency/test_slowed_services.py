"""Before a Service is slowed down, other consumers of its endpoints cause a refusal or a warning."""

import json
import re
from typing import Any

import pytest

from simian_army.cli.plan import plan
from simian_army.cli.why import why
from tests.faults.routes import SERVICE_USERS, resource
from tests.stories.shop import Shop, run_monkey

SLOW = "{name: slow, use: latency, on: kubernetes, select: {names: [web]}, schedule: {every: 2h}, hold: 1h}"
BINDING = resource(
    "elbv2.k8s.aws/v1beta1", "TargetGroupBinding", spec={"serviceRef": {"name": "web"}, "targetType": "ip"}
)
MONITOR = resource("monitoring.coreos.com/v1", "ServiceMonitor", spec={"selector": {}})


def answer(shop: Shop, capsys: pytest.CaptureFixture[str]) -> dict[str, Any]:
    why(["service", "shop/web"], config=shop.config, as_json=True)
    found: dict[str, Any] = json.loads(capsys.readouterr().out)
    return found


@pytest.fixture
def slow(shop: Shop) -> Shop:
    """A shop whose Service may be slowed down, on a cluster that knows the resources of load balancers and others."""
    shop.configure(SLOW, cluster="proxy_pods: {sidecar: 'simian-army:1'}")
    shop.label("Namespace", "shop", "simian-army/latency", "enabled")
    shop.create(*SERVICE_USERS)
    return shop


def test_a_service_whose_pods_are_targets_of_a_load_balancer_stays_fast(
    slow: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    slow.create(BINDING)
    (denial,) = [verdict for verdict in answer(slow, capsys)["verdicts"] if not verdict["allowed"]]
    assert denial["guard"] == "service-latency"
    assert "TargetGroupBinding web registers its pods: the load balancer targets pods" in denial["reason"]
    with slow.app() as app:
        assert not run_monkey(app, "slow").taken
    assert slow.get("Service", "web")["spec"]["selector"] == {"app": "web"}


@pytest.mark.slow
def test_lost_metrics_are_a_warning_in_why_and_plan(slow: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    slow.create(MONITOR)
    warnings = answer(slow, capsys)["warnings"]
    assert warnings[0].startswith("Prometheus discovers pods through this Service (using ServiceMonitor shop/web)")
    plan(config=slow.config, days=1)
    assert "ServiceMonitor shop/web" in re.sub(r"\s+", " ", capsys.readouterr().out)
