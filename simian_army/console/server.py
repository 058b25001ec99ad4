"""Serve the console on a loopback address, either from `simian console` or from an agent."""

import errno
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from starlette.types import ASGIApp

from simian_army.agent.web.server import serving
from simian_army.app.context import Context
from simian_army.app.fleet import Fleet
from simian_army.console.access import LARGEST_FORM
from simian_army.console.coverage import CoverageSource, coverage_view
from simian_army.console.dependency import dependency_view
from simian_army.console.fleet_state import Readings
from simian_army.console.game_day.view import game_day_view
from simian_army.console.history import history_view
from simian_army.console.model import Console, View
from simian_army.console.monkeys import monkeys_view
from simian_army.console.now import now_views
from simian_army.console.routes import console_app
from simian_army.console.secret import SECRET, issue_secret
from simian_army.console.was_it_us import was_it_us_view
from simian_army.console.workload import workload_view
from simian_army.core.util.errors import ConfigError


@contextmanager
def open_console(
    context: Context, agents_fleet: Fleet | None = None, game_days: Sequence[Path] = (), port: int | None = None
) -> Iterator[str]:
    """Serve the console, and yield a link to it, which contains a secret.

    ``game_days`` are extra game day files to offer. The console lists them before the files from the configuration.

    Raises:
        ConfigError: the console cannot listen on the configured address.
    """
    loaded = context.loaded
    section = context.loaded.settings.console
    files = [*game_days, *(loaded.file.parent / name for name in section.game_days)]
    closing = ExitStack()
    readings = Readings.of(context, agents_fleet.platforms if agents_fleet else None, closing)
    day_files = tuple(dict.fromkeys(file.absolute() for file in files))
    console = Console(readings.context, readings, closing, agents_fleet, day_files)
    host, configured_port = section.at
    with closing:
        app = console_app(console, _views(console))
        with ExitStack() as listening:
            listening.callback(console.stopping.set)
            try:
                url = _listen(listening, app, host, configured_port if port is None else port)
            except OSError as error:
                problem = f"cannot listen on {host}: {error.strerror or error}"
                raise ConfigError([loaded.mistake("console.listen", problem, "use another address or port")]) from error
            yield f"{url}/?{SECRET}={issue_secret(loaded, context.clock.now())}"


def _views(console: Console) -> list[View]:
    """Return the views, in navigation order."""
    coverage = CoverageSource.of(console)
    return [
        *now_views(console, coverage),
        coverage_view(coverage),
        history_view(console),
        monkeys_view(console),
        game_day_view(console),
        was_it_us_view(console),
        dependency_view(console),
        workload_view(console, coverage),
    ]


def _listen(closing: ExitStack, app: ASGIApp, host: str, port: int) -> str:
    """Serve the app and return its URL. If the port is in use, for example by an agent's console, use a free port."""
    try:
        return closing.enter_context(serving(app, (host, port), LARGEST_FORM))
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        return closing.enter_context(serving(app, (host, 0), LARGEST_FORM))
