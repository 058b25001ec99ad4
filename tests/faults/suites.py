"""The conformance suite for each built-in fault kind, defined as a plug-in author would define it."""

import json
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, ClassVar, Self

from simian_army.core.model.entities import Json, Target
from simian_army.core.plugins.discovery import installed
from simian_army.embedded.kube.objects import put
from simian_army.embedded.kube.store import Key
from simian_army.testing import CloudWorld, FaultCase, KubernetesWorld, LinkWorld, Suite, conformance
from simian_army.testing.kubernetes_objects import NAMESPACE, OPT_IN_LABELS, target_objects
from simian_army.testing.recording_server import SETTLE_TIME
from tests.faults.routes import DEFINITIONS, ROUTED, ROUTES, SERVICE_USERS
from tests.threads import shared_threads
from tools.aws_admin import AwsAdmin


class SharedCloud(CloudWorld):
    """One AWS for all suites: its clients take seconds to create. A check that leaves something in it gets a new one."""

    current: ClassVar[Any] = None

    @classmethod
    def open(cls) -> Self:
        """Return the AWS that is open, or start one."""
        if cls.current is None:
            with shared_threads():
                cls.current = cls(role="arn:aws:iam::{account}:role/starter")
            cls.current._register_ecs_host()
        found: Self = cls.current
        return found

    def close(self) -> None:
        if self.look():
            self.close_all()

    @classmethod
    def close_all(cls) -> None:
        """Stop the AWS that is open, if there is one."""
        if cls.current:
            CloudWorld.close(cls.current)
        cls.current = None

    def _register_ecs_host(self) -> None:
        """Give ECS a host, so that faults use their permissions to read hosts. It is terminated, to leave EC2 empty."""
        host = AwsAdmin(self._server).start()
        ecs = self._client("ecs")
        ecs.create_cluster(clusterName="hosts")
        ecs.register_container_instance(cluster="hosts", instanceIdentityDocument=json.dumps({"instanceId": host}))
        self._terminate([host])


def world_with_service(*more: Json) -> KubernetesWorld:
    """Return a cluster in which each Service leads to the pods of one Deployment."""
    (search,) = target_objects("deployment", "search")
    (container,) = search["spec"]["template"]["spec"]["containers"]
    search["spec"]["template"]["spec"]["containers"] = [
        {
            **container,
            "ports": [{"name": "http", "containerPort": 8080}],
            "readinessProbe": {"httpGet": {"port": "http"}},
        }
    ]
    spec = {"selector": {"app": "search"}, "ports": [{"port": 80, "targetPort": "http"}, {"port": 90}]}
    return KubernetesWorld([search, *more], {"service": {"apiVersion": "v1", "kind": "Service", "spec": spec}})


class SettledWorld(KubernetesWorld):
    """Waits for the scheduler before each snapshot, because a test pod has no node when it is created."""

    def target(self, kind: str) -> Target:
        """Return a Deployment that declares no consumers. Some tests remove our annotations, except in a template."""
        target = super().target(kind)
        key = Key("deployments.apps", NAMESPACE, target.name)
        path = ("spec", "template", "metadata", "annotations", "simian-army/test-env")
        self._server.cluster.write(key, lambda old: put(old, path, "{}"))
        self._server.settle(SETTLE_TIME)
        return target

    def look(self) -> Json:
        self._server.settle(10)
        return super().look()


class WorldWithSiblings(KubernetesWorld):
    """Gives each target pod's Deployment a second pod."""

    def target(self, kind: str) -> Target:
        target = super().target(kind)
        key = Key("deployments.apps", NAMESPACE, target.labels["app"])
        self._server.cluster.write(key, lambda old: put(old, ("spec", "replicas"), 2))
        self._server.settle(SETTLE_TIME)
        return target


def world_with_claims() -> KubernetesWorld:
    """Return a cluster whose StatefulSets keep their data on volume claims."""
    (statefulset,) = target_objects("statefulset", "store")
    statefulset["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "data"}}]
    return KubernetesWorld(like={"statefulset": statefulset})


def world_with_clients() -> KubernetesWorld:
    """Return a cluster in which a Service selects the pods of every new Deployment."""
    spec = {"selector": dict(OPT_IN_LABELS), "ports": [{"port": 80}]}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "all", "namespace": NAMESPACE}, "spec": spec}
    return SettledWorld([service])


WORLDS: Mapping[str, Any] = {"kubernetes": KubernetesWorld, "aws": SharedCloud.open, "toxiproxy": LinkWorld}
SPECIAL_WORLDS: Mapping[str, Any] = {
    "route-fault": partial(KubernetesWorld, more=[*DEFINITIONS, *ROUTED], like=ROUTES),
    "service-latency": partial(world_with_service, *DEFINITIONS, *SERVICE_USERS),
    "packet-latency": world_with_service,
    "outbound-blackhole": WorldWithSiblings,
    "service-outage": world_with_claims,
    "test-pod": world_with_clients,
}
"""The worlds of the kinds that need more than others."""

PARAMETERS: Mapping[str, Sequence[FaultCase]] = {
    "config-fault": [
        FaultCase({"key": "a", "value": "other"}),
        FaultCase({"key": "a", "change": "remove"}),
        FaultCase({"key": "b", "change": "empty"}),
        FaultCase({"key": "url", "change": "dns"}),
    ],
    "secret-fault": [FaultCase({"key": "a"}), FaultCase({"key": "a", "change": "remove"})],
    "exec": [FaultCase({"container": "app", "argv": ["sync"]})],
    "db-failover": [FaultCase(target_kind=kind) for kind in ("database", "database-instance", "cache", "cache-shards")],
    "dependency-latency": [
        FaultCase({"ports": [5432]}),
        FaultCase({"ports": [443, 80], "timeout": 0, "stream": "both"}),
    ],
    "scale-down": [FaultCase({"to": 0}), FaultCase({"to": "50%"}, "statefulset")],
    "service-outage": [FaultCase(), FaultCase(target_kind="statefulset")],
    "rollout-restart": [FaultCase(), FaultCase(target_kind="statefulset"), FaultCase(target_kind="daemonset")],
    "instance-latency": [
        FaultCase({"sources": ["10.0.0.0/24", "db.example.com"]}),
        FaultCase({"sources": ["ALL"], "latency": "1s", "direction": "egress"}, "member"),
    ],
    "instance-terminate": [FaultCase(target_kind="member"), FaultCase()],
    "network-partition": [FaultCase(), FaultCase({"direction": "egress", "cidrs": ["10.1.0.0/16"]})],
    "route-fault": [
        FaultCase({"latency": 300, "percent": 50}),
        FaultCase({"status": 503}),
        FaultCase({"grpc_status": "UNAVAILABLE", "latency": 20}, "backendtrafficpolicy"),
    ],
    "node-taint": [FaultCase(), FaultCase({"effect": "NoExecute", "key": "example.com/out", "value": "x"})],
    "asg-suspend": [FaultCase(), FaultCase({"processes": ["Launch"]})],
    "fis": [FaultCase(), FaultCase(target_kind="wide-experiment-template")],
    "outbound-blackhole": [FaultCase({"to": "redis"}), FaultCase({"to": 443, "networks": ["203.0.113.0/24"]})],
    "pod-delete": [FaultCase(), FaultCase({"grace": 0})],
    "proxy-latency": [FaultCase({"latency": 5, "bandwidth": 50, "stream": "both"}), FaultCase()],
    "pod-evict": [FaultCase(), FaultCase({"grace": 0})],
    "zone-shift": [
        FaultCase(),
        FaultCase({"zone": "eu-west-1b"}, "zonal-asg"),
        FaultCase({"zone": "euw1-az1", "all_pods_of": ["eks-cluster-*"]}, "eks-cluster"),
    ],
}
"""The parameters and targets with which a kind is tried, if none are not enough. All checks use the first."""


def _suite(name: str) -> type[Suite]:
    fault_kind: Any = installed("fault")[name].make
    world = SPECIAL_WORLDS.get(name, WORLDS[fault_kind.platform])
    return conformance(fault_kind, world, *PARAMETERS.get(name, ()))


SUITES: Mapping[str, type[Suite]] = {
    name: _suite(name) for name, plugin in installed("fault").items() if plugin.origin.startswith("simian-army ")
}
"""The suite of each fault kind that we offer, by name."""
