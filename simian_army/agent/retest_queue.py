"""Give a monkey's scheduled runs to the retests that owners have requested, and predict when each one will run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Self

from msgspec import Struct, field

from simian_army.agent.announcements import Announcement, announced_runs
from simian_army.agent.retest import PlannedRetest, plan_retest
from simian_army.core.events.event import NO_RUN, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.model.entities import Decision, Fault
from simian_army.core.model.owner_retests import RequestedRetest
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import PlatformError, Refused, UsageError
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import replace
from simian_army.engine.check import check_fault, find_unsettled
from simian_army.engine.context import EngineContext
from simian_army.engine.decisions.guards import denials
from simian_army.engine.model import Candidates, Neighbours, denial
from simian_army.engine.prepare import prepare_fault
from simian_army.engine.select import pace_of
from simian_army.forecast.one_run import FrozenClock
from simian_army.forecast.simulation import FireList, Simulation
from simian_army.results.explain.retest_status import RetestStage, RetestStatus
from simian_army.results.fleet.retest_requests import RetestRequest
from simian_army.results.runs.failures import OpenFailure
from simian_army.scheduler import pacing
from simian_army.scheduler.monkeys import Monkeys

type Key = tuple[str, str]
"""Identifies a request by its failed run and its workload."""

HORIZON = timedelta(weeks=5)
"""How far ahead ``predict`` looks. Even a monthly schedule has a run by then."""

MOST_CHECKS = 200
"""For how many of a monkey's runs ``predict`` calls the guards. A denial without a known end may never end."""

EARLY = timedelta(minutes=1)
"""A cooldown tolerates a run that starts slightly before its end, so ``predict`` does not skip those runs."""


class RetestQueue(Struct):
    """The requests as they stand at one time. Read a new queue for each run or forecast.

    - ``statuses``: each request's status, by failed run and workload. ``monkey_for`` and ``predict`` update them.
    - ``_ready``: the requests that only the guards or the schedule can still hold back, the oldest first.
    - ``_unsettled``: the workloads with a request that are still rolling out, or have pods that are not ready.
    - ``_last_runs``: the time of each monkey's last run, and whether it was a retest.
    - ``_denied_until``: when the latest denial of a request ends, if that is known.
    """

    context: EngineContext
    monkeys: Monkeys
    statuses: dict[Key, RetestStatus] = field(default_factory=dict)
    _ready: dict[Key, RetestRequest] = field(default_factory=dict)
    _unsettled: frozenset[str] = frozenset()
    _announced: Sequence[Announcement] = ()
    _last_runs: dict[str, tuple[datetime, bool]] = field(default_factory=dict)
    _searched: dict[str, ConfiguredMonkey] = field(default_factory=dict)
    _plans: dict[Key, PlannedRetest] = field(default_factory=dict)
    _denied_until: dict[Key, datetime] = field(default_factory=dict)

    @classmethod
    def of(cls, context: EngineContext, monkeys: Monkeys, requests: Sequence[RetestRequest], after: datetime) -> Self:
        """Return the queue for the runs that are scheduled later than ``after``. This reads the workloads' health.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        queue = cls(context, monkeys, {request.key: request.status for request in requests})
        unused = [request for request in requests if request.status.stage is not RetestStage.LEFT_OPEN]
        if not unused:
            return queue
        workloads = {request.failure.workload for request in unused}
        queue._unsettled = find_unsettled(monkeys.platforms, workloads)
        queue._announced = announced_runs(context.ledger, after)
        for request in unused:
            name = request.status.monkey
            is_scheduled = name in monkeys.by_name and next(monkeys.upcoming(name, after), None)
            if not (is_scheduled or name in monkeys.after_rollouts):
                queue._give_up(request.key, request.failure)
            elif request.status.stage is not RetestStage.SCHEDULED:
                continue
            elif request.failure.workload in queue._unsettled:
                queue._update(request.key, stage=RetestStage.WAITS_FOR_ROLLOUT)
            else:
                queue._ready[request.key] = request
        return queue

    def monkey_for(
        self, context: EngineContext, monkey: ConfiguredMonkey, at: datetime, group: str = ""
    ) -> ConfiguredMonkey:
        """Return the monkey for a scheduled run: a retest if one may run, and otherwise the usual ``monkey``.

        ``context`` may be a simulation's. ``group`` is the workload whose rollout triggered the run, if any.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        monkey = replace(monkey, unsettled=self._unsettled) if self._unsettled else monkey
        keys = [key for key in self._keys_of(monkey.name) if group in ("", key[1])]
        if keys and not self._follows_retest(monkey.name, at):
            allowed = (self._try(context, monkey, key, at) for key in keys if self._may_take(monkey.name, at, key))
            monkey = next(filter(None, allowed), monkey)
        self._last_runs[monkey.name] = at, monkey.retest is not None
        return monkey

    def predict(self) -> Mapping[Key, RetestStatus]:
        """Return the ``statuses`` with each retest's earliest time, or why it has none. This ignores random faults.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        for key, request in list(self._ready.items()):
            name = request.status.monkey
            if not self._plan(key):
                continue
            if self.context.is_dry_run(self.monkeys.by_name[name]):
                self._drop(key, stage=RetestStage.DRY_RUN)
            elif name not in self.monkeys.after_rollouts:
                self._update(key, stage=RetestStage.DENIED, guard="schedule")  # unless a run is found below
            elif any(target.group == request.failure.workload for target in self._searched[name].find()):
                self._drop(key, stage=RetestStage.AFTER_ROLLOUT)
            else:  # the rollout of a mere caller starts no run
                self._give_up(key, request.failure)
        for name in {self.statuses[key].monkey for key in self._ready}:
            self._predict_runs(self._searched[name])
        return self.statuses

    def _predict_runs(self, monkey: ConfiguredMonkey) -> None:
        name = monkey.name
        now = self.context.clock.now()
        simulation = Simulation.of(self.context, {name: monkey}, now, {name: monkey.find()})
        checks = 0
        for at in FireList(self.monkeys.upcoming, now, now + HORIZON).of(name):
            keys = self._keys_of(name)
            if not keys or checks == MOST_CHECKS:
                return
            if at + EARLY < min(self._denied_until.get(key, at) for key in keys):
                self._last_runs[name] = at, False
                continue
            checks += 1
            simulation.simulated_ledger.advance(at)
            self.monkey_for(replace(simulation.context, clock=FrozenClock(at)), simulation.monkeys[name], at)

    def _keys_of(self, monkey: str) -> list[Key]:
        return [key for key in self._ready if self.statuses[key].monkey == monkey]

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

    def _try(self, context: EngineContext, usual: ConfiguredMonkey, key: Key, at: datetime) -> ConfiguredMonkey | None:
        """Return the monkey that retests a failure, if the guards allow all of its faults."""
        planned = self._plan(key)
        if planned is None:
            return None
        retest = replace(
            planned.monkey,
            platform=usual.platform,
            hold=min(planned.monkey.hold, usual.hold),
            announced=usual.announced,
            unsettled=usual.unsettled,
        )
        neighbours = Neighbours.of(replace(Candidates.none(), found=retest.find()))
        for fault in planned.faults.values():
            if denied := _find_denials(context, usual, retest, fault, neighbours):
                self._update(key, stage=RetestStage.DENIED, guard=denied[0].guard)
                self._denied_until[key] = max((each.fix and each.fix.until) or at for each in denied)
                return None
        if not context.is_dry_run(retest):
            self.statuses[key] = replace(self._ready.pop(key).status, earliest=at)
        return retest

    def _plan(self, key: Key) -> PlannedRetest | None:
        """Return the retest that `simian inject --retest` would run. If there is none, drop the request."""
        if key in self._plans:
            return self._plans[key]
        failure = self._ready[key].failure
        name = failure.judged.entry
        if name not in self._searched:  # a monkey's requests share one search
            monkey = self.monkeys.by_name[name]
            self._searched[name] = replace(monkey, begun=in_background(monkey.search))
        try:
            planned = plan_retest(self.context, replace(self.monkeys, by_name=self._searched), *key)
        except Refused, UsageError, LookupError, TypeError, ValueError:  # the last three: the intent is unreadable
            self._give_up(key, failure)
        except PlatformError:
            self._drop(key, stage=RetestStage.DENIED, guard="platform")
        else:
            is_own = all(self._is_aimed_at_itself(failure, fault) for fault in planned.faults.values())
            reason = f"the owner of {failure.workload} requested a retest of run {failure.judged.run}"
            monkey = replace(planned.monkey, retest=RequestedRetest(*key, is_own), reason=reason)
            self._plans[key] = replace(planned, monkey=monkey)
        return self._plans.get(key)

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


def _find_denials(
    context: EngineContext, usual: ConfiguredMonkey, retest: ConfiguredMonkey, fault: Fault, neighbours: Neighbours
) -> Sequence[Decision]:
    """Return the guards' denials, or why the target's labels keep the ``usual`` monkey away from it."""
    if isinstance(reason := pace_of(usual, neighbours.peers(fault.target)), str):
        return [denial(pacing.GUARD, reason)]
    return denials(prepare_fault(context, retest, check_fault(context, retest, fault, neighbours)).decisions)
