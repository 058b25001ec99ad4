"""Advise how to measure what users see, after a pass that measured nothing."""

from collections.abc import Mapping

from simian_army.core.events.event import BY_INJECT
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import WORKLOAD_KINDS, group_as_target
from simian_army.core.util.printed_commands import kubectl
from simian_army.results.base.advice import TO_MEASURE
from simian_army.results.base.explanation import Advice
from simian_army.results.base.phrases import short_names
from simian_army.results.base.run_record import FaultRecord, RunRecord

MOST_COMMANDS = 3

_BALANCER_METRICS = Advice(
    "To measure the requests that a load balancer counts, set `platforms.aws.load_balancer_metrics: true`"
)
_NO_REDIRECT = Advice(
    "To measure requests, name a route that does not redirect, in the annotation `simian-army/request` or in the probe"
)
_BY_OBSTACLE = {
    Code.OUTSIDE_CLUSTER: Advice(
        "To measure requests, run the fault inside the cluster, for example with `kubectl simian`. If this machine "
        "is on the cluster's network, set `platforms.kubernetes.cluster_network: true`"
    ),
    Code.BASELINE_FAILED: Advice(
        "To measure requests, let the agent reach the Service, and use a route that responds without a login"
    ),
    Code.CALLER_NOT_OPTED_IN: Advice("To measure a caller, give it the same opt-in label as the target"),
    Code.NO_ROUTE: Advice("To measure requests, annotate an opted-in caller with `simian-army/request=/PATH`"),
    Code.ROUTE_FAILING: Advice("To measure requests, fix the route that was already failing, and run the fault again"),
    Code.JOURNEY_FAILING: Advice(
        "To measure visits, correct the journey, and try it with `simian check --journey NAME`"
    ),
    Code.INVALID_PATH: Advice("To measure requests, correct the path in the annotation"),
}


def advise_measuring(run: RunRecord) -> list[Advice]:
    """Return the steps that would get the run's next result measured."""
    probes = [probe for evidence in run.evidence for probe in evidence.probes]
    protocols = {probe.workload: probe.other_protocol for probe in probes if probe.only_connects and probe.workload}
    without_route = sorted(workload for workload, protocol in protocols.items() if not protocol)
    steps = [_to_name_route(workload) for workload in without_route[:MOST_COMMANDS]]
    steps += _to_measure_through_callers(run, {name: protocol for name, protocol in protocols.items() if protocol})
    if any(probe.only_redirects for probe in probes):
        steps.append(_NO_REDIRECT)
    obstacles = [reason.code for reason in run.unmeasured if not reason.workload]
    steps += dict.fromkeys(_BY_OBSTACLE[code] for code in obstacles if code in _BY_OBSTACLE)
    if run.entry == BY_INJECT and any(map(_may_have_unread_balancer, run.injected)):
        return [_BALANCER_METRICS]
    if steps or run.unmeasured:
        return steps
    if run.entry != BY_INJECT:
        return [TO_MEASURE]
    if any(fault.platform != "kubernetes" for fault in run.injected):
        return [Advice("To measure what users see, use a monkey or a game day with an `http` probe")]
    return (
        [Advice("To measure what users see, run `simian inject` on the target without --no-measure or --retest")]
        if not probes
        else []
    )


def _may_have_unread_balancer(fault: FaultRecord) -> bool:
    is_group_or_service = "/AutoScalingGroup/" in fault.group or "/Service/" in fault.group
    return fault.platform == "aws" and is_group_or_service and not fault.reads_counters


def _to_name_route(workload: str) -> Advice:
    return _with_annotation(
        f"Only connections to {short_names(workload)} were tested. To measure requests, name a route", workload
    )


def _to_measure_through_callers(run: RunRecord, protocols: Mapping[str, str]) -> list[Advice]:
    """Point to the nearest caller that could have a route. ``protocols`` has the targets that do not speak HTTP."""
    facts = "".join(
        f"{short_names(workload)} speaks {protocol}. " for workload, protocol in list(protocols.items())[:1]
    )
    if caller := next((reason.workload for reason in run.unmeasured if reason.workload), ""):
        text = f"{facts}To measure requests, name a route of the caller {short_names(caller)} that uses the target"
        return [_with_annotation(text, caller)]
    if protocols or any(reason.code is Code.NOT_HTTP for reason in run.unmeasured):
        return [Advice(f"{facts}To measure requests, name a route of an HTTP caller, or describe a journey")]
    return []


def _with_annotation(text: str, workload: str) -> Advice:
    target = group_as_target(workload)
    if target.kind not in WORKLOAD_KINDS:
        return Advice(f"{text} in the annotation `simian-army/request` on its Service")
    command = "annotate --overwrite {} {} -n {} simian-army/request=/PATH"
    return Advice(text, kubectl(command, target.kind, target.name, target.scope))
