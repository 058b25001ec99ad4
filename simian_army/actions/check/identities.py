"""Before any fault is injected, check that we are connected to the configured cluster, AWS account or proxy server."""

from typing import TYPE_CHECKING

from simian_army.app.guards import configured_identities
from simian_army.core.util.errors import ConfigError, Mistake, PlatformError
from simian_army.core.util.log import warn
from simian_army.safety.identity import KEYS, PLACES, setting_for

if TYPE_CHECKING:
    from simian_army.app.fleet import Fleet


def check_identities(fleet: Fleet, *, wait: bool = False) -> None:
    """Verify that we are connected to the configured clusters, accounts and servers. Dry runs skip this check.

    If ``wait`` is true, an unreachable platform causes only a warning, so that the agent can still start and revert
    faults on the other platforms. This is safe because the ``identity`` guard repeats the check before each fault.

    Raises:
        ConfigError: the connected cluster, account or server does not match the configuration.
        PlatformError: a platform is unreachable.
    """
    if fleet.engine_context.dry_run:
        return
    mistakes = list[Mistake]()
    for name in fleet.platforms:
        try:
            mistakes += filter(None, [_identity_mistake(fleet, name)])
        except PlatformError as error:
            if not wait:
                raise
            warn(
                "unreachable",
                platform=name,
                why=str(error),
                next="no faults will be injected on this platform until it responds",
            )
    if mistakes:
        raise ConfigError(mistakes)


def _identity_mistake(fleet: Fleet, name: str) -> Mistake | None:
    configured = configured_identities(fleet.context.loaded.settings)[name]
    identities = [identity.id for identity in fleet.platforms[name].identities() if not identity.embedded]
    unexpected = ", ".join(identity for identity in identities if identity not in configured)
    if not unexpected:
        return None
    problem = "must be set before faults can be injected"
    if configured:
        problem = (
            f"is set to {', '.join(sorted(configured))}, but the current {PLACES[name]} is {unexpected}, so faults "
            "are denied"
        )
    hint = f"{'use' if configured else 'add'} {setting_for(name, *identities)} if this is the right {PLACES[name]}"
    return fleet.context.loaded.mistake(f"platforms.{name}.{KEYS[name]}", problem, hint)
