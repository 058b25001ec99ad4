"""Find the command that retests a failed run, and what the guards would say to it now."""

from collections.abc import Sequence

from simian_army.agent.retest import plan_retest
from simian_army.app.context import Context
from simian_army.app.fleet import build_fleet
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Decision
from simian_army.core.model.waivers import COOLDOWN, Waiver, waive_options
from simian_army.core.util.values import Value, replace
from simian_army.engine.check import check_fault
from simian_army.engine.decisions.advice import Change, CommandBuilder, changes
from simian_army.engine.decisions.guards import denials
from simian_army.engine.find import find_candidates
from simian_army.ledger.checked_ledger import CheckedLedger
from simian_army.results.runs.failures import retest_command


class RetestAdvice(Value):
    """The ``command`` for a retest, with the waivers that it needs.

    ``denials`` are those that no waiver lifts, and ``warnings`` name the failures that a pass would leave open.
    """

    command: str
    denials: Sequence[Change] = ()
    warnings: Sequence[str] = ()


def check_retest(context: Context, run: str, target: str = "") -> RetestAdvice:
    """Run the guards on the retest of a run, or of one of its workloads, without injecting or recording anything.

    The workload may not have recovered yet. The fix ends that, so those denials are left out.

    Raises:
        SimianError: the retest could not close the failure, or could not be checked.
    """
    waivers = set[str]()
    obstacles = dict[str, Change]()  # one for each guard
    unrecovered = [intent for intent, _ in context.ledger.open_faults() if intent.run == run]
    ends = [replace(intent, phase=Phase.CLOSED, data={}) for intent in unrecovered]
    with build_fleet(replace(context, ledger=CheckedLedger.of(context.ledger, ends))) as fleet:
        engine_context = fleet.engine_context
        retest = plan_retest(engine_context, fleet.monkeys, run, target)
        neighbours = find_candidates(engine_context, retest.monkey).neighbours
        # The budget guard offers no waiver while it has a second reason to deny, such as another team's fault.
        # It does report one that it has applied.
        waiving = replace(retest.monkey, waiver=Waiver((COOLDOWN,), "", ""))
        for fault in retest.faults.values():
            decisions = check_fault(engine_context, waiving, fault, neighbours).decisions
            denied = denials(decisions)
            waivers.update(decision.waived for decision in decisions if decision.waived)
            waivers.update(decision.lifted_by for decision in denied if decision.lifted_by)
            binding = [decision for decision in denied if not decision.lifted_by]
            if unrecovered:
                binding = [decision for decision in binding if not _waits_for_recovery(decision)]
            obstacles |= {change.guard: change for change in changes(fault.target, binding, CommandBuilder())}
    command = retest_command(run, target) + waive_options(waivers, f"retest of run {run}")
    return RetestAdvice(command, list(obstacles.values()), retest.monkey.warnings)


def _waits_for_recovery(decision: Decision) -> bool:
    return decision.guard == "quorum" and decision.fix is not None and decision.fix.change == "wait"
