"""Decide a workload's state. `simian why`, the namespace's summary and the console all render this one view."""

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from enum import StrEnum
from typing import Any

from simian_army.core.events.approvals import PendingApproval
from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Halt
from simian_army.core.model.resilience.names import TEST_POD
from simian_army.core.util.values import Value, replace
from simian_army.results.base.explanation import Advice
from simian_army.results.base.phrases import describe_halt, short_names
from simian_army.results.explain.retest_status import SPARED_STAGES, RetestStage, RetestStatus, retest_advice
from simian_army.results.fleet import summary_codes as codes
from simian_army.results.fleet.namespace_summary import Consent, PastFault, PendingFault, Plan, Role, SummaryDenial
from simian_army.results.fleet.workload_faults import WorkloadFault
from simian_army.results.runs.failures import WorkloadFailure

_ROLES: Mapping[Role, str] = {
    "target": "",
    "affected": ", which affects it",
    "caller": ", which it calls",
    "indirect-caller": ", on which it depends",
}
"""The clause that follows a fault's target."""


class WorkloadState(StrEnum):
    """A workload's eligibility for faults. If several states apply, the first one counts."""

    OPTED_OUT = "opted out"
    NOT_OPTED_IN = "not opted in"
    BLOCKED = "blocked"
    HALTED = "halted"
    ELIGIBLE = "eligible"
    DRY_RUN = "dry run"
    PAUSED = "paused"
    DENIED = "denied"
    UNKNOWN = "unknown"
    NOT_SELECTED = "not selected"


_OBSTACLES = {
    WorkloadState.OPTED_OUT: "It has opted out.",
    WorkloadState.NOT_OPTED_IN: "It has not opted in.",
    WorkloadState.BLOCKED: "It is blocked until run {runs} is analysed.",
    WorkloadState.HALTED: "Fault injection is halted.",
    WorkloadState.DRY_RUN: "Its monkeys are in dry-run mode.",
    WorkloadState.PAUSED: "Fault injection is paused.",
}


class WorkloadConsent(Consent):
    """A workload's consent. ``reason`` names the label and its place, and ``remedy`` is the change that opts in."""

    reason: str = ""
    remedy: str = ""


class MonkeyPlan(Plan):
    """A monkey's plan for a workload. If its faults are denied, ``reason`` says why, and ``remedy`` may help."""

    reason: str = ""
    remedy: str = ""

    @property
    def is_incidental(self) -> bool:
        """True if the faults reach the workload only as a caller or through a node, which does not make it eligible."""
        return self.role == "caller" or (self.role == "affected" and self.target.startswith("node "))

    @property
    def text(self) -> str:
        """A sentence about the plan, without the time of its next run."""
        monkey = f"Monkey {self.monkey}" if self.monkey else "A monkey"
        target = "" if self.role == "target" else describe_target(self.target, self.role)
        faults = f"{' or '.join(self.faults) or 'faults'}{target}"
        if self.code == codes.READ_ONLY:
            return f"{monkey} inspects it, and injects no faults."
        if self.code != codes.ELIGIBLE:
            return f"{monkey} cannot inject {faults}: {self.reason}."
        clauses = (
            f"{monkey} may inject {faults}",
            "and evict all its pods before and after the fault" if self.restarts else "",
            "if the guards allow that for every workload there"
            if self.is_incidental and self.role == "affected"
            else "",
            "after a rollout" if self.after_rollouts else "",
            "with no run scheduled" if self.faults and not (self.next_run or self.after_rollouts) else "",
            "subject to approval" if self.needs_approval else "",
            "but is in dry-run mode" if self.dry_run else "",
        )
        return f"{', '.join(filter(None, clauses))}."


class ScreenedWorkload(Value):
    """The decisions that follow from a workload's labels and size alone. ``unread`` names what could not be read."""

    consent: WorkloadConsent | None = None
    plans: Sequence[MonkeyPlan] = ()
    unread: Sequence[str] = ()


class FleetRecords(Value):
    """The ledger's facts about all workloads, with the halts and the schedule. Mappings of workloads use full names.

    - ``faults``: each workload's recent faults, oldest first.
    - ``attempts``: the faults that are open, or whose failure still blocks a workload.
    - ``pauses``: why each paused monkey is paused. ``next_runs``: when each scheduled monkey runs next.
    """

    faults: Mapping[str, Sequence[WorkloadFault]] = {}
    denials: Mapping[str, SummaryDenial] = {}
    failures: Sequence[WorkloadFailure] = ()
    retests: Mapping[str, RetestStatus] = {}
    attempts: Sequence[Attempt] = ()
    pending: Sequence[PendingApproval] = ()
    pauses: Mapping[str, str] = {}
    next_runs: Mapping[str, datetime] = {}
    after_rollouts: Collection[str] = ()
    halts: Sequence[Halt] = ()
    unread: Sequence[str] = ()


class WorkloadView(Value):
    """The state of a ``workload``, such as ``shop/Deployment/web``. Build it with ``view_workload``.

    - ``consent``: None if its labels were not read.
    - ``plans``: which monkeys may reach it, with which faults and when, or what lastingly denies them.
    - ``halts``: a sentence for each halt that covers it. ``blocked_by``: the failed runs that block all its faults.
    - ``faults``: its recent faults, oldest first. ``denial``: its latest, unless it is outdated.
    - ``failures``: those that are open or await an analysis, oldest first. ``retest``: its owner's next step.
    """

    workload: str
    consent: WorkloadConsent | None = None
    plans: Sequence[MonkeyPlan] = ()
    halts: Sequence[str] = ()
    blocked_by: Sequence[str] = ()
    pending: Sequence[PendingFault] = ()
    faults: Sequence[WorkloadFault] = ()
    denial: SummaryDenial | None = None
    failures: Sequence[WorkloadFailure] = ()
    retest: RetestStatus | None = None
    unread: Sequence[str] = ()

    @property
    def state(self) -> WorkloadState:
        """The workload's eligibility for faults. Budgets and quorum may still deny a single fault."""
        consent = self.consent.code if self.consent else ""
        plans = [plan for plan in self.plans if plan.code != codes.READ_ONLY and not plan.is_incidental]
        eligible = [plan for plan in plans if plan.code == codes.ELIGIBLE]
        applies = {
            WorkloadState.OPTED_OUT: consent == codes.OPTED_OUT,
            WorkloadState.NOT_OPTED_IN: consent in (codes.NOT_OPTED_IN, codes.OPT_IN),
            WorkloadState.BLOCKED: self.blocked_by,
            WorkloadState.HALTED: self.halts,
            WorkloadState.ELIGIBLE: any(not plan.dry_run for plan in eligible),
            WorkloadState.DRY_RUN: eligible,
            WorkloadState.PAUSED: any(plan.code == codes.PAUSED for plan in plans),
            WorkloadState.DENIED: plans,
            WorkloadState.UNKNOWN: self.unread,
        }
        return next((state for state, is_true in applies.items() if is_true), WorkloadState.NOT_SELECTED)

    @property
    def obstacle(self) -> str:
        """A sentence that says what keeps all monkeys away from the workload; empty if there is no single reason."""
        return _OBSTACLES.get(self.state, "").format(runs=" and ".join(self.blocked_by))

    @property
    def active(self) -> list[WorkloadFault]:
        """The faults that have not been reverted or have no result yet, including those started by hand."""
        return [fault for fault in self.faults if fault.is_active]

    @property
    def results(self) -> list[WorkloadFault]:
        """The latest result of each kind of fault, and of each kind that reached it as a caller, newest first."""
        judged = (fault for fault in self.faults if fault.result != "running" and fault.role != "indirect-caller")
        # One run may pass on one of the workload's pods, and fail on another.
        ranked = sorted(judged, key=lambda fault: (self._started(fault.run), fault.result == "failed", fault.at))
        latest = {(fault.fault, fault.role == "caller"): fault for fault in ranked}
        return sorted(latest.values(), key=lambda fault: fault.at, reverse=True)

    @property
    def next_step(self) -> Advice | None:
        """The owner's next step, which needs only the ``edit`` role, or the condition that the retest waits for."""
        return retest_advice(self.workload, self.retest) if self.retest else None

    def headline(self, name: str = "") -> str:
        """Return the state in one or two sentences. ``name`` is what the reader calls the workload."""
        name = name or short_names(self.workload)
        if self.state is WorkloadState.UNKNOWN:
            return f"It is unknown whether {name} is eligible for faults."
        if self.state is WorkloadState.NOT_SELECTED:
            return f"No monkey selects {name} for faults."
        is_eligible = self.state in (WorkloadState.ELIGIBLE, WorkloadState.DRY_RUN)
        return f"{name} is {'' if is_eligible else 'not '}eligible for faults. {self.obstacle}".rstrip()

    def as_json(self) -> dict[str, Any]:
        """Return the state, and the runs that cause it, for ``--json``."""
        failures = [
            {"run": each.run, "fault": each.fault, "open": each.is_open, "analysed": each.is_analysed}
            for each in self.failures
        ]
        return {
            "state": self.state,
            "halted": bool(self.halts),
            "blocked_by": list(self.blocked_by),
            "active": [fault.run for fault in self.active],
            "pending": [fault.run for fault in self.pending],
            "failures": failures,
            "retest": self.retest and self.retest.stage,
        }

    def _started(self, run: str) -> datetime:
        return next(fault.at for fault in self.faults if fault.run == run)


def view_workload(workload: str, screened: ScreenedWorkload, records: FleetRecords) -> WorkloadView:
    """Return a workload's view. A target without a workload, such as a node, is named as in ``node worker-1``."""
    namespace = workload.removeprefix("pod ").partition("/")[0]
    halts = [f"Halted {describe_halt(halt)}" for halt in records.halts if halt.scope in ("", namespace)]
    faults = records.faults.get(workload, ())
    denial = records.denials.get(workload)
    if denial and any(_supersedes(fault, denial) for fault in faults):
        denial = None
    if denial and _is_lifted(denial, workload, records, is_halted=bool(halts)):
        denial = None
    return WorkloadView(
        workload,
        screened.consent,
        plans=[_with_records(plan, workload, records, is_halted=bool(halts)) for plan in screened.plans],
        halts=halts,
        blocked_by=list(dict.fromkeys(attempt.run for attempt in records.attempts if workload in attempt.blocked)),
        pending=[found for pending in records.pending if (found := _pending_fault(pending, workload))],
        faults=faults,
        denial=denial,
        failures=[failure for failure in records.failures if failure.workload == workload],
        retest=records.retests.get(workload),
        unread=[*screened.unread, *records.unread],
    )


def describe_fault(fault: PastFault) -> str:
    """Name a fault, its target, how it reached the workload, and who started it if that is known."""
    text = f"{fault.fault}{describe_target(fault.target, fault.role)}"
    if fault.via:
        text += " through " + ", then ".join(hop or "a workload in another namespace" for hop in fault.via)
    if fault.restarted_pods:
        text += f" (the run evicted {fault.restarted_pods} of its pods to restart it)"
    return f"{text}, started by {fault.started_by}" if isinstance(fault, WorkloadFault) and fault.started_by else text


def describe_target(target: str, role: Role) -> str:
    """Return the words that follow a fault's name, such as `` on service shop/api, which it calls``."""
    return f" on {target or 'a target in another namespace'}{_ROLES[role]}"


def _supersedes(fault: WorkloadFault, denial: SummaryDenial) -> bool:
    return fault.run == denial.run or (denial.monkey in ("", fault.monkey) and fault.at > denial.at)


def _is_lifted(denial: SummaryDenial, workload: str, records: FleetRecords, *, is_halted: bool) -> bool:
    """Return True if one of a denial's reasons has ended. The others, such as quorum, often followed from it."""
    failed = (attempt for attempt in records.attempts if attempt.stopped)
    retest = records.retests.get(workload)
    still_holds = {
        codes.BLOCKED: any(workload in (attempt.group, *attempt.blocked) for attempt in failed),
        codes.HALTED: is_halted,
        codes.STUCK: any(attempt.open and attempt.phase is Phase.STUCK for attempt in records.attempts),
        "retest-wait": retest is not None and retest.stage in SPARED_STAGES,
    }
    return not all(still_holds.get(code, True) for code in denial.codes)


def _with_records(plan: MonkeyPlan, workload: str, records: FleetRecords, *, is_halted: bool) -> MonkeyPlan:
    """Add the denials that come from the ledger and the halts to an eligible plan, or else its next run."""
    if plan.code != codes.ELIGIBLE:
        is_too_small = plan.code in (codes.TOO_FEW_REPLICAS, codes.TOO_FEW_SELECTED, "quorum") and not plan.remedy
        return _with_reducing_fault(plan, workload, records.attempts) if is_too_small else plan
    # A test pod harms no existing pod, and a caller's block stops only its restarts.
    blocks = {kind: _find_block(records.attempts, workload, kind) for kind in plan.faults if kind != TEST_POD}
    if plan.role == "caller":
        plan = replace(plan, restarts=plan.restarts and not any(blocks.values()))
    elif free := [kind for kind in plan.faults if not blocks.get(kind)]:
        plan = replace(plan, faults=tuple(free))
    elif block := next(iter(blocks.values()), None):
        if block.stopped:
            return _blocked(plan, block)
        return replace(plan, code=codes.STUCK, reason=f"a fault of run {block.run} could not be reverted")

    if is_halted:
        return replace(plan, code=codes.HALTED, reason="fault injection is halted")
    return _with_next_run(plan, records.retests.get(workload), records)


def _with_next_run(plan: MonkeyPlan, retest: RetestStatus | None, records: FleetRecords) -> MonkeyPlan:
    """Add an eligible plan's next run, or else why its scheduled runs spare the workload."""
    if retest and retest.stage is RetestStage.WITHDRAWN and plan.faults != (TEST_POD,):
        return replace(plan, code="retest-wait", reason="its request for a retest was removed before it was used")
    if pause := records.pauses.get(plan.monkey):
        return replace(plan, code=codes.PAUSED, reason=f"fault injection is paused, because {pause}")
    follows_rollouts = plan.monkey in records.after_rollouts
    return replace(plan, next_run=records.next_runs.get(plan.monkey), after_rollouts=follows_rollouts)


def _with_reducing_fault(plan: MonkeyPlan, workload: str, attempts: Sequence[Attempt]) -> MonkeyPlan:
    """Name the fault or the failure that may have left a workload with too few pods. More replicas would not help."""
    for attempt in attempts:
        if workload in attempt.blocked:
            return _blocked(plan, attempt)
        if attempt.open and attempt.group == workload and not attempt.is_test:
            return replace(plan, code="budget", reason=f"it has not recovered from the fault of run {attempt.run} yet")
    return plan


def _blocked(plan: MonkeyPlan, block: Attempt) -> MonkeyPlan:
    return replace(plan, code=codes.BLOCKED, reason=f"run {block.run} failed, and has not been analysed")


def _find_block(attempts: Sequence[Attempt], workload: str, kind: str) -> Attempt | None:
    """Return a failed or stuck fault because of which the guards deny this kind of fault on the workload."""
    for attempt in attempts:
        is_stuck = attempt.open and attempt.phase is Phase.STUCK
        if attempt.blocks(workload, kind) or (is_stuck and (attempt.kind in ("", kind) or attempt.group == workload)):
            return attempt
    return None


def _pending_fault(pending: PendingApproval, workload: str) -> PendingFault | None:
    target = pending.fault.target
    roles: dict[str, Role] = dict.fromkeys(pending.restarts, "caller")
    roles.update(dict.fromkeys(pending.affected, "affected"))
    roles[target.group or str(target)] = "target"
    if workload not in roles:
        return None
    return PendingFault(pending.run.id, pending.fault.kind, str(target), roles[workload], pending.until)
