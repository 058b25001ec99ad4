"""Find out whether a run would measure any client of a fault's target."""

from collections.abc import Collection
from functools import partial

from simian_army.app.callers import caller_traffic, pod_source
from simian_army.app.cluster import kubernetes_of
from simian_army.app.components import Fleet
from simian_army.app.journey_traffic import journey_traffic
from simian_army.core.events.event import Run
from simian_army.core.model.entities import Fault
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import SimianError
from simian_army.core.util.text import join_first
from simian_army.engine.select import new_run
from simian_army.measuring.run_measurements import RunMeasurements
from simian_army.platforms.kubernetes.counted_workloads import read_counted_workloads
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.results.base.phrases import short_names

NAMED = 3


def find_blind_spot(fleet: Fleet, monkey: ConfiguredMonkey, fault: Fault, responding: Collection[str] | None) -> str:
    """Return why no route or counter of a client would be measured; empty if one would. This sends no test request.

    After the baseline, ``responding`` names the workloads whose routes succeeded.
    """
    if responding:
        return ""
    cluster = kubernetes_of(fleet.platforms)
    if cluster is None:
        return "no Kubernetes cluster is configured, so no caller is known"

    context = fleet.engine_context
    run = new_run(context, monkey, context.clock.now())
    obstacles = ["no route succeeded before the fault"]
    if responding is None:
        to_callers = partial(caller_traffic, fleet, cluster, pod_source(fleet, cluster))
        idle = RunMeasurements(context, lambda *_: None, lambda *_: None, to_callers, partial(journey_traffic, fleet))
        routes = idle.find_routes(run, fault)
        if any(not isinstance(route, Reason) and route.unit != "connections" for route in routes):
            return ""
        gaps = [route for route in routes if isinstance(route, Reason)]
        # That the target's own Service gets no requests goes without saying.
        obstacles = [short_names(gap.text) for gap in gaps if gap.seen or gap.code is not Code.NO_ROUTE]
        obstacles = obstacles or ["no caller is known"]

    try:
        if context.reads_counters(fault) and _has_counted_client(fleet, cluster, run, fault):
            return ""
    except SimianError as error:
        obstacles.insert(0, f"the counters cannot be read ({error})")
    return join_first(obstacles, NAMED, "; ")


def _has_counted_client(fleet: Fleet, cluster: Kubernetes, run: Run, fault: Fault) -> bool:
    from simian_army.app.reading_planner import ReadingPlanner  # only counters need this

    planner = ReadingPlanner(fleet, cluster, partial(pod_source, fleet, cluster), fleet.counters())
    plan = planner.plan(run, fault, (), None, run.at.timestamp())
    is_external = fleet.kinds.criteria(fault).is_external  # then the affected workloads are the callers
    clients = {reading.subject.workload for reading in plan.readings} if is_external else plan.callers
    workloads = read_counted_workloads(cluster, clients)
    found = planner.counters.find_series(list(workloads.values()))
    return any(series.services or series.has_progress for series in found.values())
