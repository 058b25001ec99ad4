"""Name the cause of an Auto Scaling group's or ECS service's failure, and the AWS command to run next."""

import re
from collections.abc import Iterator, Sequence

from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.cloud_problems import CloudProblems, StoppedTask
from simian_army.core.evidence.fault_evidence import WorkloadEvidence
from simian_army.core.model.kubernetes.pods import PodReport
from simian_army.core.util.printed_commands import aws, kubectl
from simian_army.results.base.explanation import Advice
from simian_army.results.base.phrases import short_names

_WORKLOAD = re.compile(r"\d{12}/(?P<region>[a-z0-9-]+)/(?:AutoScalingGroup/(?P<group>.+)|Service/([^/]+)/([^/]+))")

# AWS gives these details only as text. If it rewords them, the cause becomes unknown, and the message is still quoted.
_MESSAGES = (
    (CauseCode.OUT_OF_MEMORY, re.compile(r"^OutOfMemory")),
    (CauseCode.MISSING_IMAGE, re.compile(r"CannotPullContainerError|(?:image id|AMI ID) \S+ does not exist")),
    (CauseCode.MISSING_CONFIG, re.compile(r"(?:key pair|security group) .*does not exist", re.IGNORECASE)),
    (CauseCode.MISSING_IMAGE, re.compile(r"unable to retrieve ecr registry auth|pull registry auth from Amazon ECR")),
    (CauseCode.MISSING_CONFIG, re.compile(r"unable to pull secrets|Fetching secret data")),
    (CauseCode.QUOTA, re.compile(r"vCPU limit|instance limit|reached (?:the limit|your quota)|LimitExceeded")),
    (
        CauseCode.NO_ROOM,
        re.compile(r"(?:[Ii]nsufficient|not have sufficient) ?\S* ?[Cc]apacity|Capacity is unavailable"),
    ),
    (CauseCode.NO_ROOM, re.compile(r"UnfulfillableCapacity|no Spot capacity available")),
    (CauseCode.NO_ROOM, re.compile(r"no container instance met all of its requirements")),
)

_ADVICE = {
    CauseCode.OUT_OF_MEMORY: "Raise the task's memory, or reduce its memory use",
    CauseCode.MISSING_IMAGE: "Restore the image or access to it, or correct the reference to it",
    CauseCode.MISSING_CONFIG: "Restore the key pair or security group, or correct the launch template",
    CauseCode.QUOTA: "Raise the account's quota in Service Quotas",
    CauseCode.NO_ROOM: "Add capacity, or allow more instance types and zones",
    CauseCode.CRASH_LOOP: "Find the error in the log of the stopped task",
    CauseCode.READINESS_PROBE: "Find out why the health check fails",
    CauseCode.LIVENESS_PROBE: "Make the health check independent of load and dependencies, or give it more time",
    CauseCode.LIFECYCLE_HOOK: "Find out why the hook's handler does not complete the lifecycle action",
}
_SERVICE_ADVICE = {**_ADVICE, CauseCode.MISSING_CONFIG: "Restore the secret, or the execution role's access to it"}


def cloud_causes(workload: WorkloadEvidence, problems: CloudProblems) -> Iterator[FailureCause]:
    """Yield what AWS reported about a workload that crashed or did not recover, the most direct evidence first."""
    tasks = problems.stopped_tasks if workload.crashed else [each for each in problems.stopped_tasks if each.is_new]
    for task in tasks if workload.crashed else reversed(tasks):
        text = describe_stop(task)
        yield FailureCause(workload.name, _stop_code(task, tasks), f"{text[0].upper()}{text[1:]}.", resource=task.id)
    if workload.crashed:
        return

    if message := problems.launch_error.rstrip(". "):
        yield FailureCause(workload.name, _code_of(message), f"AWS could not start a replacement: {message}.")
    for target in problems.unhealthy_targets:
        text = f"{target.id} is running, but fails its load balancer's health check ({target.description})."
        yield FailureCause(workload.name, CauseCode.READINESS_PROBE, f"Its member {text}", resource=target.target_group)
    for instance in problems.in_launch_hook:
        text = f"The new instance {instance} is still waiting for a lifecycle hook (Pending:Wait)."
        yield FailureCause(workload.name, CauseCode.LIFECYCLE_HOOK, text)


def describe_stop(task: StoppedTask) -> str:
    """Return a clause that names a failed task, and quotes ECS's reason."""
    subject = f"the new task {task.id}" if task.is_new else f"task {task.id}"
    reason = task.reason.rstrip(". ")
    if task.failure == "not started":
        return f"{subject} could not start: {reason}"
    if task.failure == "unhealthy":
        return f"{subject} was stopped by ECS: {reason}"
    if task.exit_code is None:
        return f"{subject} crashed: {reason}"
    return f"{subject} crashed: container {task.container} exited with code {task.exit_code} ({reason})"


def cloud_advice(cause: FailureCause) -> list[Advice]:
    """Return the next step for an Auto Scaling group or ECS service; empty for any other workload."""
    match = _WORKLOAD.fullmatch(cause.workload)
    if match is None:
        return []
    region, group, cluster, service = match.groups()
    if cause.resource.startswith("arn:"):
        command = aws("elbv2 describe-target-health --region {} --target-group-arn {}", region, cause.resource)
    elif cause.resource:
        command = aws("ecs describe-tasks --region {} --cluster {} --tasks {}", region, cluster, cause.resource)
    elif group:
        command = aws("autoscaling describe-scaling-activities --region {} --auto-scaling-group-name {}", region, group)
    else:
        command = aws("ecs describe-services --region {} --cluster {} --services {}", region, cluster, service)
    advice = _ADVICE if group else _SERVICE_ADVICE
    return [Advice(advice.get(cause.code, f"Check what AWS reports about {short_names(cause.workload)}"), command)]


def cloud_notes(workloads: Sequence[WorkloadEvidence]) -> Iterator[str]:
    """Yield what could not be checked on AWS, and the crashes and failed launches that did not affect the result."""
    for workload in workloads:
        problems = workload.cloud_problems or CloudProblems()
        yield from (f"Not checked: {gap}." for gap in problems.gaps)
        if problems.launch_error and workload.recovery != "late":
            yield f"A launch failed during the run: {problems.launch_error.rstrip('. ')}."
        is_in_verdict = workload.crashed or workload.unexplained_restart
        if problems.stopped_tasks and workload.recovery == "in time" and not is_in_verdict:
            why = "tasks were crashing before the fault" if problems.was_crashing else "the service recovered"
            yield f"Ignored because {why}: {describe_stop(problems.stopped_tasks[-1])}."


def to_declare_callers(pods: PodReport | None) -> list[Advice]:
    """Return how to declare a database's callers, if none was found."""
    if pods is None or not pods.uncalled_host:
        return []
    annotation = f"simian-army/dependencies={pods.uncalled_host}"
    text = "No callers were found. Secrets, proxies and DNS aliases hide them, so declare each one"
    return [Advice(text, kubectl("annotate deployment NAME --namespace NAMESPACE {}", annotation))]


def _stop_code(task: StoppedTask, tasks: Sequence[StoppedTask]) -> CauseCode:
    if task.failure == "unhealthy":
        return CauseCode.READINESS_PROBE if task.is_new else CauseCode.LIVENESS_PROBE
    code = _code_of(task.reason)  # exit code 137 alone does not prove a lack of memory
    is_repeated = task.is_new and sum(other.is_new and other.failure == "exited" for other in tasks) > 1
    return CauseCode.CRASH_LOOP if code is CauseCode.UNKNOWN and task.failure == "exited" and is_repeated else code


def _code_of(message: str) -> CauseCode:
    return next((code for code, pattern in _MESSAGES if pattern.search(message)), CauseCode.UNKNOWN)
