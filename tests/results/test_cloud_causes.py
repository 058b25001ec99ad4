"""The causes of failures on AWS. The messages are AWS's, as its troubleshooting pages and users' reports quote them."""

import pytest

from simian_army.core.evidence.cloud_problems import CloudProblems, StoppedTask
from simian_army.core.evidence.fault_evidence import FaultEvidence, WorkloadEvidence
from simian_army.results.explain.causes import find_causes
from simian_army.results.verdict.rules import decide

SERVICE = "123456789012/eu-west-1/Service/shop/web"


def cause_of(problems: CloudProblems) -> str:
    evidence = FaultEvidence((WorkloadEvidence(SERVICE, "target", "late", cloud_problems=problems),))
    (cause,) = find_causes(evidence, decide(evidence))
    return cause.code


@pytest.mark.parametrize(
    ("message", "code"),
    [
        ("The image id '[ami-0de1e7ed]' does not exist. Launching EC2 instance failed.", "missing-image"),
        ("The key pair 'ops' does not exist. Launching EC2 instance failed.", "missing-config"),
        ("The security group 'sg-1' does not exist in VPC 'vpc-1'.", "missing-config"),
        ("We currently do not have sufficient m5.large capacity in the Availability Zone you requested", "no-room"),
        ("Could not launch Spot Instances. UnfulfillableCapacity - Unable to fulfill capacity", "no-room"),
        ("ResourceInitializationError: unable to pull secrets or registry auth: ResourceNotFound", "missing-config"),
        ("unable to pull secrets or registry auth: unable to retrieve ecr registry auth", "missing-image"),
        ("You have requested more vCPU capacity than your current vCPU limit of 32 allows", "quota"),
        ("You've reached your quota for maximum Fleet Requests for this account.", "quota"),
        ("(service web) was unable to place a task. Reason: You've reached the limit on the number of tasks", "quota"),
        ("(service web) was unable to place a task. Reason: ResourceInitializationError: unable to pull", "unknown"),
        ("(service web) was unable to place a task because your account is currently blocked.", "unknown"),
    ],
)
def test_launch_error_has_a_cause(message: str, code: str) -> None:
    assert cause_of(CloudProblems(launch_error=message)) == code


@pytest.mark.parametrize(("exits", "code"), [(1, "unknown"), (2, "crash-loop")])
def test_repeated_exits_are_a_crash_loop(exits: int, code: str) -> None:
    task = StoppedTask("1", 0.0, "exited", "Essential container in task exited", is_new=True, exit_code=137)
    assert cause_of(CloudProblems(stopped_tasks=(task,) * exits)) == code
