"""Record why a run failed, so that fault injection and releases can resume for the affected workloads."""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext

from simian_army.actions.recovered_faults import close_recovered_faults
from simian_army.agent.deleted_workloads import is_deleted
from simian_army.app.cluster import kubernetes_of
from simian_army.app.context import Context
from simian_army.app.notices import sending_notices
from simian_army.app.platforms import connect
from simian_army.app.queries.failing_workloads import read_failing
from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.events.payloads.findings import WriteOffData
from simian_army.core.events.payloads.results import AnalysisData, CauseRow
from simian_army.core.model.owner_retests import PLACEHOLDER
from simian_army.core.plugins.protocols import FIXED
from simian_army.core.util.errors import PlatformError, SimianError, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.results.base.phrases import short_names
from simian_army.results.explain.owner_annotations import can_be_annotated
from simian_army.results.fleet.analyses import analysis_events, unblock_closed, without_outcome, write_off_events
from simian_army.results.runs.failures import (
    WRITTEN_OFF,
    FailureLog,
    failures_in,
    find_workload,
    read_open_failures,
    retest_command,
)


def record_analysis(
    context: Context, run: Run, causes: Sequence[CauseRow], note: Callable[[str], None], workload: str = ""
) -> AuditEvent:
    """Write the causes of a failed run, or of only one ``workload``, to the ledger, and return the event.

    ``note`` is called with a warning if a notification cannot be sent.

    Raises:
        UsageError: a cause is the placeholder from a printed command.
        LedgerError: the ledger could not be read or written, so the analysis was not recorded.
    """
    if any(cause.why.strip() == PLACEHOLDER for cause in causes):
        raise UsageError(f"{PLACEHOLDER} is only a placeholder, so nothing was recorded; replace it with the cause")
    data = AnalysisData(author=context.event_factory.actor, causes=causes, workload=workload)
    (analysis,) = analysis_events(context.ledger, context.event_factory, [(run, data)])
    with _notifying(context, Phase.ANALYSED, note):
        (event,) = context.ledger.append(analysis)
    close_recovered_faults(context)
    return event


def find_target(context: Context, run: Run, name: str) -> str:
    """Return the workload that ``name`` identifies. Raise ``UsageError`` unless it can be analysed in this run."""
    failed = {workload for _, workload in failures_in(context.ledger.query(run=run.id, phase=Phase.JUDGED))}
    return find_workload(name, failed | without_outcome(context.ledger, run.id, context.clock.now()), run.id)


def write_off(context: Context, run: Run, route: str, reason: str, note: Callable[[str], None]) -> Sequence[AuditEvent]:
    """Record that a route or probe which failed in a run no longer exists, and return the events.

    Retests then need not measure it, and a failure that consists of nothing else is closed. ``note`` is called
    with a warning if a notification cannot be sent.

    Raises:
        UsageError: no such route failed in the run, or it has already been written off.
        LedgerError: the ledger could not be read or written.
    """
    ledger = context.ledger
    failures = FailureLog.of(ledger, ledger.query(run=run.id, phase=Phase.JUDGED))
    routes = set[str]()
    closed = dict[str, list[str]]()  # the workloads, by fault
    for failure in failures:
        required = failures.requirements(ledger, failure)
        failed = {*required.routes, *required.probes, *required.counters}
        routes |= failed
        if route in failed:
            is_all = failed == {route} and not (required.had_pod_failure or required.was_late)
            closed.setdefault(failure.fault, []).extend([failure.workload] if is_all else [])
    if not routes:
        raise UsageError(
            f"run {run.id} has no failed route to write off, and no failed workload named {route!r}; "
            f"see `{simian('report {}', run.id)}`"
        )
    if not closed:
        raise UsageError(
            f"run {run.id} has no failed route {route!r}; choose from: {', '.join(map(repr, sorted(routes)))}"
        )

    why = f" ({reason})" if reason else ""
    detail = f"{route} was written off by {context.event_factory.actor}{why}"
    events = list[AuditEvent]()
    for fault, workloads in closed.items():
        data = WriteOffData(
            rule=WRITTEN_OFF, severity="info", detail=detail, fault=fault, route=route, closed=workloads
        )
        events.append(
            context.event_factory.create(Phase.FOUND, run, payload=data, key=f"{WRITTEN_OFF}/{fault}/{route}")
        )
    with _notifying(context, FIXED, note):
        stored = ledger.append(*events)
    unblock_closed(ledger, context.event_factory, [run.id])
    return stored


def find_failed_workload(context: Context, run: Run, name: str) -> str:
    """Return the workload that ``name`` identifies among those that failed in a run; empty if there is none."""
    failed = {workload for _, workload in failures_in(context.ledger.query(run=run.id, phase=Phase.JUDGED))}
    is_named = any(name in (workload, short_names(workload)) for workload in failed)
    return find_workload(name, failed, run.id) if is_named else ""


def write_off_workload(
    context: Context, run: Run, workload: str, reason: str, note: Callable[[str], None]
) -> Sequence[AuditEvent]:
    """Close all failures of a workload that has been deleted, lift its blocks, and return the events.

    Raises:
        UsageError: the workload still exists, or has nothing to write off.
        PlatformError: its deletion cannot be confirmed.
        LedgerError: the ledger could not be read or written.
    """
    ledger = context.ledger
    factory = context.event_factory
    still_open = read_open_failures(ledger, context.loaded.settings.platforms.cluster_uid, embedded=factory.embedded)
    events = write_off_events(ledger, factory, still_open, workload, factory.actor, reason)
    if not events:
        raise UsageError(f"{workload} has no failure that is open or blocks it, so there is nothing to write off")
    if not was_deleted(context, run.id, workload):
        retest = retest_command(run.id, short_names(workload))
        raise UsageError(f"{workload} still exists, so it cannot be written off; fix it, and run `{retest}`")
    with _notifying(context, FIXED, note):
        stored = ledger.append(*events)
    close_recovered_faults(context)
    return stored


def was_deleted(context: Context, run: str, workload: str) -> bool:
    """Return True if a workload that failed in a run no longer exists.

    Raises:
        PlatformError: the workload cannot be read, or the cluster is not the configured one.
    """
    if not can_be_annotated(workload):  # as on AWS
        failing = read_failing(context)
        if failing.error:
            raise PlatformError(failing.error)
        return any(row.is_deleted for row in failing.rows if row.failure.workload == workload)
    with ExitStack() as closing:
        try:
            cluster = kubernetes_of(connect(context.loaded, context.clock, closing).platforms)
            if cluster is None:
                raise PlatformError("no cluster is configured")  # noqa: TRY301 - it gets the same introduction
            return is_deleted(cluster, context.loaded.settings.platforms.cluster_uid, context.ledger, workload, run)
        except PlatformError as error:
            raise PlatformError(f"cannot confirm that {workload} was deleted: {error}") from error


def blocking_faults(context: Context) -> list[Attempt]:
    """Return the faults whose runs failed and have not been analysed yet.

    The affected workloads are excluded from faults until a user records the cause with `simian analyse`.
    """
    return [attempt for attempt in context.ledger.attempts(context.clock.now()) if attempt.stopped]


def _notifying(context: Context, event: str, note: Callable[[str], None]) -> AbstractContextManager[None]:
    """Return a context manager that sends notifications about the ``event`` that is recorded in its ``with`` block.

    It does nothing if an agent is running, because the agent sends the notifications itself.
    """
    if not any(event in notice.events for notice in context.loaded.settings.notices):
        return nullcontext()
    try:
        return nullcontext() if context.lease.is_held() else sending_notices(context)
    except SimianError as error:
        note(f"no notification was sent, because Simian Army could not check whether an agent is running: {error}")
        return nullcontext()
