"""Compute the digests that a CLI command and the running agent use to check that they have the same configuration.

The comparison covers only the settings that decide which faults start, and where and when. Connection settings are left
out, because a laptop may reach the same cluster through a different kubeconfig context. The digests are HMACs that use
the secret fleet key, so they cannot be used to guess the settings.
"""

import hashlib
import hmac
import json
from operator import itemgetter
from typing import TYPE_CHECKING, Any

from simian_army.agent.compared_settings import ComparedSettings

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig

PLACES = {
    "kubernetes": ("cluster_uid", "namespaces"),
    "aws": ("accounts", "regions"),
    "toxiproxy": ("endpoints", "opt_in"),
}
"""The platform settings that determine where faults may run. A CLI command and the agent must use the same values."""


def compared_settings(loaded: LoadedConfig, *, dry_run: bool = False) -> ComparedSettings:
    """Return hashes of the settings that must match between a CLI command and the running agent.

    ``dry_run`` is True if ``--dry-run`` was given.
    """
    settings = loaded.settings
    non_default = settings.given_values()
    compared: dict[str, Any] = {key: non_default.get(key) for key in ("safety", "calendars", "timezone")}
    compared["monkeys"] = sorted(non_default.get("monkeys", ()), key=itemgetter("name"))
    # An unused feature has no digest. Otherwise, another release would blame the file for a version mismatch.
    if "resilience" in non_default:
        compared["resilience"] = non_default["resilience"]
    if settings.journeys:  # a laptop may reach a journey at another `url`
        compared["journeys"] = {name: {**journey, "url": ""} for name, journey in non_default["journeys"].items()}
    for name, platform in settings.platforms.given.items():
        compared |= {f"platforms.{name}.{key}": getattr(platform, key) for key in PLACES[name]}
    secret = settings.key.get_secret_value().encode()
    digests = {key: _digest(secret, key, value) for key, value in compared.items()}
    return ComparedSettings(str(loaded.file.absolute()), {"dry_run": dry_run or settings.dry_run, **digests})


def _digest(key: bytes, name: str, value: Any) -> str:
    text = json.dumps(["simian-army settings", name, value], sort_keys=True)
    return hmac.new(key, text.encode(), hashlib.sha256).hexdigest()[:32]
