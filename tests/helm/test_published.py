"""The artifacts that the release workflow pushes to a registry can be installed with one command."""

import hashlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from tests.helm.chart import Helm
from tests.real.cluster import debian
from tests.real.cluster.policy import installs, needs
from tools.cluster.images import Archive
from tools.cluster.node import Node
from tools.cluster.process import Part, free_port
from tools.cluster.trust import Authority
from tools.cluster.waiting import until
from tools.docs.install import commands
from tools.packaging import project, release

NAMESPACE = "simian-army"
PROGRAMS = ("docker-registry", "skopeo")
SETTINGS = """
version: 0.1
storage: {{filesystem: {{rootdirectory: {folder}/data}}}}
http: {{addr: "127.0.0.1:{port}", tls: {{certificate: {folder}/registry.crt, key: {folder}/registry.key}}}}
"""


@dataclass(frozen=True)
class Registry:
    """A registry on this machine. Programs that run with ``environment`` trust it, and need no login."""

    host: str
    environment: dict[str, str]

    def run(self, *words: str, folder: Path, **more: str) -> str:
        environment = {**os.environ, **self.environment, **more}
        done = subprocess.run(words, cwd=folder, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout


@pytest.fixture
def registry(tmp_path: Path, helm: Helm) -> Iterator[Registry]:
    if not installs():
        needs("a registry: it is a Debian package; REAL=1 lets it be installed")
    debian.install(PROGRAMS, lambda: all(map(shutil.which, PROGRAMS)))
    port = free_port()
    authority = Authority(tmp_path)
    authority.issue("registry", hosts=["localhost"])
    (tmp_path / "registry.yaml").write_text(SETTINGS.format(folder=tmp_path, port=port))
    (tmp_path / "docker").write_text("#!/bin/sh\ncat > /dev/null\n")  # `docker login`
    (tmp_path / "docker").chmod(0o755)
    path = f"{tmp_path}:{helm.binary.parent}:{os.environ['PATH']}"
    made = Registry(f"localhost:{port}", {"SSL_CERT_FILE": str(authority.file), "PATH": path})
    program = shutil.which("docker-registry") or ""
    part = Part([program, "serve", str(tmp_path / "registry.yaml")], tmp_path / "registry.log")
    until("the registry to answer", lambda: "listening on" in (tmp_path / "registry.log").read_text())
    yield made
    part.stop()


def test_a_release_is_installed_from_its_registry_with_the_command_of_the_readme(
    registry: Registry, real_node: Node, built_image: Archive, helm: Helm, tmp_path: Path
) -> None:
    version = project.about()["version"]
    image = f"{registry.host}/example/simian-army"
    dist = tmp_path / "dist"
    dist.mkdir()
    release.write_chart(dist, image)
    shutil.copyfile(built_image.path, dist / f"simian-army-{version}-image.tar")
    release.write_checksums(dist)

    workflow = yaml.safe_load((project.HOME / ".github/workflows/release.yml").read_text())
    (push,) = [step["run"] for step in workflow["jobs"]["publish"]["steps"] if step.get("id") == "push"]
    github = {
        "GITHUB_REF_NAME": f"v{version}",
        "GITHUB_REPOSITORY": "Example/simian-army",
        "GITHUB_REPOSITORY_OWNER": "Example",
        "GITHUB_OUTPUT": str(tmp_path / "output"),
        "RUNNER_TEMP": str(tmp_path),
        "REGISTRY": registry.host,
    }
    registry.run("bash", "-e", "-c", push, folder=dist, GITHUB_ACTOR="example", GH_TOKEN="none", **github)
    about = registry.run("skopeo", "inspect", "--raw", f"docker://{image}:{version}", folder=dist)
    digest = hashlib.sha256(about.encode()).hexdigest()
    assert (tmp_path / "output").read_text() == f"image={image}\ndigest=sha256:{digest}\n"

    pulled = Archive(f"{image}:{version}", real_node.folder / "pulled.tar")
    registry.run(
        "skopeo", "copy", f"docker://{pulled.name}", f"docker-archive:{pulled.path}:{pulled.name}", folder=dist
    )
    real_node.load(pulled)
    (install,) = [line for line in commands(image, version).splitlines() if line.startswith("helm install")]
    command = install.replace("--kube-context my-context ", "") + " --wait --timeout 3m"
    try:
        registry.run("bash", "-c", command, folder=tmp_path, KUBECONFIG=str(real_node.kubeconfig))
        said = real_node.kubectl("exec", "-n", NAMESPACE, "deployment/army-simian-army-agent", "--", "simian", "check")
        assert "no problems found" in said
    finally:
        helm.run("uninstall", "army", "-n", NAMESPACE, KUBECONFIG=str(real_node.kubeconfig))
        real_node.remove_namespace(NAMESPACE, wait=True)


def test_one_file_installs_the_same_with_kubectl_alone(real_node: Node, agents_image: str, tmp_path: Path) -> None:
    repository = agents_image.rpartition(":")[0]
    release.write_chart(tmp_path, repository)
    file = real_node.folder / "install.yaml"
    file.write_text(
        (tmp_path / "install.yaml").read_text().replace(f"{repository}:{project.about()['version']}", agents_image)
    )
    real_node.volume("install-yaml")
    try:
        real_node.kubectl("apply", "-f", str(file))
        for name in ("agent", "watchdog"):
            real_node.kubectl("rollout", "status", "-n", NAMESPACE, f"deployment/simian-army-{name}", "--timeout=120s")
        said = real_node.kubectl("exec", "-n", NAMESPACE, "deployment/simian-army-agent", "--", "simian", "check")
        assert "no problems found" in said
    finally:
        real_node.kubectl("delete", "--ignore-not-found", "--wait=false", "-f", str(file))
        real_node.remove_namespace(NAMESPACE, wait=True)
