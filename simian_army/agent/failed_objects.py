"""Read the objects and the health of failed workloads, with a few requests for each namespace."""

from collections.abc import Collection, Iterator, Mapping, Sequence

from simian_army.core.model.entities import Health, Selector, Target
from simian_army.core.model.targets import group_as_target
from simian_army.core.plugins.optional_methods import survey_of
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.kinds import KINDS
from simian_army.results.explain.owner_annotations import BENEATH, OwnerAnnotation, find_annotations

VERSION = "metadata.resourceVersion"


class FailedObjects(Value):
    """The objects on which, or on whose owners, each workload's annotations can be.

    ``errors`` says why some of a workload's objects could not be listed.
    """

    found: Mapping[str, Sequence[Target]] = {}
    errors: Mapping[str, str] = {}

    def annotations(self, workload: str) -> Sequence[OwnerAnnotation]:
        """Return the annotations that count for a workload."""
        return find_annotations(self.found.get(workload, ()))

    def versions(self, workload: str) -> tuple[object, ...]:
        """Return a value that changes with the workload's specification, its annotations or its status."""
        return *(target.facts.get(VERSION) for target in self.found.get(workload, ())), *self.annotations(workload)


def read_objects(cluster: Platform | None, workloads: Collection[str]) -> FailedObjects:
    """Return the objects of these Kubernetes workloads. One that cannot be listed does not hide the others."""
    if cluster is None:
        return FailedObjects(dict.fromkeys(workloads, ()), dict.fromkeys(workloads, "no cluster is configured"))
    wanted = dict[tuple[str, str], list[Target]]()
    for top in map(group_as_target, workloads):
        for kind in _kinds_to_list(top.kind):
            wanted.setdefault((top.scope, kind), []).append(top)

    found = {workload: list[Target]() for workload in workloads}
    errors = dict[str, str]()
    for (namespace, kind), tops in wanted.items():
        names = tuple(top.name for top in tops) if all(top.kind == kind for top in tops) else ()
        selector = Selector(kind, (namespace,), names=names, facts=() if kind == "pod" else (VERSION,))
        try:
            targets = cluster.find(selector)
        except PlatformError as error:
            errors |= {top.group: str(error) for top in tops}
            continue
        for target in targets:
            found.get(target.group, []).append(target)
    return FailedObjects(found, errors)


def find_unsettled(cluster: Platform, workloads: Collection[str]) -> set[str]:
    """Return the workloads that are still rolling out, have pods that are not ready, or cannot be read."""
    unsettled = set(workloads)
    targets = (replace(group_as_target(workload), kind="") for workload in workloads)
    for in_namespace in group_by(targets, lambda target: target.scope).values():
        try:
            healths = survey_of(cluster)(in_namespace, floors=False)
        except PlatformError:
            continue
        unsettled -= {workload for workload, health in healths.items() if _is_settled(health)}
    return unsettled


def _is_settled(health: Health) -> bool:
    # If the desired number of pods is unknown, as for some custom resources, only the existing pods can count.
    is_ready = health.ready >= health.pod_count if health.whole is None else health.whole
    return is_ready and not health.moving


def _kinds_to_list(kind: str) -> Iterator[str]:
    if kind in KINDS or kind == "rollout":
        yield kind
    if kind not in BENEATH:  # most custom resources can be read only as the owners of something else
        yield from (*BENEATH, "pod")
