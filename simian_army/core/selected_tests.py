"""Record which resilience tests the user asked for, so that a stored report can show whether it is complete."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from simian_army.core.resilience import DEPENDENCY


def selected_tests(only: Sequence[str] | None, *dependencies: Iterable[str] | None) -> tuple[str, ...]:
    """Return ``ResilienceReport.selected``, given ``--only`` and the values of the options that name dependencies."""
    if not only:
        return ()
    excluded = () if DEPENDENCY in only else dependencies
    titles = (f"{DEPENDENCY} {name}" for names in excluded for name in names or ())
    return tuple(dict.fromkeys((*only, *titles)))
