"""Read a single pod's log and Events, and watch its state."""

from collections.abc import Iterator, Sequence
from typing import Any

from simian_army.core.model.entities import Target
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import EVENT, POD
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.watch import stream_changes

MAX_LOG_BYTES = 2_000_000


class PodReads(Value):
    """Reads a pod's log and Events, and watches it for changes. Implements ``PodReadPort``."""

    lists: ObjectLists

    def log_lines(self, pod: Target, container: str, count: int) -> Sequence[bytes]:
        query = (("container", container), ("tailLines", str(count)), ("limitBytes", str(MAX_LOG_BYTES)))
        return self.lists.client.read(Call("get", POD, pod.scope, pod.name, "log", query=query)).splitlines()

    def events(self, pod: Target) -> Sequence[dict[str, Any]]:
        call = Call("list", EVENT, pod.scope, query=(("fieldSelector", f"involvedObject.uid={pod.id}"),))
        return self.lists.collect(call, lambda entry: entry.whole)

    def watch(self, pod: Target, version: str, seconds: int) -> Iterator[dict[str, Any]]:
        call = Call("list", POD, pod.scope, query=(("fieldSelector", f"metadata.name={pod.name}"),))
        for change in stream_changes(self.lists, call, int(version), seconds):
            if change.entry and change.entry.whole and change.entry.metadata.uid == pod.id:
                yield change.entry.whole
                if change.is_deleted:
                    return
