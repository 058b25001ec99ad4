"""A real Traefik that serves the scenarios' Ingresses, and a real Prometheus that scrapes it and the workers' pods.

Both run in the nodes' network, outside any pod, so no fault affects them.
"""

import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.real.harness.release import Release
from tools.cluster import access, build
from tools.cluster.api import Obj
from tools.cluster.node import PORT
from tools.cluster.node_init import ADDRESS
from tools.cluster.waiting import until
from tools.weaknesses.testbed import Testbed

INGRESS = f"{ADDRESS}:8000"
TRAEFIK_METRICS = f"{ADDRESS}:9100"
PROMETHEUS = f"{ADDRESS}:9090"
SCRAPE_SECONDS = 5
HISTORY_SECONDS = 210
"""How long Prometheus records a scenario before its first fault. A worker must have been busy for the last 200 s."""
METRICS_PORT = "metrics"
"""Prometheus scrapes each container port with this name, as it does for a PodMonitor."""
PROXY_TIMEOUT = 5
"""The seconds for which a run waits for hung requests. No scenario has any, so the default would only cost time."""
COUNTERS = {"prometheus": f"http://{PROMETHEUS}", "preset": "traefik", "proxy_timeout": f"{PROXY_TIMEOUT}s"}
CHART_VALUES = {"config": {"counters": COUNTERS}}


def install() -> None:
    """Install both programs. Call this before the nodes start, because they may not see a newer file."""
    build.traefik()
    build.prometheus()


@contextmanager
def serve(release: Release) -> Iterator[None]:
    """Run both programs until the block ends, and store their logs and Prometheus's data."""
    node = release.node
    server = f"https://{ADDRESS}:{PORT}"
    kubeconfig = access.kubeconfig(node.folder / "monitoring.kubeconfig", server, node.ca, node.tokens["admin"])
    config = node.folder / "prometheus.yaml"
    config.write_text(json.dumps(_scrape_config(kubeconfig)))
    data = node.folder / "prometheus-data"

    traefik = (
        *("env", f"KUBECONFIG={kubeconfig}", str(build.traefik())),
        "--providers.kubernetesingress",
        f"--entrypoints.web.address={INGRESS}",
        "--entrypoints.web.asdefault",
        f"--entrypoints.metrics.address={TRAEFIK_METRICS}",
        "--metrics.prometheus.entrypoint=metrics",
        "--global.checknewversion=false",
    )
    prometheus = (
        str(build.prometheus()),
        f"--config.file={config}",
        f"--storage.tsdb.path={data}",
        f"--web.listen-address={PROMETHEUS}",
    )
    with node.running("traefik", *traefik) as traefik_log, node.running("prometheus", *prometheus) as prometheus_log:
        try:
            yield
        finally:
            shutil.copy(traefik_log, release.results)
            shutil.copy(prometheus_log, release.results)
            shutil.copytree(data, release.results / data.name, dirs_exist_ok=True)


def expose(testbed: Testbed, service: str) -> None:
    """Create an Ingress for a Service, with the namespace's name as its host, and wait until Traefik serves it."""
    admin = testbed.node.admin
    (port,) = admin.get(f"{testbed.objects}/services/{service}")["spec"]["ports"]
    backend = {"service": {"name": service, "port": {"number": port["port"]}}}
    rule = {"host": testbed.namespace, "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}
    ingresses = f"/apis/networking.k8s.io/v1/namespaces/{testbed.namespace}/ingresses"
    admin.create(ingresses, {"metadata": {"name": service}, "spec": {"rules": [rule]}})

    request = f"busybox wget -Y off -qO /dev/null --header 'Host: {testbed.namespace}' http://{INGRESS}/healthz"
    until(f"the Ingress of {service}", lambda: testbed.node.run("sh", "-c", f"{request} && echo up || true"), 120, 1)


def _scrape_config(kubeconfig: Path) -> Obj:
    pods = {
        "job_name": "pods",
        "kubernetes_sd_configs": [{"role": "pod", "kubeconfig_file": str(kubeconfig)}],
        "relabel_configs": [
            {"source_labels": ["__meta_kubernetes_pod_container_port_name"], "regex": METRICS_PORT, "action": "keep"},
            {"source_labels": ["__meta_kubernetes_namespace"], "target_label": "namespace"},
            {"source_labels": ["__meta_kubernetes_pod_name"], "target_label": "pod"},
        ],
    }
    traefik = {"job_name": "traefik", "static_configs": [{"targets": [TRAEFIK_METRICS]}]}
    return {"global": {"scrape_interval": f"{SCRAPE_SECONDS}s"}, "scrape_configs": [traefik, pods]}
