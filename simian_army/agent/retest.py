"""Rebuild a failed run's monkey from the ledger, so that it repeats the faults whose failures are still open.

The rules for closing a failure are in ``results/verdict/retests.py``. This module chooses targets that can satisfy
them.
"""

from collections.abc import Container, Iterable, Mapping, Sequence
from contextlib import suppress
from random import Random
from typing import ClassVar

from simian_army.agent.once_options import for_one_fault, with_shorter_hold
from simian_army.agent.temporary_monkeys import monkey_of_held_fault, usual_measures
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import BY_INJECT, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData, SteadyStateData
from simian_army.core.evidence.probe_limits import ProbeLimits
from simian_army.core.evidence.retests import EarlierFailure
from simian_army.core.model.entities import Fault, Needs, Selector, Target
from simian_army.core.model.kubernetes.pods import members_of
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.params import find_admin_values
from simian_army.core.model.restricted_operators import for_administrators
from simian_army.core.model.targets import places_of
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.plugins.by_hand import BY_STEP
from simian_army.core.plugins.discovery import pick
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value, replace
from simian_army.engine.check import allows_fault, find_reach
from simian_army.engine.context import EngineContext
from simian_army.engine.evidence.earlier_failures import read_fault
from simian_army.engine.screen import screen_targets
from simian_army.results.base.measurements import HasLimits
from simian_army.results.explain.outcomes import workload_results
from simian_army.results.runs.failures import FailureLog, OpenFailure, find_workload, read_game_day_file
from simian_army.scheduler.monkeys import Monkeys

PODS_TO_LOCATE = 10
"""The most pods of a workload whose nodes are looked up. Each takes one request."""


class RetestMonkey(Value):
    """Proposes the same ``faults`` every time. They are keyed by target ID."""

    name: ClassVar[str] = "retest"
    faults: Mapping[str, Fault]

    @property
    def needs(self) -> Needs:
        """The kinds of the faults."""
        return Needs(faults=tuple(dict.fromkeys(fault.kind for fault in self.faults.values())))

    def want(self, candidates: Sequence[Target], rng: Random) -> int:
        """Return the number of faults."""
        del candidates, rng
        return len(self.faults)

    def propose(self, candidates: Sequence[Target], rng: Random) -> Iterable[Fault]:
        """Return the fault for each of the candidates that has one."""
        del rng
        return [replace(self.faults[target.id], target=target) for target in candidates if target.id in self.faults]


class PlannedRetest(Value):
    """The original ``monkey``, restricted to the ``faults`` of a retest, which are keyed by target ID.

    ``failures`` are those that it repeats.
    """

    monkey: ConfiguredMonkey
    faults: Mapping[str, Fault]
    failures: tuple[OpenFailure, ...]


def open_failures(ledger: Ledger, run: str, target: str = "") -> list[OpenFailure]:
    """Return the failures that a run's faults caused, and that no retest has closed yet, or only the ``target``'s.

    Raises:
        UsageError: there are none. The message says why.
        LedgerError: the ledger cannot be read.
    """
    events = list(ledger.query(run=run))
    if not events:
        raise UsageError(f"run {run} was not found in the ledger; `{simian('coverage')}` lists the open failures")
    injected = {event.target for event in events if event.phase is Phase.INTENDED}
    outcomes = [event for event in events if event.phase is Phase.JUDGED and event.target in injected]
    workloads = {failure.workload for failure in FailureLog.of(ledger, outcomes)}
    failed = {name for each in outcomes for name, result in workload_results(each).items() if result.result == "failed"}
    if not failed:
        raise UsageError(f"no fault failed in run {run}, so there is nothing to retest")
    if target:
        workloads &= {find_workload(target, failed, run)}

    cluster = OutcomeData.of(outcomes[0]).cluster_uid
    failures = list[OpenFailure]()
    for workload in sorted(workloads):
        history = ledger.read({"phase": Phase.JUDGED}, json=f'"{workload}"')
        local = (judged for judged in history if not is_other_cluster(OutcomeData.of(judged).cluster_uid, cluster))
        log = FailureLog.of(ledger, (*outcomes, *local))
        failures += [failure for failure in log if (failure.judged.run, failure.workload) == (run, workload)]
    if not failures:
        subject = f"{target} in run {run}" if target else f"run {run}"
        raise UsageError(f"the failure of {subject} is already closed, so there is nothing to retest")
    return failures


def check_operators_retest(ledger: Ledger, run: str, configured: Container[str]) -> None:
    """Raise ``Refused`` if a retest would repeat a choice that only an administrator could have made.

    The faults of the ``configured`` monkeys are the platform team's choice, so an operator may repeat those.
    """
    for event in ledger.query(run=run, phase=Phase.INTENDED):
        intent = IntentData.of(event)
        if event.entry in configured or intent.is_restart:
            continue
        if event.entry not in (BY_INJECT, BY_STEP):
            raise for_administrators(f"retest run {run}, which neither a configured monkey nor an operator could start")
        if reserved := find_admin_values(pick("fault", intent.fault).options.params, intent.params):
            raise for_administrators(f"retest run {run}, because it set the parameter `{min(reserved)}`")


def plan_retest(context: EngineContext, monkeys: Monkeys, run: str, target: str = "") -> PlannedRetest:
    """Return the retest that can close a run's open failures, or only the ``target``'s, all in one run.

    If only some failures can be closed, the others are left out, and the monkey's ``warnings`` say why.

    Raises:
        UsageError: the run has no open failure.
        Refused: a pass could close none of them.
        PlatformError, LedgerError: the targets or the ledger cannot be read.
    """
    return plan_repeat(context, monkeys, open_failures(context.ledger, run, target))


def plan_repeat(context: EngineContext, monkeys: Monkeys, failures: Sequence[OpenFailure]) -> PlannedRetest:
    """Return the retest of some open failures of one run, like ``plan_retest``.

    If that run's monkey no longer exists, the first live monkey that could close one of them takes its place.
    """
    judged = failures[0].judged
    kind = OutcomeData.of(judged).fault
    if not is_removed(monkeys, judged.entry, kind):
        return _plan(context, monkeys, judged.entry, failures)
    for name, monkey in monkeys.by_name.items():
        if kind not in monkey.plugin.needs.faults or context.is_dry_run(monkey):
            continue
        with suppress(Refused):
            retest = _plan(context, monkeys, name, failures)
            if all(allows_fault(context, retest.monkey, fault, fault.target) for fault in retest.faults.values()):
                return retest
    raise Refused(
        f"monkey {judged.entry} no longer exists, and no live monkey could close the failure in run {judged.run}. "
        f"Restore the monkey, or repeat the fault with `{simian('inject {} TARGET', kind)}`"
    )


def is_removed(monkeys: Monkeys, name: str, kind: str) -> bool:
    """Return True if the monkey that injected a ``kind`` of fault was a configured one, and no longer is."""
    is_configured = name in monkeys.by_name or name in monkeys.disabled
    return not is_configured and monkey_of_held_fault(monkeys, name, kind) is None


def _plan(context: EngineContext, monkeys: Monkeys, name: str, failures: Sequence[OpenFailure]) -> PlannedRetest:
    run = failures[0].judged.run
    members = {member for failure in failures for member in failure.members}
    retest: PlannedRetest | None = None
    obstacles = list[str]()
    for failure in failures:
        try:
            retest = _add_failure(context, monkeys, name, failure, retest, members)
        except Refused as error:
            obstacles.append(f"a retest cannot close the failure of {failure.workload} in run {run}: {error}")
    obstacles = list(dict.fromkeys(obstacles))
    if retest is None:
        raise Refused("\n".join(obstacles))
    if retest.monkey.dry_run:
        obstacles.append(f"a retest closes no failure while `dry_run` applies to monkey {retest.monkey.name}")
    must_close = tuple((failure.workload, failure.fault) for failure in retest.failures if not failure.is_inherited)
    return replace(retest, monkey=replace(retest.monkey, warnings=tuple(obstacles), must_close=must_close))


def _add_failure(  # noqa: PLR0913, PLR0917 - the monkey, the failure, and the rest of the plan
    context: EngineContext,
    monkeys: Monkeys,
    name: str,
    failure: OpenFailure,
    earlier: PlannedRetest | None,
    all_members: set[str],
) -> PlannedRetest:
    """Return the ``earlier`` plan, if there is one, extended by the faults that repeat a failure.

    ``all_members`` are the StatefulSet pods whose loss the run's failures need.
    """
    judged = failure.judged
    if is_other_cluster(OutcomeData.of(judged).cluster_uid, context.cluster_uid):
        raise Refused("it happened in another cluster; use that cluster's configuration")
    failed, count = read_fault(context.ledger, judged.run, judged.target, failure.workload, failure.result.role)
    monkey = _monkey_for_fault(monkeys, name, failed)
    measures = monkey.measures | _measures_of(OutcomeData.of(judged), failed)
    required = FailureLog.of(context.ledger).requirements(context.ledger, failure)
    if required.had_unnamed_probe and not (measures.sends_requests or monkey.name in context.steady_states):
        raise Refused(f"a probe failed that this monkey does not have; {_to_repeat_probe(context, judged.run)}")
    if monkey.by_hand and not measures.sends_requests and _tried_to_measure(context.ledger, judged.run):
        # Try again, so that the retest is measured if that has become possible, and otherwise reports the obstacle.
        measures |= usual_measures(failed.kind, failed.params, monkeys.kinds.options[failed.kind])

    faults = dict(earlier.faults) if earlier else {}
    found = _find_targets(monkey, failure, failed)
    eligible = {target.id for target in screen_targets(context, monkey, found).eligible}

    def rank(target: Target) -> tuple[bool, ...]:
        member = set(members_of([target]))
        has_role = bool(member & failure.members)
        is_needed_anyway = target.id in faults or bool(member & all_members)
        return has_role, is_needed_anyway, target.id in eligible, target.name == failed.target.name

    targets = sorted(found, key=rank, reverse=True)[: context.stages.of(monkey.name, count).cap(count)]
    if len(targets) < count:
        raise Refused(f"the run had {count} targets, but monkey {monkey.name} can now select only {len(targets)}")
    _expect_same_role(context, monkey, failure, replace(failed, target=targets[0], undo=None))
    _expect_same_probes(context, monkey, required, targets)
    params = _applied_params(context, failed)
    for target in targets:
        faults.setdefault(target.id, Fault(failed.kind, target, params))

    base = earlier.monkey if earlier else monkey
    probes = [(target.id, probe) for target in targets for probe in (*required.routes, *required.probes)]
    restricted = replace(
        base,
        plugin=RetestMonkey(faults),
        selectors=tuple(dict.fromkeys((*base.selectors, *monkey.selectors))),
        hold=monkey.hold if failed.hold else base.hold,
        measures=base.measures | measures,
        pace=None,
        skips_screening=True,
        only_targets=frozenset(faults),
        required_probes=(*base.required_probes, *probes),
        required_limits=(*base.required_limits, *required.limits),
    )
    return PlannedRetest(restricted, faults, (*(earlier.failures if earlier else ()), failure))


def _monkey_for_fault(monkeys: Monkeys, name: str, failed: Fault) -> ConfiguredMonkey:
    """Return the named monkey, restricted to a failed fault's kind and hold."""
    if name not in monkeys.by_name and (temporary := monkey_of_held_fault(monkeys, name, failed.kind)):
        return replace(temporary, selectors=(Selector(failed.target.kind),), hold=failed.hold or temporary.hold)
    try:
        monkey = for_one_fault(monkeys.get(name), failed.kind, monkeys.kinds)
        has_hold = monkeys.kinds.options[failed.kind].has_hold
        return with_shorter_hold(monkey, failed.hold if has_hold else None, monkeys.kinds)
    except UsageError as error:
        by_hand = simian("inject {} TARGET", failed.kind)
        raise Refused(f"{error}. Restore the monkey, or repeat the fault with `{by_hand}`") from error


def _measures_of(outcome: OutcomeData, failed: Fault) -> MeasureOptions:
    """Return what a fault measured. A game day's step or `simian inject` chooses that for one run only."""
    evidence = outcome.evidence
    measured = {probe.workload for probe in evidence.probes} - {""} if evidence else set()
    callers = {name for name, result in outcome.results.items() if result.role == "caller"}
    return MeasureOptions(
        traffic=bool(measured - callers), callers=bool(measured & callers), restart_callers=bool(failed.restart_limit)
    )


def _tried_to_measure(ledger: Ledger, run: str) -> bool:
    return any(SteadyStateData.of(event).unmeasured for event in ledger.query(run=run, phase=Phase.MEASURED))


def _applied_params(context: EngineContext, failed: Fault) -> dict[str, object]:
    """Return a fault's parameters, plus the container or zone that it chose. It might choose another one today."""
    read_applied = context.kinds.options[failed.kind].applied_params
    applied = read_applied(failed) if read_applied else {}
    return {**failed.params, **{name: value for name, value in applied.items() if isinstance(value, str)}}


def _find_targets(monkey: ConfiguredMonkey, failure: OpenFailure, failed: Fault) -> list[Target]:
    """Return the monkey's targets that can take the place of a failed fault's target."""
    original = failed.target
    found = [target for target in monkey.find() if target.kind == original.kind]
    if original.kind == "node" and (failure.members or failure.workload in failed.groups):
        nodes = _find_nodes(monkey, failure, failed)
        targets = [node for node in found if node.name in nodes]
        sought = f"the node of {min(failure.members)}" if failure.members else "a node that runs its pods"
    elif original.group:
        targets = [target for target in found if target.group == original.group]
        sought = f"a {original.kind} of {original.group}"
    else:
        targets = [target for target in found if str(target) == str(original)]
        sought = str(original)
    if not targets:
        raise Refused(f"monkey {monkey.name} no longer finds {sought}; check its `select` section and the workload")
    return targets


def _expect_same_role(context: EngineContext, monkey: ConfiguredMonkey, failure: OpenFailure, fault: Fault) -> None:
    """Raise ``Refused`` unless a fault would reach the workload as the failed one did."""
    target = fault.target
    if target.kind == "pod" and failure.members and failure.members.isdisjoint(members_of([target])):
        raise Refused(f"it needs the loss of {min(failure.members)}, but there is no such pod now")
    if failure.workload not in fault.groups:
        return
    if all(other.group != failure.workload for other in find_reach(context, monkey, fault)):
        raise Refused(f"a fault on {target} no longer reaches that workload")


def _expect_same_probes(
    context: EngineContext, monkey: ConfiguredMonkey, required: EarlierFailure, targets: Sequence[Target]
) -> None:
    """Raise ``Refused`` unless the monkey has each configured probe that failed, so that its limits can be applied."""
    measure = context.steady_states.get(monkey.name)
    current: Mapping[str, ProbeLimits] = measure.limits(targets) if isinstance(measure, HasLimits) else {}
    for failed in required.limits:
        if failed.probe not in current or current[failed.probe].checksum != failed.limits.checksum:
            write_off = simian("analyse {} --write-off {}", required.run, failed.probe)
            raise Refused(
                f"{failed.probe} failed, and this monkey has no such probe; {_to_repeat_probe(context, required.run)}, "
                f"or if the probe no longer applies, run `{write_off}`"
            )


def _to_repeat_probe(context: EngineContext, run: str) -> str:
    file = read_game_day_file(context.ledger, run)
    return f"repeat the game day with `{simian('gameday {}', file)}`" if file else "restore it, or repeat its game day"


def _find_nodes(monkey: ConfiguredMonkey, failure: OpenFailure, failed: Fault) -> set[str]:
    """Return the nodes that now run the pods whose loss caused a failure. A drain has moved them."""
    namespaces = tuple(sorted({group.partition("/")[0] for group in (failure.workload, *failed.groups)}))
    pods = monkey.platform.find(Selector("pod", namespaces))
    if failure.members:
        pods = [pod for pod in pods if not failure.members.isdisjoint(members_of([pod]))]
    else:
        pods = [pod for pod in pods if pod.group == failure.workload]

    nodes = set[str]()
    for pod in filter(None, map(monkey.platform.read, pods[:PODS_TO_LOCATE])):
        nodes.update(places_of(pod.facts).get("node", ()))
    return nodes
