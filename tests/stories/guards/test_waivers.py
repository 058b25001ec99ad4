"""A person may waive the cooldown or the office hours for one command, if the platform team allows it."""

import shlex
from datetime import timedelta

import pytest

from simian_army.agent.client import ONCE, AgentClient
from simian_army.app.blackouts import blackout_guard, is_blackout
from simian_army.app.build import App
from simian_army.app.context import open_context, read_config
from simian_army.cli.once import once
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.payloads.runs import SkipData
from simian_army.core.model.waivers import Waiver, waiving
from simian_army.core.util.errors import UsageError
from simian_army.core.util.values import replace
from simian_army.engine.early_end import objection_to
from simian_army.engine.model import FiredRun
from simian_army.monitoring.notifications.message import notice_of
from tests.stories.game_days import CORDON, EVICT, GameDays, kill_in_step_two, states, then, write_steps
from tests.stories.shop import (
    ALWAYS_BLACKOUT,
    CORDON_NODES,
    DONE,
    EVICT_PODS,
    FREEZE,
    NOON,
    Shop,
    agent_if,
    approved_meanwhile,
    denials,
    events,
    finish,
    monkey,
    revert_all,
    run_monkey,
    running_agent,
    skip_time,
)
from tools.cluster.waiting import BUSY
from tools.command import run_simian

with_and_without_agent = pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
WAIVABLE = "waivable: [cooldown, hours]"
AFTER_HOURS = f"{WAIVABLE}\n{ALWAYS_BLACKOUT}"
COOLDOWN = "cooldown: 1h, max_percent: 100"
BOTH = Waiver(("cooldown", "hours"), "ann", "retest")
WEB = "shop/Deployment/web"


def run_waived(app: App, name: str, hour: float = 0, *, only: str = "") -> FiredRun:
    waived = replace(app.monkeys_by_name[name], waiver=BOTH)
    return app.engine.fire(waived, NOON + timedelta(hours=hour), only=only)


def recorded(shop: Shop, phase: Phase) -> list[AuditEvent]:
    with open_context(read_config(shop.config)) as context:
        return list(context.ledger.query(phase=phase))


def offered(shop: Shop, *words: str) -> list[str]:
    """Run a command, and return the arguments of the command with a waiver that it prints, with a reason filled in."""
    done = run_simian(*words, cwd=shop.folder)
    lines = (done.stdout + done.stderr).replace("\\\n", " ").splitlines()
    (command,) = (shlex.split(line.replace("TEXT", "retest")) for line in lines if "--waive" in line)
    return command[command.index("once" if words[0] == "why" else words[0]) :]


@pytest.mark.slow
@with_and_without_agent
def test_denial_prints_a_command_that_works(shop: Shop, agent: bool) -> None:
    shop.configure(EVICT_PODS, safety=AFTER_HOURS, budget=COOLDOWN)
    with agent_if(shop, agent):
        for _ in range(2):  # the second run also needs to waive the first one's cooldown
            command = offered(shop, "once", "pods", "--target", "shop/web")
            assert run_simian(*command, "--report", "run.md", cwd=shop.folder).returncode == DONE

    waivers = [EventData.of(intent).waiver for intent in recorded(shop, Phase.INTENDED)]
    assert [(waiver.what, waiver.why) for waiver in waivers] == [(("hours",), "retest"), (BOTH.what, "retest")]
    assert "waived cooldown and hours: retest" in (shop.folder / "run.md").read_text()
    assert "waived hours: retest" in " ".join(run_simian("audit", cwd=shop.folder).stdout.split())
    for phase in (Phase.INJECTED, Phase.JUDGED):
        assert "waived cooldown and hours: retest" in notice_of(recorded(shop, phase)[-1], "test").body


def test_inject_prints_a_command_that_keeps_its_options(shop: Shop) -> None:
    shop.configure(safety=AFTER_HOURS)
    words = ["inject", "scale-down", "shop/web", "--set", "to=2", "--hold", "1m", "--no-measure", "--dry-run"]
    command = offered(shop, *words)
    assert command[: len(words)] == words
    assert run_simian(*command, cwd=shop.folder).returncode == DONE


def test_why_prints_a_command_that_works(shop: Shop) -> None:
    shop.configure(EVICT_PODS, safety=AFTER_HOURS)
    assert run_simian(*offered(shop, "why", "shop/web"), "--dry-run", cwd=shop.folder).returncode == DONE


@pytest.mark.parametrize(
    ("safety", "target"), [(ALWAYS_BLACKOUT, "shop/web"), (AFTER_HOURS, "shop/checkout")], ids=["not allowed", "quorum"]
)
def test_no_waiver_is_offered_unless_it_helps(shop: Shop, safety: str, target: str) -> None:
    shop.configure(EVICT_PODS, safety=safety)
    printed = run_simian("once", "pods", "--target", target, cwd=shop.folder).stdout
    assert "blackout" in printed
    assert "--waive" not in printed


@pytest.mark.parametrize(
    ("waive", "reason", "advice"),
    [
        ("hours", "retest", "safety.waivable"),
        ("cooldown", " ", "--reason"),
        ("quorum", "retest", "cooldown, hours"),
        ("coldown", "retest", "cooldown"),
    ],
)
def test_invalid_waiver_is_refused(shop: Shop, waive: str, reason: str, advice: str) -> None:
    shop.configure(EVICT_PODS, safety="waivable: [cooldown]")
    with pytest.raises(UsageError, match=advice):
        once("pods", config=shop.config, waive=[waive], reason=reason)
    assert shop.writes() == []


def test_agent_enforces_waivable(shop: Shop) -> None:
    with shop.app() as app, running_agent(app):
        client = AgentClient(app.context.ledger, app.context.event_factory, app.context.clock)
        request = client.request(ONCE, "pods", RequestData(waiver=BOTH))
        (answer,) = client.wait_for_answers(request, BUSY)
    assert "safety.waivable" in SkipData.of(answer).reason
    assert shop.writes() == []


@pytest.mark.parametrize("limit", [{"budget": "{cooldown: 1h}"}, {"each_group": "{mean: 1 day, min: 1 day}"}])
def test_monkeys_own_cooldown_is_waived(shop: Shop, limit: dict[str, str]) -> None:
    shop.configure(monkey("pods", "pod-evict", **limit), safety=WAIVABLE)
    for _ in range(2):
        assert once("pods", target="shop/web", config=shop.config, waive=["cooldown"], reason="retest") == DONE
    assert shop.evictions() == 2


def test_waived_fault_counts_against_later_limits(shop: Shop) -> None:
    shop.configure(EVICT_PODS, safety=WAIVABLE, budget=f"{COOLDOWN}, per_day: 2")
    with shop.app() as app:
        assert run_waived(app, "pods", only=WEB).taken
        finish(app)
        assert "cooldown" in denials(run_monkey(app, "pods", 1, only=WEB))["budget"]
        assert run_waived(app, "pods", 2, only=WEB).taken
        finish(app)
        assert "per_day" in denials(run_waived(app, "pods", 3, only=WEB))["budget"]


def test_owners_calendar_is_never_waived(shop: Shop) -> None:
    shop.configure(EVICT_PODS, safety=AFTER_HOURS, more=FREEZE)
    shop.label("Deployment", "web", "simian-army/calendar", "freeze")
    with shop.app() as app:
        assert "freeze" in denials(run_waived(app, "pods", only=WEB))["blackout"]


def test_blackout_that_begins_later_ends_the_fault(shop: Shop) -> None:
    windows = 'blackouts: [{daily: "11:00-14:00"}, {daily: "12:30-13:00"}]'
    shop.configure(CORDON_NODES, safety=f"{WAIVABLE}\n{windows}")
    with shop.app() as app:
        app.context.lease.release()
        shop.clock.passed += (NOON - shop.clock.now()).total_seconds() % 86400
        app.context.lease.acquire()
        unskewed = [guard for guard in app.engine.context.guards if guard.name != "skew"]
        engine = replace(app.engine, context=replace(app.engine.context, guards=unskewed))
        assert engine.fire(replace(app.monkeys_by_name["nodes"], waiver=BOTH), NOON).taken
        (held,) = app.fault_holder.active.held()
        assert not objection_to(app.engine.context, lambda *_: None, held)
        skip_time(shop, app, 31 * 60)
        assert "12:30-13:00" in objection_to(app.engine.context, lambda *_: None, held).text
        revert_all(app)


@pytest.mark.parametrize(("safety", "ends"), [(AFTER_HOURS, False), (ALWAYS_BLACKOUT, True)], ids=["kept", "withdrawn"])
def test_waiver_survives_a_takeover_while_it_is_allowed(shop: Shop, safety: str, ends: bool) -> None:
    shop.configure(CORDON_NODES, safety=AFTER_HOURS)
    with shop.app() as app:
        assert run_waived(app, "nodes").taken
        app.fault_holder.close()
    shop.configure(CORDON_NODES, safety=safety)
    with shop.app() as app:
        app.recovery.recover()
        (held,) = app.fault_holder.active.held()
        assert bool(objection_to(app.engine.context, lambda *_: None, held)) == ends
        revert_all(app)


@pytest.mark.slow
def test_waiver_survives_an_approval(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-evict", approval="{}"), safety=AFTER_HOURS)
    with approved_meanwhile(shop):
        assert once("pods", target="shop/web", config=shop.config, waive=["hours"], reason="retest") == DONE
    assert shop.evictions() == 1


def test_platform_ignores_a_blackout_only_for_the_waived_fault(shop: Shop) -> None:
    shop.configure(EVICT_PODS, safety=AFTER_HOURS)
    guard = blackout_guard(read_config(shop.config), shop.clock)
    with waiving(BOTH.what, shop.clock.now()):
        assert not is_blackout(guard, shop.clock)
    assert is_blackout(guard, shop.clock)


@pytest.mark.slow
def test_waived_drain_evicts_its_pods(shop: Shop) -> None:
    drain = monkey("drain", "node-drain, params: {partial: true}", select="{names: [node-a]}", hold="1h")
    shop.configure(drain, safety=AFTER_HOURS)
    with shop.app() as app:
        fired = run_waived(app, "drain")
        assert fired.taken, denials(fired)
        assert shop.evictions()
        assert events(app, Phase.OBSERVED)
        revert_all(app)


@pytest.mark.slow
@with_and_without_agent
def test_waiver_covers_every_step_of_a_game_day(shop: Shop, agent: bool) -> None:
    shop.configure(EVICT_PODS, safety=WAIVABLE, budget=COOLDOWN)
    with agent_if(shop, agent):
        command = offered(shop, "gameday", str(write_steps(shop, EVICT, EVICT, EVICT)))
        assert shop.evictions() == 1
        done = run_simian(*command, cwd=shop.folder)
    assert (done.returncode, shop.evictions()) == (DONE, 3)
    assert "waived cooldown: retest" in done.stdout


@pytest.mark.slow
def test_resumed_game_day_keeps_its_waiver(shop: Shop) -> None:
    shop.configure(EVICT_PODS, safety=AFTER_HOURS, budget=COOLDOWN)
    kill_in_step_two(shop, EVICT, CORDON, EVICT, waiver=BOTH)
    assert GameDays(shop).run(EVICT, CORDON, EVICT)[0] == DONE
    assert shop.evictions() == 2


HELD = "{fault: node-cordon, target: node node-c, hold: 40m, traffic: false}"


@pytest.mark.parametrize(
    ("steps", "options", "last"),
    [
        ((EVICT, EVICT), {}, "denied"),
        ((EVICT, EVICT), {"waive": ["cooldown"], "reason": "drill"}, "done"),
        ((then(EVICT, "pause: 1h"), EVICT), {}, "done"),
        ((then(EVICT, "pause: ask"), EVICT), {}, "denied"),
        ((then(EVICT, "pause: 20m"), HELD, EVICT), {}, "done"),
        ((then(EVICT, "pause: 20m"), then(HELD, "overlap: true"), EVICT), {}, "denied"),
        ((then(EVICT, "overlap: true"), EVICT), {"waive": ["cooldown"], "reason": "drill"}, "denied"),
    ],
    ids=["cooldown", "waived", "pause", "ask", "hold", "overlapping hold", "still active"],
)
def test_dry_run_counts_its_earlier_steps(shop: Shop, steps: tuple[str, ...], options: dict, last: str) -> None:
    shop.configure(EVICT_PODS, safety=WAIVABLE, budget=COOLDOWN)
    _, report = GameDays(shop).run(*steps, dry_run=True, **options)
    *earlier, final = states(report)
    assert (set(earlier), final.replace("refused", "denied")) == ({"done"}, last)
    assert shop.writes() == []
