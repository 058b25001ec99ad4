"""The ``identity`` guard: faults run only in the configured cluster, account or region."""

import json
from collections.abc import Mapping
from typing import ClassVar

from msgspec import field

from simian_army.core.model.entities import Decision, Fix, Identity, Target
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.text import is_same_server
from simian_army.core.util.values import Value

KEYS = {"kubernetes": "cluster_uid", "aws": "accounts", "toxiproxy": "endpoints"}
"""For each platform, the key under ``platforms.<name>`` that identifies where faults may be injected."""

PLACES = {"kubernetes": "cluster", "aws": "account", "toxiproxy": "server"}
"""The noun that messages use for each platform's environment, such as "cluster" for Kubernetes."""


def setting_for(platform: str, *names: str) -> str:
    """Return the line of simian.yaml that would allow faults in the named cluster, AWS accounts or toxiproxy servers.

    For example: ``cluster_uid: 5f1c0a52``.
    """
    key = KEYS.get(platform, "id")
    is_list = key.endswith("s")  # `accounts` and `endpoints`
    value = json.dumps(names) if is_list else names[0]
    return f"{key}: {value}"


class IdentityGuard(Value):
    """Deny faults on any cluster, account or region that the configuration does not name.

    The following attributes are keyed by platform:

    - ``known``: the allowed cluster UID, accounts or endpoints. A platform with no entry gets no faults.
    - ``servers``: the expected API URL. With no entry, the URL is not checked.
    - ``regions``: the allowed regions. With no entry, the region is not checked.

    A dry run does not check ``known`` or ``regions``.
    """

    name: ClassVar[str] = "identity"
    tenant_text: ClassVar[str] = "the agent could not confirm that it is connected to the configured cluster"
    known: Mapping[str, frozenset[str]] = field(default_factory=dict)
    servers: Mapping[str, str] = field(default_factory=dict)
    regions: Mapping[str, frozenset[str]] = field(default_factory=dict)

    def __call__(self, scene: Scene) -> Decision:
        """Check that the connected cluster, account or server is the one that the configuration specifies.

        After a denial, the run tries no other targets, because they are all on the same platform. If only the region is
        wrong, the run continues, because other targets may be in an allowed region.
        """
        identity = scene.identity
        platform = scene.fault.target.platform
        if identity is None:
            return self._denied(
                f"cannot determine which {platform} {PLACES.get(platform, 'server')} Simian Army is connected to"
            )
        if identity.platform != platform:
            return self._denied(f"connected to {identity.platform}, but the target is on {platform}")
        if identity.embedded:
            return Decision(
                self.name, allowed=True, reason=f"not applicable: {identity.endpoint} is a simulated platform"
            )
        server = self.servers.get(platform, "")
        if server and not is_same_server(identity.endpoint, server):
            key = f"platforms.{platform}.server"
            reason = f"the API server is {identity.endpoint}, but {key} is {server}"
            return self._denied(reason, Fix("setting", f"connect to {server}, or correct {key}", key))
        if scene.dry_run:  # a dry run changes nothing, so any ID or region is acceptable
            return Decision(
                self.name, allowed=True, reason=f"connected to {identity.id} (the ID is not verified in a dry run)"
            )
        return self._check_region(scene.fault.target) or self._check_id(identity, platform)

    def _check_region(self, target: Target) -> Decision | None:
        regions = self.regions.get(target.platform)
        region = target.scope.rpartition("/")[2]
        if regions is None or region in regions:
            return None
        key = f"platforms.{target.platform}.regions"
        reason = f"{target} is in {region or 'an unknown region'}, but {key} is {', '.join(sorted(regions)) or 'empty'}"
        fix = Fix("setting", f"add the region to {key}", key, region)
        return Decision(self.name, allowed=False, reason=reason, fix=fix)

    def _check_id(self, identity: Identity, platform: str) -> Decision:
        known_ids = self.known.get(platform, frozenset())
        key = f"platforms.{platform}.{KEYS.get(platform, 'id')}"
        if identity.id in known_ids:
            reason = f"{identity.endpoint} has ID {identity.id}, which matches {key}"
            return Decision(self.name, allowed=True, reason=reason)

        configured = ", ".join(sorted(known_ids)) if known_ids else "not set"
        reason = f"the ID of {identity.endpoint} is {identity.id or 'unknown'}, but {key} is {configured}"
        if not identity.id:
            return self._denied(reason)

        setting = setting_for(platform, identity.id)
        advice = f"add {setting} to platforms.{platform} if this is the right {PLACES.get(platform, 'place')}"
        return self._denied(reason, Fix("setting", advice, key, identity.id))

    def _denied(self, reason: str, fix: Fix | None = None) -> Decision:
        return Decision(self.name, allowed=False, reason=reason, final=True, fix=fix)
