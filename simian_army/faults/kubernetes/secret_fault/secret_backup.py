"""Back up a Secret's original value to a separate Secret during ``secret-fault``.

The value is never stored anywhere else.
"""

import hashlib
import hmac
import re
from typing import TYPE_CHECKING

from simian_army.core.model.entities import Mark, Selector, Target
from simian_army.core.model.targets import annotation_key
from simian_army.core.plugins.ports.kubernetes import SecretsPort
from simian_army.core.util.printed_commands import kubectl
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.objects import value_at

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.workloads.finder import Finder

RUN_LABEL = "simian-army/kept"
"""The label that identifies a backup Secret. Its value is the run ID."""

FLEET_LABEL = "simian-army/kept-by"
"""The label that records which fleet (Simian Army installation) created a backup."""

SOURCE_ANNOTATION = "simian-army/kept-of"
"""The annotation that records which Secret and key a backup came from, as NAME/KEY. It is informational only."""

_VALUE = "value"
_COST = {"n": 2**14, "r": 8, "p": 1}


def backup_name(target: Target, mark: Mark) -> str:
    """Return the name of the backup Secret for this target and run."""
    return f"simian-army-kept-{mark.run}-{target.id}"


def digest(target: Target, key: str, value: str) -> str:
    """Return a hash of one of a Secret's values.

    To protect short values from brute force, the hash is deliberately slow, with a different salt for each entry.
    """
    salt = f"{target.id}/{key}".encode()
    return hashlib.scrypt(value.encode(), salt=salt, dklen=16, **_COST).hex()


def create_backup(secrets: SecretsPort, target: Target, mark: Mark, key: str, value: str) -> None:
    """Back up the base64 ``value`` of ``key`` in a new Secret, which is garbage-collected with the original.

    Raises:
        Conflict: the backup already exists.
        Forbidden, PlatformError: the backup was not created, or the outcome is unknown.
    """
    owner = {"apiVersion": "v1", "kind": "Secret", "name": target.name, "uid": target.id}
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "Opaque",
        "immutable": True,
        "metadata": {
            "name": backup_name(target, mark),
            "labels": {RUN_LABEL: mark.run, FLEET_LABEL: mark.fleet},
            "annotations": {SOURCE_ANNOTATION: f"{target.name}/{key}"},
            "ownerReferences": [owner],
        },
        "data": {_VALUE: value},
    }
    secrets.create_secret(target.scope, secret)


def read_backup(secrets: SecretsPort, target: Target, mark: Mark, key: str, expected_digest: str) -> str | None:
    """Return the backed-up value; None if the backup is gone or does not have the expected digest."""
    value = value_at(secrets.get_secret(target.scope, backup_name(target, mark)) or {}, ("data", _VALUE))
    if not isinstance(value, str) or not hmac.compare_digest(digest(target, key, value), expected_digest):
        return None
    return value


def delete_backup(secrets: SecretsPort, target: Target, mark: Mark) -> None:
    """Delete the backup, if there is one."""
    secrets.delete_secret(target.scope, backup_name(target, mark))


class LeftoverBackups(Value):
    """Finds the Secret backups that ``secret-fault`` left behind.

    Use this class only after all of the fleet's faults have ended.

    ``finder`` lists only metadata, and never reads a Secret's values. It must be configured to read
    ``SOURCE_ANNOTATION``, which names the original Secret and key.
    """

    finder: Finder
    fleet: str

    def find(self) -> list[str]:
        """Return one message per backup, giving the backup's name and how to restore its value manually."""
        backups = self.finder.find(Selector("secret", labels=f"{RUN_LABEL},{FLEET_LABEL}={self.fleet}"))
        return [_instructions(backup) for backup in sorted(backups, key=lambda backup: (backup.scope, backup.name))]


# Tenants can write this annotation, and it ends up in suggested commands, so a name must not start with a dash.
_SOURCE = re.compile(r"([a-z0-9][a-z0-9.-]*)/([-._a-zA-Z0-9]+)")


def _instructions(backup: Target) -> str:
    source = _SOURCE.fullmatch(str(backup.labels.get(annotation_key(SOURCE_ANNOTATION), "")))
    name, key = source.groups() if source else ("NAME", "KEY")
    run = backup.labels.get(RUN_LABEL)
    read = kubectl("get secret {} -n {}", backup.name, backup.scope)
    patch = f'''{{"data":{{"{key}":"'$({read} -o jsonpath={{.data.value}})'"}}}}'''
    restore = f"{kubectl('patch secret {} -n {} --type=merge -p', name, backup.scope)} '{patch}'"
    delete = kubectl("delete secret {} -n {}", backup.name, backup.scope)
    return (
        f"secret-fault (run {run}) changed key {key} of the Secret {name}, and the original value is still backed up "
        f"in the Secret {backup.scope}/{backup.name}. Restore the value unless it has already been restored or "
        "replaced, then delete the backup:\n"
        f"    {restore}\n    {delete}"
    )
