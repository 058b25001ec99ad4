"""The next steps that do not depend on a failure's cause. ``cause_advice.py`` has those that do."""

from collections.abc import Iterable, Iterator

from simian_army.core.evidence.causes import FailureCause, cause_words
from simian_army.core.util.printed_commands import SHELL_COMMANDS, simian
from simian_army.core.util.text import join_first
from simian_army.results.base.explanation import Advice

TO_PROVE_USE = Advice(
    "For a plain pass, list the workload in a journey, or show with a latency fault that a route uses it"
)

TO_MEASURE = Advice(
    "To measure what users see, use test requests on Kubernetes, `load_balancer_metrics` on AWS, or an `http` probe"
)

TO_SEE_HARM = (
    "annotate an opted-in HTTP caller with `simian-army/request=/PATH`, or add a journey or a `steady_state` probe"
)

RECORD_CAUSE = "The workload gets no more faults until you record the cause"


def to_measure_callers() -> Advice:
    """Return the command that shows how each opted-in workload is measured."""
    return Advice("Only callers that have opted in can be measured. To see what else they need, run", simian("check"))


def to_record_cause(run: str, cause: FailureCause | None = None, target: str = "") -> Advice:
    """Return the command that records why a run failed, and so unblocks its workloads, or only the ``target``.

    It names a cause by its code, because the cause's text may quote a tenant. An inferred cause stays a guess.
    """
    text = f"{'probably ' if cause.is_inferred else ''}{cause_words(cause.code)}" if cause else "TEXT"
    if target:
        return Advice(RECORD_CAUSE, simian("analyse {} --target {} --cause {}", run, target, text))
    return Advice(RECORD_CAUSE, simian("analyse {} --cause {}", run, text))


def to_write_off(run: str, workload: str) -> Advice:
    """Return the command that closes the failures of a deleted workload."""
    text = f"{workload} no longer exists. To close its failure, write it off"
    return Advice(text, simian("analyse {} --write-off {}", run, workload))


def to_finish_revert() -> Advice:
    """Return the command that shows how to repair the target of a stuck fault."""
    return Advice("See which change remains, and how to undo it", simian("status"))


def to_check_faults() -> Advice:
    """Return the command that lists the active faults, for a run that has no outcome."""
    return Advice("If the run was interrupted, check for faults that are still active", simian("status"))


def to_allow(changes: Iterable[tuple[str, str]]) -> Iterator[Advice]:
    """Suggest how to allow denied faults, given each target and the change that it needs.

    A change is a command or a sentence. Targets that need the same change share one suggestion.
    """
    targets: dict[str, list[str]] = {}
    for target, change in changes:
        if change:
            targets.setdefault(change, []).append(target)
    for change, names in targets.items():
        text = f"To allow a fault on {join_first(names, 1)}"
        is_command = change.split(" ", 1)[0] in SHELL_COMMANDS
        yield Advice(f"{text} (with the owner's approval)", change) if is_command else Advice(f"{text}: {change}")
