"""Create and change ECS services and tasks in the embedded AWS, as an administrator would."""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any

from simian_army.core.model.entities import NOTHING
from simian_army.embedded.aws_additions.base import AwsError, AwsRequest, HttpAnswer, write_answer, write_error
from simian_army.embedded.aws_additions.ecs import Ecs
from simian_army.testing.aws_samples.tasks import TaskSamples
from tests.platforms.aws.trouble import answering
from tests.platforms.aws.world import HOME, NORTH, World

OPTED_IN = {"simian-army/chaos": "enabled"}
ECS = f"arn:aws:ecs:{NORTH}:{HOME}"
WEB = f"{HOME}/{NORTH}/Service/shop/web"


@dataclass
class Containers:
    """ECS of a world. Its cluster is ``shop``, unless another is named."""

    world: World

    @property
    def state(self) -> Ecs:
        """What the embedded AWS knows of tasks."""
        return self.world.server.addition(Ecs)

    def service(self, name: str = "web", tags: Mapping[str, str] = NOTHING, **settings: Any) -> list[dict[str, Any]]:
        """Create a service, by default of three tasks, and return them."""
        TaskSamples(self.world.api, self.world.server).make(name, tags, **settings)
        return self.tasks(name)

    def balanced_service(self) -> list[dict[str, Any]]:
        """Create the service ``web`` behind a load balancer."""
        group = f"arn:aws:elasticloadbalancing:{NORTH}:{HOME}:targetgroup/web/1"
        return self.service(loadBalancers=[{"targetGroupArn": group, "containerName": "app", "containerPort": 80}])

    def tasks(self, service: str = "web", desired: str = "RUNNING") -> list[dict[str, Any]]:
        """Return the tasks of a service, to read or change."""
        wanted = (f"service:{service}", desired)
        return [task for task in self.state.tasks.values() if (task["group"], task["desiredStatus"]) == wanted]

    def tag(self, resource: str, tags: Mapping[str, str]) -> None:
        """Tag ``cluster/shop`` or ``service/shop/web``."""
        listed = [{"key": key, "value": value} for key, value in tags.items()]
        self.world.api("ecs").tag_resource(resourceArn=f"{ECS}:{resource}", tags=listed)

    def altered(self, action: str, change: Callable[[Any], Any]) -> AbstractContextManager[None]:
        """Answer with what ``change`` makes of the usual answer."""

        def answer(request: AwsRequest) -> HttpAnswer:
            try:
                return write_answer(request, change(request.usual_answer()))
            except AwsError as error:
                return write_error(request, error)

        return answering(self.world.server, action, answer)


def deployment(state: str = "COMPLETED", status: str = "PRIMARY") -> dict[str, str]:
    """Return a deployment of a service."""
    return {"id": "ecs-svc/7", "status": status, "rolloutState": state}


def task_set(status: str, count: int) -> dict[str, Any]:
    """Return a task set of a service."""
    return {"id": f"ecs-svc/{status}", "status": status, "computedDesiredCount": count}
