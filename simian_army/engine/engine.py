"""Run a monkey: the flow of a fault, from finding a target to observing the effect. Read this file first.

Steps 1 to 8 are called from here, in order: find, screen, select, check, prepare, record, inject and observe. Each is
a module in this package. ``hold.py`` then continues in the background with steps 9 and 10, hold and revert,
and ``tracker.py`` follows the fault to its verdict.
"""

from collections.abc import Callable, Collection, Sequence
from datetime import datetime
from functools import partial

from msgspec import field

from simian_army.core.events.event import HeldFault, Run
from simian_army.core.events.request_notes import WITHDRAWN
from simian_army.core.model.entities import Fault, Target
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import STOPPING, LedgerError, PlatformError, Refused
from simian_army.core.util.times import format_time
from simian_army.core.util.values import Value, replace
from simian_army.engine.check import check_fault
from simian_army.engine.context import EngineContext
from simian_army.engine.extension import unless_stopping
from simian_army.engine.find import FoundCandidates, find_candidates
from simian_army.engine.hold import FaultHolder
from simian_army.engine.in_flight import InFlight
from simian_army.engine.inject import InjectionResult, inject_fault
from simian_army.engine.last_check import SLOW_READ, find_counted_outage
from simian_army.engine.measured_callers import expect_no_conflict
from simian_army.engine.model import Candidates, CheckedFault, FiredRun, Neighbours
from simian_army.engine.notes import add_notes
from simian_army.engine.observe import await_effect, is_followed
from simian_army.engine.prepare import prepare_fault
from simian_army.engine.record import (
    record_dry_run,
    record_find_error,
    record_findings,
    record_intent,
    record_opt_ins,
    record_pending,
    record_run,
    record_summary,
    record_withdrawal,
)
from simian_army.engine.select import SelectedFaults, new_run, only_announced, select_targets

type ShowWarnings = Callable[[Target, Sequence[str]], None]
type Check = Callable[[Fault, Collection[str]], CheckedFault]
"""Checks a fault again after its baseline, given the callers whose routes succeeded."""

type Plan = Callable[[ConfiguredMonkey, CheckedFault, Collection[str] | None], CheckedFault]

type ListNeeds = Callable[[ConfiguredMonkey, Neighbours, CheckedFault], CheckedFault]

UNMEASURED_RETEST = (
    "a pass would not close the failure, because {} failed then, and cannot be measured from here now; restore it, "
    "repeat the game day if it was a game day's probe, or if it no longer exists, use `simian analyse --write-off`"
)


class Engine(Value):
    """Runs monkeys. Each run finds and selects targets, checks the guards, and injects the faults that are allowed.

    ``plan`` adds what a prepared fault's extension will do, and may deny the fault. ``list_needs`` adds all that a
    denied `simian inject` lacks.
    """

    context: EngineContext
    fault_holder: FaultHolder
    in_flight: InFlight = field(default_factory=InFlight)
    plan: Plan | None = None
    list_needs: ListNeeds = lambda _monkey, _neighbours, checked: checked

    # Steps 1 and 2: find and screen. The agent may start them shortly before a run is due.

    def fire(  # noqa: PLR0913 - the options are keyword-only
        self,
        monkey: ConfiguredMonkey,
        at: datetime,
        *,
        request: int | None = None,
        only: str = "",
        is_scheduled: bool = False,
        on_warnings: ShowWarnings = lambda _target, _warnings: None,
    ) -> FiredRun:
        """Run one monkey once. ``at`` is the time for which the run was scheduled or requested.

        For a manual run, ``request`` is the request's row number in the ledger. ``only`` restricts the selection to one
        target ID or one group. If a fault passes the safety checks with warnings, ``on_warnings`` is called with them
        before the injection.

        Raises:
            LedgerError: the ledger cannot be written; nothing more is injected.
        """
        run = replace(new_run(self.context, monkey, at, request), is_scheduled=is_scheduled)
        try:
            candidates = find_candidates(self.context, monkey, only)
        except PlatformError as error:
            record_find_error(self.context, run, error)
            return FiredRun(run, Candidates.none(), error=str(error))
        return self.fire_among(candidates, monkey, run, on_warnings)

    def fire_at(
        self,
        name: str,
        monkey: ConfiguredMonkey,
        at: datetime,
        *,
        request: int | None = None,
        on_warnings: ShowWarnings = lambda _target, _warnings: None,
    ) -> FiredRun:
        """Run a monkey once against a single target. ``name`` is the target's name as the user typed it.

        The other arguments are the same as for ``fire``.

        Raises:
            UsageError: the name is unknown or ambiguous.
            PlatformError: no targets could be read.
            LedgerError: the ledger cannot be written; nothing more is injected.
        """
        candidates = find_candidates(self.context, monkey, named=name)
        return self.fire_among(candidates, monkey, new_run(self.context, monkey, at, request), on_warnings)

    # Step 3: select

    def fire_among(
        self,
        listing: FoundCandidates,
        monkey: ConfiguredMonkey,
        run: Run,
        on_warnings: ShowWarnings = lambda _target, _warnings: None,
    ) -> FiredRun:
        """Run a monkey once, like ``fire``, using targets that were just listed and checked for eligibility."""
        context = self.context
        run = replace(run, digest=listing.digest)
        candidates = listing.candidates.unscreened() if monkey.skips_screening else listing.candidates
        selection = select_targets(context, monkey, run, candidates)
        if monkey.announced:
            selection = only_announced(context, monkey, selection, monkey.announced)
        reports_only = not monkey.plugin.needs.faults
        read_only = monkey.plugin if reports_only else None
        is_new_run = record_run(context, run, selection, listing.gaps, read_only=read_only)
        if not is_new_run:
            fired_before = f"{monkey.name} has already started the run scheduled for {format_time(run.at)}"
            return FiredRun(run, selection.candidates, selection.want, error=fired_before)

        selected = SelectedFaults(selection)
        results = list[CheckedFault]()
        check = partial(self.check, monkey, listing.neighbours)
        for fault in selected:
            checked = self.list_needs(monkey, listing.neighbours, check(fault))
            if checked.taken and checked.warnings:
                on_warnings(checked.fault.target, checked.warnings)
            checked = self._act(monkey, run, checked, check)
            selected.count(checked)
            results.append(replace(checked, scene=None))  # drop the scene: it holds the whole fault history

        if context.leads and not reports_only:
            record_opt_ins(context, monkey, listing.candidates, is_complete=listing.is_complete)
        record_findings(context, run, selected.findings)
        fired = FiredRun(
            run,
            selection.candidates,
            selection.want,
            results,
            selected.findings,
            reports=reports_only,
            gaps=listing.gaps,
        )
        has_result = fired.taken or fired.waiting or reports_only
        if fired.denied or not has_result:  # record why faults were denied, or why nothing happened
            record_summary(context, fired)
        if context.leads:
            context.publish(fired)
        return fired

    def new_run(self, monkey: ConfiguredMonkey, at: datetime) -> Run:
        """Build the ``Run`` that ``fire`` would use for this monkey at the time ``at``, without starting it."""
        return new_run(self.context, monkey, at)

    # Steps 4 and 5: check and prepare

    def check(
        self, monkey: ConfiguredMonkey, neighbours: Neighbours, fault: Fault, responding: Collection[str] | None = None
    ) -> CheckedFault:
        """Run the safety guards on a fault and, if they all allow it, prepare it for injection.

        After the baseline, ``responding`` names the callers whose routes succeeded.
        """
        checked = check_fault(self.context, monkey, fault, neighbours)
        checked = prepare_fault(self.context, monkey, checked, responding)
        checked = add_notes(self.context, monkey, checked)
        if not (checked.taken and self.plan):
            return checked
        stopped = checked.denied(fault.kind, STOPPING, final=True)
        return unless_stopping(partial(self.plan, monkey, checked, responding), self.context.stopping, default=stopped)

    # Steps 6 to 8: record, inject and observe

    def _act(self, monkey: ConfiguredMonkey, run: Run, checked: CheckedFault, check: Check) -> CheckedFault:
        """Inject an allowed fault, unless this is a dry run or the fault needs approval first."""
        if not checked.taken:
            return checked
        if run.request and self.context.ledger.is_withdrawn(run.id):  # spares the baseline, or the approvers
            return replace(checked, decisions=[WITHDRAWN], taken=False)
        if run.dry_run or monkey.only_checks:
            record_dry_run(self.context, run, checked)
            return checked
        if monkey.approval:
            checked = replace(checked, needs_operator=monkey.needs_operator)
            until = record_pending(self.context, run, checked, monkey.approval, is_attended=monkey.is_attended)
            return replace(checked, waits=until)
        return self.inject(run, checked, check)

    def inject(self, run: Run, checked: CheckedFault, check: Check) -> CheckedFault:
        """Record a fault in the ledger, inject it, observe its effect, and pass it to ``FaultHolder`` for monitoring.

        Although the guards have already allowed the fault, the result can still be a denial. For example, a safety
        limit may have been reached since then, or the injection may change nothing.

        Some runs spend a few seconds measuring a baseline before the injection. The target may change during that time,
        so this method then calls ``check`` to run the guards again.
        """
        fault = checked.fault
        if why := self._reason_to_stop(run):
            return checked.denied(fault.kind, why, final=True)
        try:
            expect_no_conflict(self.context, run, fault, checked.scene.callers.indirect if checked.scene else ())
            # This may take seconds, so do it before the fault's duration starts to count.
            self.fault_holder.ready(fault.kind)
        except Refused as refusal:
            return checked.denied(fault.kind, str(refusal))

        peers = checked.scene.peers if checked.scene else ()
        takes_baseline = self.fault_holder.evidence.measurements.takes_baseline(run)
        measured = self.fault_holder.evidence.measurements.begin(run, fault, peers, checked.tested)
        # Entering `measured` takes the baseline, if any. `problem` is why the probes do not allow the fault.
        with self.in_flight.under_way(run.id, fault.target.id), measured as problem:
            if why := self._reason_to_stop(run):  # again, because a baseline takes seconds
                return checked.denied(fault.kind, why, final=True)
            started = self.context.clock.monotonic()
            if unhealthy := problem or find_counted_outage(self.fault_holder, run, fault):
                return checked.denied("probes", unhealthy)
            has_waited = takes_baseline or self.context.clock.monotonic() - started > SLOW_READ
            if missing := self.fault_holder.evidence.measurements.find_missing_probe(run, fault.target.id):
                return checked.denied("retest", UNMEASURED_RETEST.format(missing))
            if has_waited:  # meanwhile an owner may have opted out, or a pod may have failed
                responding = self.fault_holder.evidence.measurements.responding(run.id, fault.target.id)
                rechecked = check(replace(fault, undo=None), responding)
                checked = replace(rechecked, approved=checked.approved)
            return self._record_and_inject(run, checked) if checked.taken else checked

    def _record_and_inject(self, run: Run, checked: CheckedFault) -> CheckedFault:
        """Record the intent in the ledger, inject the fault, and start whatever follows the injection.

        Return ``checked``, turned into a denial if the fault was refused at either step.
        """
        if outage := self.fault_holder.evidence.measurements.find_outage(run, checked.fault, has_waited=False):
            return checked.denied("probes", outage)
        held, denials = record_intent(self.context, run, checked)
        if held is None:
            return replace(checked, decisions=denials, taken=False)
        with self.fault_holder.evidence.injecting(held):
            return self._inject_and_observe(held, checked)

    def _inject_and_observe(self, held: HeldFault, checked: CheckedFault) -> CheckedFault:
        context = self.context
        fault = checked.fault
        injection = self._inject_recorded(held)
        if injection.refused:
            self.fault_holder.release(held)
            record_withdrawal(context, held, injection.refused)
            return checked.denied(fault.kind, injection.refused, fix=injection.fix)
        if not injection.done:  # the result is unknown; `fault_holder` already tracks the fault in case it was applied
            return checked

        checked = replace(checked, ended_group=fault.target.group if injection.has_refused_eviction else "")
        hooks = self.fault_holder.active.hooks_of(held)
        if hooks and hooks.take_over_observing(checked):
            return checked
        if not is_followed(context, fault):  # a slow, irreversible fault is observed in the background instead
            self.fault_holder.active.expect_effect(held)
            if evidence := await_effect(context, held, lambda: self.fault_holder.active.was_stopped(held)):
                self.fault_holder.note_effect(held, evidence)
        return checked

    def _inject_recorded(self, held: HeldFault) -> InjectionResult:
        try:
            with self.fault_holder.injecting():
                return inject_fault(self.context, self.fault_holder, held)
        except LedgerError as error:
            if hooks := self.fault_holder.active.hooks_of(held):
                hooks.note_unrecorded(error)
            raise

    def _reason_to_stop(self, run: Run) -> str:
        """Return why a run must stop injecting, or an empty string if it may continue."""
        ended = self.fault_holder.active.why_ended(run.id)
        if self.context.stopping.is_set():
            return STOPPING
        return f"the run was stopped: {ended}" if ended.text else ""
