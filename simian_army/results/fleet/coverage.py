"""The data model for the coverage table, which shows each workload's recent test and fault results.

simian_army/forecast/coverage.py builds the table.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any, Literal

from msgspec import to_builtins

from simian_army.core.model.entities import Target
from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import ResilienceTest, VerifiedPatch
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.core.model.tested_workloads import IMAGES, REVISION, Subject
from simian_army.core.util.text import counted
from simian_army.core.util.values import Value, replace
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.result import ResultKind, qualified, worst_qualifier
from simian_army.results.explain.past_tense import in_past_tense
from simian_army.results.fleet.latest_results import PastResult
from simian_army.results.fleet.measured import is_test_measured
from simian_army.results.resilience.closing import UNRECORDED
from simian_army.results.resilience.history import OpenWeakness, PastTest, WorkloadTests
from simian_army.results.resilience.self_reports import SelfReport

type State = Literal["failed", "passed", "outdated", "inconclusive", "denied", "never run"]

STATES: Sequence[State] = ("failed", "passed", "outdated", "inconclusive", "denied", "never run")
"""The possible states of a cell in the coverage table.

The order matters: a workload's overall state is the first one in this list that appears in its row. A pass counts as
inconclusive there unless the test ``proves_resilience``.
"""

TESTED: Sequence[State] = ("failed", "passed")

NOT_OPTED_IN = "not opted in"
PROTECTED = "protected"

OVERALL_STATES = (*STATES, NOT_OPTED_IN, PROTECTED)
"""The possible states of a whole workload."""

TESTS = (STARTUP, SHUTDOWN, DEPENDENCY)
"""The coverage columns for the tests that `simian test` runs. They come before the columns for faults."""

MAX_AGE = timedelta(days=30)
"""The age at which a result becomes outdated.

A workload's dependencies and traffic change even if its revision does not, so a pass cannot count forever. A month
spans several runs of a weekly monkey, so one missed run does not outdate a result.
"""

ROLLOUT_FAULTS = frozenset({"rollout-restart"})
"""The fault kinds whose injection gives the workload a new revision.

A new revision normally makes a test result outdated, but that rule does not apply to the results of these faults.
"""

_LONGEST_NUMBER = 6  # digits of a revision number; a pod-template-hash, which may be all digits too, is longer


class Cell(Value):
    """A cell in the coverage table, which shows one workload's result for one test or fault kind.

    ``run`` and ``at`` are the run ID and the time of that result. They are unset if there is no result.
    ``is_outdated`` is True for a failure whose weakness is still open, although it has not been tested recently.
    ``qualifier`` says what a pass leaves unproven, and ``is_unmeasured`` is True if that is ``unmeasured``. A fault
    that ran without testing the workload has the state ``never run``, and the qualifier ``not tested``.
    ``is_measured`` is True if a current pass or failure is measured (see ``measured.py``).
    """

    state: State
    detail: str = ""
    run: str = ""
    at: datetime | None = None
    is_outdated: bool = False
    is_unmeasured: bool = False
    qualifier: str = ""
    is_measured: bool = False


class Weakness(Value):
    """A weakness that a resilience test or a fault revealed, and that no later run has shown to be fixed.

    The weakness stays open even if the result that revealed it is outdated. ``exempt`` describes the exemption that
    is in force for it, if any. ``experiments`` are those that must pass to close it, if they were recorded.
    A failed fault has an ``explanation``, and any other weakness names the resilience test that it was ``found_by``.
    JSON output omits both.
    """

    name: str
    test: str
    evidence: str
    run: str
    at: datetime
    advice: str = ""
    patch: VerifiedPatch | None = None
    exempt: str = ""
    experiments: Sequence[Experiment] = ()
    explanation: Explanation | None = None
    found_by: ResilienceTest | None = None


class WorkloadCoverage(Value):
    """One workload's row in the coverage table.

    ``id`` is the workload's full name, such as ``shop/Deployment/web``, and ``name`` is the short form ``shop/web``.

    ``cells`` has one table cell for each applicable test or fault. ``monkeys`` lists the monkeys that may
    select the workload. ``weaknesses`` are the open ones that are not exempt. ``is_protected`` is True if the workload
    has opted in, but its namespace is in ``safety.protected``. ``self_reported`` is only displayed: anyone who can edit
    the workload can forge it, so no state may depend on it.

    ``tests`` has the latest result of each resilience test, for the console. JSON output omits it.
    ``uses_tests`` is True if the workload has opted in to resilience tests, or has had one.
    """

    id: str
    name: str
    namespace: str
    platform: str
    owners: Sequence[str]
    opted_in: bool
    revision: str | None
    cells: Mapping[str, Cell]
    weaknesses: Sequence[Weakness] = ()
    monkeys: Sequence[str] = ()
    exempt_weaknesses: Sequence[Weakness] = ()
    is_protected: bool = False
    self_reported: SelfReport | None = None
    tests: Sequence[PastTest] = ()
    uses_tests: bool = False
    has_opted_out: bool = False

    @property
    def new_self_report(self) -> SelfReport | None:
        """The self-reported result, unless it only repeats what the ledger has."""
        return self.self_reported if self.self_reported and not self.self_reported.is_in_ledger else None

    @property
    def state(self) -> str:
        """The workload's overall state, one of ``OVERALL_STATES``. An open weakness always makes it ``failed``."""
        if self.weaknesses:
            return "failed"
        if not self.is_counted:
            return PROTECTED if self.is_protected else NOT_OPTED_IN
        states = (_weight(test, cell) for test, cell in self.cells.items())
        return min(states, key=STATES.index, default="never run")

    @property
    def qualifier(self) -> str:
        """The limitation of an overall pass. One fault's plain pass proves nothing about another fault."""
        qualifiers = {cell.qualifier for test, cell in self.cells.items() if _weight(test, cell) == "passed"}
        return worst_qualifier(qualifiers) if self.state == "passed" else ""

    @property
    def is_counted(self) -> bool:
        """True if the workload is expected to be tested: it has opted in, and is not protected."""
        return self.opted_in and not self.is_protected

    @property
    def is_tested(self) -> bool:
        """True if the workload is counted and has an up-to-date test result, whether it passed or failed."""
        return bool(self._current_cells)

    @property
    def is_measured(self) -> bool:
        """True if the workload is tested, and one of its up-to-date results is measured."""
        return any(cell.is_measured for cell in self._current_cells)

    @property
    def _current_cells(self) -> list[Cell]:
        cells = self.cells.items() if self.is_counted else ()
        return [cell for test, cell in cells if _weight(test, cell) in TESTED and not cell.is_outdated]


class Totals(Value):
    """Counts of workloads. Each one is either ``opted_in``, ``not_opted_in`` or ``protected``.

    ``failed`` includes workloads that do not count as ``tested``, such as those whose failure is outdated.
    ``self_reported`` counts the valid summaries with results that the ledger lacks, and affects no other count.
    """

    tested: int = 0
    opted_in: int = 0
    not_opted_in: int = 0
    protected: int = 0
    passed: int = 0
    failed: int = 0
    self_reported: int = 0
    measured: int = 0

    @classmethod
    def of(cls, workloads: Sequence[WorkloadCoverage]) -> Totals:
        """Count these workloads."""
        states = Counter(each.state for each in workloads)
        return cls(
            tested=sum(each.is_tested for each in workloads),
            measured=sum(each.is_measured for each in workloads),
            opted_in=sum(each.is_counted for each in workloads),
            not_opted_in=sum(not each.opted_in for each in workloads),
            protected=sum(each.is_protected for each in workloads),
            passed=states["passed"],
            failed=states["failed"],
            self_reported=sum(bool(each.new_self_report and each.new_self_report.tests) for each in workloads),
        )

    @property
    def percent(self) -> float:
        """The percentage of opted-in workloads that are tested; 0 if none has opted in."""
        return 100 * self.tested / (self.opted_in or 1)

    @property
    def percent_measured(self) -> float:
        """The percentage of opted-in workloads that are measured; 0 if none has opted in."""
        return 100 * self.measured / (self.opted_in or 1)

    @property
    def count(self) -> str:
        """The count that every overview leads with: ``3 of 8 opted-in workloads tested, 2 of them measured``."""
        tested = f"{self.tested} of {counted(self.opted_in, 'opted-in workload')} tested"
        return f"{tested}, {self.measured} of them measured" if self.tested else tested

    def __str__(self) -> str:
        """Return the ``count``, followed by the other totals, as in ``...; 1 failing; 2 have not opted in``."""
        parts = (
            self.count,
            f"{self.failed} failing" if self.failed else "",
            counted(self.self_reported, "self-reported result") if self.self_reported else "",
            f"{self.not_opted_in} {'has' if self.not_opted_in == 1 else 'have'} not opted in" * bool(self.not_opted_in),
            f"{self.protected} {'is' if self.protected == 1 else 'are'} protected" if self.protected else "",
        )
        return "; ".join(filter(None, parts))


class Coverage(Value, dict=True):
    """A fleet's coverage table, with failed workloads first and then the other opted-in ones.

    ``gaps`` lists the namespaces, regions or servers that could not be read. ``cluster`` is a UID, or empty.
    """

    fleet: str
    at: datetime
    columns: Sequence[str]
    workloads: Sequence[WorkloadCoverage]
    gaps: Sequence[str] = ()
    cluster: str = ""

    @cached_property
    def totals(self) -> Totals:
        """The counts of all workloads. They are cached, because an open console needs them every second."""
        return Totals.of(self.workloads)

    @property
    def shown_columns(self) -> list[str]:
        """The columns for people to read. Those of resilience tests are omitted until a workload uses them."""
        uses_tests = any(workload.uses_tests for workload in self.workloads)
        return [column for column in self.columns if uses_tests or column not in TESTS]

    @property
    def untested(self) -> list[WorkloadCoverage]:
        """The opted-in workloads that have no up-to-date test result."""
        return [workload for workload in self.workloads if workload.is_counted and not workload.is_tested]

    @property
    def failed(self) -> list[WorkloadCoverage]:
        """The workloads that have an open weakness."""
        return [workload for workload in self.workloads if workload.weaknesses]

    @property
    def summary(self) -> str:
        """The totals in words."""
        return str(self.totals)

    def only(self, owner: str = "", namespace: str = "") -> Coverage:
        """Return the coverage filtered by owner, by namespace, or by both."""
        rows = [row for row in self.workloads if owner in ("", *row.owners) and namespace in ("", row.namespace)]
        return replace(self, workloads=rows)

    def totals_json(self) -> dict[str, Any]:
        """Return the workload counts for JSON output."""
        return dict(to_builtins(self.totals))

    def as_json(self) -> dict[str, Any]:
        """Return the whole table for JSON output."""
        workloads = [_row_json(row) for row in self.workloads]
        owners = [{"owner": owner or None, **to_builtins(each)} for owner, each in by_owner(self.workloads).items()]
        head = to_builtins(replace(self, workloads=()))
        return {**head, "workloads": workloads, **self.totals_json(), "owners": owners}


def proves_resilience(test: str) -> bool:
    """Return whether passing this test or fault shows how a workload handles a failure. Starting up does not."""
    return test != STARTUP


def by_owner(workloads: Iterable[WorkloadCoverage]) -> dict[str, Totals]:
    """Return the totals of each owner, sorted by name. Workloads without an owner come last, under ""."""
    owned: defaultdict[str, list[WorkloadCoverage]] = defaultdict(list)
    for workload in workloads:
        for owner in workload.owners or ("",):
            owned[owner].append(workload)
    return {owner: Totals.of(owned[owner]) for owner in sorted(owned, key=lambda name: (not name, name))}


def distinct_workloads(fleets: Sequence[Coverage]) -> list[WorkloadCoverage]:
    """Return one row for each workload of these fleets, even if several of them cover its cluster or AWS account.

    A workload is tested if any fleet has tested it, and failed if any fleet knows an open weakness.
    """
    rows: dict[tuple[object, str, str], WorkloadCoverage] = {}
    for number, fleet in enumerate(fleets):
        places = {"kubernetes": fleet.cluster or number, "aws": ""}  # an ID on AWS includes the account
        for row in fleet.workloads:
            key = places.get(row.platform, number), row.platform, row.id
            rows[key] = _merged(rows[key], row) if key in rows else row
    return list(rows.values())


def cell_of(test: str, results: Sequence[PastResult], workload: Target, now: datetime) -> Cell:
    """Return the coverage cell for one test of a workload. ``results`` must be non-empty and sorted oldest first."""
    latest_passes = [result for result in reversed(results) if result.kind == "passed"]
    conclusive = _open_failures(results) or latest_passes
    result = conclusive[0] if conclusive else results[-1]
    if result.kind == "not tested":
        return Cell("never run", result.detail, result.run, result.at, qualifier="not tested")
    if result.kind not in TESTED:
        return Cell("inconclusive", result.detail, result.run, result.at)
    cell = _conclusive_cell(test, result, workload, now)
    if cell.state != "passed":
        return cell

    # A cell has a pass for each dependency and each role. The latest must not hide another's qualifier.
    cells = [_conclusive_cell(test, each, workload, now) for each in latest_passes]
    current = [each for each in cells if each.state == "passed"]
    qualifier = worst_qualifier(each.qualifier for each in current)
    weakest = next(each for each in current if each.qualifier == qualifier)
    return replace(weakest, is_measured=any(each.is_measured for each in current))


def why_outdated(at: datetime, revision: str, workload: Target, now: datetime) -> str:
    """Return why a resilience test's result is outdated, such as ``31 days ago``; empty if it is up to date."""
    return _outdated_because("", at, Subject("", None, revision or None), workload, now)


def cells_of_tests(
    tests: WorkloadTests, workload: Target, now: datetime, declared: Iterable[str] = ()
) -> dict[str, Cell]:
    """Return a cell of the coverage table for each resilience test that was attempted on the workload.

    All dependencies share one cell, which passes only if each of them has passed. That includes the ``declared`` ones,
    which the workload's annotations list.
    """
    open_in = {each.found.test.title: each.found for each in sorted(tests.open_weaknesses, key=lambda w: w.found.at)}
    cells = dict[str, Cell]()
    dependencies = dict[str, Cell]()
    for title, past in {**open_in, **tests.latest}.items():
        cell = _cell_of_test(past, open_in.get(title), workload, now)
        (dependencies if past.test.dependency else cells)[past.test.dependency or past.test.name] = cell
    if dependencies:
        missing = {name: Cell("never run", "the test has not run") for name in declared if name not in dependencies}
        cells[DEPENDENCY] = _cell_of_dependencies(dependencies | missing)
    return cells


def unresolved_weaknesses(
    tests: WorkloadTests | None, faults: Mapping[str, Sequence[PastResult]]
) -> Iterator[Weakness]:
    """Yield a workload's unresolved weaknesses, including exempt ones.

    First yield those that resilience tests found. Then yield one for each fault kind whose latest conclusive result is
    a failure, and one for each dependency whose fault the workload failed as a caller.
    """
    yield from map(weakness_of, tests.weaknesses.values() if tests else ())
    for kind, results in faults.items():
        for result in _open_failures(results):
            name = f"failed {kind} on {result.dependency}" if result.dependency else f"failed {kind}"
            members = " and ".join(sorted(result.members))
            retest = f"; to close it, repeat the fault on {members}" if members else ""
            attempt = f"; the last retest did not count: {result.last_retest}" if result.last_retest else ""
            evidence = in_past_tense(result.detail) + retest + attempt
            yield Weakness(name, kind, evidence, result.run, result.at, explanation=result.explanation)


def weakness_of(stored: OpenWeakness) -> Weakness:
    """Return a weakness that a resilience test found, in the form that the coverage table uses."""
    weakness = stored.weakness
    past = stored.found
    about = weakness.id, past.test.title, weakness.evidence, past.run, past.at
    experiments = tuple(each for each in stored.unsettled if each != UNRECORDED)
    test = ResilienceTest(past.test.name, past.test.dependency, label=past.test.label)
    return Weakness(*about, weakness.advice, weakness.patch, weakness.exempt, experiments, found_by=test)


def _weight(test: str, cell: Cell) -> State:
    """Return the state that a cell contributes to its workload's overall state."""
    return "inconclusive" if cell.state == "passed" and not proves_resilience(test) else cell.state


def _merged(first: WorkloadCoverage, second: WorkloadCoverage) -> WorkloadCoverage:
    best = max(first, second, key=lambda row: (row.is_measured, row.is_tested, row.is_counted, row.opted_in))
    return replace(best, weaknesses=(*first.weaknesses, *second.weaknesses))


def _conclusive_cell(test: str, result: PastResult, workload: Target, now: datetime) -> Cell:
    state: State = "passed" if result.kind == "passed" else "failed"
    if reason := _outdated_because(test, result.at, result.subject, workload, now):
        state = "outdated" if state == "passed" else state
        detail = f"{qualified(result.kind, result.qualifier)} {reason}"
        return Cell(state, detail, result.run, result.at, is_outdated=state == "failed")
    cell = Cell(
        state,
        in_past_tense(result.detail),
        result.run,
        result.at,
        qualifier=result.qualifier,
        is_measured=result.is_measured,
    )
    return replace(cell, is_unmeasured=result.qualifier == "unmeasured")


def _cell_of_test(latest: PastTest, failure: PastTest | None, workload: Target, now: datetime) -> Cell:
    """Return the cell for one test. ``failure`` is the last run that found a weakness that is still open."""

    def cell(past: PastTest, kind: ResultKind) -> Cell:
        result = PastResult(kind, past.run, past.at, past.test.evidence, Subject("", None, past.revision or None))
        result = replace(result, is_measured=is_test_measured(past.test))
        return _conclusive_cell(past.test.name, result, workload, now)

    kind = latest.test.result
    if failure:
        found = cell(failure, "failed")
        is_retested = kind != "not tested" and cell(latest, "passed").state == "passed"
        return replace(found, is_outdated=False) if is_retested else found
    if kind == "failed":
        return Cell(
            "inconclusive", "a retest resolved the weakness, but did not run the whole test", latest.run, latest.at
        )
    if kind == "not tested":
        state: State = "inconclusive" if latest.test.weaknesses else "never run"
        return Cell(state, latest.test.evidence, latest.run, latest.at)
    return cell(latest, kind)


def _cell_of_dependencies(cells: Mapping[str, Cell]) -> Cell:
    worst = min(cells.values(), key=lambda cell: (cell.state == "passed", STATES.index(cell.state), cell.is_outdated))
    is_partial = worst.state == "never run" and any(cell.state == "passed" for cell in cells.values())
    detail = "; ".join(f"{name}: {cell.detail}" for name, cell in cells.items())
    return replace(worst, state="inconclusive" if is_partial else worst.state, detail=detail)


def _row_json(row: WorkloadCoverage) -> dict[str, Any]:
    data: dict[str, Any] = to_builtins(replace(row, tests=()))
    del data["tests"]
    for weakness in (*data["weaknesses"], *data["exempt_weaknesses"]):
        del weakness["explanation"], weakness["found_by"]
    return data | {"state": row.state, "qualifier": row.qualifier, "tested": row.is_tested, "measured": row.is_measured}


def _open_failures(results: Sequence[PastResult]) -> list[PastResult]:
    """Return the failures, with those as a caller last."""
    failures = [result for result in results if result.kind == "failed"]
    return sorted(failures, key=lambda failure: bool(failure.dependency))


def _outdated_because(test: str, at: datetime, tested: Subject | None, workload: Target, now: datetime) -> str:
    if now - at > MAX_AGE:
        return f"{(now - at).days} days ago"
    # Revision numbers restart at 1 if a workload is recreated. On other platforms, the target is only a member.
    if workload.platform == "kubernetes" and workload.created and workload.created > at:
        return "before the workload was recreated"
    return _changed_since(test, tested, workload) if tested else ""


def _changed_since(test: str, tested: Subject, workload: Target) -> str:
    """Describe how the workload has changed since it was tested.

    Return an empty string if the workload is unchanged, or if there is not enough information to tell.
    """
    before = tested.revision
    current = workload.facts.get(REVISION)
    # A revision number cannot be compared with a pod-template-hash, so a mixed pair falls back to the images.
    if before and current and _is_number(before) == _is_number(current) and test not in ROLLOUT_FAULTS:
        return f"on revision {before}; the current revision is {current}" if before != current else ""
    images = workload.facts.get(IMAGES) or {}
    for container, image in (tested.images or {}).items():
        if images.get(container, image) not in (image, image.partition("@")[0]):  # a pod's image has its digest added
            return f"with image {image}; the current image is {images[container]}"
    return ""


def _is_number(revision: str) -> bool:
    return revision.isdigit() and len(revision) <= _LONGEST_NUMBER
