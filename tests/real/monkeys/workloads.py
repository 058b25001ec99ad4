"""The software that several scenarios run, and what an operator does to it."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

from tests.real.harness.release import POLL
from tests.real.latency.scenarios import python_caller
from tests.real.monkeys.model import CPU_REQUEST, FRONTEND
from tools.cluster import build
from tools.cluster.plane import is_ready
from tools.cluster.waiting import until
from tools.weaknesses.images import CONFIGURED_NGINX, Contents, Image, go_version
from tools.weaknesses.manifests import deployment, resolver
from tools.weaknesses.services import BACKEND, SERVERS, Dependency, Service
from tools.weaknesses.testbed import Testbed

PRIMARY = "primary:6379"
"""The Service that selects only ``redis-0`` of ``replicated_redis``."""


def _plain_go() -> Contents:
    return {"/server": build.go_program(Path(__file__).with_name("server.go"))}, {"Cmd": ["/server"]}


PLAIN_GO = Image("plain-go", _plain_go, go_version)

SLOW_BACKEND = {"use": "latency", "select": {"names": [BACKEND.host]}, "hold": "3m", "with": {"latency": 5000}}
"""A monkey that makes the gateway crash, which ends the fault. Its hold allows for a slow start of the proxy."""

GATEWAY = Service(PLAIN_GO.name, env={"UPSTREAM": f"http://{BACKEND.address}/products"}, dependencies=(BACKEND,))

BUFFERING = replace(
    GATEWAY,
    env={**GATEWAY.env, "BUFFER_MIB": "8"},
    container={"resources": {**CPU_REQUEST["resources"], "limits": {"memory": "128Mi"}}},
)
"""At five requests a second, ``SLOW_BACKEND`` keeps 25 of them in flight, which need 200 MiB."""


def redis_py(address: str, *dependencies: Dependency, **variables: str) -> Service:
    """Return Gunicorn with an application that calls Redis for every request."""
    return replace(python_caller(f"redis://{address}", *dependencies, **variables), replicas=2)


def pooled_caller(address: str, *dependencies: Dependency, **variables: str) -> Service:
    """Return a Go server with one connection to Redis, and a timeout of 1 s.

    A pool that grows, as redis-py's does, would feel a fault whenever two requests happen to overlap.
    """
    return Service("go", replicas=3, env={"REDIS": address, **variables}, dependencies=dependencies)


def nginx_proxy(address: str, path: str, timeouts: str = "") -> Service:
    """Return a proxy that tries a Service up to 12 times. Each attempt may reach the same dead pod."""
    upstream = f"upstream service {{ {f'server {address} max_fails=0; ' * 12} }}"
    proxy = nginx(f"proxy_pass http://service{path};", f"{timeouts} {upstream}")
    return replace(proxy, env={"URL": f"http://{address}"})


def nginx(products: str, settings: str = "") -> Service:
    """Return nginx with these directives for /products, and these settings in its ``http`` block."""
    folders = " ".join(f"{name}_temp_path /tmp;" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    config = f"""pid /tmp/pid; error_log stderr; events {{ worker_connections 1024; }}
    http {{
      access_log off; {folders} {settings}
      server {{ listen 8080; location /ready {{ return 200; }} location /products {{ {products} }} }}
    }}"""
    return Service("nginx", CONFIGURED_NGINX, files={"nginx.conf": config}, pre_stop=False)


@contextmanager
def replicated_redis(testbed: Testbed) -> Iterator[None]:
    """Provide a StatefulSet with a primary and two replicas, without persistence or failover."""
    primary = 'save ""\nprotected-mode no\ndir /tmp\n'
    replica = f"{primary}replicaof primary 6379\n"
    files = {"redis-0": primary, "redis-1": replica, "redis-2": replica}
    pod_name = {"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}
    container = {"command": ["redis-server", "/config/$(POD)"], "env": [pod_name], "envFrom": [], **CPU_REQUEST}
    redis = replace(SERVERS["redis"], replicas=len(files), files=files, container=container)
    manifest = deployment("redis", redis, resolver(testbed.namespace))
    manifest["spec"]["podManagementPolicy"] = "Parallel"
    # An eviction erases the data, so it needs its own label. The pods' label keeps the other faults enabled.
    manifest["metadata"]["labels"]["simian-army/chaos.pod-evict"] = "enabled"
    manifest["spec"]["template"]["metadata"]["labels"] = {"app": "redis", "simian-army/chaos": "enabled"}
    service = {"selector": {"statefulset.kubernetes.io/pod-name": "redis-0"}, "ports": [{"port": redis.port}]}

    admin = testbed.node.admin
    sets = f"/apis/apps/v1/namespaces/{testbed.namespace}/statefulsets"
    testbed.load(redis.runtime)
    admin.create(f"{testbed.objects}/configmaps", {"metadata": {"name": "redis-files"}, "data": files})
    admin.create(f"{testbed.objects}/services", {"metadata": {"name": "primary"}, "spec": service})
    admin.create(sets, manifest)
    until("Redis", lambda: admin.get(f"{sets}/redis")["status"].get("readyReplicas") == redis.replicas, 600, POLL)
    yield


@contextmanager
def role_labels(testbed: Testbed) -> Iterator[None]:
    """Make the Service of ``replicated_redis`` follow a role label, as Redis operators do."""
    for pod, role in {"redis-0": "master", "redis-1": "replica", "redis-2": "replica"}.items():
        _set_role(testbed, pod, role)
    selector = {"statefulset.kubernetes.io/pod-name": None, "app": "redis", "role": "master"}
    testbed.node.admin.patch(f"{testbed.objects}/services/primary", {"spec": {"selector": selector}})
    yield


def promote_replica(testbed: Testbed, pod: str) -> None:
    """Make a pod the primary, as a Redis operator would."""
    ask_redis(testbed, pod, "REPLICAOF NO ONE")
    _set_role(testbed, pod, "master")


def ask_redis(testbed: Testbed, pod: str, command: str) -> str:
    """Send a command to a Redis pod, and return the raw reply."""
    address = testbed.node.admin.get(f"{testbed.objects}/pods/{pod}")["status"]["podIP"]
    return testbed.node.run("sh", "-c", r'printf "%s\r\nQUIT\r\n" "$1" | busybox nc $0 6379', address, command)


def _set_role(testbed: Testbed, pod: str, role: str) -> None:
    testbed.node.admin.patch(f"{testbed.objects}/pods/{pod}", {"metadata": {"labels": {"role": role}}})


@contextmanager
def allow_blackholes(testbed: Testbed) -> Iterator[None]:
    """Opt the namespace in to both kinds of blackhole, which need their own labels."""
    labels = {f"simian-army/chaos.{fault}": "enabled" for fault in ("pod-blackhole", "outbound-blackhole")}
    testbed.node.admin.patch(testbed.objects, {"metadata": {"labels": labels}})
    yield


def replace_pods(testbed: Testbed) -> None:
    """Delete the frontend's pods one at a time, as the result of an unfelt partition advises."""
    list_pods = partial(testbed.node.pods, testbed.namespace, f"app={FRONTEND}")
    old_pods = list_pods()
    for pod in old_pods:
        testbed.node.admin.delete(f"{testbed.objects}/pods/{pod['metadata']['name']}")
        until("the replacement", lambda: sum(map(is_ready, list_pods())) == len(old_pods), 300, 0.5)


def delete_pod(testbed: Testbed) -> None:
    """Delete one of the frontend's pods, as the result of an unfelt settings or DNS fault advises."""
    pod = testbed.node.pods(testbed.namespace, f"app={FRONTEND}")[0]
    testbed.node.admin.delete(f"{testbed.objects}/pods/{pod['metadata']['name']}")
