"""``simian leave``: stop Simian Army and remove its objects from the cluster.

The command also stops the watchdog, the second process that reverts faults if the agent dies.
"""

from typing import Annotated

import typer

from simian_army.app.without_ledger import open_uninstaller
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile, Reason, read_config_leniently


def leave(
    *,
    config: ConfigFile = DEFAULT_CONFIG,
    agent: Annotated[
        str, typer.Option("--agent", metavar="NAME", help="The agent's Deployment.")
    ] = "simian-army-agent",
    watchdog: Annotated[
        str, typer.Option("--watchdog", metavar="NAME", help="The watchdog's Deployment.")
    ] = "simian-army-watchdog",
    seconds: Annotated[
        float,
        typer.Option("--seconds", min=1, help="Maximum time to wait for faults to end and pods to stop, in seconds."),
    ] = 240,
    reason: Reason = "the fleet is being uninstalled",
    as_json: AsJson = False,
) -> None:
    """Halt the fleet, revert all faults, stop the agent and watchdog, and delete their objects in the cluster.

    Each step is printed as it completes. If a step fails, the command stops, and you can run it again.
    """
    if as_json:
        from simian_army.monitoring import log

        log.configure()
    loaded = read_config_leniently(config)

    def print_step(text: str) -> None:
        if as_json:
            output.dump({"done": text})
        else:
            output.say(f"  {text}")

    with open_uninstaller(loaded) as uninstaller:
        uninstaller.uninstall([agent, watchdog], reason, seconds, print_step)
