"""Read ECS clusters, services and tasks in batches, and determine a service's state."""

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from simian_army.core.model.entities import Json, Level
from simian_army.core.util.errors import Gone, PlatformError
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.request_size import parts

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient

# The kind names for an ECS service and an ECS cluster. A task inherits the tags of its service and its cluster.
#
# ``SERVICE`` is also part of a task's ``Target.group``: ``account/region/Service/CLUSTER/NAME``.
SERVICE = "Service"
CLUSTER = "Cluster"

_BATCHES = {"clusters": 100, "containerInstances": 100, "services": 10, "tasks": 100}
"""The maximum number of resources of each kind in one ECS ``Describe*`` request."""

_ABSENT_CLUSTER = {"cluster": "{name}"}
CLUSTER_READS: Mapping[str, Mapping[str, Any]] = {
    "ecs:ListClusters": {"maxResults": 1},
    "ecs:DescribeClusters": {"clusters": ["{name}"]},
    "ecs:DescribeServices": {**_ABSENT_CLUSTER, "services": ["{name}"]},
}
"""The IAM read actions needed to find either ECS tasks or ECS services.

Each maps to the parameters of the request that `simian check` sends to test the permission.
"""


class Cluster(Value):
    """An ECS cluster's name and the AWS client for its region."""

    region_client: RegionClient
    name: str

    def arns(self, kind: str, **filters: str) -> list[str]:
        """Return the ARNs of the cluster's resources of one kind: ``service``, ``task`` or ``containerInstance``.

        Only tasks whose desired status is RUNNING are listed, including those that are still starting.
        """
        operation = f"List{kind[0].upper()}{kind[1:]}s"
        try:
            return self.region_client.each("ecs", operation, f"{kind}Arns", cluster=self.name, **filters)
        except Gone:
            return []

    def describe(self, kind: str, names: Iterable[str]) -> list[Obj]:
        """Fetch the details of the named ``tasks``, ``services`` or ``containerInstances``.

        Return an empty list if the cluster has been deleted.
        """
        try:
            return describe(self.region_client, kind, names, cluster=self.name)
        except Gone:
            return []

    def services(self, names: Iterable[str]) -> dict[str, Obj]:
        """Describe the named services, keyed by name. Deleted services are omitted."""
        return {obj["serviceName"]: obj for obj in self.describe("services", names) if obj["status"] != "INACTIVE"}

    def arn(self, service: str = "") -> str:
        """Return the cluster's ARN or, if ``service`` is given, that service's ARN."""
        login = self.region_client.login
        resource = f"service/{self.name}/{service}" if service else ""
        place = f"{login.caller().partition}:ecs:{self.region_client.region}:{login.account}"
        return f"arn:{place}:{resource or f'cluster/{self.name}'}"

    def group(self, service: str) -> str:
        """Return the ``Target.group`` of this service's tasks: ``account/region/Service/CLUSTER/NAME``."""
        return f"{self.region_client.scope}/{SERVICE}/{self.name}/{service}"


def clusters(region_client: RegionClient, patterns: Sequence[str] = ()) -> list[Cluster]:
    """Return the region's ECS clusters.

    ``patterns`` have the form ``CLUSTER/SERVICE``. If they all name an exact cluster, as ``prod/*`` does, only those
    clusters are returned. Exclusions (patterns that start with ``!``) are ignored.
    """
    names = [last_part(arn) for arn in region_client.each("ecs", "ListClusters", "clusterArns")]
    named = {pattern.partition("/")[0] for pattern in patterns if not pattern.startswith("!")}
    is_any = not named or any(sign in name for name in named for sign in "*?[")
    return [Cluster(region_client, name) for name in names if is_any or name in named]


def clusters_of(region_client: RegionClient, arn: str) -> list[Cluster]:
    """Return the clusters that may contain a task or service. Old-format ARNs do not include the cluster."""
    _, *cluster, _ = arn.split("/")
    return [Cluster(region_client, cluster[0])] if cluster else clusters(region_client)


def cluster_levels(found: Sequence[Cluster]) -> dict[str, Level]:
    """Read the tags of these ECS clusters. A cluster's tags can enable or disable faults for its tasks and services.

    Return ``{cluster name: Level}``, with each cluster's tags in ``Level.labels``. That field is None if the tags
    cannot be read.
    """
    tags: dict[str, Mapping[str, str]] = {}
    try:
        for obj in describe(found[0].region_client, "clusters", [each.name for each in found]) if found else ():
            tags[obj["clusterName"]] = obj["Tags"]
    except PlatformError as error:
        warn("clusters unread", scope=found[0].region_client.scope, error=str(error))
    return {each.name: Level(CLUSTER, each.arn(), tags.get(each.name)) for each in found}


def describe(region_client: RegionClient, kind: str, names: Iterable[str], **params: str) -> list[Obj]:
    """Describe the ECS objects with these names or ARNs, including their tags. Missing objects are omitted.

    Raises:
        PlatformError: the complete list could not be fetched. ECS reports such errors under ``failures``, with HTTP
            status 200.
    """
    operation = f"Describe{kind[0].upper()}{kind[1:]}"
    found: list[Obj] = []
    for batch in parts(sorted(set(names)), _BATCHES[kind]):
        answer = region_client.read("ecs", operation, **{kind: batch}, include=["TAGS"], **params)
        objs = answer.get(kind) or []
        failures = answer.get("failures") or []
        failed = [f"{each.get('arn')}: {each.get('reason')}" for each in failures if each.get("reason") != "MISSING"]
        if failed or len(objs) + len(failures) < len(batch):
            why = failed[0] if failed else "no reason given"
            raise PlatformError(f"ecs:{operation} in {region_client.scope} returned {len(objs)} of {len(batch)}: {why}")
        found += [{**obj, "Tags": _tags(obj)} for obj in objs]
    return found


def _tags(obj: Json) -> dict[str, str]:
    return facts.tags_of([{"Key": tag.get("key"), "Value": tag.get("value", "")} for tag in obj.get("tags") or ()])


def last_part(arn: str) -> str:
    """Return the last segment of an ECS ARN: a cluster name, a service name or a task ID."""
    return arn.rpartition("/")[2]


def service_of(task: Json) -> str:
    """Return the name of a task's service; empty if it has none."""
    kind, _, name = str(task.get("group") or "").partition(":")
    return name if kind == "service" else ""


def count_wanted(service: Json) -> int:
    """Return an ECS service's desired task count.

    If the service uses task sets, only those that serve production traffic count.
    """
    sets = serving_task_sets(service)
    return sum(int(each["computedDesiredCount"]) for each in sets) if sets else int(service["desiredCount"])


def serving_task_sets(service: Json) -> list[Json]:
    """Return a service's primary task set. An external controller need not name one, and then all active sets count."""
    active = [each for each in service.get("taskSets") or () if each.get("status") != "DRAINING"]
    return [each for each in active if each.get("status") == "PRIMARY"] or active


def deployment_under_way(service: Json) -> str:
    """Describe the deployment in progress, or return an empty string if there is none."""
    sets = service.get("taskSets") or ()
    deployments = [each for each in service.get("deployments") or () if each.get("status") != "INACTIVE"]
    if len(sets) > 1:
        return f"the service has {len(sets)} task sets"
    if len(deployments) > 1:
        return f"the service has {len(deployments)} concurrent deployments"
    return next(
        (f"{each['id']} is IN_PROGRESS" for each in deployments if each.get("rolloutState") == "IN_PROGRESS"), ""
    )


def service_facts(service: Json) -> dict[str, Any]:
    """Return the ``Target.facts`` entries that describe an ECS service. Its tasks get the same entries.

    - ``serviceStatus``: the service's status, such as ``ACTIVE``.
    - ``desired``: the desired number of tasks.
    - ``daemon``: whether it is a daemon service.
    - ``deploying``: a description of the deployment in progress, if any.
    - ``failedDeployment``: whether the latest deployment failed.
    """
    primary = [each for each in service.get("deployments") or () if each.get("status") == "PRIMARY"]
    return {
        "serviceStatus": str(service["status"]),
        "desired": count_wanted(service),
        "daemon": service.get("schedulingStrategy") == "DAEMON",
        "deploying": deployment_under_way(service),
        "failedDeployment": any(each.get("rolloutState") == "FAILED" for each in primary),
    }
