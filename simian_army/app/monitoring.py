"""Set up the agent's health endpoints, logging, metrics and notifications."""

import os
import socket
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from importlib.metadata import version
from pathlib import Path
from typing import TYPE_CHECKING, Any

from simian_army.agent.agent import Agent, Trigger
from simian_army.app.cached_read import CachedRead
from simian_army.app.fleet import Fleet
from simian_army.app.notices import check_notifiers, notifications_of, subscriptions_of
from simian_army.app.queries.coverage import read_coverage
from simian_army.core.events.event import AuditEvent, Listener, Phase, notify_all
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import ConfigError, LedgerError, SimianError
from simian_army.core.util.listening import listen_at
from simian_army.core.util.log import secret_masker, warn
from simian_army.core.util.threads import PeriodicTask
from simian_army.ledger.url import parse_url
from simian_army.monitoring.coverage_counts import REFRESH, CoverageCounts
from simian_army.monitoring.event_listeners import OncePerEvent
from simian_army.monitoring.health import HEALTH_FILE_INTERVAL, AgentStatus, HealthFiles, alive, ready
from simian_army.monitoring.ledger_reader import HeadLog, LedgerReader
from simian_army.monitoring.metrics import Metrics
from simian_army.monitoring.notifications.channel import Notifications
from simian_army.monitoring.notifications.dispatcher import Dispatcher
from simian_army.monitoring.notifications.positions import Positions
from simian_army.monitoring.open_faults import OpenFaultCounts
from simian_army.results.fleet.failure_updates import may_close_failures

if TYPE_CHECKING:
    from simian_army.app.build import App
    from simian_army.config.load import LoadedConfig

HALTS = (Phase.HALTED, Phase.RESUMED)


@contextmanager
def start_monitoring(loaded: LoadedConfig, log: Listener, clock: Clock | None = None) -> Iterator[Monitoring]:
    """Start collecting metrics and sending notifications. On exit, wait a few seconds for pending notifications.

    Raises:
        ConfigError: a notifier's parameters are invalid.
    """
    settings = loaded.settings
    clock = clock or SystemClock()
    metrics = Metrics(settings.fleet, version("simian-army"), OpenFaultCounts(clock))
    ledger_password = _find_password(settings.ledger.get_secret_value())
    secrets = [settings.key.get_secret_value(), settings.observe.token.get_secret_value(), ledger_password]
    secrets += [key.get_secret_value() for key in settings.earlier_keys]
    mask = secret_masker(secrets, [section.with_ for section in settings.notices])
    subscriptions = subscriptions_of(loaded, metrics.count_notice, clock)
    check_notifiers(loaded, subscriptions)
    notifications = notifications_of(loaded, subscriptions)
    notifications.start()
    try:
        yield Monitoring(loaded, log, clock, metrics, notifications, mask)
    finally:
        notifications.close()


def _find_password(ledger: str) -> str:
    """Return the password in the ledger URL, so that it can be redacted. If parsing fails, return the whole URL."""
    try:
        return parse_url(ledger).password
    except LedgerError:
        return ledger


@dataclass(slots=True)
class Monitoring:
    """Logs and counts events, sends notifications, and serves metrics and health checks while an agent runs.

    ``mask`` removes secrets from a string. ``url`` is the server's address, and is empty until the server starts.
    ``logs_hash`` is False in a terminal, which does not store the ledger's hashes.
    """

    loaded: LoadedConfig
    log: Listener
    clock: Clock
    metrics: Metrics
    notifications: Notifications
    mask: Callable[[str], str]
    url: str = ""
    logs_hash: bool = True
    _once: OncePerEvent = field(init=False)
    _dispatcher: Dispatcher | None = None

    def __post_init__(self) -> None:
        self._once = OncePerEvent((self._log_halt, self.metrics.handle, self._notify))

    def handle(self, event: AuditEvent) -> None:
        """Log an event, count it, and send its notifications."""
        notify_all(event, (self._log_own, self._once.handle))

    def _handle_stored(self, app: App, event: AuditEvent) -> None:
        """Count an event that the leader has read, whichever process wrote it. Dry runs are ignored."""
        if not event.dry_run:
            self._once.handle(event)
        if may_close_failures(event):
            # `simian gameday` revises outcomes and `simian analyse` writes failures off, but neither writes Events.
            notify_all(event, app.event_writers)

    def _notify(self, event: AuditEvent) -> None:
        (self._dispatcher or self.notifications).handle(event)

    def _log_own(self, event: AuditEvent) -> None:
        if event.phase not in HALTS:
            self.log(event)

    def _log_halt(self, event: AuditEvent) -> None:
        """Log the event if it sets or lifts a halt, regardless of which process recorded it."""
        if event.phase in HALTS:
            self.log(event)

    @contextmanager
    def reporting_coverage(self, fleet: Fleet) -> Iterator[None]:
        """While the ``with`` block runs, export metrics that show how many workloads have been tested.

        Only the leader reports these metrics.
        """
        cache = CachedRead(partial(_count_coverage, fleet), self.clock)

        def latest() -> CoverageCounts | None:
            if not fleet.engine_context.leads:
                return None
            cache.refresh(REFRESH)
            return cache.get()[0]

        self.metrics.coverage = latest
        try:
            yield
        finally:
            self.metrics.coverage = lambda: None
            cache.close()

    @contextmanager
    def watching(self, agent: Agent, app: App) -> Iterator[None]:
        """Serve this agent's metrics and health endpoints. Enter this context before running the agent.

        Raises:
            ConfigError: the server cannot listen on the configured address.
        """
        lease = agent.context.lease
        halts = agent.context.halts
        ledger = agent.context.ledger
        self.metrics.begin(
            {name: monkey.plugin.needs.faults for name, monkey in agent.monkeys.items()},
            (guard.name for guard in agent.context.guards),
        )
        agent.make_trigger = trigger = ObservedTrigger(agent.make_trigger)
        agent.audience = self.notifications
        hash_interval = self.loaded.settings.observe.ledger_hash if self.logs_hash else timedelta()
        reader = LedgerReader(
            ledger,
            self.clock,
            on_attempts=self.metrics.open_counts.correct,
            on_event=partial(self._handle_stored, app),
            is_leader=lambda: lease.seconds_left() > 0,
            head_log=HeadLog(ledger, self.clock, hash_interval),
            check_if_full=app.context.ledger.database.is_full,
        )
        status = self.metrics.agent_status = AgentStatus(
            lease_left=lease.seconds_left,
            heartbeat_age=trigger.age,
            is_halted=lambda: halts.last_read().halt is not None,
            next_fires=trigger.fires,
            lease_trouble=lambda: self.mask(lease.error),
            ledger_trouble=lambda: self.mask(reader.trouble()),
            is_ledger_full=lambda: reader.is_full,
        )
        with ExitStack() as closing:
            if listening := open_monitoring_socket(self.loaded):
                closing.enter_context(listening)
                self.url = closing.enter_context(self._serving(listening, status))
            closing.callback(reader.close)
            reader.start()
            closing.enter_context(self._dispatching(app))
            if folder := os.environ.get("SIMIAN_HEALTH_DIR"):
                writer = PeriodicTask(HealthFiles(Path(folder), status, self.clock), self.clock, HEALTH_FILE_INTERVAL)
                closing.callback(writer.stop)
                writer.start()
            yield

    @contextmanager
    def _dispatching(self, app: App) -> Iterator[None]:
        """Deliver notifications from the ledger while the ``with`` block runs."""
        context = app.context

        def is_responsible() -> bool:
            # If the lease is unreachable, there may be no leader, and that is just when faults get stuck.
            return context.lease.seconds_left() > 0 or bool(context.lease.error)

        positions = Positions(context.ledger, context.event_factory)
        self._dispatcher = Dispatcher(self.notifications, positions, is_responsible, context.clock.now())
        self.metrics.notice_delay = self._dispatcher.delay
        try:
            with self._dispatcher.running(self.clock):
                yield
        finally:
            self._dispatcher = None

    def _serving(self, listening: socket.socket, status: AgentStatus) -> AbstractContextManager[str]:
        from simian_army.agent.web.monitoring import Routes, serving_monitoring

        routes: Routes = {
            "/metrics": self.metrics.reply,
            "/healthz": partial(alive, status),
            "/readyz": partial(ready, status),
        }
        return serving_monitoring(listening, routes, self.loaded.settings.observe.token.get_secret_value())


def _count_coverage(fleet: Fleet) -> CoverageCounts | None:
    try:
        return CoverageCounts.of(read_coverage(fleet))
    except SimianError as error:
        warn("coverage unknown", why=str(error))
        return None


def open_monitoring_socket(loaded: LoadedConfig) -> socket.socket | None:
    """Open the socket for metrics and health checks; None if they are disabled or the default address is unavailable.

    Raises:
        ConfigError: an explicitly configured address cannot be used.
    """
    section = loaded.settings.observe
    if section.at is None:
        return None
    try:
        return listen_at(section.at)
    except OSError as error:
        problem = f"cannot listen on {section.listen}: {os.strerror(error.errno) if error.errno else error}"
        if "listen" in section.model_fields_set:
            hint = 'choose another address, or disable the metrics server with `listen: ""`'
            raise ConfigError([loaded.mistake("observe.listen", problem, hint)]) from error
        warn("no metrics", why=f"{problem}; set `observe.listen` to another address")
        return None


@dataclass(slots=True)
class ObservedTrigger:
    """Wraps the agent's scheduler (``Trigger``) so that monitoring can read its heartbeat and next run times."""

    make: Callable[[Agent], Trigger]
    _trigger: Any = None
    _running: bool = False

    def __call__(self, agent: Agent) -> Trigger:
        """Create and wrap the agent's scheduler, and return the wrapper (``self``)."""
        self._trigger = self.make(agent)
        return self

    def start(self) -> None:
        """Start the wrapped scheduler."""
        self._trigger.start()
        self._running = True

    def stop(self) -> None:
        """Stop the wrapped scheduler."""
        self._running = False
        self._trigger.stop()

    def age(self) -> float | None:
        """Return the seconds since the scheduler's last heartbeat, or None if the scheduler is not running."""
        return float(self._trigger.age()) if self._running else None

    def fires(self) -> Mapping[str, datetime]:
        """Return when each monkey runs next."""
        times: Mapping[str, datetime] = self._trigger.next_times() if self._running else {}
        return times
