"""If `simian inject` is killed, its fault is reverted, whether it or an agent injected the fault."""

import os
import signal
import sys
from collections.abc import Mapping, Sequence
from multiprocessing.process import BaseProcess

import pytest

from simian_army.actions.runs.client import sending
from simian_army.actions.runs.request import RunRequest
from simian_army.agent.client import AgentClient
from simian_army.agent.fault_request import FaultRequest
from simian_army.agent.temporary_monkeys import monkey_for_injection
from simian_army.cli import main
from simian_army.cli.runs import local_progress, local_run
from simian_army.core.events.event import ENDS, Phase
from simian_army.core.plugins.discovery import installed
from tests.cheap import take_shortcuts
from tests.crash.dying_agent import KEPT, PROCESSES, Killer
from tests.crash.fleet import MONKEY, Fleet, records
from tests.crash.next_agent import recover
from tests.crash.points import ALL, CASES, FEW, HELD, Point
from tests.stories.shop import events, running_agent
from tools.cluster.waiting import until

pytestmark = [pytest.mark.crash, pytest.mark.slow, pytest.mark.real]

CORDON, STOP, LATENCY = (
    next(case for case in CASES if case.kind == kind) for kind in ("node-cordon", "instance-stop", "proxy-latency")
)
KILLS = [
    (case, point)
    for case in (CORDON, STOP, LATENCY)
    for point in HELD
    if point.name == "held" or (point.name in FEW and (ALL or case is CORDON))
]


def run_command(words: Sequence[str], point: str, environment: Mapping[str, str]) -> None:
    """Run `simian inject`. If it injects the fault itself, it reverts it immediately, and dies at ``point``."""
    take_shortcuts()
    os.environ.update(environment)
    killer = Killer(point)
    killer.watch_fault(installed("fault")[words[0]].make)
    leading = local_run.leading

    def watched_leading(app, why):
        killer.watch_flow(app)
        return leading(app, why)

    local_run.leading = watched_leading
    local_progress.follow = lambda *_: killer.step("held")
    sys.argv = ["simian", "inject", *words]
    main()


def start_command(fleet: Fleet, target: str, point: str = "") -> BaseProcess:
    words = [fleet.case.kind, target, "--hold", "1h", "-c", str(fleet.config)]
    process = PROCESSES.Process(target=run_command, args=(words, point, {name: os.environ[name] for name in KEPT}))
    process.start()
    return process


def target_of(fleet: Fleet) -> str:
    with fleet.agent() as app:
        return app.monkeys_by_name[MONKEY].find()[0].id


@pytest.mark.parametrize(("case", "point"), KILLS, ids=str)
def test_next_leader_reverts_the_fault_of_a_killed_command(fleet: Fleet, point: Point) -> None:
    before = fleet.site.state()
    with fleet.watchdog():
        command = start_command(fleet, target_of(fleet), point.name)
        command.join()
        assert command.exitcode == -signal.SIGKILL
        if point.injected is not None:
            assert (fleet.site.state() != before) is point.injected
        with fleet.agent() as app:
            assert [phase for phase in recover(app, point) if phase in ENDS] == [Phase.REVERTED]
            assert (fleet.site.state(), records(app)) == (before, [])


@pytest.mark.parametrize("case", [CORDON], ids=str)
def test_agent_reverts_the_fault_of_a_killed_command(fleet: Fleet) -> None:
    before = fleet.site.state()
    target = target_of(fleet)
    with fleet.watchdog(), fleet.agent() as app, running_agent(app):
        command = start_command(fleet, target)
        try:
            until("the fault", lambda: events(app, Phase.OBSERVED))
            assert fleet.site.state() != before
        finally:
            command.kill()
        until("the revert", lambda: events(app, Phase.REVERTED))
        assert fleet.site.state() == before
    assert not list(fleet.folder.glob("*inject-*"))


@pytest.mark.parametrize("case", [CORDON], ids=str)
def test_next_agent_reverts_the_fault_once_its_command_is_gone(fleet: Fleet) -> None:
    before = fleet.site.state()
    request = FaultRequest(CORDON.kind, target_of(fleet))
    with fleet.watchdog():
        with fleet.agent() as app:  # it ends without reverting, like a killed agent
            context = app.context
            client = AgentClient(context.ledger, context.event_factory, context.clock)
            with sending(context, client, RunRequest.inject(request)) as sent:
                monkey = monkey_for_injection(app.monkeys, request)
                assert app.engine.fire_at(request.target, monkey, sent.event.at, request=sent.event.seq).taken
        with fleet.agent() as app, running_agent(app):
            until("the revert", lambda: events(app, Phase.REVERTED))
            assert events(app, Phase.ADOPTED)
            assert fleet.site.state() == before
