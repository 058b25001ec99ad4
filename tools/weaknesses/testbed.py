"""Namespaces on real nodes in which services are deployed, and tested with ``simian test``."""

import json
import os
import shutil
import subprocess
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from tools.cluster import access, build
from tools.cluster.api import Obj
from tools.cluster.fleet import KEY, SIMIAN, Fleet
from tools.cluster.images import Archive
from tools.cluster.node import PORT, RESTRICTED, Node
from tools.cluster.node_init import ADDRESS
from tools.cluster.plane import CORE, is_rolled_out
from tools.cluster.waiting import CLOCK, until
from tools.weaknesses.catalogue import IMAGES
from tools.weaknesses.images import SIDECAR, Image, image_name, write_image
from tools.weaknesses.manifests import deployment, resolver
from tools.weaknesses.services import ADDRESSES, SERVERS, Server, Service

NAMESPACE = "weaknesses"
OBJECTS = f"{CORE}/namespaces/{NAMESPACE}"
DEPLOYMENTS = f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments"
DNS = resolver(NAMESPACE)
TEST_LIMIT = 5400
"""The seconds after which ``simian test`` is taken to be stuck. A weak service needs up to 1,200 per dependency."""


@dataclass(frozen=True)
class Run:
    """The outcome of one ``simian test``. ``document`` is empty if the command printed no JSON."""

    exit_code: int
    document: Obj
    errors: str
    seconds: float

    @property
    def weaknesses(self) -> list[str]:
        """The ids of the reported weaknesses."""
        return [weakness["id"] for weakness in self.document.get("weaknesses", ())]

    @property
    def tests(self) -> list[Obj]:
        """The tests, each with its result."""
        return list(self.document.get("tests", ()))


class Once:
    """Runs each named step once. Other threads that need the step wait for it."""

    def __init__(self) -> None:
        self._locks: dict[str, threading.Lock] = {}
        self._done: set[str] = set()

    def run(self, name: str, step: Callable[[], object]) -> None:
        """Run the step, unless one of that name has succeeded."""
        with self._locks.setdefault(name, threading.Lock()):
            if name not in self._done:
                step()
                self._done.add(name)


@dataclass(frozen=True)
class Testbed:
    """Deploys and tests services in one namespace. ``settings`` is the ``resilience`` section of the configuration."""

    node: Node
    folder: Path
    settings: Obj
    namespace: str = NAMESPACE
    _images: Once = field(default_factory=Once)
    _servers: Once = field(default_factory=Once)

    @property
    def objects(self) -> str:
        """The API path of the namespace's core objects."""
        return f"{CORE}/namespaces/{self.namespace}"

    @property
    def deployments(self) -> str:
        """The API path of the namespace's Deployments."""
        return f"/apis/apps/v1/namespaces/{self.namespace}/deployments"

    @property
    def kubeconfig(self) -> Path:
        """The credentials with which ``simian`` runs."""
        return self.node.folder / f"{self.namespace}.kubeconfig"

    @contextmanager
    def in_namespace(self, namespace: str) -> Iterator[Testbed]:
        """Provide a new *restricted* namespace with its own servers, and delete it afterwards."""
        folder = self.folder if namespace == self.namespace else self.folder / namespace
        folder.mkdir(exist_ok=True)
        testbed = replace(self, folder=folder, namespace=namespace, _servers=Once())
        self.node.namespace(namespace, RESTRICTED)
        try:
            yield testbed
        finally:
            self.node.remove_namespace(namespace)

    @contextmanager
    def permissions(self) -> Iterator[None]:
        """Give the fleets only the permissions that ``simian rbac`` prints, until the block ends."""
        fleet = self.fleet("rbac")
        manifests = self.folder / "rbac.yaml"
        command = fleet.command("rbac", "--fault", "test-pod", "--namespace", self.namespace, "--agent", "tester")
        manifests.write_bytes(subprocess.run(command, stdout=subprocess.PIPE, timeout=300, check=True).stdout)
        self.node.kubectl("apply", "--validate=false", "-f", str(manifests))
        self.node.kubeconfig_with(self.kubeconfig, self.node.service_account(self.namespace, "tester"))
        try:
            yield
        finally:
            self.node.kubectl("delete", "--wait=false", "-f", str(manifests))

    def load(self, runtime: str, image: Image | None = None) -> None:
        """Load an image, by default the catalogue's, into the nodes, unless they have it."""

        def load() -> None:
            cached = write_image(image or IMAGES[runtime])
            # The nodes see the cache through an overlay, which may miss a file that is newer than they are.
            copy = Path(shutil.copy(cached.path, self.node.folder))
            self.node.load(Archive(cached.name, copy))
            copy.unlink()

        self._images.run(runtime, load)

    def start_server(self, server: Server) -> None:
        """Start a real server as a Deployment of that name, with a Service for each address, unless it was started."""

        def start() -> None:
            service = SERVERS[server]
            for name, _, port in (address.partition(":") for address in ADDRESSES[server]):
                spec = {"selector": {"app": server}, "ports": [{"port": int(port), "targetPort": service.port}]}
                self.node.admin.create(f"{self.objects}/services", {"metadata": {"name": name}, "spec": spec})
            self.deploy(server, service)

        self._servers.run(server, start)

    def exec(self, name: str, *command: str) -> str:
        """Run a command in a pod of a Deployment, and return its output."""
        return self.node.exec(self.namespace, f"deployment/{name}", *command)

    def deploy(self, name: str, service: Service) -> None:
        """Create a service, and wait until it is rolled out. Its image, servers and databases are provided first.

        Its first pods start without a warm-up, as if its data had grown since. Otherwise a service that is killed
        while starting would never finish its rollout.
        """
        self.load(service.runtime)
        for dependency in service.dependencies:
            self.start_server(dependency.server)
            if database := dependency.database:
                self._servers.run(f"database {database}", partial(self.exec, "postgres", "createdb", database))
        admin = self.node.admin
        metadata = {"name": name}
        admin.create(f"{self.objects}/configmaps", {"metadata": metadata, "data": dict(service.config_map)})
        if service.secret:
            admin.create(f"{self.objects}/secrets", {"metadata": metadata, "stringData": dict(service.secret)})
        if service.files:
            files = {"metadata": {"name": f"{name}-files"}, "data": dict(service.files)}
            admin.create(f"{self.objects}/configmaps", files)
        spec = {"selector": {"app": name}, "ports": [{"port": service.port}]}
        admin.create(f"{self.objects}/services", {"metadata": metadata, "spec": spec})
        admin.create(self.deployments, deployment(name, service, resolver(self.namespace)))
        self.wait_for_rollout(name)
        if service.warm_up:
            admin.patch(f"{self.objects}/configmaps/{name}", {"data": {"WARM_UP": str(service.warm_up)}})

    def wait_for_rollout(self, name: str) -> None:
        """Wait until all pods of a Deployment are up to date and ready."""
        path = f"{self.deployments}/{name}"
        until(f"the rollout of {name}", lambda: is_rolled_out(self.node.admin.get(path)), 600, 1)

    def remove(self, name: str) -> None:
        """Delete a service, without waiting for its pods."""
        self.node.admin.delete(f"{self.deployments}/{name}")
        for path in (f"services/{name}", f"secrets/{name}", f"configmaps/{name}", f"configmaps/{name}-files"):
            self.node.admin.delete(f"{self.objects}/{path}")

    def fleet(self, name: str) -> Fleet:
        """Write the configuration of a fleet for one service, because one command at a time can lead a fleet."""
        fleet = Fleet(self.folder / name, self.kubeconfig)
        fleet.folder.mkdir(exist_ok=True)
        cluster = {"context": self.node.context, "cluster_uid": self.node.uid, "namespaces": [self.namespace]}
        config = {
            "fleet": name[-40:].lstrip("-"),  # the longest that is valid
            "dry_run": False,
            "key": KEY,
            "ledger": f"sqlite:///{fleet.folder}/simian.db",
            "platforms": {"kubernetes": cluster},
            "resilience": {"image": image_name(SIDECAR), "concurrent": 50, **self.settings},
        }
        fleet.config.write_text(json.dumps(config))
        return fleet

    def test(self, name: str, service: Service, *options: str) -> Run:
        """Run ``simian test`` with a fleet's configuration and permissions."""
        fleet = self.fleet(name)
        command = fleet.command("test", f"{self.namespace}/{name}", *service.route_options, *options, "--json")
        # The command shares the node's high CPU weight. Otherwise it would starve whenever the node is busy.
        group = f"/sys/fs/cgroup/cpu/{self.node.folder.name}/cgroup.procs"
        return run_test(["sh", "-c", 'echo $$ > "$0" && exec "$@"', group, *command], fleet.environment, fleet.folder)

    def test_as_engineer(self, name: str, *options: str, sidecar: str) -> Run:
        """Run ``simian test --context`` without a configuration, as a user who has only the ``edit`` role here.

        It runs outside the nodes' network, where it reaches only the API server. The nodes cannot pull the default
        sidecar, so an option names ours.
        """
        self.load(sidecar)
        user = self.node.service_account(self.namespace, "engineer")
        binding = {
            "metadata": {"name": "engineer"},
            "roleRef": {"kind": "ClusterRole", "name": "edit"},
            "subjects": [{"kind": "ServiceAccount", "name": "engineer", "namespace": self.namespace}],
        }
        self.node.admin.create(f"/apis/rbac.authorization.k8s.io/v1/namespaces/{self.namespace}/rolebindings", binding)
        self.node.kubeconfig_with(self.kubeconfig, user)
        words = [str(SIMIAN), "test", f"{self.namespace}/{name}", "--context", self.node.context, *options]
        environment = {**os.environ, "KUBECONFIG": str(self.kubeconfig), "XDG_STATE_HOME": str(self.folder)}
        return run_test([*words, "--image", image_name(sidecar), "--json"], environment, self.folder)


def run_test(command: Sequence[str], environment: Mapping[str, str], folder: Path) -> Run:
    """Run a ``simian test --json`` command in a folder."""
    start = CLOCK.monotonic()
    done = subprocess.run(
        command, env=environment, cwd=folder, capture_output=True, text=True, timeout=TEST_LIMIT, check=False
    )
    return Run(done.returncode, json.loads(done.stdout or "{}"), done.stderr, CLOCK.monotonic() - start)


@contextmanager
def open_testbed(node: Node, folder: Path, runtimes: Iterable[str], **settings: object) -> Iterator[Testbed]:
    """Start cluster DNS, load the images, and provide a *restricted* namespace in which Redis runs."""
    kubeconfig = access.kubeconfig(
        node.folder / "dns.kubeconfig", f"https://{ADDRESS}:{PORT}", node.ca, node.tokens["admin"]
    )
    corefile = node.folder / "dns.conf"
    corefile.write_text(f". {{\n bind {ADDRESS}\n kubernetes cluster.local {{\n kubeconfig {kubeconfig}\n }}\n}}\n")
    with node.cpu_priority(), node.running("dns", str(build.coredns()), "-conf", str(corefile)):
        first = Testbed(node, folder, settings)
        with ThreadPoolExecutor(2) as pool:
            loading = pool.map(first.load, {SIDECAR, *runtimes})
            with first.in_namespace(NAMESPACE) as testbed, testbed.permissions():
                testbed.start_server("redis")
                list(loading)
                yield testbed
