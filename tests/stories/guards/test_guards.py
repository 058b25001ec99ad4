"""In the complete application, each guard denies the faults that it should, and all guards allow a harmless one."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

import pytest

from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.core.model.spared_days import SPARE_ON
from simian_army.core.util.errors import ConfigError, PlatformError
from simian_army.engine.hold import FaultHolder
from tests.stories.shop import (
    ALWAYS_BLACKOUT,
    EVICT_PODS,
    OPT_IN,
    OPT_OUT,
    Shop,
    denials,
    monkey,
    run_monkey,
)


def test_a_harmless_fault_is_checked_by_every_guard_and_allowed(shop: Shop) -> None:
    with shop.app() as app:
        (injected,) = run_monkey(app, "pods").taken
        assert {v.guard for v in injected.decisions} >= {guard.name for guard in app.engine.context.guards}
        assert all(verdict.allowed for verdict in injected.decisions)


def test_guards_that_the_configuration_does_not_need_are_not_asked(shop: Shop, tmp_path: Path) -> None:
    with shop.app() as app:
        names = {guard.name for guard in app.engine.context.guards}
        assert "protected" in names and names.isdisjoint({"segment", "zone"})
    file = tmp_path / "proxies.yaml"
    file.write_text(f"fleet: proxies\nkey: {'k' * 32}\nplatforms: {{toxiproxy: {{embedded: true}}}}\n")
    with open_context(read_config(file)) as context, build_app(context, dry_run=True) as app:
        names = {guard.name for guard in app.engine.context.guards}
        assert "budget" in names and names.isdisjoint({"spare-on", "protected", "controlled", "webhooks"})


@dataclass(frozen=True)
class Denial:
    """A shop in which one guard denies. ``prepare`` changes the cluster before; the monkey is called ``pods``."""

    monkey: str = EVICT_PODS
    safety: str = ""
    cluster: str = ""
    budget: str = "cooldown: 0s, max_percent: 100"
    prepare: Callable[[Shop], None] = lambda _: None
    reason: str = ""


def evict(app: str, **settings: str) -> str:
    return monkey("pods", "pod-evict", select=f"{{labels: app={app}}}", **settings)


def cordon(node: str) -> str:
    return monkey("pods", "node-cordon", select=f"{{names: [{node}]}}")


def create_webhook(shop: Shop) -> None:
    service = {"service": {"namespace": "shop", "name": "web"}}
    webhook = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    shop.create({**webhook, "metadata": {"name": "prices"}, "webhooks": [{"clientConfig": service}]})


def create_bare_pod(shop: Shop) -> None:
    metadata = {"name": "bare", "namespace": "shop", "labels": {"app": "bare", OPT_IN: "enabled"}}
    spec = {"containers": [{"name": "bare", "image": "example.invalid/bare:1"}]}
    shop.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})


def set_server_clock_back(shop: Shop) -> None:
    shop.server.cluster.clock = type(shop.clock)(off=timedelta(seconds=-30))


DENIALS = {
    "opt-in": Denial(evict("search"), reason=OPT_IN),
    "protected": Denial(monkey("pods", "pod-evict", select="{namespaces: [kube-system]}")),
    "min-age": Denial(safety="min_age: 10d"),
    "select": Denial(monkey("pods", "pod-evict", select="{labels: app=web, min_age: 366d}"), reason="366 d"),
    "controlled": Denial(evict("bare"), prepare=create_bare_pod),
    "irreversible": Denial(monkey("pods", "exec, params: {argv: [sync]}"), cluster="exec: true"),
    "blackout": Denial(safety=ALWAYS_BLACKOUT),
    "budget": Denial(budget="per_zone: 1, cooldown: 0s, max_percent: 100", reason="per_zone"),
    "blast-radius": Denial(cordon("node-b"), reason="did not opt in"),
    "skew": Denial(prepare=set_server_clock_back),
    "webhooks": Denial(evict("web"), prepare=create_webhook, reason="prices"),
    "quorum": Denial(evict("checkout"), reason="shop/checkout"),
    "segment": Denial(evict("web", segment="{namespaces: [cart]}"), reason="segment.namespaces"),
    "zone": Denial(evict("web", segment="{zones: [eu-1b]}")),
}


@pytest.mark.parametrize("guard", DENIALS)
def test_a_guard_denies_by_name_and_says_why(shop: Shop, guard: str) -> None:
    denial = DENIALS[guard]
    denial.prepare(shop)
    shop.configure(denial.monkey, safety=denial.safety, cluster=denial.cluster, budget=denial.budget)
    with shop.app() as app:
        outcome = run_monkey(app, "pods")
        assert not outcome.taken
        assert denial.reason in denials(outcome)[guard]
    assert shop.writes() == []


def test_the_agent_spares_the_node_that_it_runs_on(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SIMIAN_NODE", "node-a")
    with shop.app() as app:
        assert "node-a" in denials(run_monkey(app, "nodes"))["myself"]


def test_another_cluster_or_api_server_than_configured_is_denied(shop: Shop) -> None:
    uid = shop.get("Namespace", "kube-system")["metadata"]["uid"]
    shop.config.write_text(shop.config.read_text().replace(uid, "another"))
    with shop.app() as app:
        assert uid in denials(run_monkey(app, "pods"))["identity"]
    shop.configure(EVICT_PODS, cluster='server: "https://shop-eu.example:6443"')
    with pytest.raises(ConfigError, match="platforms.kubernetes.server.*https://shop-eu.example:6443"), shop.app():
        pass
    assert shop.writes() == []
    shop.configure(EVICT_PODS, cluster=f'server: "{shop.server.url.replace("http", "HTTP")}/"')
    with shop.app() as app:
        assert run_monkey(app, "pods", 2).taken, "another spelling of the same server"


@pytest.mark.parametrize(("kind", "name"), [("Deployment", "web"), ("Namespace", "shop"), ("Node", "node-a")])
def test_an_opt_out_wins_on_every_level(shop: Shop, kind: str, name: str) -> None:
    shop.label(kind, name, OPT_OUT, "true")
    shop.configure(cordon("node-a") if kind == "Node" else evict("web"))
    with shop.app() as app:
        assert f"{OPT_OUT}=true" in denials(run_monkey(app, "pods"))["opt-in"]


@pytest.mark.parametrize(("kind", "name"), [("Deployment", "web"), ("Namespace", "shop"), ("Node", "node-a")])
def test_an_owner_can_spare_an_object_for_a_day(shop: Shop, kind: str, name: str) -> None:
    shop.configure(cordon("node-a") if kind == "Node" else evict("web"))
    shop.annotate(kind, name, SPARE_ON, f"{shop.clock.now():%Y-%m-%d}")
    with shop.app() as app:
        assert f"{SPARE_ON}={shop.clock.now():%Y-%m-%d} on" in denials(run_monkey(app, "pods"))["spare-on"]
        shop.annotate(kind, name, SPARE_ON, "2001-01-01")
        assert run_monkey(app, "pods", 2).taken


def test_an_annotation_can_forbid_a_single_fault(shop: Shop) -> None:
    shop.annotate("Deployment", "web", "simian-army/chaos.pod-evict", "disabled")
    shop.configure(evict("web"))
    with shop.app() as app:
        assert "annotation simian-army/chaos.pod-evict=disabled" in denials(run_monkey(app, "pods"))["opt-in"]


def test_faults_of_one_run_count_for_each_other(shop: Shop) -> None:
    shop.configure(
        monkey("pods", "pod-evict, mode: {fixed: 4}", select="{labels: app=web}"),
        safety="quorum: {keep: 2}",
        budget="cooldown: 0s, concurrent: 9, per_group: 9, max_percent: 100",
    )
    shop.server.manager.startup = 60.0  # no new pod becomes ready
    with shop.app() as app:
        outcome = run_monkey(app, "pods")
        assert len(outcome.taken) == 2
        assert "2 of 4 pods of shop/Deployment/web are ready" in denials(outcome)["quorum"]


def test_a_budget_counts_real_faults_of_the_last_month_and_no_dry_runs(shop: Shop) -> None:
    shop.configure(evict("web"), budget="per_day: 1/30, cooldown: 0s, max_percent: 25, max_percent_namespace: 25")
    with shop.app(dry_run=True) as app:
        assert run_monkey(app, "pods").taken
    with shop.app() as app:
        target = app.monkeys_by_name["pods"].find()[0].id
        assert run_monkey(app, "pods", 2, only=target).taken, "one of the four pods of web is 25 %"
    shop.clock.passed = timedelta(days=29).total_seconds()
    with shop.app() as app:
        assert "30 d" in denials(run_monkey(app, "pods", 4))["budget"]


def test_a_group_whose_health_is_unknown_is_denied(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def health(*_: object, **__: object) -> None:
        raise PlatformError("the server is on fire")

    with shop.app() as app:
        monkeypatch.setattr(type(app.platforms["kubernetes"]), "health", health)
        assert "the server is on fire" in denials(run_monkey(app, "pods"))["quorum"]


def test_what_the_api_server_itself_calls_may_be_hit_if_configured(shop: Shop) -> None:
    create_webhook(shop)
    shop.configure(evict("web"), safety="protect_webhooks: false")
    with shop.app() as app:
        assert run_monkey(app, "pods").taken


def test_stale_clock_reading_is_renewed(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    with shop.app() as app:

        def stall(*_: object) -> None:
            shop.clock.passed += 61

        monkeypatch.setattr(FaultHolder, "ready", stall)
        outcome = run_monkey(app, "pods")
        # The jump in time also expires the lease, so the fault passes the guards but is then withdrawn.
        assert list(app.fault_holder.context.ledger.query(phase=Phase.INTENDED))
    assert "skew" not in denials(outcome)
