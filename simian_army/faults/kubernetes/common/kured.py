"""Stay out of the way of kured, which drains and reboots nodes.

kured annotates a node when it needs a reboot, which may be days before the reboot is allowed. It begins once it holds
the lock on its DaemonSet. If it then finds the node cordoned, it relies on that cordon, and does not uncordon the node.
"""

from contextlib import suppress
from datetime import datetime, timedelta
from functools import cached_property

import msgspec

from simian_army.core.model import marks
from simian_army.core.model.entities import Json, Mark
from simian_army.core.plugins.ports.kubernetes import KubernetesBatchPort
from simian_army.core.util.conversion import decode
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.text import span
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.objects import value_at

LONGEST_WAIT = timedelta(minutes=30)
"""The longest postponement of a revert. A drain and a reboot take minutes, and a dead node never releases its lock."""

WAITING_SINCE = "simian-army/waits-for-kured"
"""The node annotation with the run and the time of its first postponed revert, which outlasts the reverting process."""

_NEEDS_REBOOT = ("weave.works/kured-reboot-in-progress", "kured.dev/kured-reboot-in-progress")
"""The annotations that kured sets, if it runs with ``--annotate-nodes``, until it has rebooted a node."""

_LOCK_SUFFIX = "/kured-node-lock"


class _Lock(Value):
    """kured's lock. With ``--concurrency``, it has one of these in ``locks`` for each node."""

    node: str = msgspec.field(default="", name="nodeID")
    locks: tuple[_Lock, ...] | None = None


class RebootLock:
    """Reads kured's lock, at most once, and only if a node needs a reboot."""

    def __init__(self, port: KubernetesBatchPort) -> None:
        self._port = port

    def reason_to_wait(self, node: Json, mark: Mark) -> str:
        """Return why a node must stay cordoned for now, or an empty string."""
        if not _reboot_annotation(node):
            return ""
        since = _waiting_since(node, mark)
        if since and self._port.clock.now() - since >= LONGEST_WAIT:
            return ""
        waiting = f"the node stays cordoned for at most {span(LONGEST_WAIT)}"
        if self._holders is None:
            return (
                f"{waiting}, because it has the annotation {_reboot_annotation(node)}, and kured's lock is unreadable"
            )
        return f"{waiting}, while kured reboots it" if node["metadata"]["name"] in self._holders else ""

    def start_waiting(self, node: Json, mark: Mark) -> list[Json]:
        """Return the JSON Patch that records when a revert was first postponed; empty if the node has that record."""
        if _waiting_since(node, mark):
            return []
        value = f"{mark.run} {self._port.clock.now().isoformat(timespec='seconds')}"
        return [{"op": "add", "path": marks.annotation_path(WAITING_SINCE), "value": value}]

    @cached_property
    def _holders(self) -> set[str] | None:
        """The nodes that hold the lock; None if it cannot be read. kured may have any name and namespace."""
        holders = set[str]()
        try:
            for daemon_set in self._port.listed("daemonset").values():
                texts = [text for key, text in _annotations(daemon_set).items() if key.endswith(_LOCK_SUFFIX)]
                for lock in (decode(text.encode(), _Lock) for text in texts):
                    holders.update(each.node for each in lock.locks or [lock])
        except PlatformError, msgspec.DecodeError:
            return None
        return holders


def expect_no_reboot(node: Json) -> None:
    """Raise ``Refused`` if kured is about to reboot a node, because a cordon could then not be reverted in time."""
    if annotation := _reboot_annotation(node):
        raise Refused(f"kured is about to reboot node {node['metadata']['name']}; wait until it removes {annotation}")


def _waiting_since(node: Json, mark: Mark) -> datetime | None:
    run, _, time = str(_annotations(node).get(WAITING_SINCE)).partition(" ")
    with suppress(ValueError):
        return datetime.fromisoformat(time).astimezone() if run == mark.run else None
    return None


def _reboot_annotation(node: Json) -> str:
    return next((name for name in _NEEDS_REBOOT if name in _annotations(node)), "")


def _annotations(obj: Json) -> Json:
    return value_at(obj, ("metadata", "annotations")) or {}
