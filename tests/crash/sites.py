"""An embedded server for each platform, with opted-in targets for every fault kind."""

import json
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from simian_army.core.plugins.discovery import installed
from simian_army.embedded.aws import REGION
from simian_army.embedded.kube.store import Key
from simian_army.testing import CloudWorld, KubernetesWorld, LinkWorld, World
from simian_army.testing.kubernetes_objects import OPT_IN_LABELS, copy_as, target_objects
from simian_army.testing.recording_server import SETTLE_TIME
from tests.faults.routes import DEFINITIONS, http_route, virtual_service

CLUSTER = (
    "kubernetes: {{context: embedded, cluster_uid: {uid}, namespaces: [shop], timeout: {timeout}s, "
    "injector: {{namespace: simian-injectors}}, "
    "exec: true, proxy_pods: {{sidecar: 'simian-army:1', hosts: ['*']}}}}"
)
CLOUD = 'aws: {{regions: [{region}], accounts: ["123456789012"], endpoint: "{url}", connect_timeout: 2s, timeout: {timeout}s}}'
PROXIES = 'toxiproxy: {{endpoints: ["{url}"], opt_in: ["*"], timeout: {timeout}s}}'


@dataclass(frozen=True)
class Site:
    """A platform at ``url``. ``writes`` returns every write that an agent has made there, ``settings`` the platform's
    section in ``simian.yaml``, for an agent that connects to a URL with a time limit in seconds. ``settle`` waits until
    controllers have replaced what is gone."""

    world: World
    url: str
    writes: Callable[[], list[str]]
    settings: Callable[[str, int], str]
    settle: Callable[[], object] = lambda: None

    def state(self) -> Any:
        """Return all that faults may change, and every mark."""
        return self.world.look(), self.world.marks()


@contextmanager
def open_site(platform: str, folder: Path, proxies: int = 2) -> Iterator[Site]:
    """Start the embedded server of a platform."""
    servers = {"kubernetes": lambda: _kubernetes(folder), "aws": _aws, "toxiproxy": lambda: _toxiproxy(proxies)}
    site = servers[platform]()
    try:
        yield site
    finally:
        site.world.close()


def _kubernetes(folder: Path) -> Site:
    """A cluster with a Deployment of three pods, its Service, the VirtualService that leads to it, a node without pods, and
    one object of each other kind."""
    (web,) = target_objects("deployment", "web")
    web["spec"]["replicas"] = 3
    web["metadata"]["labels"] = {**web["metadata"]["labels"], "simian-army/resilience": "enabled"}
    web["metadata"]["annotations"] = {"simian-army/test-env": "{}"}
    opt_ins = {f"simian-army/chaos.{fault}": "enabled" for fault in installed("fault")}  # a blackhole needs its own
    web["spec"]["template"]["metadata"]["labels"] |= opt_ins
    (job,) = target_objects("job", "one")
    job["spec"]["parallelism"] = 0
    others = [obj for kind in ("configmap", "secret", "service") for obj in target_objects(kind, "one")]
    (service,) = target_objects("service", "web")
    service["spec"] = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
    route = copy_as(virtual_service(http_route("web")), "web")
    world = KubernetesWorld([*DEFINITIONS, web, service, route, job, *others])
    server = world._server
    server.cluster.store.remove(Key("daemonsets.apps", "kube-system", "calico-node"))  # its pods have not opted in
    server.apply(target_objects("node", "spare")[0])
    server.settle(SETTLE_TIME)
    (uid,) = [obj["metadata"]["uid"] for obj in server.objects("Namespace") if obj["metadata"]["name"] == "kube-system"]

    def settings(url: str, timeout: int) -> str:
        kubeconfig = {
            "clusters": [{"name": "embedded", "cluster": {"server": url}}],
            "users": [{"name": "embedded", "user": {}}],
            "contexts": [{"name": "embedded", "context": {"cluster": "embedded", "user": "embedded"}}],
        }
        (folder / "kubeconfig").write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **kubeconfig}))
        os.environ["KUBECONFIG"] = str(folder / "kubeconfig")
        return CLUSTER.format(uid=uid, timeout=timeout)

    return Site(
        world,
        server.url,
        # Events are written at any time, and change nothing
        lambda: [" ".join(write).strip() for write in server.done if "events" not in write],
        settings,
        lambda: server.settle(SETTLE_TIME),
    )


@contextmanager
def shared_node(site: Site) -> Iterator[None]:
    """Run two workloads on the spare node, and then check that the one that opted out still has the same pods."""
    assert isinstance(site.world, KubernetesWorld)
    server = site.world._server
    for name, labels in (("willing", {}), ("unwilling", {"simian-army/opt-out": "true"})):
        (deployment,) = target_objects("deployment", name)
        template = deployment["spec"]["template"]
        template["metadata"]["labels"] |= labels
        template["spec"]["nodeSelector"] = {"kubernetes.io/hostname": "spare"}
        server.apply(deployment)
    site.settle()

    def pods_of(app: str) -> set[str]:
        pods = [pod["metadata"] for pod in server.objects("Pod", "shop")]
        return {pod["uid"] for pod in pods if pod["labels"].get("app") == app and "deletionTimestamp" not in pod}

    willing = pods_of("willing")
    unwilling = pods_of("unwilling")
    assert len(willing) == len(unwilling) == 2
    yield
    assert pods_of("unwilling") == unwilling
    assert pods_of("willing") & willing, "the quorum keeps one pod"


def _aws() -> Site:
    """An instance of its own, an Auto Scaling group with three, and a target for each other fault."""
    world = CloudWorld()
    world.samples("database").make("orders", {"simian-army/chaos.db-failover": "enabled"})
    world._make_instance("single")
    world._make_group("web")
    world._scaling.set_desired_capacity(AutoScalingGroupName="web", DesiredCapacity=3)
    ((key, value),) = OPT_IN_LABELS.items()
    instances = [instance["InstanceId"] for instance in world._instances()]
    world._ec2.create_tags(Resources=instances, Tags=[{"Key": key, "Value": value}])
    group = {"ResourceId": "web", "ResourceType": "auto-scaling-group", "PropagateAtLaunch": True}
    world._scaling.create_or_update_tags(Tags=[{"Key": key, "Value": value, **group}])
    world.samples("task").make("web", OPT_IN_LABELS)
    world.samples("load-balancer").make("front", OPT_IN_LABELS)
    world.samples("experiment-template").make("pause", OPT_IN_LABELS)
    server = world._server
    return Site(
        world,
        server.url,
        lambda: [write.action for write in server.writes if write.code < 300],
        lambda url, timeout: CLOUD.format(region=REGION, url=url, timeout=timeout),
    )


def _toxiproxy(count: int) -> Site:
    world = LinkWorld()
    for _ in range(count):
        world.target("proxy")
    server = world._server
    return Site(
        world,
        server.url,
        lambda: [write.method for write in server.writes if write.code < 300 and write.user_agent != "simian-seed"],
        lambda url, timeout: PROXIES.format(url=url, timeout=timeout),
    )
