"""``simian run``: run the agent, which injects faults on schedule, and reload it when its configuration changes."""

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, TextIO, cast
from urllib.parse import urlsplit

from msgspec import Struct, field

from simian_army.actions.check.earlier_ledgers import refuse_to_forget
from simian_army.actions.check.identities import check_identities
from simian_army.agent.config_in_force import publish_config, publish_refusal
from simian_army.app.agent import build_agent
from simian_army.app.blackouts import fixed_windows
from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from simian_army.app.monitoring import start_monitoring
from simian_army.app.monkeys import next_runs
from simian_army.app.queries.schedule_warnings import schedule_warnings
from simian_army.cli.common.allocator import COLLECTION_INTERVAL, GarbageCollector, tune_malloc
from simian_army.cli.common.coming import next_run_text
from simian_army.cli.common.feature_tasks import feature_tasks
from simian_army.cli.common.mode_text import describe_mode
from simian_army.config.changes import EVERY, ConfigWatcher
from simian_army.core.util.errors import ConfigError, PluginError, SimianError
from simian_army.core.util.log import JSON_LINES, warn
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import span
from simian_army.core.util.threads import PeriodicTask, on_stop_signals
from simian_army.core.util.times import zone_name
from simian_army.monitoring import log
from simian_army.terminal.agent_log import AgentLog, WrappedStderr
from simian_army.terminal.options import DEFAULT_CONFIG, ConfigFile, DryRun
from simian_army.terminal.output import count, note

if TYPE_CHECKING:
    from simian_army.app.build import App
    from simian_army.config.load import LoadedConfig


def run(*, config: ConfigFile = DEFAULT_CONFIG, dry_run: DryRun = False) -> int:
    """Run the agent, which injects faults on schedule, until it is stopped.

    In a terminal, it prints each run's result. Elsewhere, it logs every event as JSON.

    When the configuration file changes, the agent reverts all faults and reloads the file within seconds. On Ctrl-C or
    SIGTERM, the agent reverts all faults and exits. Exit code 1 means that some faults could not be reverted; the agent
    retries when it next starts.
    """
    tune_malloc()
    log.configure()
    is_in_terminal = not JSON_LINES.is_set()
    if is_in_terminal:
        log.configure(cast("TextIO", WrappedStderr()), as_json=False)
    agent = AgentProcess(read_config(config), dry_run, is_in_terminal=is_in_terminal)
    agent.work()
    if agent.left:
        faults = count(agent.left, "fault")
        note(f"could not revert {faults}; the agent will retry when it restarts (see `{simian('status')}`)")
    return 1 if agent.left else 0


def _log_console(link: str) -> None:
    """Log the console's address. Only a terminal gets the secret, because other users may read a log."""
    if sys.stderr.isatty():
        note(f"the console is at {link}")
    else:
        note(f"the console is at {link.partition('?')[0]} (to get a link that opens it, run `{simian('console')}`)")


class AgentProcess(Struct):
    """Runs the agent, and restarts it when its configuration changes.

    - ``is_in_terminal``: print results for a person, instead of logging every event.
    - ``stop``: set when a stop signal arrives.
    - ``left``: the number of faults that the agent could not revert.
    - ``last_good``: the configuration to fall back to if a new one is rejected.
    - ``refused``: the error that caused the new configuration to be rejected.
    - ``on_console``: called with the link, which contains a secret, whenever the console starts.
    - ``start_watchdog``: if set, called to start the watchdog instead of spawning a separate process.
    """

    loaded: LoadedConfig
    dry_run: bool
    is_in_terminal: bool = False
    stop: threading.Event = field(default_factory=threading.Event)
    left: int = 0
    last_good: LoadedConfig | None = None
    refused: SimianError | None = None
    on_console: Callable[[str], None] = _log_console
    start_watchdog: Callable[[], None] | None = None
    _console_ports: dict[str, int | None] = field(default_factory=dict)

    def work(self) -> None:
        """Run the agent until a stop signal arrives, restarting it after each configuration change."""
        while True:
            current = self.loaded
            try:
                self._run()
            except (ConfigError, PluginError) as error:
                if self.last_good is None:
                    raise
                self.loaded = self.last_good
                self.last_good = None
                self.refused = error
                continue
            if self.stop.is_set() or self.loaded is current:
                return

    def _run(self) -> None:
        """Run the agent with the current configuration, until a stop signal arrives or the configuration changes."""
        lines = AgentLog()
        with (
            start_monitoring(self.loaded, lines.handle if self.is_in_terminal else log.log_event) as monitoring,
            open_context(self.loaded, listener=monitoring.handle) as context,
            build_app(context, dry_run=self.dry_run, start_watchdog=self.start_watchdog) as app,
        ):
            monitoring.logs_hash = not self.is_in_terminal
            check_identities(app, wait=True)
            if not app.engine.context.dry_run:
                refuse_to_forget(context)
            agent = build_agent(app, feature_tasks)
            agent.on_scheduled_run = agent.retests.on_run = lines.end_selection

            def end() -> None:
                self.stop.set()
                agent.stopping.set()

            on_stop_signals(end)
            if self.stop.is_set():  # a stop signal arrived while the configuration was being reloaded
                return
            describe_agent(app)
            if self.is_in_terminal:
                note(f"times are in {zone_name()}; `{simian('report RUN')}` explains a run")

            def change(changed: LoadedConfig) -> None:
                self.loaded = changed
                agent.why_stopping = "the agent reloaded its configuration"
                agent.stopping.set()

            take = partial(publish_config, context.fleet_access, agent.settings)
            watcher = ConfigWatcher(
                self.loaded,
                read_config,
                partial(publish_refusal, context.fleet_access),
                change,
                take,
                file_is_known=self.refused is not None,
            )
            task = PeriodicTask(watcher, context.clock, EVERY)
            collector = PeriodicTask(GarbageCollector(), context.clock, COLLECTION_INTERVAL)
            with (
                monitoring.watching(agent, app),
                monitoring.reporting_coverage(app),
                _answering(app),
                self._console(app),
            ):
                if monitoring.url:
                    note(f"serving metrics and health checks at {monitoring.url}")
                # `simian status` shows which configuration is used
                if self.refused:
                    publish_refusal(context.fleet_access, self.refused)
                else:
                    take()
                self.last_good = self.loaded
                self.refused = None
                task.start()
                collector.start()
                try:
                    self.left = agent.run()
                finally:
                    collector.stop()
                    task.stop()

    @contextmanager
    def _console(self, app: App) -> Iterator[None]:
        """Serve the console if it is configured. The port stays the same across reloads, so open pages keep working."""
        settings = app.context.loaded.settings
        listen = settings.console.listen
        if "console" not in settings.model_fields_set or not listen:
            yield
            return
        from simian_army.console.server import open_console

        # use a separate context, as a command does: reading the agent's own lease would change its observed state
        with (
            open_context(app.context.loaded) as context,
            open_console(context, app, port=self._console_ports.get(listen)) as url,
        ):
            self._console_ports[listen] = urlsplit(url).port
            self.on_console(url)
            yield


@contextmanager
def _answering(app: App) -> Iterator[None]:
    """Serve the HTTP API for rollout tools and pipelines, if it is configured."""
    settings = app.context.loaded.settings
    if not settings.comparisons and "serve" not in settings.model_fields_set:
        yield
        return
    from simian_army.app.web import open_agents_server

    with open_agents_server(app) as url:
        if url:
            note(f"the API for rollout tools and pipelines is available at {url}")
        yield


def describe_agent(app: App) -> None:
    """Log what the agent will do, and warn about schedules that will not work as written."""
    mode = describe_mode(app.context.loaded.settings, is_dry_run=app.engine.context.dry_run)
    note(f"fleet {app.context.loaded.settings.fleet}, {count(len(app.monkeys_by_name), 'monkey')}: {mode}")
    if runs := next_runs(app.context):
        note(f"next run: {next_run_text(runs, app.context.clock.now(), app.context.zone)}")
    blackouts = fixed_windows(app.context.loaded, app.context.clock)
    for warning in schedule_warnings(app.context.loaded.settings, blackouts, app.context.clock.now()):
        warn("schedule", setting=warning.key, why=warning.problem, fix=warning.suggestion)
    if after_rollouts := app.monkeys.after_rollouts:
        note(f"after rollouts: {', '.join(after_rollouts)}")
    if watched := app.context.loaded.settings.immune.after_rollout:
        note(f"the steady state will be monitored for {span(watched)} after each rollout")
