"""ECS tasks for ``CloudWorld``."""

from collections.abc import Mapping
from typing import Any, ClassVar

from simian_army.core.model.entities import Json, Target
from simian_army.embedded.aws_additions.ecs import Ecs
from simian_army.testing.aws_samples import Samples

CLUSTER = "shop"


class TaskSamples(Samples):
    """Sample ECS services in the cluster ``shop``, with three tasks each. Tags are set on services, not tasks."""

    kind: ClassVar[str] = "task"

    def make(self, name: str, tags: Mapping[str, str], cluster: str = CLUSTER, **settings: Any) -> None:
        """Create an ECS service. ``settings`` are additional CreateService parameters, such as ``desiredCount``."""
        ecs = self.client("ecs")
        if not ecs.describe_clusters(clusters=[cluster])["clusters"]:
            ecs.create_cluster(clusterName=cluster)
        container = {"name": "app", "image": "app:1", "memory": 128}
        definition = ecs.register_task_definition(family=name, containerDefinitions=[container])["taskDefinition"]
        ecs.create_service(
            cluster=cluster,
            serviceName=name,
            taskDefinition=definition["taskDefinitionArn"],
            tags=_listed(tags),
            **{"desiredCount": 3, **settings},
        )

    def look(self) -> Mapping[str, Json]:
        return {
            arn.partition("/")[2]: {"desiredStatus": task["desiredStatus"], "Tags": _tags(task)}
            for arn, task in list(self._tasks.items())
        }

    def tag(self, target: Target, tags: Mapping[str, str | None]) -> None:
        task = self._tasks[target.id]
        task["tags"] = _listed({key: value for key, value in {**_tags(task), **tags}.items() if value is not None})

    def remove(self, target: Target) -> None:
        cluster, service, _ = target.name.split("/")
        own = [arn for arn, task in self._tasks.items() if task["group"] == f"service:{service}"]
        if own:
            self.client("ecs").delete_service(cluster=cluster, service=service, force=True)
        for arn in own:
            del self._tasks[arn]

    @property
    def _tasks(self) -> dict[str, dict[str, Any]]:
        return self.server.addition(Ecs).tasks


def _listed(tags: Mapping[str, str]) -> list[dict[str, str]]:
    return [{"key": key, "value": value} for key, value in tags.items()]


def _tags(task: Json) -> dict[str, str]:
    return {tag["key"]: tag["value"] for tag in task["tags"]}
