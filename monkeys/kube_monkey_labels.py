"""Read kube-monkey's workload labels, which set how often a workload is targeted and how many pods are affected.

Tenants write these labels, so every value is validated.
"""

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache

from simian_army import Pace, Target
from simian_army.core.util.values import Value
from simian_army.monkeys.random_draw import Mode

KUBE_MONKEY = "kube-monkey"
IDENTIFIER = "kube-monkey/identifier"
MTBF = "kube-monkey/mtbf"
MODE = "kube-monkey/kill-mode"
VALUE = "kube-monkey/kill-value"
HIGHEST_VALUE = {"fixed": 99999, "fixed-percent": 100, "random-max-percent": 100}
"""The maximum ``kube-monkey/kill-value`` for each ``kube-monkey/kill-mode`` that takes a value."""
KILL_ALL = "kill-all"

_MTBF = re.compile(r"([1-9][0-9]{0,4})([dhm]?)", re.ASCII)
_NUMBER = re.compile(r"[1-9][0-9]{0,4}", re.ASCII)
_PER_DAY = {"": 1, "d": 1, "h": 24, "m": 24 * 60}


class LabelValue(Value):
    """A label's value and the object on which it is set, such as ``Deployment web``."""

    value: str
    place: str


class LabelledPace(Value):
    """The settings read from a workload's kube-monkey labels.

    ``mean_days`` is the mean number of working days between faults. ``kill_mode`` and ``number`` determine how many
    pods are affected each time.
    """

    mean_days: float
    kill_mode: str
    number: int = 0

    @property
    def pace(self) -> Pace:
        """How often the workload is targeted: once every ``mean_days`` working days, on average.

        A fault that is due on a day when the monkey does not run is skipped, not postponed.
        """
        return Pace(self.mean_days)

    @property
    def mode(self) -> Mode:
        """The kill mode from the workload's kube-monkey labels, converted to our `mode` setting.

        Examples are ``"all"`` and ``{"fixed": 2}``.
        """
        return "all" if self.kill_mode == KILL_ALL else {self.kill_mode: self.number}


def pace_from_labels(members: Sequence[Target]) -> LabelledPace | str:
    """Read a group's fault settings from its kube-monkey labels. If the group must be skipped, return the reason."""
    results = list(dict.fromkeys(_read_labels(target) for target in members))
    if not results:
        return "the workload has no pods"

    problems = [result for result in results if isinstance(result, str)]
    if problems:
        return problems[0]
    if len(results) > 1:
        return (
            f"the workload's pods have different values for {MTBF}, {MODE} or {VALUE}; set these labels only on the "
            "workload"
        )
    return results[0]


def _read_labels(target: Target) -> LabelledPace | str:
    if any(level.labels is None for level in target.levels):
        return "cannot read the labels of the pod's workload or namespace"
    if problem := _identifier_problem(target):
        return problem
    mtbf = next(_values(target, MTBF), None)
    # Read the kill mode only from the object that has the mtbf label. Pods keep the labels they were created with, even
    # after their workload's labels change.
    return _parse(mtbf, _on_same_object(mtbf, target, MODE), _on_same_object(mtbf, target, VALUE))


def _identifier_problem(target: Target) -> str:
    """Return why kube-monkey would not connect the pod with its workload, or an empty string if it would."""
    # A ReplicaSet copies the labels of its pod template, so it does not show that the workload is enrolled.
    workloads = [level for level in target.levels if level.kind not in ("ReplicaSet", "Namespace")]
    advice = "set it to the same value on the workload and its pod template"
    if not any(IDENTIFIER in (workload.labels or ()) for workload in workloads):
        return f"the label {IDENTIFIER} is missing on the pod's workload; {advice}"
    if IDENTIFIER not in target.labels:
        return f"the label {IDENTIFIER} is missing on the pod; {advice}"
    first, *others = _values(target, IDENTIFIER)
    for other in others:
        if other.value != first.value:
            return f"{IDENTIFIER} is {first.value} on {first.place} and {other.value} on {other.place}; {advice}"
    return ""


def _values(target: Target, key: str) -> Iterator[LabelValue]:
    """Yield the value of the label ``key`` on the target's owners (workload first), and then on the target itself.

    Namespace labels are ignored, as in kube-monkey.
    """
    for level in reversed(target.levels):
        if level.kind != "Namespace" and level.labels and key in level.labels:
            yield LabelValue(level.labels[key], f"{level.kind} {level.name}")
    if key in target.labels:
        yield LabelValue(target.labels[key], f"the {target.kind} itself")


def _on_same_object(mtbf: LabelValue | None, target: Target, key: str) -> LabelValue | None:
    return next((label for label in _values(target, key) if mtbf and label.place == mtbf.place), None)


@lru_cache(maxsize=4096)
def _parse(mtbf: LabelValue | None, mode: LabelValue | None, value: LabelValue | None) -> LabelledPace | str:
    if mtbf is None:
        return f"neither the pod nor its workload has the label {MTBF}; set it to a value such as 2 (days), 4h or 20m"
    match = _MTBF.fullmatch(mtbf.value)
    if match is None:
        return (
            f"{MTBF}={mtbf.value} on {mtbf.place} is not a valid duration; use a value such as 2 (days), 3d, 4h or 20m"
        )
    kill_mode = _parse_kill_mode(mode, value)
    if isinstance(kill_mode, str):
        return kill_mode
    amount, unit = match.groups()
    mean_days = int(amount) / _PER_DAY[unit]
    return LabelledPace(mean_days, *kill_mode)


def _parse_kill_mode(mode: LabelValue | None, value: LabelValue | None) -> tuple[str, int] | str:
    """Parse kube-monkey's ``kill-mode`` and ``kill-value`` labels into a pair such as ``("fixed", 2)``.

    If the labels are invalid, return an error message instead.
    """
    if mode is None:
        return "fixed", 1  # default to the smallest impact
    if mode.value == KILL_ALL:
        return KILL_ALL, 0
    if mode.value not in HIGHEST_VALUE:
        return (
            f"{MODE}={mode.value} on {mode.place} is invalid: the value must be one of "
            f"{', '.join((*HIGHEST_VALUE, KILL_ALL))}"
        )
    highest = HIGHEST_VALUE[mode.value]
    if value is None:
        return f"{MODE}={mode.value} requires the label {VALUE}; set it to an integer from 1 to {highest}"
    if not _NUMBER.fullmatch(value.value) or int(value.value) > highest:
        return (
            f"{VALUE}={value.value} on {value.place} is invalid: mode {mode.value} requires an integer from 1 to "
            f"{highest}"
        )
    return mode.value, int(value.value)
