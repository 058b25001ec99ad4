"""Put summaries and dependency results in place, without running the tests."""

from datetime import timedelta

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.model.resilience.dependency_facts import Cell, DependencyFacts, RouteFacts
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness
from simian_army.results.fleet.coverage import MAX_AGE
from simian_army.results.resilience.published import ANNOTATION, write_summary
from tests.stories.shop import Shop, workload

NO_TIMEOUT = Weakness("no-timeout", "GET /products waited 65 s", "Set a timeout.")
HANGS = ResilienceTest(
    "dependency",
    "redis",
    weaknesses=(NO_TIMEOUT,),
    is_complete=True,
    facts=DependencyFacts("redis", (RouteFacts("/products", True, Cell("fails", 0.1), Cell("hangs", 65)),), "exits"),
)
_SLOW = RouteFacts("/cart", True, Cell("works", 0.1), Cell("works", 2.1), Cell("recovers", 2))
SLOWS_DOWN = ResilienceTest("dependency", "redis", is_complete=True, facts=DependencyFacts("redis", (_SLOW,), "serves"))


def publish(shop: Shop, *tests, name="web", revision="1", uid="", age=timedelta(0)) -> None:
    """Write the summary that a colleague's `simian test` would leave on a Deployment."""
    report = ResilienceReport(f"shop/Deployment/{name}", revision, tests)
    uid = uid or shop.get("Deployment", name)["metadata"]["uid"]
    shop.annotate("Deployment", name, ANNOTATION, write_summary(report, uid, shop.clock.now() - age, "", MAX_AGE))


def record(shop: Shop, test, name: str, namespace="shop", revision="1") -> None:
    """Record a run with one test of a Deployment."""
    with open_context(read_config(shop.config), clock=shop.clock) as context:
        run = Run(f"test-{context.ledger.last_seq()}", "resilience", shop.clock.now(), "")
        data = ResilienceData(report=ResilienceReport(f"{namespace}/Deployment/{name}", revision, (test,)))
        context.ledger.append(context.event_factory.create(Phase.TESTED, run, payload=data))


def deployment(name: str, address: str, namespace="shop"):
    """Return a Deployment whose environment has this address."""
    obj = workload("Deployment", name, {}, replicas=1)
    obj["metadata"]["namespace"] = namespace
    obj["spec"]["template"]["spec"]["containers"][0]["env"] = [{"name": "BACKEND", "value": address}]
    return obj


def add_users_of_redis(shop: Shop) -> None:
    """Add shop/redis, with two measured users, a self-reported one, two untested ones and an indirect one."""
    spec = {"selector": {"app": "redis"}, "ports": [{"port": 6379}]}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "redis", "namespace": "shop"}, "spec": spec}
    shop.create(service, deployment("redis", "redis"), deployment("mail", "redis://redis:6379"))
    shop.create(deployment("gateway", "http://web"))
    record(shop, HANGS, "web")
    record(shop, SLOWS_DOWN, "cart", revision="7")
    publish(shop, HANGS, name="checkout", age=timedelta(days=3))
    shop.annotate("Deployment", "search", "simian-army/dependencies", "redis:6379, db.example.com:5432")
