"""An annotation that forbids evictions overrides the namespace's opt-in, but not the workload's own."""

import pytest

from tests.stories.shop import OPT_IN, Shop, denials, monkey, run_monkey, workload
from tools.command import run_simian

KARPENTER = {"karpenter.sh/do-not-disrupt": "true"}
AUTOSCALER = {"cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}


def create_trainer(shop: Shop, annotations: dict[str, str]) -> None:
    """Create a Deployment with these pod annotations, in a namespace that has opted in."""
    trainer = workload("Deployment", "trainer", {}, replicas=3)
    trainer["spec"]["template"]["metadata"]["annotations"] = annotations
    trainer["spec"]["template"]["spec"]["nodeName"] = "node-a"
    shop.create(trainer)
    shop.label("Namespace", "shop", OPT_IN, "enabled")


@pytest.mark.parametrize(
    ("annotations", "fault", "names", "guard"),
    [
        (KARPENTER, "pod-evict", "trainer-*", "opt-in"),
        pytest.param(AUTOSCALER, "pod-delete", "trainer-*", "opt-in", marks=pytest.mark.slow),
        pytest.param(AUTOSCALER, "rollout-restart", "trainer", "opt-in", marks=pytest.mark.slow),
        pytest.param(KARPENTER, "node-drain", "node-a", "blast-radius", marks=pytest.mark.slow),
    ],
)
def test_workload_must_opt_in_itself(
    shop: Shop, annotations: dict[str, str], fault: str, names: str, guard: str
) -> None:
    create_trainer(shop, annotations)
    shop.configure(monkey("chaos", fault, select=f"{{names: [{names}]}}"), safety="quorum: {keep: 0}")
    with shop.app() as app:
        assert denials(run_monkey(app, "chaos")).keys() == {guard}
        shop.label("Deployment", "trainer", OPT_IN, "enabled")
        assert run_monkey(app, "chaos", 2).taken


@pytest.mark.slow
def test_why_names_the_annotation_and_the_label(shop: Shop) -> None:
    create_trainer(shop, KARPENTER)
    output = run_simian("why", "shop/trainer", cwd=shop.folder).stdout
    assert "karpenter.sh/do-not-disrupt=true" in output
    assert "deployment trainer --namespace shop simian-army/chaos=enabled" in output


@pytest.mark.slow
def test_monkey_can_select_by_the_annotation(shop: Shop) -> None:
    create_trainer(shop, dict.fromkeys(AUTOSCALER, "true"))
    shop.configure(
        monkey("pods", "pod-evict", select="{annotations: cluster-autoscaler.kubernetes.io/safe-to-evict=true}")
    )
    with shop.app() as app:
        assert {pod.group for pod in run_monkey(app, "pods").candidates.eligible} == {"shop/Deployment/trainer"}
