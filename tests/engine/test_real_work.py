"""Failing real requests deny a fault unless another fault explains them, and a halt ends the wait for counters."""

from dataclasses import dataclass, field
from math import inf

import pytest

from simian_army.core.events.event import Phase, Run
from simian_army.core.events.fault_events import intent_data
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.fault_evidence import FaultEvidence, WorkloadEvidence
from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.model.entities import Fault
from simian_army.core.model.kubernetes.pods import PodReport
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.counters.waiting import ScrapePending
from simian_army.engine.evidence import real_work
from simian_army.engine.evidence.findings import EndedFault
from simian_army.engine.evidence.real_work import LAST_READ, Plan, Reading, RealWorkWatch
from simian_army.engine.evidence.tracked_fault import Signals, TrackedFault
from tests.engine.fakes import NOW, FakeLedger, HolderSetup
from tests.safety.scenes import instance, pod
from tools.cluster.waiting import BUSY

WEB = "shop/Deployment/web"
CART = "shop/Deployment/cart"
RUN = Run("run", "monkey", NOW, "")
EARLIER_RUN = Run("earlier", "monkey", NOW, "")
FAULT = Fault("lever", pod())
REQUESTS = UserRequests(WEB, "web", "proxy")


class HistoryLedger(FakeLedger):
    def without_outcome(self):
        return [] if self.outcomes else [(intent, None) for intent in self.query(Phase.INTENDED)]

    def query(self, phase, **_filters):
        return [event for event in (*self.events, *self.outcomes) if event.phase is phase]

    def read_runs(self, runs, phase):
        return [event for event in self.query(phase) if event.run in runs]


@dataclass
class Counters:
    """Web's requests failed 30 s after ``NOW``, and the next scrape never arrives."""

    is_down: bool = False
    reads: list = field(default_factory=list)

    def plan(self, *_fault):
        if self.is_down:
            raise PlatformError("no response")
        return Plan([Reading(REQUESTS, self.read, self.find_outage)], frozenset())

    def read(self, period, *_others):
        self.reads.append(period)
        assert len(self.reads) < 10, "the reads never end"
        return ScrapePending(expected=0, until=inf)

    def find_outage(self, excused):
        is_excused = any(period.start <= NOW.timestamp() + 30 <= period.end for period in excused)
        return None if is_excused else replace(REQUESTS, requests=100, errors=100)


@pytest.fixture
def setup():
    return HolderSetup(ledger=HistoryLedger())


@pytest.fixture
def counters():
    return Counters()


@pytest.fixture
def watch(setup, counters, monkeypatch):
    monkeypatch.setattr(real_work, "FIRST_READS", BUSY)
    return RealWorkWatch(
        replace(setup.fault_holder().context, reads_counters=lambda _fault: True),
        counters.plan,
        {},
        setup.ledger.append,
    )


def record(watch, phase, target, data=None, run=EARLIER_RUN):
    watch.context.ledger.append(watch.context.event_factory.create(phase, run, target, data))


def is_denied(watch):
    return bool(watch.find_outage(RUN, FAULT))


def test_outage_denies_only_a_fault_that_reads_counters(watch):
    assert is_denied(watch)
    watch.context = replace(watch.context, reads_counters=lambda _fault: False)
    assert not is_denied(watch)


def test_unreadable_counters_deny_nothing(watch, counters):
    counters.is_down = True
    assert not is_denied(watch)


@pytest.mark.parametrize(
    ("workload", "allowance", "denied"), [(WEB, 45, False), (WEB, 15, True), (WEB, None, True), (CART, 45, True)]
)
def test_active_fault_excuses_its_workload_within_its_allowance(setup, watch, workload, allowance, denied):
    target = pod("other", group=workload)
    record(watch, Phase.INTENDED, target, IntentData(group=workload, allowance=allowance))
    record(watch, Phase.OBSERVED, target)
    setup.clock.advance(60)

    assert is_denied(watch) is denied


@pytest.mark.parametrize(
    ("target", "workload", "pods", "denied"),
    [
        pytest.param(pod(), WEB, PodReport(), False, id="same workload"),
        pytest.param(pod(), CART, PodReport(), True, id="other workload"),
        pytest.param(pod(), CART, PodReport(unlisted_callers=(WEB,)), False, id="its caller"),
        pytest.param(pod(), CART, None, False, id="unwatched pods"),
        pytest.param(instance(), CART, PodReport(), False, id="on AWS"),
    ],
)
def test_judged_fault_excuses_what_it_may_have_affected(watch, target, workload, pods, denied):
    record(watch, Phase.INTENDED, target)
    watch.context.clock.advance(60)
    evidence = FaultEvidence((WorkloadEvidence(workload, "target"),))
    record(watch, Phase.JUDGED, target, OutcomeData(evidence=evidence, pods=pods))

    assert is_denied(watch) is denied


@pytest.mark.parametrize(("shutdown_takes", "denied"), [(20, True), (40, False)])
def test_judged_fault_excuses_errors_until_its_pods_have_stopped(setup, watch, shutdown_takes, denied):
    shutdown = (NOW.timestamp(), NOW.timestamp() + shutdown_takes)
    evidence = FaultEvidence((WorkloadEvidence(WEB, "target", shutdowns=(shutdown,)),))
    record(watch, Phase.INTENDED, pod())
    record(watch, Phase.JUDGED, pod(), OutcomeData(evidence=evidence, pods=PodReport()))
    setup.clock.advance(60)

    assert is_denied(watch) is denied


@pytest.mark.parametrize("is_stalled", [False, True])
def test_halt_allows_one_last_read(setup, watch, counters, monkeypatch, is_stalled):
    threads = []
    monkeypatch.setattr(watch.context.executor, "start", threads.append)
    record(watch, Phase.INTENDED, FAULT.target, intent_data(FAULT, NOW), RUN)
    tracked = TrackedFault(RUN, FAULT, recovery=EndedFault(RUN, FAULT, NOW, FaultEvidence(()), 300, None, {}))
    assert watch.poll(tracked, Signals(NO_REASON, has_failed=False))
    threads.pop()()  # plans the reading

    halted = Signals(Reason(Code.HALTED, "incident"), has_failed=False)
    setup.clock.advance(5)
    assert watch.poll(tracked, halted)
    if is_stalled:
        setup.clock.advance(LAST_READ)
    else:
        threads.pop()()

    assert not watch.poll(tracked, halted)
    assert len(counters.reads) == (0 if is_stalled else 1)
