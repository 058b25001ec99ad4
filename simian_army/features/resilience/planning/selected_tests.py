"""Record which resilience tests the user asked for, so that a stored report can show whether it is complete."""

from collections.abc import Iterable, Sequence

from simian_army.core.model.resilience.experiments import START, STOP, STOP_BUSY
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP

_TESTS = {START: STARTUP, STOP: SHUTDOWN, STOP_BUSY: SHUTDOWN}


def tests_with(events: Iterable[str]) -> list[str]:
    """Return the names of the tests that have experiments with these events."""
    return list(dict.fromkeys(_TESTS.get(event, DEPENDENCY) for event in events))


def selected_tests(only: Sequence[str] | None, *dependencies: Iterable[str] | None) -> tuple[str, ...]:
    """Return ``ResilienceReport.selected``, given ``--only`` and the values of the options that name dependencies."""
    if not only:
        return ()
    # A shutdown test names dependencies so that their replies can be delayed.
    excluded = () if DEPENDENCY in only or SHUTDOWN in only else dependencies
    titles = (f"{DEPENDENCY} {name}" for names in excluded for name in names or ())
    return tuple(dict.fromkeys((*only, *titles)))
