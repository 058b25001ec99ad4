"""An experiment is started once, monitored and stopped, and gets the correct result however FIS behaves."""

from collections.abc import Iterator
from contextlib import AbstractContextManager
from datetime import timedelta

import pytest

from simian_army.app.build import App
from simian_army.cli.revert import revert
from simian_army.core.events.event import Phase
from simian_army.core.model import marks
from simian_army.core.model.entities import Mark, Target
from simian_army.embedded.aws_additions.base import AwsError, AwsRequest, HttpAnswer, write_error
from simian_army.embedded.aws_additions.fis import STOP_CONDITION, STOPPED_BY_USER
from simian_army.engine import observe
from simian_army.faults.aws.fis import fis as fault
from simian_army.faults.aws.fis.refusals import MOST_CANDIDATES
from simian_army.forecast.why import why
from simian_army.platforms.aws.fis import template as fis
from simian_army.platforms.aws.marks import to_tags
from simian_army.platforms.aws.sessions import READ_ATTEMPTS
from simian_army.report.markdown import write_report
from simian_army.report.runs import read_run
from tests.faults.fis.account import OPTED_IN, Account, instance, result, stress, tagged
from tests.platforms.aws.trouble import answering, failing, silent
from tests.stories.shop import NOON, denials, events, phases
from tools.cluster.waiting import until


class Shop:
    """A group of three instances, and a template that burdens one of them: FIS will choose the first."""

    def __init__(self, account: Account) -> None:
        self.members = account.group("web")
        self.template = account.template(stress("web", "COUNT(1)"))
        account.fis.choices["a"] = [instance(self.members[0])]


@pytest.fixture
def shop(account: Account) -> Shop:
    return Shop(account)


@pytest.fixture
def app(account: Account, shop: Shop) -> Iterator[App]:
    """The application. When the test is over, no experiment runs, and the template has no mark."""
    with account.app() as app:
        yield app
    assert account.fis.active() == []
    assert account.tags(shop.template) == OPTED_IN


@pytest.mark.slow
def test_an_experiment_that_completes_ran_its_course(account: Account, shop: Shop, app: App) -> None:
    run = account.run(app).run.id
    tags = account.experiment["tags"]
    assert (tags["simian-army/fleet"], tags["simian-army/run"]) == ("shop", run)
    assert events(app, Phase.INTENDED)[0].data["deadline"].startswith(tags["simian-army/deadline"].removesuffix("Z"))
    assert events(app, Phase.OBSERVED)[0].data["detail"].endswith(f"is running on instance/{shop.members[0]}")
    account.wait(app, 20)
    assert app.fault_holder.active.held()

    place = {"outputs": {"s3Configuration": {"bucketName": "reports", "prefix": "fis/"}}}
    account.experiment["experimentReportConfiguration"] = place
    account.fis.end(account.experiment, "completed")
    account.wait(app)
    assert result(app).kind == "passed"
    assert result(app).explanation.details[0].startswith("It completed in 2")
    assert account.world.writes() == ["TagResource", "StartExperiment", "UntagResource"]
    report = write_report(read_run(app.context.ledger, events(app, run=run), "shop"))
    assert "FIS action a (aws:ssm:send-command) started" in report
    assert "actions: a completed; the FIS report is not available yet (check s3\\://reports/fis/ later)" in report


def test_at_the_deadline_it_is_stopped_and_over_only_when_fis_says_so(account: Account, shop: Shop, app: App) -> None:
    account.run(app)
    account.fis.is_slow = True
    account.wait(app, 300)
    account.wait(app)
    assert account.experiment["state"]["status"] == "stopping"
    assert marks.LABEL in account.tags(shop.template)
    assert "reverted" not in phases(app)
    account.fis.advance(account.experiment)
    account.wait(app)
    assert result(app).kind == "passed"
    assert account.world.writes().count("StopExperiment") == 1


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [2, 300], ids=["seen while held", "seen by the revert"])
@pytest.mark.parametrize(
    ("status", "reason", "word"),
    [
        ("stopped", STOP_CONDITION, "failed"),
        ("stopped", STOPPED_BY_USER, "inconclusive"),
        ("failed", "Error while handling stop condition.", "inconclusive"),
        ("failed", "The role may not do that.", "inconclusive"),
    ],
)
def test_an_experiment_that_does_not_complete_has_not_passed(
    account: Account, app: App, *, seconds: int, status: str, reason: str, word: str
) -> None:
    account.run(app)
    account.fis.end(account.experiment, status, reason)
    account.wait(app, seconds)
    assert result(app).kind == word
    assert reason.removesuffix(".") in result(app).reason


@pytest.mark.slow
def test_an_action_that_never_began_proves_nothing(account: Account, app: App) -> None:
    account.run(app)
    account.experiment["actions"]["a"] |= {"state": {"status": "pending"}}
    del account.experiment["actions"]["a"]["startTime"]
    account.wait(app, 300)
    assert (result(app).kind, "a cancelled" in result(app).reason) == ("inconclusive", True)


@pytest.mark.slow
@pytest.mark.parametrize("status", ["failed", "stopped"])
def test_alarm_before_the_first_action_is_inconclusive(account: Account, app: App, status: str) -> None:
    account.fis.advance = lambda experiment: account.fis.end(experiment, status, STOP_CONDITION)
    account.run(app)
    account.wait(app, 0)
    assert result(app).kind == "inconclusive"


@pytest.mark.slow
def test_skipped_action_is_announced_and_inconclusive(account: Account) -> None:
    account.fis.choices["a"] = [instance(name) for name in account.group("web")]
    template = account.template(stress("web"), stress("typo"), experimentOptions={"emptyTargetResolutionMode": "skip"})
    with account.app() as app:
        (answer,) = why(app.engine.context, app.monkeys_by_name, template)
        assert ["action b" in warning for warning in answer.warnings] == [True]
        account.run(app)
        account.fis.end(account.experiment, "completed")
        account.experiment["actions"]["b"]["state"] = {"status": "skipped"}
        account.wait(app)
        assert (result(app).kind, "not tested: b (skipped)" in result(app).reason) == ("inconclusive", True)


@pytest.mark.slow
def test_reboot_is_held_until_the_deadline(account: Account) -> None:
    account.fis.choices["a"] = [instance(account.group("web")[0])]
    account.template(tagged("ec2:reboot-instances", fis.INSTANCE, "web", "COUNT(1)"))
    with account.app() as app:
        account.run(app)
        account.fis.end(account.experiment, "completed")
        account.wait(app)
        assert app.fault_holder.active.held()
        account.wait(app, 300)
        assert result(app).kind == "passed"


@pytest.mark.slow
def test_a_halt_stops_it(account: Account, app: App) -> None:
    account.run(app)
    app.context.ledger.append(app.context.event_factory.create(Phase.HALTED, author="ann", reason="incident"))
    until("the halt to end it", lambda: (account.wait(app), not app.fault_holder.active.held())[1])
    assert account.experiment["state"]["status"] == "stopped"
    assert "incident" in result(app).reason


@pytest.mark.slow
def test_only_the_opt_out_of_what_was_chosen_ends_it(account: Account, shop: Shop, app: App) -> None:
    account.run(app)
    account.world.tag(shop.members[1], {"simian-army/opt-out": "true"})
    account.wait(app)
    assert app.fault_holder.active.held()
    account.world.tag(shop.members[0], {"simian-army/opt-out": "true"})
    account.wait(app)
    assert f"{shop.members[0]}: simian-army/opt-out=true" in result(app).reason


@pytest.mark.slow
def test_one_wrong_target_stops_it(account: Account, app: App) -> None:
    chosen = "i-0123456789abcdef0"
    reason = "which the safety checks did not cover"
    account.fis.choices["a"].append(instance(chosen))
    account.run(app)
    account.wait(app, 0)
    assert account.experiment["state"]["status"] == "stopped"
    assert (result(app).kind, f"{chosen}, {reason}" in result(app).reason) == ("inconclusive", True)
    assert "observed" not in phases(app)


@pytest.mark.slow
def test_it_is_stopped_if_its_choice_cannot_be_read(account: Account, app: App) -> None:
    with failing(account.world.server, "fis:ListExperimentResolvedTargets"):
        account.run(app)
        account.wait(app, 0)
    assert "cannot check which resources FIS selected" in result(app).reason


@pytest.mark.slow
@pytest.mark.parametrize(("before", "starts"), [("fis:TagResource", 0), ("fis:StartExperiment", 1)])
def test_a_template_that_changes_after_the_check_does_not_run(
    account: Account, shop: Shop, app: App, before: str, starts: int
) -> None:
    def change(request: AwsRequest) -> HttpAnswer:
        targets = {"a": stress("web", "ALL")[1]}
        account.world.api("fis").update_experiment_template(id=shop.template, targets=targets)
        return request.pass_on()

    with answering(account.world.server, before, change):
        account.run(app)
    account.wait(app, 0)
    assert len(account.fis.experiments) == starts
    assert "the template was modified after the safety checks" in result(app).reason


@pytest.mark.slow
def test_an_experiment_that_begins_late_is_followed(
    account: Account, app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(observe, "EFFECT_TIMEOUT", 0.0)
    monkeypatch.setattr(fault, "_START_TAKES", 0.0)
    account.fis.is_slow = True
    account.run(app)
    for _ in range(8):
        account.wait(app)
    assert app.fault_holder.active.held()
    account.fis.end(account.experiment, "completed")
    account.wait(app)
    assert result(app).kind == "passed"


@pytest.mark.slow
def test_a_group_has_not_recovered_while_it_counts_on_a_terminated_instance(account: Account) -> None:
    lost, *_ = account.group("web")
    account.template(tagged("ec2:terminate-instances", fis.INSTANCE, "web", "COUNT(1)"))
    account.fis.choices["a"] = [instance(lost)]
    with account.app(safety="{allow_irreversible: [fis]}") as app:
        account.run(app)
        account.fis.end(account.experiment, "completed")
        account.wait(app)
        assert app.fault_holder.active.held()
        account.world.api("autoscaling").set_instance_health(InstanceId=lost, HealthStatus="Unhealthy")
        account.wait(app)
        account.wait(app, 301)
        assert result(app).reason.startswith("web did not recover")


@pytest.mark.slow
def test_a_burdened_group_that_was_unhealthy_before_is_not_blamed(account: Account, shop: Shop, app: App) -> None:
    account.world.api("autoscaling").set_instance_health(InstanceId=shop.members[2], HealthStatus="Unhealthy")
    account.run(app)
    account.wait(app, 300)
    assert result(app).kind == "passed"


# Requests that are denied, fail, or get no answer


@pytest.mark.slow
@pytest.mark.parametrize("action", ["fis:TagResource", "fis:StartExperiment"])
def test_a_denied_start_leaves_nothing(account: Account, app: App, action: str) -> None:
    with failing(account.world.server, action):
        assert f"add the action {action}" in denials(account.run(app))["fis"]
    assert account.fis.experiments == {}


@pytest.mark.slow
def test_a_read_that_fails_before_the_start_is_a_refusal(account: Account, shop: Shop, app: App) -> None:
    def fail_once_it_is_marked(request: AwsRequest) -> HttpAnswer:
        reads.extend([request] * ("TagResource" in account.world.writes()))
        is_failing = 1 < len(reads) <= 1 + READ_ATTEMPTS  # the first one reads the mark back
        return write_error(request, AwsError("InternalFailure", "try later", 500)) if is_failing else request.pass_on()

    reads: list[AwsRequest] = []
    with answering(account.world.server, "fis:GetExperimentTemplate", fail_once_it_is_marked):
        assert "no experiment was started" in denials(account.run(app))["fis"]
    assert account.world.writes() == ["TagResource", "UntagResource"]


def trouble(account: Account, action: str, how: str) -> AbstractContextManager[None]:
    server = account.world.server
    if how in ("denied", "error"):
        return failing(server, action) if how == "denied" else failing(server, action, "InternalFailure", 500)
    return silent(server, action, is_carried_out=how == "late answer")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("action", "how", "experiments"),
    [
        ("fis:TagResource", "late answer", 0),
        ("fis:TagResource", "lost request", 0),
        ("fis:StartExperiment", "late answer", 1),
        ("fis:StartExperiment", "lost request", 0),
        ("fis:StartExperiment", "error", 0),
    ],
)
def test_an_unclear_start_is_not_repeated_but_reverted(
    account: Account, shop: Shop, monkeypatch: pytest.MonkeyPatch, *, action: str, how: str, experiments: int
) -> None:
    monkeypatch.setattr(fault, "LATE_START", 0.0)
    with account.app(timeout="1s") as app:
        with trouble(account, action, how):
            account.run(app)
        account.wait(app)
        assert (phases(app)[:2], result(app).kind) == (["intended", "reverted"], "inconclusive")
    assert (len(account.fis.experiments), account.fis.active()) == (experiments, [])
    assert account.tags(shop.template) == OPTED_IN


@pytest.mark.slow
def test_a_start_that_arrives_after_its_time_limit_is_stopped(account: Account, shop: Shop, app: App) -> None:
    sent: list[AwsRequest] = []

    def keep(request: AwsRequest) -> HttpAnswer:
        sent.append(request)
        return write_error(request, AwsError("InternalFailure", "try later", 500))

    with answering(account.world.server, "fis:StartExperiment", keep):
        run = account.run(app).run.id
    account.wait(app)
    assert app.fault_holder.active.held()
    assert sent[0].params["clientToken"] == f"simian-shop-{run}-{shop.template}"
    account.world.api("fis").start_experiment(**sent[0].params)
    account.wait(app)
    assert account.experiment["state"]["status"] == "stopped"


@pytest.mark.slow
@pytest.mark.parametrize("action", ["fis:StopExperiment", "fis:UntagResource"])
def test_a_revert_is_repeated_until_it_is_proved(account: Account, shop: Shop, action: str) -> None:
    with account.app(timeout="1s") as app:
        app.fault_holder.end(account.run(app).run.id, "enough")
        for how in ("denied", "error", "lost request", "late answer"):
            with trouble(account, action, how):
                account.clock.passed += 30
                app.fault_holder.tick()
            assert "reverted" not in phases(app), how
        account.wait(app, 30)
        assert "reverted" in phases(app)
    assert (account.fis.active(), account.tags(shop.template)) == ([], OPTED_IN)


@pytest.mark.slow
@pytest.mark.parametrize("how", ["denied", "error"])
def test_it_is_stopped_although_it_cannot_be_read(account: Account, app: App, how: str) -> None:
    app.fault_holder.end(account.run(app).run.id, "enough")
    with trouble(account, "fis:GetExperiment", how):
        account.wait(app)
    assert account.experiment["state"]["status"] == "stopping"
    assert "reverted" not in phases(app)
    account.wait(app, 30)
    assert "reverted" in phases(app)


# Without the agent that started it


@pytest.mark.slow
def test_the_next_agent_follows_it_to_its_end(account: Account, shop: Shop) -> None:
    with account.app() as app:
        account.run(app)
    with account.app() as app:
        assert app.recovery.recover() == 1
        account.wait(app)
        assert app.fault_holder.active.held()
        account.fis.end(account.experiment, "completed")
        account.wait(app)
        assert result(app).kind == "passed"


@pytest.mark.slow
def test_it_is_stopped_although_its_template_was_deleted(account: Account, shop: Shop) -> None:
    with account.app() as app:
        account.run(app)
    account.world.api("fis").delete_experiment_template(id=shop.template)
    with account.app() as app:
        app.recovery.recover()
        account.wait(app)
    assert account.experiment["state"]["status"] == "stopped"


@pytest.mark.slow
def test_revert_without_a_ledger_stops_our_experiment_and_no_other(account: Account, shop: Shop) -> None:
    with account.app() as app:
        account.run(app)
    ours = account.experiment
    theirs = account.world.api("fis").start_experiment(experimentTemplateId=shop.template)["experiment"]["id"]
    account.fis.experiments = dict(reversed(account.fis.experiments.items()))
    file = account.configure()
    file.write_text(f"{file.read_text()}ledger: sqlite:///{account.folder}\n")
    assert revert(every=True, config=file) == 0
    assert (ours["state"]["status"], [each["id"] for each in account.fis.active()]) == ("stopped", [theirs])
    assert account.tags(shop.template) == OPTED_IN


@pytest.mark.slow
def test_the_mark_has_room_for_all_candidates() -> None:
    undo = {"template": "0" * 32, "checked": "0" * 8 * MOST_CANDIDATES}
    mark = Mark("f" * 63, "r" * 10, "fis", NOON + timedelta(microseconds=1), undo, "")
    assert to_tags(marks.sign(b"key", mark, Target("aws", fis.KIND, "", "", "", "", None, {})))


@pytest.mark.slow
@pytest.mark.parametrize(("size", "kind"), [(3, "inconclusive"), (4, "passed")])
def test_terminated_instance_must_be_replaced(account: Account, size: int, kind: str) -> None:
    lost, *_ = account.group("web", 4)
    account.template(tagged("ec2:terminate-instances", "aws:ec2:instance", "web", "COUNT(1)"))
    account.fis.choices["a"] = [instance(lost)]
    scaling = account.world.api("autoscaling")
    with account.app(safety="{allow_irreversible: [fis], min_age: 0s}") as app:
        assert account.run(app).taken
        scaling.terminate_instance_in_auto_scaling_group(InstanceId=lost, ShouldDecrementDesiredCapacity=size < 4)
        account.fis.end(account.experiment, "completed")
        account.wait(app)
        assert result(app).kind == kind
