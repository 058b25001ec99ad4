"""The content and timing of Kubernetes Events. tests/stories/agent/test_kubernetes_events.py tests them in a cluster."""

import shlex
from collections.abc import Iterable
from datetime import timedelta

import pytest

from simian_army.core.events.event import AuditEvent, EventFactory, Phase, Run
from simian_army.core.events.fault_events import fault_json
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import ObjectReference
from simian_army.core.plugins.ports.kubernetes import ObjectEvent
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.values import replace
from simian_army.monitoring.kubernetes_events.message import LONGEST_MESSAGE, events_of_failures, events_of_run
from simian_army.monitoring.kubernetes_events.writer import EventWriter
from simian_army.results.explain.outcomes import outcome_data, revise
from simian_army.results.runs.view import view_ended_run
from simian_army.testing import FakeClock
from tests.results.evidence import CART, WEB, evidence, workload
from tests.safety.scenes import NOW, node, pod
from tools.cluster.waiting import until

RUN = Run("abcdefgh27", "nodes", NOW, "seed")
COMMAND = "kubectl annotate node n1 simian-army/spare-on=2026-12-22 --overwrite"


def run_on(target: Target, *ends: tuple[Phase, dict[str, str]], clock: FakeClock | None = None) -> list[AuditEvent]:
    """Return the audit events of a run that holds a fault on a target for an hour."""
    clock = clock or FakeClock()
    factory = EventFactory(clock, "ann@laptop")
    fault = Fault("node-cordon", target, hold=timedelta(hours=1))
    intent = fault_json(fault, clock.now() + fault.hold)
    events = [
        factory.create(Phase.INTENDED, RUN, target, **intent, spare=COMMAND),
        factory.create(Phase.INJECTED, RUN, target, kind=fault.kind),
    ]
    clock.advance(60)
    return [*events, *(factory.create(phase, RUN, target, **data) for phase, data in ends)]


def told(events: list[AuditEvent]) -> list[tuple[str, str]]:
    return [(event.reason, event.message) for event in events_of_run("shop-eu", view_ended_run(events), events)]


def test_a_fault_that_was_stopped_says_by_whom_on_one_line() -> None:
    reason = "reverted by ann: the shop\nis\x1b[31m down"
    stopped, message = told(run_on(node(), (Phase.REVERTED, {"why": reason})))[1]
    assert stopped == "FaultStopped"
    assert message.startswith("A Simian Army test (node-cordon on node n1) was stopped: reverted by ann: the shop is ")
    assert message.isprintable()


def test_a_fault_that_cannot_be_reverted_is_a_warning() -> None:
    events = run_on(node(), (Phase.STUCK, {"detail": "the server refuses it"}))
    stuck = list(events_of_run("shop-eu", view_ended_run(events), events[-1:]))
    assert [(event.reason, event.is_warning) for event in stuck] == [("FaultStuck", True)]
    assert (
        "has not yet been able to revert a fault that it injected (node-cordon on node n1): the server refuses it"
        in stuck[0].message
    )


def test_the_command_is_whole_however_long_the_rest_is() -> None:
    ((_, message),) = told(run_on(pod("ü" * 2000)))
    assert len(message.encode()) <= LONGEST_MESSAGE
    assert message.endswith(f"To stop this test and opt out for today: {COMMAND}")


def test_news_wait_for_a_ledger_that_is_away() -> None:
    events = run_on(node())
    written = list[ObjectEvent]()
    answers = [LedgerError("away"), LedgerError("away")]

    def read(run: str) -> Iterable[AuditEvent]:
        assert run == RUN.id
        if answers:
            raise answers.pop()
        return events

    writer = EventWriter("shop-eu", read, written.append, FakeClock(), lambda _: {})
    writer.handle(events[1])
    writer.start()
    until("the Event to be written", lambda: written, 10)
    writer.close()
    assert [event.reason for event in written] == ["FaultInjected"]


def stuck_message(target, code, detail="it failed", **data):
    return told(run_on(target, (Phase.STUCK, {"detail": detail, "detail_code": code, **data})))[1][1]


@pytest.mark.parametrize(
    ("code", "command"),
    [
        (Code.LOST_MARK, ["label", "pod", "web; $(id)", "simian-army/held=true", "--namespace", "shop"]),
        (Code.EDIT_CONFLICT, ["edit", "pod", "web; $(id)", "--namespace", "shop"]),
    ],
)
def test_stuck_fault_ends_with_its_quoted_repair(code, command):
    message = stuck_message(pod("web; $(id)"), code, "a\n\x1b[31m" + "ü" * 2000)
    assert shlex.split(message.rpartition(": kubectl ")[2])[-len(command) :] == command
    assert message.isprintable() and len(message.encode()) <= LONGEST_MESSAGE


def test_repair_that_is_too_long_is_not_cut():
    message = stuck_message(node(), Code.LOST_MARK, unmarked=[f"node-{number}" for number in range(200)])
    assert "kubectl" not in message and "simian status" in message


def test_error_about_a_secret_is_not_quoted():
    secret = Target("kubernetes", "secret", "u1", "login", "shop", "", None, {})
    assert "hunter2" not in stuck_message(secret, Code.OTHER, "the webhook rejects the password hunter2")


FACTORY = EventFactory(FakeClock(), "ann@laptop")


def outcome(*workloads, causes=()):
    data = outcome_data(evidence(*workloads)) | OutcomeData(fault="pod-evict", group=WEB, causes=causes)
    return FACTORY.create(Phase.JUDGED, RUN, pod(), data)


def failures(*outcomes):
    """Return the Warning Events for the last of a fault's outcomes."""

    def find(names):
        return {name: ObjectReference("apps/v1", "Deployment", "shop", name.split("/")[2], name) for name in names}

    return list(events_of_failures("shop-eu", outcomes, outcomes[-1:], find))


def test_revision_adds_the_event_of_a_new_failure_and_repeats_none():
    first = outcome(workload(), workload(CART, "caller", crashed=True))
    revised = revise(FACTORY, first, "later", lambda known: replace(known, later_harm="errors rose"))

    (cart,) = failures(first)
    names = {event.about.name: event.name for event in failures(first, revised)}
    assert (cart.about.name, cart.is_warning) == ("cart", True)
    assert names.keys() == {"web", "cart"}
    assert names["cart"] == cart.name != names["web"]


def test_passes_and_dry_runs_get_no_warning():
    assert failures(outcome(workload())) == []
    assert failures(replace(outcome(workload(crashed=True)), dry_run=True)) == []


def test_long_cause_is_cut_before_the_command():
    cause = FailureCause(WEB, CauseCode.MISSING_IMAGE, "a\n\x1b[31m" + "\u6f22" * 2000, pod="shop/web-2")
    (event,) = failures(outcome(workload(recovery="late"), causes=[cause]))
    assert event.message.isprintable() and len(event.message.encode()) <= LONGEST_MESSAGE
    describe, annotate = map(shlex.split, event.message.split("`")[1::2])
    assert "web-2" in describe
    assert annotate[-1] == f"simian-army/retest={RUN.id}: TEXT"


@pytest.mark.parametrize("code", [Code.LOST_MARK, Code.OTHER])
def test_event_on_a_workload_has_no_command_for_a_node(code):
    intent, *later = run_on(node(), (Phase.STUCK, {"detail": "it failed", "detail_code": code}))
    web = ObjectReference("apps/v1", "Deployment", "shop", "web", "uid-web")
    events = [replace(intent, data=(IntentData.of(intent) | IntentData(workloads=(web,))).data), *later]

    written = list(events_of_run("shop-eu", view_ended_run(events), events))
    on_web = [event.message for event in written if event.about == web]
    assert len(on_web) == 2
    assert [message for message in on_web if "kubectl" in message or "simian " in message] == []
    assert COMMAND in written[0].message
