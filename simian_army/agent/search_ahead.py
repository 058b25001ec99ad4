"""Prefetch the candidate targets shortly before a scheduled run, so that the run does not have to search for them.

This applies to monkeys that inject faults on Kubernetes.
"""

from collections.abc import Callable, Mapping
from concurrent.futures import Future
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, cast

from msgspec import Struct, field

from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import SimianError
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value, replace
from simian_army.engine.find import FoundCandidates, find_candidates
from simian_army.forecast.one_run import FrozenClock
from simian_army.platforms.kubernetes.api.watch import LEAST_LEAD, CopiedLists, Copies

if TYPE_CHECKING:
    from simian_army.core.plugins.protocols import ConfiguredMonkey
    from simian_army.engine.context import EngineContext
    from simian_army.platforms.kubernetes.platform import Kubernetes

KUBERNETES = "kubernetes"
MAX_AGE = 10.0
"""Seconds after which prefetched candidates expire. A selected target is always read again before injection."""

type Search = Callable[[datetime], FoundCandidates]
"""A function that finds one monkey's candidates for a run at the given time."""


class BegunSearch(Value):
    """A background search for one run's candidate targets. ``since`` is when the search began, in monotonic seconds."""

    since: float
    result: Future[FoundCandidates]


class SearchAhead(Struct):
    """Prefetches candidate targets in background threads. ``searches`` maps monkey names to their search functions."""

    searches: Mapping[str, Search]
    clock: Clock
    _begun: dict[tuple[str, datetime], BegunSearch] = field(default_factory=dict)
    _searching: set[str] = field(default_factory=set)  # the names of monkeys

    def begin(self, name: str, at: datetime) -> None:
        """Start searching in the background for the targets of monkey ``name``, whose run is scheduled for ``at``."""
        now = self.clock.monotonic()
        # Iterate over a copy, because `found` can remove entries from another thread.
        self._begun = {run: search for run, search in self._begun.copy().items() if now - search.since < MAX_AGE}
        # on a slow API server, overlapping searches would slow it down further, and each holds all targets
        if name in self.searches and (name, at) not in self._begun and name not in self._searching:
            self._searching.add(name)
            result = in_background(partial(self.searches[name], at))
            result.add_done_callback(lambda _: self._searching.discard(name))
            self._begun[name, at] = BegunSearch(now, result)

    def found(self, name: str, at: datetime) -> FoundCandidates | None:
        """Return the candidate targets that were prefetched for the run of monkey ``name`` at time ``at``.

        If the search is still in progress, wait for it, because starting a new one would take longer.

        Return None if no search was started, or if the search failed or its result has expired. The run must then do
        its own search.
        """
        begun = self._begun.pop((name, at), None)
        if begun is None or self.clock.monotonic() - begun.since > MAX_AGE:
            return None
        try:
            return begun.result.result()
        except SimianError:
            return None


def search_ahead(monkeys: Mapping[str, ConfiguredMonkey], context: EngineContext) -> SearchAhead:
    """Return a ``SearchAhead`` that prefetches candidate targets for the monkeys that inject faults on Kubernetes.

    Other monkeys do not need prefetching: the other platforms have few targets, and a short delay does not matter for a
    read-only monkey.
    """
    on_cluster = {
        name: monkey
        for name, monkey in monkeys.items()
        if monkey.platform.name == KUBERNETES and monkey.plugin.needs.faults
    }
    if not on_cluster:
        return SearchAhead({}, context.clock)

    cluster = cast("Kubernetes", next(iter(on_cluster.values())).platform)  # all monkeys share it
    copies = Copies(cluster.finder.lists)
    return SearchAhead({name: _search(monkey, context, copies) for name, monkey in on_cluster.items()}, context.clock)


def _search(monkey: ConfiguredMonkey, context: EngineContext, copies: Copies) -> Search:
    cluster = cast("Kubernetes", monkey.platform)
    lists = CopiedLists.of(copies)
    with_copies = replace(monkey, platform=replace(cluster, finder=replace(cluster.finder, lists=lists)))

    def search(at: datetime) -> FoundCandidates:
        then = replace(context, clock=FrozenClock(at))  # a current blackout may be over by then
        if at - context.clock.now() < LEAST_LEAD:
            return find_candidates(then, monkey)
        lists.update()
        return find_candidates(then, with_copies)

    return search
