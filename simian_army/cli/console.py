"""``simian console``: open the web UI for watching, stopping and starting faults."""

import atexit
import html
import tempfile
import threading
import webbrowser
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated
from urllib.parse import urlsplit

import typer

from simian_army.app.context import open_context, read_config
from simian_army.config.changes import EVERY, ConfigWatcher
from simian_army.config.load import LoadedConfig
from simian_army.console.server import open_console
from simian_army.core.util.errors import SimianError, UsageError
from simian_army.core.util.threads import start_thread, stop_on_signals
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG, ConfigFile


def console(
    files: Annotated[
        list[Path] | None, typer.Argument(metavar="[FILE]...", help="Game day files to list in the console.")
    ] = None,
    *,
    port: Annotated[
        int | None,
        typer.Option(
            "--port", metavar="PORT", min=0, max=65535, help="Override the port in console.listen (default: 9107)."
        ),
    ] = None,
    no_browser: Annotated[bool, typer.Option("--no-browser", help="Print the URL without opening a browser.")] = False,
    config: ConfigFile = DEFAULT_CONFIG,
) -> None:
    """Open the web console, to view and stop active faults, and to check whether a fault caused an incident.

    The console accepts connections only from this machine, and runs until you press Ctrl-C. The link that it prints
    contains a secret, which expires. Starting a game day or lifting a halt from the console requires
    `console: {start: true}` in the configuration.
    """
    loaded = read_config(config)
    if missing := next((file for file in files or () if not file.is_file()), None):
        raise UsageError(f"{missing} does not exist: specify a game day file, or omit the argument")
    with stop_on_signals() as stop:
        serve_console(loaded, files or (), stop, port=port, browser=not no_browser)


def serve_console(
    loaded: LoadedConfig, files: Sequence[Path], stop: threading.Event, *, port: int | None = None, browser: bool = True
) -> None:
    """Serve the console until ``stop`` is set, restarting it at the same address when the configuration changes."""
    is_first = True
    while not stop.is_set():
        changed = list[LoadedConfig]()
        watcher = ConfigWatcher(loaded, read_config, _note_refusal, changed.append, on_return=lambda: None)
        with open_context(loaded) as context, open_console(context, game_days=files, port=port) as url:
            may = "view, start and stop" if loaded.settings.console.start else "view and stop"
            output.say(
                f"Serving the console for {loaded.settings.fleet} at {url} "
                f"(you can {may} faults). Press Ctrl-C to quit."
            )
            if browser and is_first:
                open_in_browser(url)
            while not changed and not context.clock.wait(stop, EVERY):
                watcher.run_once()
        loaded = changed[0] if changed else loaded
        port = urlsplit(url).port
        is_first = False


def open_in_browser(url: str) -> None:
    """Open the URL in the user's browser, or print a note if no browser is available.

    Other users can read the browser's command line, so it gets a private file that redirects to the URL and its secret.
    """
    with tempfile.NamedTemporaryFile("w", prefix="simian-console-", suffix=".html", delete=False) as redirect:
        redirect.write(f'<!doctype html><meta http-equiv="refresh" content="0; url={html.escape(url)}">\n')
    file = Path(redirect.name)
    atexit.register(file.unlink, missing_ok=True)

    def open_page() -> None:
        if not webbrowser.open(file.as_uri()):
            output.note("no browser found: open the URL manually")

    start_thread(open_page)  # some browsers return only when they are closed


def _note_refusal(error: SimianError) -> None:
    output.note(f"the new configuration was rejected; still using the previous configuration: {error}")
