"""An operator's `why`, an owner's `why`, the console's page and the owner's messages show each state alike."""

import json
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import timedelta

import pytest

from simian_army.app.agent import build_agent
from simian_army.app.build import App
from simian_army.app.cached_read import RETRY
from simian_army.app.notices import sending_notices
from simian_army.app.retests import failure_watcher
from simian_army.console import coverage, fleet_state, workload_state
from simian_army.core.events.event import Phase, Run
from simian_army.core.model.owner_retests import RETEST
from simian_army.features.summaries.build import summary_publisher
from simian_army.features.summaries.cli.printer import SummaryPrinter
from simian_army.features.summaries.cli.reading import PublishedSummary
from simian_army.results.fleet.namespace_summary import NamespaceSummary, decode_summary
from simian_army.terminal import output
from simian_army.terminal.kubectl.cluster import Cluster
from tests.console.faults import WEB as WEB_POD
from tests.console.faults import record
from tests.console.visitor import visiting
from tests.monitoring.notifications.receiver import Receiver, receiver
from tests.stories.failures import DELETE_WEB, run_that_fails, run_that_fails_two, simian
from tests.stories.namespace_summaries import SUMMARIES, summary
from tests.stories.owners import Leader
from tests.stories.pooled_caller import LATENCY, PROXY_PODS
from tests.stories.shop import (
    CORDON_NODES,
    EVICT_PODS,
    NOON,
    OPT_IN,
    OPT_OUT,
    Shop,
    denials,
    finish,
    monkey,
    revert_all,
    run_monkey,
    workload,
)
from tools.cluster.waiting import BUSY

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")]

WEB = "shop/Deployment/web"
PROMISE = r"Its next run|next run: allowed|\d\d:\d\d \w+(, if an agent is running)?: Monkey"
"""How the three outputs announce a run."""


@pytest.fixture(autouse=True)
def patient_console(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (coverage, fleet_state, workload_state):
        monkeypatch.setattr(module, "PATIENCE", BUSY)


def evict(_shop: Shop, app: App) -> str:
    run = run_monkey(app, "pods", only=WEB).run.id
    finish(app)
    return run


def fail(shop: Shop, app: App) -> str:
    """Fail shop/web a few minutes ago, so that the cluster's clock ends up at the time that commands use."""
    shop.clock.off = -timedelta(minutes=10)
    run = run_that_fails(shop, app)
    return_to_the_present(shop, app)
    return run


def return_to_the_present(shop: Shop, app: App) -> None:
    app.context.lease.release()
    shop.clock.off = -timedelta(seconds=shop.clock.passed)
    app.context.lease.acquire()


def fail_and_analyse(shop: Shop, app: App) -> str:
    run = fail(shop, app)
    simian(shop, "analyse", run, "--cause", "a private cause")
    return run


def deny_and_analyse(shop: Shop, app: App) -> str:
    run = fail(shop, app)
    assert "recovery" in denials(run_monkey(app, "pods", 1, only=WEB))
    simian(shop, "analyse", run, "--cause", "a private cause")
    return run


def request_retest(shop: Shop, app: App) -> str:
    run = fail(shop, app)
    shop.annotate("Deployment", "web", RETEST, f"{run}: a private cause")
    failure_watcher(app).run_once()
    return run


def close_by_retest(shop: Shop, app: App) -> str:
    return retest(shop, app, "web")


def leave_open(shop: Shop, app: App) -> str:
    """Retest a failure of shop/cart as a caller of shop/web, which it does not call."""
    shop.label("Deployment", "cart", OPT_OUT, None)
    return retest(shop, app, "cart", callers=("cart",))


def retest(shop: Shop, app: App, name: str, callers: tuple[str, ...] = ()) -> str:
    """Fail a workload and let its owner's retest run, all some hours ago."""
    shop.clock.off = -timedelta(hours=5)
    leader = Leader(shop, app, build_agent(app))
    app.context.ledger.append(app.context.event_factory.create(Phase.FIRED, Run("failed", "pods", NOON, "")))
    run = leader.record_failure("failed", callers=callers)
    leader.annotate(f"{run}: a private cause", name)
    leader.run_retests()
    return_to_the_present(shop, app)
    return run


def add_caller(shop: Shop, _app: App) -> None:
    shop.label("Service", "web", LATENCY, "enabled")
    shop.label("Deployment", "web", LATENCY, "enabled")
    shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bank"}})
    caller = workload("Deployment", "teller", {LATENCY: "enabled", OPT_IN: "enabled"}, replicas=2)
    caller["metadata"]["namespace"] = "bank"
    caller["spec"]["template"]["spec"]["containers"][0]["args"] = ["--backend=http://web.shop:80"]
    shop.create(caller)


def add_database(shop: Shop, _app: App) -> None:
    database = workload("StatefulSet", "db", {OPT_IN: "enabled"}, replicas=3)
    pod = database["spec"]["template"]["spec"]
    pod["volumes"] = [{"name": "data", "emptyDir": {}}]
    pod["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    shop.create(database)


def add_webhook(shop: Shop, _app: App) -> None:
    hook = {"name": "check.example.com", "clientConfig": {"service": {"namespace": "shop", "name": "web"}}}
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    shop.create({**kind, "metadata": {"name": "check"}, "webhooks": [hook]})


def share_a_node(shop, _app):
    shop.label("Node", "node-b", OPT_IN, "enabled")
    shop.label("Deployment", "search", OPT_IN, "enabled")


def share_a_zone(shop: Shop, _app: App) -> None:
    for node in ("node-a", "node-b"):
        shop.label("Node", node, "topology.kubernetes.io/zone", "one")
        shop.label("Node", node, f"{OPT_IN}.zone-outage", "enabled")


@dataclass(frozen=True)
class Case:
    """All outputs have the ``shown`` patterns, and only an operator's have the ``private`` ones. RUN is the run.

    ``told`` is a pattern for the owner's latest notification, webhook and Event about a failure; empty if none is due.
    """

    state: str
    shown: Sequence[str]
    arrange: Callable[[Shop, App], object] = lambda _shop, _app: None
    name: str = "shop/web"
    monkeys: Sequence[str] = (EVICT_PODS,)
    private: Sequence[str] = ()
    has_next_run: bool = False
    told: str = ""
    safety: str = ""


SLOW = monkey("slow", "service-latency, latency: 1s", use="latency", select="{names: [web]}", restart_callers="true")

REQUEST = f"request the retest.*annotate deployment web --overwrite {RETEST}='RUN: TEXT'"
ASK_AGAIN = f"left the failure open, because the fault did not reach.*deployment cart --overwrite {RETEST}='RUN: TEXT'"

CASES = {
    "eligible": Case("eligible", ["pod-evict", OPT_IN], has_next_run=True),
    "passed": Case("eligible", ["RUN", r"[Pp]assed \(unmeasured\)"], evict, has_next_run=True),
    "not opted in": Case("not opted in", ["label deployment search", f"{OPT_IN}=enabled"], name="shop/search"),
    "opted out": Case("opted out", ["[Oo]pted out", "simian-army/opt-out"], name="shop/cart"),
    "too small": Case(
        "denied",
        ["quorum"],
        lambda shop, _: shop.create(workload("Deployment", "lone", {OPT_IN: "enabled"}, replicas=1)),
        name="shop/lone",
    ),
    "disruption budget": Case("denied", ["(?i)disruption ?budget"], name="shop/checkout"),
    "data loss": Case("denied", ["emptyDir data"], add_database, name="shop/db"),
    "webhook": Case("denied", ["the API server depends on"], add_webhook),
    "conformity": Case("denied", ["disruption-budget|conformity rule"], safety="conformity: [disruption-budget]"),
    "unreadable policy reports": Case("denied", ["cannot be read|API server failed"], safety="policies: [probes]"),
    "dry run": Case(
        "dry run", ["dry-run"], monkeys=(monkey("pods", "pod-evict", dry_run="true", schedule="{manual: true}"),)
    ),
    "active fault": Case(
        "eligible",
        ["node-cordon on node node-a, which affects it", "RUN", "(?i)until"],
        lambda _, app: run_monkey(app, "nodes").run.id,
        monkeys=(EVICT_PODS, CORDON_NODES),
        private=["started by"],
        has_next_run=True,
    ),
    "pending fault": Case(
        "eligible",
        ["Awaiting approval", "RUN", "subject to approval"],
        lambda _, app: run_monkey(app, "pods", only=WEB).run.id,
        monkeys=(monkey("pods", "pod-evict", approval="{}"),),
        has_next_run=True,
    ),
    "fleet halted": Case(
        "halted",
        ["Fault injection is halted"],
        lambda shop, _: simian(shop, "halt", "--reason", "a private reason"),
        private=["a private reason"],
    ),
    "namespace halted": Case(
        "halted",
        ["Fault injection is halted"],
        lambda shop, _: shop.annotate("Namespace", "shop", "simian-army/halt", "a private reason"),
        private=["a private reason"],
    ),
    "blocked": Case(
        "blocked",
        ["blocked until run RUN is analysed", f"annotate deployment web --overwrite {RETEST}='RUN: "],
        fail,
        monkeys=(DELETE_WEB,),
        private=["simian analyse RUN"],
        told=REQUEST,
    ),
    "analysed": Case(
        "eligible",
        ["RUN", "(?i)failing", "request the retest"],
        fail_and_analyse,
        monkeys=(DELETE_WEB,),
        private=["a private cause", "inject --retest RUN"],
        told=REQUEST,
        has_next_run=True,
    ),
    "denied before its analysis": Case(
        "eligible",
        ["^(?!.*has not been analysed)"],
        deny_and_analyse,
        monkeys=(DELETE_WEB,),
        told=REQUEST,
        has_next_run=True,
    ),
    "retest requested": Case(
        "eligible",
        ["The retest is requested, and monkey pods will run it on"],
        request_retest,
        monkeys=(DELETE_WEB,),
        private=["a private cause"],
        has_next_run=True,
        told=REQUEST,
    ),
    "retest left the failure open": Case(
        "not selected", [ASK_AGAIN], leave_open, name="shop/cart", monkeys=(DELETE_WEB,), told=ASK_AGAIN
    ),
    "closed": Case(
        "eligible",
        ["^(?!.*Failing since).*[Pp]assed"],
        close_by_retest,
        monkeys=(DELETE_WEB,),
        has_next_run=True,
        told="The failure of shop/web in run RUN is closed",
    ),
    "annotation without a failure": Case(
        "eligible",
        [f"The value of {RETEST} does nothing"],
        lambda shop, _: shop.annotate("Deployment", "web", RETEST, "abcdefghij: fixed"),
        has_next_run=True,
    ),
    "on a node that may be drained": Case(
        "not selected",
        ["Monkey nodes may inject node-drain on node node-a, which affects it"],
        monkeys=(monkey("nodes", "node-drain", select="{names: [node-a]}"),),
        has_next_run=True,
    ),
    "on a node with a workload that opted out": Case(
        "not selected",
        ["Monkey nodes cannot inject node-drain on node node-b, which affects it: .*not opted in"],
        share_a_node,
        name="shop/search",
        monkeys=(monkey("nodes", "node-drain", select="{names: [node-b]}"),),
    ),
    "data loss in a drain": Case(
        "not selected",
        ["Monkey nodes cannot inject node-drain on node node-a, which affects it: .*emptyDir data"],
        add_database,
        name="shop/db",
        monkeys=(monkey("nodes", "node-drain", select="{names: [node-a]}"),),
    ),
    "in a zone that may fail": Case(
        "not selected",
        ["Monkey zones may inject zone-outage on node node-b, which affects it"],
        share_a_zone,
        monkeys=(monkey("zones", "zone-outage", select="{names: [node-b]}"),),
        has_next_run=True,
    ),
    "restarted as a caller": Case(
        "not selected",
        ["may inject service-latency on .*, which it calls, and evict all its pods"],
        add_caller,
        name="bank/teller",
        monkeys=(SLOW,),
        private=["shop/web", "Monkey slow"],
        has_next_run=True,
    ),
}


def owners_why(shop: Shop, published: NamespaceSummary, name: str, *, as_json: bool = False) -> str:
    """Return what the plug-in prints about a workload for a user without pods/exec."""
    namespace, _, short_name = name.partition("/")
    entries = [each for each in published.workloads if each.kind != "Service" and each.name == short_name]
    source = PublishedSummary(namespace, published, None)
    captured = output.Captured([], [])
    with output.capturing(captured):
        SummaryPrinter(Cluster("prod", "simian-army"), source, shop.clock.now(), as_json).print_decisions(entries)
    return json.dumps(captured.documents[0]) if as_json else flat("\n".join(line.text for line in captured.lines))


def flat(text: str) -> str:
    return " ".join(text.replace("\\\n", "").split())


def outputs_of(shop: Shop, app: App, name: str) -> dict[str, str]:
    summary_publisher(app).run_once()
    with visiting(shop) as visitor:
        return {
            "owner": owners_why(shop, summary(shop, name.partition("/")[0]), name),
            "operator": flat(simian(shop, "why", name).stdout),
            "page": visitor.get("/workload", id=name).text,
        }


def notices_to(chat: Receiver, tickets: Receiver) -> str:
    return (
        "notices:\n"
        f"  - {{use: apprise, owners: [team], with: {{urls: ['{chat.url()}']}}}}\n"
        f"  - {{use: webhook, owners: [team], with: {{url: 'http://127.0.0.1:{tickets.port}'}}}}\n"
    )


def messages_of(shop: Shop, chat: Receiver, tickets: Receiver) -> dict[str, list[str]]:
    """Return all messages that each of the owner's channels has received, oldest first."""
    events = sorted(shop.server.objects("Event"), key=lambda event: int(event["metadata"]["resourceVersion"]))
    return {
        "chat": [flat(f"{each['title']} {each['message']}") for each in chat.got],
        "webhook": [flat(f"{each['title']} {each['text']}") for each in tickets.got],
        "Events": [f"{each['reason']} {each['message']}" for each in events if each["involvedObject"].get("namespace")],
    }


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_every_output_shows_the_state(shop: Shop, case: Case) -> None:
    shop.label("Namespace", "shop", "simian-army/owner", "team")
    with receiver() as chat, receiver() as tickets:
        shop.configure(
            *case.monkeys, cluster=PROXY_PODS, safety=case.safety, more=notices_to(chat, tickets) + SUMMARIES
        )
        run = check_views(shop, case)

    for channel, messages in messages_of(shop, chat, tickets).items():
        story = [message for message in messages if re.search(r"JUDGED|FIXED|ChaosTest", message)]
        assert bool(story) == bool(case.told), channel
        assert not story or re.search(case.told.replace("RUN", run), story[-1]), channel
        assert not re.search(r"simian |annotate (--overwrite )?(node|namespace) |a private", " ".join(messages)), (
            channel
        )


def check_views(shop: Shop, case: Case) -> str:
    """Arrange a case, check the outputs that are read on request, and return its run."""
    with shop.app() as app, sending_notices(app.context):
        run = str(case.arrange(shop, app))
        outputs = outputs_of(shop, app, case.name)
        published = summary(shop, case.name.partition("/")[0])
        operators_json = simian(shop, "why", case.name, "--json").stdout.splitlines()[0]
        revert_all(app)

    assert json.loads(operators_json)["state"] == case.state
    assert json.loads(owners_why(shop, published, case.name, as_json=True))["state"] == case.state
    for reader, text in outputs.items():
        for pattern in case.shown:
            assert re.search(pattern.replace("RUN", run), text), reader
        for secret in case.private:
            assert (secret.replace("RUN", run) in text) == (reader != "owner"), (reader, secret)
        assert bool(re.search(PROMISE, text)) == case.has_next_run, reader
    assert [secret for secret in case.private if secret in str(published)] == []
    return run


def test_each_workload_of_a_failed_run_gets_only_its_own_failure(shop: Shop) -> None:
    run = run_that_fails_two(shop)
    shop.config.write_text(f"{shop.config.read_text()}{SUMMARIES}\n")
    with shop.app() as app:
        outputs = outputs_of(shop, app, "shop/one")
    with visiting(shop) as visitor:
        all_runs = visitor.get("/history").text
        own_runs = visitor.get("/history", workload="shop/two").text

    for reader, text in outputs.items():
        assert f"blocked until run {run} is analysed" in text, reader
        assert "Add nodes" in text, reader
        assert "shop/two" not in text, reader
    assert "no node could take a replacement pod" in outputs["owner"].lower()
    assert re.findall(r"simian (?:--context prod )?(\w+)", outputs["owner"]) == ["audit"]
    assert "2 workloads failed" in all_runs
    assert "shop/two did not recover" in own_runs
    assert "shop/one" not in own_runs


def test_unreadable_workload_is_not_called_missing_and_its_fault_can_be_stopped(shop: Shop) -> None:
    shop.configure(EVICT_PODS, CORDON_NODES, cluster="namespaces: [shop, default]")
    with shop.app() as app, visiting(shop) as visitor:
        run_monkey(app, "nodes")
        with shop.refusing("GET", "/namespaces/shop/", code=500):
            unreadable = visitor.get("/workload", id=WEB)
        shop.clock.passed += RETRY
        readable = visitor.get("/workload", id=WEB)
        revert_all(app)

    assert "not found" not in unreadable.text
    assert "could not be read" in unreadable.text
    assert "Stop this" in unreadable.buttons
    assert "ould not" not in readable.text


def test_callers_page_plots_the_fault_on_its_dependency(shop: Shop) -> None:
    with shop.app() as app, visiting(shop) as visitor:
        record(
            app,
            WEB_POD,
            (Phase.INJECTED, {}),
            (Phase.JUDGED, {"outcome": "clean", "pods": {"callers": ["shop/Deployment/search"]}}),
        )
        page = visitor.get("/workload", id="shop/search")

    assert "Timeline of a-fault" in page.html


def test_workload_that_a_fault_scaled_down_is_not_called_too_small(shop: Shop) -> None:
    shrink = monkey("shrink", "scale-down, params: {to: 1}", select="{names: [web]}", hold="1h")
    shop.configure(EVICT_PODS, shrink, safety="quorum: {keep: 1}", budget="max_percent: 75")
    with shop.app() as app, visiting(shop) as visitor:
        run = run_monkey(app, "shrink").run.id
        assert shop.server.settle(BUSY)
        page = visitor.get("/workload", id=WEB).text
        revert_all(app)

    assert f"cannot inject pod-evict: it has not recovered from the fault of run {run}" in page


def test_failed_workload_with_one_pod_left_is_blocked_rather_than_too_small(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    with shop.app() as app, visiting(shop) as visitor:
        run = run_that_fails(shop, app)
        shop.change("Deployment", "web", {"spec": {"replicas": 1}})
        assert shop.server.settle(BUSY)
        assert f"cannot inject pod-delete: run {run} failed" in visitor.get("/workload", id=WEB).text


def test_workload_without_pods_is_promised_no_run(shop: Shop) -> None:
    shop.create(workload("Deployment", "idle", {OPT_IN: "enabled"}, replicas=0))
    with visiting(shop) as visitor:
        page = visitor.get("/workload", id="shop/idle").text

    assert f"{OPT_IN}=enabled" in page
    assert not re.search(PROMISE, page)
    assert simian(shop, "why", "shop/idle").stdout.startswith("No monkey selects shop/idle")


def test_summary_of_an_earlier_release_still_opens(shop: Shop) -> None:
    stored = """{"version": 1, "fleet": "test", "workloads": [{"kind": "Deployment", "name": "web",
        "screenings": [{"monkey": "pods", "code": "eligible"}],
        "faults": [{"at": "2026-11-23T12:00:00Z", "run": "abc", "monkey": "pods", "fault": "pod-evict",
            "target": "pod shop/web-1", "role": "target", "result": "failed", "code": "not-recovered", "cause": "quota"}]
    }]}"""

    printed = owners_why(shop, decode_summary(stored), "shop/web")

    assert printed.startswith("shop/web is eligible for faults. Monkey pods may inject faults.")
    assert "Run abc: failed" in printed
    assert "resource quota" in printed


def test_why_reads_only_the_pods_of_its_targets_namespace(shop: Shop) -> None:
    with shop.refusing("GET /api/v1/pods"), shop.refusing("/namespaces/kube-system/pods"):
        done = simian(shop, "why", "shop/web")

    assert done.stdout.startswith("shop/web can be targeted now.")
    assert "could not be read" not in done.stderr
