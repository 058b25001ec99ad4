"""Translate the configuration into the RBAC permissions that it needs, for `simian rbac` and the Helm chart."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from simian_army.app.cluster import KUBERNETES, cluster_settings
from simian_army.app.monkeys import selectors_of
from simian_army.config.gameday_crd import definition, team_rules
from simian_army.config.plugin_checks import configured_faults
from simian_army.core.model.entities import Selector
from simian_army.core.plugins import optional_methods
from simian_army.core.plugins.discovery import CONFORMITY, pick
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.rights.permissions import (
    PermissionNeeds,
    needs_of,
    permissions_for,
)
from simian_army.platforms.kubernetes.rights.rbac_objects import Account, account_objects, cluster_role

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig
    from simian_army.config.schema import Settings


class RbacRequest(Value):
    """The command-line options for `simian rbac`.

    - ``home``: the namespace that Simian Army's own pods will run in.
    - ``deployments``: the names of Simian Army's own Deployments.
    - ``faults``: extra fault kinds to permit for game days, beyond those that the monkeys use.
    - ``owners``: the API group and resource of each custom workload that owns pods.
    """

    home: str = ""
    faults: tuple[str, ...] = ()
    owners: tuple[tuple[str, str], ...] = ()
    deployments: tuple[str, ...] = ()


def manifests(loaded: LoadedConfig, request: RbacRequest, accounts: Sequence[Account]) -> list[dict[str, Any]]:
    """Return manifests for the service accounts and the minimal roles and bindings that they need.

    If the fleet uses GameDay resources, the result also includes the CustomResourceDefinition, and ClusterRoles that an
    administrator can bind to teams.

    Raises:
        UsageError: no cluster is configured.
        PluginError: a requested fault is not installed.
    """
    needs = permission_needs(loaded, request)
    defaults = cluster_settings(loaded, home=request.home).own_defaults
    objects = [obj for account in accounts for obj in account_objects(account, permissions_for(account.program, needs))]
    if needs.settings.game_days:
        prefix = "-".join(filter(None, (request.home, "simian-army-gamedays")))
        objects += [definition(), *(cluster_role(f"{prefix}-{role}", rules) for role, rules in team_rules().items())]
    return [dict(defaults.add_to(obj)) for obj in objects]


def permission_needs(loaded: LoadedConfig, request: RbacRequest) -> PermissionNeeds:
    """Collect the settings, faults and selectors that determine which RBAC permissions are needed.

    Raises:
        UsageError: no cluster is configured.
        PluginError: a requested fault is not installed.
    """
    cluster = cluster_settings(loaded, home=request.home)
    own = replace(cluster.own, home=request.home, deployments=request.deployments)
    cluster = replace(cluster, own=own, owners=request.owners)
    requested = [pick("fault", name).make for name in request.faults]
    faults = [*configured_faults(loaded.settings, KUBERNETES), *requested]
    return needs_of(cluster, list(dict.fromkeys(faults)), listed_by(loaded.settings, KUBERNETES))


def listed_by(settings: Settings, platform: str) -> Sequence[Selector]:
    """Return the selectors that the configured monkeys and the `conformity` guard use to list a platform's targets."""
    selectors: list[Selector] = []
    if settings.safety.conformity:
        gate = pick("monkey", CONFORMITY).create_monkey({"rules": settings.safety.conformity}, KUBERNETES)
        needs = optional_methods.needs_of(gate, platform)
        selectors += [Selector(kind, facts=needs.facts) for kind in needs.kinds]
    monkeys = [monkey for monkey in settings.monkeys if monkey.on == platform]
    found = [each for monkey in monkeys for each in selectors_of(monkey, settings.monkeys)[0]]
    return [*selectors, *(Selector(each.kind, facts=each.facts) for each in found)]
