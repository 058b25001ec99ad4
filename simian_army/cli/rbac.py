"""``simian rbac``: print the Kubernetes permissions that a configuration needs.

The agent and the watchdog each get their own service account. The watchdog reverts faults if the agent dies.
"""

from __future__ import annotations

import re
from typing import Annotated

import typer

from simian_army.actions.rbac import RbacRequest, as_yaml, manifests
from simian_army.app.context import read_config_for_reading
from simian_army.cli.common.completion import fault_names
from simian_army.cli.common.options import DEFAULT_CONFIG, AsJson, ConfigFile
from simian_army.cli.common.output import dump
from simian_army.core.errors import UsageError
from simian_army.platforms.kubernetes.rbac_objects import Account

NAME = re.compile(r"[a-z0-9]([-a-z0-9.]*[a-z0-9])?")


def rbac(
    *,
    config: ConfigFile = DEFAULT_CONFIG,
    namespace: Annotated[
        str,
        typer.Option("-n", "--namespace", metavar="NAME", help="The namespace that the agent and the watchdog run in."),
    ] = "simian-army",
    agent: Annotated[
        str, typer.Option("--agent", metavar="NAME", help="The agent's service account.")
    ] = "simian-army-agent",
    watchdog: Annotated[
        str, typer.Option("--watchdog", metavar="NAME", help="The watchdog's service account.")
    ] = "simian-army-watchdog",
    leaver: Annotated[
        str,
        typer.Option(
            "--leaver",
            metavar="NAME",
            help="Also define a service account with this name that is allowed to run `simian leave`.",
        ),
    ] = "",
    fault: Annotated[
        list[str] | None,
        typer.Option(
            "--fault",
            metavar="NAME",
            help="Also grant the permissions for this fault, so that game days can use it.",
            autocompletion=fault_names,
        ),
    ] = None,
    owner: Annotated[
        list[str] | None,
        typer.Option(
            "--owner",
            metavar="GROUP/KINDS",
            help="Also grant read access to this kind of workload, such as argoproj.io/rollouts.",
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Print the least-privilege RBAC manifests for this configuration. No cluster is contacted.

    Pipe them into `kubectl --context CONTEXT apply -f -`.
    """
    for name in filter(None, (namespace, agent, watchdog, leaver)):
        if not NAME.fullmatch(name):
            raise UsageError(f"{name!r} is not a valid Kubernetes name: use lowercase letters, digits and hyphens")
    loaded = read_config_for_reading(config)
    request = RbacRequest(namespace, tuple(fault or ()), tuple(map(_group_and_kinds, owner or ())), (agent, watchdog))
    accounts = [
        Account("agent", namespace, agent),
        Account("watchdog", namespace, watchdog),
        *([Account("leaver", namespace, leaver)] if leaver else ()),
    ]
    objects = manifests(loaded, request, accounts)
    if as_json:
        dump({"apiVersion": "v1", "kind": "List", "items": objects})
        return
    print(as_yaml(objects), end="")


def _group_and_kinds(text: str) -> tuple[str, str]:
    group, slash, kinds = text.partition("/")
    if not slash or not kinds or "*" in text:
        raise UsageError(
            f"--owner {text}: expected an API group and one plural resource name, such as argoproj.io/rollouts"
        )
    return group, kinds
