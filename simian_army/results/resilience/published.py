"""The summary of test results that `simian test` publishes in an annotation on the workload.

Anyone who can edit the workload can write this annotation. It therefore has no free text, only names, numbers, times
and fixed words, and a summary that breaks any limit is rejected as a whole.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from hashlib import sha256
from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from simian_army.core.model.resilience.experiments import Conditions, Experiment
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest
from simian_army.core.util.conversion import convert, decode
from simian_army.core.util.values import Value, replace
from simian_army.results.resilience.closing import (
    UNRECORDED,
    Unsettled,
    apply_report,
    settle,
    split_by_route,
    without_doubtful_passes,
)
from simian_army.results.resilience.dependency_effects import Effects, effects_of

ANNOTATION = "simian-army/test-summary"

MAX_SIZE = 8000
"""The maximum number of characters in the annotation.

The annotation enlarges the workload for every client that lists it, and shares Kubernetes' limit of 256 KiB with the
workload's other annotations. With a smaller limit, more results would have to be left out.
"""

MAX_TESTS = 24
MAX_WEAKNESSES = 20
"""The most weaknesses that are read from a summary, which tenants can edit."""

FINGERPRINT_DIGITS = 4
"""The length of a route's fingerprint. Its 16 bits tell a workload's routes apart, but cannot reveal a token."""

CLOCK_SKEW = timedelta(minutes=10)
"""How far a summary's time may be in the future, because the tester's clock may differ from the reader's."""

_Name = Annotated[str, Meta(pattern=r"\A[a-z0-9.-]{0,253}\Z")]
_WeaknessId = Annotated[str, Meta(pattern=r"\A[a-z0-9-]{1,64}\Z")]
_Identifier = Annotated[str, Meta(pattern=r"\A[A-Za-z0-9-]{0,64}\Z")]
_Time = Annotated[datetime, Meta(tz=True)]
_Event = Annotated[str, Meta(pattern=r"\A[a-z0-9_]{0,32}\Z")]
_Fingerprint = Annotated[str, Meta(pattern=rf"\A[0-9a-f]{{{FINGERPRINT_DIGITS}}}\Z")]


class PublishedExperiment(Value, array_like=True):
    """An experiment that must pass to close a ``weakness``. Its ``routes`` are fingerprints, never paths."""

    weakness: _WeaknessId
    event: _Event
    routes: tuple[_Fingerprint, ...]
    conditions: Conditions

    def __post_init__(self) -> None:
        if self.conditions.declared not in ("", "optional", "required"):
            raise ValueError("unknown declaration")


class PublishedTest(Value, omit_defaults=True):
    """The latest result of one test. ``weaknesses`` lists the IDs of the unresolved ones, including exempt ones."""

    name: Literal["startup", "shutdown", "dependency"]
    result: Literal["passed", "failed", "not tested"]
    revision: _Identifier
    at: _Time
    dependency: _Name = ""
    weaknesses: Annotated[tuple[_WeaknessId, ...], Meta(max_length=MAX_WEAKNESSES)] = ()
    effects: Effects | None = None
    experiments: tuple[PublishedExperiment, ...] = ()

    @property
    def title(self) -> str:
        """The test's display name, such as ``dependency redis``."""
        return f"{self.name} {self.dependency}".rstrip()


class Summary(Value):
    """The content of the annotation. ``revision`` and ``at`` describe the latest run; some ``tests`` may be older."""

    version: Literal[1]
    uid: _Identifier
    revision: _Identifier
    at: _Time
    tests: Annotated[tuple[PublishedTest, ...], Meta(min_length=1, max_length=MAX_TESTS)]


def parse_summary(text: str, now: datetime) -> Summary | None:
    """Parse the annotation. Return None if it is too long, malformed, in another version, or dated in the future."""
    if len(text) > MAX_SIZE:
        return None
    try:
        summary = decode(text, Summary)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return None
    newest = max(summary.at, *(test.at for test in summary.tests))
    return summary if newest - now <= CLOCK_SKEW else None


def write_summary(report: ResilienceReport, uid: str, at: datetime, earlier: str, max_age: timedelta) -> str:
    """Return the annotation for a run's report.

    ``earlier`` is the workload's present annotation. Its results stay until they are repeated or older than
    ``max_age``, so that a run of one test cannot hide the weakness that another test found.
    """
    before = parse_summary(earlier, at)
    at = at.replace(microsecond=0)
    known = before.tests if before and before.uid == uid else ()
    tests = {each.title: each for each in known if at - each.at <= max_age}
    unsettled = apply_report(_read_unsettled(tests.values()), _with_fingerprints(report, uid))
    cut_short = {test.title for test in report.tests if test.is_cut_short}
    for published in _publishable(without_doubtful_passes(report), at):
        old = tests.get(published.title)
        if old and published.title in cut_short:
            if published.weaknesses:
                tests[published.title] = replace(published, effects=old.effects or published.effects)
        elif old is None or _supersedes(published, old, unsettled):
            tests[published.title] = published
    updated = (_with_unsettled(each, unsettled) for each in tests.values())
    ranked = sorted(updated, key=lambda each: (not each.weaknesses, each.result == "not tested", at - each.at))
    kept = ranked[:MAX_TESTS]
    while len(text := msgspec.json.encode(Summary(1, uid, report.revision, at, tuple(kept))).decode()) > MAX_SIZE:
        _shorten(kept)
    return text


def left_open(published: PublishedTest, later: ResilienceTest, uid: str) -> set[str]:
    """Return the IDs of the published weaknesses that have an experiment which a later test has not settled."""
    report = _with_fingerprints(ResilienceReport("", tests=(later,)), uid)
    unsettled = settle(_read_unsettled([published]), report)
    return {weakness for (_, weakness), left in unsettled.items() if left != (UNRECORDED,)}


def _publishable(report: ResilienceReport, at: datetime) -> Iterator[PublishedTest]:
    """Yield each test in its published form. Skip those that readers would reject, such as a mistyped host's."""
    for test in report.tests:
        fields = {"name": test.name, "result": test.result, "revision": report.revision, "dependency": test.dependency}
        found = {"at": at, "weaknesses": [each.id for each in test.weaknesses], "effects": effects_of(test.facts)}
        with suppress(msgspec.ValidationError):
            yield convert(fields | found, PublishedTest)


def _supersedes(new: PublishedTest, old: PublishedTest, unsettled: Unsettled) -> bool:
    """Return False if a test that has neither found nor closed anything would replace a conclusive result."""
    has_closed = any((old.title, each) not in unsettled for each in old.weaknesses)
    return new.result != "not tested" or old.result == "not tested" or bool(new.weaknesses) or has_closed


def _shorten(ranked: list[PublishedTest]) -> None:
    """Drop what matters least: a test without weaknesses, or else an old experiment, or else the last test."""
    largest = max(ranked, key=lambda each: len(each.experiments))
    if ranked[-1].weaknesses and largest.experiments:
        ranked[ranked.index(largest)] = replace(largest, experiments=largest.experiments[1:])
    else:
        ranked.pop()


def _read_unsettled(tests: Iterable[PublishedTest]) -> Unsettled:
    unsettled = {}
    for test in tests:
        for weakness in test.weaknesses:
            experiments = (
                Experiment(each.event, each.routes, test.dependency, each.conditions) if each.event else UNRECORDED
                for each in test.experiments
                if each.weakness == weakness
            )
            unsettled[test.title, weakness] = split_by_route(experiments) or (UNRECORDED,)
    return unsettled


def _with_unsettled(test: PublishedTest, unsettled: Unsettled) -> PublishedTest:
    """Return the test with its open weaknesses. To save space, experiments that differ only in route are joined."""
    weaknesses = tuple(weakness for title, weakness in unsettled if title == test.title)[-MAX_WEAKNESSES:]
    routes: dict[PublishedExperiment, list[str]] = {}
    for weakness in weaknesses:
        if (left := unsettled[test.title, weakness]) == (UNRECORDED,):
            continue
        for each in left:
            routes.setdefault(PublishedExperiment(weakness, each.event, (), each.conditions), []).extend(each.routes)
    experiments = tuple(replace(each, routes=tuple(joined)) for each, joined in routes.items())
    return replace(test, weaknesses=weaknesses, experiments=experiments)


def _with_fingerprints(report: ResilienceReport, uid: str) -> ResilienceReport:
    """Return the report with a fingerprint in place of each route in its experiments and successors."""

    def fingerprint(route: str) -> str:
        return sha256(f"{uid} {route}".encode()).hexdigest()[:FINGERPRINT_DIGITS]

    def hide(experiment: Experiment) -> Experiment:
        return replace(experiment, routes=tuple(map(fingerprint, experiment.routes)))

    tests = []
    for test in report.tests:
        weaknesses = tuple(replace(each, experiments=tuple(map(hide, each.experiments))) for each in test.weaknesses)
        results = tuple(replace(each, experiment=hide(each.experiment)) for each in test.experiments)
        tests.append(replace(test, weaknesses=weaknesses, experiments=results))
    successors = {fingerprint(old): fingerprint(new) for old, new in report.successors.items()}
    return replace(report, tests=tuple(tests), successors=successors)
