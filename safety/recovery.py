"""The ``recovery`` guard: a failed run blocks faults on the affected groups until a user runs `simian analyse`."""

from collections.abc import Sequence
from typing import ClassVar

from simian_army.core.events.attempts import Attempt, StoppedGroup
from simian_army.core.model.entities import Decision, Fix
from simian_army.core.model.reasons import Code
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import join_first
from simian_army.core.util.times import format_time
from simian_army.core.util.values import Value, replace
from simian_army.results.base.phrases import workload_names
from simian_army.results.explain.past_tense import in_past_tense
from simian_army.safety.blast_radius import harmed_targets

LISTED = 5
"""The maximum number of failed runs that a denial message lists.

The same limit applies to the groups listed for each run, not counting the target's own group.
"""

NOT_STOPPED = Decision("recovery", allowed=True, reason="no failed run is waiting for analysis")


class RecoveryGuard(Value):
    """Deny faults that affect a group whose last failure has not been analysed.

    A target without a group counts as a group of its own. If only a caller failed, the caller is blocked instead of
    its dependency, and only the fault that broke the caller is not repeated.
    """

    name: ClassVar[str] = "recovery"
    tenant_text: ClassVar[str] = "an earlier failed run has not been analysed"
    faults_only: ClassVar[bool] = True
    when_recorded: ClassVar[bool] = True
    temporary: ClassVar[bool] = True

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if it would affect a group that is blocked because of a failed run.

        The denial suggests running `simian analyse` on the failed run (the first one, if there are several).
        """
        # ``stopped`` is set on a failed fault until its run has been analysed.
        failures = [(attempt, attempt.stopped) for attempt in scene.recent if attempt.stopped]
        if not failures:
            return NOT_STOPPED

        kind = scene.fault.kind
        groups = {name for target in harmed_targets(scene) for name in (target.group, target.id) if name}
        blocking = [(each, stopped) for each, stopped in failures if any(each.blocks(name, kind) for name in groups)]
        if not blocking:
            reason = (
                f"not applicable: the failed runs awaiting analysis ({len(failures)} in total) targeted other workloads"
            )
            return Decision(self.name, allowed=True, reason=reason)

        first_attempt, first_stopped = blocking[0]
        fix = Fix("command", value=_analyse_command(first_attempt, [attempt for attempt, _ in failures], groups))
        if first_stopped.only_callers_failed and first_stopped.code is not Code.RESTART_HARM:
            next_step = "review the caller's timeouts and fallbacks, then record the cause"
        else:
            next_step = "check that the workload is healthy, then record the cause of the failure"
        reason = f"{in_past_tense(_describe_runs(blocking))}. To allow faults again, {next_step}"
        return Decision(self.name, allowed=False, reason=reason, fix=fix)


def _analyse_command(attempt: Attempt, failures: Sequence[Attempt], groups: set[str]) -> str:
    """Return the command that analyses a failure, preferably that of one of these groups."""
    of_run = {name for other in failures if other.run == attempt.run for name in other.to_analyse}
    of_run.update(attempt.stopped.analysed if attempt.stopped else ())
    if len(of_run) == 1:
        return simian("analyse {}", attempt.run)
    workload = next((name for name in attempt.to_analyse if name in groups), attempt.to_analyse[0])
    return simian("analyse {} --target {}", attempt.run, workload_names(of_run)[workload])


def _describe_runs(failures: Sequence[tuple[Attempt, StoppedGroup]]) -> str:
    return join_first([describe_run(attempt, stopped) for attempt, stopped in failures], LISTED, "; ")


def describe_run(attempt: Attempt, stopped: StoppedGroup) -> str:
    """Describe a failed run: when and why it failed, and which workloads get no further faults as a result.

    If several workloads failed, the stored reason mixes their causes, so it is left out.
    """
    since = format_time(stopped.since)
    fault = f"{attempt.kind or 'a fault'} on {attempt.name or attempt.target}"
    groups = join_first(replace(attempt, stopped=stopped).blocked, LISTED + 1)  # one more for the target's group
    if stopped.only_callers_failed:
        groups += f", and any repeat of {fault},"
    is_shared = len({*stopped.to_analyse, *stopped.groups, *stopped.callers}) > 1 or attempt.group in stopped.analysed
    cause = "failed several workloads" if is_shared and stopped.code is not Code.SHARED_FAILURE else stopped.cause
    return f"faults on {groups} have been blocked since {since}, because run {attempt.run} ({fault}) {cause}"
