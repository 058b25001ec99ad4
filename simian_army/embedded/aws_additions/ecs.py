"""Simulate ECS tasks. moto stores clusters, services and tags, but never starts any tasks for a service."""

import threading
from collections.abc import Iterator, Mapping
from itertools import count
from typing import Any, ClassVar
from uuid import uuid4

from simian_army.core.util.clock import SystemClock
from simian_army.embedded.aws_additions.base import Addition, AwsError, AwsRequest, Body, HttpAnswer, write_answer
from simian_army.embedded.aws_additions.zonal_shifts import target_health

_NEXT_STATE = {
    "RUNNING": {"PROVISIONING": "PENDING", "PENDING": "RUNNING"},
    "STOPPED": {
        **dict.fromkeys(("PROVISIONING", "PENDING", "STOPPING"), "STOPPED"),
        "RUNNING": "DEACTIVATING",
        "DEACTIVATING": "STOPPING",
    },
}
"""The next state of an ECS task, looked up first by its desired status and then by its current state."""

_PAGE = 100
_ZONES = "abc"


class Ecs(Addition):
    """Simulates ECS: each service runs its desired number of tasks in three zones and adds them to its target groups.

    The simulation does not distinguish between AWS accounts. Tests may read and change these attributes:

    - ``tasks``: the tasks in DescribeTasks format, keyed by ARN.
    - ``changed``: the service fields that moto does not store, such as ``deployments``, by service name.
    - ``protected``, ``unhealthy``: the ARNs of tasks with scale-in protection, and of those that fail their load
      balancer's health check.
    - ``is_paused``: if True, tasks change state only when ``step`` is called, instead of immediately.
    - ``has_old_arns``: if True, new tasks use the old ARN format, which omits the cluster name.
    """

    service: ClassVar[str] = "ecs"

    def __init__(self) -> None:
        self.tasks: dict[str, Body] = {}
        self.changed: dict[str, Body] = {}
        self.protected: set[str] = set()
        self.unhealthy: set[str] = set()
        self.is_paused = self.has_old_arns = False
        self._services: dict[str, Body] = {}
        self._clusters: dict[tuple[str, str], str] = {}
        self._task_sets: set[str] = set()
        self._numbers = count()
        self._lock = threading.RLock()

    def answer(self, request: AwsRequest) -> HttpAnswer:
        if request.action == "DescribeTargetHealth":
            with self._lock:
                targets = list(self._targets(request.params["TargetGroupArn"]))
            return write_answer(request, {"TargetHealthDescriptions": targets}) if targets else request.pass_on()
        if request.service != self.service:
            return request.pass_on()
        with self._lock:
            answer = super().answer(request)
            while not self.is_paused and not request.action.startswith(("Describe", "Get", "List")) and self.step():
                pass
            return answer

    def step(self) -> bool:
        """Advance each task to its next state, and scale the services. Return True if anything changed."""
        with self._lock:
            before = [task["lastStatus"] for task in self.tasks.values()]
            for task in self.tasks.values():
                task["lastStatus"] = _NEXT_STATE[task["desiredStatus"]].get(task["lastStatus"], task["lastStatus"])
            scaled = [self._scale(service) for service in self._services.values()]
            return any(scaled) or before != [task["lastStatus"] for task in self.tasks.values()]

    def fail(self, task: Body, reason: str = "", exit_code: int | None = None) -> None:
        """Stop a task whose container has exited or, without an ``exit_code``, could not be started."""
        with self._lock:
            container, *_ = task["containers"]
            container.update({"reason": reason} if reason else {})
            if exit_code is None:
                _stop(task, "TaskFailedToStart", "Task failed to start")
            else:
                container["exitCode"] = exit_code
                _stop(task, "EssentialContainerExited", "Essential container in task exited")
            task["lastStatus"] = "STOPPED"

    def start_task_set(self, name: str) -> None:
        """Begin a CodeDeploy blue/green deployment of a service. The new tasks get no production traffic."""
        with self._lock:
            (service,) = (each for each in self._services.values() if each["serviceName"] == name)
            size = {"computedDesiredCount": service["desiredCount"]}
            blue = {"id": "ecs-svc/1", "status": "PRIMARY", "loadBalancers": service["loadBalancers"], **size}
            green = {"id": "ecs-svc/2", "status": "ACTIVE", "createdAt": SystemClock().now(), **size}
            self.changed[name] = {"deployments": [], "taskSets": [blue, green]}
            self._task_sets.add(green["id"])
            for _ in range(service["desiredCount"]):
                task = self._start(service["clusterArn"], service["taskDefinition"], f"service:{name}")
                task.update(startedBy=green["id"], lastStatus="RUNNING", startedAt=task["createdAt"])

    def create_cluster(self, request: AwsRequest) -> Body:
        """Create the cluster in moto, and remember its ARN."""
        answer = request.usual_answer()
        self._clusters[request.region, answer["cluster"]["clusterName"]] = answer["cluster"]["clusterArn"]
        return answer

    def create_service(self, request: AwsRequest) -> Body:
        """Create or update the service in moto, and track it so that its tasks are started."""
        answer = request.usual_answer()
        self._services[answer["service"]["serviceArn"]] = answer["service"]
        return answer

    update_service = create_service

    def delete_service(self, request: AwsRequest) -> Body:
        """Delete the service in moto, and stop its tasks."""
        answer = request.usual_answer()
        self._scale({**self._services.pop(answer["service"]["serviceArn"]), "desiredCount": 0})
        return answer

    def describe_services(self, request: AwsRequest) -> Body:
        """Describe at most 10 services, and report their deployments as completed."""
        self._cluster(request, "services", most=10)
        answer = request.usual_answer()
        for service in answer["services"]:
            service["runningCount"] = sum(task["lastStatus"] == "RUNNING" for task in self._tasks_of(service))
            service["deployments"] = [{**each, "rolloutState": "COMPLETED"} for each in service.get("deployments", ())]
            service.update(self.changed.get(service["serviceName"], {}))
        return answer

    def run_task(self, request: AwsRequest) -> Body:
        """Start a standalone task (one that does not belong to a service)."""
        definition = request.params["taskDefinition"]
        task = self._start(self._cluster(request), definition, request.params.get("group", f"family:{definition}"))
        task["tags"] = request.params.get("tags", [])
        return {"tasks": [task], "failures": []}

    def list_tasks(self, request: AwsRequest) -> Body:
        """List tasks in pages of at most 100."""
        params = request.params
        cluster = self._cluster(request)
        start = int(params.get("nextToken", 0))
        size = params.get("maxResults", _PAGE)
        if size > _PAGE:
            raise AwsError("InvalidParameterException", f"maxResults cannot be greater than {_PAGE}.")
        arns = [
            arn
            for arn, task in self.tasks.items()
            if (task["clusterArn"], task["desiredStatus"]) == (cluster, params.get("desiredStatus", "RUNNING"))
            and ("serviceName" not in params or task["group"] == f"service:{params['serviceName']}")
        ]
        more = {"nextToken": str(start + size)} if start + size < len(arns) else {}
        return {"taskArns": arns[start : start + size], **more}

    def describe_tasks(self, request: AwsRequest) -> Body:
        """Describe at most 100 tasks, including tags only if they are requested."""
        found, failures = self._named_tasks(request)
        hidden: Body = {} if "TAGS" in request.params.get("include", ()) else {"tags": []}
        return {"tasks": [task | hidden for task in found], "failures": failures}

    def get_task_protection(self, request: AwsRequest) -> Body:
        """Return the scale-in protection status of tasks. Only tasks that belong to a service have this status."""
        found, failures = self._named_tasks(request)
        arns = {task["taskArn"]: "startedBy" in task for task in found}
        failures += [{"arn": arn, "reason": "TASK_NOT_VALID"} for arn, has_service in arns.items() if not has_service]
        states = [{"taskArn": arn, "protectionEnabled": arn in self.protected} for arn in arns if arns[arn]]
        return {"protectedTasks": states, "failures": failures}

    def stop_task(self, request: AwsRequest) -> Body:
        """Stop a task, even if it is protected."""
        cluster = self._cluster(request)
        task = self.tasks.get(request.params["task"])
        if task is None or task["clusterArn"] != cluster:
            raise AwsError("InvalidParameterException", "The referenced task was not found.")
        _stop(task, "UserInitiated", request.params.get("reason", "Task stopped by user"))
        return {"task": task}

    def _cluster(self, request: AwsRequest, batch: str = "", most: int = _PAGE) -> str:
        """Return the ARN of the request's cluster.

        ``batch`` is the name of a list parameter in the request. Raise an error if that list has more than ``most``
        items.
        """
        if len(request.params.get(batch, ())) > most:
            raise AwsError("InvalidParameterException", f"{batch} can have at most {most} items.")
        arn = self._clusters.get((request.region, request.params.get("cluster", "default").rpartition("/")[2]))
        if arn is None:
            raise AwsError("ClusterNotFoundException", "Cluster not found.")
        return arn

    def _named_tasks(self, request: AwsRequest) -> tuple[list[Body], list[Body]]:
        cluster = self._cluster(request, "tasks")
        by_id = {arn.rpartition("/")[2]: arn for arn in self.tasks}
        arns = [by_id.get(name, name) for name in request.params["tasks"]]
        found = {arn: self.tasks[arn] for arn in arns if self.tasks.get(arn, {}).get("clusterArn") == cluster}
        return list(found.values()), [{"arn": arn, "reason": "MISSING"} for arn in arns if arn not in found]

    def _tasks_of(self, service: Mapping[str, Any]) -> list[Body]:
        wanted = (service["clusterArn"], f"service:{service['serviceName']}", "RUNNING")
        tasks = (task for task in self.tasks.values() if task.get("startedBy") not in (None, *self._task_sets))
        return [task for task in tasks if (task["clusterArn"], task["group"], task["desiredStatus"]) == wanted]

    def _scale(self, service: Mapping[str, Any]) -> bool:
        tasks = self._tasks_of(service)
        desired = int(service["desiredCount"])
        for task in tasks[desired:]:
            _stop(task, "ServiceSchedulerInitiated", "Scaling activity initiated by deployment")
        for _ in range(len(tasks), desired):
            task = self._start(service["clusterArn"], service["taskDefinition"], f"service:{service['serviceName']}")
            task["startedBy"] = "ecs-svc/1"
        return len(tasks) != desired

    def _start(self, cluster: str, definition: str, group: str) -> Body:
        place, _, name = cluster.partition(":cluster/")
        arn = f"{place}:task/{'' if self.has_old_arns else f'{name}/'}{uuid4().hex}"
        number = next(self._numbers)
        interface = {"privateIpv4Address": f"10.0.{number // 250}.{number % 250 + 4}"}
        self.tasks[arn] = {
            "taskArn": arn,
            "clusterArn": cluster,
            "taskDefinitionArn": definition,
            "group": group,
            "availabilityZone": place.split(":")[3] + _ZONES[number % len(_ZONES)],
            "createdAt": SystemClock().now(),
            "lastStatus": "PROVISIONING",
            "desiredStatus": "RUNNING",
            "healthStatus": "UNKNOWN",
            "containers": [{"name": "app", "image": "app:1", "networkInterfaces": [interface]}],
            "tags": [],
        }
        return self.tasks[arn]

    def _targets(self, target_group: str) -> Iterator[Body]:
        for service in self._services.values():
            if any(each.get("targetGroupArn") == target_group for each in service.get("loadBalancers", ())):
                for task in self._tasks_of(service):
                    for interface in task["containers"][0].get("networkInterfaces", ()):
                        state = "initial" if task["lastStatus"] != "RUNNING" else "healthy"
                        yield {
                            "Target": {"Id": interface["privateIpv4Address"], "Port": 80},
                            "TargetHealth": target_health("unhealthy" if task["taskArn"] in self.unhealthy else state),
                        }


def _stop(task: Body, code: str, reason: str) -> None:
    if task["desiredStatus"] != "STOPPED":
        task.update(
            desiredStatus="STOPPED", stopCode=code, stoppedReason=reason, stoppingAt=SystemClock().now(), tags=[]
        )
