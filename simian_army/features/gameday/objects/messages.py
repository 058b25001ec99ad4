"""Describe a step's result for a GameDay's status, which is visible to the tenants of its namespace.

The reasons in the ledger are meant for the fleet's operators, and may name people, servers, queries, and workloads in
other namespaces. Ledger text is therefore reused only if it is known to concern this namespace alone. The report has
the full details.
"""

from collections.abc import Collection, Iterator, Mapping

from simian_army.app.guard_tables import GUARD_OPTIONS, GUARD_TEXTS
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.printed_commands import without_context
from simian_army.core.util.text import join_first, one_line
from simian_army.engine.check import NAMESPACE
from simian_army.results.base.measurements import Conclusion
from simian_army.results.base.result import INJECTED, NOT_STARTED, REFUSED, STUCK, sentence
from simian_army.results.base.run_record import RunRecord
from simian_army.results.explain.denials import NAMED, not_eligible, refusals
from simian_army.results.runs.game_days import (
    BROKEN,
    CUT_SHORT,
    DONE,
    HALTED,
    ONLY_DRY,
    SKIPPED,
    STOPPED,
    UNANSWERED,
    is_untested,
    was_stopped_on_purpose,
)

LONGEST = 600  # characters of a message

SEE_REPORT = "see the report for details"
SEE_WHO = "the report shows who requested this"

STATES: Mapping[str, str] = {
    "bad": "a workload was harmed, or did not recover in time",
    BROKEN: "the steady state was violated",
    STUCK: "a fault could not be reverted: contact the fleet's administrators",
    INJECTED: "the fault was expected to be denied, but it was allowed",
    CUT_SHORT: f"a fault ended early, for example after a halt, revert or opt-out; {SEE_REPORT}",
    "no effect": "a fault had no effect, so nothing was tested",
    "unknown": f"could not verify that the fault was injected or that the steady state held; {SEE_REPORT}",
    NOT_STARTED: f"the step could not start, for example because its target was deleted; {SEE_REPORT}",
    STOPPED: "stopped before completion",
    "given up": "the agent that was running the game day has stopped",
    REFUSED: "the initial steady-state check did not pass, so no fault was injected",
    SKIPPED: "the step was skipped",
    HALTED: "the step was interrupted by a halt",
    ONLY_DRY: "the game day's monkeys are in dry-run mode, so nothing was changed",
    UNANSWERED: "the game day timed out waiting for a user to send the `go-on` command",
}


def step_message(state: str, run: RunRecord, expect: str = INJECTED) -> str:
    """Describe what a step did and how it ended. ``state`` is empty while the step is running."""
    faults = join_first([f"{fault.kind} on {fault.name}" for fault in run.injected], NAMED)
    denied = join_first(list(dict.fromkeys(_denials(run))), NAMED, "; ")
    if is_dry_step(state, run):
        text = f"Dry run: the fault would target {join_first(run.would_be_injected, NAMED)}; nothing was changed"
    elif faults and state == CUT_SHORT and was_stopped_on_purpose(run):
        text = f"{faults}: ended early because of a halt or a manual revert; {SEE_WHO}"
    elif faults:
        text = ": ".join(filter(None, (faults, _describe_outcome(state, run, expect))))
    elif run.pending and not state:
        _, command = next(iter(run.pending.values()))
        text = f"waiting for approval: `{without_context(command)}`"
    elif denied and is_untested(state, run, expect):
        text = f"Not tested, because the fault was denied: {denied}"
    elif denied and state in (DONE, REFUSED):
        text = f"Denied{', as expected' if state == DONE else ''}: {denied}"
    elif state == REFUSED and run.fired:
        text = "the monkey did not select any targets in this namespace"
    else:
        text = state_message(state)
    return one_line(sentence(text), LONGEST)


def _describe_outcome(state: str, run: RunRecord, expect: str) -> str:
    if is_untested(state, run, expect):
        return "not tested, because no workload was seen to feel the fault"
    return "everything recovered" if state == DONE else state_message(state)


def is_dry_step(state: str, run: RunRecord) -> bool:
    """Return True if the step ran in dry-run mode, so that its faults were reported but not injected."""
    return bool(run.would_be_injected) and state != INJECTED


def state_message(state: str) -> str:
    """Describe a step's or game day's state; empty if there is no state."""
    return STATES.get(state, f"final state: {state}; {SEE_REPORT}") if state else ""


def probes_message(conclusions: Collection[Conclusion], names: Collection[str]) -> str:
    """Describe the probes that did not pass, if any. Only probes named in the GameDay's spec are included."""
    probes = [probe for conclusion in conclusions for probe in conclusion.probes if probe.probe in names]
    texts = dict.fromkeys(f"Probe {probe.probe}: {probe.result}." for probe in probes if probe.result != "held")
    return " ".join(texts)


def _denials(run: RunRecord) -> Iterator[str]:
    """Yield the guard and the reason for each denial."""
    drawn = refusals(run.summary)
    # If a fault reaches outside the namespace, the other guards' reasons could name objects there.
    if outside := [reason for _, guard, reason, _ in drawn if guard == NAMESPACE]:
        yield from (_denial(NAMESPACE, reason) for reason in outside)
        return
    yield from (_denial(guard, reason) for _, guard, reason, _ in drawn)
    if not drawn:
        yield from (_denial(row.guard, row.coded_reason) for row in not_eligible(run))
    if run.withdrawn:
        yield f"the fault was not approved, or was denied just before injection; {SEE_REPORT}"


def _denial(guard: str, reason: Reason) -> str:
    if guard == "quorum" and reason.code is Code.FAULT_BEGINNING:
        return f"{guard}: another fault is starting"
    shows_reason = guard == NAMESPACE or (guard in GUARD_OPTIONS and GUARD_OPTIONS[guard].tenants_see_reason)
    # whatever its code, a reason with a URL may quote an error that names the API server and our account
    is_own = shows_reason and "://" not in reason.text
    return f"{guard}: {reason if is_own else GUARD_TEXTS.get(guard, SEE_REPORT)}"
