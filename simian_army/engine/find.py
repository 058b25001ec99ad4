"""List the targets that match a monkey's selectors, and keep those that are eligible for a fault.

These are steps 1 and 2 of a monkey's run (see ``engine.py``). An agent performs both shortly before a scheduled run
is due.
"""

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress

from simian_army.core.model.entities import Selector, Target
from simian_army.core.model.resilience.names import RESILIENCE
from simian_army.core.model.targets import find_by_name, is_called
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.log import warn
from simian_army.core.util.text import maybe_quoted, plural
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value, replace
from simian_army.engine.confinement import confine_search, search_around
from simian_army.engine.conformity.history import add_history
from simian_army.engine.context import CheckContext
from simian_army.engine.model import Candidates, Neighbours
from simian_army.engine.screen import screen_targets


def find_and_warn(monkey: ConfiguredMonkey) -> list[Target]:
    """Return every target that the monkey's selectors match, and log any unreadable namespace, region or server.

    Raises:
        PlatformError: no namespace, region or server could be read.
    """
    targets, gaps = monkey.search()
    if gaps:
        warn("some targets could not be read", monkey=monkey.name, missing="; ".join(gaps))
    return targets


def find_targets(monkey: ConfiguredMonkey, named: str = "") -> tuple[list[Target], list[str]]:
    """Return the monkey's targets, sorted by ID, and the namespaces, regions or servers that could not be read.

    If a target is ``named``, the result may cover only its namespace.

    Raises:
        PlatformError: no namespace, region or server could be read.
    """
    targets, gaps = search_around(monkey, named)
    return sorted_by_id(targets), gaps


def begin_search(context: CheckContext, monkey: ConfiguredMonkey, namespace: str) -> ConfiguredMonkey:
    """Start a monkey's search, of only this namespace if one is given, and return a monkey that reuses its result.

    A fault that affects callers can reach the namespace from any other, so its targets are searched everywhere.
    """
    affects_callers = any(context.kinds.options[kind].affects_callers for kind in monkey.plugin.needs.faults)
    searching = monkey if affects_callers else confine_search(monkey, namespace)
    return replace(monkey, begun=in_background(searching.search))


def find_selected(monkey: ConfiguredMonkey, name: str, targets: Sequence[Target]) -> Target:
    """Resolve a name typed by a user to one of ``targets``, which the monkey's selectors matched.

    Raises:
        UsageError: the name is unknown or ambiguous, or the monkey's selectors exclude the target.
    """
    if not any(is_called(name, target) for target in targets) and _is_excluded(monkey, name):
        raise UsageError(
            f"target {name} exists, but the `select` section of monkey {monkey.name} excludes it; "
            "use another monkey, or change that section"
        )
    if not targets:
        kinds = " or ".join(sorted({plural(selector.kind) for selector in monkey.selectors}))
        raise UsageError(f"target {maybe_quoted(name)} was not found; the search found no {kinds or 'targets'}")
    return find_by_name(name, targets)


def sorted_by_id(targets: Iterable[Target]) -> list[Target]:
    """Sort targets by ID, so that a seed selects the same ones regardless of the platform's listing order."""
    return sorted(targets, key=lambda target: target.id)


def digest(targets: Iterable[Target]) -> str:
    """Return the SHA-256 of the sorted target ids: two runs with the same digest had the same candidates."""
    return hashlib.sha256("\n".join(sorted(target.id for target in targets)).encode()).hexdigest()


class FoundCandidates(Value):
    """The candidate targets that a run selects from.

    ``digest`` is a hash of all the targets that were found. ``gaps`` are the namespaces, regions or servers that could
    not be read. ``is_complete`` is False if there are gaps, or if the run is restricted to one target or group.
    """

    candidates: Candidates
    neighbours: Neighbours
    digest: str
    gaps: Sequence[str]
    is_complete: bool


def find_candidates(
    context: CheckContext, monkey: ConfiguredMonkey, only: str = "", named: str = ""
) -> FoundCandidates:
    """Find a monkey's targets, and determine which of them are eligible for a fault.

    To narrow the search, pass either a target ID or group as ``only``, or a target name typed by a user as ``named``.

    Raises:
        PlatformError: no targets could be read.
        LedgerError: the ledger could not be read.
        UsageError: the name is unknown or ambiguous.
    """
    targets, gaps = find_targets(monkey, named)  # gaps: the namespaces, regions or servers that could not be read
    if targets and monkey.plugin.needs.faults:
        context.guards.read_ahead()  # the guards will probably check one of these targets next
    if named:
        with _suggesting_other_kinds(context, monkey, named):
            only = _find_named(monkey, named, targets, gaps).id
        if monkey.use == RESILIENCE:  # the one workload to test was found, so the gaps do not matter
            gaps = []

    all_targets = add_history(context, monkey, targets)
    matching = [target for target in all_targets if only in ("", target.id, target.group)]
    if monkey.only_targets:
        matching = [target for target in matching if target.id in monkey.only_targets]
    candidates = screen_targets(context, monkey, matching)
    is_restricted = bool(only or monkey.only_targets)
    if is_restricted:
        candidates = replace(candidates, around=all_targets)  # a percentage of a group still counts all its members
    is_complete = not is_restricted and not gaps
    return FoundCandidates(candidates, Neighbours.of(candidates), digest(matching), gaps, is_complete)


def _find_named(monkey: ConfiguredMonkey, name: str, targets: Sequence[Target], gaps: Sequence[str]) -> Target:
    """Resolve a name typed by a user. If that fails, mention any places that could not be read (``gaps``)."""
    if not gaps:
        return find_selected(monkey, name, targets)
    try:
        return find_by_name(name, targets)
    except UsageError as error:
        raise UsageError(
            f"{error}\nThe target may be in a namespace, region or server that could not be read: {'; '.join(gaps)}"
        ) from error


@contextmanager
def _suggesting_other_kinds(context: CheckContext, monkey: ConfiguredMonkey, name: str) -> Iterator[None]:
    """If a person's target is not found, mention the kinds that are searched only on request, such as caches."""
    try:
        yield
    except UsageError as error:
        faults = monkey.plugin.needs.faults if monkey.by_hand and "/" not in name else ()
        optional = {kind for fault in faults for kind in context.kinds.options[fault].optional_target_kinds}
        unsearched = sorted(optional - {selector.kind for selector in monkey.selectors})
        if not unsearched or monkey.use == RESILIENCE:
            raise
        hints = [f"If it is a {kind}, use {maybe_quoted(f'{kind}/{name}')}" for kind in unsearched]
        raise UsageError("\n".join([str(error), *hints])) from error


def _is_excluded(monkey: ConfiguredMonkey, name: str) -> bool:
    """Return True if the monkey would find the target without its filters."""
    if monkey.use == RESILIENCE:  # `simian test` has no `select` section, and reads only the workload's namespace
        return False
    # A tenant's game day must not reveal what exists in other namespaces.
    scopes = (monkey.only_in or "*",)
    unfiltered = tuple(dict.fromkeys(Selector(selector.kind, scopes) for selector in monkey.selectors))
    with suppress(PlatformError):
        targets, _ = replace(monkey, selectors=unfiltered).search()
        return any(is_called(name, target) for target in targets)
    return False
