"""Run monkeys with ``schedule: {after: rollout}`` once a workload has settled on a new revision.

A monkey tests each revision at most once, so rolling back to a revision that it has tested does not start a new run.
Revisions caused by our own faults are ignored.
"""

from collections.abc import Callable, Collection, Mapping
from datetime import timedelta
from functools import cache
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo

from msgspec import Struct, field

from simian_army.agent.awaited_runs import AwaitedRun, key_for, read_awaited_runs
from simian_army.agent.revisions import ALWAYS, Revision, RevisionReader, name_revision
from simian_army.core.events.payloads.base import AnyData
from simian_army.core.model.reasons import Code
from simian_army.core.util.errors import AlreadyThere, PlatformError
from simian_army.core.util.log import warn
from simian_army.engine.context import EngineContext
from simian_army.results.base.run_record import FAULT_PHASES
from simian_army.scheduler.fire_times import RolloutSchedule

if TYPE_CHECKING:
    from simian_army.agent.agent import Agent

MAX_AGE = 5.0
"""How long the list of workload revisions is cached, in seconds. All tasks that watch rollouts share the cache."""

CONTROLLER_DELAY = timedelta(minutes=1)
"""How long a controller may take to create a new revision after a fault changes or restores a workload.

A revision that appears during this time is attributed to the fault, and is not treated as a new release.
"""

LONGEST_ROLLOUT = timedelta(hours=1)
"""The longest time that a rollout is assumed to take.

When a new leader finds a rollout in progress, it looks this far back for a fault on the workload. If there was one, the
fault may have caused the rollout, so the rollout does not trigger any monkey.
"""


class AfterRollouts(Struct):
    """Runs monkeys after a rollout completes. Create a new instance each time the agent becomes the leader.

    - ``schedules``: the ``after: rollout`` schedules, by monkey name.
    - ``zone``: the time zone of those schedules.
    - ``_rolling``: the UIDs of the workloads that are still rolling out.
    - ``_awaited``: the runs that cannot start yet. The workload must first be stable for the schedule's ``rest``
      period. Even then, a run starts only within the schedule's ``between`` window.
    """

    agent: Agent
    schedules: Mapping[str, RolloutSchedule]
    zone: ZoneInfo
    workloads: RevisionReader
    _numbers: dict[str, str] | None = field(default=None)
    _rolling: set[str] = field(default_factory=set)
    _awaited: dict[str, AwaitedRun] = field(default_factory=dict)
    _rests_since: dict[str, float] = field(default_factory=dict)

    @property
    def _context(self) -> EngineContext:
        return self.agent.context

    def run_once(self) -> None:
        """Detect new rollouts, and run any monkeys that are due now that a rollout has finished.

        Raises:
            LedgerError, PlatformError: the ledger or the workloads could not be read; the next round tries again.
        """
        found = self.workloads.read_again_after(MAX_AGE)
        revisions = {revision.workload.id: revision for revision in found if revision.workload.kind in ALWAYS}
        self._find_rollouts(revisions)
        groups = cache(self._groups_of)
        for uid in sorted(self._rolling & revisions.keys()):
            if not revisions[uid].rests:
                continue
            try:
                self._await_runs(revisions[uid], groups)
            except PlatformError as error:  # one failure must not block the runs of other workloads
                warn(
                    "could not schedule the post-rollout run; will retry",
                    workload=str(revisions[uid].workload),
                    why=str(error),
                )
            else:
                self._rolling.remove(uid)
        for awaited in list(self._awaited.values()):
            self._run_if_due(awaited, revisions.get(awaited.workload.id))

    def _find_rollouts(self, revisions: Mapping[str, Revision]) -> None:
        """Start tracking each workload that was created or got a new revision since the last call.

        The first call also picks up the rollouts that are already in progress.
        """
        numbers = {uid: revision.number for uid, revision in revisions.items()}
        if self._numbers is None:
            self._read_awaited()
            known = {awaited.workload.id: awaited.revision for awaited in self._awaited.values()}
            rolling = {uid for uid, revision in revisions.items() if revision.rolls_out}
            self._rolling = rolling and rolling - self._had_faults(LONGEST_ROLLOUT)
            self._numbers = {**numbers, **known}
        changed = {uid for uid, number in numbers.items() if self._numbers.get(uid) != number}
        changed = changed and changed - self._had_faults(CONTROLLER_DELAY)
        for awaited in [awaited for awaited in self._awaited.values() if awaited.workload.id in changed]:
            self._give_up(awaited, "another rollout started before the monkey could run")
        for uid in changed:
            self._rests_since.pop(uid, None)
        self._rolling |= changed
        self._numbers = numbers

    def _had_faults(self, within: timedelta) -> set[str]:
        """Return the IDs of targets whose faults started or ended recently. ``within`` is how far back to look."""
        events = self._context.ledger.query(since=self._context.clock.now() - within)
        real = (event for event in events if event.phase in FAULT_PHASES and not event.dry_run)
        return {event.target for event in real if not AnyData.of(event).is_test}

    def _groups_of(self, monkey: str) -> Collection[str]:
        return {target.group for target in self.agent.monkeys[monkey].find()}

    def _await_runs(self, revision: Revision, groups: Callable[[str], Collection[str]]) -> None:
        """Schedule a run of each monkey that targets this workload, at most once per revision."""
        workload = revision.workload
        context = self._context
        name, is_newest = name_revision(self.workloads.cluster, revision)
        for monkey in self.schedules:
            key = key_for(context.ledger, monkey, workload, name, is_newest=is_newest)
            if not key or workload.group not in groups(monkey):
                continue
            run = self.agent.engine.new_run(self.agent.monkeys[monkey], context.clock.now())
            awaited = AwaitedRun(run, workload, revision.number)
            try:
                context.ledger.append(awaited.event(context.event_factory, key))
            except AlreadyThere:
                self._read_awaited()  # the row may be our own, if the response to the first attempt was lost
            else:
                self._awaited[run.id] = awaited

    def _read_awaited(self) -> None:
        found = read_awaited_runs(self._context.ledger, self._context.clock.now())
        self._awaited = {awaited.run.id: awaited for awaited in found if awaited.run.entry in self.schedules}

    def _run_if_due(self, awaited: AwaitedRun, revision: Revision | None) -> None:
        """Start a pending post-rollout run if the workload has been stable for long enough.

        The required duration is the schedule's ``rest`` setting. If the schedule has a ``between`` window, the
        current time must also be within it.
        """
        run = awaited.run
        uid = awaited.workload.id
        clock = self._context.clock
        if revision is None:
            self._give_up(awaited, "the workload no longer exists")
            return
        if not revision.rests:
            self._rests_since.pop(uid, None)
            return
        schedule = self.schedules[run.entry]
        since = self._rests_since.setdefault(uid, clock.monotonic())
        if clock.monotonic() - since < schedule.rest.total_seconds() or not schedule.may_fire(clock.now(), self.zone):
            return
        del self._awaited[run.id]
        try:
            self.agent.fire(run.entry, run.at, awaited.workload.group)
        except Exception as error:  # noqa: BLE001 - one failure must not stop the other runs
            self.agent.failed(run.entry, run.at, error)

    def _give_up(self, awaited: AwaitedRun, reason: str) -> None:
        text = f"the post-rollout run for {awaited.workload} was cancelled: {reason}"
        self.agent.skip(awaited.run.entry, awaited.run.at, text, Code.ROLLOUT_GIVEN_UP)
        del self._awaited[awaited.run.id]
