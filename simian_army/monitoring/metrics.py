"""The agent's Prometheus metrics, which are documented in ``docs/reference/metrics-and-events.md``."""

import threading
from collections import Counter as Count
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from http import HTTPStatus

from prometheus_client import CollectorRegistry, Counter, Histogram
from prometheus_client.exposition import CONTENT_TYPE_PLAIN_0_0_4, generate_latest
from prometheus_client.metrics_core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.base import AnyData
from simian_army.core.events.payloads.results import REVISED, OutcomeData
from simian_army.core.events.payloads.runs import RunData, SummaryData
from simian_army.monitoring.coverage_counts import CoverageCounts
from simian_army.monitoring.finding_counts import FindingCounts, FindingLabels
from simian_army.monitoring.health import AgentStatus, Reply
from simian_army.monitoring.open_faults import SHOWN_AFTER, BlockLabels, FaultLabels, OpenFaultCounts
from simian_army.results.base.result import QUALIFIERS
from simian_army.results.explain.outcomes import OUTCOMES, outcome_kind

NOTICE_RESULTS = ("sent", "retried", "failed", "dropped")

NO_VALUE = "none"
"""The label value for an event that has no monkey or no fault."""

NEVER_OF_A_FAULT = frozenset(
    {
        Phase.REQUESTED,
        Phase.FIRED,
        Phase.APPROVED,
        Phase.FAILED,
        Phase.ANALYSED,
        Phase.FOUND,
        Phase.CHANGED,
        Phase.HALTED,
        Phase.RESUMED,
        Phase.RESTARTED,
        Phase.GAMEDAY,
        Phase.MEASURED,
        Phase.CONCLUDED,
        Phase.CONFIGURED,
        Phase.ROTATED,
        Phase.COMPARED,
        Phase.NOTIFIED,
    }
)
"""The ledger event types (phases), such as HALTED, that are never about a particular fault.

These types need only one counter per monkey. The other types also need a counter for each of the monkey's fault kinds.
"""

SHORT_STEPS = (0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60)
LONG_STEPS = (1, 5, 15, 30, 60, 120, 300, 600, 1800, 3600, 14400, 43200)
"""The histogram buckets for fault durations and recovery times, in seconds."""


@dataclass(slots=True)
class BoundedLabel:
    """Limits a label's cardinality, because each value adds a time series. Values beyond the limit become ``other``."""

    max_values: int = 100
    _values: set[str] = field(default_factory=set)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def __call__(self, value: object) -> str:
        """Return the Prometheus label value to report for ``value``.

        An empty value becomes ``none``. Once ``max_values`` distinct values have been seen, any new one becomes
        ``other``.
        """
        text = str(value) if value else NO_VALUE
        with self._lock:
            if text not in self._values and len(self._values) >= self.max_values:
                return "other"
            self._values.add(text)
        return text


@dataclass(slots=True)
class Metrics:
    """The agent's Prometheus registry. Events update the counters, and gauges are read at each scrape."""

    fleet: str
    version: str
    open_counts: OpenFaultCounts = field(default_factory=OpenFaultCounts)
    finding_counts: FindingCounts = field(default_factory=FindingCounts)
    agent_status: AgentStatus | None = None
    coverage: Callable[[], CoverageCounts | None] = lambda: None
    notice_delay: Callable[[], float] = lambda: 0.0
    registry: CollectorRegistry = field(default_factory=lambda: CollectorRegistry(auto_describe=False))
    _fault_label: BoundedLabel = field(default_factory=BoundedLabel)
    _monkey_label: BoundedLabel = field(default_factory=BoundedLabel)
    _guard_label: BoundedLabel = field(default_factory=BoundedLabel)
    _namespace_label: BoundedLabel = field(default_factory=BoundedLabel)
    _covered_namespace_label: BoundedLabel = field(default_factory=BoundedLabel)
    _rule_label: BoundedLabel = field(default_factory=BoundedLabel)
    _counters: dict[str, Counter] = field(init=False)
    _histograms: dict[str, Histogram] = field(init=False)

    def __post_init__(self) -> None:
        def counter(name: str, text: str, *labels: str) -> Counter:
            return Counter(f"simian_{name}", text, labels, registry=self.registry)

        def histogram(name: str, text: str, buckets: tuple[float, ...]) -> Histogram:
            return Histogram(f"simian_{name}_seconds", text, registry=self.registry, buckets=buckets)

        self._counters = {
            "events": counter("events", "Events written to the ledger", "phase", "monkey", "fault"),
            "denials": counter("denials", "Number of times that a safety guard denied a fault on a target", "guard"),
            "outcomes": counter(
                "outcomes", "Completed faults, by outcome: clean (passed), bad (failed) or inconclusive", "outcome"
            ),
            "revised": counter("revised_outcomes", "Outcomes that later evidence changed, by new outcome", "outcome"),
            "qualified": counter("qualified_passes", "Passed faults that left something unproven", "qualifier"),
            "notices": counter("notices", "Notifications, by result: sent, retried, failed or dropped", "result"),
        }
        self._histograms = {
            "injection": histogram(
                "injection", "Time between recording a fault in the ledger and injecting it", SHORT_STEPS
            ),
            "hold": histogram("hold", "Time between injecting a fault and starting to revert it", LONG_STEPS),
            "revert": histogram("revert", "Time taken to revert a fault and verify the result", SHORT_STEPS),
            "recovery": histogram(
                "recovery",
                "Time that the affected group (such as a Deployment) takes to recover after a fault ends",
                LONG_STEPS,
            ),
        }
        self.registry.register(_CurrentValues(self._read_current_values))
        # Create these series at 0, because Prometheus's increase() misses the event that starts a series.
        for result in NOTICE_RESULTS:
            self._counters["notices"].labels(result)
        for outcome in OUTCOMES.values():
            self._counters["outcomes"].labels(outcome)
            self._counters["revised"].labels(outcome)
        for qualifier in QUALIFIERS:
            self._counters["qualified"].labels(qualifier)

    def begin(self, faults: Mapping[str, Iterable[str]], guards: Iterable[str]) -> None:
        """Initialise every counter to 0, because PromQL's ``increase()`` would otherwise miss the first increment.

        ``faults`` maps each monkey to its fault kinds.
        """
        for monkey, kinds in {"": (), **faults}.items():
            for phase in Phase:
                for kind in ("", *(() if phase in NEVER_OF_A_FAULT else kinds)):
                    self._counters["events"].labels(str(phase), self._monkey_label(monkey), self._fault_label(kind))
        for guard in guards:
            self._counters["denials"].labels(self._guard_label(guard))

    def handle(self, event: AuditEvent) -> None:
        """Update the counters and histograms for one event."""
        phase = str(event.phase)
        monkey = self._monkey_label(event.entry)
        self._counters["events"].labels(phase, monkey, self._fault_label(AnyData.of(event).fault)).inc()
        for guard, count in _count_denials(event).items():
            self._counters["denials"].labels(self._guard_label(guard)).inc(count)
        if event.phase is Phase.JUDGED:
            self._count_outcome(event)
        for step, seconds in self.open_counts.handle(event).items():
            self._histograms[step].observe(seconds)
        for seconds in _recovery_seconds(event):
            self._histograms["recovery"].observe(seconds)
        self.finding_counts.handle(event)

    def count_notice(self, result: str) -> None:
        """Count a notification by its result: ``sent``, ``retried``, ``failed`` or ``dropped``."""
        self._counters["notices"].labels(result).inc()

    def reply(self) -> Reply:
        """Serve ``/metrics`` in the Prometheus text format."""
        return Reply(HTTPStatus.OK, CONTENT_TYPE_PLAIN_0_0_4, generate_latest(_WithoutCreationTimes(self.registry)))

    def _count_outcome(self, judged: AuditEvent) -> None:
        """Count each fault once. A counter cannot decrease, so later changes to an outcome have their own counter."""
        data = OutcomeData.of(judged)
        if data.awaits_probes:
            return
        outcome = OUTCOMES[outcome_kind(judged)]
        if not data.previous:
            self._counters["outcomes"].labels(outcome).inc()
            if data.shown_qualifier in QUALIFIERS:
                self._counters["qualified"].labels(data.shown_qualifier).inc()
        elif outcome != data.previous:
            self._counters["revised"].labels(outcome).inc()

    def _read_current_values(self) -> Iterator[Metric]:
        build = [((self.version, self.fleet), 1)]
        yield _gauge(
            "simian_build_info", "The agent's version and fleet; the value is always 1", ("version", "fleet"), build
        )
        counts = Count[FaultLabels]()
        for labels, number in self.open_counts.by_target().items():
            counts[self._bounded(labels)] += number
        yield _gauge("simian_open_faults", "Faults active or awaiting recovery", FaultLabels._fields, counts.items())
        yield _gauge(
            "simian_affected_workloads",
            f"1 while a fault affects the workload, and for {SHOWN_AFTER / 60:g} minutes afterwards",
            FaultLabels._fields,
            [(labels, 1) for labels in set(map(self._bounded, self.open_counts.affected()))],
        )
        yield self._findings()
        yield from self._coverage()
        yield GaugeMetricFamily(
            "simian_stuck_faults", "Number of active faults that could not be reverted", self.open_counts.stuck()
        )
        yield GaugeMetricFamily(
            "simian_stopped_lines",  # the released name; "lines" means groups
            "Number of groups (such as Deployments) on which faults are blocked until a failed run is analysed",
            self.open_counts.stopped_groups(),
        )
        yield _gauge(
            "simian_awaiting_analysis",
            "1 for each workload or other target that is blocked until its failure is analysed",
            BlockLabels._fields,
            [(labels, 1) for labels in set(self.open_counts.awaiting_analysis())],
        )
        yield GaugeMetricFamily(
            "simian_notice_delay_seconds", "Age of the oldest notification that is being retried", self.notice_delay()
        )
        if self.agent_status:
            yield from _read_agent_status(self.agent_status, self._monkey_label)

    def _bounded(self, labels: FaultLabels) -> FaultLabels:
        """Limit cardinality: once the ``fault`` label has too many distinct values, replace new ones with ``other``.

        The workload labels need no such limit, because the safety budgets restrict how many workloads can be affected.
        """
        return labels._replace(fault=self._fault_label(labels.fault))

    def _coverage(self) -> Iterator[Metric]:
        counts = self.coverage() or CoverageCounts({}, {})
        by_state = [((self.fleet, state), number) for state, number in counts.workloads.items()]
        yield _gauge("simian_coverage_workloads", "Workloads by state", ("fleet", "state"), by_state)
        yield self._by_namespace("simian_open_weaknesses", "Open weaknesses", counts.weaknesses)
        yield self._by_namespace("simian_exempt_weaknesses", "Unresolved weaknesses that are exempt", counts.exempt)

    def _by_namespace(self, name: str, text: str, counts: Mapping[str, int]) -> Metric:
        bounded = Count[tuple[str, str]]()
        for namespace, number in counts.items():
            bounded[self.fleet, self._covered_namespace_label(namespace)] += number
        return _gauge(name, text, ("fleet", "namespace"), bounded.items())

    def _findings(self) -> Metric:
        counts = Count[tuple[str, ...]]()
        for (namespace, rule, severity), number in self.finding_counts.by_labels().items():
            counts[self._namespace_label(namespace), self._rule_label(rule), severity] += number
        text = "Number of findings in the latest run of each report-only monkey, such as conformity"
        return _gauge("simian_findings", text, FindingLabels._fields, counts.items())


def _gauge(name: str, text: str, labels: Sequence[str], samples: Iterable[tuple[Sequence[str], float]]) -> Metric:
    """Return a gauge with a time series for each ``(label values, value)`` pair in ``samples``."""
    family = GaugeMetricFamily(name, text, labels=labels)
    for label_values, value in samples:
        family.add_metric(label_values, value)
    return family


def _read_agent_status(agent_status: AgentStatus, monkey_label: BoundedLabel) -> Iterator[Metric]:
    lease_left = agent_status.lease_left()
    heartbeat_age = agent_status.heartbeat_age()
    yield GaugeMetricFamily("simian_leader", "1 if this agent is the leader", int(lease_left > 0))
    yield GaugeMetricFamily("simian_lease_left_seconds", "Time until this agent's leader lease expires", lease_left)
    # A family whose value is None has no sample.
    yield GaugeMetricFamily("simian_heartbeat_age_seconds", "Time since the scheduler's last heartbeat", heartbeat_age)
    is_halted = agent_status.is_halted()
    has_ledger = not (agent_status.ledger_trouble() or agent_status.is_ledger_full())
    yield GaugeMetricFamily("simian_halted", "1 if the fleet is halted or its halt status is unknown", int(is_halted))
    yield GaugeMetricFamily("simian_ledger_reachable", "1 if the ledger is reachable and not full", int(has_ledger))
    fires = [((monkey_label(monkey),), at.timestamp()) for monkey, at in agent_status.next_fires().items()]
    yield _gauge("simian_next_fire_timestamp_seconds", "Time of the monkey's next scheduled run", ("monkey",), fires)


@dataclass(frozen=True, slots=True)
class _CurrentValues(Collector):
    """Metrics that are read at each scrape."""

    read: Callable[[], Iterator[Metric]]

    def collect(self) -> Iterable[Metric]:
        return self.read()


@dataclass(frozen=True, slots=True)
class _WithoutCreationTimes(Collector):
    """Wraps a registry and omits the ``_created`` sample that prometheus_client adds to each counter."""

    registry: CollectorRegistry

    def collect(self) -> Iterator[Metric]:
        for family in self.registry.collect():
            family.samples = [sample for sample in family.samples if not sample.name.endswith("_created")]
            yield family


def _count_denials(event: AuditEvent) -> Mapping[str, float]:
    """Return the number of targets that each guard denied.

    Guards deny targets at two stages. A FIRED event counts the candidates that were ruled out before the run chose its
    targets, and a DENIED event lists the targets that were chosen and then denied.
    """
    counts = Count[str]()
    if event.phase is Phase.FIRED:
        for row in RunData.of(event).not_eligible:
            counts[row.guard] += row.count
    if event.phase is Phase.DENIED:
        counts.update(decision.guard for _, decision in SummaryData.of(event).denials())
    return counts


def _recovery_seconds(event: AuditEvent) -> Iterator[float]:
    """Yield how long each affected group took to recover."""
    if event.phase is not Phase.JUDGED or event.key.startswith(REVISED):
        return
    data = OutcomeData.of(event)
    values = [data.recovered, *data.group_seconds.values()]
    yield from (float(value) for value in values if isinstance(value, int | float))
