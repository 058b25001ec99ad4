"""``simian sandbox``: run the demo cluster with an agent and its console, for practice."""

from pathlib import Path
from shlex import quote, split
from typing import Annotated
from urllib.parse import urlsplit

import typer
from msgspec import Struct

from simian_army.actions.sandbox import Sandbox, open_sandbox, watchdog_in_thread
from simian_army.app.context import read_config
from simian_army.cli.console import open_in_browser
from simian_army.cli.run import AgentProcess
from simian_army.core.util.printed_commands import CONFIG_VARIABLE, as_called, kubectl, simian
from simian_army.monitoring import log
from simian_army.terminal import output

WORKING = (
    *("get", "describe", "label", "annotate", "delete", "scale", "cordon", "uncordon", "rollout", "wait"),
    *("apply --validate=false", "edit --validate=false"),
)
"""The kubectl commands that the embedded cluster supports."""

NOT_WORKING = ("logs", "exec", "port-forward", "top", "create", "drain", "taint", "explain")


def sandbox(
    *,
    no_browser: Annotated[
        bool, typer.Option("--no-browser", help="Print the console's URL without opening a browser.")
    ] = False,
) -> int:
    """Run a small practice cluster with the three monkeys, an agent and the console, until you press Ctrl-C.

    The sandbox listens only on localhost. Your own clusters, kubeconfig and ledger are not touched.
    """
    with output.working("starting ..."), open_sandbox() as files, files.log.open("a", encoding="utf-8") as stream:
        log.configure(stream)  # in the terminal, the log would scroll the instructions out of view
        loaded = read_config(files.config)
        welcome = _Welcome(files, browser=not no_browser)
        agent = AgentProcess(loaded, dry_run=False, on_console=welcome, start_watchdog=lambda: None)
        with watchdog_in_thread(loaded):
            agent.work()
    reverted = (
        f"{output.count(agent.left, 'fault')} could not be reverted before the agent stopped"
        if agent.left
        else "all faults were reverted"
    )
    output.say(f"\nThe sandbox has stopped; {reverted}. Sandbox files are in {files.config.parent}.", "bold", hang=0)
    output.say("To see what happened:")
    output.command(simian("audit"), 3)
    return 1 if agent.left else 0


class _Welcome(Struct):
    """Prints the instructions when the console first starts, and the console's address whenever it changes."""

    files: Sandbox
    browser: bool
    url: str = ""

    def __call__(self, url: str) -> None:
        if not self.url:
            _print_commands(self.files)
        if urlsplit(url).netloc != urlsplit(self.url).netloc:
            output.say(f"\nThe console is at {url}", "bold")
            output.say("Run a monkey on its Monkeys page, or start the Practice game day on its Game day page.", hang=0)
            output.say("Press Ctrl-C in this terminal to revert all faults and exit.")
        if self.browser and not self.url:
            open_in_browser(url)
        self.url = url


def _print_commands(files: Sandbox) -> None:
    output.say(
        "\nThe following are running on 127.0.0.1: an agent, toxiproxy, and a small Kubernetes cluster with a sample "
        "shop."
    )
    output.say("Your own clusters, kubeconfig and ledger are not touched.")
    output.say("\nTo use the sandbox, paste this into a second terminal:", "bold")
    program = split(as_called("simian status"))[0]
    if "/" in program and not program.startswith("/"):  # as in a clone: .venv/bin/simian
        output.command(f"cd {quote(str(Path.cwd()))}", 3)
    output.command(f"export KUBECONFIG={quote(str(files.kubeconfig))}", 3)
    output.command(f"export {CONFIG_VARIABLE}={quote(str(files.config))}", 3)
    output.say("Run the chaos, latency and conformity monkeys:", "bold")
    for arguments in ("once pods", "once slow --target shop-web --hold 10s", "once rules"):
        output.command(simian(arguments), 3)
    output.say("Place an order, and find out which services it needs:", "bold")
    for arguments in ("check --journey order", "coverage --journey order"):
        output.command(simian(arguments), 3)
    output.say("Look around, and find a weakness before a monkey does:", "bold")
    test = simian("test shop/web --only shutdown --request /products")
    for command in (kubectl("get pods"), simian("why shop/web"), simian("status"), test):
        output.command(command, 3)
    output.say(f"\nSupported kubectl commands: {', '.join(WORKING)}.", hang=0)
    output.say(
        f"The kubelet is simulated and runs no containers, so these commands do not work: {', '.join(NOT_WORKING)}.",
        hang=0,
    )
