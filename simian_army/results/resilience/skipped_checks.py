"""Group the checks without a result by their reason, so that each reason is shown once."""

from collections.abc import Iterator, Sequence

from simian_army.core.model.resilience.model import CheckResult, ResilienceTest
from simian_army.core.util.values import Value


class SkippedChecks(Value):
    """The checks that were skipped for one reason. ``tests`` has headings, unless every test skipped these checks."""

    ids: Sequence[str]
    reason: str
    tests: Sequence[str]


def skipped_checks(tests: Sequence[ResilienceTest], *, applies: bool) -> Iterator[SkippedChecks]:
    """Yield the checks that apply and were not tested, or else those that do not apply."""
    checks = [(test, check) for test in tests for check in test.checks]
    by_reason: dict[str, list[tuple[ResilienceTest, CheckResult]]] = {}
    for test, check in checks:
        if check.result == "not tested" and check.applies == applies:
            by_reason.setdefault(check.evidence, []).append((test, check))
    for reason, skipped in by_reason.items():
        ids = list(dict.fromkeys(check.id for _, check in skipped))
        headings = list(dict.fromkeys(test.heading for test, _ in skipped))
        is_everywhere = len(skipped) == sum(check.id in ids for _, check in checks)
        yield SkippedChecks(ids, reason, [] if is_everywhere else headings)
