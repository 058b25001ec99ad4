"""The pass criteria for `make fleet`. Never change a criterion to fit a measurement."""

from collections import Counter
from collections.abc import Iterator, Sequence
from statistics import median

from simian_army.core.events.event import ENDS, AuditEvent, Phase
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.model.reasons import Code
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.results.runs.run_results import result_of
from tests.real.fleet.scenario import OPTED_IN, SERVICES, SOUND, WEAK, WEAKNESS
from tests.real.harness.report import Criterion, none_of

PEAK_MIB = 128
"""Two thirds of the chart's memory request, which must also cover probes and commands."""
GROWTH_MIB = 1.0
"""Memory has levelled off if the median of the run's last quarter exceeds that of the third by at most this much.

Python allocates memory in arenas of this size.
"""
CLEANUP_SECONDS = 90
"""The time for pods to disappear after a command: 30 s for proxies to drain, a grace period, and a busy kubelet."""


def not_interrupted(events: Sequence[AuditEvent]) -> set[str]:
    """Return the monkeys without a revert due to a halt or a shutdown. A fault that merely expired proves nothing."""
    reverts = (event for event in events if event.phase is Phase.REVERTED)
    interrupted = {event.entry for event in reverts if EndData.of(event).why.code in (Code.HALTED, Code.SHUTDOWN)}
    return {"latency", "resilience"} - interrupted


def judge_memory(resident: Sequence[float], peak: float) -> Iterator[Criterion]:
    """Judge at least four evenly spaced samples of the agent's resident memory, and its peak, in MiB."""
    count = len(resident)
    quarters = [median(resident[count * index // 4 : count * (index + 1) // 4]) for index in range(4)]
    medians = ", ".join(f"{each:.1f}" for each in quarters)
    yield Criterion(f"memory stays below {PEAK_MIB} MiB", peak < PEAK_MIB, f"the peak was {peak:.1f} MiB")
    yield Criterion("memory levels off", quarters[3] - quarters[2] <= GROWTH_MIB, f"{medians} MiB by quarter")


def judge_ledger(events: Sequence[AuditEvent]) -> Iterator[Criterion]:
    """Judge the monkeys. Any run can violate a criterion, but only scheduled runs show that something works."""
    runs = {event.run for event in events if event.phase is Phase.FIRED and EventData.of(event).request is None}
    scheduled = [event for event in events if event.run in runs]
    yield _all_monkeys_act(scheduled)
    yield from _overlaps(scheduled)
    yield from _verdicts(scheduled)
    yield from _mistakes(events)


def _all_monkeys_act(events: Sequence[AuditEvent]) -> Criterion:
    proofs = {"chaos": Phase.INJECTED, "latency": Phase.INJECTED, "resilience": Phase.TESTED, "conformity": Phase.FOUND}
    counts = {monkey: len(_select(events, monkey, phase)) for monkey, phase in proofs.items()}
    evidence = ", ".join(f"{monkey} {proofs[monkey]} {count}" for monkey, count in counts.items())
    return Criterion("all four monkeys act", all(counts.values()), evidence)


def _overlaps(events: Sequence[AuditEvent]) -> Iterator[Criterion]:
    """Find overlaps by the order of events, independently of how the agent detects them."""
    faults = [_lifetime(event, events) for event in _select(events, "latency", Phase.INJECTED)]
    callers = [name for name in SOUND if SERVICES[name].redis]
    starts = [event for event in _select(events, "resilience", Phase.INTENDED) if _workload(event) in callers]
    tests = [_lifetime(event, events) for event in starts]
    # A test may stop as soon as a fault is recorded, before the fault is injected.
    injected = {event.run for event in _select(events, "latency", Phase.INJECTED)}
    onsets = [event.seq for event in _select(events, "latency", Phase.INTENDED) if event.run in injected]
    overlapped = sum(any(onset in test for onset in onsets) for test in tests)
    yield Criterion("latency begins during a sound caller's test", overlapped > 0, f"{overlapped} of {len(tests)}")
    due = sum(event.seq in fault for event in _select(events, "resilience", Phase.FIRED) for fault in faults)
    started = sum(test.start in fault for test in tests for fault in faults)
    evidence = f"{due} runs were due, and started {started} tests of sound callers"
    yield Criterion("tests wait while Redis is slow", due > 0 and not started, evidence)


def _verdicts(events: Sequence[AuditEvent]) -> Iterator[Criterion]:
    found = sum(each.id == WEAKNESS for test in _tests(events, WEAK) for each in test.weaknesses)
    yield Criterion(f"{WEAKNESS} is found in {WEAK}", found > 0, f"{found} times")
    for name in SOUND:
        required = ["startup", "shutdown", *(["dependency"] if SERVICES[name].redis else [])]
        passes = Counter(test.name for test in _tests(events, name) if test.result == "passed")
        evidence = ", ".join(f"{test} {passes[test]} times" for test in required)
        yield Criterion(f"{name} passes each test", all(passes[test] for test in required), evidence)


def _mistakes(events: Sequence[AuditEvent]) -> Iterator[Criterion]:
    accused = [f"{name} {each.id}" for name in SOUND for test in _tests(events, name) for each in test.weaknesses]
    yield none_of("no sound service is accused", accused)
    cleared = [test.title for test in _tests(events, WEAK) if test.dependency and test.result == "passed"]
    yield none_of(f"{WEAK} never passes its dependency test", cleared)
    intents = [event for event in events if event.phase is Phase.INTENDED]
    runs = {event.run for event in intents if event.entry != "resilience"}
    failed = [run for run in runs if result_of(event for event in events if event.run == run).kind == "failed"]
    yield none_of("no chaos or latency run fails", failed)
    uninvited = [event.run for event in intents if _workload(event) not in OPTED_IN.get(event.entry, ())]
    yield none_of("every target has opted in to its monkey", uninvited)


def _select(events: Sequence[AuditEvent], monkey: str, phase: Phase) -> list[AuditEvent]:
    return [event for event in events if event.entry == monkey and event.phase is phase]


def _lifetime(start: AuditEvent, events: Sequence[AuditEvent]) -> range:
    """Return the sequence numbers from an event until the end of its fault or test."""
    same = (event for event in events if (event.run, event.target) == (start.run, start.target))
    return range(start.seq, next((event.seq for event in same if event.phase in ENDS), events[-1].seq + 1))


def _workload(intent: AuditEvent) -> str:
    data = IntentData.of(intent)
    return (data.group or data.name).rpartition("/")[2]


def _tests(events: Sequence[AuditEvent], name: str) -> list[ResilienceTest]:
    reports = (ResilienceData.of(event).report for event in events if event.phase is Phase.TESTED)
    return [test for report in reports if report and report.name.endswith(f"/{name}") for test in report.tests]
