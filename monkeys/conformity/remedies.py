"""Build the commands that fix conformity rule violations."""

from __future__ import annotations

import json
from collections.abc import Mapping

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
    pods = replicas_of(target)
    at_once = target.facts.get(AT_ONCE)
    if target.kind != "daemonset" and pods and pods in (1, at_once):
        replaced = "the workload's only pod" if pods == 1 else "all of the workload's pods at the same time"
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
    scalers = autoscalers_of(target.facts) or []
    if scalers:
        scaler = scalers[0]
        section, _, field = scaler.field.partition(".")
        change: Mapping[str, Mapping[str, int]] = {section: {field: count}}
        words = f"set {scaler.field}: {count} in {scaler.kind} {scaler.name}"
        if scaler.may_leave_none:
            return Problem(f"{words}, unless the workload is meant to scale to zero")
        return Problem(words, patch(target, change, scaler.kind.lower(), scaler.name) if scaler.most >= count else "")
    can_run_together = target.kind == "deployment" and (replicas_of(target) or 0) > 1
    remedy = patch(target, {"spec": {"replicas": count}}) if can_run_together else ""
    return Problem(f"set spec.replicas: {count}", remedy)


def _patch(target: Target, change: Json, merge: str, kind: str = "", name: str = "") -> str:
    where = (kind or target.kind, name or target.name, target.scope)
    return kubectl("patch {} {} -n {} --type={} -p {}", *where, merge, json.dumps(change))
