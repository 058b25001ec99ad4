"""The ``stuck`` guard: a fault that could not be reverted blocks related faults."""

from collections.abc import Sequence
from typing import ClassVar

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Decision, Fix
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first
from simian_army.core.util.times import format_time
from simian_army.core.util.values import Value
from simian_army.safety.budget import in_group

LISTED = 5
"""The maximum number of faults listed in a denial message. The rest appear as a count."""

NONE_STUCK = Decision("stuck", allowed=True, reason="there are no stuck faults (faults that could not be reverted)")


class StuckGuard(Value):
    """Deny faults while an earlier fault of the same type, or in the same group, is stuck (cannot be reverted).

    All faults are denied if the number of stuck faults reaches ``most``, or if a stuck fault's type is unknown.
    """

    name: ClassVar[str] = "stuck"
    tenant_text: ClassVar[str] = "an earlier fault could not be reverted"
    when_recorded: ClassVar[bool] = True
    temporary: ClassVar[bool] = True
    most: int

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if an earlier fault of the same kind, or in the same group, is stuck (cannot be reverted).

        The denial suggests a command that marks the first of these stuck faults as ended without reverting it. Once the
        number of stuck faults reaches ``most``, every fault is denied and the monkey does not try another target.
        """
        stuck = [attempt for attempt in scene.recent if attempt.open and attempt.phase is Phase.STUCK]
        if not stuck:
            return NONE_STUCK
        if len(stuck) >= self.most:
            reason = (
                f"{counted(len(stuck), 'fault')} could not be reverted, "
                f"so all new faults are blocked (safety.max_stuck is {self.most})"
            )
            return self._denied(f"{reason}: {_describe(stuck)}", stuck[0], final=True)
        same_kind = [attempt for attempt in stuck if attempt.kind in ("", scene.fault.kind)]
        same_group = [attempt for attempt in in_group(scene, stuck) if attempt not in same_kind]
        related = [*same_kind, *same_group]
        if not related:
            reason = (
                "not applicable: no stuck faults involve this workload or this fault kind; unrelated stuck faults: "
                f"{_describe(stuck)}"
            )
            return Decision(self.name, allowed=True, reason=reason)
        return self._denied(_describe(related), related[0], final=False)

    def _denied(self, reason: str, first: Attempt, *, final: bool) -> Decision:
        close = simian("revert {} --force --reason TEXT", first.run)
        fix = Fix("command", "repair the target manually, then mark the fault as closed", value=close)
        return Decision(
            self.name, allowed=False, reason=reason, final=final, fix=fix, key="safety.max_stuck" if final else ""
        )


def _describe(stuck: Sequence[Attempt]) -> str:
    return join_first([_describe_one(attempt) for attempt in stuck], LISTED, "; ")


def _describe_one(attempt: Attempt) -> str:
    since = format_time(attempt.since or attempt.at)
    fault = f"{attempt.kind or 'a fault of unknown kind'} on {attempt.name or attempt.target}"
    return f"{fault} could not be reverted and has been stuck since {since} (run {attempt.run})"
