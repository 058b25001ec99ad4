"""Summarise why workloads get no faults, for ``simian plan`` and ``simian why``."""

from collections import defaultdict
from collections.abc import Mapping, Sequence

from simian_army.core.events.attempts import Pause
from simian_army.core.model.denial_keys import explain, key_of
from simian_army.core.model.entities import Decision
from simian_army.core.util.printed_commands import simian
from simian_army.engine.screen import OPT_IN
from simian_army.forecast.selection_checks import PaceCheck
from simian_army.results.base.phrases import short_names, workload_names
from simian_army.safety.recovery import RecoveryGuard
from simian_army.terminal import output

LABELS = {
    OPT_IN: "not opted in",
    RecoveryGuard.name: "blocked by a failure",
    PaceCheck.name: "with missing or invalid kube-monkey labels",
}
NEVER_FOLDED = ("halt", "stuck", "platform")


def print_pauses(pauses: Sequence[Pause]) -> None:
    """Print each pause, and where to find the workloads that cause it."""
    for pause in pauses:
        subject = f"Monkey {pause.monkey}" if pause.monkey else "The fleet"
        output.say(f"{subject} is paused: {pause}.", "red")
    if pauses:
        output.say(f"To see what to repair: {simian('status')}")


def denial_label(denial: Decision) -> str:
    """Name a denial in a few words, such as ``not opted in`` or ``by safety.quorum``."""
    return LABELS.get(denial.guard) or f"by {key_of(denial).partition(', ')[0] or denial.guard}"


def describe_denied(denied: Mapping[str, Decision], *, with_reasons: bool) -> list[str]:
    """Return a line for each reason, or else each label, that names the workloads with such a denial."""
    names = workload_names(denied)
    lines = defaultdict[str, list[str]](list)
    for workload, denial in sorted(denied.items()):
        is_explained = with_reasons or denial.guard in NEVER_FOLDED
        is_brief = not is_explained or denial.guard == RecoveryGuard.name  # `status` explains failures
        text = denial_label(denial) if is_brief else f"by {denial.guard}: {short_names(explain(denial))}"
        lines[text].append(names[workload])
    return [f"{', '.join(workloads)} {text}" for text, workloads in lines.items()]
