"""A Kubernetes cluster with one or two real nodes, on which containers run and Services carry traffic.

It consists of packages from conda-forge and Debian, and starts in 5 s once installed. It needs root, so tests use
it only with ``CI=true`` or ``REAL=1``.

Everything runs in separate mount, network, PID and cgroup namespaces. Writes go to an in-memory overlay, the network
has no default route, and the machine-wide kernel settings that a kubelet would change are masked by files with the
values that it expects. So nothing on the machine changes, and no packet leaves it. Tests connect through a loopback
socket whose connections are accepted inside the namespaces.

A keeper process holds a pipe to its parent. When the pipe closes, the keeper kills the namespaces' init process, and
the kernel stops the rest. The next start removes any leftovers.

Limits: cgroup v1 only, no CNI that enforces policies, no DNS server, no ``netem``.
"""

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tools.cluster import access, audit, build, port_forward
from tools.cluster.api import Obj
from tools.cluster.images import Archive, write_busybox
from tools.cluster.namespaces import Namespaces
from tools.cluster.node_config import MACHINES, NAME, PAUSE, Machine, Mode, write_config
from tools.cluster.node_init import ADDRESS
from tools.cluster.plane import CLIENT, CORE, RARE_PROGRESS, Cluster, is_ready
from tools.cluster.process import Part, PartDiedError
from tools.cluster.trust import Authority
from tools.cluster.waiting import until

ANYONE = 65532
PORT = 6443
RESTRICTED = {"pod-security.kubernetes.io/enforce": "restricted"}
"""The namespace labels that enforce the *restricted* Pod Security level."""

KUBELETS = [f"system:node:{machine.name}" for machine in MACHINES]
HOSTS = ["kubernetes", "kubernetes.default", "kubernetes.default.svc", "localhost", "127.0.0.1", "10.96.0.1", ADDRESS]
GO_SETTINGS = {"GOGC": "300", "GOMAXPROCS": str(max(1, (os.cpu_count() or 1) // 2))}
"""Seven Go programs share the cores. By default, each would collect garbage often, and spin on every idle core."""
RETRY_PENDING_PODS = "--pod-max-in-unschedulable-pods-duration=5s"
"""The scheduler can miss that a pod's claim was bound (kubernetes/kubernetes#93552).

By default, it retries such a pod only after five minutes. With this flag, its next sweep does, within about 30 s.
"""
TRANSIENT_KINDS = ("events", "pods", "componentstatuses")
BUSYBOX = "docker.io/library/busybox:1.37"
WEB = "trap 'exit 0' TERM; mkdir /tmp/www; echo $HOSTNAME > /tmp/www/index.html; httpd -f -p 8080 -h /tmp/www & wait"


class Node(Cluster):
    """A real node that runs inside ``with``; several may run at once. It extends ``Cluster`` with real containers.

    With ``machines=2`` a second kubelet with its own containerd acts as another node in the same network. ``mode`` is
    that of kube-proxy.
    """

    name = NAME

    def __init__(self, machines: int = 1, mode: Mode = "iptables", say: Callable[[str], None] = build.say) -> None:
        super().__init__(nodes=0, say=say, progress=RARE_PROGRESS)
        self._machines = MACHINES[:machines]
        self._mode = mode

    def load(self, image: Archive) -> None:
        """Load an image into the node."""
        for machine in self._machines:
            words = ("--namespace=k8s.io", "images", "import", "--no-unpack", str(image.path))
            self.run("ctr", f"--address={machine.socket}", *words)

    def kill(self, part: str) -> None:
        """Kill a part, such as ``apiserver``, as a crash would."""
        _end(self._parts[part], signal.SIGKILL)

    def restart_api_server(self) -> None:
        """Start the API server after ``kill``, and wait until changes of the cluster take effect again.

        Its clients are restarted too. Otherwise each of their caches would catch up after a backoff of its own, and a
        controller that has acted on a stale one would back off for minutes more.
        """
        self._run("apiserver", self._commands["apiserver"])
        until("the API server to be ready", self._answers, 90)
        for client in ("controller-manager", "scheduler", "kube-proxy", *(f"kubelet-{m.name}" for m in self._machines)):
            self.kill(client)
            self._run(client, self._commands[client])
        self.workload("default", "new", len(self._machines))
        self.settle("default")
        service = f"{CORE}/namespaces/default/services/new"
        ask = f"timeout 2 busybox wget -q -O - http://{self.admin.get(service)['spec']['clusterIP']} || true"
        until("a new Service to answer", lambda: self.run("sh", "-c", ask), 180)
        self.admin.delete(service)
        self.admin.delete("/apis/apps/v1/namespaces/default/deployments/new")

    def run(self, *command: str, seconds: float = 60) -> str:
        """Run a host command in the node's namespaces, and return its output."""
        return self._namespaces.run(*command, seconds=seconds)

    def serve(self, name: str, port: int, *command: str) -> str:
        """Start a host server in the node's network, where it can reach all pods. Return its URL for tests."""
        self._run(name, command)
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self._forward(f"{name}-forward", listener, port)
            return f"http://127.0.0.1:{listener.getsockname()[1]}"

    def stop_serving(self, name: str) -> None:
        """Stop a server that ``serve`` has started."""
        for part in (name, f"{name}-forward"):
            _end(self._parts.pop(part), signal.SIGKILL)

    @contextmanager
    def running(self, name: str, *command: str) -> Iterator[Path]:
        """Run a program in the node's namespaces until the block ends, then interrupt it. Yields its log file."""
        part = self._namespaces.start(name, command)
        try:
            yield part.log
            part.check()
        finally:
            if part.code is None:
                _end(part, signal.SIGINT)

    @contextmanager
    def cpu_priority(self) -> Iterator[None]:
        """Give the node a CPU weight that matches its 30 or so processes.

        The kernel schedules the node's control group like one thread, and within it all containers like one. On a busy
        machine, requests to healthy pods would time out.
        """
        groups = "/sys/fs/cgroup/cpu /sys/fs/cgroup/cpu/k8s.io"  # inside the node, the first is the node's own group
        script = f"for group in {groups}; do mkdir -p $group; echo $0 > $group/cpu.shares; done"
        self.run("sh", "-c", script, str(30 * 1024))
        try:
            yield
        finally:
            self.run("sh", "-c", script, "1024")

    def kubectl(self, *words: str) -> str:
        """Run kubectl as admin, and return what it prints; raises PartDiedError with its errors if it fails."""
        command = [str(build.kubectl()), f"--cache-dir={self.folder}/kubectl", *words]
        env = {**os.environ, "KUBECONFIG": str(self.kubeconfig)}
        done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=120, check=False)
        if done.returncode:
            said = done.stdout[-1500:] + done.stderr[-1500:]  # a command in a pod says on stdout why it failed
            raise PartDiedError(f"kubectl {' '.join(words)} ended with {done.returncode}:\n{said}")
        return done.stdout

    def exec(self, namespace: str, pod: str, *command: str) -> str:
        """Run a command in the first container of a pod, and return what it prints."""
        return self.kubectl("exec", "-n", namespace, pod, "--", *command)

    def object_names(self, *namespaces: str) -> set[str]:
        """Return the cluster-scoped objects and those in these namespaces, except for transient kinds."""
        kinds = self.kubectl("api-resources", "--verbs=list", "-o", "name").split()
        lasting = ",".join(kind for kind in kinds if kind.partition(".")[0] not in TRANSIENT_KINDS)
        template = r'{range .items[*]}{.metadata.namespace} {.kind}/{.metadata.name}{"\n"}{end}'
        names = self.kubectl("get", lasting, "--all-namespaces", "-o", f"jsonpath={template}").splitlines()
        return {name for name in names if name.partition(" ")[0] in ("", *namespaces)}

    def workload(
        self,
        namespace: str,
        name: str,
        replicas: int = 1,
        labels: Mapping[str, str] | None = None,
        server: Obj | None = None,
    ) -> None:
        """Create a Deployment whose pods answer on port 8080 with their own names, and a Service over them, port 80.

        ``labels`` are those of its pods, beside ``app``; ``server`` is another container that answers. Its pods may run
        where Pod Security is restricted.
        """
        selector = {"app": name}
        probe = {"httpGet": {"path": "/", "port": 8080}, "periodSeconds": 1}
        server = server or container("app", "sh", "-c", WEB)
        web = {**server, "readinessProbe": probe, "ports": [{"containerPort": 8080}]}
        template = {"metadata": {"labels": {**selector, **(labels or {})}}, "spec": pod_spec(web)}
        spec = {"replicas": replicas, "selector": {"matchLabels": selector}, "template": template}
        deployments = f"/apis/apps/v1/namespaces/{namespace}/deployments"
        self.admin.create(deployments, {"metadata": {"name": name}, "spec": spec})
        service = {"selector": selector, "ports": [{"port": 80, "targetPort": 8080}]}
        metadata = {"name": name, "labels": selector}
        self.admin.create(f"{CORE}/namespaces/{namespace}/services", {"metadata": metadata, "spec": service})

    def pod(self, namespace: str, name: str, spec: Obj, labels: Mapping[str, str] | None = None) -> None:
        """Create a pod, and wait until it runs."""
        pods = f"{CORE}/namespaces/{namespace}/pods"
        self.admin.create(pods, {"metadata": {"name": name, "labels": dict(labels or {})}, "spec": spec})
        until(f"pod {name} to run", lambda: self.admin.get(f"{pods}/{name}")["status"].get("phase") == "Running")

    def volume(self, name: str, storage_class: str = "") -> None:
        """Create a PersistentVolume in a folder of the node, for one claim of that class, or without one."""
        place = self.folder / "volumes" / name
        place.mkdir(parents=True)
        os.chown(place, ANYONE, ANYONE)
        here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [NAME]}
        spec = {
            "capacity": {"storage": "1Gi"},
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": storage_class,
            "persistentVolumeReclaimPolicy": "Retain",
            "local": {"path": str(place)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}},
        }
        self.admin.create(f"{CORE}/persistentvolumes", {"metadata": {"name": name}, "spec": spec})

    def used(self, namespace: str, pod: str, file: str) -> int:
        """Return what the first container of a pod has used, from a file of its control groups: ``cpuacct.usage``."""
        status = self.admin.get(f"{CORE}/namespaces/{namespace}/pods/{pod}")["status"]
        identity = status["containerStatuses"][0]["containerID"].removeprefix("containerd://")
        return int(self.run("cat", f"/sys/fs/cgroup/{file.partition('.')[0]}/k8s.io/{identity}/{file}"))

    def _make_folder(self) -> None:
        self._commands: dict[str, Sequence[str]] = {}
        self._namespaces = Namespaces()
        self.folder = self._namespaces.folder
        self._listener = socket.create_server(("127.0.0.1", 0))

    def _start(self) -> None:
        plane = build.plane()
        node = build.node()
        self._write_files()
        for machine in self._machines:
            # Unpacking images onto a busy disk, and deleting them, can take minutes.
            self.run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", f"{self.folder}/{machine.name}")
            self._run(f"containerd-{machine.name}", ["containerd", f"--config={self.folder}/{machine.name}.toml"])
        # the loopback of the node's own network: every node may use the same ports
        self._run("etcd", [str(build.etcd()), f"--data-dir={self.folder}/etcd", *self._etcd_flags])
        self._forward("port-forward", self._listener, PORT)
        self.server = f"https://127.0.0.1:{self._listener.getsockname()[1]}"
        self._run("apiserver", [f"{plane}/kube-apiserver", *self._server_flags()])
        root = Path(f"/proc/{self._namespaces.pid}/root")
        sockets = [root / machine.socket[1:] for machine in self._machines]
        until("containerd to listen", lambda: all(path.exists() for path in sockets), 30)
        self.load(Archive(BUSYBOX, self.folder / "busybox.tar"))
        until("the API server to be ready", self._answers, 90)
        key = f"--service-account-private-key-file={self.folder}/sa.key"
        controllers = [key, f"--root-ca-file={self.ca}", "--node-monitor-grace-period=300s"]
        for name, flags in (("controller-manager", controllers), ("scheduler", [RETRY_PENDING_PODS])):
            self._run(name, [f"{plane}/kube-{name}", f"--kubeconfig={self._config_of(name)}", *CLIENT, *flags])
        for machine in self._machines:
            self._run(f"kubelet-{machine.name}", [f"{node}/kubelet", *self._kubelet_flags(machine)])
        until("the nodes to be ready", self._takes_pods)
        self._config_of("kube-proxy")
        self._run("kube-proxy", [f"{node}/kube-proxy", f"--config={self.folder}/kube-proxy.json"])

    def _write_files(self) -> None:
        self.tokens = access.write_tokens(self.folder, access.USERS | dict.fromkeys(KUBELETS, "system:nodes"))
        audit.write_policy(self.folder / "policy.json", [*KUBELETS, *(f"part:{part}" for part in access.PARTS)])
        authority = Authority(self.folder)
        self.ca = authority.file
        authority.issue("apiserver", hosts=HOSTS)
        authority.issue("kubelet", hosts=[host for machine in MACHINES for host in (machine.name, machine.address)])
        authority.issue("apiserver-to-kubelet", organization="system:masters")
        write_config(self.folder, self._mode)
        write_busybox(self.folder / "busybox.tar", [PAUSE, BUSYBOX])

    def _server_flags(self) -> list[str]:
        """Serve on the node's only address, with our own certificates, so that pods can verify the server."""
        return [
            *super()._server_flags(),
            "--etcd-servers=http://127.0.0.1:2379",
            f"--bind-address={ADDRESS}",
            f"--advertise-address={ADDRESS}",
            f"--secure-port={PORT}",
            f"--tls-cert-file={self.folder}/apiserver.crt",
            f"--tls-private-key-file={self.folder}/apiserver.key",
            f"--client-ca-file={self.ca}",
            f"--kubelet-certificate-authority={self.ca}",
            f"--kubelet-client-certificate={self.folder}/apiserver-to-kubelet.crt",
            f"--kubelet-client-key={self.folder}/apiserver-to-kubelet.key",
            "--kubelet-preferred-address-types=InternalIP",  # nobody resolves the node's name
            "--enable-admission-plugins=NodeRestriction",
        ]

    def _forward(self, name: str, listener: socket.socket, port: int) -> None:
        """Pass connections from loopback on to a server in the node's network."""
        number = listener.fileno()
        python = str(Path(sys.executable).resolve())  # a virtual environment may not be seen inside
        words = [python, "-I", "-S", str(Path(port_forward.__file__)), str(number), ADDRESS, str(port)]
        self._parts[name] = self._namespaces.start(name, words, [number])

    def _kubelet_flags(self, machine: Machine) -> list[str]:
        if machine.address != ADDRESS:
            self.run("ip", "address", "add", f"{machine.address}/24", "dev", "node0")
        name = machine.name
        folder = self.folder
        config = access.kubeconfig(
            folder / f"{name}.kubeconfig", f"https://{ADDRESS}:{PORT}", self.ca, self.tokens[f"system:node:{name}"]
        )
        return [
            f"--hostname-override={name}",
            f"--node-ip={machine.address}",
            f"--root-dir={folder}/{name}-kubelet",
            f"--config={folder}/{name}.json",
            f"--kubeconfig={config}",
            f"--cert-dir={folder}/{name}-certs",
            "--housekeeping-interval=1m",  # no test reads the containers' statistics, so collect them rarely
        ]

    def _run(self, name: str, command: Sequence[str]) -> None:
        self._commands[name] = command
        # Under `cpu_priority`, a few starting containers could stall the API server until the agent loses its lease.
        priority = ["nice", "-n", "-10"] if name in ("etcd", "apiserver") else []
        settings = [f"{key}={value}" for key, value in GO_SETTINGS.items()]
        self._parts[name] = self._namespaces.start(name, [*priority, "env", *settings, *command])

    def _config_of(self, part: str) -> Path:
        file = self.folder / f"{part}.kubeconfig"
        return access.kubeconfig(file, f"https://{ADDRESS}:{PORT}", self.ca, self.tokens[f"part:{part}"])

    def _takes_pods(self) -> bool:
        self.check()
        nodes = self.api("admin").items(f"{CORE}/nodes")
        return sum(is_ready(node) and not node["spec"].get("taints") for node in nodes) == len(self._machines)

    def _stop(self) -> None:
        """Stop everything at once. No state is kept, so a graceful shutdown is unnecessary."""
        self._listener.close()
        self._namespaces.close()
        for part in self._parts.values():
            part.kill()


def container(name: str, *command: str) -> dict[str, Any]:
    """Return an unprivileged busybox container that can write only to /tmp."""
    never = {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True, "capabilities": {"drop": ["ALL"]}}
    image = {"image": "busybox:1.37", "imagePullPolicy": "Never", "command": list(command)}
    return {"name": name, **image, "securityContext": never, "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}]}


def pod_spec(*containers: Obj) -> Obj:
    """Return a pod spec that the *restricted* Pod Security level admits."""
    nobody = {"runAsNonRoot": True, "runAsUser": ANYONE, "runAsGroup": ANYONE, "fsGroup": ANYONE}
    return {
        "containers": list(containers),
        "volumes": [{"name": "tmp", "emptyDir": {}}],
        "securityContext": {**nobody, "seccompProfile": {"type": "RuntimeDefault"}},
        "terminationGracePeriodSeconds": 2,
    }


def _end(part: Part, number: signal.Signals) -> None:
    """Send a signal to a program in the node's namespaces, and wait until it has exited."""
    # The part is nsenter, which waits for the program, its child.
    for child in Path(f"/proc/{part.pid}/task/{part.pid}/children").read_text().split():
        os.kill(int(child), number)
    until(f"{part.log.stem} to exit", lambda: part.code is not None, 60, 0.02)
