"""Find the pods that the scheduler has preempted for a fault's replacement pods.

Only the scheduler's Events name the preempting pod, and they outlast the preempted one.
"""

from collections.abc import Collection, Iterator
from datetime import datetime, timedelta

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.capacity import is_placeholder
from simian_army.core.model.kubernetes.pods import Preemption
from simian_army.core.util.text import MAX_NAME, one_line
from simian_army.platforms.kubernetes.api.kinds import EVENT, POD
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.workloads.finder import Finder

_PREEMPTED = Call("list", EVENT, query=(("fieldSelector", "reason=Preempted"),))

MAX_SKEW = timedelta(seconds=6)
"""How much older a new pod may seem: the ``skew`` guard allows 5 s, and creation times are in whole seconds."""


def find_preemptions(finder: Finder, groups: Collection[str], since: datetime, only_in: str) -> Iterator[Preemption]:
    """Yield each preemption by a pod that one of these workloads has created at or after ``since``.

    Raises:
        Forbidden, PlatformError: the Events or the pods cannot be listed.
    """
    namespaces = {group.partition("/")[0] for group in groups}
    events = finder.lists.collect(_PREEMPTED, lambda entry: entry.whole)
    events = [event for event in events if at(event, "related.namespace") in namespaces]
    preempting = {at(event, "related.namespace") for event in events}
    replacements = _new_pods(finder, preempting, groups, since)

    for event in events:
        replacement = replacements.get(at(event, "related.uid"))
        namespace = at(event, "metadata.namespace")
        name = one_line(str(at(event, "involvedObject.name")), MAX_NAME)
        if replacement and not _was_placeholder(finder, namespace, name):
            yield Preemption(replacement, f"{namespace}/{name}" if only_in in ("", namespace) else "")


def _new_pods(finder: Finder, namespaces: Collection[str], groups: Collection[str], since: datetime) -> dict[str, str]:
    """Return the full names of the workloads' new pods by UID."""
    pods = []
    for namespace in namespaces:
        pods += [entry.metadata for entry in finder.lists.all(Call("list", POD, namespace, partial=True))]
    new = [pod for pod in pods if pod.creation_timestamp >= since - MAX_SKEW]
    owners = finder.owners()
    owners.learn(new)
    return {pod.uid: f"{pod.namespace}/{pod.name}" for pod in new if owners.family(pod).group in groups}


def _was_placeholder(finder: Finder, namespace: str, name: str) -> bool:
    """Return whether a pod had a negative priority. It may be gone, so another pod of its controller counts too."""
    pods = finder.lists.collect(Call("list", POD, namespace), lambda entry: entry.whole)
    return any(is_placeholder(pod) and _is_same_or_sibling(pod, name) for pod in pods)


def _is_same_or_sibling(pod: Json, name: str) -> bool:
    prefix = at(pod, "metadata.generateName")
    return name == at(pod, "metadata.name") or bool(prefix and name.startswith(prefix))
