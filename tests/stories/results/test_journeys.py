"""A journey judges every fault on its way. The sandbox's store takes the orders, twenty times as fast as usual.

Its ``frontend`` calls ``basket``, which calls ``payment`` and ``email``.
"""

import json
from dataclasses import dataclass, field

import pytest
import yaml

from simian_army.app import journey_traffic
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.embedded import demo_store
from simian_army.embedded.kube.request import Request
from simian_army.embedded.toxiproxy.http_protocol import Reply
from simian_army.measuring import sampling
from simian_army.results.explain.outcome_explanations import explain_for_owner
from tests.stories.pooled_caller import halt
from tests.stories.shop import DONE, FAILED, OPT_OUT, REFUSED, Shop, denials, events, monkey, run_monkey
from tools.cluster.waiting import BUSY
from tools.command import run_simian

pytestmark = pytest.mark.slow

CARD = "4111-not-a-real-card"
PAYMENT = "store/Deployment/payment"
BASKET = "store/Deployment/basket"
EVICT_PAYMENT = monkey("pods", "pod-evict", select="{labels: app=payment}")


@dataclass
class Store:
    """``orders`` has the status of each order. After an eviction, the next ``fragile`` orders fail."""

    shop: Shop
    orders: list[int] = field(default_factory=list)
    fragile: int = 0
    on_order: object = lambda: None

    def configure(self, *monkeys, dry_run=False, **keys):
        journey = yaml.safe_load(demo_store.JOURNEYS)["journeys"]["order"] | keys
        journey["steps"][1] |= {"request": "POST /order?card=${env:CARD}", "within": "1m"}
        journey = {key: value for key, value in journey.items() if value is not None}
        self.shop.configure(*monkeys, more=f"journeys: {json.dumps({'order': journey})}", dry_run=dry_run)

    def run(self, *words):
        return run_simian(*words, cwd=self.shop.folder)

    def outcome(self):
        with self.shop.app() as app:
            return events(app, Phase.JUDGED)[-1]

    @property
    def url(self):
        return f"http://127.0.0.1:{self.shop.get('Service', 'frontend')['spec']['ports'][0]['port']}"


@pytest.fixture
def store(shop, monkeypatch):
    monkeypatch.setenv("CARD", CARD)
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 1.0)
    monkeypatch.setattr(journey_traffic, "VISIT_RATE", 20)
    monkeypatch.setattr(journey_traffic.STALLS.__class__, "read", lambda _: 0.0)
    store = Store(shop)
    answer = demo_store._Frontend._answer

    async def count_orders(frontend, request):
        reply = await answer(frontend, request)
        if request.method == "POST":
            if store.fragile and shop.evictions():
                store.fragile -= 1
                reply = Reply(500)
            store.orders.append(reply.status)
            store.on_order()
        return reply

    monkeypatch.setattr(demo_store._Frontend, "_answer", count_orders)
    with demo_store.demo_store(shop.server):
        store.configure()
        yield store


def test_lost_orders_two_hops_away_fail_the_direct_caller(store):
    store.fragile = 10
    done = store.run("inject", "pod-evict", "store/payment")

    output = " ".join(done.stdout.split())
    assert done.returncode == FAILED
    assert "FAILED The journey order " in output
    assert "step 2 (POST /order?card=${env:CARD}) returned 500" in output
    assert OutcomeData.of(store.outcome()).to_analyse == (BASKET,)
    assert CARD not in done.stdout + done.stderr
    assert not [file for file in store.shop.folder.glob("simian.db*") if CARD.encode() in file.read_bytes()]

    (payment,) = (row for row in table(store)["workloads"] if row["workload"] == PAYMENT)
    assert payment["pod_loss"]["state"] == "fails"


def test_a_retest_needs_the_journey(store):
    store.fragile = 10
    store.run("inject", "pod-evict", "store/payment")
    run = store.outcome().run
    assert store.run("analyse", run, "--cause", "no retry").returncode == DONE

    store.shop.configure()
    assert store.run("inject", "--retest", run).returncode == REFUSED
    store.configure()
    assert store.run("inject", "--retest", run).returncode == DONE
    (retest,) = OutcomeData.of(store.outcome()).results[BASKET].retests
    assert retest.state == "closed"


def table(store):
    return json.loads(store.run("coverage", "--journey", "order", "--json").stdout)


@pytest.mark.parametrize(("optional", "qualifier"), [([], "partly measured"), (["store/email"], "")])
def test_a_plain_pass_needs_the_journey_to_list_the_target(store, optional, qualifier):
    store.configure(optional=optional)
    done = store.run("inject", "pod-evict", "store/email")
    assert done.returncode == DONE
    assert "visits of the journey order failed" in " ".join(done.stdout.split())
    assert OutcomeData.of(store.outcome()).shown_qualifier == qualifier


def test_the_journeys_own_workload_keeps_its_role(store):
    store.fragile = 10
    assert store.run("inject", "pod-evict", "store/frontend").returncode == FAILED
    assert OutcomeData.of(store.outcome()).results["store/Deployment/frontend"].role == "target"


def test_without_a_workload_its_failures_are_the_targets(store):
    store.configure(workload=None, url=store.url, required=["shop/web"])
    store.fragile = 10
    assert store.run("inject", "pod-evict", "shop/web").returncode == FAILED
    assert OutcomeData.of(store.outcome()).to_analyse == ("shop/Deployment/web",)


def test_another_namespaces_owner_never_sees_the_journey(store):
    store.configure(required=["shop/web"])
    store.fragile = 10
    assert store.run("inject", "pod-evict", "shop/web").returncode == FAILED
    judged = store.outcome()
    assert "order" in str(explain_for_owner(judged, ["store/Deployment/frontend"]))
    assert "order" not in str(explain_for_owner(judged, ["shop/Deployment/web"]))
    in_shop = store.shop.server.objects("Event", "shop")
    assert in_shop
    assert "order" not in str([event["message"] for event in in_shop])


@pytest.mark.parametrize(
    "command",
    [
        "inject pod-evict store/payment --dry-run",
        "inject pod-evict store/payment --no-measure",
        "inject pod-evict shop/web",
        "inject pod-evict shop/checkout",
        "once pods",
        "why store/payment",
        "plan",
        "check",
    ],
)
def test_no_visit_starts(store, command):
    unmeasured = monkey("pods", "pod-evict", select="{labels: app=payment}", traffic="false", callers="false")
    store.configure(unmeasured, required=["shop/checkout"])  # its disruption budget denies the fault
    assert store.run(*command.split()).returncode in (DONE, REFUSED)
    assert store.orders == []


def test_a_halt_during_the_baseline_ends_the_visits(store, monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", BUSY)  # the baseline would never end
    store.configure(EVICT_PAYMENT)
    with store.shop.app() as app:
        store.on_order = lambda: len(store.orders) == 3 and halt(app)
        fired = run_monkey(app, "pods")
    assert "halt" in denials(fired)
    assert store.shop.evictions() == 0


def test_a_halt_of_the_journeys_namespace_prevents_even_the_first_visit(store):
    store.configure(required=["shop/web"])
    change = json.dumps({"metadata": {"annotations": {"simian-army/halt": "a launch"}}}).encode()
    headers = {"content-type": "application/merge-patch+json"}
    store.shop.server.answer(Request("PATCH", "/api/v1/namespaces/store", change, headers))
    assert store.run("inject", "pod-evict", "shop/web").returncode == DONE
    assert store.orders == []


def test_a_workload_that_allows_no_fault_gets_no_visits(store):
    change = json.dumps({"metadata": {"labels": {OPT_OUT: "true"}}}).encode()
    path = "/apis/apps/v1/namespaces/store/deployments/frontend"
    store.shop.server.answer(Request("PATCH", path, change, {"content-type": "application/merge-patch+json"}))
    assert store.run("inject", "pod-evict", "store/payment").returncode == DONE
    checked = store.run("check", "--journey", "order")
    assert (checked.returncode, "allows no fault" in checked.stdout) == (1, True)
    assert store.orders == []


def test_a_game_day_object_runs_only_its_own_namespaces_journeys(store, team):
    store.configure(required=["shop/web"])
    journeys = next(line for line in store.shop.config.read_text().splitlines() if line.startswith("journeys"))
    team.release()
    store.shop.config.write_text(f"{store.shop.config.read_text()}{journeys}\n")
    with team.agent():
        team.apply({"monkey": "pods", "target": "web"})
        status = team.wait()
    assert store.shop.evictions() == 1
    assert "order" not in str(status["steps"])
    assert store.orders == []


def test_check_makes_one_visit_even_in_a_dry_run(store):
    store.configure(dry_run=True)
    done = store.run("check", "--journey", "order")
    assert done.returncode == 0
    assert "step 2 (POST /order?card=${env:CARD}) returned 200" in done.stdout
    assert store.orders == [200]

    unknown = store.run("check", "--journey", "ordre")
    assert (unknown.returncode, "did you mean order?" in unknown.stderr) == (2, True)


def test_check_lists_what_is_covered_and_fails_for_an_unknown_name(store):
    store.configure(optional=["store/emial"])
    done = store.run("check")
    output = " ".join(done.stdout.split())
    assert done.returncode == 1
    assert "journeys.order.optional[0]: target store/emial was not found; did you mean store/email" in output
    assert "covers 4 workloads: store/basket, store/email, store/frontend, store/payment" in output


def test_reports_show_the_table_that_coverage_prints(store):
    (store.shop.folder / "day.yaml").write_text(
        "name: Day\nsteps: [{name: Evict, fault: pod-evict, target: store/email}]"
    )
    done = store.run("gameday", "day.yaml", "--report", "day.md")
    assert done.returncode == DONE
    assert "requests to store/frontend" not in " ".join(done.stdout.split())
    headline = "order needs 1 of 3 services (1 declared); 2 are not tested"

    printed = store.run("coverage", "--journey", "order").stdout.splitlines()
    assert printed[0] == headline
    assert printed[3].split() == ["store/email", "works", "-", "not", "tested"]
    assert "| store/email | works | - | not tested |" in (store.shop.folder / "day.md").read_text()
    assert headline in store.run("report", "--since", "1d", "--format", "html").stdout
    assert json.loads(store.run("report", "--since", "1d", "--format", "json").stdout)["journeys"] == [table(store)]
