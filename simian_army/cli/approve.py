"""``simian approve``: approve a run that another user has requested."""

import sys
from contextlib import redirect_stdout
from typing import Annotated

import typer

from simian_army.actions.approve import approve_run, check_approval
from simian_army.app.context import open_context, read_config
from simian_army.core.util.errors import Refused
from simian_army.core.util.printed_commands import simian
from simian_army.results.runs.pending_runs import PendingRun
from simian_army.terminal import output
from simian_army.terminal.keyboard import has_keyboard
from simian_army.terminal.options import DEFAULT_CONFIG, ConfigFile, Reason
from simian_army.terminal.pending_runs import print_pending_facts


def approve(
    run: Annotated[str, typer.Argument(help="The ID of the run. Use `simian status` to list runs awaiting approval.")],
    *,
    reason: Reason = "",
    config: ConfigFile = DEFAULT_CONFIG,
) -> None:
    """Approve a run's faults under your verified name. This needs `approval: {by: another-operator}`.

    Use it through `kubectl simian`. In a terminal, it describes the run and asks first. You cannot approve a run that
    you requested, or whose game day you started or resumed (exit code 3). To reject a run, use `simian revert RUN`.
    """
    with open_context(read_config(config)) as context:
        if has_keyboard():
            _confirm(check_approval(context, run))
        is_complete = approve_run(context, run, reason)
    output.say(f"approved run {run} as {context.event_factory.actor}", "bold")
    if not is_complete:
        output.say("Its requester is unknown, so a second operator must approve it too.")
        return
    output.say(
        f"Its faults are injected if the guards still allow them. For the result, run `{simian('report {}', run)}`."
    )


def _confirm(pending: PendingRun) -> None:
    """Describe the run on stderr, which is the terminal, and raise ``Refused`` unless the user agrees."""
    with redirect_stdout(sys.stderr):
        output.say(pending.headline, "bold")
        print_pending_facts(pending)
        output.say("Approve this run? [y/N]", "bold")
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Refused(f"run {pending.id} was not approved; to reject it, run `{simian('revert {}', pending.id)}`")
