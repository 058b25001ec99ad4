"""Act as the fleet's leader in this process, to inject and revert faults while no agent is running."""

import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import partial
from typing import TYPE_CHECKING

from msgspec import Struct

from simian_army.actions.check.earlier_ledgers import refuse_to_forget
from simian_army.actions.check.identities import check_identities
from simian_army.agent.client import POLL_INTERVAL
from simian_army.agent.config_in_force import publish_config
from simian_army.agent.ledger_keeper import INTERVAL as KEEPER_INTERVAL
from simian_army.agent.ledger_keeper import LedgerKeeper
from simian_army.agent.request_handler import RequestHandler, answering_requests
from simian_army.app.build import App, build_app
from simian_army.core.events.event import Phase
from simian_army.core.events.ledger_outage import LedgerOutage
from simian_army.core.util.errors import LeaseTaken, NotLeader
from simian_army.core.util.threads import PeriodicTask
from simian_army.core.util.values import replace

if TYPE_CHECKING:
    from simian_army.app.context import Context
    from simian_army.core.plugins.protocols import ConfiguredMonkey
    from simian_army.engine.engine import ShowWarnings
    from simian_army.engine.model import FiredRun

LAST_REVERTS = 30.0  # seconds that a command waits for its last reverts


class Leadership(Struct):
    """Counts the faults that this command took over from earlier processes, and those that it could not revert."""

    taken_over: int = 0
    not_reverted: int = 0


@contextmanager
def leading(app: App, why_reverted: str, *, scan_marks: bool = True) -> Iterator[Leadership]:
    """Make this process the fleet's leader for the duration of the ``with`` block.

    On entry, the process acquires the lease, recovers any faults left by a crash, and starts serving `simian revert`
    requests. On exit, it reverts all faults. A dry run skips all of this, so it can run alongside an agent.

    Raises:
        LeaseTaken: an agent has just taken the lease.
        ConfigError: `ledger` points to a new, empty ledger, but the previous one still has halts or active faults.
        UsageError: the fleet key is new, but cannot be rotated yet.
    """
    context = app.context
    leadership = Leadership()
    if app.engine.context.dry_run:
        yield leadership
        return
    refuse_to_forget(context)
    leader_since = context.clock.now()  # requests can arrive as soon as the lease is taken, before acquire() returns
    try:
        context.lease.acquire()
    except NotLeader as error:
        raise LeaseTaken(f"{error}; run the command again to send the request to the agent") from error
    keeper = LedgerKeeper(context.ledger, context.event_factory, app.engine.context.halts)
    keeper.take_over()
    keeping = PeriodicTask(keeper, context.clock, KEEPER_INTERVAL)
    fleet = context.fleet_access
    publish_config(fleet, fleet.settings, by_command=True)
    with _sending_notices(context):
        app.fault_holder.start()
        keeping.start()
        try:
            leadership.taken_over = app.recovery.recover(scan_marks=scan_marks)
            app.recovery.settle()
            with answering_requests(RequestHandler(app.recovery, app.force_close), leader_since):
                yield leadership
        finally:
            leadership.not_reverted = len(app.fault_holder.stop(LAST_REVERTS, why_reverted))
            keeping.stop()


def start_run(
    app: App,
    leadership: Leadership,
    monkey: ConfiguredMonkey,
    target: str,
    on_warnings: ShowWarnings = lambda _target, _warnings: None,
) -> FiredRun:
    """Run a monkey now, against the named target, or against those that it selects if ``target`` is empty."""
    if leadership.taken_over:  # reverting leftover faults changed the targets, so search again
        monkey = replace(monkey, begun=None)
    fire = partial(app.engine.fire_at, target) if target else app.engine.fire
    return fire(monkey, app.context.clock.now(), on_warnings=on_warnings)


def take_over_abandoned_faults(context: Context) -> None:
    """If the fleet has no leader, finish the faults that earlier runs left open, as the next run would.

    For example, a fault whose workload recovered only after its run had failed counts against the budget until then.
    """
    if context.loaded.settings.dry_run or not context.ledger.open_faults() or context.lease.is_held():
        return
    with build_app(context, dry_run=False) as app, suppress(LeaseTaken):
        check_identities(app)
        with leading(app, "no agent is running", scan_marks=False):
            pass


def _sending_notices(context: Context) -> AbstractContextManager[None]:
    if not context.loaded.settings.notices:
        return nullcontext()
    from simian_army.app.notices import sending_notices

    return sending_notices(context)


def wait_until_settled(
    app: App, run_id: str, stop: threading.Event | None = None, meanwhile: Callable[[], None] = lambda: None
) -> None:
    """Wait until a run's faults have ended and their targets' recovery has been checked, or until ``stop`` is set.

    ``meanwhile`` is called repeatedly while waiting.

    Raises:
        LedgerError: the ledger stayed unavailable for longer than a restart takes.
    """
    stop = stop or threading.Event()
    outage = LedgerOutage(app.context.clock)
    while not stop.is_set():
        with outage.tolerated():
            if not is_open(app, run_id):
                return
            meanwhile()
        app.context.clock.wait(stop, POLL_INTERVAL)


def is_open(app: App, run_id: str) -> bool:
    """Return whether the run has a fault that is still active, or whose target's recovery is not yet known."""
    holder = app.fault_holder
    targets = {held.fault.target.id for held in holder.active.open(run_id)}  # first: they are pending once they end
    if holder.evidence.pending(run_id):
        return True
    # a group that missed its recovery time, or a stuck fault, may never finish, so report it without waiting
    phases = (Phase.JUDGED, Phase.TESTED)
    return not targets <= {
        event.target for phase in phases for event in app.context.ledger.query(run=run_id, phase=phase)
    }
