"""``simian check`` warns about limits that keep a monkey from its targets, and ``simian why`` names the setting."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.embedded.aws import CloudServer
from tests.platforms.aws.world import HOME, NORTH, quick_botocore
from tests.platforms.aws.zones import ZonalWorld
from tests.platforms.kubernetes.budgets import autoscaler
from tests.stories.shop import EVICT_PODS, KEY, OPT_IN, Shop, monkey, workload
from tools.command import run_simian


def warnings(folder: Path) -> str:
    """Run ``simian check``, which must succeed, and return its warnings."""
    done = run_simian("check", "--json", cwd=folder)
    assert done.returncode == 0, done.stdout
    results = map(json.loads, done.stdout.splitlines())
    return "\n".join(result["detail"] for result in results if result["question"])


@pytest.fixture
def group_at_minimum() -> Iterator[str]:
    """Yield the URL of an AWS whose only Auto Scaling group runs at its MinSize."""
    with quick_botocore(), CloudServer() as server:
        groups = ZonalWorld(server).scaling_groups
        groups.make("web", {OPT_IN: "enabled"}, (2, 1, 1))
        groups.client("autoscaling").update_auto_scaling_group(AutoScalingGroupName="web", MinSize=4)
        yield server.url


def configure_aws(folder: Path, url: str, fault: str, quorum: str = "") -> None:
    (folder / "simian.yaml").write_text(
        f"fleet: shop\nkey: {KEY}\nsafety: {{quorum: {{{quorum}}}}}\n"
        f"platforms: {{aws: {{regions: [{NORTH}], accounts: ['{HOME}'], endpoint: '{url}'}}}}\n"
        f"monkeys: [{monkey('instances', fault, on='aws')}]\n"
    )


@pytest.mark.slow
def test_group_at_its_min_size(tmp_path: Path, group_at_minimum: str) -> None:
    configure_aws(tmp_path, group_at_minimum, "instance-terminate")
    assert "safety.quorum.min_size" in warnings(tmp_path)
    assert "safety.quorum.min_size" in run_simian("why", "web", cwd=tmp_path).stdout

    configure_aws(tmp_path, group_at_minimum, "instance-terminate", "min_size: false")
    assert "min_size" not in warnings(tmp_path)
    assert "quorum" not in run_simian("why", "web", cwd=tmp_path).stdout


@pytest.mark.slow
def test_min_size_does_not_limit_a_fault_that_stops_nothing(tmp_path: Path, group_at_minimum: str) -> None:
    configure_aws(tmp_path, group_at_minimum, "asg-suspend")
    assert warnings(tmp_path) == ""


@pytest.mark.parametrize(("minimum", "is_limited"), [(4, True), (3, False)])
def test_workload_at_its_autoscalers_minimum(shop: Shop, minimum: int, is_limited: bool) -> None:
    shop.configure(EVICT_PODS)
    shop.create({**autoscaler(minimum), "metadata": {"name": "web", "namespace": "shop"}})
    assert ("safety.quorum.hpa" in warnings(shop.folder)) is is_limited
    assert ("safety.quorum.hpa" in run_simian("why", "shop/web", cwd=shop.folder).stdout) is is_limited


@pytest.mark.slow
@pytest.mark.parametrize(("pace", "warns"), [({}, True), ({"each_group": "{mean: 1 working day}"}, False)])
def test_only_a_monkey_without_a_pace_runs_too_often(shop: Shop, pace: dict[str, str], warns: bool) -> None:
    shop.configure(monkey("daily", "pod-evict", schedule="{every: 15m}", **pace), budget="cooldown: 1h")
    assert ("monkeys[0].schedule" in warnings(shop.folder)) is warns


@pytest.mark.slow
@pytest.mark.parametrize(
    ("select", "safety", "own_namespace", "cause"),
    [
        ("{namespaces: [shop]}", "", "shop", "agent's own namespace"),
        ("{namespaces: [kube-system]}", "", "", "safety.protected"),
        ("{annotations: tier=typo}", "", "", "select.annotations"),
        ("{labels: app=admin}", "", "", "safety.quorum"),
        ("{namespaces: [shop]}", "", "", ""),
        ("{labels: app=search}", "", "", ""),  # it only has to opt in
        ("{labels: app=admin}", "min_age: 1h", "", ""),
        ("{labels: app=admin, min_age: 1h}", "", "", ""),
    ],
)
def test_monkey_that_can_never_have_a_target(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, *, select: str, safety: str, own_namespace: str, cause: str
) -> None:
    monkeypatch.setenv("SIMIAN_NAMESPACE", own_namespace)
    shop.create(workload("Deployment", "admin", {OPT_IN: "enabled"}, replicas=1))
    shop.configure(monkey("pods", "pod-evict", select=select), safety=safety)

    never = [line for line in warnings(shop.folder).splitlines() if "can never inject" in line]

    assert [cause in line for line in never] == ([True] if cause else [])


@pytest.mark.slow
def test_per_fault_label_that_turns_off_a_scheduled_fault(shop: Shop) -> None:
    def is_reported() -> bool:
        return "turns off pod-evict on shop/Deployment/search" in warnings(shop.folder)

    shop.configure(EVICT_PODS)
    shop.label("Deployment", "search", f"{OPT_IN}.pod-blackhole", "enabled")
    assert not is_reported(), "search had never opted in to evictions"
    shop.label("Namespace", "shop", OPT_IN, "enabled")
    assert is_reported()
    for decision in ("enabled", "disabled"):
        shop.label("Deployment", "search", f"{OPT_IN}.pod-evict", decision)
        assert not is_reported()


@pytest.mark.parametrize("mode", ["all", "one-per-group"])
@pytest.mark.parametrize(("replicas", "is_too_small"), [(2, True), (3, False)])
def test_missing_pod_does_not_make_a_workload_too_small(
    shop: Shop, mode: str, replicas: int, is_too_small: bool
) -> None:
    shop.create(workload("Deployment", "api", {OPT_IN: "enabled"}, replicas=replicas - 1))
    for node in shop.server.objects("Node"):
        shop.change("Node", node["metadata"]["name"], {"spec": {"unschedulable": True}})
    shop.change("Deployment", "api", {"spec": {"replicas": replicas}})
    assert shop.server.settle(60)
    pods = monkey("pods", f"pod-evict, mode: {mode}", select="{labels: app=api}")
    shop.configure(pods, budget="cooldown: 0s, max_percent: 34")
    assert ("max_percent" in warnings(shop.folder)) is is_too_small
    assert ("at_least_one" in warnings(shop.folder)) is is_too_small
