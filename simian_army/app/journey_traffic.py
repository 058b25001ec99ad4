"""Connect a run to the journeys that cover its fault."""

from collections.abc import Iterator, Sequence
from functools import partial

from simian_army.app.callers import pod_source, traffic_to_callers
from simian_army.app.cluster import kubernetes_of
from simian_army.app.components import Fleet
from simian_army.core.events.event import Run
from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.callers import may_name
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.journeys import JourneyReach, probe_name
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.model.targets import group_label
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.engine.conformity.pod_monkeys import pod_of
from simian_army.engine.decisions.guards import ask_guards, denials
from simian_army.engine.early_end import HaltCheck
from simian_army.engine.evidence.pod_watch import affected_groups, find_callers
from simian_army.measuring.owner_limits import NO_LIMITS, OwnerLimits, read_owner_limits
from simian_army.measuring.request_stream import RequestSource
from simian_army.measuring.stalls import STALLS
from simian_army.measuring.visit import visit_once
from simian_army.measuring.visit_stream import VISIT_RATE, VisitSource
from simian_army.monkeys.conformity.exemptions import ANNOTATIONS, TEMPLATE_ANNOTATIONS
from simian_army.results.base.measurements import Answer, Sample
from simian_army.results.base.phrases import short_names
from simian_army.safety.protected import protection


def journey_traffic(fleet: Fleet, run: Run, fault: Fault) -> Iterator[RequestSource | Reason]:
    """Yield a source of visits for each journey that covers a fault, or why it gets none. Nothing is sent."""
    criteria = fleet.kinds.criteria(fault)
    cluster = kubernetes_of(fleet.platforms)
    paths = CallPaths()
    if cluster:
        paths = find_callers(pod_source(fleet, cluster), run, fault, criteria, fault.others).paths
    affected = {group_label(fault.target), *affected_groups(fault)}

    for reach in fleet.engine_context.find_journeys():
        is_covered = reach.start in paths.workloads or not affected.isdisjoint(reach.covered)
        is_unreadable = reach.unknown and reach.gaps  # it may cover the fault
        if not ((is_covered or is_unreadable) and may_name(reach.start, run.only_in)):
            continue
        name = probe_name(reach.journey.name)
        if not is_covered:
            yield Reason(Code.UNREADABLE, f"{name}: it is unknown whether it covers this fault")
        elif why := reach.obstacle or find_objection(fleet, reach) or _read_own_halt(fleet, reach, fault):
            yield replace(why, text=f"{name}: {why}")
        elif reach.start and reach.start not in affected:
            yield _source_as_caller(fleet, reach, run, fault, paths)
        elif criteria.stays_in_service and not reach.journey.url:
            yield Reason(Code.NO_ROUTE, f"{name}: requests to its own Service must fail during this fault; set `url`")
        else:
            yield _source(fleet, reach, fault)


def find_objection(fleet: Fleet, reach: JourneyReach) -> Reason:
    """Return a reason if a journey's own workload must get no visits, because it allows no fault."""
    if not reach.start or _allows_any_fault(fleet, reach.targets[reach.start]):
        return NO_REASON
    return Reason(Code.CALLER_NOT_OPTED_IN, f"{short_names(reach.start)}, where it starts, allows no fault")


def _allows_any_fault(fleet: Fleet, workload: Target) -> bool:
    context = fleet.engine_context
    if workload.platform == "kubernetes":
        if not protection(tuple(fleet.context.loaded.settings.safety.protected), workload.scope).allowed:
            return False
        workload = workload if workload.kind == "pod" else pod_of(workload)
    guards = [guard for guard in context.guards if guard.name == "opt-in"]
    for kind, options in fleet.kinds.options.items():
        scene = Scene(context.clock.now(), context.fleet, options.use, "", Fault(kind, workload))
        is_possible = options.platform == workload.platform and not fleet.kinds.is_test(kind)
        if is_possible and guards and not denials(ask_guards(guards, scene)):
            return True
    return False


def _source(fleet: Fleet, reach: JourneyReach, fault: Fault) -> VisitSource:
    journey = reach.journey
    name = probe_name(journey.name)
    start = reach.targets.get(reach.start)
    step_timeouts = tuple(step.within for step in journey.steps)
    return VisitSource(
        Answer(name, Sample(0.0, None, None), "all steps succeed", unit="ms"),
        partial(visit_once, name, reach.url, journey.steps, fleet.context.clock),
        sum(step_timeouts),
        rate=VISIT_RATE,
        group=reach.start,
        limits=_limits(fleet, start) if start else NO_LIMITS,
        read_stalls=STALLS.read,
        journey=journey.name,
        step_timeouts=step_timeouts,
        find_halt=partial(_find_halt, fleet, [fault.target, start] if start else [fault.target]),
        known_uses=reach.named,
        optional_target=fault.target.id if group_label(fault.target) in reach.optional else "",
        allows_outages=journey.outages,
        fingerprint=journey.fingerprint,
        meets_cut_off_pod=bool(fleet.kinds.criteria(fault).cut_port),
    )


def _source_as_caller(fleet: Fleet, reach: JourneyReach, run: Run, fault: Fault, paths: CallPaths) -> VisitSource:
    source = replace(_source(fleet, reach, fault), objection=partial(_find_new_objection, fleet, reach))
    cluster = kubernetes_of(fleet.platforms)
    if cluster is None or reach.targets[reach.start].platform != cluster.name:
        return source
    traffic = traffic_to_callers(fleet, cluster, run, fault)
    path = traffic.path_from(paths, reach.start)
    return replace(source, path=path, find_excuse=traffic.excuse_for(reach.start, path))


def _find_new_objection(fleet: Fleet, reach: JourneyReach) -> Reason:
    """Check a journey's consent again. Only its own workload is read, because a full search lists the cluster."""
    start = reach.targets[reach.start]
    try:
        current = fleet.platforms[start.platform].read(start) or start
    except PlatformError as error:
        return Reason(Code.UNREADABLE, f"the opt-in of {short_names(reach.start)} cannot be confirmed: {error}")
    start = replace(current, facts={**start.facts, **current.facts})
    return find_objection(fleet, replace(reach, targets={reach.start: start}))


def _limits(fleet: Fleet, workload: Target) -> OwnerLimits:
    """Return the owner's tolerance. An annotated timeout is meant for one request, and steps have their own."""
    own, of_pods = (workload.facts.get(key) or {} for key in (ANNOTATIONS, TEMPLATE_ANNOTATIONS))
    limits = read_owner_limits(own, of_pods, fleet.context.loaded.settings.safety.max_tolerance)
    return replace(limits, timeout=None)


def _read_own_halt(fleet: Fleet, reach: JourneyReach, fault: Fault) -> Reason:
    """Return a reason if a journey starts in a halted namespace. Unless it is the target's, no guard has read it."""
    start = reach.targets.get(reach.start)
    if start is None or start.scope == fault.target.scope:
        return NO_REASON
    halt = fleet.engine_context.halts.read_now(start.platform, {start.scope} - {""}).halt_for(start.scope)
    return Reason(Code.OTHER, f"it gets no visits: {halt}") if halt else NO_REASON


def _find_halt(fleet: Fleet, targets: Sequence[Target]) -> str:
    if fleet.stopping.is_set():
        return "the process is stopping"
    halts = HaltCheck(fleet.engine_context.halts)
    halts.update(targets)
    return next((halt.text for halt in map(halts.reason, targets) if halt), "")
