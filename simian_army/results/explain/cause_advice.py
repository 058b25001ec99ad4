"""The next steps that follow from the cause of a failure."""

from collections.abc import Sequence

from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.model.entities import Target
from simian_army.core.model.targets import group_as_target
from simian_army.core.util.printed_commands import is_kind, kubectl, simian
from simian_army.core.util.values import replace
from simian_army.results.base.advice import RECORD_CAUSE
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.phrases import short_names
from simian_army.results.explain.cloud_causes import cloud_advice

_POD_ADVICE = {
    CauseCode.NO_ROOM: "Add nodes, or relax the pod's resource requests or placement rules",
    CauseCode.MISSING_IMAGE: "Push the image, or correct its name or pull secret",
    CauseCode.MISSING_CONFIG: "Restore the Secret or ConfigMap, or correct the pod's reference to it",
    CauseCode.READINESS_PROBE: "Find out from the pod's events why the probe fails",
    CauseCode.OUT_OF_MEMORY: "Raise the container's memory limit, or reduce its memory use",
    CauseCode.LIVENESS_PROBE: "Make the liveness probe independent of dependencies, or give it more time",
}
"""The step that goes with `kubectl describe pod`."""

_REQUEST_ADVICE = {
    CauseCode.CUT_AT_SHUTDOWN: (
        "Make {} keep serving until its traffic has drained, for example with a preStop sleep",
        "shutdown",
    ),
    CauseCode.READY_TOO_EARLY: ("Make the readiness probe of {} fail until it can serve requests", "startup"),
    CauseCode.DEPENDENCY_HANG: (
        "Give {} a timeout and a fallback for this dependency, or shorten its timeout",
        "dependency",
    ),
    CauseCode.OPTIONAL_DEPENDENCY: ("Give {} a fallback, or no longer declare this dependency optional", "dependency"),
    CauseCode.NO_RECONNECT: ("Make {} reconnect after a connection has failed", "dependency"),
    CauseCode.SHARED_LOCK: ("Make the locks of {} expire, as `idle_in_transaction_session_timeout` does", ""),
    CauseCode.FAILOVER: ("Shorten the failover, or make the clients of {} retry until it is over", ""),
    CauseCode.OVERLOAD: ("Give {} enough replicas or capacity to lose a pod", ""),
    CauseCode.BROKEN_REPLACEMENT: (
        "Make the readiness probe of {} fail until it can serve requests, and if new pods never can, fix them",
        "startup",
    ),
    CauseCode.STALE_ADDRESS: ("Make {} resolve its dependency's name again, and reconnect, after an error", ""),
    CauseCode.READINESS_DEPENDENCY: ("Make the readiness probe of {} independent of its dependencies", "dependency"),
    CauseCode.SHORT_TIMEOUT: ("Give {} a fallback, or raise its timeout if this delay is realistic", ""),
    CauseCode.QUEUEING: ("Enlarge the connection or worker pool of {}, or make it shed load", ""),
    CauseCode.SERIAL_CALLS: ("Make fewer calls or retries in {}, or make the calls in parallel", ""),
    CauseCode.UNKNOWN: ("Make {} cope with a slow or lost dependency", "dependency"),
}
"""For each cause of failed requests, what to change, and the part of ``simian test`` that prints the fix."""

_DEPENDENCY_FLAWS = (
    CauseCode.CUT_AT_SHUTDOWN,
    CauseCode.READY_TOO_EARLY,
    CauseCode.FAILOVER,
    CauseCode.OVERLOAD,
    CauseCode.BROKEN_REPLACEMENT,
)
"""The causes of a caller's failure that are flaws of its dependency."""

END_OUTAGE = "End the outage first, if it continues. The fault is over, so there is nothing to revert"
"""Nothing measures an outage after its run, so this step is dropped once the failure has been analysed."""

_KINDS_WITH_LOGS = ("deployment", "statefulset", "daemonset")
"""kubectl cannot find a custom resource's pods."""


def advice_for(cause: FailureCause, *, for_owner: bool = False) -> list[Advice]:
    """Return what to do about a failure, most useful first. ``for_owner`` omits the commands that need an operator."""
    workload = group_as_target(cause.workload)
    if cause.code in _REQUEST_ADVICE and (cause.is_caller or cause.code is not CauseCode.UNKNOWN):
        return [
            *_request_steps(cause, with_tests=not for_owner),
            *_annotation_steps(cause, workload),
            *_log_steps(cause, workload),
        ]
    if not workload.name or "/" in workload.name or not is_kind(workload.kind):  # AWS group names have more parts
        return cloud_advice(cause)

    namespace = workload.scope
    if cause.code is CauseCode.QUOTA:
        quota = kubectl("describe resourcequota --namespace {}", namespace)
        return [Advice("Raise the quota, or adjust the resources of the namespace's pods", quota)]
    if cause.code is CauseCode.ADMISSION:
        events = kubectl("get events --namespace {} --field-selector reason=FailedCreate", namespace)
        return [Advice("Make the pod template comply with the policy, or fix the policy or its webhook", events)]
    if not cause.pod:
        describe = kubectl("describe {} {} --namespace {}", workload.kind, workload.name, namespace)
        return [Advice(f"Check whether the {workload.kind} {namespace}/{workload.name} is healthy now", describe)]

    steps = [_events_step(cause, namespace)] if cause.was_restarted else _pod_steps(cause, namespace)
    return (
        [*steps, _liveness_step(cause.workload)] if cause.code is CauseCode.LIVENESS_PROBE and not for_owner else steps
    )


def to_end_outage(names: Sequence[str]) -> Advice:
    """Return the first step for an outage that outlasted the run in these workloads, if any are known."""
    workload = group_as_target(names[0]) if names else None
    if workload is None or not workload.name or "/" in workload.name or not is_kind(workload.kind):
        return Advice(END_OUTAGE)
    pods = kubectl("get pods --namespace {} --sort-by .metadata.creationTimestamp", workload.scope)
    return Advice(f"{END_OUTAGE}; start with the newest pods", pods)


def with_pending_analyses(explanation: Explanation, pending: Sequence[Advice]) -> Explanation:
    """Replace the step that asks for a cause with the ``pending`` ones. Without any, drop ``END_OUTAGE`` too."""
    steps = [step for step in explanation.next if step.text != RECORD_CAUSE]
    if not pending:
        steps = [step for step in steps if not step.text.startswith(END_OUTAGE)]
    return replace(explanation, next=(*steps, *pending))


def advice_for_user_errors(name: str) -> list[Advice]:
    """Return the step for a workload whose real requests failed, because counters show no cause."""
    workload = group_as_target(name)
    if workload.kind not in _KINDS_WITH_LOGS:
        return []
    logs = kubectl("logs {} --namespace {} --all-containers", f"{workload.kind}/{workload.name}", workload.scope)
    return [Advice(f"Look for the errors in the logs of {short_names(name)}", logs)]


def _pod_steps(cause: FailureCause, namespace: str) -> list[Advice]:
    pod = cause.pod.partition("/")[2]
    logs = kubectl("logs {} --namespace {} --container {}", pod, namespace, cause.container)
    crash_log = Advice("Find the error in the log of the crashed container", logs and f"{logs} --previous")
    if cause.code is CauseCode.CRASH_LOOP:
        return [crash_log]
    if cause.code is CauseCode.STALLED_WORKER:
        all_logs = kubectl("logs {} --namespace {} --all-containers", pod, namespace)
        return [Advice("If jobs were waiting, find out from the worker's log why it did not resume", all_logs)]

    describe = kubectl("describe pod {} --namespace {}", pod, namespace)
    steps = [Advice(_POD_ADVICE.get(cause.code, "Check the pod's state and events"), describe)]
    if cause.code is CauseCode.READINESS_PROBE:
        steps.append(Advice("Read the container's log", logs))
    if cause.code is CauseCode.UNKNOWN and cause.container:
        steps.insert(0, crash_log)
    return steps


def _events_step(cause: FailureCause, namespace: str) -> Advice:
    """Return the step for a pod that no longer exists. Its Events outlive it, unlike its logs."""
    selector = f"involvedObject.name={cause.pod.partition('/')[2]}"
    events = kubectl("get events --namespace {} --field-selector {}", namespace, selector)
    return Advice(_POD_ADVICE.get(cause.code, "Check the pod's events"), events)


def _liveness_step(workload: str) -> Advice:
    if test := _test_command(workload, "dependency"):
        return Advice("Test whether a failing dependency makes the probe fail", test)
    return Advice("Check the probe against the `liveness-probe` rule", simian("conform {}", short_names(workload)))


def _request_steps(cause: FailureCause, *, with_tests: bool) -> list[Advice]:
    text, test = _REQUEST_ADVICE[cause.code]
    test, retry_test = (test, "dependency") if with_tests else ("", "")
    if not cause.is_caller or cause.code not in _DEPENDENCY_FLAWS:
        return [_step(text, cause.workload, test)]
    retry = _step("Make {} retry, or fall back, while its dependency fails", cause.workload, retry_test)
    has_fix = cause.dependency and cause.code is not CauseCode.FAILOVER
    return [_step(text, cause.dependency, test), retry] if has_fix else [retry]


def _annotation_steps(cause: FailureCause, workload: Target) -> list[Advice]:
    """Even a sound failover makes requests wait or fail for a while, which only the owner can accept."""
    if cause.code is not CauseCode.FAILOVER:
        return []
    annotations = "`simian-army/timeout` or `simian-army/tolerance`"
    return [Advice(f"If this delay is acceptable, annotate {workload.scope}/{workload.name} with {annotations}")]


def _log_steps(cause: FailureCause, workload: Target) -> list[Advice]:
    logs = "logs {} --namespace {} --all-containers"
    if cause.was_restarted:
        return []
    if cause.pod:
        namespace, _, pod = cause.pod.partition("/")
        return [Advice(f"Read the logs of {pod}", kubectl(logs, pod, namespace))]
    # A stopped pod's logs are gone, but its caller's are not.
    if (cause.is_caller or cause.code is CauseCode.OVERLOAD) and workload.kind in _KINDS_WITH_LOGS:
        text = "Read the caller's logs" if cause.is_caller else "Read the logs of a remaining pod"
        return [Advice(text, kubectl(logs, f"{workload.kind}/{workload.name}", workload.scope))]
    return []


def _step(text: str, workload: str, test: str) -> Advice:
    change = text.format(short_names(workload))
    command = _test_command(workload, test) if test else ""
    return Advice(f"{change}. To check that on a test pod, run", command) if command else Advice(change)


def _test_command(workload: str, test: str) -> str:
    """Return the command that runs one part of ``simian test``; empty if the workload's kind can have no test pod."""
    can_be_tested = group_as_target(workload).kind in ("deployment", "rollout")
    return simian("test {} --only {}", short_names(workload), test) if can_be_tested else ""
