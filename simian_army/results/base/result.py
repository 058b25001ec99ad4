"""The ``Result`` type for faults, runs and game days. All output formats use it, so they always agree."""

from collections.abc import Container, Iterable, Mapping
from typing import Any

from msgspec import to_builtins

from simian_army.core.evidence.fault_evidence import PARTLY_MEASURED, WorkloadResult
from simian_army.core.evidence.fault_evidence import ResultKind as ResultKind  # noqa: PLC0414 - exported with Result
from simian_army.core.model.proxy_faults import CallerExposure
from simian_army.core.util.values import Value, replace
from simian_army.results.base.advice import to_finish_revert
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.workload_rows import WorkloadRow

EXIT_CODES: Mapping[ResultKind, int] = {"failed": 1, "inconclusive": 4, "not tested": 3, "passed": 0}
"""The exit code for each result, worst first. A dry run exits with 0, and so does a fault that tested nothing."""

QUALIFIERS = ("lost requests", "not felt", "unmeasured", PARTLY_MEASURED)
"""The qualifiers of a pass, most important first."""

# The outcomes that a game day step can expect.
#
# ``INJECTED``: the fault is injected and the target recovers. ``REFUSED``: a guard denies the fault. ``ANY``: either
# outcome is acceptable.
INJECTED = "injected"
REFUSED = "refused"
ANY = "any"

STUCK = "stuck"
"""The ``Result.state`` used when a fault could not be reverted."""

NOT_STARTED = "failed"
"""The ``Result.state`` used when a run or step could not start.

Although the value is ``failed``, such a run or step is reported as inconclusive.
"""

REPORTED = "reported"
"""The ``Result.state`` used when a read-only monkey has completed its report, which neither passes nor fails."""

SKIPPED = "skipped"
"""The ``Result.state`` and label of a game day's step that a user has skipped."""

INCOMPLETE = "incomplete"
"""The ``Result.state`` of a `simian test` that is inconclusive only because it left out something that was named."""

INTERRUPTED = 130
"""The exit code for a stopped game day, following the shell convention for Ctrl-C."""


class Result(Value):
    """The result of a fault, run or game day: passed, failed, inconclusive or not tested, with its ``explanation``.

    - ``exit_code``: the exit code of the command that produced the result.
    - ``state``: a more detailed status, such as ``stuck``. Game days store it and include it in their JSON output.
    - ``later``: the explanation's notes on what happened after the result was known.
    - ``missing``: the routes, dependencies and resilience tests that the user named, and that were not tested.
    - ``callers``: whether each caller and HTTP probe was exposed to a latency fault.
    - ``qualifier``: what a pass leaves unproven, such as ``unmeasured``. ``workloads``: each workload's own result.
    - ``stage``: set only while a run has no result, which it then replaces in the label. See ``RunView.shown``.
    - ``table``: a row for each workload, if the run reached several with more than one fault or failure.
    """

    kind: ResultKind
    explanation: Explanation
    exit_code: int
    state: str = ""
    later: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()
    callers: tuple[CallerExposure, ...] = ()
    qualifier: str = ""
    workloads: tuple[tuple[str, WorkloadResult], ...] = ()
    stage: str = ""
    table: tuple[WorkloadRow, ...] = ()

    def __str__(self) -> str:
        return str(self.explanation)

    @property
    def reason(self) -> str:
        """The explanation as one paragraph. It leaves out the ``later`` notes, so that it never changes."""
        notes = tuple(note for note in self.explanation.notes if note not in self.later)
        return str(replace(self.explanation, notes=notes))

    @property
    def pods(self) -> tuple[str, ...]:
        """The explanation's details, under their released name in JSON output."""
        return self.explanation.details

    def with_notes(self, *notes: str) -> Result:
        """Return a copy whose explanation has these notes too."""
        return replace(self, explanation=self.explanation.with_notes(*notes))

    def with_later(self, *later: str) -> Result:
        """Return a copy with notes on what happened after the result was known."""
        return replace(self.with_notes(*later), later=tuple(dict.fromkeys((*self.later, *later))))

    @property
    def is_complete(self) -> bool:
        """True if there is a verdict, and everything that the user named was tested."""
        return self.kind in ("passed", "failed") and not self.missing

    @property
    def tone(self) -> ResultKind:
        """The result whose colour this one is shown in. An incomplete pass must not look like a pass."""
        if self.stage:
            return "not tested"
        return "inconclusive" if self.kind == "passed" and self.missing else self.kind

    @property
    def label(self) -> str:
        """The result as shown to the user, such as ``passed``.

        A game day that was stopped is labelled ``stopped``, although JSON output reports it as ``inconclusive``.
        Likewise, a pass with something ``missing`` is labelled ``incomplete``, and a read-only run ``finished``.
        """
        if self.stage:
            return self.stage
        if self.state == SKIPPED:
            return SKIPPED
        if self.state == REPORTED and self.kind == "not tested":
            return "finished"
        if self.tone != self.kind:
            return "incomplete"
        return "stopped" if self.exit_code == INTERRUPTED else qualified(self.kind, self.qualifier)

    def as_json(self) -> dict[str, Any]:
        """Return the result as it appears under ``verdict`` in every ``--json`` output."""
        later = {"later": list(self.later)} if self.later else {}
        pods = {"pods": list(self.pods)} if self.pods else {}
        missing = {"missing": list(self.missing)} if self.missing else {}
        callers = {"callers": to_builtins(list(self.callers))} if self.callers else {}
        verdict = {"result": self.kind, "reason": self.reason, "exit_code": self.exit_code}
        if self.qualifier:
            verdict["qualifier"] = self.qualifier
        if self.workloads:
            verdict["workloads"] = [_workload_json(name, workload) for name, workload in self.workloads]
        if self.table:
            verdict["rows"] = [row.as_json() for row in self.table]
        return verdict | later | pods | missing | callers | {"explanation": self.explanation.as_json()}


def result(kind: ResultKind, explanation: Explanation | str, state: str = "") -> Result:
    """Build a ``Result`` with the exit code of its ``kind``. A plain text becomes the headline."""
    if isinstance(explanation, str):
        explanation = Explanation(sentence(explanation))
    return Result(kind, explanation, EXIT_CODES[kind], state)


def as_untested(found: Result) -> Result:
    """Return a result as ``not tested`` with exit code 0, for whatever went as planned, but proved nothing."""
    return replace(found, kind="not tested", exit_code=0, qualifier="")


def qualified(word: str, qualifier: str) -> str:
    """Return a label such as ``passed (unmeasured)``."""
    return f"{word} ({qualifier})" if qualifier else word


def worst_qualifier(qualifiers: Iterable[str]) -> str:
    """Return the qualifier for several passes together."""
    present = set(qualifiers)
    return next((qualifier for qualifier in QUALIFIERS if qualifier in present), "")


def is_incomplete_pass(verdict: Mapping[str, Any]) -> bool:
    """Return True if a result, as serialised by ``Result.as_json``, passed without testing all that was named."""
    return verdict.get("result") == "passed" and "missing" in verdict


def worst(results: Iterable[Result]) -> Result | None:
    """Return the worst result (the first one, if there is a tie), or None if there are no results."""
    return min(results, key=lambda each: list(EXIT_CODES).index(each.kind), default=None)


def with_left(found: Result, count: int) -> Result:
    """Turn a command's result into a failure if ``count``, the number of faults left unreverted, is not zero."""
    if not count:
        return found
    if found.kind == "failed":
        steps = tuple(dict.fromkeys((to_finish_revert(), *found.explanation.next)))
        return replace(found, explanation=replace(found.explanation, next=steps))

    left = f"{count} fault{'s have' if count > 1 else ' has'} not been reverted yet."
    return result("failed", Explanation(left, next=(to_finish_revert(),)), STUCK).with_later(found.reason, *found.later)


def sentence(text: str, names: Container[str] = ()) -> str:
    """Add a final full stop, and capitalise the first word unless it is an identifier or one of ``names``."""
    first = text.split(" ", 1)[0]
    end = "" if text.endswith((".", "!", "?", ":")) or not text else "."
    return (text[:1].upper() if first.isalpha() and first not in names else text[:1]) + text[1:] + end


def _workload_json(name: str, workload: WorkloadResult) -> dict[str, Any]:
    qualifier = {"qualifier": workload.shown_qualifier} if workload.shown_qualifier else {}
    return {"name": name, **to_builtins(replace(workload, is_partly_measured=False)), **qualifier}
