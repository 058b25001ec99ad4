"""Build the commands that fix conformity rule violations."""

import json
from collections.abc import Iterator

from simian_army import Json, Target
from simian_army.core.model.kubernetes.data_loss import DATA_STORE
from simian_army.core.model.kubernetes.workload_facts import AUTOSCALERS, TEMPLATE_FROM, autoscalers_of, minimum_pods
from simian_army.core.util.printed_commands import kubectl
from simian_army.monkeys.conformity.rule import AT_ONCE, REPLICAS, Problem, replicas_of

POD_SPEC = "spec.template.spec"

ROLLOUT = (REPLICAS, AT_ONCE, POD_SPEC)
"""The ``Target.facts`` keys that a rule must request in order to call ``change_pods``."""

SCALING = (REPLICAS, AUTOSCALERS, DATA_STORE)
"""The ``Target.facts`` keys that a rule must request in order to call ``least_pods`` or ``more_pods``."""

_MERGE_KEYS = {"containers": "name", "topologySpreadConstraints": "topologyKey"}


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

    return Problem(f"{detail}; this change replaces the workload's pods", _patch_template(target, change), parts)


def pod_spec_of(target: Target) -> Json:
    """Return the spec of a workload's pod template; empty if it is unknown."""
    spec = target.facts.get(POD_SPEC)
    return spec if isinstance(spec, dict) else {}


def least_pods(target: Target) -> int | None:
    """Return a workload's minimum pod count (its autoscaler's minimum, or else its replicas), or None if unknown."""
    return minimum_pods(replicas_of(target), autoscalers_of(target.facts) or ())


def more_pods(target: Target, count: int) -> Problem:
    """Return the advice and the command for scaling a workload to ``count`` pods.

    A well-known data store is never simply scaled, because each pod would have its own data. Otherwise, the command is
    left out in two cases:

    - The workload has an autoscaler whose maximum is below ``count``, or one that may scale it to zero on purpose.
    - The workload has no autoscaler and is not a multi-replica Deployment. A second pod could damage a workload that
      must run alone, such as a database.
    """
    if store := target.facts.get(DATA_STORE):
        return Problem(
            f"run {count} or more members with {store}'s own replication and failover, or use a managed service, "
            "because plain replicas would each have their own data"
        )
    autoscalers = autoscalers_of(target.facts)
    if not autoscalers:
        can_run_together = target.kind in ("deployment", "rollout") and (replicas_of(target) or 0) > 1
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


def _patch_template(target: Target, change: Json) -> str:
    strategic = {"spec": {"template": {"spec": change}}}
    if target.kind != "rollout":
        return _patch(target, strategic, "strategic")
    if deployment := target.facts.get(TEMPLATE_FROM):
        return _patch(target, strategic, "strategic", "deployment", deployment)
    # Custom resources reject strategic merges, and a merge patch would have to repeat every container in full.
    return _patch(target, list(_operations("/spec/template/spec", pod_spec_of(target), change)), "json")


def _operations(path: str, current: Json, change: Json) -> Iterator[Json]:
    """Translate a strategic merge of the object at ``path`` into JSON patch operations."""
    for field, value in change.items():
        present = current.get(field)
        if present and field in _MERGE_KEYS:
            yield from _list_operations(f"{path}/{field}", present, value, _MERGE_KEYS[field])
        elif isinstance(present, dict) and isinstance(value, dict):
            yield from _operations(f"{path}/{_escape(field)}", present, value)
        elif present != value:
            yield {"op": "add", "path": f"{path}/{_escape(field)}", "value": value}


def _list_operations(path: str, current: list[Json], changes: list[Json], key: str) -> Iterator[Json]:
    names = [entry.get(key) for entry in current]
    for change in changes:
        if change[key] not in names:
            yield {"op": "add", "path": f"{path}/-", "value": change}
            continue
        index = names.index(change[key])
        yield {"op": "test", "path": f"{path}/{index}/{key}", "value": change[key]}
        yield from _operations(f"{path}/{index}", current[index], change)


def _escape(field: str) -> str:
    return field.replace("~", "~0").replace("/", "~1")


def _patch(target: Target, change: object, merge: str, kind: str = "", name: str = "") -> str:
    own_kind = "rollouts.argoproj.io" if target.kind == "rollout" else target.kind  # OpenKruise has Rollouts too
    where = (kind or own_kind, name or target.name, target.scope)
    return kubectl("patch {} {} -n {} --type={} -p {}", *where, merge, json.dumps(change))
