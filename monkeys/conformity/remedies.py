"""Build the commands that fix conformity rule violations."""

from __future__ import annotations

import json

from simian_army import Json, Target
from simian_army.core.kubernetes.workload_facts import AUTOSCALERS, autoscalers_of, minimum_pods
from simian_army.core.printed_commands import kubectl
from simian_army.monkeys.conformity.rule import AT_ONCE, REPLICAS, Problem, replicas_of

ROLLOUT = (REPLICAS, AT_ONCE)
"""The ``Target.facts`` keys that a rule must request in order to call ``change_pods``."""

SCALING = (REPLICAS, AUTOSCALERS)
"""The ``Target.facts`` keys that a rule must request in order to call ``least_pods`` or ``more_pods``."""


def patch(target: Target, change: Json, kind: str = "", name: str = "") -> str:
    """Return the command that applies ``change`` to the target, or to another object in its namespace.

    The command uses a JSON merge patch, so a list in ``change`` replaces the existing list.
    """
    return _patch(target, change, "merge", kind, name)


def change_pods(target: Target, detail: str, change: Json, parts: tuple[str, ...] = ()) -> Problem:
    """Return a ``Problem`` whose fix is a `kubectl patch` command that merges ``change`` into the pod template.

    ``parts`` lists the paths of the offending fields. The patch is a strategic merge, so list entries are appended or
    merged by name.

    Applying the patch triggers a rollout. The command is omitted if that rollout would replace the only pod, or all
    pods simultaneously, because that causes downtime and may lose data.
    """
    replicas = replicas_of(target)
    replaced_together = target.facts.get(AT_ONCE)  # how many pods a rollout removes before new ones are ready
    replaces_every_pod = replicas and replicas in (1, replaced_together)
    causes_downtime = target.kind != "daemonset" and replaces_every_pod
    if causes_downtime:
        replaced = "the workload's only pod" if replicas == 1 else "all of the workload's pods at the same time"
        return Problem(f"{detail}; this change replaces {replaced}, so plan for downtime", parts=parts)

    remedy = _patch(target, {"spec": {"template": {"spec": change}}}, "strategic")
    return Problem(f"{detail}; this change replaces the workload's pods", remedy, parts)


def least_pods(target: Target) -> int | None:
    """Return a workload's minimum pod count (its autoscaler's minimum, or else its replicas), or None if unknown."""
    return minimum_pods(replicas_of(target), autoscalers_of(target.facts) or ())


def more_pods(target: Target, count: int) -> Problem:
    """Return the advice and the command for scaling a workload to ``count`` pods.

    The command is left out in two cases:

    - The workload has an autoscaler whose maximum is below ``count``, or one that may scale it to zero on purpose.
    - The workload has no autoscaler and is not a multi-replica Deployment. A second pod could damage a workload that
      must run alone, such as a database.
    """
    autoscalers = autoscalers_of(target.facts)
    if not autoscalers:
        can_run_together = target.kind == "deployment" and (replicas_of(target) or 0) > 1
        remedy = patch(target, {"spec": {"replicas": count}}) if can_run_together else ""
        return Problem(f"set spec.replicas: {count}", remedy)

    autoscaler = autoscalers[0]
    advice = f"set {autoscaler.field}: {count} in {autoscaler.kind} {autoscaler.name}"
    if autoscaler.may_leave_none:
        return Problem(f"{advice}, unless the workload is meant to scale to zero")
    if autoscaler.most < count:
        return Problem(advice)

    section, _, field = autoscaler.field.partition(".")  # such as spec.minReplicas
    return Problem(advice, patch(target, {section: {field: count}}, autoscaler.kind.lower(), autoscaler.name))


def _patch(target: Target, change: Json, merge: str, kind: str = "", name: str = "") -> str:
    where = (kind or target.kind, name or target.name, target.scope)
    return kubectl("patch {} {} -n {} --type={} -p {}", *where, merge, json.dumps(change))
