"""``simian status``: show the fleet's summary, its active faults and its upcoming runs."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, suppress
from datetime import datetime, timedelta, tzinfo
from functools import partial
from pathlib import Path
from typing import Annotated, Any, Literal

import typer

from simian_army.actions.check.earlier_ledgers import find_forgotten
from simian_army.actions.cluster_agent import agent_with_other_ledger
from simian_army.actions.fleet_state import WHEN, FleetState, active_faults, read_gaps, read_summary
from simian_army.actions.recovered_faults import with_health_check
from simian_army.agent.config_in_force import Leader, find_leader
from simian_army.app.context import Context, open_context, read_config_for_reading
from simian_army.app.halt_sources import open_halts
from simian_army.app.limits import stage_tracker
from simian_army.app.platforms import connect
from simian_army.app.queries.failing_workloads import PATIENCE, FailingWorkloads, read_failing
from simian_army.app.watchdog import read_records
from simian_army.cli.common.coming import Coming, print_coming, read_coming
from simian_army.cli.common.names import with_short_names
from simian_army.cli.common.summary_output import headline, print_conditions, print_failures, print_last_run
from simian_army.core.events.approvals import PendingApproval, pending_approvals
from simian_army.core.events.event import AuditEvent, Phase, target_name
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.util.errors import SimianError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import one_line
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value
from simian_army.recovery.watchdog.state import BY_RECORD, KnownFault, WatchdogState, known_faults
from simian_army.results.base.phrases import describe_halt, short_names
from simian_army.results.base.result import sentence
from simian_army.results.explain.revert_failures import RevertFailure
from simian_army.results.fleet.fleet_summary import FleetSummary, Hold
from simian_army.results.fleet.ramp_up import Exposure
from simian_army.results.runs.pending_runs import PendingRun, pending_runs
from simian_army.safety.halts.file import FileSource
from simian_army.safety.halts.reader import SourceAnswer, unreadable, with_earlier_halts
from simian_army.safety.halts.sources import LedgerSource
from simian_army.terminal import output
from simian_army.terminal.fleets import FleetResult, for_each_fleet, is_several
from simian_army.terminal.options import DEFAULT_CONFIGS, AsJson, ConfigFiles, as_paths
from simian_army.terminal.output import TITLE_WIDTH, section
from simian_army.terminal.pending_runs import print_pending_facts
from simian_army.terminal.personal import NoContext
from simian_army.terminal.result import LastRun, read_last_rollout, read_last_run
from simian_army.terminal.stops import halts_json, stopped_groups_json

Verbose = Annotated[
    bool, typer.Option("--verbose", help="Explain every failure and the last run, and show the agent's configuration.")
]


def status(
    *,
    config: ConfigFiles = DEFAULT_CONFIGS,
    verbose: Verbose = False,
    as_json: AsJson = False,
    _context: NoContext = None,
) -> int:
    """Show what holds the fleet back, the active faults, the failing workloads and the next run.

    If you specify several fleets, the command prints one line per fleet, and exits with a non-zero code if any fleet is
    unreachable or misconfigured.
    """
    paths = as_paths(config)
    if is_several(paths):
        one_line_each = partial(_status, as_json=as_json, detail="none")
        return for_each_fleet(paths, one_line_each, "status unknown", as_json=as_json)
    _status(paths[0], as_json=as_json, detail="all" if verbose else "screen")
    return 0


class _Status(Value):
    """The facts that both the text and the JSON show."""

    state: FleetState
    coming: Coming
    last_run: LastRun | None
    last_rollout: LastRun | None


def _status(file: Path, *, as_json: bool, detail: Literal["none", "screen", "all"]) -> FleetResult:
    """Print the status of one fleet, and return a one-line summary."""
    with open_context(read_config_for_reading(file)) as opened:
        context = with_health_check(opened)
        found = _read(context)
        state = found.state
        faults = active_faults(context, state.watchdog)
        with output.working("reading the failing workloads ..."):
            failing = read_failing(context) if detail == "none" or not as_json else FailingWorkloads()
        summary = read_summary(context, state, faults, failing, found.coming.blackout)
        if as_json:
            output.dump(_as_json(context, found))
        elif detail != "none":
            output.say(headline(context.loaded.settings.fleet, summary), "bold")
            if _can_wait_for_count(context, state, faults) and not failing.error:
                output.say(_read_count(context))
            _print(context, found, summary, faults, verbose=detail == "all")
        return _fleet_result(context.loaded.settings.fleet, state, summary)


def _can_wait_for_count(context: Context, state: FleetState, faults: Sequence[KnownFault]) -> bool:
    """Return False in an emergency or if a read has failed, because the count takes seconds to read every workload."""
    if context.loaded.settings.platforms.embedded:  # those workloads belong to another process
        return False
    is_urgent = faults or any(answer.halts for answer in state.halts)
    has_failed_read = state.leader_error or state.watchdog.error or any(answer.trouble for answer in state.halts)
    return not (is_urgent or has_failed_read)


def _read_count(context: Context) -> str:
    """Return the sentence that counts the tested workloads, waiting at most ``PATIENCE`` seconds."""

    def read() -> str:
        # `--json` starts faster without these.
        from simian_army.app.fleet import build_fleet
        from simian_army.app.queries.coverage import read_coverage

        with build_fleet(context, snapshot=True) as fleet:
            coverage = read_coverage(fleet)
        return coverage.totals.count + (", but not all could be read." if coverage.gaps else ".")

    try:
        with output.working("counting the tested workloads ..."):
            return in_background(read).result(PATIENCE)
    except Exception:  # noqa: BLE001 - a plug-in may raise anything, and the rest of the status must still be shown
        return f"The tested workloads could not be counted; see `{simian('coverage')}`."


def _read(context: Context) -> _Status:
    agent, agent_error = _find_agent(context)
    with output.working("reading the halts ..."), open_halts(context.loaded, context) as halts:
        answers = with_earlier_halts(halts.survey())
    remote = _find_remote_agent(context, agent, answers)
    if remote:  # that agent reads neither this ledger nor this machine's halt file
        answers = [answer for answer in answers if not isinstance(answer.source, LedgerSource | FileSource)]
    watchdog = read_records(context.loaded, context.ledger, context.clock)
    coming = read_coming(context, agent, answers)
    forgotten = [each for each in find_forgotten(context) if each.in_force]
    state = FleetState(agent, agent_error, answers, "", watchdog, forgotten, "", coming.game_days, remote)
    is_led = None if agent_error else bool(agent)
    last_run = read_last_run(context, is_led=is_led)
    return _Status(state, coming, last_run, read_last_rollout(context, is_led=is_led))


def _print(
    context: Context, found: _Status, summary: FleetSummary, faults: Sequence[KnownFault], *, verbose: bool
) -> None:
    now = context.clock.now()
    zone = context.zone
    state = found.state
    agent = state.leader
    print_conditions(summary)
    _print_faults(faults, state.watchdog, now, zone, agent_runs=bool(agent or state.leader_error or state.remote))
    for intent, failure in _stuck_faults(context):
        _print_stuck(intent, failure)
    _print_pending(context, pending_runs(context.ledger, now))

    print_failures(summary.failures, now, zone, verbose=verbose)
    explained = {row.failure.run for row in summary.failures}
    for title, run in (("last run", found.last_run), ("rollout", found.last_rollout)):
        if run:
            print_last_run(title, run, verbose=verbose and run.fired.run not in explained)
    print_coming(found.coming, summary, now, zone)
    exposures = _exposures(context, agent)
    stages = (f"{name}: stage {stage.stage} of {stage.of}: {stage.why}" for name, stage in exposures.items())
    section("stages", map(with_short_names, stages))
    if agent:
        _print_agent(agent, now, zone, verbose=verbose)


def _as_json(context: Context, found: _Status) -> dict[str, Any]:
    now = context.clock.now()
    state = found.state
    agent = state.leader
    runs = context.ledger.query(phase=Phase.FIRED, since=now - timedelta(days=1))
    fields = {
        "fleet": context.loaded.settings.fleet,
        "agent": agent.holder if agent else {},
        "config": agent.config.as_json() if agent and agent.config else None,
        "halt": state.fleet_halt.reason if state.fleet_halt else None,
        **found.coming.as_json(),
        "open": [fault.as_json(now) for fault in known_faults(context.ledger.open_faults(), state.watchdog)],
        "forgotten": [{"ledger": each.place, "in_force": each.in_force} for each in state.forgotten],
        "halts": list(halts_json(state.halts)),
        "stopped": list(stopped_groups_json(context.ledger.attempts(now))),
        "gaps": read_gaps(context, dict.fromkeys(event.entry for event in runs)),
        "last": found.last_run and found.last_run.as_json(),
        "rollout": found.last_rollout and found.last_rollout.as_json(),
        "left": {event.run: failure.reason.text for event, failure in _stuck_faults(context)},
        "pending": [fault.as_json() for fault in pending_approvals(context.ledger, now)],
        "stages": {
            name: {"stage": exposure.stage, "of": exposure.of, "why": exposure.why}
            for name, exposure in _exposures(context, agent).items()
        },
    }
    optional = {
        "agent_unknown": state.leader_error,
        "agent_with_other_ledger": state.remote,
        "ledger_full": "" if state.remote else context.ledger.database.describe_if_full(),
    }
    return {**fields, **{key: value for key, value in optional.items() if value}}


def _fleet_result(fleet: str, state: FleetState, summary: FleetSummary) -> FleetResult:
    """Return a fleet's line among several. Its exit code is 1 if the fleet is unreachable, or its ledger is full."""
    troubles = (f"{answer.source.where}: {answer.trouble}" for answer in state.halts if answer.trouble)
    if error := next(troubles, state.leader_error or state.watchdog.error):
        return FleetResult(f"{fleet} is unreachable: {one_line(error, 500)}", 1)
    halts = {(halt.scope, halt.reason): halt for answer in reversed(state.halts) for halt in answer.halts}
    details = [f"Halted {describe_halt(halt)}." for halt in halts.values()]  # a halt may be set in several places
    details += [sentence(each.text) for each in summary.conditions if each.hold in (Hold.UNKNOWN, Hold.LEDGER_FULL)]
    return FleetResult(" ".join([headline(fleet, summary), *details]), int(Hold.LEDGER_FULL in summary.holds))


def _find_remote_agent(context: Context, agent: Leader | None, answers: Sequence[SourceAnswer]) -> str:
    """Return the name of an in-cluster agent that uses a different ledger than this command, or "" if none is found."""
    if (agent and agent.config) or unreadable(answers):  # do not wait for an unreachable cluster twice
        return ""
    with suppress(SimianError):
        return agent_with_other_ledger(context)
    return ""


def _print_pending(context: Context, runs: Sequence[PendingRun]) -> None:
    """Describe each run that awaits approval, unless all of its targets were deleted."""
    gone = _gone_targets(context, [pending for run in runs for pending in run.faults])
    for run in runs:
        for fault in (pending.fault for pending in run.faults if pending.key in gone):
            section("pending", [f"{fault.kind} on {fault.target}: the target no longer exists; no action needed"])
        if all(pending.key in gone for pending in run.faults):
            continue
        section("pending", [run.headline], "yellow")
        print_pending_facts(run, TITLE_WIDTH)
        for advice in run.next:
            section("", [f"{advice.text}:"])
            output.command(advice.command, TITLE_WIDTH + 2)


def _gone_targets(context: Context, pending: Sequence[PendingApproval]) -> frozenset[tuple[str, str]]:
    """Return the keys of the faults awaiting approval whose targets are known to have been deleted."""
    gone: set[tuple[str, str]] = set()
    if not pending or context.loaded.settings.platforms.embedded:  # embedded platforms belong to another process
        return frozenset()
    with suppress(SimianError):  # show the request as pending; the agent checks the target again before injecting
        with output.working("checking that the targets still exist ..."), ExitStack() as stack:
            platforms = connect(context.loaded, context.clock, stack).platforms
            for fault in pending:
                platform = platforms.get(fault.fault.target.platform)
                if platform and platform.read(fault.fault.target) is None:
                    gone.add(fault.key)
    return frozenset(gone)


def _exposures(context: Context, agent: Leader | None) -> dict[str, Exposure]:
    """Return the current stage of each monkey that has a ``stages`` setting.

    Such a monkey starts with a few targets, and expands to more after successful runs. The result is empty if the
    running agent's monkeys differ from those in this command's configuration.
    """
    if agent and agent.config and "monkeys" in agent.config.different:
        return {}
    tracker = stage_tracker(context.loaded.settings, context.ledger)
    return {name: tracker.of(name, 0) for name in tracker.stages}


def _find_agent(context: Context) -> tuple[Leader | None, str]:
    """Return the fleet's leader (None if there is none), and an error message if the lookup failed."""
    try:
        with output.working("looking for a running agent ..."):
            return find_leader(context.fleet_access), ""
    except SimianError as error:
        return None, str(error)


def _print_agent(agent: Leader, now: datetime, zone: tzinfo, *, verbose: bool) -> None:
    """Name the fleet's leader, and its configuration if that may come as a surprise."""
    seen = str(agent.holder.get("beat"))
    with suppress(ValueError):  # some lease stores do not record a heartbeat time
        seen = output.near(datetime.fromisoformat(seen), now, zone)
    about = f"{agent.holder.get('actor')} (pid {agent.holder.get('pid')}, last seen {seen})"
    config = agent.config
    if config and config.by_command:
        section("command", [f"{about} is injecting faults with a one-off command such as `simian once`"])
        return
    section("agent", [about])
    if config and not WHEN.intersection(config.different) and (verbose or config.different or config.refused):
        section("config", [config.text(zone)], "red" if config.different or config.refused else "")


# --- active faults


def _print_faults(
    faults: Sequence[KnownFault], watchdog: WatchdogState, now: datetime, zone: tzinfo, *, agent_runs: bool
) -> None:
    """Print the active faults with their deadlines, and explain which process will revert them."""
    if faults:
        output.table(("run", "active fault", "target", "state", "ends"), (_row(fault, now, zone) for fault in faults))
    unknown = sum(fault.phase == BY_RECORD for fault in faults)
    if unknown:
        output.say(
            f"{output.count(unknown, 'fault')} found in the watchdog's records ({watchdog.place}) "
            "but not in the ledger.",
            "red",
        )
    held = [fault for fault in faults if fault.is_held]
    _print_watchdog_errors([fault for fault in held if fault.failure])
    if not held or (agent_runs and all(fault.is_postponed for fault in held)):  # no command would help
        return
    if agent_runs:
        runs = list(dict.fromkeys(fault.run for fault in held))
        which = ("it" if len(held) == 1 else "them") if len(runs) == 1 else "one"
        output.say(f"`{simian('revert {}', runs[0] if len(runs) == 1 else 'RUN')}` reverts {which} now.")
    elif all(fault.proof for fault in held):
        some = f"{len(held)} of these faults; the others do not need to be reverted"
        which = "these faults" if len(held) == len(faults) else some
        output.say(
            f"The watchdog has reverted {which}. To verify this and update the ledger, run `{simian('revert --all')}`."
        )
    elif watchdog.runs and any(fault.is_overdue(now) for fault in held):
        output.say(
            "No agent is running. The watchdog is still retrying the revert; "
            f"to retry now, run `{simian('revert --all')}`.",
            "red",
        )
    elif watchdog.runs:
        output.say(
            "No agent is running. The watchdog will revert each fault at its deadline; "
            f"to revert now, run `{simian('revert --all')}`."
        )
    else:
        output.say(f"No agent or watchdog is running to revert these faults: run `{simian('revert --all')}`.", "red")


def _row(fault: KnownFault, now: datetime, zone: tzinfo) -> Sequence[str]:
    phase = str(fault.phase)
    end = output.with_distance(fault.deadline, now, zone)
    if fault.proof:
        phase = "reverted"
        end = f"by the watchdog: {fault.proof}"
    elif not fault.is_held:
        phase = "injected" if fault.phase == Phase.OBSERVED else phase
        end = f"waiting for {short_names(fault.group) or 'the target'} to recover"
    elif fault.is_postponed and fault.phase != Phase.STUCK:
        phase = "pending"
    elif fault.is_overdue(now) and fault.phase != Phase.STUCK:
        phase = "overdue"
    elif fault.phase == Phase.OBSERVED:
        phase = "held"
    return fault.run, fault.kind, fault.place, phase, end


def _print_watchdog_errors(faults: Sequence[KnownFault]) -> None:
    """Print why the watchdog cannot revert these faults, with a repair command unless one was already printed."""
    for fault in faults:
        error = one_line(fault.watchdog_error, 500)
        if fault.is_postponed:
            section("pending", [f"the revert of {fault.kind} on {fault.place} is waiting: {error}"], "yellow")
            continue
        section("overdue", [f"the watchdog could not revert {fault.kind} on {fault.place}: {error}"], "red")
        if fault.phase != Phase.STUCK:
            _print_repair(*fault.repair(fault.failure))


def _stuck_faults(context: Context) -> Iterator[tuple[AuditEvent, RevertFailure]]:
    """Yield ``(event, error)`` for each fault whose revert keeps failing. ``event`` is the fault's first event."""
    for intent, phase in context.ledger.open_faults():
        if phase is Phase.STUCK:
            events = context.ledger.query(run=intent.run, phase=Phase.STUCK)
            data = next((EndData.of(event) for event in events if event.target == intent.target), EndData())
            yield intent, RevertFailure.from_data(data)


def _print_stuck(intent: AuditEvent, failure: RevertFailure) -> None:
    """Print a fault that could not be reverted, with commands for undoing it manually or giving up on the revert."""
    data = IntentData.of(intent)
    section("left", [with_short_names(f"{data.fault} on {target_name(intent)}: {failure.reason}")], "red")
    if data.platform == "kubernetes":
        _print_repair(*failure.repair(data.target_kind, data.scope, data.name))
    close = simian("revert {} --force --reason TEXT", intent.run)
    _print_repair("To mark the fault as closed without reverting it", close)


def _print_repair(instruction: str, command: str) -> None:
    if command:
        output.say(f"{'':<{TITLE_WIDTH}}{instruction}:")
        output.command(command, TITLE_WIDTH)
