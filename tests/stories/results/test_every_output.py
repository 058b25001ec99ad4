"""However a run is started, every output shows it, with the same result and the same starter."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

import pytest

from simian_army.agent.agent import Agent
from simian_army.app.build import App
from simian_army.app.notices import sending_notices
from simian_army.console.tickets import issue_ticket
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Fault
from simian_army.features.summaries.build import summary_publisher
from tests.console.visitor import Visitor, visiting
from tests.monitoring.notifications.receiver import Receiver, receiver
from tests.stories.failures import find_targets, record_failure
from tests.stories.game_day_objects import EVICT, Team
from tests.stories.namespace_summaries import SUMMARIES, entry
from tests.stories.notifications import notices
from tests.stories.operators.fleet import RESTRICTED, as_operator, policy
from tests.stories.shop import KEY, NOON, Shop, events, monkey, running_agent
from tools.cluster.waiting import BUSY, until

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")]

PODS = monkey("pods", "pod-evict", select="{labels: app=web}")
OPERATOR = "ada (kubectl, verified)"
CONSOLE_USER = "ada (console, verified)"
OBJECT = "GameDay shop/day"
SCHEDULE = "the schedule"


@dataclass(frozen=True)
class Fleet:
    """A restricted fleet with a running agent, a console and a notifier."""

    shop: Shop
    team: Team
    app: App
    agent: Agent
    console: Visitor
    notifier: Receiver

    def simian(self, *words: str, day: str = "") -> str:
        """Run a command as the operator ada, and return its output on one line."""
        done = as_operator(self.shop, "ada", *words, day=day)
        return " ".join((done.stdout + done.stderr).split())


@pytest.fixture(params=["passed", "failed"])
def result(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def fleet(shop: Shop, team: Team, result: str) -> Iterator[Fleet]:
    """A fleet in which an eviction from ``shop/web`` has this result."""
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})  # its invented address must get no requests
    if result == "failed":
        shop.change("Node", "node-a", {"spec": {"unschedulable": True}})  # the only node where web may run
    with receiver() as notifier:
        sections = [RESTRICTED, SUMMARIES, "console: {start: true}", "game_day_objects: {monkeys: [pods]}"]
        sections.append(notices(notifier.url(), "on: [injected, judged], "))
        safety = f"recovery_limit: {'1s' if result == 'failed' else '5m'}\nby_hand: {{faults: [pod-evict]}}"
        shop.configure(PODS, safety=safety, more="\n".join(sections))
        with (
            policy(shop),
            shop.app() as app,
            sending_notices(app.context),
            running_agent(app) as agent,
            visiting(shop) as console,
        ):
            yield Fleet(shop, team, app, agent, console, notifier)


# The ways to start a run. Each returns the starter's name.


def schedule(fleet: Fleet) -> str:
    fleet.agent.fire("pods", NOON)
    return SCHEDULE


def once(fleet: Fleet) -> str:
    fleet.simian("once", "pods")
    return OPERATOR


def inject(fleet: Fleet) -> str:
    fleet.simian("inject", "pod-evict", "shop/web")
    return OPERATOR


def retest(fleet: Fleet) -> str:
    eviction = Fault("pod-evict", find_targets(fleet.app, "pod", "web-*")[0])
    earlier = record_failure(fleet.app, "pods", eviction, run_id="earlier")
    fleet.simian("inject", "--retest", earlier)
    return OPERATOR


def game_day_file(fleet: Fleet) -> str:
    fleet.simian("gameday", "day.yaml", day="name: a day\nsteps: [{monkey: pods, target: shop/web}]")
    return OPERATOR


def game_day_object(fleet: Fleet) -> str:
    fleet.team.apply(EVICT)
    fleet.team.wait()
    return OBJECT


def console(fleet: Fleet) -> str:
    ticket = issue_ticket(KEY.encode(), "ada", fleet.shop.clock.now())
    fleet.console.post("/monkeys/run", monkey="pods", ticket=ticket)
    return CONSOLE_USER


# The outputs. Each returns what it shows about a run.


def status(fleet: Fleet, _run: str) -> str:
    return fleet.simian("status")


def why(fleet: Fleet, _run: str) -> str:
    return fleet.simian("why", "shop/web")


def audit(fleet: Fleet, run: str) -> str:
    return fleet.simian("audit", "--run", run)


def report(fleet: Fleet, run: str) -> str:
    return fleet.simian("report", run)


def history(fleet: Fleet, run: str) -> str:
    """Return the console's list of runs, from its filters to the end of this run's row."""
    row, link, _ = fleet.console.get("/history").text.partition("Filter")[2].partition(run)
    return row + link


def summary(fleet: Fleet, run: str) -> str:
    summary_publisher(fleet.app).run_once()
    return " ".join(f"{run} {fault.result}" for fault in entry(fleet.shop, "web").faults if fault.run == run)


def kubernetes_events(fleet: Fleet, run: str) -> str:
    shown = [f"{event['reason']} {event['message']}" for event in fleet.shop.server.objects("Event")]
    return " ".join(text.replace("ChaosTestFailed", "failed") for text in shown if run in text)


def notifications(fleet: Fleet, run: str) -> str:
    shown = [f"{notice['title']} {notice['message']}" for notice in fleet.notifier.got]
    return " ".join(text for text in shown if run in text)


STARTS = (schedule, once, inject, retest, game_day_file, game_day_object, console)
OUTPUTS = (status, why, audit, report, history, summary, kubernetes_events, notifications)

REPORT_ONLY_FAILURES = {kubernetes_events, notifications}
NAME_NO_STARTER = {status, summary, notifications}
NAME_ONLY_THE_MONKEY_OF_A_SCHEDULED_RUN = {why, audit}
RESULTS = {"passed": r"\bpassed\b", "failed": r"\b(failed|(?<!no )failing)\b", "inconclusive": r"\binconclusive\b"}


class Shown(NamedTuple):
    """Whether an output names the run, and which results and starters it names."""

    has_run: bool
    results: set[str]
    starters: set[str]


def read(fleet: Fleet, output: Callable[[Fleet, str], str], run: str) -> Shown:
    text = output(fleet, run)
    results = {result for result, pattern in RESULTS.items() if re.search(pattern, text, re.IGNORECASE)}
    agent = fleet.app.context.event_factory.actor
    names = (OPERATOR, CONSOLE_USER, OBJECT, agent)
    starters = {name for name in names if f"by {name}" in text}
    if re.search(r"by the schedule|\bscheduled\b", text):
        starters.add(SCHEDULE)
    return Shown(run in text, results, starters)


def expected(output: Callable[[Fleet, str], str], result: str, starter: str) -> Shown:
    names_result = result == "failed" or output not in REPORT_ONLY_FAILURES
    names_only_monkey = starter == SCHEDULE and output in NAME_ONLY_THE_MONKEY_OF_A_SCHEDULED_RUN
    names_starter = output not in NAME_NO_STARTER and not names_only_monkey
    return Shown(True, {result} if names_result else set(), {starter} if names_starter else set())


def wait_for(fleet: Fleet, output: Callable[[Fleet, str], str], run: str, text: str) -> None:
    until(output.__name__, lambda: text in output(fleet, run), BUSY)


@pytest.mark.parametrize("start", STARTS)
def test_every_output_shows_the_same_run(fleet: Fleet, result: str, start: Callable[[Fleet], str]) -> None:
    starter = start(fleet)
    run = until("the injection", lambda: events(fleet.app, Phase.INJECTED), BUSY)[-1].run
    until("the outcome", lambda: events(fleet.app, Phase.JUDGED, run=run), BUSY)
    for output in REPORT_ONLY_FAILURES:  # these are sent in the background
        wait_for(fleet, output, run, "failed" if result == "failed" else run)

    wanted = {output.__name__: expected(output, result, starter) for output in OUTPUTS}
    if (start, result) == (retest, "passed"):  # the Event that closes the failure names the pass
        wait_for(fleet, kubernetes_events, run, "ChaosTestFixed")
        wanted["kubernetes_events"].results.add("passed")

    assert {output.__name__: read(fleet, output, run) for output in OUTPUTS} == wanted
