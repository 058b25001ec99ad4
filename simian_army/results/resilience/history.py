"""Look up a workload's latest resilience test results, and the weaknesses that are still open."""

from collections.abc import Callable, Iterable, Mapping
from datetime import datetime

from msgspec import Struct, field, structs

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.util.values import Value, replace
from simian_army.results.resilience.closing import apply_report, without_doubtful_passes


class PastTest(Value):
    """A past resilience test from the ledger, with its run and the workload revision that it tested."""

    test: ResilienceTest
    run: str
    at: datetime
    revision: str


class OpenWeakness(Value):
    """A weakness that a resilience test revealed, and that no later test has shown to be fixed.

    ``found`` is the most recent test that revealed it. ``unsettled`` are the experiments that must pass to close it,
    which may come from earlier tests too.
    """

    weakness: Weakness
    found: PastTest
    unsettled: tuple[Experiment, ...] = ()


class WorkloadTests(Struct):
    """The resilience test results for one workload.

    - ``latest``: each test's most recent conclusive result, keyed by test title. For a test that has never passed or
      failed, the value is the most recent attempt. A test that ``--fail-fast`` cut short replaces no fuller result.
    - ``weaknesses``: the weaknesses that the tests found, including exempt ones, keyed by test title and weakness ID.
    - ``attempted``: when each test last ran, whatever its result, keyed by test title.
    - ``last_run``, ``last_revision``: the time and the workload revision of the last test, whatever its result.
    - ``without_dependencies``: the last revision in which a test searched for dependencies and found none.
    - ``has_successors``: a test has named the successor of a route.
    - ``overlap``: describes the fault that kept the last run from finishing, if any.
    - ``is_due_again``: the workload goes first because of that fault. It never does twice in a row, or a workload whose
      faults leave no gaps would take the others' turns.
    """

    latest: dict[str, PastTest] = field(default_factory=dict)
    weaknesses: dict[tuple[str, str], OpenWeakness] = field(default_factory=dict)
    attempted: dict[str, datetime] = field(default_factory=dict)
    last_run: datetime | None = None
    last_revision: str = ""
    without_dependencies: str | None = None
    has_successors: bool = False
    overlap: str = ""
    is_due_again: bool = False

    @property
    def open_weaknesses(self) -> list[OpenWeakness]:
        """The weaknesses that are neither resolved nor exempt."""
        return [each for each in self.weaknesses.values() if not each.weakness.exempt]

    @property
    def of_dependencies(self) -> list[PastTest]:
        """The dependency tests whose results or weaknesses still count."""
        tests = (*self.latest.values(), *(each.found for each in self.weaknesses.values()))
        return [past for past in tests if past.test.dependency]

    @property
    def dependencies(self) -> list[str]:
        """The names of the dependencies in those tests."""
        return sorted({past.test.dependency for past in self.of_dependencies})

    def reassessed(self, exemption: Callable[[str], str], is_removed: Callable[[PastTest], bool]) -> WorkloadTests:
        """Return the results as they stand today, which may differ from what was stored.

        ``exemption`` describes the exemption that is in force for a weakness ID, or returns "". ``is_removed`` returns
        whether the workload no longer has the dependency that a test was about.
        """
        is_sound = not (self.weaknesses or any(past.test.weaknesses for past in self.latest.values()))
        if is_sound and not any(map(is_removed, self.of_dependencies)):  # true of most of thousands of workloads
            return self

        def weakness_today(weakness: Weakness) -> Weakness:
            return replace(weakness, exempt=exemption(weakness.id))

        def test_today(past: PastTest) -> PastTest:
            found = tuple(map(weakness_today, past.test.weaknesses))
            return replace(past, test=replace(past.test, weaknesses=found)) if found else past

        weaknesses = {
            key: replace(each, weakness=weakness_today(each.weakness))
            for key, each in self.weaknesses.items()
            if not is_removed(each.found)
        }
        latest = {title: test_today(past) for title, past in self.latest.items() if not is_removed(past)}
        return structs.replace(self, latest=latest, weaknesses=weaknesses)

    def add(self, report: ResilienceReport, run: str, at: datetime) -> None:
        """Update the results with a report. Reports must be added in chronological order."""
        is_partial = any(test.omitted or test.is_cut_short for test in report.tests)
        if not is_partial:  # part of a run must not postpone a scheduled test
            self.last_run = at
            self.last_revision = report.revision
            self.is_due_again = bool(report.overlap) and not self.overlap
            self.overlap = report.overlap
        self.has_successors |= bool(report.successors)
        if report.has_no_dependencies:
            self.without_dependencies = report.revision
        unsettled = apply_report({key: each.unsettled for key, each in self.weaknesses.items()}, report)
        for test in without_doubtful_passes(report).tests:
            past = PastTest(test, run, at, report.revision)
            earlier = self.latest.get(test.title)
            if earlier is None or _supersedes(test, earlier.test):
                self.latest[test.title] = past
            if test.seconds and not (test.omitted or test.is_cut_short):
                self.attempted[test.title] = at
            self.weaknesses |= {(test.title, each.id): OpenWeakness(each, past) for each in test.weaknesses}
        self.weaknesses = {key: replace(self.weaknesses[key], unsettled=left) for key, left in unsettled.items()}


def read_tests(ledger: Ledger, cluster: str = "", since: datetime | None = None) -> Mapping[str, WorkloadTests]:
    """Return each workload's resilience test history, keyed by workload name.

    If ``cluster`` (a UID) is set, tests in other clusters are ignored.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    return summarize_tests(ledger.read({"phase": Phase.TESTED}, since=since), cluster)


def summarize_tests(events: Iterable[AuditEvent], cluster: str = "") -> Mapping[str, WorkloadTests]:
    """Build each workload's resilience test history from TESTED events, which must be sorted oldest first.

    The result is keyed by workload name. If ``cluster`` (a UID) is set, tests in other clusters are ignored.
    """
    workloads: dict[str, WorkloadTests] = {}
    for event in events:
        data = ResilienceData.of(event)
        if (report := data.report) and not is_other_cluster(data.cluster, cluster):
            workloads.setdefault(report.workload, WorkloadTests()).add(report, event.run, event.at)
    return workloads


def _supersedes(new: ResilienceTest, old: ResilienceTest) -> bool:
    """Return whether a test replaces the stored one. Its weaknesses are remembered either way."""
    if new.is_cut_short:
        has_results = bool(old.facts) or old.result != "not tested"
        return bool(new.weaknesses) and (old.is_cut_short or not has_results)
    return new.result != "not tested" or old.result == "not tested"
