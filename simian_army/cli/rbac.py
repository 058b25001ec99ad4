"""``simian rbac``: print the Kubernetes permissions that a configuration needs.

The agent and the watchdog each get their own service account. The watchdog reverts faults if the agent dies.
"""

import re
from typing import Annotated, Any

import typer

from simian_army.actions.rbac import RbacRequest, manifests
from simian_army.app.context import read_config_for_reading
from simian_army.cli.common.completion import ExtraFaults
from simian_army.config.halt import HaltSection
from simian_army.config.yaml_text import documents
from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import FLEET_NAMESPACE
from simian_army.core.util.remote_user import remote_user
from simian_army.platforms.kubernetes.api.settings import own_namespace
from simian_army.platforms.kubernetes.rights.rbac_objects import Account, operator_objects
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile
from simian_army.terminal.output import dump, note

NAME = re.compile(r"[a-z0-9]([-a-z0-9.]*[a-z0-9])?")


def rbac(
    *,
    config: ConfigFile = DEFAULT_CONFIG,
    namespace: Annotated[
        str,
        typer.Option(
            "-n",
            "--namespace",
            metavar="NAME",
            help=f"The namespace that the agent and the watchdog run in. Defaults to {FLEET_NAMESPACE}.",
        ),
    ] = "",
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
    fault: ExtraFaults = None,
    owner: Annotated[
        list[str] | None,
        typer.Option(
            "--owner",
            metavar="GROUP/KINDS",
            help="Also grant read access to this kind of workload, such as argoproj.io/rollouts.",
        ),
    ] = None,
    operators: Annotated[
        str | None,
        typer.Option(
            "--operators", metavar="GROUP", help="Instead, print the Role that lets this group use `kubectl simian`."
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
    namespace = namespace or (own_namespace() if remote_user() else FLEET_NAMESPACE)
    loaded = read_config_for_reading(config)
    if operators is None:
        owners = tuple(map(_group_and_kinds, owner or ()))
        request = RbacRequest(namespace, tuple(fault or ()), owners, (agent, watchdog))
        accounts = [
            Account("agent", namespace, agent),
            Account("watchdog", namespace, watchdog),
            *([Account("leaver", namespace, leaver)] if leaver else ()),
        ]
        objects = manifests(loaded, request, accounts)
    elif loaded.settings.operators.restricted:
        raise UsageError(
            "in a restricted fleet, add the group to the chart value operators.groups instead; a separate Role would "
            "grant a shell after a rollback"
        )
    else:
        objects = _operator_manifests(operators, namespace, loaded.settings.halt)
    if as_json:
        dump({"apiVersion": "v1", "kind": "List", "items": objects})
        return
    print(documents(objects), end="")


def _operator_manifests(group: str, namespace: str, halt: HaltSection) -> list[dict[str, Any]]:
    if not group.strip():
        raise UsageError("--operators is empty: name a group, as `kubectl auth whoami` lists it")
    note(f"pods/exec gives the group {group} all of the agent's permissions, and access to its secrets")
    return operator_objects(group, namespace, halt.namespace or namespace, halt.configmap)


def _group_and_kinds(text: str) -> tuple[str, str]:
    group, slash, kinds = text.partition("/")
    if not slash or not kinds or "*" in text:
        raise UsageError(
            f"--owner {text}: expected an API group and one plural resource name, such as argoproj.io/rollouts"
        )
    return group, kinds
