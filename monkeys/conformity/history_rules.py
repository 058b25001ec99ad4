"""Rules that flag workloads with no recent test, an unresolved failure, or a growing recovery time."""

from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from statistics import median

from simian_army import Target
from simian_army.core.model.kubernetes.workload_facts import HISTORY, HISTORY_DAYS, PastFault, history_of
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import is_quoted_number
from simian_army.monkeys.conformity.proofs import command_for, describe_fault, describe_last_retest, open_failure
from simian_army.monkeys.conformity.rule import ALL_WORKLOADS, Problem, Rule

DEFAULT_DAYS = 30
"""The days after which a workload counts as untested. A month spans several runs of even a weekly monkey."""

# The sample sizes for detecting that a workload recovers more slowly than it used to.
#
# The last three recovery times are compared with the median of all earlier times. At least four earlier times are
# required.
LATEST = 3
BEFORE = 4

# The thresholds for a slow recovery, relative to the median of the workload's earlier recovery times.
#
# A recovery is slow if it takes at least 1.5 times the median, and also exceeds the median by at least 5 seconds.
# The factor alone would report a change from 1 s to 2 s, and the margin alone a change from 100 s to 105 s.
SLOWER = 1.5
SECONDS = 5.0


def check_last_fault(target: Target) -> Problem | None:
    """Report a workload that failed a fault test and has not passed a retest since."""
    history = history_of(target.facts)
    if not history:
        return None

    newest = open_failure([fault for fault in history.faults if fault.outcome == "bad"])
    if not newest:
        return None

    attempt = describe_last_retest(newest)
    on_members = f" on {' and '.join(newest.members)}" if newest.members else ""
    return Problem(
        f"the workload failed a test ({describe_fault(newest)}) and has not passed a retest{attempt}; "
        f"fix the cause and inject the fault again{on_members}",
        simian("report {}", newest.run),
    )


def check_slower(target: Target) -> Problem | None:
    """Report a workload that recovers more slowly than it used to.

    The workload is reported only if all of its latest recoveries were slow, because a single slow recovery may be a
    coincidence.
    """
    history = history_of(target.facts)
    if not history:
        return None

    recoveries: defaultdict[str, list[PastFault]] = defaultdict(list)
    for fault in history.faults:
        if fault.outcome == "clean" and fault.seconds is not None:
            recoveries[fault.kind].append(fault)
    for kind, faults in recoveries.items():
        if problem := _compare(kind, faults):
            return problem
    return None


def _compare(kind: str, faults: Sequence[PastFault]) -> Problem | None:
    """Report if all the latest recoveries from one kind of fault were slow. ``faults`` is sorted newest first."""
    recovery_times = [fault.seconds or 0.0 for fault in faults]
    latest = recovery_times[:LATEST]
    earlier = recovery_times[LATEST:]
    if len(earlier) < BEFORE:
        return None

    usual = median(earlier)
    slow_threshold = max(SLOWER * usual, usual + SECONDS)
    if min(latest) < slow_threshold:
        return None
    return Problem(
        f"the median recovery time after {kind} rose from {usual:.0f} s to {median(latest):.0f} s "
        f"(the last {LATEST} faults compared with the previous {len(earlier)}); review recent changes to the workload",
        simian("report {}", faults[0].run),
    )


def rules_for(untested_days: int) -> tuple[Rule, ...]:
    """Return the conformity rules that check a workload's fault history.

    Raises:
        ValueError: ``untested_days`` is not an integer from 1 to ``HISTORY_DAYS``.
    """
    if type(untested_days) is not int or not 1 <= untested_days <= HISTORY_DAYS:
        hint = "; remove the quotes" if is_quoted_number(untested_days) else ""
        raise ValueError(f"untested_days: {untested_days!r} is not an integer from 1 to {HISTORY_DAYS}{hint}")

    def check_untested(target: Target) -> Problem | None:
        """Report an opted-in workload that has not passed a test in the last `untested_days` days."""
        history = history_of(target.facts)
        if history is None or not history.opted_in:
            return None
        if history.days is None or history.days < untested_days:  # the workload may be too new to be overdue
            return None

        last_pass = next((fault for fault in history.faults if fault.outcome == "clean"), None)
        if last_pass is None:
            note = f"no test has passed in the last {HISTORY_DAYS} days"
        elif last_pass.days < untested_days:
            return None
        else:
            note = f"last passed: {describe_fault(last_pass)}"
        return Problem(
            f"the workload has opted in to faults, but has not passed a test in {untested_days} days ({note}); "
            "inject a fault to test the workload",
            command_for(target, history, *history.commands),
        )

    rule = partial(Rule, facts=(HISTORY,), kinds=ALL_WORKLOADS)
    return (
        rule(
            "last-fault",
            "error",
            "The workload failed a fault test and no retest has closed the failure.",
            check_last_fault,
        ),
        rule(
            "slower",
            "warning",
            "The workload takes longer to recover from faults than it used to.",
            check_slower,
        ),
        rule(
            "untested",
            "warning",
            "The workload has opted in to faults, but has not passed a test recently.",
            check_untested,
        ),
    )
