"""Checks that let `simian why` explain why a monkey would skip a group. They have the same interface as guards.

Two settings can cause a skip: the monkey's mode (how many targets a run selects) and its pace (how often each group
is targeted).
"""

from collections.abc import Sequence
from datetime import datetime
from random import Random
from typing import ClassVar

from simian_army.core.events.event import Run
from simian_army.core.model.entities import Decision, Fix, Pace, Target
from simian_army.core.model.targets import selection_group_of
from simian_army.core.plugins.protocols import ConfiguredMonkey, Guard, Scene
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value, replace
from simian_army.engine.check import RETEST_WAIT
from simian_army.engine.model import DRY_RUN
from simian_army.engine.select import pace_of
from simian_army.scheduler.pacing import GUARD, Pacing

CORRECT_LABELS = Fix(
    "other", "fix the group's kube-monkey labels; the monkey skips this group until the labels are valid"
)


class PaceCheck(Value):
    """Deny faults on a group (such as a Deployment) that is not due for a fault in this run.

    The monkey's `each_group` setting controls how often a group is selected. ``members`` are the group's eligible
    targets.
    """

    name: ClassVar[str] = GUARD
    setting: ClassVar[str] = "monkeys[].each_group"
    tenant_text: ClassVar[str] = "the workload has no valid fault frequency"
    monkey: ConfiguredMonkey
    run: Run
    pacing: Pacing
    members: Sequence[Target]

    def __call__(self, scene: Scene) -> Decision:
        """Check whether the run at ``scene.now`` would select the target's group.

        Scheduled runs skip groups at random, so that each group gets faults at its configured average rate. Manual runs
        never skip a group at random.
        """
        pace = pace_of(self.monkey, self.members)
        if not isinstance(pace, Pace):  # it is then the reason why the group is never targeted, or None
            return _without_pace(pace or "no fault frequency is set")
        turn = self.pacing.turn(replace(self.run, at=scene.now))
        if reason := self.pacing.reason_to_skip(turn, selection_group_of(scene.fault.target), pace):
            return Decision(GUARD, allowed=False, reason=reason)

        gap = ""
        if pace.least:
            unit = "working day" if pace.working else "day"
            plural = "s" if pace.least > 1 else ""
            gap = f", with a minimum gap of {pace.least} {unit}{plural}"
        reason = f"faults on this group are scheduled at random ({pace}{gap}); you can start a manual run at any time"
        return Decision(GUARD, allowed=True, reason=reason)


class EmptyModeCheck(Value):
    """Deny faults in scheduled runs if the monkey's ``mode`` setting would select no targets.

    This can happen because percentages are rounded down. For example, 10% of 6 pods is 0 pods.

    An immediate manual run is still allowed, because the user can choose the target with `--target`.
    """

    name: ClassVar[str] = "mode"
    setting: ClassVar[str] = "monkeys[].with.mode"
    tenant_text: ClassVar[str] = "the monkey's `mode` selects no target in a workload of this size"
    now: datetime
    eligible: int

    def __call__(self, scene: Scene) -> Decision:
        """Return the decision for a monkey whose ``mode`` percentage rounds down to zero targets.

        The fault is denied for future scheduled runs. It is allowed for a manual run that starts now, because the user
        can choose a target with ``--target``.
        """
        if scene.now > self.now:
            return _empty_mode(self.eligible)
        reason = f"the monkey's `mode` setting selects 0 of {self.eligible} eligible targets"
        return Decision(self.name, allowed=True, reason=f"{reason}; you can still run the monkey with --target")


class WithdrawnRequestCheck(Value):
    """Apply a ``denial`` to the scheduled runs, because a request for a retest was removed. A manual run is allowed."""

    name: ClassVar[str] = RETEST_WAIT
    now: datetime
    denial: Decision

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if its run is later than ``now``."""
        if scene.now > self.now:
            return self.denial
        return Decision(self.name, allowed=True, reason="only scheduled runs wait for the request for a retest")


class DryRunCheck(Value):
    """Deny faults in dry-run mode, so that ``simian why`` can explain why nothing is injected.

    ``monkey`` is the name of the monkey that is in dry-run mode, or empty if the whole fleet is. ``also`` describes
    any other setting that must be changed before real faults can be injected.
    """

    name: ClassVar[str] = DRY_RUN
    setting: ClassVar[str] = "dry_run"
    tenant_text: ClassVar[str] = "the monkey was in dry-run mode"
    monkey: str = ""
    also: str = ""

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault if this is a dry run, and suggest the configuration change that enables real faults."""
        if not scene.dry_run:
            return Decision(self.name, allowed=True, reason="this is not a dry run")
        subject = "the fleet"
        change = (
            "set `dry_run: false` in the configuration; "
            "this enables real faults for every monkey that does not override the setting"
        )
        if self.monkey:
            subject = f"monkey {self.monkey}"
            change = f"set `dry_run: false` on {subject} so that it injects real faults"
        if self.also:
            change = f"{self.also}; then {change}"
        reason = f"{subject} selects targets, checks every guard and logs the result, but a dry run injects nothing"
        return Decision(self.name, allowed=False, reason=reason, fix=Fix("setting", change, "dry_run"))


def pace_checks(monkey: ConfiguredMonkey, run: Run, pacing: Pacing, members: Sequence[Target]) -> Sequence[Guard]:
    """Return a guard (``PaceCheck``) that checks whether it is this group's turn for a fault.

    The guard is returned in a tuple, which is empty if the monkey has no per-group fault frequency.
    """
    return () if pace_of(monkey, members) is None else (PaceCheck(monkey, run, pacing, members),)


def mode_checks(monkey: ConfiguredMonkey, eligible: Sequence[Target], target: Target, now: datetime) -> Sequence[Guard]:
    """Return a check that denies scheduled faults if the monkey's ``mode`` can never select a target.

    For example, a mode that selects 10% of 6 pods selects none, because the count is rounded down. If the mode can
    select a target, return an empty tuple.
    """
    members = [other for other in eligible if selection_group_of(other) == selection_group_of(target)]
    pace = pace_of(monkey, members)
    considered = eligible if pace is None else members
    if isinstance(pace, str) or _can_select(monkey, considered):  # ``PaceCheck`` explains invalid labels
        return ()
    return (EmptyModeCheck(now, len(considered)),)


def never_selected(monkey: ConfiguredMonkey, eligible: Sequence[Target]) -> dict[str, Decision]:
    """Return a denial for each eligible target that its group's labels or the monkey's ``mode`` rule out, by ID."""
    is_paced = pace_of(monkey, ()) is not None
    denied: dict[str, Decision] = {}
    for members in group_by(eligible, selection_group_of).values() if is_paced else [eligible]:
        pace = pace_of(monkey, members)
        if isinstance(pace, str):
            denied |= dict.fromkeys((member.id for member in members), _without_pace(pace))
        elif not _can_select(monkey, members):
            denied |= dict.fromkeys((member.id for member in members), _empty_mode(len(members)))
    return denied


def _can_select(monkey: ConfiguredMonkey, targets: Sequence[Target]) -> bool:
    return any(monkey.plugin.want(targets, _ConstantRandom(number)) for number in (0.0, HIGHEST))


def _without_pace(reason: str) -> Decision:
    return Decision(GUARD, allowed=False, reason=reason, fix=CORRECT_LABELS)


def _empty_mode(eligible: int) -> Decision:
    reason = f"the monkey's `mode` setting selects 0 of {eligible} eligible targets (percentages are rounded down)"
    return Decision(EmptyModeCheck.name, allowed=False, reason=reason)


HIGHEST = 1 - 2**-20
"""The high end of a random draw. It is just below 1, because ``Random.random`` never returns 1."""


class _ConstantRandom(Random):
    """A fake random number generator that returns a fixed value for its first ten draws.

    It is used to find the fewest and the most targets that a monkey's ``mode`` can select. Later draws are random, so a
    monkey that keeps drawing until the value changes does not loop forever.
    """

    def __init__(self, number: float) -> None:
        super().__init__(0)
        self._number = number
        self._left = 10

    def random(self) -> float:
        self._left -= 1
        return self._number if self._left >= 0 else super().random()
