"""Decide from the ledger whether a fault affected a workload around a given time: yes, no or unknown.

The verdict is "no" only if the workload's name can be resolved, the ledger covers that time, and every fault can be
ruled out.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import datetime, timedelta

from simian_army.console.current_callers import has_callers
from simian_army.console.model import Answer
from simian_army.console.runs import state_of
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.fault_events import fault_of
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.model.callers import MAX_INDIRECT, TRAFFIC_FAULTS
from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.pods import Callers, PodReport
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import NamedScope, group_as_target, is_called, resolve
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import join_first, span
from simian_army.core.util.values import Value
from simian_army.ledger.ledger import SqlLedger
from simian_army.recovery.watchdog.state import WatchdogState
from simian_army.results.base.measurements import measurements_in
from simian_army.results.base.phrases import monkey_text, short_names
from simian_army.results.base.run_record import FaultRecord
from simian_army.results.explain.pod_notes import named_pods
from simian_army.results.runs.affected_callers import affected_callers, call_path, describe_path, indirect_callers
from simian_army.results.runs.view_reader import RunViews
from simian_army.results.verdict.real_work import stalled_workers

MARGIN = timedelta(minutes=5)
"""How long before or after an incident a fault can be active and still count as a possible cause.

The margin allows for delayed alerts, and for users who remember the time only roughly.
"""

AROUND = timedelta(days=1)
"""How far before and after an incident the console looks for a workload's faults to show as context.

No fault has a planned duration longer than this.
"""

AS_CALLER = "as a caller"


class FaultReach(Value):
    """The callers of one fault, and the pods and nodes that it involved.

    - ``affected``: the callers that the ledger records. Until the fault has a result, they include the current ones.
    - ``possible``: other workloads that call the target now.
    - ``is_complete``: False if callers may be missing, because neither the agent nor the console could read them all.
    - ``indirect``: the recorded and the current indirect callers, each with the next workload on its path.
    - ``involved``: the pods and nodes that its records name, such as ``node node-a``.
    """

    affected: frozenset[str] = frozenset()
    possible: frozenset[str] = frozenset()
    is_complete: bool = True
    indirect: Mapping[str, str] = {}
    involved: frozenset[str] = frozenset()


class Asked(Value):
    """The subject of a search on the "Was it us?" page: either specific targets or a whole namespace.

    A search for targets sets ``targets``, and also covers the workloads that they belong to. A search for a whole
    namespace sets ``namespace`` and ``platform`` instead.
    """

    label: str
    targets: Sequence[Target] = ()
    namespace: str = ""
    platform: str = ""

    @property
    def groups(self) -> set[str]:
        """The workloads that the targets belong to.

        Nodes are skipped because they are grouped by node pool, and a search for one node should not match the whole
        pool.
        """
        return {target.group for target in self.targets if target.kind != "node"} - {""}

    def is_among(self, workloads: Collection[str]) -> bool:
        """Return True if the search covers one of these Kubernetes workloads."""
        if self.namespace:
            return any(group_as_target(workload).scope == self.namespace for workload in workloads)
        return not self.groups.isdisjoint(workloads)

    def way_of(self, intent: AuditEvent, reach: FaultReach) -> str:
        """Return how a fault affects the targets that the user looked up; empty if it does not.

        The result is "directly", ``AS_CALLER`` or "indirectly", as for the workloads on a node with a fault.
        """
        if way := self._way_through_target(intent):
            return way
        if self.is_among(reach.affected):
            return AS_CALLER
        return "" if reach.involved.isdisjoint(map(str, self.targets)) else "indirectly"

    def path_to(self, reach: FaultReach) -> Sequence[str]:
        """Return the path on which one of these targets indirectly calls a fault's target; empty if there is none."""
        caller = next((caller for caller in reach.indirect if self.is_among([caller])), None)
        return call_path(caller, reach.indirect) if caller else ()

    def _way_through_target(self, intent: AuditEvent) -> str:
        data = IntentData.of(intent)
        groups = self.groups
        if self.namespace:
            is_inside = data.scope == self.namespace
            return "directly" if is_inside else "indirectly" if self.namespace in namespaces_of(intent) else ""
        names = {(target.kind, target.scope, target.name) for target in self.targets}
        if data.group in groups or (data.target_kind, data.scope, data.name) in names:
            return "directly"
        return "indirectly" if groups.intersection(groups_around(intent)) else ""

    def may_be_affected_by(self, intent: AuditEvent, reach: FaultReach) -> bool:
        """Return True if a fault could have affected these targets in a way that the ledger does not record.

        The ledger does not list affected workloads that are on a different platform from the fault.
        """
        platforms = {target.platform for target in self.targets} or {self.platform}
        data = IntentData.of(intent)
        if data.platform not in platforms:
            return data.platform != "kubernetes"  # an instance may be its node, or a proxy may be in front of it
        if self.is_among(reach.possible) or not reach.is_complete:
            return True
        scopes = {target.scope for target in self.targets}
        calling = (*reach.affected, *reach.indirect)
        namespaces = namespaces_of(intent) | {group_as_target(caller).scope for caller in calling}
        if {target.kind for target in self.targets} == {"service"} and scopes & namespaces:
            return True  # the ledger does not record which pods are behind a Service
        knows_nodes = any(name.startswith("node ") for name in reach.involved)
        if knows_nodes and {target.kind for target in self.targets} == {"node"}:
            return False
        return not self.namespace and not self.groups and data.target_kind not in ("pod", "node")


class PastFault(Value):
    """A fault from the ledger, with the period in which it had an effect.

    - ``way``: how the fault affected the queried targets (see ``Asked.way_of``); empty if it did not.
    - ``until``: when the effect ended, or None while the fault is active.
    - ``result``: the fault's result, without those of its run's other faults.
    - ``is_certain``: the injection was confirmed.
    - ``has_lasting_harm``: the fault caused a failure or was force-closed, and no recovery has been observed.
    - ``may_have_lasted``: the fault may still have been active at the time that the user asked about, because it is
      unclear when the watchdog reverted it.
    - ``path``: the result of ``Asked.path_to``, if there is no ``way``.
    - ``restarted_pods``: how many of the queried targets' pods the run evicted to restart them.
    """

    intent: AuditEvent
    name: str
    way: str
    until: datetime | None
    result: Answer
    is_certain: bool
    has_lasting_harm: bool
    may_have_lasted: bool
    reach: FaultReach
    path: Sequence[str] = ()
    restarted_pods: int = 0

    @property
    def what(self) -> str:
        """A label such as ``pod-evict on pod shop/web-1``."""
        return f"{IntentData.of(self.intent).fault} on {self.name}"

    @property
    def is_held(self) -> bool:
        """False for a momentary fault, which has no ``until`` only because its workload has not recovered."""
        return IntentData.of(self.intent).is_held

    @property
    def is_test(self) -> bool:
        """True for a test pod, which is not among its workload's replicas."""
        return IntentData.of(self.intent).is_test

    def distance(self, moment: datetime) -> timedelta:
        """Return the time between ``moment`` and the fault's active period; zero if the fault was active then."""
        return max(self.intent.at - moment, moment - (self.until or moment), timedelta(0))

    def describe_time(self, moment: datetime) -> str:
        """Return a phrase such as ``was active at that time`` or ``ended 2 min earlier``."""
        distance = self.distance(moment)
        if distance < timedelta(seconds=1):
            return "was active at that time"
        return f"began {span(distance)} later" if self.intent.at > moment else f"ended {span(distance)} earlier"


def read_intents(ledger: SqlLedger, moment: datetime) -> list[AuditEvent]:
    """Return the initial (INTENDED) ledger event of each fault that may have been active around ``moment``.

    This includes much older faults that may have outlasted their deadline, for example because a revert kept failing.
    """
    found = {}
    for intent in ledger.read({"phase": Phase.INTENDED}, since=moment - 2 * AROUND):
        if intent.at > moment + AROUND:
            break
        found[intent.seq] = intent
    found |= {intent.seq: intent for intent in ledger.read_runs(_late_runs(ledger), Phase.INTENDED)}
    return [intent for _, intent in sorted(found.items()) if intent.at <= moment + AROUND]


def _late_runs(ledger: Ledger) -> set[str]:
    late = {event.run for phase in (Phase.STUCK, Phase.ADOPTED) for event in ledger.read({"phase": phase})}
    return late | {intent.run for intent, _ in ledger.open_faults()}


def read_outcomes(ledger: SqlLedger, intents: Sequence[AuditEvent]) -> dict[int, list[AuditEvent]]:
    """Return the JUDGED events of each fault, by its intent's row number."""
    by_fault = {(intent.run, intent.target): intent.seq for intent in intents}
    outcomes: dict[int, list[AuditEvent]] = {intent.seq: [] for intent in intents}
    for event in ledger.read_runs({intent.run for intent in intents}, Phase.JUDGED):
        if seq := by_fault.get((event.run, event.target)):
            outcomes[seq].append(event)
    return outcomes


def combine_reach(intent: AuditEvent, outcomes: Sequence[AuditEvent], current: Callers | None) -> FaultReach:
    """Combine a fault's recorded reach with the ``current`` callers, which are None if they were not looked up."""
    involved = frozenset(map(str, _involved_in(intent, outcomes)))
    if not has_callers(intent):
        return FaultReach(involved=involved)
    recorded = affected_callers([intent, *outcomes])
    reports = [OutcomeData.of(event).pods for event in outcomes]
    is_recorded = any(report and not report.gaps for report in reports)
    indirect = indirect_callers([intent, *outcomes])
    if current is None:
        has_checked_callers = IntentData.of(intent).fault in TRAFFIC_FAULTS and bool(recorded)
        is_complete = (is_recorded or has_checked_callers) and len(indirect) < MAX_INDIRECT
        return FaultReach(recorded, is_complete=is_complete, indirect=indirect, involved=involved)
    affected = recorded if outcomes else recorded | current.groups
    return FaultReach(
        affected=affected,
        possible=current.groups - affected,
        is_complete=(is_recorded or not current.gaps) and current.indirect is not None,
        indirect={**(current.indirect or {}), **indirect},
        involved=involved,
    )


def targets_in(intents: Sequence[AuditEvent], outcomes: Mapping[int, Sequence[AuditEvent]]) -> Iterator[Target]:
    """Yield everything that these faults affected, and their indirect callers, for matching against a user's search."""
    for intent in intents:
        yield from affected_targets(intent, outcomes[intent.seq])
        yield from map(group_as_target, indirect_callers([intent, *outcomes[intent.seq]]))


def affected_targets(intent: AuditEvent, outcomes: Sequence[AuditEvent]) -> Iterator[Target]:
    """Yield a fault's target, and then a minimal ``Target`` for each pod, node and workload that it affected.

    The data comes from the ledger, so it includes deleted targets.
    """
    target = fault_of(intent)[0].target
    yield target
    yield from _involved_in(intent, outcomes)
    yield from map(group_as_target, affected_callers([intent, *outcomes]))
    for group in groups_around(intent):
        scope = target.scope if target.scope and group.startswith(f"{target.scope}/") else group.partition("/")[0]
        kind, _, name = group.removeprefix(f"{scope}/").partition("/")
        yield Target(target.platform, kind.lower(), group, name, scope, group, None, {})


def _involved_in(intent: AuditEvent, outcomes: Sequence[AuditEvent]) -> Iterator[Target]:
    """Yield the pods that a fault's outcomes name, and the nodes on which those and its target ran.

    Until there is an outcome, any pod in the blast radius may be one of them.
    """
    data = IntentData.of(intent)
    nodes = list(data.places.get("node", ()))
    pods = list[tuple[str, str]]()
    for pod, node, group in () if outcomes else data.pods:
        pods.append((pod, group))
        nodes += filter(None, [node])
    for outcome in map(OutcomeData.of, outcomes):
        report = outcome.pods or PodReport()
        nodes += report.nodes
        pods += named_pods(report, outcome.evidence.workloads if outcome.evidence else ())

    for pod, group in pods:
        namespace, _, name = pod.partition("/")
        yield Target("kubernetes", "pod", pod, name, namespace, group, None, {})
    for node in nodes:
        yield Target("kubernetes", "node", node, node, "", "", None, {})


def identify(name: str, known: Sequence[Target]) -> Asked:
    """Return the namespace or the targets that a name refers to.

    Several targets can match, because a Service and a Deployment often share a name. Part of a name, in any
    case, is enough if it identifies one workload.

    Raises:
        UsageError: the name matches nothing, or matches targets in several namespaces; the message suggests names.
    """
    scopes = {target.scope for target in known}
    name = name.lower() if name.lower() in scopes else name
    called = [target for target in known if is_whole_name(name, target)]
    if not called and name.lower().removeprefix("namespace ") not in scopes:
        called = [target for target in known if is_part_of_name(name, target)]
        if len(labels := sorted(set(map(_label, called)))) > 1:
            raise UsageError(f"{name} is part of several names; use one of: {join_first(labels, 10)}")
    if name in scopes or not called:
        found = resolve(f"namespace {name}" if called else name.lower(), known)
        if isinstance(found, NamedScope):
            platform = next(target.platform for target in known if target.scope == found.scope)
            return Asked(f"namespace {found.scope}", namespace=found.scope, platform=platform)
        called = [found]
    labels = sorted(set(map(_label, called)))
    if len({target.scope for target in called}) > 1:
        raise UsageError(f"{name} is ambiguous; use one of: {join_first(labels, 10)}")
    return Asked(" and ".join(labels), called)


def _label(target: Target) -> str:
    return target.group if target.group and target.kind != "node" else str(target)


def is_whole_name(text: str, target: Target) -> bool:
    """Return True if the text is a name of a target or its workload, in any case."""
    return is_called(text, target) or is_called(text.lower(), target) or text.lower() == target.group.lower()


def is_part_of_name(text: str, target: Target) -> bool:
    """Return True if the name of a target or its workload contains the text, in any case."""
    names = (str(target), target.group, short_names(target.group))
    return any(text.lower() in name.lower() for name in names)


def read_faults(
    views: RunViews,
    watchdog: WatchdogState,
    intents: Sequence[tuple[AuditEvent, FaultReach]],
    asked: Asked,
    moment: datetime,
) -> list[PastFault]:
    """Read the history of the faults that are relevant to the user's search.

    ``intents`` holds the initial event and the reach of each fault. A fault is relevant if it affected the targets
    that the user looked up (``asked``), or if it may have been active at the time of the incident (``moment``).
    """
    ledger = views.ledger
    late = _late_runs(ledger)
    reach = {intent.seq: of_fault for intent, of_fault in intents}
    ways = {intent.seq: asked.way_of(intent, of_fault) for intent, of_fault in intents}
    wanted = [
        intent for intent, _ in intents if ways[intent.seq] or intent.run in late or was_planned_for(intent, moment)
    ]
    found = []
    for run in dict.fromkeys(intent.run for intent in wanted):
        events = list(ledger.query(run=run))
        view = views.of(events)
        record = view.record
        faults = {fault.target: fault for fault in record.injected}
        restarted_pods = sum(count for group, count in record.restarted_pods.items() if asked.is_among([group]))
        injected = {event.target for event in events if event.phase in (Phase.INJECTED, Phase.OBSERVED)}
        for intent in (each for each in wanted if each.run == run and each.target in faults):
            fault = faults[intent.target]
            by_watchdog = bool(watchdog.proof(run, fault.target)) or fault.why.code is Code.BY_WATCHDOG
            may_last = by_watchdog and intent.at < moment and (not fault.end or moment <= fault.end.at + MARGIN)
            way = ways[intent.seq]
            past = PastFault(
                intent=intent,
                name=fault.name,
                way=way,
                until=_end_of(fault, by_watchdog=by_watchdog),
                result=state_of(view if len(faults) == 1 else view.only(fault)),
                is_certain=intent.target in injected,
                has_lasting_harm=has_lasting_harm(fault, events),
                may_have_lasted=may_last,
                reach=reach[intent.seq],
                path=() if way else asked.path_to(reach[intent.seq]),
                restarted_pods=restarted_pods if way else 0,
            )
            found.append(past)
    return found


def was_planned_for(intent: AuditEvent, moment: datetime) -> bool:
    """Return True if ``moment`` is close to the time that a fault and its recovery were allowed to take."""
    recovered = fault_of(intent)[1] + timedelta(seconds=IntentData.of(intent).recovery_limit or 0)
    return intent.at - MARGIN <= moment <= recovered + 2 * MARGIN


def _end_of(fault: FaultRecord, *, by_watchdog: bool) -> datetime | None:
    """Return when a fault was reverted or, if it was momentary, when its workload recovered; None until then."""
    ended = fault.end.at if fault.end else None
    if by_watchdog:  # only the next agent records this revert in the ledger, so its event is late
        return min(fault.deadline, ended or fault.deadline)
    return ended


def has_lasting_harm(fault: FaultRecord, events: Sequence[AuditEvent]) -> bool:
    """Return whether the fault may have caused lasting damage. ``events`` are those of its run.

    That is the case if an operator marked it as ended without reverting it (`simian revert --force`), or if it caused a
    failure and no recovery has been observed.
    """
    if fault.ending.is_forced or fault.harm:
        return True
    if not (fault.judged and is_bad_outcome(fault.judged)):
        return False
    has_recovered_later = fault.later and (fault.ending.recovered is not None or fault.ending.is_unwatched)
    return not (has_recovered_later or _has_steady_state_returned(fault, events))


def _has_steady_state_returned(fault: FaultRecord, events: Sequence[AuditEvent]) -> bool:
    """Return True if only probes or requests failed, and the last sample of each passed after the fault's end."""
    evidence = fault.judgement.evidence
    if not (fault.end and evidence) or fault.judgement.coded_detail.code is not Code.STEADY_STATE_BROKEN:
        return False
    is_unrecovered = any(workload.recovery in ("late", "unconfirmed") for workload in evidence.workloads)
    if is_unrecovered or stalled_workers(evidence):
        return False
    has_passed = {}
    for measurement in measurements_in(event.data for event in events if event.phase is Phase.MEASURED):
        if measurement.samples and not measurement.tolerated:
            # A sample tolerates isolated errors, so it can pass although its only request failed.
            is_failing = any(second.failed for second in measurement.requests[-1:])
            is_healthy = measurement.samples[-1].fine and not is_failing
            has_passed[measurement.probe] = measurement.stage == "after" and is_healthy
    return bool(has_passed) and all(has_passed.values())


def doubts_about(faults: Sequence[PastFault], asked: Asked, moment: datetime) -> Iterator[str]:
    """Yield a message for each fault that cannot be ruled out as the cause of an incident.

    ``asked`` holds the targets that the user looked up, and ``moment`` is the time of the incident.
    """
    for fault in faults:
        about = f"{fault.what} (run {fault.intent.run})"
        is_near = fault.distance(moment) <= MARGIN
        if fault.way and is_near:
            yield f"{about} may have been injected: the ledger records the attempt but not its outcome"
        elif fault.way and fault.has_lasting_harm and fault.intent.at < moment:
            yield f"{about} affected this target earlier, and no recovery has been recorded since"
        elif fault.way and fault.may_have_lasted:
            yield f"{about} was reverted by the watchdog at an unknown time"
        elif fault.path and (is_near or fault.may_have_lasted):
            yield f"{about} is a possible cause: {describe_path(fault.path, fault.name)}"
        elif is_near and asked.may_be_affected_by(fault.intent, fault.reach):
            yield f"{about} {fault.describe_time(moment)}, and may have affected this target"


def groups_around(intent: AuditEvent) -> list[str]:
    """Return the groups that a fault affects indirectly through its target, such as the workloads on a node."""
    data = IntentData.of(intent)
    return sorted({*data.reached, *data.undisturbed})


def namespaces_of(intent: AuditEvent) -> set[str]:
    """Return the namespaces that a fault affects, or an empty set if it is not a Kubernetes fault."""
    data = IntentData.of(intent)
    if data.platform != "kubernetes":
        return set()
    own = data.name if data.target_kind == "namespace" else data.scope
    return {own, *(group.partition("/")[0] for group in groups_around(intent))} - {""}


def who_is_behind(ledger: SqlLedger, run: str) -> str:
    """Describe who started a run and why, such as "ana@laptop with monkey pods (OPS-43)"; "" for an unknown run."""
    fired = next(ledger.read({"run": run, "phase": Phase.FIRED}), None) or next(ledger.read({"run": run}), None)
    if fired is None:
        return ""
    view = RunViews(ledger, fired.at).of([fired])
    if view.record.fired.is_scheduled:
        return f"the schedule of {monkey_text(fired.entry)}"
    reason = f" ({view.reason})" if view.reason else ""
    return f"{view.started_by} with {monkey_text(fired.entry)}{reason}"
