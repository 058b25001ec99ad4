"""The Argo CD hook lets a sync continue only after a 200 response, and passes strict admission policies."""

import json
import os
import shutil
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from tests.examples.argo_cd_hook import HOOK, POD, run_hook
from tools.cluster import build
from tools.cluster.plane import Cluster


@pytest.mark.parametrize(
    ("answers", "wait", "code"),
    [([409, 503, 200], "600", 0), ([409], "0", 1), ([503], "0", 1), ([401], "600", 1), ([307], "600", 1)],
)
def test_the_hook_asks_until_the_workload_is_ready(tmp_path: Path, answers: list[int], wait: str, code: int) -> None:
    asked = []

    class Agent(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            asked.append((self.path, self.headers["Authorization"]))
            self.send_response(answers[len(asked) - 1])
            self.end_headers()
            self.wfile.write(b'{"reason": "the reason"} HTTP 200')

    (tmp_path / "sleep").symlink_to(str(shutil.which("true")))
    with HTTPServer(("127.0.0.1", 0), Agent) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        path = f"{tmp_path}{os.pathsep}{os.environ['PATH']}"
        done = run_hook(f"http://127.0.0.1:{server.server_port}", "the-token\n", WAIT_SECONDS=wait, PATH=path)
        server.shutdown()
    assert done.returncode == code
    assert asked == [("/v1/ready/shop/web?allow_new=false", "Bearer the-token")] * len(answers)
    assert ("the reason" in done.stdout, "the-token" in done.stdout + done.stderr) == (True, False)


def test_the_hook_gets_no_sidecar_that_would_keep_it_running() -> None:
    assert POD["metadata"]["labels"]["sidecar.istio.io/inject"] == "false"


@pytest.mark.real_date
def test_a_namespace_with_the_strictest_pod_security_admits_the_hook(real_cluster: Cluster) -> None:
    def create(text: str) -> subprocess.CompletedProcess[str]:
        words = ["-n", "pre-sync", "create", "--dry-run=server", "--validate=strict", "-f", "-"]
        command = [build.kubectl(), "--kubeconfig", real_cluster.kubeconfig, *words]
        return subprocess.run(command, input=text, capture_output=True, text=True, timeout=60, check=False)

    real_cluster.namespace(
        "pre-sync", {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
    )
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "ready"}, "spec": POD["spec"]}
    for text in (HOOK.read_text(), json.dumps(pod)):
        created = create(text)
        assert (created.returncode, created.stderr) == (0, "")
    assert "violates PodSecurity" in create(json.dumps({**pod, "spec": {**POD["spec"], "securityContext": {}}})).stderr
    real_cluster.remove_namespace("pre-sync")
