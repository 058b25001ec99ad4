"""With `approval: {by: another-operator}`, only a second person's verified approval starts a fault."""

from contextlib import nullcontext
from datetime import timedelta

import pytest

from simian_army.agent.client import AgentClient
from simian_army.agent.game_day_steps import GameDayPlan, Step
from simian_army.app.context import read_config
from simian_army.core.events.approvals import APPROVE, PendingApproval
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.payloads.game_days import OrderData
from simian_army.core.util.errors import ConfigError, Refused
from simian_army.core.util.values import replace
from simian_army.engine.find import find_targets
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.objects.days import monkey_in
from simian_army.results.runs.game_day_progress import GO_ON, ORDERED, REPEAT
from simian_army.results.runs.pending_runs import pending_runs
from tests.console.visitor import visiting
from tests.stories.operators.fleet import as_operator, restrict
from tests.stories.shop import NOON, events, monkey, run_monkey, running_agent

PODS = monkey("pods", "pod-evict", select="{labels: app=web}", approval="{by: another-operator}")
ROLE = "arn:aws:sts::111122223333:assumed-role"
PLAN = GameDayPlan("a day", "day.yaml", "digest", ())


@pytest.fixture
def app(shop):
    restrict(shop, PODS)
    with shop.app() as app:
        yield app


def acting_as(app, actor):
    return replace(app.context.event_factory, actor=actor)


def requested_run(app, actor, day=""):
    """Start a run as the agent does for a request, and return its ID."""
    context = app.context
    client = AgentClient(context.ledger, acting_as(app, actor), context.clock)
    request = client.request("once", "pods", details=RequestData(day=day, reason="ticket 99"))
    monkey = app.monkeys_by_name["pods"]
    return app.engine.fire(monkey, NOON, request=request.seq).run.id


def evictions(shop, app):
    app.approval_watcher().run_once()
    return shop.evictions()


def test_second_operator_approves_by_the_printed_command(shop, app):
    run = requested_run(app, "ada (kubectl, verified)")
    (pending,) = events(app, Phase.PENDING)
    assert f"simian approve {run}" in pending.data["approve"]
    assert evictions(shop, app) == 0

    assert as_operator(shop, "bob", "approve", run).returncode == 0
    assert evictions(shop, app) == 1
    report = as_operator(shop, "eve", "report", run).stdout
    assert "ada (kubectl, verified)" in report
    assert "bob (kubectl, verified)" in report


@pytest.mark.parametrize("suffix", ["kubectl, verified", "kubectl, self-declared", "console", "console, verified"])
def test_requester_cannot_approve(shop, app, suffix):
    run = requested_run(app, f"ada ({suffix})")
    assert as_operator(shop, "ada", "approve", run).returncode == Refused.exit_code
    assert evictions(shop, app) == 0


@pytest.mark.parametrize(
    ("requester", "approver", "is_second_person"),
    [
        (f"{ROLE}/operator/ada", f"{ROLE}/operator/bob", False),
        (f"{ROLE}/operator/ada", f"{ROLE}/lead/ada", True),
        (f"{ROLE}/AWSReservedSSO_Operator_0a1b/ada", f"{ROLE}/AWSReservedSSO_Operator_0a1b/bob", True),
        (f"{ROLE}/AWSReservedSSO_Developer_0a1b/ada", f"{ROLE}/AWSReservedSSO_OnCall_2c3d/ada", False),
        (f"{ROLE}/operator/AWSReservedSSO_1", f"{ROLE}/operator/AWSReservedSSO_2", False),
        ("operator:ada", "operator:bob", True),
    ],
)
def test_sessions_of_one_aws_role_are_one_person(shop, app, requester, approver, is_second_person):
    run = requested_run(app, f"{requester} (kubectl, verified)")
    assert as_operator(shop, approver, "approve", run).returncode == (0 if is_second_person else Refused.exit_code)
    assert evictions(shop, app) == is_second_person


def test_simultaneous_approvals_from_one_aws_role_count_once(shop, app):
    run = app.engine.fire(monkey_in(app.monkeys, "shop", Step(name="evict", monkey="pods")), NOON).run
    for session in ("ada", "bob"):
        approver = acting_as(app, f"{ROLE}/operator/{session} (kubectl, verified)")
        app.context.ledger.append(approver.create(Phase.APPROVED, run))
    assert evictions(shop, app) == 0


@pytest.mark.parametrize("has_agent", [True, False])
def test_leaders_of_the_game_day_cannot_approve(shop, app, has_agent):
    ledger = app.context.ledger
    day = GameDayLog(ledger, acting_as(app, "ada (kubectl, verified)")).start(PLAN)
    day = GameDayLog(ledger, acting_as(app, "bob (kubectl, self-declared)")).resume(day, PLAN)
    log = GameDayLog(ledger, acting_as(app, "eve (kubectl, verified)"))
    day = log.resume(day, PLAN)
    if has_agent:
        run = requested_run(app, "eve (kubectl, verified)", day.id)
    else:
        run = run_monkey(app, "pods").run.id
        log.start_step(day, 1, run)

    for name in ("ada", "bob", "eve"):
        assert as_operator(shop, name, "approve", run).returncode == Refused.exit_code
    assert as_operator(shop, "dan", "approve", run).returncode == 0


def test_operator_who_has_a_step_repeated_cannot_approve_it(shop, app):
    log = GameDayLog(app.context.ledger, acting_as(app, "ada (kubectl, verified)"))
    day = log.start(PLAN)
    for name, order in (("bob", REPEAT), ("eve", GO_ON)):
        sender = replace(log, event_factory=acting_as(app, f"{name} (kubectl, verified)"))
        day = sender.decide(day.id, lambda _, order=order: OrderData(what=ORDERED, order=order, number=1))
    run = run_monkey(app, "pods").run.id
    log.start_step(day, 1, run)
    assert [as_operator(shop, name, "approve", run).returncode for name in ("bob", "eve")] == [Refused.exit_code, 0]


def test_run_of_a_game_day_object_needs_two_approvers(shop, app):
    in_shop = monkey_in(app.monkeys, "shop", Step(name="evict", monkey="pods"))
    run = app.engine.fire(in_shop, NOON).run.id
    assert as_operator(shop, "ada", "approve", run).returncode == 0
    assert as_operator(shop, "ada", "approve", run).returncode == Refused.exit_code
    assert evictions(shop, app) == 0

    (pending,) = pending_runs(app.context.ledger, shop.clock.now())
    assert "unknown" in dict(pending.rows())["requester"]
    assert "ada" in dict(pending.rows())["approvers"]

    assert as_operator(shop, "bob", "approve", run).returncode == 0
    assert evictions(shop, app) == 1


@pytest.mark.slow
def test_status_and_the_console_show_the_same_description(shop, app):
    run = requested_run(app, "ada (kubectl, verified)")
    (pending,) = pending_runs(app.context.ledger, shop.clock.now())
    facts = dict(pending.rows())
    assert (facts["requester"], facts["reason"]) == ("ada (kubectl, verified)", "ticket 99")
    with visiting(shop) as visitor:
        page = visitor.get("/")
    status = " ".join(as_operator(shop, "bob", "status").stdout.split())
    for text in (*facts.values(), f"approve {run}"):
        assert [text in page.text, text in status] == [True, True], text
    assert f"revert {run}" in status
    assert run in page.buttons["Reject"]


@pytest.mark.parametrize(("typed", "evicted"), [("y\n", 1), ("\n", 0), ("", 0)])
def test_approve_describes_the_run_and_asks_in_a_terminal(shop, app, monkeypatch, typed, evicted):
    run = requested_run(app, "ada (kubectl, verified)")
    monkeypatch.setattr("simian_army.cli.approve.has_keyboard", lambda: True)
    done = as_operator(shop, "bob", "approve", run, typed=typed)
    assert "ada (kubectl, verified)" in done.stderr
    assert done.returncode == (0 if evicted else Refused.exit_code)
    assert evictions(shop, app) == evicted


@pytest.mark.slow
@pytest.mark.parametrize("has_agent", [False, True])
def test_revert_rejects_a_pending_run(shop, app, has_agent):
    run = run_monkey(app, "pods").run.id
    with running_agent(app) if has_agent else nullcontext():
        assert as_operator(shop, "bob", "revert", run, "--reason", "not today").returncode == 0
    (denial,) = (event for event in events(app, Phase.DENIED) if event.target)
    assert denial.actor == "bob (kubectl, verified)"
    assert "not today" in as_operator(shop, "eve", "report", run).stdout
    assert as_operator(shop, "eve", "approve", run).returncode == 2
    assert shop.evictions() == 0


def test_rejection_wins_while_the_agent_checks_an_approved_fault(shop, app, monkeypatch):
    run = run_monkey(app, "pods").run.id
    as_operator(shop, "bob", "approve", run)

    def reject_first(monkey):
        assert as_operator(shop, "eve", "revert", run).returncode == 0
        return find_targets(monkey)

    monkeypatch.setattr("simian_army.agent.approvals.find_targets", reject_first)
    assert evictions(shop, app) == 0


def test_annotation_and_unverified_name_do_not_count(shop, app):
    run = run_monkey(app, "pods").run.id
    shop.annotate("Namespace", "shop", APPROVE, run)
    assert as_operator(shop, "bob", "approve", run, is_verified=False).returncode == Refused.exit_code
    assert evictions(shop, app) == 0


def test_command_does_not_replace_the_owners_annotation(shop):
    restrict(shop, monkey("pods", "pod-evict", select="{labels: app=web}", approval="{}"))
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        assert as_operator(shop, "bob", "approve", run).returncode == Refused.exit_code
        assert evictions(shop, app) == 0

    restrict(shop, PODS)  # nor does the annotation count once the configuration is stricter
    shop.annotate("Namespace", "shop", APPROVE, run)
    with shop.app() as app:
        assert evictions(shop, app) == 0
        assert as_operator(shop, "bob", "approve", run).returncode == 0
        assert evictions(shop, app) == 1


def test_expired_request_cannot_be_approved(shop, app):
    shop.clock.off = -timedelta(hours=5)
    run = run_monkey(app, "pods").run.id
    assert as_operator(shop, "bob", "approve", run).returncode == 2


def test_restarts_in_other_namespaces_still_need_their_annotation(app):
    (waiting,) = run_monkey(app, "pods").waiting
    callers = ("shop/Deployment/cart", "mail/Deployment/sender")
    command = PendingApproval(waiting.run, waiting.fault, waiting.until, callers, needs_operator=True).command
    annotate, approve = command.split(" && ")
    assert f"namespace mail {APPROVE}-{waiting.run.id}=true" in annotate
    assert approve == waiting.command


def test_setting_requires_a_restricted_fleet(shop):
    shop.configure(PODS, safety="by_hand: {approval: {by: another-operator}}")
    with pytest.raises(ConfigError) as error:
        read_config(shop.config)
    keys = {mistake.path for mistake in error.value.mistakes}
    assert keys == {"monkeys[0].approval.by", "safety.by_hand.approval.by"}
