"""Sample results of resilience tests, which cover everything that their report can show."""

from datetime import UTC, datetime

from simian_army.core.model.resilience.dependency_facts import Cell, DependencyFacts, RouteFacts
from simian_army.core.model.resilience.model import CheckResult, ResilienceReport, ResilienceTest, Weakness
from simian_army.core.model.resilience.request_plots import Plot, PlotMark, RouteCounts
from simian_army.core.util.values import replace
from simian_army.features.resilience.registry import all_checks
from simian_army.report import model
from simian_army.results.resilience.result import report_result
from tests.report.markup import HOSTILE
from tests.stories.resilience_results import DROPS, PATCH

EXEMPT = "exempt until 2099-01-01: long polling"
REFUSES = "refuses connections 0.07 s after deletion"
NEVER = "the pod never connected"
ZEROS = (0, 0, 0, 0)


def results_with(path: str, dependency: str, exempt: str, container: str) -> ResilienceReport:
    """Return the results for a workload whose owner chose these texts."""
    patch = replace(PATCH, manifest={"spec": {"template": {"spec": {"containers": [{"name": container}]}}}})
    route = RouteFacts(path, True, Cell("fails", 0.1), Cell("hangs", 65), Cell("recovers", 1.4))
    hangs = f"requests to {path} hang"
    tests = (
        ResilienceTest(
            "startup", is_complete=True, checks=(CheckResult("ready-too-early", "passed", "0 of 9 failed"),)
        ),
        ResilienceTest(
            "shutdown",
            weaknesses=(Weakness(DROPS, REFUSES, all_checks()[DROPS].advice_for(), patch),),
            checks=(
                CheckResult(DROPS, "failed", REFUSES),
                CheckResult("cuts-requests-in-flight", "not tested", "none"),
            ),
        ),
        ResilienceTest(
            "dependency",
            dependency,
            weaknesses=(
                Weakness("no-timeout", hangs, all_checks()["no-timeout"].advice_for("Node.js"), exempt=exempt),
            ),
            checks=(CheckResult("no-timeout", "failed", hangs),),
            facts=DependencyFacts(dependency, (route,), "exits", "", 4.9, False),
        ),
        ResilienceTest(
            "dependency",
            "db",
            NEVER,
            checks=tuple(CheckResult(name, "not tested", NEVER) for name in ("no-timeout", "no-reconnect")),
        ),
    )
    stop = (PlotMark("deletion", 0), PlotMark("exit", 0.5), PlotMark("drained", 2))
    outage = (PlotMark("outage", 0), PlotMark("unready", 110), PlotMark("probe", 110))
    plots = (
        Plot(
            "startup",
            0,
            1,
            (RouteCounts(path, (0, 3, 3, 3), (3, 0, 0, 0), ZEROS),),
            (PlotMark("start", 0), PlotMark("ready", 1)),
            "startup",
        ),
        Plot(
            "shutdown",
            -2,
            1,
            (RouteCounts(path, (5, 5, 0, 0), (0, 0, 5, 4), ZEROS, 0, "connection refused"),),
            stop,
            "shutdown",
        ),
        Plot("shutdown", -2, 1, (RouteCounts(path, (5, 5, 5, 5), ZEROS, ZEROS),), stop, "shutdown", (DROPS,)),
        Plot("hangs", -60, 60, (RouteCounts(path, (5, 0, 0, 0), ZEROS, (0, 1, 1, 0), 110),), outage, tests[2].title),
    )
    return ResilienceReport("shop/Deployment/web", "7", tests, (f"Container {container} runs.",), 4, plots=plots)


TESTS = results_with("/products", "cache", EXEMPT, "web")
HOSTILE_TESTS = results_with(f"/{'long' * 40}{HOSTILE}", HOSTILE, HOSTILE, f"</pre>\n```\n{HOSTILE}")


def report_of(*tests: ResilienceReport) -> model.Report:
    """Return the report of a run with these results."""
    found = report_result(tests[0])
    at = datetime(2026, 11, 23, 12, tzinfo=UTC)
    status = model.STATUS_OF_KIND[found.kind]
    return model.Report(
        id="ab12",
        about="run ab12 of monkey tests",
        title="",
        fleet="shop",
        by="ada",
        status=status,
        summary=found.reason,
        started=at,
        ended=at,
        dry_run=False,
        runs=(model.Section("tests", status, found.reason, "", verdict=found.as_json(), label=found.label),),
        label=found.label,
        evidence=model.LedgerRows(1, 9, "0" * 64),
        verdict=found.as_json(),
        resilience=tuple(model.TestedWorkload(each, report_result(each)) for each in tests),
    )
