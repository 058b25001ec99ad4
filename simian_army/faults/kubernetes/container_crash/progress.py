"""Read from a pod's status how far a crash has got."""

import re
from collections.abc import Mapping
from datetime import datetime
from typing import Literal

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.crash_program import KILLED, WAKE_SECONDS, ExitCode
from simian_army.core.util.text import one_line
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.containers import container_status
from simian_army.faults.kubernetes.common.objects import is_terminating, items_at, value_at
from simian_army.faults.kubernetes.container_crash.ephemeral_container import (
    START_WITHIN,
    CrashPlan,
    RunAs,
    deadline_of,
)

STATUS_LAG = 10
"""Seconds allowed for the kubelet to report a change, and for its clock to differ from ours."""

_START_ERROR = 128  # higher exit codes mean that the program was killed, possibly after it set the limit
_REFUSALS: Mapping[int, str] = {
    ExitCode.WRONG_PROCESS: "PID 1 is not the container's main process, as in a shared or host process namespace",
    ExitCode.TOO_LATE: f"it did not start within {START_WITHIN} s",
    ExitCode.NOT_PERMITTED: "the kernel or a security module denied it access to the main process",
}


class Progress(Value):
    """The state of a crash. ``retry_as`` is set while a second attempt is due.

    - ``pending``: the program may still act.
    - ``survived``: the container still runs, although its CPU limit is, or may be, zero.
    - ``no effect``: the program crashed nothing, and left no limit behind.
    """

    state: Literal["pending", "crashed", "survived", "no effect"]
    detail: str
    retry_as: RunAs | None = None


def read_progress(pod: Json, plan: CrashPlan, now: datetime) -> Progress:
    """Return the state of the latest attempt."""
    specs = {spec["name"]: spec for spec in items_at(pod, ("spec", "ephemeralContainers"))}
    name = plan.retry_name if plan.retry_name in specs else plan.name
    if name not in specs:
        return Progress("no effect", "the pod has no crash program")
    if is_terminating(pod):
        return Progress("no effect", "the pod is being deleted")

    statuses = {status["name"]: status for status in items_at(pod, ("status", "ephemeralContainerStatuses"))}
    program = value_at(statuses, (name, "state")) or {}
    exit_code = value_at(program, ("terminated", "exitCode"))
    overdue = now.timestamp() - deadline_of(specs[name]) - STATUS_LAG
    if exit_code is None and "running" not in program:
        detail = f"the crash program has not started ({describe_state(program)})"
        return Progress("pending" if overdue < 0 else "no effect", detail)
    if exit_code is not None and exit_code != ExitCode.SURVIVED and exit_code <= _START_ERROR:
        return _refusal(program["terminated"], may_retry=name == plan.name and overdue < 0)
    return _effect(container_status(pod, plan.container), plan, exit_code, is_overdue=overdue >= WAKE_SECONDS)


def describe_state(state: Json) -> str:
    """Describe a container's ``state`` or ``lastState``. Its message is omitted, because it may hold the log."""
    if ended := state.get("terminated"):
        return f"{ended.get('reason') or 'terminated'}, exit code {ended.get('exitCode')}"
    return "running" if "running" in state else str(value_at(state, ("waiting", "reason")) or "no status")


def _refusal(ended: Json, *, may_retry: bool) -> Progress:
    message = str(ended.get("message") or "").strip()
    ids = re.fullmatch(r"([0-9]{1,10}):([0-9]{1,10})", message)
    if ended["exitCode"] == ExitCode.WRONG_USER and ids:
        detail = f"the crash program changed nothing, because it must run as user {ids[1]} and group {ids[2]}"
        return Progress("no effect", detail, RunAs(int(ids[1]), int(ids[2])) if may_retry else None)

    last_line = one_line(message.rpartition("\n")[2], 200)
    why = _REFUSALS.get(ended["exitCode"], f"it failed with exit code {ended['exitCode']}: {last_line}")
    return Progress("no effect", f"the crash program changed nothing, because {why}")


def _effect(status: Json, plan: CrashPlan, program_exit_code: int | None, *, is_overdue: bool) -> Progress:
    """Return what a program that may have set the limit did to the container with this status."""
    container = f"container {plan.container}"
    is_same = status.get("containerID", "") == plan.container_id and status.get("restartCount") == plan.restarts
    if is_same and "running" in (status.get("state") or {}):
        if program_exit_code == ExitCode.SURVIVED or is_overdue:
            return Progress("survived", f"{container} survived the crash program")
        return Progress("pending", f"the crash program has started, and {container} is still running")

    crashed = Progress("crashed", f"{container} was killed with exit code {KILLED}")
    for key in ("state", "lastState"):
        ended = value_at(status, (key, "terminated"))
        if ended and ended.get("containerID", "") == plan.container_id:
            if ended.get("exitCode") == KILLED and ended.get("reason") in (None, "Error"):
                return crashed
            return Progress("no effect", f"{container} exited for another reason ({describe_state(status[key])})")
    # A crash loop overwrites the last state within seconds, but our program's status shows that it died too.
    if program_exit_code == KILLED:
        return crashed
    return Progress("no effect" if is_overdue else "pending", f"{container} exited, and its exit code is unknown")
