"""Find the callers that a run cannot measure, and the command that would change that."""

from collections.abc import Mapping, Sequence
from functools import partial

from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.entities import Decision, Fault, Fix, Target
from simian_army.core.model.journeys import visited_callers
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.plugins.protocols import ConfiguredMonkey, Scene
from simian_army.core.util.printed_commands import kubectl
from simian_army.core.util.values import replace
from simian_army.engine.check import allows_fault
from simian_army.engine.context import CheckContext
from simian_army.engine.decisions.advice import CommandBuilder, changes
from simian_army.engine.decisions.guards import ask_guards, denials
from simian_army.engine.witnesses import CHECK


def opt_in_denial(
    context: CheckContext, monkey: ConfiguredMonkey, fault: Fault, pods: Sequence[Target]
) -> Decision | None:
    """Return a denial unless all these pods of one caller have opted in to the latency fault."""
    guards = [guard for guard in context.guards if guard.name == "opt-in"]
    for pod in pods:
        scene = Scene(
            context.clock.now(),
            context.fleet,
            monkey.use,
            monkey.name,
            replace(fault, target=pod),
            by_hand=monkey.by_hand,
        )
        if denied := denials(ask_guards(guards, scene)):
            remedy = changes(pod, denied, CommandBuilder())[0].change
            return _denial(f"it has not opted in to {fault.kind}", remedy)
    return None


def route_denials(
    context: CheckContext, monkey: ConfiguredMonkey, fault: Fault, paths: CallPaths
) -> Mapping[str, Decision]:
    """Return a denial for each caller that no route of its own or of its callers, and no journey, would measure."""
    gaps = context.find_unmeasured(paths, partial(allows_fault, context, monkey, fault))
    denied = dict[str, Decision]()
    visited = visited_callers(context.find_journeys(), paths)
    for group, gap in gaps.items():
        if group in visited:
            continue
        command = ""
        if caller := _caller_to_annotate(group, gaps, paths):
            namespace, kind, name = caller.split("/", 2)
            command = kubectl("annotate {} {} --namespace {} simian-army/request=/PATH", kind.lower(), name, namespace)
        denied[group] = _denial(f"it cannot be measured: {gap}", command)
    return denied


def _caller_to_annotate(group: str, gaps: Mapping[str, Reason], paths: CallPaths) -> str:
    """Return the workload that lacks only a route to measure a caller: itself, or else its nearest HTTP caller."""
    without_route = [name for name, gap in gaps.items() if gap.code is Code.NO_ROUTE]
    if gaps[group].code is not Code.NOT_HTTP:
        return group if group in without_route else ""
    return next((name for name in without_route if (path := paths.path_from(name)) and group in path.via), "")


def baseline_denial() -> Decision:
    """Return the denial for a caller whose routes failed before anything was changed."""
    advice = "check the caller's simian-army/request annotation, and that the agent can reach the caller's cluster IP"
    reason = "it cannot be measured: no route succeeded before the redirection"
    return Decision(CHECK, allowed=False, reason=reason, fix=Fix("other", advice))


def no_callers_denial(service: Target) -> Decision:
    """Return the denial for a Service that has no known caller with running pods."""
    annotation = f"simian-army/dependencies={service.name}"
    command = kubectl("annotate deployment CALLER --namespace {} {}", service.scope, annotation)
    return _denial(
        "no running caller is known; declare any caller that has the address in a Secret or its code", command
    )


def _denial(reason: str, command: str) -> Decision:
    return Decision(CHECK, allowed=False, reason=reason, fix=Fix("command", value=command) if command else None)
