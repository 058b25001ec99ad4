"""A store in the demo cluster that takes orders, for trying a journey.

Its pods run no containers, so a web server on 127.0.0.1 responds for ``frontend``.
"""

import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from urllib.parse import parse_qs

from simian_army.embedded.demo_cluster import OPT_IN, START_TIMEOUT, Json, deployment, service
from simian_army.embedded.demo_proxies import Backend
from simian_army.embedded.kube.objects import ready
from simian_army.embedded.kube.server import KubeServer
from simian_army.embedded.toxiproxy.http_protocol import Reply, Request

NAMESPACE = "store"

CALLS = {"frontend": ("basket",), "basket": ("payment", "email"), "payment": (), "email": ()}

NEEDED = ("frontend", "basket", "payment")
"""The workloads without which an order fails."""

JOURNEYS = """\
journeys:
  order:
    workload: store/frontend
    steps:
      - request: GET /basket
        capture: {token: {regex: 'name="csrf" value="(.+?)"'}}
      - request: POST /order
        form: {csrf: "{{token}}"}
        contains: Thank you
    required: [store/basket]
"""


@contextmanager
def demo_store(cluster: KubeServer) -> Iterator[None]:
    """Add the store's namespace to a demo cluster, and serve its front end."""
    with _Frontend(cluster) as frontend:
        for manifest in _manifests(int(frontend.address.rpartition(":")[2])):
            cluster.apply(manifest)
        cluster.settle(START_TIMEOUT)
        yield


class _Frontend(Backend):
    """Accepts an order if its CSRF token matches its cookie, and all needed workloads have a ready pod."""

    def __init__(self, cluster: KubeServer) -> None:
        super().__init__()
        self._cluster = cluster

    async def _answer(self, request: Request) -> Reply:
        if request.method == "GET":
            token = secrets.token_hex(8)
            page = f'<form method="post" action="/order"><input name="csrf" value="{token}"></form>'
            return Reply(200, page.encode(), {"Content-Type": "text/html", "Set-Cookie": f"csrf={token}"})

        (token, *_) = parse_qs(request.body.decode(errors="replace")).get("csrf", [""])
        if request.headers.get("cookie") != f"csrf={token}":
            return Reply(403)
        pods = self._cluster.objects("Pod", NAMESPACE)
        running = {pod["metadata"].get("labels", {}).get("app") for pod in pods if ready(pod)}
        return Reply(200, b"Thank you") if running.issuperset(NEEDED) else Reply(503)


def _manifests(port: int) -> Iterator[Json]:
    yield {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "labels": OPT_IN}}
    for name, called in CALLS.items():
        workload = deployment(NAMESPACE, name, 2, {}, node="node-b")
        variables = [{"name": f"{other.upper()}_URL", "value": f"http://{other}:80"} for other in called]
        workload["spec"]["template"]["spec"]["containers"][0]["env"] = variables
        yield workload

        in_front = service(NAMESPACE, name)
        if name == "frontend":
            in_front["spec"] |= {"clusterIP": "127.0.0.1", "ports": [{"name": "http", "port": port}]}
        yield in_front
