"""The owner of a workload that calls the Service ``web`` can see a fault on that Service, and can refuse it."""

import json
import re
from datetime import timedelta

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.model.entities import Fault, Selector
from simian_army.core.model.spared_days import SPARE_ON
from simian_army.core.model.targets import OWNER
from simian_army.core.util.values import replace
from simian_army.embedded.kube.request import Request
from simian_army.engine.check import check_fault
from simian_army.forecast.why import why_report
from simian_army.monitoring.notifications.channel import Subscription
from tests.console.visitor import visiting
from tests.console.was_it_us import ask
from tests.faults.routes import DEFINITIONS, http_route, service, virtual_service
from tests.stories.namespace_summaries import SUMMARIES, entry, publish
from tests.stories.rollouts import ROLLOUT_CRD
from tests.stories.shop import (
    FREEZE,
    OPT_IN,
    OPT_OUT,
    denials,
    events,
    monkey,
    result,
    run_monkey,
    running_agent,
    workload,
)
from tools.cluster.waiting import until
from tools.command import run_simian

pytestmark = pytest.mark.slow

LATENCY = "simian-army/latency"
FRONT = "shop/Deployment/front"
VAULT = "bank/Deployment/vault"
SLOW = monkey("slow", "service-latency", use="latency", select="{names: [web]}", hold="10m")
MONKEYS = (
    SLOW,
    monkey("cut", "network-partition", select="{labels: app=web}", hold="10m"),
    monkey("evict", "pod-evict", select="{labels: app=web}"),
    monkey("scale", "scale-down, params: {to: 3}", select="{names: [web]}", hold="10m"),
)
PROXY_PODS = "proxy_pods: {sidecar: 'simian-army:1'}"
BANK = "/api/v1/namespaces/bank"
REFUSALS = {
    "halt": {"annotations": {"simian-army/halt": "incident 412"}},
    "blackout": {"labels": {"simian-army/calendar": "freeze"}},
}


def caller(group, labels, *, url="http://web.shop:80", replicas=2):
    namespace, kind, name = group.split("/")
    deployment = workload(kind, name, {}, replicas=replicas)
    deployment["metadata"] |= {"namespace": namespace, "labels": labels}
    deployment["spec"]["template"]["spec"]["containers"][0]["env"] = [{"name": "BACKEND", "value": url}]
    return deployment


def change_vault(shop, path="/apis/apps/v1/namespaces/bank/deployments/vault", **metadata):
    body = json.dumps({"metadata": metadata}).encode()
    code, _ = shop.server.answer(Request("PATCH", path, body, {"content-type": "application/merge-patch+json"}))
    assert code == 200


def spare_vault_until_tomorrow(shop):
    today = shop.clock.now().date()
    change_vault(shop, annotations={SPARE_ON: f"{today},{today + timedelta(days=1)}"})


@pytest.fixture(autouse=True)
def callers(shop):
    """Two callers with different owners. Neither has opted in."""
    shop.label("Service", "web", LATENCY, "enabled")
    shop.label("Deployment", "web", LATENCY, "enabled")
    shop.create(
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bank"}},
        caller(FRONT, {OWNER: "team-front"}),
        caller(VAULT, {OWNER: "team-bank"}),
    )
    shop.configure(*MONKEYS, cluster=PROXY_PODS)


def inject(app, name="slow"):
    outcome = run_monkey(app, name)
    assert outcome.taken, denials(outcome)
    return outcome


def messages(shop, name):
    """Return the messages of the Events about a workload or Service, by reason."""
    about = [event for event in shop.server.objects("Event") if event["involvedObject"]["name"] == name]
    return {event["reason"]: event["message"] for event in about}


def wait_for_revert(app):
    reverted = until("the revert", lambda: app.fault_holder.tick() or events(app, Phase.REVERTED), 30)
    return EndData.of(reverted[0]).why.text


@pytest.mark.parametrize("name", ["slow", "cut"])
@pytest.mark.parametrize("is_spared", [False, True])
def test_caller_in_another_namespace_denies_the_fault(shop, name, is_spared):
    if is_spared:
        spare_vault_until_tomorrow(shop)
    else:
        change_vault(shop, labels={OPT_OUT: "true"})
    with shop.app() as app:
        outcome = run_monkey(app, name)
    assert not outcome.taken
    assert VAULT in denials(outcome)["callers"]
    assert FRONT not in denials(outcome)["callers"]


@pytest.mark.parametrize("guard", REFUSALS)
def test_callers_halt_or_blackout_ends_and_denies_the_fault(shop, guard):
    shop.configure(*MONKEYS, cluster=PROXY_PODS, more=FREEZE)
    with shop.app() as app:
        inject(app)
        change_vault(shop, BANK, **REFUSALS[guard])
        assert "bank" in wait_for_revert(app)
        assert "bank" in denials(run_monkey(app, "cut"))[guard]
        assert guard not in denials(run_monkey(app, "evict"))


@pytest.mark.parametrize("guard", REFUSALS)
def test_game_day_object_does_not_reveal_a_callers_halt_or_blackout(shop, guard):
    shop.configure(SLOW, cluster=PROXY_PODS, more=FREEZE)
    change_vault(shop, BANK, **REFUSALS[guard])
    with shop.app() as app:
        confined = replace(app.monkeys.by_name["slow"], only_in="shop")
        web = next(target for target in confined.platform.find(Selector("service")) if target.name == "web")
        verdicts = check_fault(app.engine_context, confined, Fault("service-latency", web)).decisions
    assert [verdict.guard for verdict in verdicts if not verdict.allowed] == [guard]
    assert not re.search("bank|vault|incident|freeze", repr(verdicts))


@pytest.mark.parametrize("has_template", [True, False])
def test_argo_rollout_denies_the_fault_if_it_can_be_listed(shop, has_template):
    deployment = caller("shop/Deployment/canary", {}, replicas=0)
    spec = deployment["spec"] if has_template else {"workloadRef": {"kind": "Deployment", "name": "canary"}}
    metadata = {"name": "canary", "namespace": "shop", "labels": {OPT_OUT: "true"}}
    rollout = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout", "metadata": metadata, "spec": spec}
    shop.create(ROLLOUT_CRD, deployment, rollout)
    with shop.app() as app:
        assert "shop/Rollout/canary" in denials(run_monkey(app, "slow"))["callers"]
    with shop.app() as app, shop.refusing("/rollouts"):
        assert run_monkey(app, "slow", 2).taken


def test_caller_of_an_external_host_denies_the_fault(shop):
    external = service("payments", {LATENCY: "enabled"}, type="ExternalName", externalName="pay.example", selector=None)
    shop.create(external, caller("bank/Deployment/till", {OPT_OUT: "true"}, url="https://payments.shop"))
    slow = monkey("slow", "dependency-latency", use="latency", select="{names: [payments]}", hold="10m")
    shop.configure(slow, cluster=PROXY_PODS)
    with shop.app() as app:
        assert "bank/Deployment/till" in denials(run_monkey(app, "slow"))["callers"]


def test_caller_of_a_service_behind_a_route_denies_the_fault(shop):
    route = virtual_service(http_route("web"))
    route["metadata"]["labels"] = {OPT_IN: "enabled"}
    shop.create(*DEFINITIONS, route)
    change_vault(shop, labels={OPT_OUT: "true"})
    shop.configure(monkey("slow", "route-fault", hold="10m"))
    with shop.app() as app:
        assert VAULT in denials(run_monkey(app, "slow"))["callers"]


def test_caller_does_not_deny_an_eviction(shop):
    change_vault(shop, labels={OPT_OUT: "true"})
    with shop.app() as app:
        inject(app, "evict")


def test_why_names_the_caller_and_knows_when_its_day_ends(shop):
    shop.configure(SLOW.replace("every: 2h", "cron: '0 0 * * *'"), cluster=PROXY_PODS)
    spare_vault_until_tomorrow(shop)
    with shop.app() as app:
        report = why_report(app.engine_context, app.monkeys, {})
        (slow,) = report.about(report.resolve("service shop/web"))
    (denial,) = [verdict for verdict in slow.decisions if not verdict.allowed]
    assert VAULT in denial.reason
    assert [run.allowed for run in slow.later] == [False, True, True]


@pytest.mark.parametrize("how", ["without pods", "declared", "one pod"])
def test_less_obvious_opt_outs_count(shop, how):
    group = "shop/Deployment/batch"
    if how == "without pods":
        shop.create(caller(group, {OPT_OUT: "true"}, replicas=0))
    elif how == "declared":
        shop.create(caller(group, {OPT_OUT: "true"}, url=""))
        shop.annotate("Deployment", "batch", "simian-army/dependencies", "web")
    else:
        shop.create(caller(group, {}))
        shop.label("Pod", shop.pods("batch")[1], OPT_OUT, "true")
    with shop.app() as app:
        assert group in denials(run_monkey(app, "slow"))["callers"]


def test_unreadable_workloads_deny_the_fault(shop):
    with shop.app() as app, shop.refusing("statefulsets"):
        assert "statefulsets" in denials(run_monkey(app, "slow"))["callers"]


def test_callers_are_named_first_and_get_events_with_a_command_that_ends_the_fault(shop):
    with shop.app() as app:
        assert f"{VAULT}, {FRONT}" in inject(app).taken[0].warnings[-1]
        started = until("the Event", lambda: messages(shop, "vault").get("FaultInjected"), 30)
        *command, annotation, _ = started[started.index("kubectl") :].split()
        assert command == ["kubectl", "annotate", "deployment", "vault", "-n", "bank"]
        change_vault(shop, annotations=dict([annotation.split("=")]))
        assert VAULT in wait_for_revert(app)
    assert messages(shop, "front").keys() == {"FaultInjected", "FaultStopped"}
    assert "vault" not in str(messages(shop, "front"))
    assert "front" not in str(messages(shop, "vault"))


def test_caller_can_end_a_fault_that_another_agent_took_over(shop):
    with shop.app() as app:
        inject(app)
    change_vault(shop, labels={OPT_OUT: "true"})
    with shop.app() as app, running_agent(app):
        assert VAULT in wait_for_revert(app)


def test_each_owner_is_notified_only_of_its_own_caller(shop):
    with shop.app() as app:
        inject(app)
        shop.label("Deployment", "front", OPT_OUT, "true")
        wait_for_revert(app)
        injected, reverted = events(app, Phase.INJECTED, Phase.REVERTED)

    reverted = replace(reverted, data={**reverted.data, "detail": ""})  # or the reason that follows it is truncated

    def notice(event, *owners):
        return Subscription(None, frozenset(Phase), owners).notice_for(event, "test")

    assert OPT_OUT in notice(reverted).body
    for event in (injected, reverted):
        assert VAULT in notice(event, "team-bank").body
        assert "front" not in str(notice(event, "team-bank"))
        assert f"{VAULT}, {FRONT}" in notice(event).body
        assert notice(event, "team-data") is None
    assert notice(replace(injected, phase=Phase.PENDING), "team-bank") is None


@pytest.mark.parametrize("name", ["slow", "evict", "scale"])
def test_console_and_audit_log_show_any_fault_to_a_caller(shop, name):
    with shop.app() as app, running_agent(app), visiting(shop) as visitor:
        outcome = inject(app, name)
        assert ask(visitor, "bank/vault").startswith("✗ Yes.")  # possibly before the ledger has the callers
        app.fault_holder.end("", "enough")
        result(app, outcome.run.id)
        assert ask(visitor, "bank/vault").startswith("✗ Yes.")
        assert ask(visitor, "bank").startswith("✗ Yes.")
        assert ask(visitor, "shop/cart").startswith("✓ No.")

        shop.create(caller("shop/Deployment/late", {}))
        assert "Unknown." in ask(visitor, "shop/late")[:12]
    assert outcome.run.id in run_simian("audit", "--target", "bank/vault", cwd=shop.folder).stdout
    assert outcome.run.id not in run_simian("audit", "--target", "shop/cart", cwd=shop.folder).stdout


@pytest.mark.parametrize("name", ["slow", "evict"])
def test_indirect_caller_has_no_veto_but_finds_the_fault_and_its_path(shop, name):
    path = ["shop/Deployment/app", "shop/Deployment/edge", VAULT]
    vault = service("vault", {}, selector={"app": "vault", "rollouts-pod-template-hash": "5d9c7b"})
    vault["metadata"]["namespace"] = "bank"
    shop.create(
        caller(path[0], {OPT_OUT: "true"}, url="http://edge"),
        service("edge", {}, selector={"app": "edge"}),
        caller(path[1], {}, url="http://vault.bank,http://edge"),
        vault,
    )
    shop.configure(*MONKEYS, cluster=PROXY_PODS, more=SUMMARIES)

    def audited_paths():
        lines = run_simian("audit", "--target", "shop/app", "--json", cwd=shop.folder).stdout.splitlines()
        return {tuple(json.loads(line)["call_path"]) for line in lines}

    with shop.app() as app, running_agent(app), visiting(shop) as visitor:
        outcome = inject(app, name)
        if name == "slow":  # the callers of other faults are recorded with the result
            assert audited_paths() == {tuple(path)}
        app.fault_holder.end("", "enough")
        result(app, outcome.run.id)
        shop.change("Service", "edge", {"spec": {"selector": {"app": "moved"}}})  # only the ledger has the path now
        page = ask(visitor, "shop/app")
        assert ask(visitor, "shop/cart").startswith("✓ No.")
    assert "Unknown." in page[:12]
    assert audited_paths() == {tuple(path)}
    for text in (page, run_simian("audit", "--target", "shop/app", cwd=shop.folder).stdout):
        assert re.search(".+".join(path), text, re.DOTALL)

    publish(shop)
    (fault,) = entry(shop, "app").indirect_faults
    assert fault.via == ("Deployment/edge", "")  # the summary names no other tenant's workload
    assert entry(shop, "app").faults == ()


def test_unreadable_ingresses_and_indirect_callers_deny_nothing(shop):
    shop.configure(SLOW, cluster=f"{PROXY_PODS}, namespaces: [shop, bank]")
    with shop.app() as app, shop.refusing("/ingresses"), shop.refusing("/bank/services"):
        inject(app)


def test_game_day_object_never_names_a_caller_outside_its_namespace(shop, team):
    team.release(SLOW.replace("name: slow", "name: pods"), MONKEYS[3], cluster=PROXY_PODS)
    with team.agent() as app:
        team.apply({"monkey": "pods", "target": "web"})
        until("the Event", lambda: messages(shop, "vault"), 30)
        (warning,) = [text for text in IntentData.of(events(app, Phase.INTENDED)[0]).warnings if FRONT in text]
        change_vault(shop, labels={OPT_OUT: "true"})
        stopped = team.wait()
        team.apply({"monkey": "pods", "target": "web"}, name="again")
        denied = team.wait(name="again")
    assert "callers: " in str(denied)
    assert "callers: " in messages(shop, "web")["FaultStopped"]
    visible = str([warning, stopped, denied, messages(shop, "web"), messages(shop, "front")])
    assert "vault" not in visible
    assert "bank" not in visible
