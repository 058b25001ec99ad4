"""An API server client for parity probes, with its own namespace, short paths and responses as plain data."""

import json
import urllib.error
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from tests.platforms.kubernetes.grounds import Ground, is_ready, wait_until
from tools.cluster.api import PATCHES

Json = Any
GROUPS = {
    "leases": "coordination.k8s.io/v1",
    "deployments": "apps/v1",
    "replicasets": "apps/v1",
    "statefulsets": "apps/v1",
    "daemonsets": "apps/v1",
    "jobs": "batch/v1",
    "poddisruptionbudgets": "policy/v1",
    "endpointslices": "discovery.k8s.io/v1",
}
NODE = "node-1"


@dataclass(frozen=True)
class Answer:
    """``code`` is the HTTP status; ``body`` is JSON, or text where it is none."""

    code: int
    body: Json

    @property
    def summary(self) -> Json:
        """The names in a list; else the code, and the reason of a Status that refuses."""
        if not isinstance(self.body, dict):
            return self.code
        if "items" in self.body:
            return [item["metadata"]["name"] for item in self.body["items"]]
        return [self.code, self.body["reason"]] if self.code >= 400 and "reason" in self.body else self.code


@dataclass
class ProbedApi(Ground):
    """One API server, and inside ``with`` a namespace. ``forget`` makes the server forget every version so far."""

    forget: Callable[[], None] = lambda: None

    def ask(self, method: str, where: str, body: Json = None, media: str = "") -> Answer:
        """Send one request. ``where`` is a whole path, or ``leases/a?dryRun=All`` in the namespace; ``body`` is JSON, or
        bytes to be sent as they are."""
        try:
            with urllib.request.urlopen(
                self._request(method, where, body, media), timeout=30, context=self.api._trust
            ) as reply:
                return Answer(reply.status, _read(reply.read()))
        except urllib.error.HTTPError as error:
            with error:
                return Answer(error.code, _read(error.read()))

    def watch(self, where: str, count: int) -> list[str]:
        """Return the types of the first ``count`` events, or of fewer if the server ends the stream."""
        found: list[str] = []
        request = self._request("GET", f"{where}&watch=true")
        with urllib.request.urlopen(request, timeout=30, context=self.api._trust) as stream:
            while len(found) < count and (line := stream.readline()):
                found.append(json.loads(line)["type"])
        return found

    def get(self, where: str) -> Json:
        return self.ask("GET", where).body

    def patch(self, where: str, change: Json) -> Answer:
        return self.ask("PATCH", where, change)

    def make(self, kind: str, name: str, *, labels: Json = None, **more: Json) -> Json:
        """Create an object and return it."""
        answer = self.ask("POST", kind, {"metadata": {"name": name, "labels": labels or {}}, **more})
        assert answer.code == 201, answer
        return answer.body

    def pod(self, name: str, node: str = "", **spec: Json) -> None:
        """Create a pod that nothing owns: on ``node``, where it gets ready, or never on any."""
        place = {"nodeName": node} if node else {"nodeSelector": {"nowhere": "at-all"}}
        containers = [{"name": "app", "image": "example.invalid/app:1"}]
        body = {"metadata": {"name": name}, "spec": {"containers": containers, **place, **spec}}
        # a new namespace has its service account, which pods need, after a moment
        wait_until(lambda: self.ask("POST", "pods", body).code == 201)
        wait_until(lambda: not node or is_ready(self.get(f"pods/{name}")))

    def ready_pods(self, app: str, count: int) -> list[Json]:
        """Wait until an app has exactly so many pods, all ready and none leaving, and return them."""
        wait_until(lambda: [*map(is_ready, self.pods(app))] == [True] * count)
        return self.pods(app)

    def until_gone(self, where: str) -> bool:
        """Wait until there is no such object."""
        wait_until(lambda: self.ask("GET", where).code == 404)
        return True

    def _request(self, method: str, where: str, body: Json = None, media: str = "") -> urllib.request.Request:
        group = GROUPS.get(where.partition("/")[0].partition("?")[0])
        root = f"/apis/{group}" if group else "/api/v1"
        path = where if where.startswith("/") else f"{root}/namespaces/{self.scope}/{where}"
        request = urllib.request.Request(self.api.server + path.replace(" ", "%20"), method=method)
        request.add_header("Authorization", f"Bearer {self.api.token}")
        if body is not None:
            request.data = body if isinstance(body, bytes) else json.dumps(body).encode()
            by_body = PATCHES.get(type(body), "") if method == "PATCH" else "application/json"
            request.add_header("Content-Type", media or by_body)
        return request


def _read(text: bytes) -> Json:
    try:
        return json.loads(text)
    except ValueError:
        return text.decode(errors="replace")
