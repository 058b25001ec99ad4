"""Find ECS tasks. Each becomes a target named ``CLUSTER/SERVICE/ID``, and the tasks of one service form a group."""

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, ClassVar

from simian_army.core.model.entities import Health, Level, Selector, Target
from simian_army.core.model.tag_spellings import spellings
from simian_army.core.model.targets import PLACES
from simian_army.core.model.tested_workloads import IMAGES, REVISION
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.log import warn
from simian_army.core.util.patterns import matches_patterns
from simian_army.platforms.aws import ecs, facts
from simian_army.platforms.aws.ecs_health import service_health
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.groups import Group
from simian_army.platforms.aws.resources.base import Resources

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient

_OPT_IN = (*spellings("simian-army/chaos"), *spellings("simian-army/latency"))
_NO_ID = "0" * 32
_NO_TASK = "arn:{partition}:ecs:{region}:{account}:task/{name}/" + _NO_ID
_NO_TARGET_GROUP = "arn:{partition}:elasticloadbalancing:{region}:{account}:targetgroup/simian-check/" + _NO_ID[:16]


class Tasks(Resources):
    """ECS tasks whose current and desired status are both RUNNING, as targets of the kind ``task``.

    ``Target.facts`` holds ``service`` (the service name, or empty), ``Name`` (the task ID), the images and the
    revision, plus the entries from ``ecs.service_facts`` if the service can be read.
    """

    kind: ClassVar[str] = "task"
    group_kinds: ClassVar[tuple[str, ...]] = (ecs.SERVICE,)
    trial_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        **ecs.CLUSTER_READS,
        "ecs:ListTasks": {"cluster": "{name}"},
        "ecs:DescribeTasks": {"cluster": "{name}", "tasks": [_NO_TASK]},
        "ecs:GetTaskProtection": {"cluster": "{name}", "tasks": [_NO_TASK]},
        "ecs:DescribeContainerInstances": {"cluster": "{name}", "containerInstances": [_NO_ID]},
        "elasticloadbalancing:DescribeTargetHealth": {"TargetGroupArn": _NO_TARGET_GROUP},
    }
    trial_changes: ClassVar[Mapping[str, Mapping[str, Any]]] = {"ecs:StopTask": {"cluster": "{name}", "task": _NO_TASK}}
    acts_on: ClassVar[Mapping[str, tuple[str, ...]]] = {
        "ecs:StopTask": ("arn:{partition}:ecs:{region}:{account}:task/*",)
    }

    def find(self, region_client: RegionClient, selector: Selector) -> Iterator[Target]:
        clusters = ecs.clusters(region_client, selector.names)
        levels = ecs.cluster_levels(clusters)
        for cluster in clusters:
            tasks = [
                task
                for task in cluster.describe("tasks", cluster.arns("task"))
                if task["lastStatus"] == task["desiredStatus"] == "RUNNING"
                and matches_patterns(_name(cluster, task), selector.names)
            ]
            yield from self._targets(cluster, levels[cluster.name], tasks)

    def tags_to_select(self, target: Target) -> Mapping[str, str] | None:
        """Merge the tags of the task, its service and its cluster, because ECS does not propagate tags by default."""
        if any(level.labels is None for level in target.levels):
            return None  # keep the task, so that the opt-in guard reports why it is denied
        nearest_last = (*(level.labels or {} for level in reversed(target.levels)), target.labels)
        return {key: value for tags in nearest_last for key, value in tags.items()}

    def get(self, region_client: RegionClient, arn: str) -> Obj | None:
        """Describe the task with this ARN, or return None if it does not exist.

        Stopped tasks are returned too; ECS keeps reporting them for at least an hour.
        """
        found = (task for cluster in ecs.clusters_of(region_client, arn) for task in cluster.describe("tasks", [arn]))
        return next(found, None)

    def target(self, region_client: RegionClient, obj: Obj) -> Target:
        cluster = ecs.Cluster(region_client, ecs.last_part(obj["clusterArn"]))
        return next(self._targets(cluster, ecs.cluster_levels([cluster])[cluster.name], [obj]))

    def health(self, region_client: RegionClient, group: Group) -> Health:
        cluster, _, service = group.name.partition("/")
        try:
            return service_health(ecs.Cluster(region_client, cluster), service)
        except (KeyError, ValueError) as error:
            raise PlatformError(f"aws: cannot read the health of {group}: {error!r}") from error

    def _targets(self, cluster: ecs.Cluster, top: Level, tasks: Sequence[Obj]) -> Iterator[Target]:
        names = {ecs.service_of(task) for task in tasks} - {""}
        region_client = cluster.region_client
        services = _readable_services(cluster, names)
        levels = {name: (_level(cluster, name, services.get(name)), top) for name in names}
        known = {name: ecs.service_facts(service) for name, service in services.items()}
        for task in tasks:
            service = ecs.service_of(task)
            yield Target(
                platform="aws",
                kind=self.kind,
                id=task["taskArn"],
                name=_name(cluster, task),
                scope=region_client.scope,
                group=service and cluster.group(service),
                created=facts.born(task["createdAt"]),
                labels=_current_tags(task, services.get(service)),
                levels=levels.get(service, (top,)),
                facts={**_facts(task, region_client.region), **known.get(service, {})},
                replaced=bool(service),
            )


def _name(cluster: ecs.Cluster, task: Obj) -> str:
    return "/".join(filter(None, (cluster.name, ecs.service_of(task), ecs.last_part(task["taskArn"]))))


def _current_tags(task: Obj, service: Obj | None) -> Mapping[str, str]:
    """Return a task's tags, without any opt-in that it copied from its service and that the service no longer has."""
    tags: Mapping[str, str] = task["Tags"]
    if service is None or service.get("propagateTags") != "SERVICE":
        return tags

    def is_withdrawn(key: str) -> bool:
        is_opt_in = key.startswith(_OPT_IN) and tags[key] == "enabled"
        return is_opt_in and service["Tags"].get(key) != "enabled"

    return {key: value for key, value in tags.items() if not is_withdrawn(key)}


def _readable_services(cluster: ecs.Cluster, names: set[str]) -> Mapping[str, Obj]:
    try:
        return cluster.services(names)
    except PlatformError as error:  # their tasks are still found, and denied
        warn("services unread", scope=cluster.region_client.scope, cluster=cluster.name, error=str(error))
        return {}


def _level(cluster: ecs.Cluster, name: str, service: Obj | None) -> Level:
    if service is None:
        return Level(ecs.SERVICE, cluster.arn(name), None)
    return Level(ecs.SERVICE, service["serviceArn"], service["Tags"])


def _facts(task: Obj, region: str) -> dict[str, Any]:
    zone = task.get("availabilityZone")
    return {
        "service": ecs.service_of(task),
        "Name": ecs.last_part(task["taskArn"]),
        IMAGES: {each["name"]: each["image"] for each in task.get("containers") or () if each.get("image")},
        REVISION: ecs.last_part(task["taskDefinitionArn"]),
        PLACES: {"node": [], "region": [region], **({"zone": [zone]} if zone else {})},
    }
