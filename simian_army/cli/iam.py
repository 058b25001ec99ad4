"""``simian iam``: print the AWS IAM policy that a configuration needs."""

import json
from typing import Annotated

import typer

from simian_army.actions.iam import AGENT, ROLE, SCHEDULER, statements_by_identity
from simian_army.app.context import read_config_for_reading
from simian_army.cli.common.completion import ExtraFaults
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted
from simian_army.platforms.aws.policy import MAX_SIZE, policy, size_of
from simian_army.terminal.options import DEFAULT_CONFIG, ConfigFile
from simian_army.terminal.output import note

IDENTITIES = {
    AGENT: "the IAM identity used by the agent, the watchdog and the CLI",
    ROLE: "the role specified by `platforms.aws.role` (in each account)",
    SCHEDULER: "the role specified by `platforms.aws.scheduler_role` (in each account)",
}


def iam(
    *,
    config: ConfigFile = DEFAULT_CONFIG,
    identity: Annotated[
        str,
        typer.Option(
            "--for",
            metavar="NAME",
            help="The IAM identity to print the policy for: `agent`, `role` or `scheduler-role`. "
            "Defaults to `role` if `platforms.aws.role` is set, and to `agent` otherwise.",
        ),
    ] = "",
    fault: ExtraFaults = None,
) -> None:
    """Print the least-privilege IAM policy for this configuration, as JSON. AWS is not contacted.

    The policy allows the configured faults, checks and probes in the configured accounts and regions.
    """
    needed = statements_by_identity(read_config_for_reading(config).settings, fault or ())
    identity = identity or next(iter(needed))
    if identity not in needed:
        raise UsageError(f"--for {quoted(identity)}: this configuration only has policies for {' and '.join(needed)}")
    document = policy(needed[identity])
    print(json.dumps(document, indent=2))
    if (size := size_of(document)) > MAX_SIZE:
        note(
            f"Warning: this policy is {size} characters long, but IAM allows only {MAX_SIZE} in a managed policy. "
            "Split it into several policies, and attach them all."
        )
    note(f"This policy is for {IDENTITIES[identity]}.")
    for other in needed:
        if other != identity:
            note(f"Add `--for {other}` to print the policy for {IDENTITIES[other]}.")
