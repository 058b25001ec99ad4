"""The data model for the coverage table, which shows each workload's recent test and fault results.

simian_army/app/coverage.py reads the data and builds the table.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Literal, TypeAlias

from msgspec import to_builtins

from simian_army.core.model import Target
from simian_army.core.resilience import DEPENDENCY, SHUTDOWN, STARTUP, VerifiedPatch
from simian_army.core.subjects import IMAGES, REVISION, Subject
from simian_army.core.text import counted
from simian_army.core.values import Value, replace
from simian_army.results.latest_results import PastResult
from simian_army.results.resilience import PastTest, WorkloadTests

State: TypeAlias = Literal["failed", "passed", "outdated", "inconclusive", "denied", "never run"]

STATES: Sequence[State] = ("failed", "passed", "outdated", "inconclusive", "denied", "never run")
"""The possible states of a cell in the coverage table.

The order matters: a workload's overall state is the first one in this list that appears in its row.
"""

TESTED: Sequence[State] = ("failed", "passed")

NOT_OPTED_IN = "not opted in"

TESTS = (STARTUP, SHUTDOWN, DEPENDENCY)
"""The coverage columns for the tests that `simian test` runs. They come before the columns for faults."""

MAX_AGE = timedelta(days=30)
"""The age at which a result becomes outdated."""

ROLLOUT_FAULTS = frozenset({"rollout-restart"})
"""The fault kinds whose injection gives the workload a new revision.

A new revision normally makes a test result outdated, but that rule does not apply to the results of these faults.
"""

_LONGEST_NUMBER = 6  # digits of a revision number; a pod-template-hash, which may be all digits too, is longer


class Cell(Value):
    """A cell in the coverage table, which shows one workload's result for one test or fault kind.

    ``run`` and ``at`` are the run ID and the time of that result. They are unset if there is no result.
    """

    state: State
    detail: str = ""
    run: str = ""
    at: datetime | None = None


class Weakness(Value):
    """A weakness that a resilience test or a fault revealed, and that no later run has shown to be fixed.

    The weakness stays open even if the result that revealed it is outdated.
    """

    name: str
    test: str
    evidence: str
    run: str
    at: datetime
    advice: str = ""
    patch: VerifiedPatch | None = None


class WorkloadCoverage(Value):
    """One workload's row in the coverage table.

    ``id`` is the workload's full name, such as ``shop/Deployment/web``, and ``name`` is the short form ``shop/web``.

    ``cells`` has one table cell for each applicable test or fault. ``monkeys`` lists the monkeys that may
    select the workload.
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

    @property
    def state(self) -> str:
        """The workload's overall state: one of ``STATES``, or ``NOT_OPTED_IN``."""
        if not self.opted_in:
            return NOT_OPTED_IN
        return min((cell.state for cell in self.cells.values()), key=STATES.index, default="never run")

    @property
    def is_tested(self) -> bool:
        """True if the workload has opted in and has an up-to-date test result, whether it passed or failed."""
        return self.state in TESTED


class Coverage(Value):
    """A fleet's coverage table, with opted-in workloads listed first.

    ``gaps`` lists the namespaces, regions or servers that could not be read.
    """

    fleet: str
    at: datetime
    columns: Sequence[str]
    workloads: Sequence[WorkloadCoverage]
    gaps: Sequence[str] = ()

    @property
    def opted_in(self) -> int:
        """The number of workloads that have opted in."""
        return sum(workload.opted_in for workload in self.workloads)

    @property
    def tested(self) -> int:
        """The number of opted-in workloads that have an up-to-date test result."""
        return sum(workload.is_tested for workload in self.workloads)

    @property
    def untested(self) -> list[WorkloadCoverage]:
        """The opted-in workloads that have no up-to-date test result."""
        return [workload for workload in self.workloads if workload.opted_in and not workload.is_tested]

    @property
    def percent(self) -> float:
        """The percentage of opted-in workloads that are tested; 0 if none has opted in."""
        return 100 * self.tested / (self.opted_in or 1)

    @property
    def summary(self) -> str:
        """The summary below a coverage table, such as ``3 of 8 opted-in workloads tested; 2 have not opted in``."""
        return summary_text(self.tested, self.opted_in, len(self.workloads) - self.opted_in)

    def only(self, owner: str = "", namespace: str = "") -> Coverage:
        """Return the coverage filtered by owner, by namespace, or by both."""
        rows = [row for row in self.workloads if owner in ("", *row.owners) and namespace in ("", row.namespace)]
        return replace(self, workloads=rows)

    def totals_json(self) -> dict[str, Any]:
        """Return the workload counts for JSON output: tested, opted in and not opted in."""
        opted_in = self.opted_in
        return {"tested": self.tested, "opted_in": opted_in, "not_opted_in": len(self.workloads) - opted_in}

    def as_json(self) -> dict[str, Any]:
        """Return the whole table for JSON output."""
        workloads = [{**to_builtins(workload), "state": workload.state} for workload in self.workloads]
        return {**to_builtins(replace(self, workloads=())), "workloads": workloads, **self.totals_json()}


def summary_text(tested: int, opted_in: int, others: int) -> str:
    """Return a summary such as ``3 of 8 opted-in workloads tested; 2 have not opted in``."""
    verb = "has" if others == 1 else "have"
    return f"{tested} of {counted(opted_in, 'opted-in workload')} tested; {others} {verb} not opted in"


def cell_of(test: str, results: Sequence[PastResult], workload: Target, now: datetime) -> Cell:
    """Return the coverage cell for one test of a workload. ``results`` must be non-empty and sorted oldest first."""
    result = _latest_conclusive(results) or results[-1]
    reason = _outdated_because(test, result, workload, now)
    if result.word not in TESTED:
        return Cell("inconclusive", result.detail, result.run, result.at)
    if reason:
        return Cell("outdated", f"{result.word} {reason}", result.run, result.at)
    return Cell("passed" if result.word == "passed" else "failed", result.detail, result.run, result.at)


def cells_of_tests(tests: WorkloadTests, workload: Target, now: datetime) -> dict[str, Cell]:
    """Return a cell of the coverage table for each resilience test that was attempted on the workload.

    The results of all dependency tests are merged into one cell.
    """
    found: dict[str, list[Cell]] = {}
    for past in tests.latest.values():
        found.setdefault(past.test.name, []).append(_cell_of_test(past, workload, now))
    merged = {name: min(cells, key=lambda cell: STATES.index(cell.state)) for name, cells in found.items()}
    return {name: replace(cell, detail="; ".join(each.detail for each in found[name])) for name, cell in merged.items()}


def open_weaknesses(tests: WorkloadTests | None, faults: Mapping[str, Sequence[PastResult]]) -> Iterator[Weakness]:
    """Yield a workload's unresolved weaknesses.

    First yield those that resilience tests found. Then yield one for each fault kind whose latest conclusive result is
    a failure.
    """
    for each in tests.open_weaknesses if tests else ():
        weakness, past = each.weakness, each.found
        about = str(weakness.id), past.test.title, weakness.evidence, past.run, past.at
        yield Weakness(*about, weakness.advice, weakness.patch)
    for kind, results in faults.items():
        result = _latest_conclusive(results)
        if result and result.word == "failed":
            yield Weakness(f"failed {kind}", kind, result.detail, result.run, result.at)


def _cell_of_test(past: PastTest, workload: Target, now: datetime) -> Cell:
    test = past.test
    if test.result == "not tested":
        cell = Cell("never run", test.evidence, past.run, past.at)
    else:
        result = PastResult(test.result, past.run, past.at, test.evidence, Subject("", None, past.revision or None))
        cell = cell_of(test.name, [result], workload, now)
    return replace(cell, detail=f"{test.dependency}: {cell.detail}") if test.dependency else cell


def _latest_conclusive(results: Sequence[PastResult]) -> PastResult | None:
    """Return the latest conclusive (passed or failed) result.

    If the same run passed on some pods and failed on others, return the failure.
    """
    conclusive = [result for result in results if result.word in TESTED]
    same_run = [result for result in conclusive if result.run == conclusive[-1].run]
    return min(same_run, key=lambda result: result.word != "failed", default=None)


def _outdated_because(test: str, result: PastResult, workload: Target, now: datetime) -> str:
    if now - result.at > MAX_AGE:
        return f"{(now - result.at).days} days ago"
    # Revision numbers restart at 1 if a workload is recreated. On other platforms, the target is only a member.
    if workload.platform == "kubernetes" and workload.created and workload.created > result.at:
        return "before the workload was recreated"
    return _changed_since(test, result.subject, workload) if result.subject else ""


def _changed_since(test: str, tested: Subject, workload: Target) -> str:
    """Describe how the workload has changed since it was tested.

    Return an empty string if the workload is unchanged, or if there is not enough information to tell.
    """
    before, current = tested.revision, workload.facts.get(REVISION)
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
