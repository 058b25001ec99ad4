"""Write a run's decisions to the ledger: the selected targets, the denied faults and the faults to inject.

This is step 6 of a monkey's run (see ``engine.py``).
"""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from functools import partial

from simian_army.core.events.approvals import to_event_data
from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import HeldFault, Phase, Run
from simian_army.core.events.fault_events import decision_rows, finding_data, intent_data, subjects_data
from simian_army.core.events.origin import ClusterPlatform, cluster_of, seen_from
from simian_army.core.events.payloads.faults import CheckedData, IntentData
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.events.payloads.runs import FailureData, RunData
from simian_army.core.model.callers import nearest_callers
from simian_army.core.model.entities import Decision, Fault, Finding, Halt, Mark
from simian_army.core.model.server_clock import FRESH, carried_forward
from simian_army.core.model.spared_days import about_fault
from simian_army.core.model.targets import is_harmed
from simian_army.core.model.tested_workloads import Location
from simian_army.core.plugins.optional_methods import is_skipped_by
from simian_army.core.plugins.protocols import ConfiguredMonkey, Monkey
from simian_army.core.util.errors import AlreadyThere, PlatformError, Refused
from simian_army.core.util.printed_commands import for_others
from simian_army.core.util.values import replace
from simian_army.engine.check import history_start, scopes_of
from simian_army.engine.context import EngineContext
from simian_army.engine.decisions.guards import ask_guards
from simian_army.engine.model import Candidates, CheckedFault, FiredRun, denial
from simian_army.engine.select import Selection
from simian_army.measuring.run_measurements import seconds_to_recover
from simian_army.measuring.timeline import effect_source
from simian_army.results.runs.view_reader import RunViews

MOST_PODS = 110
"""How many pods of its blast radius an intent names. That is as many as a node holds by default."""


def record_intent(
    context: EngineContext, run: Run, checked: CheckedFault
) -> tuple[HeldFault | None, Sequence[Decision]]:
    """Durably record the fault that is about to be injected, and how to undo it.

    The same ledger transaction rechecks the safety limits, and checks that the run's request was not withdrawn. Return
    ``(fault, ())`` if the fault may be injected, or ``(None, denials)`` if it is now denied.
    """
    checked = _with_fresh_clock(context, checked)
    fault = checked.fault
    if cluster_of(checked.identity):
        fault = replace(fault, origin=checked.identity)
    deadline = context.clock.now() + fault.lifetime
    # Two deadlines: UTC survives a restart, and monotonic time is immune to changes of the wall clock.
    until = context.clock.monotonic() + fault.lifetime.total_seconds()
    data = intent_data(fault, deadline)
    if fault.undo is not None and not context.kinds[fault.kind].reversible:
        data |= IntentData(undo=None, before=fault.undo)
    data |= IntentData(
        undisturbed=_undisturbed(fault),
        pods=_reached_pods(fault),
        sizes=fault.sizes,
        memberships=fault.memberships,
        left_running=fault.left_running,
        approved=checked.approved,
        only_in=run.only_in,
        is_retest=run.retest is not None,
        spare=context.stop_command(fault.target, fault.lifetime, deadline),
    )
    if checked.scene:
        data |= IntentData(indirect_callers=nearest_callers(checked.scene.callers.indirect))
    if checked.planned_tests is None and not fault.restart_for:  # without this limit, the ledger expects no outcome
        data |= IntentData(recovery_limit=seconds_to_recover(context, fault))
        data |= IntentData(reads_counters=context.reads_counters(fault))
    data |= _declared_times(context, fault)
    data |= _checks_data(checked) | subjects_data(checked.tested, checked.identity)
    intent = context.event_factory.create(Phase.INTENDED, run, fault.target, data)
    try:
        mark = mark_of(context, run, fault, deadline)
    except Refused as refusal:  # sign before writing the intent, so that a failure leaves no active fault
        return None, [denial(fault.kind, str(refusal))]
    recheck = partial(recheck_limits, context, checked)
    written, denied = context.ledger.reserve(intent, recheck, history_start(context, intent.at))
    if written is None:
        return None, denied
    return HeldFault(run, fault, mark, deadline, until), ()


def mark_of(context: EngineContext, run: Run, fault: Fault, deadline: datetime, fleet: str = "") -> Mark:
    """Build the fault's mark: the signed record that is stored on the target, in annotations or tags.

    The mark includes a human-readable description of the fault. ``fleet`` names the Simian Army installation that
    injected the fault, and defaults to this one.

    Raises:
        Refused: the undo data is too large for a mark.
    """
    command = context.stop_command(fault.target, fault.lifetime, deadline)
    fleet = fleet or context.fleet
    about = about_fault(fleet, run.id, fault.kind, deadline, command)
    unsigned = Mark(fleet, run.id, fault.kind, deadline, fault.undo or {}, "", about)
    return context.sign(unsigned, fault.target)


def recheck_limits(
    context: EngineContext, checked: CheckedFault, recent: Sequence[Attempt], halt: Halt | None
) -> Sequence[Decision]:
    """Rerun the guards whose decision may have changed since the first check.

    ``recent`` and ``halt`` are the recent faults and the current halt, read from the ledger in the transaction that
    records the new fault.
    """
    scene = checked.scene
    if scene is None:
        reason = "cannot recheck the safety limits before injection, because the result of the initial check is missing"
        return [denial("limits", reason)]
    scopes = scopes_of(scene.fault, scene.blast_radius or (), scene.callers)
    if scene.partial:
        scopes |= scene.partial.namespaces
    halts = context.halts.last_read(scene.fault.target.platform, scopes)
    identity = scene.identity
    if identity and identity.clock:  # our clock may have been adjusted since the check
        identity = replace(identity, clock=carried_forward(identity.clock, context.clock))
    recent = seen_from(cluster_of(identity), recent)

    # Leave `scene.now` unchanged. The intent's timestamp is later, so the ledger never shows two faults closer together
    # than the budget allows, however long this transaction had to wait.
    scene = replace(scene, recent=recent, halt=halt or halts.halt, scope_halts=halts.scope_halts, identity=identity)
    return ask_guards(context.guards.when_recorded, scene)


def record_run(
    context: EngineContext, run: Run, selection: Selection, gaps: Sequence[str] = (), *, read_only: Monkey | None = None
) -> bool:
    """Record in the ledger that a run has started, with a summary of its selection.

    ``gaps`` are the namespaces, regions or servers that could not be read. ``read_only`` is the run's monkey, if that
    injects no faults.

    Return False if the ledger already has a run of this monkey for the same scheduled time.
    """
    candidates = selection.candidates
    data = RunData(
        at=run.at,
        seed=run.seed,
        digest=run.digest,
        found=len(candidates.found),
        eligible=len(candidates.eligible),
        wanted=selection.want,
        due=selection.due.named(),
        exposure=selection.exposure.as_json(),
        not_eligible=candidates.reasons(),
        request=run.request,
        gaps=gaps,
        is_single=bool(candidates.around),
        is_rehearsal=not context.leads,
        is_scheduled=run.is_scheduled,
        reports_only=read_only is not None,
        skipped=sum(is_skipped_by(read_only, target) for target in candidates.eligible),
        announced=list(selection.announced),
        reason=run.reason,
        retest=run.retest,
        must_close=run.must_close,
    )
    if read_only and (location := _inspected_cluster(context, run)):  # other runs record it with their faults
        data |= RunData(location=location)
    # The ledger rejects a duplicate key, so each scheduled run happens once, even after a change of leader.
    key = f"{context.fleet}/{run.entry}/{run.at.isoformat()}"
    try:
        context.ledger.append(context.event_factory.create(Phase.FIRED, run, payload=data, key=key))
    except AlreadyThere:
        return False
    return True


def record_find_error(context: EngineContext, run: Run, error: Exception) -> None:
    """Record that the targets could not be listed."""
    event = context.event_factory.create(Phase.FAILED, run, payload=FailureData(error=str(error), request=run.request))
    context.ledger.append(event)


def record_opt_ins(
    context: EngineContext, monkey: ConfiguredMonkey, candidates: Candidates, *, is_complete: bool
) -> None:
    """Record in the ledger which groups (such as Deployments) have newly opted in or out.

    Opt-outs are recorded only if ``is_complete`` is True, which means that the run saw all of the monkey's targets.
    """
    history = context.due_after.opted
    history.remember(candidates.eligible, context.event_factory, monkey.name)
    if is_complete:  # a run for a single target does not see the other members of its group
        history.forget(candidates.unwilling, context.event_factory, monkey.name)


def record_findings(context: EngineContext, run: Run, findings: Iterable[Finding]) -> None:
    """Record a read-only monkey's findings."""
    shared = (replace(finding, remedy=for_others(finding.remedy)) for finding in findings)
    events = [context.event_factory.create(Phase.FOUND, run, each.target, finding_data(each)) for each in shared]
    if events:
        context.ledger.append_findings(events)


def record_dry_run(context: EngineContext, run: Run, checked: CheckedFault) -> None:
    """Record the fault that a dry run would have injected."""
    data = CheckedData(reason="dry run", fault=checked.fault.kind) | _checks_data(checked)
    data |= subjects_data(checked.tested, checked.identity)
    context.ledger.append(context.event_factory.create(Phase.SKIPPED, run, checked.fault.target, data))


def record_pending(
    context: EngineContext, run: Run, checked: CheckedFault, max_wait: timedelta, *, is_attended: bool
) -> datetime:
    """Record that the fault is waiting for approval, and return the approval deadline.

    If the fault is approved, the leader agent injects it.
    """
    now = context.clock.now()
    view = RunViews(context.ledger, now).of(list(context.ledger.query(run=run.id)))
    pending = checked.pending(replace(run, reason=view.reason), now + max_wait)
    pending = replace(
        pending, is_attended=is_attended, requester=view.started_by, undisturbed=_undisturbed(checked.fault)
    )
    data = to_event_data(pending) | _checks_data(checked) | subjects_data((), checked.identity)
    context.ledger.append(context.event_factory.create(Phase.PENDING, run, checked.fault.target, data))
    return pending.until


def _undisturbed(fault: Fault) -> list[str]:
    """Return the workloads that a fault affects, but that need not recover from it."""
    affected = {other.group for other in fault.others if is_harmed(other)}
    return sorted(affected - {"", fault.target.group, *fault.groups})


def _reached_pods(fault: Fault) -> tuple[tuple[str, str, str], ...]:
    pods = [other for other in fault.others if other.kind == "pod" and is_harmed(other)][:MOST_PODS]
    return tuple((f"{pod.scope}/{pod.name}", str(pod.facts.get("node", "")), pod.group) for pod in pods)


def _declared_times(context: EngineContext, fault: Fault) -> IntentData:
    """Return the fault's criteria and overrun, for the processes that do not load its plug-in."""
    criteria = replace(context.kinds.criteria(fault), advice="")
    data = IntentData(criteria=criteria, effect_source=effect_source(context.kinds.options[fault.kind], fault))
    if criteria.allowance is not None:
        data |= IntentData(allowance=criteria.allowance)
    if overrun := context.kinds.options[fault.kind].overrun:
        data |= IntentData(overrun=overrun.total_seconds())
    return data


def _checks_data(checked: CheckedFault) -> CheckedData:
    checks = CheckedData(warnings=checked.warnings, notes=checked.notes, decisions=decision_rows(checked.decisions))
    return checks | ResilienceData(report=checked.planned_tests)


def record_withdrawal(context: EngineContext, held: HeldFault, reason: str) -> None:
    """Record that a planned injection did not take place.

    The ledger already has an INTENDED event for the fault, so without this record it would still count as active.
    """
    data = CheckedData(fault=held.fault.kind, reason=reason, decisions=decision_rows([denial(held.fault.kind, reason)]))
    context.ledger.append(context.event_factory.create(Phase.DENIED, held.run, held.fault.target, data))


def record_summary(context: EngineContext, fired: FiredRun) -> None:
    """Record why a run injected none, or only some, of the faults that it selected."""
    identity = next((checked.identity for checked in fired.checked_faults if checked.identity), None)
    data = fired.summary() | subjects_data((), identity)
    context.ledger.append(context.event_factory.create(Phase.DENIED, fired.run, payload=data))


def _inspected_cluster(context: EngineContext, run: Run) -> Location | None:
    """Return the cluster of a run's monkey; None on other platforms, or if the cluster cannot be identified."""
    monkey = context.monkeys.get(run.entry)
    if monkey is None or not isinstance(monkey.platform, ClusterPlatform):
        return None
    try:
        return Location.of(monkey.platform.identities()[0])
    except PlatformError:
        return None


def _with_fresh_clock(context: EngineContext, checked: CheckedFault) -> CheckedFault:
    """Read the platform's clock again if the reading has become stale since the guards ran."""
    scene = checked.scene
    target = checked.fault.target
    platform = context.kinds.platforms.get(target.platform)
    if platform is None or scene is None or scene.identity is None or scene.identity.clock is None:
        return checked
    if carried_forward(scene.identity.clock, context.clock).age.total_seconds() <= FRESH:
        return checked
    try:
        identity = platform.identity(target)
    except PlatformError:
        return checked  # the skew guard decides whether the old reading is still usable
    if identity != scene.identity:  # the reading comes from another cluster or account
        return checked
    return replace(checked, scene=replace(scene, identity=identity))
