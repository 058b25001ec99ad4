"""Notify the targets' owners before each scheduled run of a monkey that has the ``announce`` setting.

The announcement lists the faults that `simian plan` shows for the run, and the run may inject only those. See
`agent/announcements.py`.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from itertools import takewhile
from operator import ge
from typing import ClassVar, NamedTuple
from zoneinfo import ZoneInfo

from msgspec import Struct, field

from simian_army.agent.agent import Agent
from simian_army.agent.announcements import (
    GUARD,
    AnnouncedFault,
    AnnouncedWorkload,
    Announcement,
    AnnouncementGuard,
    Audience,
    announced_for,
    group_or_id,
    to_event_data,
)
from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.events.payloads.runs import AnnouncementData
from simian_army.core.model.entities import Decision, Fault, Fix, Target
from simian_army.core.model.spared_days import spare_command, workload_of
from simian_army.core.model.targets import OWNERS, is_harmed, owners_of
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.text import join_first, span
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.engine.context import EngineContext
from simian_army.engine.decisions.guards import Guards
from simian_army.engine.model import FiredRun
from simian_army.forecast.one_run import Forecast
from simian_army.forecast.simulation import FireList, Simulation
from simian_army.results.base.run_record import RunRecord
from simian_army.results.explain.denials import denials_text, nothing_selected_text

AHEAD = timedelta(seconds=10)
"""Announcements are sent this much earlier than required, to allow time for delivery."""

MAX_DELAY = timedelta(minutes=1)
"""The maximum delay in announcing a run, for example after a leader change.

If the announcement is delayed any longer, the run is skipped.

The allowed delay is also capped at half of the monkey's notice period (``announce``).
"""

COUNTED = timedelta(hours=1)
"""How much of the preceding schedule to simulate when predicting a run's targets.

A run's targets depend on the runs before it, but simulating every earlier run would be slow for monkeys that run
frequently.
"""

BEGUN = frozenset({Phase.SKIPPED, Phase.FIRED})
"""The ledger events that show that a run has already started or been skipped, and so needs no announcement."""

NAMED = 3
"""The maximum number of workloads that a message lists."""


class Announcer(Struct):
    """Notifies the targets' owners of upcoming runs. Create a new instance each time the agent becomes the leader.

    - ``upcoming``: yields a monkey's scheduled run times after a given time.
    - ``zone``: the fleet's time zone.
    - ``_decided``: the runs that no longer need an announcement, by monkey and time.
    - ``_problems``: why a run could not be announced yet.
    - ``_told``: records of sent notifications, waiting to be written to the ledger.
    """

    agent: Agent
    upcoming: Callable[[str, datetime], Iterator[datetime]]
    zone: ZoneInfo
    _decided: set[tuple[str, datetime]] = field(default_factory=set)
    _problems: dict[tuple[str, datetime], str] = field(default_factory=dict)
    _told: list[AuditEvent] = field(default_factory=list)

    @property
    def _context(self) -> EngineContext:
        return self.agent.context

    def run_once(self) -> None:
        """Send the announcements that are now due for upcoming runs.

        Raises:
            LedgerError: the ledger is unavailable; the next call tries again.
        """
        self._record()
        now = self._context.clock.now()
        self._decided = {run for run in self._decided if run[1] > now}
        self._problems = {run: problem for run, problem in self._problems.items() if run[1] > now}
        for name, at in self._due(now):
            if self._decide(name, at, now):
                self._decided.add((name, at))

    def _due(self, now: datetime) -> Iterator[tuple[str, datetime]]:
        """Yield the upcoming runs that are now due to be announced to workload owners."""
        for name, length in self._lengths().items():
            for at in takewhile(partial(ge, now + length + AHEAD), self.upcoming(name, now)):
                if self.agent.stopping.is_set() or not self._context.leads:
                    return
                if (name, at) not in self._decided:
                    yield name, at

    def _lengths(self) -> Mapping[str, timedelta]:
        """Return how far in advance each monkey announces its runs. Monkeys without ``announce`` are left out."""
        return {name: monkey.announce for name, monkey in self.agent.monkeys.items() if monkey.announce}

    def _decide(self, name: str, at: datetime, now: datetime) -> bool:
        """Announce a run or skip it. Return False if the next ``run_once`` call should try again."""
        length = self._lengths()[name]
        run = self.agent.engine.new_run(self.agent.monkeys[name], at)
        ledger = self._context.ledger
        if announced_for(ledger, run) or any(event.phase in BEGUN for event in ledger.query(run=run.id)):
            return True
        if at - now < length - min(MAX_DELAY, length / 2):
            reason = self._problems.pop(
                (name, at),
                f"no agent was available to announce the run {span(length)} in advance",
            )
            self._drop(run, f"the owners of the targets could not be notified in time: {reason}")
            return True
        try:
            forecast = self._forecast(name, at)
        except PlatformError as error:
            self._problems[name, at] = str(error)
            return False
        problems = self._tell(replace(run, retest=forecast.run.retest), [checked.fault for checked in forecast.faults])
        if self.agent.stopping.is_set():
            return False  # our shutdown may have caused a failure, so let the next leader announce the run
        if self._told:
            self._record()
        else:
            self._drop(run, "; ".join(problems) or f"nothing to announce: {_why_none(forecast)}")
        return True

    def _drop(self, run: Run, reason: str) -> None:
        self.agent.skip(run.entry, run.at, reason)

    def _forecast(self, name: str, at: datetime) -> Forecast:
        """Predict which faults monkey ``name`` will inject in its run at time ``at``.

        A run's choice of targets depends on earlier runs, so those are simulated first. The simulation includes every
        monkey that uses the same platform and has ``announce`` set.

        Raises:
            PlatformError, LedgerError: the targets or the ledger could not be read.
        """
        platform = self.agent.monkeys[name].platform
        monkeys = self.agent.monkeys
        announcing = {other: monkeys[other] for other in self._lengths() if monkeys[other].platform is platform}
        context = self._context
        now = self._context.clock.now()
        context = replace(context, guards=Guards([*context.guards, AudienceGuard(self.agent.audience)]))
        coming = FireList(self.upcoming, max(now, at - COUNTED), at + timedelta.resolution)
        simulation = Simulation.of(context, announcing, now)
        simulation.retests = self.agent.failures.read_queue(now)
        for forecast in simulation.fires(coming):
            if (forecast.entry, forecast.at) == (name, at):
                return forecast
        raise PlatformError("cannot predict this run's targets: too many other runs are scheduled before it")

    def _tell(self, run: Run, faults: Iterable[Fault]) -> Sequence[str]:
        """Send one notification to each owner affected by these faults. Return any delivery errors."""
        problems = dict[str, None]()
        for owners, owned in _by_owners(faults).items():
            event = self._event(run, owners, owned)
            if problem := self.agent.audience.tell(event):
                problems[f"the notification could not be sent: {problem}"] = None
            else:
                self._told.append(event)
        return list(problems)

    def _event(self, run: Run, owners: Sequence[str], owned: FaultsByOwner) -> AuditEvent:
        """Return the ANNOUNCED event, which notifies ``owners`` of a run's start time and planned faults."""
        local = run.at.astimezone(self.zone)
        first, *others = [workload_of(fault.target) for fault in owned.faults.values()]
        announcement = Announcement(
            run=run.id,
            entry=run.entry,
            at=run.at,
            faults=list(owned.faults),
            hold=max(fault.hold for fault in owned.faults.values()),
            workloads=[
                AnnouncedWorkload(str(workload_of(target)), place, spare_command(target, local.date()))
                for place, target in owned.harmed.items()
            ],
            retest=run.retest,
        )
        when = format_time(local, TimeForm.WEEKDAY_MINUTE, zone=local.tzinfo)
        hold = announcement.hold
        details = [f"{announcement.kind} at {when}", *([f"for {span(hold)}"] if hold else [])]
        if others:
            details.append(f"also on {join_first([str(other) for other in others], NAMED)}")
        if harmed := [each.name for each in announcement.workloads if each.name not in map(str, (first, *others))]:
            details.append(f"which harms {join_first(harmed, NAMED)}")
        about = replace(first, facts={OWNERS: tuple(owners)})
        data = to_event_data(announcement) | AnnouncementData(when=when, detail=", ".join(details))
        return self._context.event_factory.create(Phase.ANNOUNCED, run, about, data)

    def _record(self) -> None:
        """Record in the ledger which announcements have been sent.

        When the announced run starts, it injects a fault only if the ledger shows that the fault's announcement was
        sent.
        """
        if self._told:
            self._context.ledger.append(*(replace(event, run="") for event in self._told))
            self._told.clear()


class AudienceGuard(Value):
    """Deny a fault if its announcement would reach no one, so that the monkey selects another target instead."""

    name: ClassVar[str] = GUARD
    setting: ClassVar[str] = AnnouncementGuard.setting
    temporary: ClassVar[bool] = True
    audience: Audience

    def __call__(self, scene: Scene) -> Decision:
        """Allow the fault only if the owners of all affected targets would be notified."""
        for owners in _by_owners([replace(scene.fault, others=scene.blast_radius or ())]):
            if not self.audience.hears(Phase.ANNOUNCED, owners):
                whose = f"the owner {', '.join(owners)}" if owners else "targets without an owner"
                fix = Fix("setting", f"add an entry to `notices` for {whose}", "notices")
                reason = f"no one would be notified: no entry in `notices` sends `announced` events for {whose}"
                return Decision(self.name, allowed=False, reason=reason, fix=fix)
        return Decision(self.name, allowed=True, reason="the target's owners would be notified")


class FaultsByOwner(NamedTuple):
    """The upcoming faults to announce to an owner, or to several owners who share the same targets.

    Duplicates are removed, so that a workload is not listed once for each of its pods:

    - ``faults``: one fault of each kind per workload.
    - ``harmed``: one affected target per workload, keyed by workload name. A standalone target is keyed by its ID.
    """

    faults: dict[AnnouncedFault, Fault]
    harmed: dict[str, Target]


def _by_owners(faults: Iterable[Fault]) -> Mapping[tuple[str, ...], FaultsByOwner]:
    """Group faults by the owners who must be notified of them.

    This includes the owners of targets that a fault harms indirectly. For example, a node fault is announced to the
    owners of the node's pods, and also to the node's owner if it has one.
    """
    found: dict[tuple[str, ...], FaultsByOwner] = {}
    for fault in faults:
        target = replace(fault.target, facts={key: fact for key, fact in fault.target.facts.items() if key != OWNERS})
        harmed = list(filter(is_harmed, fault.others))
        if owners_of(target) or not harmed:
            harmed.insert(0, target)
        for each in harmed:
            owned = found.setdefault(owners_of(each), FaultsByOwner({}, {}))
            owned.faults.setdefault(AnnouncedFault(fault.kind, group_or_id(target)), fault)
            owned.harmed.setdefault(group_or_id(each), each)
    return found


def _why_none(forecast: Forecast) -> str:
    """Explain why the run would inject nothing."""
    fired = FiredRun(forecast.run, forecast.candidates, len(forecast.refused), forecast.refused)
    record = RunRecord(summary=fired.summary())
    return denials_text(record) or nothing_selected_text(record)
