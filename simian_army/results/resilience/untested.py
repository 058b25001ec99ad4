"""List what resilience tests did not cover, for their headline and for ``simian test --fail-on not-tested``."""

from collections.abc import Iterator, Sequence

from simian_army.core.model.resilience.dependency_facts import AFTER_DEMOTION, Cell, DependencyFacts
from simian_army.core.model.resilience.model import CheckResult, ResilienceReport, ResilienceTest, is_local
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.core.util.text import counted

DOES_NOT_APPLY = "does not apply"

_IN_FLIGHT = "cuts-requests-in-flight"
_TOPICS = {
    "requests in flight": (_IN_FLIGHT,),
    "new requests during shutdown": ("drops-requests-on-shutdown",),
    "keep-alive connections": ("cuts-keep-alive-connections",),
    "liveness probes": ("killed-while-starting", "liveness-follows-dependency", "liveness-starved"),
    "readiness probes": ("ready-too-early", "readiness-follows-dependency"),
}
"""The topics that a reader expects a pass to cover, each with the checks that cover it."""

PROBE_CHECKS = frozenset({*_TOPICS["liveness probes"], *_TOPICS["readiness probes"]})

_NEVER_COVERED = ("background threads", "simultaneous failures")
_NEVER_COVERED_ON_WORKER = ("hangs", "jobs that an outage loses or repeats", "simultaneous failures")


def untested_named(report: ResilienceReport) -> Iterator[str]:
    """Yield each route, dependency and test that an option or annotation named, and that has no result."""
    yield from (f"route {path}" for path in report.unused_paths)
    if report.writes and report.writes.problem:
        yield "everything that needed more writes"
    yield from (test.title for test in report.tests if _is_missing(test) and test.source and test.source.is_named)
    tested = {test.name for test in report.tests if not _is_missing(test)}
    for title in report.selected:
        if title not in tested:
            yield f"the {title} test" if title in (STARTUP, SHUTDOWN, DEPENDENCY) else title


def misses_command_line(report: ResilienceReport) -> bool:
    """Return whether a finished `simian test` has no result for something that its options named."""
    is_command = report.is_attended or is_local(report)
    if not is_command or report.finished < len(report.tests):
        return False
    annotated_routes = {f"route {each.path}" for each in report.paths if each.source.kind == "annotation"}
    annotated_tests = {test.title for test in report.tests if test.source and test.source.kind == "annotation"}
    return bool(set(untested_named(report)) - annotated_routes - annotated_tests)


def untested_unnamed(report: ResilienceReport) -> list[str]:
    """Return the headings of the tests without a result that ``untested_named`` does not list."""
    unnamed = (test for test in report.tests if not (test.source and test.source.is_named))
    return [test.heading for test in unnamed if test.result == "not tested" and test.title not in report.selected]


def untested_found(report: ResilienceReport) -> list[str]:
    """Return the dependencies that were found automatically, and have no result."""
    found = (test for test in report.tests if test.source and not test.source.is_named)
    return [test.heading for test in found if test.result == "not tested"]


def not_covered(report: ResilienceReport) -> Iterator[str]:
    """Yield a few words for each limit of a pass, apart from those in ``untested_named``."""
    planned = {test.name for test in report.tests}
    yield from (name for name in (STARTUP, SHUTDOWN) if name not in planned)
    yield from untested_unnamed(report)
    passed = [test for test in report.tests if test.result == "passed"]
    yield from _unchecked(passed)
    yield from (gap for test in passed for gap in test.uncovered)
    if omitted := dict.fromkeys(event for test in passed for event in test.omitted):
        yield f"the other experiments ({', '.join(omitted)})"
    for facts in (test.facts for test in passed if test.facts and not test.omitted):
        yield from _unmeasured_on_worker(facts) if facts.is_worker else _unmeasured(facts)
    if dependencies := [test.facts for test in passed if test.dependency]:
        yield "other error replies" if all(map(_has_sent_errors, dependencies)) else "error replies"
        yield from _NEVER_COVERED_ON_WORKER if report.is_worker else _NEVER_COVERED


def shown_result(check: CheckResult) -> str:
    """Return a check's result as it is shown to a reader."""
    return check.result if check.applies else DOES_NOT_APPLY


def _is_missing(test: ResilienceTest) -> bool:
    applies = not test.checks or any(check.applies for check in test.checks)
    is_narrowed = bool(test.omitted)  # its checks then show only that the selected experiments do not apply
    return (applies or is_narrowed) and test.result == "not tested"


def _has_sent_errors(facts: DependencyFacts | None) -> bool:
    """Return whether a dependency has responded with HTTP 503, or as a read-only database."""
    if facts is None:
        return False
    demotions = {route.cells.get(AFTER_DEMOTION.key) for route in facts.routes}
    return bool(facts.protocol or demotions - {None, Cell.not_applicable()})


def _unchecked(tests: Sequence[ResilienceTest]) -> Iterator[str]:
    """Yield each topic for which no check has a result, and then the number of other checks that have none."""
    checks = [check for test in tests for check in test.checks]
    ruled_out = {name for test in tests for name in test.ruled_out}
    skipped = [check for check in checks if check.applies and check.result == "not tested"]
    for topic, ids in _TOPICS.items():
        if {check.result for check in checks if check.id in ids} == {"not tested"}:
            skipped = [check for check in skipped if check.id not in ids]
            needs_dependency = _IN_FLIGHT in ids and _IN_FLIGHT not in ruled_out
            yield f"{topic} (add --dependency to slow them down)" if needs_dependency else topic
    if skipped:
        yield counted(len(skipped), "untested check")


def _unmeasured_on_worker(facts: DependencyFacts) -> Iterator[str]:
    for row in facts.routes:
        missing = [column.heading.lower() for column in facts.columns if row.cells.get(column.key) is None]
        if len(missing) == len(facts.columns):
            yield f"failures of {facts.heading} while the worker is {row.path}"
        else:
            yield from (f"the {row.path} worker {failure} of {facts.heading}" for failure in missing)


def _unmeasured(facts: DependencyFacts) -> Iterator[str]:
    routes = [route for route in facts.routes if route.uses is not False]
    if not routes:
        yield f"routes that use {facts.heading}"
    for column in facts.columns:
        if any(route.cells.get(column.key) is None for route in routes):
            yield f"{facts.heading} {column.heading.lower()}"
    if facts.at_start is None:
        yield f"starting without {facts.heading}"
    if facts.pool and facts.pool.may_be_larger:
        yield f"more than {counted(facts.pool.connections, 'connection')} to {facts.heading}"
