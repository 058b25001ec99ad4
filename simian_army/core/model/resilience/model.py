"""The report of a resilience test, as the ledger stores it."""

from collections.abc import Mapping, Sequence
from threading import Lock
from typing import Any, Literal, Protocol

from simian_army.core.model.resilience.dependency_facts import DependencyFacts
from simian_army.core.model.resilience.discovery import RequestPath, Source
from simian_army.core.model.resilience.experiments import Experiment, ExperimentResult, Position
from simian_army.core.model.resilience.names import COMPOSE_KIND, KIND, SCOPE
from simian_army.core.model.resilience.nouns import POD, Nouns
from simian_army.core.model.resilience.request_plots import Plot
from simian_army.core.util.values import Value, replace


class VerifiedPatch(Value, omit_defaults=True):
    """A patch that is known to fix a workload's weakness: the test was repeated with the patch applied, and passed.

    ``operations`` is a JSON patch, ``manifest`` shows the same change as a manifest snippet, and ``verified``
    describes what the repeated test measured. ``fixed`` and ``remaining`` are the IDs of the weaknesses that the
    repeated test ruled out and still found. ``caveat`` says when the patch may not be enough.
    """

    kind: str
    namespace: str
    name: str
    operations: Sequence[Mapping[str, Any]]
    manifest: Mapping[str, Any]
    verified: str = ""
    fixed: tuple[str, ...] = ()
    remaining: tuple[str, ...] = ()
    caveat: str = ""


class Weakness(Value, omit_defaults=True):
    """A weakness found by a resilience test, with evidence and advice.

    If the user has exempted the weakness, ``exempt`` describes the exemption, and the weakness does not fail the test.
    ``id`` may be one that only a later version knows. ``experiments`` are those that showed the weakness, each with
    only the routes that had it. Earlier versions stored none.
    """

    id: str
    evidence: str
    advice: str
    patch: VerifiedPatch | None = None
    exempt: str = ""
    experiments: tuple[Experiment, ...] = ()


class ResilienceWarning(Value):
    """Something that a dependency test saw on a ``route``. The owner may have intended it, so it fails no test."""

    id: str
    route: str
    evidence: str
    advice: str

    def __str__(self) -> str:
        return f"{self.evidence} ({self.id}). {self.advice}"


class CheckResult(Value, array_like=True):
    """One test's result for one weakness: ``passed``, ``failed`` or ``not tested``, and the evidence for it.

    ``applies`` is False for a check that was not tested because it cannot apply, which leaves the test complete.
    """

    id: str
    result: str
    evidence: str
    applies: bool = True


class ResilienceTest(Value, omit_defaults=True):
    """The result of one resilience test on one workload.

    - ``dependency``: the host that a dependency test made unavailable.
    - ``evidence``: a description of the measurements. If nothing could be measured, it explains why and suggests a fix.
    - ``ruled_out``: the weaknesses that the test looked for and did not find. If an earlier test reported one of them,
      it now counts as resolved.
    - ``is_complete``: the test exercised everything that it is meant to cover.
    - ``checks``: the result of each check, including those that were skipped. Earlier versions stored none.
    - ``facts``: a dependency test's rows of the table.
    - ``source``: where the dependency was found. Earlier versions stored none.
    - ``is_service``: ``dependency`` is known to name a Service, as ``NAME`` or ``NAME.NAMESPACE``, and not a domain.
    - ``experiments``: the experiments that have finished. Earlier versions stored none.
    - ``omitted``: the failures that ``--experiment`` left out. If there are any, a pass does not count as coverage.
    - ``uncovered``: a phrase for each failure that could not be simulated, with the remedy if there is one.
    - ``label``: the dependency as people name it, such as ``Redis at cache:6379``; empty if its software is unknown.
    - ``is_cut_short``: ``--fail-fast`` ended the run before this test had finished, so it replaces no stored result.
    """

    name: str
    dependency: str = ""
    evidence: str = ""
    weaknesses: tuple[Weakness, ...] = ()
    ruled_out: tuple[str, ...] = ()
    is_complete: bool = False
    seconds: float = 0.0
    checks: tuple[CheckResult, ...] = ()
    facts: DependencyFacts | None = None
    source: Source | None = None
    is_service: bool = False
    experiments: tuple[ExperimentResult, ...] = ()
    label: str = ""
    omitted: tuple[str, ...] = ()
    warnings: tuple[ResilienceWarning, ...] = ()
    is_cut_short: bool = False
    uncovered: tuple[str, ...] = ()

    @property
    def title(self) -> str:
        """The test's stable name, such as ``startup``, or ``dependency redis`` for a test of the host ``redis``."""
        return f"{self.name} {self.dependency}".rstrip()

    @property
    def heading(self) -> str:
        """The test's name in text for people."""
        return self.label or self.title

    @property
    def result(self) -> Literal["passed", "failed", "not tested"]:
        """The test's result. The test fails if it found any weakness that the user has not exempted."""
        if any(not weakness.exempt for weakness in self.weaknesses):
            return "failed"
        # In reports without checks, a test that found a weakness never counted as complete.
        return "passed" if self.is_complete or (self.weaknesses and not self.checks) else "not tested"


class WriteCount(Value):
    """How many writes a run may send, and how many it has ``sent``.

    ``is_exact`` is False if more may have been sent. ``problem`` says why the writes ended the run early, if they did.
    """

    maximum: int
    sent: int = 0
    is_exact: bool = True
    problem: str = ""


class OpeningNote(str):
    """A note that a user must see before the tests begin, such as a warning about real data."""

    __slots__ = ()


class Detail(str):
    """A note that the terminal shows only with ``--verbose`` or ``--dry-run``."""

    __slots__ = ()


class ResilienceReport(Value, omit_defaults=True):
    """The results of one run's resilience tests on a workload.

    ``workload`` is a name such as ``shop/Deployment/web``, and ``notes`` holds remarks about the test pod. The first
    ``finished`` entries in ``tests`` have their final results, and the next one may have some already.
    ``expected`` is how many seconds the tests usually take, and ``time_limit`` how many they may take. The ledger
    stores ``plots`` apart from the report, so only a report that was read from a whole run has them.

    - ``opening_notes``, ``details``: the ``notes`` that were added as an ``OpeningNote`` or as a ``Detail``.
    - ``longest_time_limit``: what ``time_limit`` may grow to, if the run finds further dependencies.
    - ``paths``: the URL paths that were given, or the one that the run has chosen.
    - ``unused_paths``: the given paths that were not requested, because the port does not serve HTTP.
    - ``outside_addresses``: the servers to which a test pod connected, and for which no Service was found.
    - ``annotations``: the annotations with which a scheduled test would cover what this run has found.
    - ``has_no_dependencies``: the run has searched the manifest and a pod's connections, and found no dependency.
    - ``no_request_succeeded``: the port serves HTTP, but no request to it has succeeded.
    - ``inconclusive``: how a route that worked at first stopped working without a simulated failure; otherwise empty.
    - ``successors``: for each route that the owner has declared gone, the route that replaces it.
    - ``selected``: the tests that ``--only`` names, and the titles of the named dependencies that it excludes.
    - ``overlap``: describes one of our faults that has kept the tests from finishing; otherwise empty.
    - ``is_worker``: the service is a queue worker, which was tested with jobs instead of requests.
    - ``is_attended``: `simian test` created the test pod, rather than a monkey.
    - ``writes``: None unless the run has begun, and has a route that writes.
    - ``position``: the experiments that are running, and how many are left; None once the tests have finished.
    - ``nouns``: the terms for the kind of replica that was tested.
    """

    workload: str
    revision: str = ""
    tests: tuple[ResilienceTest, ...] = ()
    notes: tuple[str, ...] = ()
    finished: int = 0
    expected: float = 0.0
    time_limit: float = 0.0
    plots: tuple[Plot, ...] = ()
    longest_time_limit: float = 0.0
    paths: tuple[RequestPath, ...] = ()
    unused_paths: tuple[str, ...] = ()
    outside_addresses: tuple[str, ...] = ()
    annotations: Mapping[str, str] = {}
    has_no_dependencies: bool = False
    no_request_succeeded: bool = False
    inconclusive: str = ""
    successors: Mapping[str, str] = {}
    selected: tuple[str, ...] = ()
    overlap: str = ""
    is_worker: bool = False
    writes: WriteCount | None = None
    nouns: Nouns = POD
    position: Position | None = None
    opening_notes: tuple[str, ...] = ()
    details: tuple[str, ...] = ()
    is_attended: bool = False

    def with_notes(self, *notes: str) -> ResilienceReport:
        """Return the report with these notes appended, without duplicates."""
        new = [note for note in dict.fromkeys(notes) if note not in self.notes]
        return replace(  # only plain strings can be stored
            self,
            notes=(*self.notes, *map(str, new)),
            opening_notes=(*self.opening_notes, *(str(note) for note in new if isinstance(note, OpeningNote))),
            details=(*self.details, *(str(note) for note in new if isinstance(note, Detail))),
        )

    @property
    def warnings(self) -> list[ResilienceWarning]:
        """The warnings of all tests."""
        return [warning for test in self.tests for warning in test.warnings]

    @property
    def name(self) -> str:
        """The workload's name as users type it, such as ``shop/web``."""
        return "/".join(self.workload.split("/")[::2])


class Progress(Protocol):
    """Lets a running resilience test report its progress to the engine and check for cancellation."""

    def update(self, report: ResilienceReport, activity: str = "") -> None:
        """Record the results so far. Tests that have not run yet appear as not tested.

        ``activity`` describes the next step, such as ``testing dependency cache``.
        """
        ...

    def last_tested(self, title: str) -> float:
        """Return the Unix time at which the workload's test with this title last ran, or 0 if it never has."""
        ...

    def pool_lock(self, server: str, /) -> Lock:
        """Return the lock that all tests of this process hold while they fill a connection pool to this server."""
        ...

    def wait(self, seconds: float) -> bool:
        """Wait up to ``seconds``. Return True if the resilience tests must stop."""
        ...


def is_local(report: ResilienceReport) -> bool:
    """Return whether a report is about a local process or a Compose service."""
    return report.workload.startswith((f"{SCOPE}/{KIND}/", f"{SCOPE}/{COMPOSE_KIND}/"))
