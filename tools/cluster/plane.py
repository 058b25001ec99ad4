"""A real Kubernetes control plane on loopback. Its nodes and pods are simulated by kwok."""

from collections.abc import Callable, Iterator, Sequence
from itertools import count
from pathlib import Path
from typing import Self

from tools.cluster import access, audit, build, world
from tools.cluster.api import Api, ApiSaidError, Obj
from tools.cluster.folder import Folder
from tools.cluster.process import Part, PartDiedError, free_port
from tools.cluster.waiting import until

CORE = "/api/v1"
CLIENT = ("--kube-api-qps=3000", "--kube-api-burst=6000", "--leader-elect=false", "--secure-port=0")
"""Flags of the controller manager and the scheduler: without them, thousands of pods take very long."""

ETCD_FLAGS = ("--unsafe-no-fsync", "--logger=zap", "--log-level=warn")
ETCD_PROGRESS = f"--{'' if build.IS_KUBERNETES_BUILT else 'experimental-'}watch-progress-notify-interval"
"""Before etcd 3.4.31, the API server cannot request a watch's progress, so its caches need regular notifications."""
WATCH_LIST = () if build.IS_KUBERNETES_BUILT else ("--feature-gates=WatchList=false",)
"""With conda-forge's etcd, this feature would refuse every watch that has no resourceVersion, such as kwok's."""
RARE_PROGRESS = "2s"
"""An interval that halves an idle cluster's CPU time, but is within the 3 s that the API server waits."""


class Cluster:
    """A started cluster inside ``with``; several may run side by side.

    ``admin`` may do everything; ``uid`` is that of the namespace kube-system; ``folder`` has logs and kubeconfigs, and
    goes when the cluster goes. ``say`` gets one line a step. A cache of unchanged objects lags by up to ``progress``.
    """

    context = access.CONTEXT
    folder: Path
    server: str
    ca: Path

    def __init__(self, nodes: int = 4, say: Callable[[str], None] = build.say, progress: str = "500ms") -> None:
        self._nodes = nodes
        self._etcd_flags = (*ETCD_FLAGS, f"{ETCD_PROGRESS}={progress}")
        self._say = say
        self._parts: dict[str, Part] = {}

    def __enter__(self) -> Self:
        self._say("starting a real Kubernetes control plane ...")
        self._make_folder()
        try:
            self._start()
            self.admin = self.api("admin")
            self.uid: str = self.admin.get(f"{CORE}/namespaces/kube-system")["metadata"]["uid"]
            self.kubeconfig = self.kubeconfig_of("admin")
            self.nodes(self._nodes)
        except BaseException:
            self._stop()
            raise
        self._say(f"a real Kubernetes runs at {self.server}")
        return self

    def __exit__(self, *_: object) -> None:
        self._stop()

    def check(self) -> None:
        """Raise PartDiedError if a component has exited unexpectedly."""
        for part in self._parts.values():
            part.check()

    def api(self, user: str) -> Api:
        """Return the API server as one of access.USERS sees it."""
        return Api(self.server, self.ca, self.tokens[user])

    def kubeconfig_of(self, user: str) -> Path:
        """Write a kubeconfig for one of access.USERS."""
        return self.kubeconfig_with(self.folder / f"{user}.kubeconfig", self.api(user))

    def kubeconfig_with(self, file: Path, api: Api) -> Path:
        """Write a kubeconfig with the same credentials as ``api``."""
        return access.kubeconfig(file, self.server, self.ca, api.token)

    def service_account(self, namespace: str, name: str) -> Api:
        """Return the API server as a service account sees it, which is created if need be, without any rights."""
        path = f"{CORE}/namespaces/{namespace}/serviceaccounts"
        self.admin.create(path, {"metadata": {"name": name}})
        made = self.admin.create(f"{path}/{name}/token", {"metadata": {"name": name}, "spec": {}})
        return Api(self.server, self.ca, made["status"]["token"])

    def audit_mark(self) -> int:
        """Return where the audit log ends now: give it to ``calls`` to see only what came later."""
        return self.audit_log.stat().st_size

    def calls(self, since: int = 0) -> Iterator[audit.Call]:
        """Return the requests that the API server has handled. Each is logged before its response is sent."""
        return audit.calls(self.audit_log, since)

    @property
    def audit_log(self) -> Path:
        """The API server's audit log."""
        return self.folder / "audit.log"

    def nodes(self, count: int) -> list[str]:
        """Create ``count`` nodes (those that are there stay), wait until they are ready, and return their names."""
        names = [f"node-{number}" for number in range(1, count + 1)]
        for name in names:
            self.admin.create(f"{CORE}/nodes", world.node(name, {}))

        def ready() -> set[str]:
            nodes = self.admin.items(f"{CORE}/nodes") if names else ()
            return {node["metadata"]["name"] for node in nodes if is_ready(node)}

        until("the nodes to be ready", lambda: set(names) <= ready())
        return names

    def namespace(self, name: str, labels: dict[str, str] | None = None) -> None:
        """Create a namespace and wait until pods can be created in it; an old one that is still ending goes first."""

        def made() -> bool:
            there = self.admin.create(f"{CORE}/namespaces", world.namespace(name, labels or {}))
            return "deletionTimestamp" not in there["metadata"]

        until(f"the old namespace {name} to be gone", made, 120)
        self._wait_for_defaults(name)

    def _wait_for_defaults(self, namespace: str) -> None:
        """Wait for the service account and the CA bundle that pods need.

        Admission refuses them while its cache still has a terminating namespace of the same name. Their controllers
        retry only when the namespace changes, so we change an annotation.
        """
        path = f"{CORE}/namespaces/{namespace}"
        polls = count(1)

        def exist() -> bool:
            if (poll := next(polls)) % 50 == 0:
                self.admin.patch(path, {"metadata": {"annotations": {"poll": str(poll)}}})
            return all(any(self.admin.items(f"{path}/{kind}")) for kind in ("serviceaccounts", "configmaps"))

        until(f"a service account and a CA bundle in namespace {namespace}", exist)

    def deployment(
        self,
        namespace: str,
        name: str,
        replicas: int = 1,
        labels: dict[str, str] | None = None,
        template_labels: dict[str, str] | None = None,
    ) -> Obj:
        """Create a Deployment, without waiting for its pods (see ``settle``); they have ``app: <name>`` as well."""
        wanted = world.deployment(name, replicas, labels or {}, template_labels or {})
        return self.admin.create(f"/apis/apps/v1/namespaces/{namespace}/deployments", wanted)

    def pods(self, namespace: str, labels: str = "") -> list[Obj]:
        """Return the pods of a namespace that match a label selector, without those already being deleted."""
        found = self.admin.items(f"{CORE}/namespaces/{namespace}/pods?labelSelector={labels}")
        return [pod for pod in found if "deletionTimestamp" not in pod["metadata"]]

    def settle(self, namespace: str, seconds: float = 120) -> None:
        """Wait until every Deployment of the namespace has all its pods ready."""

        def are_whole() -> bool:
            self.check()
            return all(map(is_rolled_out, self.admin.items(f"/apis/apps/v1/namespaces/{namespace}/deployments")))

        until(f"the Deployments of {namespace} to be whole", are_whole, seconds)

    def remove_namespace(self, name: str, *, wait: bool = False) -> None:
        """Delete a namespace with all that is in it, which takes some seconds; ``wait`` until it is gone if need be."""
        self.admin.delete(f"{CORE}/namespaces/{name}")
        if wait:
            path = f"{CORE}/namespaces?fieldSelector=metadata.name={name}"
            until(f"namespace {name} to be gone", lambda: not list(self.admin.items(path)), 120)

    def _make_folder(self) -> None:
        self._folder = Folder()
        self.folder = self._folder.path

    def _start(self) -> None:
        """Start every part. The API server comes first, on ports that were free a moment ago."""
        plane = build.plane()
        self.ca = self.folder / "certs/apiserver.crt"
        self.tokens = access.write_tokens(self.folder, access.USERS)
        audit.write_policy(self.folder / "policy.json", [f"part:{part}" for part in access.PARTS])
        for tries_left in (2, 1, 0):
            try:
                self._start_server(plane, free_port(), free_port(), free_port())
                break
            except PartDiedError as died:
                self._stop_server()
                if "address already in use" not in str(died) or not tries_left:
                    raise
        key = f"--service-account-private-key-file={self.folder}/sa.key"
        syncs = [f"--concurrent-{kind}-syncs=20" for kind in ("deployment", "replicaset")]
        # a busy machine must not look like dead nodes
        controllers = [key, f"--root-ca-file={self.ca}", *syncs, "--node-monitor-grace-period=300s"]
        for name, flags in (("controller-manager", controllers), ("scheduler", [])):
            self._run(name, [f"{plane}/kube-{name}", f"--kubeconfig={self._config_of(name)}", *CLIENT, *flags])
        self._start_kwok()

    def _start_kwok(self) -> None:
        flags = [
            f"--kubeconfig={self._config_of('kwok')}",
            f"--config={build.kwok_stages()}",
            "--manage-nodes-with-annotation-selector=kwok.x-k8s.io/node=fake",
            "--node-lease-duration-seconds=40",
        ]
        self._run("kwok", [str(build.kwok()), *flags])

    def _start_server(self, plane: Path, client_port: int, peer_port: int, port: int) -> None:
        client = f"http://127.0.0.1:{client_port}"
        peer = f"http://127.0.0.1:{peer_port}"
        self.server = f"https://127.0.0.1:{port}"
        listen = [f"--listen-client-urls={client}", f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}"]
        cluster = [f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}"]
        self._run("etcd", [str(build.etcd()), "--data-dir=etcd", *listen, *cluster, *self._etcd_flags])
        flags = [
            f"--etcd-servers={client}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            f"--secure-port={port}",
            f"--cert-dir={self.ca.parent}",
            "--endpoint-reconciler-type=none",  # else it wants an address that is not loopback
            "--feature-gates=MutatingAdmissionPolicy=true",
            "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
            "--max-requests-inflight=1000",
            "--max-mutating-requests-inflight=1000",
        ]
        self._run("apiserver", [f"{plane}/kube-apiserver", *flags, *self._server_flags()])
        until("the API server to be ready", self._answers, 90)

    def _server_flags(self) -> list[str]:
        """Return the flags of every API server."""
        return [
            *WATCH_LIST,
            "--service-cluster-ip-range=10.96.0.0/16",
            f"--service-account-key-file={self.folder}/sa.key",
            f"--service-account-signing-key-file={self.folder}/sa.key",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--token-auth-file={self.folder}/tokens.csv",
            "--authorization-mode=Node,RBAC",
            f"--audit-policy-file={self.folder}/policy.json",
            f"--audit-log-path={self.audit_log}",
            "--audit-log-maxsize=10000",
        ]

    def _answers(self) -> bool:
        self.check()
        try:
            self.api("admin").raw("GET", "/readyz")
        except ApiSaidError, OSError:
            return False
        return True

    def _run(self, name: str, command: Sequence[str]) -> None:
        self._parts[name] = Part(command, self.folder / f"{name}.log")

    def _config_of(self, part: str) -> Path:
        file = self.folder / f"{part}.kubeconfig"
        return access.kubeconfig(file, self.server, self.ca, self.tokens[f"part:{part}"])

    def _stop(self) -> None:
        """End every part, and remove the folder."""
        clients = [self._parts.pop(name) for name in list(self._parts) if name not in {"apiserver", "etcd"}]
        for part in clients:
            part.ask_to_stop()
        for part in clients:
            part.stop()
        self._stop_server()
        self._folder.remove()

    def _stop_server(self) -> None:
        """Stop the API server before its etcd: without one it hangs for minutes."""
        for name in ("apiserver", "etcd"):
            if name in self._parts:
                self._parts.pop(name).stop()


def is_ready(node: Obj) -> bool:
    """Return whether a node is ready."""
    return any(one["type"] == "Ready" and one["status"] == "True" for one in node["status"].get("conditions", []))


def is_rolled_out(deployment: Obj) -> bool:
    """Return whether all pods of a Deployment are up to date and ready."""
    status = deployment["status"]
    wanted = deployment["spec"]["replicas"]
    counts = {status.get(key, 0) for key in ("replicas", "updatedReplicas", "readyReplicas")}
    return counts == {wanted} and status.get("observedGeneration") == deployment["metadata"]["generation"]
