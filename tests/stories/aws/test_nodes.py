"""An instance that is a node of the fleet's cluster gets no fault, even if it has no cluster tag."""

import pytest

from simian_army.core.model.entities import Selector, Target
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.platforms.aws.cluster_nodes import PROVIDER_ID, ClusterNodes
from simian_army.platforms.kubernetes.api.errors import ForbiddenByRbac
from simian_army.platforms.kubernetes.platform import Kubernetes
from tests.platforms.aws.ecs import OPTED_IN
from tests.stories.aws.estate import Estate
from tests.stories.shop import DONE, REFUSED, Shop, monkey


@pytest.fixture
def estate(estate: Estate, shop: Shop) -> Estate:
    """A fleet with both platforms, in which the group ``web`` has opted in."""
    estate.group()
    estate.join(shop, monkey("instances", "instance-terminate", on="aws"))
    return estate


def join_cluster(shop: Shop, instance: str) -> None:
    shop.change("Node", "node-a", {"spec": {"providerID": f"aws:///eu-west-1a/{instance}"}})


def fail_to_list_nodes(monkeypatch: pytest.MonkeyPatch, error: Exception) -> None:
    find = Kubernetes.find

    def find_or_fail(cluster: Kubernetes, selector: Selector) -> object:
        if PROVIDER_ID in selector.facts:
            raise error
        return find(cluster, selector)

    monkeypatch.setattr(Kubernetes, "find", find_or_fail)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["instance-terminate", "instance-stop"])
def test_untagged_node_is_spared(estate: Estate, shop: Shop, fault: str) -> None:
    node, plain = (estate.world.start(OPTED_IN) for _ in range(2))
    estate.join(shop, safety=f"allow_irreversible: [{fault}]")
    join_cluster(shop, node)
    done = estate.simian("inject", fault, node, "--dry-run")
    assert (done.returncode, "Node node-a" in done.stdout) == (REFUSED, True), done.stdout
    assert "Kubernetes node" not in estate.simian("inject", fault, plain, "--dry-run").stdout


@pytest.mark.slow
def test_denial_of_a_node_advises_no_setting_that_would_not_help(estate: Estate, shop: Shop) -> None:
    tagged = estate.world.start({**OPTED_IN, "karpenter.sh/nodepool": "default"})
    untagged = estate.world.start()
    join_cluster(shop, untagged)
    for instance in (tagged, untagged):
        for done in (estate.simian("inject", "instance-terminate", instance), estate.simian("why", instance)):
            assert "node-drain" in done.stdout
            assert "allow_irreversible" not in done.stdout and "chaos,Value=enabled" not in done.stdout


@pytest.mark.slow
def test_tags_decide_if_nodes_may_not_be_listed(estate: Estate, monkeypatch: pytest.MonkeyPatch) -> None:
    fail_to_list_nodes(monkeypatch, ForbiddenByRbac("403"))
    assert estate.simian("inject", "instance-terminate", "web", "--dry-run").returncode == DONE
    assert "recognised as a node only by its tags" in estate.simian("check").stdout


@pytest.mark.slow
@pytest.mark.parametrize("error", [PlatformError("503"), Forbidden("401")])
def test_other_failure_to_list_nodes_denies(estate: Estate, monkeypatch: pytest.MonkeyPatch, error: Exception) -> None:
    fail_to_list_nodes(monkeypatch, error)
    assert estate.simian("inject", "instance-terminate", "web", "--dry-run").returncode == REFUSED


@pytest.mark.parametrize(
    ("name", "provider_id", "is_node"),
    [
        ("worker", "aws:///eu-west-1a/i-1", True),
        ("ip-10-0-0-1.eu-west-1.compute.internal", None, True),
        ("ip-10-0-0-1", None, True),
        ("i-1.eu-west-1.compute.internal", None, True),
        ("ip-10-0-0-1.eu-west-1.compute.internal", "aws:///eu-west-1a/i-2", False),
        ("ip-10-0-0-11", None, False),
    ],
)
def test_node_names_its_instance(name: str, provider_id: str | None, is_node: bool) -> None:
    node = Target("kubernetes", "node", "uid", name, "", "", None, {}, facts={PROVIDER_ID: provider_id})
    host = {"host": "ip-10-0-0-1.eu-west-1.compute.internal"}
    instance = Target("aws", "instance", "arn", "i-1", "", "", None, {}, facts=host)
    assert bool(ClusterNodes(lambda: [node]).find([instance])) is is_node
