"""The leader's background task that keeps each namespace's summary up to date."""

import math
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct, field

from simian_army.agent.failure_watcher import FailureWatcher
from simian_army.app.fleet import Fleet
from simian_army.app.queries.screening import MonkeyScreening, combine, screen_workloads
from simian_army.app.queries.workload_history import WorkloadActivity
from simian_army.app.queries.workload_views import survey_halts, with_halts
from simian_army.core.events.analyses import is_analysis
from simian_army.core.events.event import Phase
from simian_army.core.model.targets import group_label
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import SimianError
from simian_army.core.util.log import warn
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.values import replace
from simian_army.engine.context import EngineContext
from simian_army.features.summaries.entries import to_entry
from simian_army.features.summaries.texts import TEXTS
from simian_army.features.summaries.workloads import workload_of
from simian_army.results.explain.retest_status import RetestStatus
from simian_army.results.fleet.namespace_summary import NamespaceSummary, WorkloadSummary, encode_summary
from simian_army.results.fleet.workload_view import FleetRecords, view_workload
from simian_army.safety.halts.reader import SourceAnswer

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.records.summary_configmaps import SummaryConfigMaps

REFRESH = 300.0
"""Seconds between searches for each monkey's workloads, and between checks for ConfigMaps that a tenant has changed.

A search lists all of the monkey's pods, so doing it much more often would burden the API server of a large cluster.
"""

MIN_GAP = 30.0
"""The seconds between reads of the halts, between attempts to write, and before a run prompts another search."""

_SURVEYED_PHASES = (Phase.HALTED, Phase.RESUMED, Phase.JUDGED, Phase.ANALYSED)


class SummaryPublisher(Struct):
    """Publishes the summaries. Nothing waits for this task. Create a new one each time the agent becomes the leader.

    - ``monkeys``: the monkeys that work on Kubernetes.
    - ``_searched``: when each monkey's latest search began, in monotonic seconds. ``_outdated``: those that failed.
    - ``_have_run``: the monkeys that have run since their last search.
    - ``_published``: the summary that each namespace is known to have.
    - ``_retry_at``: when to retry each namespace whose write has failed, in monotonic seconds.
    - ``_is_stale``: True if a summary may have changed, so that an idle agent does not rebuild them in every call.
    """

    fleet: Fleet
    monkeys: Mapping[str, ConfiguredMonkey]
    configmaps: SummaryConfigMaps
    history: WorkloadActivity
    watcher: FailureWatcher
    _screenings: dict[str, MonkeyScreening] = field(default_factory=dict)
    _searched: dict[str, float] = field(default_factory=dict)
    _outdated: set[str] = field(default_factory=set)
    _halts: Sequence[SourceAnswer] = ()
    _retests: Mapping[str, RetestStatus] = {}
    _surveyed: float = -math.inf
    _have_run: set[str] = field(default_factory=set)
    _namespaces: Collection[str] = ()
    _refreshed: float = -math.inf
    _published: dict[str, NamespaceSummary] = field(default_factory=dict)
    _retry_at: dict[str, float] = field(default_factory=dict)
    _is_stale: bool = True
    _last_error: str = ""

    @property
    def context(self) -> EngineContext:
        """The fleet's guards, clock and lease."""
        return self.fleet.engine_context

    def run_once(self) -> None:
        """Write the summaries that have changed. Errors are logged, and a later call tries again."""
        try:
            self._update()
        except SimianError as error:
            if self._is_leading() and str(error) != self._last_error:
                warn("cannot update the summaries", why=str(error))
            self._last_error = str(error)
        else:
            self._last_error = ""

    def _update(self) -> None:
        new_events = self.history.update()
        self._have_run.update(event.entry for event in new_events if event.phase is Phase.FIRED)
        if any(map(is_analysis, new_events)):  # an owner's annotation may have changed
            self._have_run.update(self.monkeys)
        self._is_stale |= bool(new_events)
        self._refresh_namespaces()
        for monkey in self.monkeys.values():
            if self._is_leading() and self._needs_search(monkey.name):
                self._search(monkey)
        self._survey(is_changed=any(event.phase in _SURVEYED_PHASES for event in new_events))
        if self._is_stale or self._retry_at:
            self._write(self._summaries())
            self._is_stale = self.history.has_running_faults

    def _is_leading(self) -> bool:
        return self.context.leads and not self.context.stopping.is_set()

    def _refresh_namespaces(self) -> None:
        """Periodically look for new namespaces, and have every ConfigMap compared with its summary again."""
        now = self.context.clock.monotonic()
        if now - self._refreshed >= REFRESH:
            self._namespaces = self.configmaps.namespaces()
            self._retry_at = {name: at for name, at in self._retry_at.items() if name in self._namespaces}
            self._published.clear()
            self._refreshed = now
            self._is_stale = True

    def _survey(self, *, is_changed: bool) -> None:
        """Read the halts and the retests. A namespace's halt, and the end of a rollout, leave no event."""
        now = self.context.clock.monotonic()
        if is_changed or now - self._surveyed >= MIN_GAP:
            self._halts = survey_halts(self.fleet)
            members = [each for screening in self._screenings.values() for each in screening.members.values()]
            self._retests = self.watcher.summarise(members, max_age=0 if is_changed else REFRESH)
            self._surveyed = now
            self._is_stale = True

    def _needs_search(self, monkey: str) -> bool:
        interval = MIN_GAP if monkey in self._have_run else REFRESH
        return self.context.clock.monotonic() - self._searched.get(monkey, -math.inf) >= interval

    def _search(self, monkey: ConfiguredMonkey) -> None:
        self._have_run.discard(monkey.name)
        self._is_stale = True
        self._searched[monkey.name] = self.context.clock.monotonic()
        try:
            self._screenings[monkey.name] = screen_workloads(self.context, monkey)
        except SimianError as error:
            warn("cannot screen workloads for the summaries", monkey=monkey.name, why=str(error))
            self._outdated.add(monkey.name)
        else:
            self._outdated.discard(monkey.name)

    def _summaries(self) -> Mapping[str, NamespaceSummary]:
        records = with_halts(replace(self.history.records(), retests=self._retests), self._halts)
        screenings = list(self._screenings.values())
        found = {name for screening in screenings for name in screening.plans}
        known = {*records.faults, *records.denials, *(failure.workload for failure in records.failures)}
        known.update(group_label(pending.fault.target) for pending in records.pending)
        entries = defaultdict[str, list[WorkloadSummary]](list)
        # Workloads that no monkey finds may have been deleted. They come last, so that they are omitted first.
        for name in (*sorted(found), *sorted(known - found)):
            if workload := workload_of(name):
                view = view_workload(name, combine(name, screenings, ()), records)
                entries[workload.namespace].append(to_entry(workload, view))

        fleet = self.context.fleet
        return {
            name: NamespaceSummary(1, fleet, tuple(entries[name]), is_complete=self._is_complete(name, records))
            for name in self._namespaces
        }

    def _is_complete(self, namespace: str, records: FleetRecords) -> bool:
        """Return False if the halts could not be read, or a monkey that selects this namespace may have missed it."""
        for name, monkey in self.monkeys.items():
            screening = self._screenings.get(name, MonkeyScreening())
            is_missed = screening.gaps and not any(member.scope == namespace for member in screening.members.values())
            is_selected = any(namespace in Scopes((selector.scopes,)) for selector in monkey.selectors)
            if is_selected and (is_missed or name in self._outdated):
                return False
        return not records.unread

    def _write(self, summaries: Mapping[str, NamespaceSummary]) -> None:
        clock = self.context.clock
        for namespace, summary in summaries.items():
            if not self._is_leading():
                return
            is_backing_off = clock.monotonic() < self._retry_at.get(namespace, -math.inf)
            if is_backing_off or self._published.get(namespace) == summary:
                continue
            try:
                self.configmaps.publish(namespace, encode_summary(summary, TEXTS), clock.now())
            except SimianError as error:
                if namespace not in self._retry_at:
                    warn("cannot publish the summary", namespace=namespace, why=str(error))
                self._published.pop(namespace, None)  # the write may have been applied
                self._retry_at[namespace] = clock.monotonic() + MIN_GAP
            else:
                self._published[namespace] = summary
                self._retry_at.pop(namespace, None)
