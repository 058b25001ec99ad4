"""The Deployment ``web`` in its own namespace of a real control plane, and a metrics API for its autoscaler."""

import json
import ssl
import subprocess
import threading
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, quote, urlsplit

from simian_army.core.model.resilience.names import POD_PREFIX
from simian_army.embedded.kube.patches import merge
from tools.cluster import build, world
from tools.cluster.api import ApiSaidError
from tools.cluster.plane import Cluster, is_rolled_out
from tools.cluster.waiting import CLOCK, until

POOL = "test-pods"
"""The label and taint of the nodes that only these workloads use."""

SELECTS_WEB = {"matchLabels": {"app": "web"}}
GROUPS = {
    "deployments": "apis/apps/v1",
    "replicasets": "apis/apps/v1",
    "horizontalpodautoscalers": "apis/autoscaling/v2",
    "networkpolicies": "apis/networking.k8s.io/v1",
    "poddisruptionbudgets": "apis/policy/v1",
}
METRICS = "metrics.k8s.io/v1beta1"
API_SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"


@dataclass(frozen=True)
class Web:
    cluster: Cluster
    namespace: str

    def path(self, plural):
        return f"/{GROUPS.get(plural, 'api/v1')}/namespaces/{self.namespace}/{plural}"

    def create(self, plural, spec, name="web"):
        self.cluster.admin.create(self.path(plural), {"metadata": {"name": name}, "spec": spec})

    def get(self, plural, name="web"):
        return self.cluster.admin.get(f"{self.path(plural)}/{name}")

    def deploy(self, labels=None, **pod):
        """Create the Deployment, with two replicas and these labels and fields in its pod template, and its Service."""
        placement = {"nodeSelector": {POOL: "true"}, "tolerations": [{"key": POOL, "operator": "Exists"}]}
        deployment = world.deployment("web", 2, {"simian-army/resilience": "enabled"}, labels or {})
        deployment["metadata"]["annotations"] = {"simian-army/test-env": "{}"}
        deployment = merge(deployment, {"spec": {"template": {"spec": {**placement, **pod}}}})
        self.cluster.admin.create(self.path("deployments"), deployment)
        self.create("services", {"selector": {"app": "web", **(labels or {})}, "ports": [{"port": 8080}]})
        self.wait_for(2)

    def scale(self, replicas):
        self.cluster.admin.patch(f"{self.path('deployments')}/web", {"spec": {"replicas": replicas}})

    def wait_for(self, replicas):
        def has_them():
            deployment = self.get("deployments")
            return deployment["spec"]["replicas"] == replicas and is_rolled_out(deployment)

        until(f"{replicas} ready replicas", has_them, 120, 0.3)

    def extra_pods(self):
        return [pod for pod in self.cluster.pods(self.namespace) if pod["metadata"]["name"].startswith(POD_PREFIX)]

    def drain(self, node):
        """Run `kubectl drain` without any option that forces it, and return whether it succeeded."""
        command = [build.kubectl(), f"--kubeconfig={self.cluster.kubeconfig}", "drain", node, "--timeout=120s"]
        cache = f"--cache-dir={self.cluster.folder}/kubectl"
        return not subprocess.run([*command, "--ignore-daemonsets", cache], check=False).returncode

    @contextmanager
    def load(self, total):
        """Serve the metrics API, in which the real replicas share ``total`` bytes of memory and a test pod is idle."""
        web = self
        admin = self.cluster.admin

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                url = urlsplit(self.path)
                answer = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": METRICS, "resources": []}
                if url.path.endswith("/pods"):
                    answer = web._metrics(parse_qs(url.query)["labelSelector"][0], total)
                self.send_response(200 if url.path.startswith(f"/apis/{METRICS}") else 404)
                self.send_header("Content-Type", "application/json")
                self.end_headers()
                self.wfile.write(json.dumps(answer).encode())

        def is_served():
            try:
                return admin.get(f"/apis/{METRICS}")
            except ApiSaidError:
                return False

        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.cluster.ca, self.cluster.ca.with_suffix(".key"))
        with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
            server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.create("services", {"type": "ExternalName", "externalName": "localhost"}, "metrics")
            group, version = METRICS.split("/")
            service = {"namespace": self.namespace, "name": "metrics", "port": server.server_port}
            spec = {"group": group, "version": version, "service": service, "insecureSkipTLSVerify": True}
            spec |= {"groupPriorityMinimum": 100, "versionPriority": 100}
            admin.create(API_SERVICES, {"metadata": {"name": f"{version}.{group}"}, "spec": spec})
            try:
                until("the metrics API", is_served)
                yield
            finally:
                admin.delete(f"{API_SERVICES}/{version}.{group}")
                server.shutdown()

    def _metrics(self, query, total):
        names = [pod["metadata"]["name"] for pod in self.cluster.pods(self.namespace, quote(query))]
        real = [name for name in names if not name.startswith(POD_PREFIX)]
        items = [
            {
                "metadata": {"name": name, "namespace": self.namespace},
                "timestamp": f"{CLOCK.now():%Y-%m-%dT%H:%M:%SZ}",
                "window": "1s",
                "containers": [{"name": "app", "usage": {"memory": str(total // len(real) if name in real else 0)}}],
            }
            for name in names
        ]
        return {"kind": "PodMetricsList", "apiVersion": METRICS, "metadata": {}, "items": items}
