"""Write the results of resilience tests to the shop's ledger, without running them."""

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, VerifiedPatch, Weakness
from simian_army.core.model.resilience.names import SHUTDOWN
from simian_army.core.util.values import replace
from simian_army.features.resilience.runner import Runner
from tests.stories.shop import Shop

DROPS = "drops-requests-on-shutdown"
HOOK = {"preStop": {"sleep": {"seconds": 5}}}
PATCH = VerifiedPatch(
    "deployment",
    "shop",
    "web",
    [{"op": "add", "path": "/spec/template/spec/containers/0/lifecycle", "value": HOOK}],
    {"spec": {"template": {"spec": {"containers": [{"name": "web", "lifecycle": HOOK}]}}}},
    "0 of 40 requests failed",
)
WEAKNESS = Weakness(DROPS, "38 of 40 requests failed after SIGTERM", "Add a preStop hook.", PATCH)
DROPS_REQUESTS = ResilienceTest(SHUTDOWN, evidence=WEAKNESS.evidence, weaknesses=(WEAKNESS,), is_complete=True)
DRAINS = ResilienceTest(SHUTDOWN, evidence=PATCH.verified, ruled_out=(DROPS,), is_complete=True)


def record_test(shop: Shop, *tests: ResilienceTest, name: str = "web", revision: str = "1", **fields) -> None:
    """Record a run with these tests of a Deployment in the shop."""
    with open_context(read_config(shop.config), clock=shop.clock) as context:
        run = Run(f"test-{context.ledger.last_seq()}", "resilience", shop.clock.now(), "")
        data = ResilienceData(report=ResilienceReport(f"shop/Deployment/{name}", revision, tests, **fields))
        context.ledger.append(context.event_factory.create(Phase.TESTED, run, payload=data))


def replace_measurement(monkeypatch, measure) -> None:
    """Let ``measure(progress)`` supply the result of every test, because measuring takes real time."""

    def run_test(runner, _planned):
        test = measure(runner.progress)
        runner._publish(replace(test, weaknesses=tuple(exempt(runner, each) for each in test.weaknesses)))

    def exempt(runner, weakness):
        return replace(weakness, exempt=runner.plan.exempt.get(weakness.id, ""))

    monkeypatch.setattr(Runner, "run_test", run_test)
