"""Check the fault history for evidence that a workload can survive the loss of a pod, node or zone."""

from collections.abc import Sequence
from itertools import takewhile

from simian_army import Finding, Target
from simian_army.core.model.kubernetes.data_loss import DATA_STORE, ERASED_VOLUMES
from simian_army.core.model.kubernetes.workload_facts import HELPFUL, History, PastFault, history_of, placement_of
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted
from simian_army.monkeys.conformity.remedies import least_pods
from simian_army.monkeys.conformity.rule import MONKEY, NODE, POD, WORKLOADS, ZONE, Rule

ZONE_FAULTS = ("zone-outage",)
NODE_FAULTS = ("node-drain", *ZONE_FAULTS)
FAULTS = {POD: ("pod-evict", "pod-delete", "pod-failure", *NODE_FAULTS), NODE: NODE_FAULTS, ZONE: ZONE_FAULTS}
"""The fault kinds that test the loss of a pod, node or zone.

A zone fault also counts as a test of node loss, and both count as a test of pod loss.
"""

UNMEASURED = (
    "the impact on requests was not measured: that needs either real requests that Prometheus counts (`counters`), or "
    "test requests to the URL path in the workload's simian-army/request annotation"
)


def report_proof(rule: Rule, target: Target) -> Finding | None:
    """Report whether a compliant target has actually survived the kind of failure that ``rule`` protects against.

    Return None if any of the following is true:

    - The rule does not declare which failure it protects against (``survives``).
    - The failure would take down all of the target's pods.
    - The target has not opted in to faults.
    - The target's fault history, or other data that the rule needs, is missing.
    """
    if not rule.survives:
        return None
    history = history_of(target.facts)
    if history is None or not history.opted_in:
        return None
    needed = set(rule.facts) - HELPFUL - {DATA_STORE, ERASED_VOLUMES}  # these only refine the advice
    has_needed_facts = all(target.facts.get(fact) is not None for fact in needed)
    if not has_needed_facts or not _is_spread(rule, target):
        return None

    kinds = FAULTS[rule.survives]
    decided = [fault for fault in history.faults if fault.outcome != "inconclusive" or fault.broke_caller]
    attempts = [fault for fault in decided if fault.kind in kinds]
    # The history lists the newest fault first, so these are the passes since the last failure.
    passes = list(takewhile(lambda fault: fault.outcome == "clean", attempts))
    loss = f"the loss of a {rule.survives}"
    failure = open_failure(attempts)
    proof = next((fault for fault in passes if fault.requests or fault.lost), None)
    if proof and not (proof.lost or failure):
        detail = f"the workload survived {loss} ({describe_fault(proof)}), as confirmed by {_describe_requests(proof)}"
        return Finding(MONKEY, target, rule.name, "info", detail, "proved", proof=proof.run)

    if failure:
        victim = "a caller" if failure.outcome == "inconclusive" else "the workload"
        detail = f"{victim} did not survive {loss}: {describe_fault(failure)}{describe_last_retest(failure)}"
        return Finding(MONKEY, target, rule.name, "info", detail, "prove", simian("report {}", failure.run))

    if proof:
        lost = counted(proof.lost, "request")
        detail = f"the workload's pods recovered from {loss} ({describe_fault(proof)}), but {lost} failed"
    elif passes:
        detail = f"the workload's pods recovered from {loss} ({describe_fault(passes[0])}), but {UNMEASURED}"
    else:
        detail = f"the workload has not been tested against {loss}"
    return Finding(MONKEY, target, rule.name, "info", detail, "prove", command_for(target, history, *kinds))


def command_for(target: Target, history: History, *kinds: str) -> str:
    """Return a command that the user can run to inject one of the given fault kinds into the target.

    The command is looked up in ``history.commands``. If none is found, fall back to `simian suggest`, or to an empty
    string for a DaemonSet, which `simian suggest` does not support.
    """
    suggest = simian("suggest {}", f"{target.scope}/{target.name}") if target.kind in WORKLOADS else ""
    return next((history.commands[kind] for kind in kinds if kind in history.commands), suggest)


def describe_fault(fault: PastFault) -> str:
    """Describe a past fault, for example ``pod-evict, 2026-11-23, run abc``."""
    # With an age instead of a date, the finding would change, and be stored again, every day.
    return f"{fault.kind}, {fault.date}, run {fault.run}"


def describe_last_retest(failure: PastFault) -> str:
    """Return a remark in parentheses on why the latest retest did not close a failure; empty if there was none."""
    return f" (the last retest did not count: {failure.last_retest})" if failure.last_retest else ""


def open_failure(attempts: Sequence[PastFault]) -> PastFault | None:
    """Return the newest of these faults whose failure is open. The workload or one of its callers may have failed."""
    failures = (fault for fault in attempts if fault.outcome == "bad" or fault.broke_caller)
    return next((fault for fault in failures if not fault.is_closed), None)


def _describe_requests(fault: PastFault) -> str:
    """Describe the requests that were measured during a fault, for example ``300 requests from probe web``."""
    if not fault.probes:
        return f"{fault.requests} requests"
    noun = "probes" if len(fault.probes) > 1 else "probe"
    return f"{fault.requests} requests from {noun} {', '.join(fault.probes)}"


def _is_spread(rule: Rule, target: Target) -> bool:
    """Return True if the workload would still have pods after losing one pod, node or zone.

    ``rule.survives`` specifies which of the three to check.
    """
    pod_count = least_pods(target)
    if pod_count == 1:
        return False
    if rule.survives == POD:
        return pod_count is not None and pod_count > 1

    placement = placement_of(target.facts)
    if placement is None:
        return False
    places = placement.nodes if rule.survives == NODE else placement.zones
    return len(places) > 1
