"""Under NetworkPolicies, proxy pods must neither cut a client off nor open a restricted port."""

import pytest

from simian_army.core.model.callers import Caller, with_callers
from simian_army.core.model.entities import Fault
from simian_army.core.model.targets import ObjectReference
from simian_army.faults.kubernetes.latency.network_policies import read_policies
from simian_army.faults.kubernetes.latency.policy_rules import Port
from tests.faults.services import policy, service

WEB = {"matchLabels": {"app": "web"}}
PROXIES = {"matchLabels": {"app.kubernetes.io/managed-by": "simian-army"}}
ALL_PODS = {"namespaceSelector": {}}
IN_SHOP = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "shop"}}}
IN_PRODUCTION = {"namespaceSelector": {"matchLabels": {"env": "production"}}}


def pods(**labels):
    return {"podSelector": {"matchLabels": labels}}


def apps(operator, *values):
    return {"podSelector": {"matchExpressions": [{"key": "app", "operator": operator, "values": values}]}}


def addresses(cidr, *excluded):
    return {"ipBlock": {"cidr": cidr, "except": excluded}}


def admit(selector, *sources):
    return policy("admit", selector, ingress=[{"from": [*sources, {"podSelector": PROXIES}]}])


def check(*policies, is_hidden=False):
    """Read the policies for a fault on shop/web, which bank/cart calls."""
    port = service()
    port.nearby["networkpolicy"] = list(policies)
    port.nearby["namespace"] = [{"metadata": {"name": "shop", "labels": {"env": "production"}}}]
    caller = Caller(ObjectReference("apps/v1", "Deployment", "bank", "cart", "u2"), is_hidden=is_hidden)
    return read_policies(port, Fault("service-latency", with_callers(port.target(), [caller])), {"app": "proxy"})


def problems(*policies, is_hidden=False):
    return check(*policies, is_hidden=is_hidden).service_problems({"app": "web"}, Port(8080))


@pytest.mark.parametrize(
    ("narrow", "wide"),
    [
        (pods(app="cart", tier="api"), pods(app="cart")),
        (pods(app="cart"), apps("In", "cart", "front")),
        (pods(app="cart"), apps("Exists")),
        (apps("DoesNotExist"), apps("NotIn", "blog")),
        (pods(app="cart"), IN_SHOP),
        (pods(app="cart"), pods(app="cart") | ALL_PODS),
        (IN_SHOP, IN_PRODUCTION),
        (addresses("10.1.0.0/16"), addresses("10.0.0.0/8", "10.2.0.0/16")),
        (addresses("10.0.0.0/8", "10.2.0.0/16"), addresses("10.0.0.0/8", "10.2.3.0/24")),
    ],
)
def test_proxies_must_admit_every_source_of_the_backend(narrow, wide):
    assert not problems(admit(WEB, narrow), admit(PROXIES, narrow))
    assert not problems(admit(WEB, narrow), admit(PROXIES, wide))
    assert problems(admit(WEB, wide), admit(PROXIES, narrow))


def test_denial_names_the_missing_source():
    (problem,) = problems(admit(WEB, pods(app="cart"), pods(app="front")), admit(PROXIES, pods(app="front")))
    assert problem.endswith('from {"podSelector": {"matchLabels": {"app": "cart"}}}')


def test_unrestricted_backend_needs_unrestricted_proxies():
    assert problems(admit(PROXIES, pods(app="front")))


def test_only_the_proxied_port_counts():
    metrics = policy("metrics", WEB, ingress=[{"from": [pods(app="prometheus")], "ports": [{"port": 9090}]}])
    assert not problems(metrics, admit(WEB), admit(PROXIES))


def test_open_port_cannot_be_bypassed():
    assert not problems(policy("open", WEB, ingress=[{"ports": [{"port": 8080}]}]))
    assert not problems(admit(WEB, ALL_PODS, addresses("0.0.0.0/0")))


@pytest.mark.parametrize("opening", [[], [policy("open", PROXIES, ingress=[{}])], [admit(PROXIES, ALL_PODS)]])
def test_restricted_port_stays_restricted(opening):
    assert problems(admit(WEB, pods(app="cart")), *opening)


def test_policy_can_select_proxies_by_the_services_label_key():
    all_apps = policy("deny", apps("Exists")["podSelector"], ingress=[])
    assert problems(all_apps, policy("open", WEB, ingress=[{}]))


def test_unreadable_cidr_denies():
    assert problems(admit(WEB, addresses("010.0.0.0/8")), admit(PROXIES, addresses("10.0.0.0/8")))


def egress_from_bank(destination):
    return policy("secret-name", {}, "bank", egress=[{"to": [destination]}])


@pytest.mark.parametrize("namespace", [IN_SHOP, IN_PRODUCTION, ALL_PODS])
def test_caller_in_another_namespace_needs_egress_to_the_proxies(namespace):
    to_web = egress_from_bank(namespace | pods(app="web"))
    assert problems(to_web)
    assert problems(to_web, egress_from_bank({"podSelector": PROXIES})), "this selects pods in bank"
    assert not problems(to_web, egress_from_bank(namespace | {"podSelector": PROXIES}))


def test_hidden_callers_policy_is_not_named():
    (problem,) = problems(egress_from_bank(IN_SHOP | pods(app="web")), is_hidden=True)
    assert "bank" not in problem
    assert "secret-name" not in problem


def test_external_hosts_caller_in_another_namespace_must_reach_the_proxies():
    to_internet = egress_from_bank(addresses("0.0.0.0/0"))
    assert check(to_internet).host_problems(Port(443))
    assert check(admit(PROXIES, IN_SHOP)).host_problems(Port(443))
    assert not check(to_internet, egress_from_bank(IN_SHOP), admit(PROXIES, ALL_PODS)).host_problems(Port(443))
