"""``simian watchdog``: run the watchdog, a second process that reverts faults if the agent dies."""

from pathlib import Path
from typing import Annotated

import typer

from simian_army.app.watchdog_process import run_watchdog
from simian_army.core.util.threads import on_stop_signals
from simian_army.monitoring import log
from simian_army.monitoring.health import HeartbeatFile
from simian_army.terminal.options import DEFAULT_CONFIG, ConfigFile, read_config_leniently
from simian_army.terminal.output import note


def watchdog(
    *,
    config: ConfigFile = DEFAULT_CONFIG,
    until_idle: Annotated[
        bool, typer.Option("--until-idle", help="Exit when no agent is running and no fault is active.")
    ] = False,
    beat: Annotated[
        Path | None,
        typer.Option(
            "--beat", metavar="FILE", help="Heartbeat file to touch periodically, for use by a liveness probe."
        ),
    ] = None,
) -> None:
    """Revert each fault at its deadline, or when the agent that injected it dies.

    The agent starts the watchdog automatically. In a cluster, the watchdog runs as a separate Deployment.
    """
    log.configure()
    loaded = read_config_leniently(config)
    with run_watchdog(loaded, until_idle=until_idle) as process:
        on_stop_signals(process.stopping.set)
        process.on_poll = HeartbeatFile(beat, process.clock) if beat else process.on_poll
        note(f"watchdog for fleet {loaded.settings.fleet}: watching the faults recorded in {process.records.place}")
        process.run()
