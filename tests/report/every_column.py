"""A report whose dependency table has a column for every kind of failure."""

from simian_army.core.model.resilience.dependency_facts import Cell, DependencyFacts, RouteFacts
from simian_army.core.model.resilience.model import CheckResult, ResilienceReport, Weakness
from simian_army.core.util.values import replace
from simian_army.features.resilience.planning.plan import Dependency
from simian_army.features.resilience.registry import all_checks, all_failures

NO_TIMEOUT = all_checks()["no-timeout"]
COLUMNS = tuple(dict.fromkeys(each.column for each in all_failures().values() if each.column))


def hanging(port):
    dependency = Dependency(f"localhost:{port}", ports=(port,))
    cells = {each.key: Cell("recovers" if each.is_recovery else "fails", 12) for each in COLUMNS}
    routes = (
        RouteFacts.of("POST /api/v1/orders", cells | {"hang": Cell("hangs", 65)}, uses=True),
        RouteFacts.of("/about", {"hang": Cell("stalls", 9)}, uses=False),
    )
    return replace(
        dependency.test,
        weaknesses=(Weakness(NO_TIMEOUT.id, "it hung", NO_TIMEOUT.advice_for("Node.js", dependency.software)),),
        checks=(
            CheckResult("no-reconnect", "passed", "came back"),
            CheckResult(NO_TIMEOUT.id, "failed", "it hung"),
            CheckResult("liveness-starved", "not tested", "needs a cluster", applies=False),
            CheckResult("liveness-follows-dependency", "not tested", "needs a cluster", applies=False),
        ),
        facts=DependencyFacts(dependency.name, routes, "exits", "required", columns=COLUMNS, label=dependency.label),
    )


TESTS = ResilienceReport("shop/Deployment/web", tests=(hanging(5432), hanging(6379)))
