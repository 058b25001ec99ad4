"""Choose the next of the retests that owners have requested, and predict when each one will run.

Retests normally follow a scheduled run (``next_retest``). They replace its random choice (``monkey_for``) only if they
cannot follow it, and then never twice in a row.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from itertools import islice
from typing import Self

from msgspec import Struct, field

from simian_army.agent.announcements import Announcement, announced_runs
from simian_army.agent.failed_objects import FailedObjects, find_unsettled
from simian_army.agent.retest import PlannedRetest, is_removed, plan_repeat
from simian_army.core.events.event import NO_RUN, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.model.entities import Decision, Fault
from simian_army.core.model.owner_retests import AwaitedFix, RequestedRetest
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import PlatformError, Refused, UsageError
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import replace
from simian_army.engine.check import check_fault, history_start
from simian_army.engine.context import EngineContext
from simian_army.engine.decisions.guards import denials
from simian_army.engine.model import Candidates, Neighbours, denial
from simian_army.engine.prepare import prepare_fault
from simian_army.engine.select import pace_of
from simian_army.forecast.ledger import BEGUN, WHOLE
from simian_army.forecast.simulation import Simulation
from simian_army.platforms.kubernetes.api.kinds import PLATFORM
from simian_army.results.explain.outcomes import workload_results
from simian_army.results.explain.retest_status import RetestStage, RetestStatus
from simian_army.results.fleet.retest_requests import RetestRequest
from simian_army.results.runs.failures import OpenFailure
from simian_army.safety.budget import BudgetGuard
from simian_army.scheduler import pacing
from simian_army.scheduler.monkeys import Monkeys

type Key = tuple[str, str]
"""Identifies a request by its failed run and its workload."""

HORIZON = timedelta(weeks=5)
"""How far ``predict`` looks beyond the last run for which it found a retest."""

MOST_CHECKS = 200
"""After how many runs without a retest ``predict`` gives up. A denial without a known end may never end."""

EARLY = timedelta(minutes=1)
"""A cooldown tolerates a run that starts slightly before its end, so ``predict`` does not skip those runs."""


class RetestQueue(Struct):
    """The requests as they stand at one time. Read a new queue for each run or forecast.

    Every method may raise ``LedgerError``. Those that take a ``context`` also accept a simulation's.

    - ``statuses``: each request's status, by failed run and workload. The methods update them.
    - ``awaited_fixes``: the failures that scheduled runs must not repeat.
    - ``_ready``: the requests that only the guards or the schedule can still hold back, the oldest first.
    - ``_scheduled``: the monkeys that have runs ahead. Each is replaced by one that shares its search once it is used.
    - ``_last_runs``: the time of each monkey's last run, and whether it was a retest.
    - ``_denied_until``: when the latest denial of a request ends, if that is known.
    """

    context: EngineContext
    monkeys: Monkeys
    statuses: dict[Key, RetestStatus] = field(default_factory=dict)
    awaited_fixes: tuple[AwaitedFix, ...] = ()
    _ready: dict[Key, RetestRequest] = field(default_factory=dict)
    _announced: Sequence[Announcement] = ()
    _scheduled: dict[str, ConfiguredMonkey] = field(default_factory=dict)
    _last_runs: dict[str, tuple[datetime, bool]] = field(default_factory=dict)
    _plans: dict[Key, PlannedRetest] = field(default_factory=dict)
    _neighbours: dict[str, Neighbours] = field(default_factory=dict)
    _denied_until: dict[Key, datetime] = field(default_factory=dict)

    @classmethod
    def of(
        cls,
        context: EngineContext,
        monkeys: Monkeys,
        requests: Sequence[RetestRequest],
        objects: FailedObjects,
        after: datetime,
    ) -> Self:
        """Return the queue for the runs that are scheduled later than ``after``. This reads the workloads' health."""
        queue = cls(context, monkeys, {request.key: request.status for request in requests})
        unused = [request for request in requests if request.status.stage is not RetestStage.LEFT_OPEN]
        if not unused or PLATFORM not in monkeys.platforms:
            return queue
        queue._announced = announced_runs(context.ledger, after)
        for name, monkey in monkeys.by_name.items():
            if name in monkeys.after_rollouts or next(monkeys.upcoming(name, after), None):
                queue._scheduled[name] = monkey
        unsettled = find_unsettled(monkeys.platforms[PLATFORM], {request.failure.workload for request in unused})
        for request in unused:
            queue._admit(request, objects, is_settled=request.failure.workload not in unsettled)
        return queue

    def monkey_for(
        self, context: EngineContext, monkey: ConfiguredMonkey, at: datetime, group: str = ""
    ) -> ConfiguredMonkey:
        """Return the monkey for a scheduled run. ``group`` is the workload whose rollout triggered it, if any."""
        monkey = replace(monkey, awaited_fixes=self.awaited_fixes) if self.awaited_fixes else monkey
        may_replace = self._ready and (group or monkey.announce or self._leaves_no_room(context, monkey, at))
        if may_replace and not self._follows_retest(monkey.name, at):
            keys = (key for key in self._keys_of(monkey.name) if group in ("", key[1]))
            monkey = self._take(context, monkey, [key for key in keys if self._may_take(monkey.name, at, key)], at)
        self._last_runs[monkey.name] = at, monkey.retest is not None
        return monkey

    def next_retest(self, context: EngineContext, monkey: ConfiguredMonkey, began: datetime) -> ConfiguredMonkey | None:
        """Return the monkey for the next retest after the scheduled run at ``began``, if one may start now."""
        now = context.clock.now()
        if monkey.announce or not self._ready or now >= self.monkeys.retests_until(monkey.name, began):
            return None
        keys = [key for key in self._keys_of(monkey.name) if self._ready[key].tried < began]
        chosen = self._take(context, replace(monkey, awaited_fixes=self.awaited_fixes), keys, began)
        if not chosen.retest:
            return None
        self._last_runs[monkey.name] = now, True
        return chosen

    def predict(self, most: int | None = None) -> Mapping[Key, RetestStatus]:
        """Return the ``statuses`` with each retest's earliest time, or why it has none. This ignores random faults.

        Only the first ``most`` requests are checked, and the others are ``QUEUED``.
        """
        for key in list(islice(self._ready, most, None)) if most else ():
            self._drop(key, stage=RetestStage.QUEUED, guard="")
        for key, request in list(self._ready.items()):
            if not self._plan(key):
                continue
            name = self.statuses[key].monkey
            if self.context.is_dry_run(self.monkeys.by_name[name]):
                self._drop(key, stage=RetestStage.DRY_RUN)
            elif name not in self.monkeys.after_rollouts:
                self._update(key, stage=RetestStage.QUEUED, guard="")  # unless a run or a denial is found below
            elif any(target.group == request.failure.workload for target in self._scheduled[name].find()):
                self._drop(key, stage=RetestStage.AFTER_ROLLOUT)
            else:  # the rollout of a mere caller starts no run
                self._give_up(key, request.failure)
        for name in {self.statuses[key].monkey for key in self._ready}:
            self._predict_runs(self._scheduled[name])
        return self.statuses

    def _admit(self, request: RetestRequest, objects: FailedObjects, *, is_settled: bool) -> None:
        """Add an unused request to the ready ones, or else record what it waits for."""
        failure = request.failure
        is_present = any(each.digest == request.digest for each in objects.annotations(failure.workload))
        is_unknown = not is_present and failure.workload in objects.errors
        if not (is_present or is_unknown) and request.has_later_cause:
            self._update(request.key, stage=RetestStage.NOT_REQUESTED)
            return
        if not (is_present and is_settled):
            self.awaited_fixes += (_awaited_fix(failure, is_withdrawn=not (is_present or is_unknown)),)

        if request.status.stage is RetestStage.RUNNING:
            return
        if is_present:
            self._enqueue(request, is_settled=is_settled)
        elif is_unknown:
            self._update(request.key, stage=RetestStage.DENIED, guard="platform")
        else:
            self._update(request.key, stage=RetestStage.WITHDRAWN)

    def _enqueue(self, request: RetestRequest, *, is_settled: bool) -> None:
        failure = request.failure
        name = failure.judged.entry
        stage = request.status.stage
        if name not in self._scheduled and not is_removed(self.monkeys, name, OutcomeData.of(failure.judged).fault):
            self._give_up(request.key, failure)
        elif stage is RetestStage.SCHEDULED and not is_settled:
            self._update(request.key, stage=RetestStage.WAITS_FOR_ROLLOUT)
        elif stage is RetestStage.SCHEDULED:
            self._ready[request.key] = request

    def _predict_runs(self, monkey: ConfiguredMonkey) -> None:
        name = monkey.name
        now = self.context.clock.now()
        simulation = Simulation.of(self.context, {name: monkey}, now, {name: monkey.find()})
        simulation.retests = self
        simulation.simulated_ledger.recovery = BEGUN  # so that no retest can come before its earliest time
        checks = 0
        horizon = None
        for at in self.monkeys.upcoming(name, now):
            keys = self._keys_of(name)
            horizon = horizon or at + HORIZON
            if not keys or checks == MOST_CHECKS or at > horizon:
                return
            if at + EARLY < min(self._denied_until.get(key, at) for key in keys):
                self._last_runs[name] = at, False
                continue
            checks += 1
            if list(simulation.fire_only_retests(name, at)):
                checks = 0
                horizon = at + HORIZON

    def _keys_of(self, monkey: str) -> list[Key]:
        for key in [key for key in self._ready if self.statuses[key].monkey not in self._scheduled]:
            self._plan(key)  # finds the removed monkey's successor
        return [key for key in self._ready if self.statuses[key].monkey == monkey]

    def _leaves_no_room(self, context: EngineContext, monkey: ConfiguredMonkey, at: datetime) -> bool:
        """Return True if no retest could follow a run's random fault, for lack of time or of budget.

        Without this exception, such a monkey would never retest anything.
        """
        is_held = any(context.kinds.options[kind].has_hold for kind in monkey.plugin.needs.faults)
        if is_held and at + monkey.hold + WHOLE >= self.monkeys.retests_until(monkey.name, at):
            return True
        if any(intent.entry == monkey.name for intent, _ in context.ledger.without_outcome()):
            return True  # its runs come faster than their verdicts
        recent = context.ledger.attempts(history_start(context, at))
        budgets = (guard for guard in context.guards if isinstance(guard, BudgetGuard))
        return any(budget.is_last_fault(monkey.name, recent, at) for budget in budgets)

    def _follows_retest(self, name: str, at: datetime) -> bool:
        """Return True if the monkey's previous run is a retest. Its random faults must get their turn too."""
        if name not in self._last_runs:
            fired = map(RunData.of, self.context.ledger.read({"entry": name, "phase": Phase.FIRED}, newest_first=True))
            unattended = (run for run in fired if run.request is None and not run.is_rehearsal)
            self._last_runs[name] = next(((run.at, bool(run.retest)) for run in unattended), (NO_RUN.at, False))
        announced = [(each.at, bool(each.retest)) for each in self._announced if each.entry == name and each.at < at]
        _, was_retest = max([self._last_runs[name], *announced])
        return was_retest

    def _may_take(self, name: str, at: datetime, key: Key) -> bool:
        """Return False if this run was announced as anything else, or another run was announced as this retest."""
        announced = {(each.entry, each.at): each.retest and each.retest.key for each in self._announced}
        return announced[name, at] == key if (name, at) in announced else key not in announced.values()

    def _take(
        self, context: EngineContext, usual: ConfiguredMonkey, keys: Sequence[Key], scheduled: datetime
    ) -> ConfiguredMonkey:
        """Return the monkey for the first of these requests that the guards allow, or else the ``usual`` one."""
        now = context.clock.now()
        for position, key in enumerate(keys):
            planned = self._plan(key)
            if planned is None or now + EARLY < self._denied_until.get(key, now):
                continue
            retest = replace(
                planned.monkey,
                platform=usual.platform,
                hold=min(planned.monkey.hold, usual.hold),
                announced=usual.announced,
                awaited_fixes=usual.awaited_fixes,
            )
            denied = self._find_denials(context, usual, retest, planned)
            if not denied:
                if not context.is_dry_run(retest):
                    self.statuses[key] = replace(self._ready.pop(key).status, monkey=usual.name, earliest=scheduled)
                return retest
            self._note_denial(key, min(denied, key=lambda each: each.final))
            self._denied_until[key] = max((each.fix and each.fix.until) or now for each in denied)
            if final := next((each for each in denied if each.final), None):  # it would deny the others too
                for other in keys[position + 1 :]:
                    self._note_denial(other, final)
                break
        return usual

    def _note_denial(self, key: Key, denied: Decision) -> None:
        """Name a guard in a status. One that denies a whole run, such as a blackout, hides no earlier denial."""
        if not (denied.final and self.statuses[key].stage is RetestStage.DENIED):
            self._update(key, stage=RetestStage.DENIED, guard=denied.guard)

    def _find_denials(
        self, context: EngineContext, usual: ConfiguredMonkey, retest: ConfiguredMonkey, planned: PlannedRetest
    ) -> Sequence[Decision]:
        """Return the guards' denials of a retest, or why a target's labels keep the ``usual`` monkey away from it."""
        if usual.name not in self._neighbours:
            self._neighbours[usual.name] = Neighbours.of(replace(Candidates.none(), found=retest.find()))
        neighbours = self._neighbours[usual.name]
        for fault in planned.faults.values():
            if isinstance(reason := pace_of(usual, neighbours.peers(fault.target)), str):
                return [denial(pacing.GUARD, reason)]
            checked = prepare_fault(context, retest, check_fault(context, retest, fault, neighbours))
            if denied := denials(checked.decisions):
                return denied
        return ()

    def _plan(self, key: Key) -> PlannedRetest | None:
        """Return the retest that `simian inject --retest` would run. If there is none, drop the request."""
        if key in self._plans:
            return self._plans[key]
        request = self._ready[key]
        failure = request.failure
        self._begin_searches(failure)
        try:
            planned = plan_repeat(self.context, replace(self.monkeys, by_name=self._scheduled), request.failures)
        except Refused, UsageError, LookupError, TypeError, ValueError:  # the last three: the intent is unreadable
            self._give_up(key, failure)
        except PlatformError:
            self._drop(key, stage=RetestStage.DENIED, guard="platform")
        else:
            is_own = all(self._is_aimed_at_itself(failure, fault) for fault in planned.faults.values())
            reason = f"the owner of {failure.workload} requested a retest of run {failure.judged.run}"
            monkey = replace(planned.monkey, retest=RequestedRetest(*key, is_own), reason=reason)
            self._plans[key] = replace(planned, monkey=monkey)
            self._update(key, monkey=monkey.name)
        return self._plans.get(key)

    def _begin_searches(self, failure: OpenFailure) -> None:
        """Search for the targets of each monkey that may retest a failure. All requests share these searches."""
        failed = failure.judged.entry
        kind = OutcomeData.of(failure.judged).fault
        for name, monkey in self._scheduled.items():
            may_retest = name == failed or (failed not in self._scheduled and kind in monkey.plugin.needs.faults)
            if may_retest and monkey.begun is None:
                self._scheduled[name] = replace(monkey, begun=in_background(monkey.search))

    def _is_aimed_at_itself(self, failure: OpenFailure, fault: Fault) -> bool:
        """Return True if a fault's target is the failed workload, or an object such as a Service that only it uses."""
        if fault.target.group == failure.workload:
            return True
        is_only_one = set(self._intent_of(failure).reached) == {failure.workload}
        return is_only_one and not failure.dependency and fault.target.kind != "node"

    def _give_up(self, key: Key, failure: OpenFailure) -> None:
        """Drop a request that no scheduled run can satisfy. Only a GameDay object is limited to one namespace."""
        is_game_day_object = bool(self._intent_of(failure).only_in)
        self._drop(key, stage=RetestStage.NEEDS_GAME_DAY if is_game_day_object else RetestStage.NEEDS_OPERATOR)

    def _intent_of(self, failure: OpenFailure) -> IntentData:
        intents = self.context.ledger.query(run=failure.judged.run, phase=Phase.INTENDED)
        return next(IntentData.of(event) for event in intents if event.target == failure.judged.target)

    def _drop(self, key: Key, **changes: object) -> None:
        self._ready.pop(key, None)
        self._update(key, **changes)

    def _update(self, key: Key, **changes: object) -> None:
        self.statuses[key] = replace(self.statuses[key], **changes)


def _awaited_fix(failure: OpenFailure, *, is_withdrawn: bool) -> AwaitedFix:
    dependencies = set[str]()
    if failure.dependency:  # if that was a node, the workloads that it ran have moved since
        results = workload_results(failure.judged)
        dependencies = {failure.dependency, *(name for name in results if results[name].role == "affected")}
    return AwaitedFix(failure.workload, OutcomeData.of(failure.judged).fault, frozenset(dependencies), is_withdrawn)
