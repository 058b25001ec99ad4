"""The configuration files of containerd, the kubelet and kube-proxy on a real node."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

from tools.cluster.node_init import ADDRESS

NAME = "node-1"
PODS = "10.200.0.0/24"
PAUSE = "simian.local/pause:1"
FREE = dict.fromkeys(("memory.available", "nodefs.available", "nodefs.inodesFree", "imagefs.available"), "0%")

CONTAINERD = """\
version = 2
root = "{folder}/{name}"
state = "/run/{name}"
disabled_plugins = [{disabled}]

[grpc]
  address = "{socket}"

[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{pause}"
  restrict_oom_score_adj = true            # without CAP_SYS_RESOURCE nobody gets a negative one
  disable_apparmor = true                  # a profile would be loaded for the whole machine
  tolerate_missing_hugetlb_controller = true
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "{folder}/cni"
"""
DISABLED = [
    *(f"io.containerd.snapshotter.v1.{kind}" for kind in ("aufs", "btrfs", "devmapper", "zfs")),
    "io.containerd.internal.v1.opt",
    "io.containerd.tracing.processor.v1.otlp",
]

Mode = Literal["iptables", "nftables"]


@dataclass(frozen=True, slots=True)
class Machine:
    """The simulated machine of one kubelet and its containerd. All machines share one network."""

    name: str
    address: str

    @property
    def socket(self) -> str:
        """Where containerd listens."""
        return f"/run/{self.name}/containerd.sock"


MACHINES = (Machine(NAME, ADDRESS), Machine("node-2", "10.99.0.2"))


def write_config(folder: Path, mode: Mode) -> None:
    """Write the configuration of both machines, of kube-proxy, and of the network of the pods."""
    disabled = ", ".join(f'"{name}"' for name in DISABLED)
    for machine in MACHINES:
        name = machine.name
        socket = machine.socket
        text = CONTAINERD.format(folder=folder, name=name, socket=socket, pause=PAUSE, disabled=disabled)
        (folder / f"{name}.toml").write_text(text)
        (folder / f"{name}.json").write_text(json.dumps(_kubelet(folder, machine)))
    (folder / "kube-proxy.json").write_text(json.dumps(_kube_proxy(folder, mode)))
    addresses = {"type": "host-local", "ranges": [[{"subnet": PODS}]], "routes": [{"dst": "0.0.0.0/0"}]}
    bridge = {"type": "bridge", "bridge": "cni0", "isGateway": True, "hairpinMode": True}
    ports = {"type": "portmap", "capabilities": {"portMappings": True}}
    network = {"cniVersion": "0.4.0", "name": "pods", "plugins": [{**bridge, "ipam": addresses}, ports]}
    (folder / "cni").mkdir()
    (folder / "cni/10-bridge.conflist").write_text(json.dumps(network))


def _kubelet(folder: Path, machine: Machine) -> dict[str, Any]:
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": machine.address,
        "healthzPort": 0,
        "maxPods": 250,  # `make weaknesses` runs more than the default of 110; PODS has 253 addresses
        "podLogsDir": f"{folder}/{machine.name}-logs",  # it removes those of pods that it does not know
        # clients must be authenticated and authorized by the API server, so untrusted pods cannot use it
        "authentication": {
            "anonymous": {"enabled": False},
            "webhook": {"enabled": True},
            "x509": {"clientCAFile": f"{folder}/authority.crt"},
        },
        "authorization": {"mode": "Webhook"},
        "tlsCertFile": f"{folder}/kubelet.crt",
        "tlsPrivateKeyFile": f"{folder}/kubelet.key",
        "containerRuntimeEndpoint": f"unix://{machine.socket}",
        "cgroupDriver": "cgroupfs",
        "failCgroupV1": False,
        "cgroupsPerQOS": False,
        "enforceNodeAllocatable": [],
        "failSwapOn": False,
        "oomScoreAdj": 0,
        "evictionHard": FREE,  # the machine's disk usage must not affect the tests
        "imageGCHighThresholdPercent": 100,
        "serializeImagePulls": False,
    }


def _kube_proxy(folder: Path, mode: Mode) -> dict[str, Any]:
    return {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "mode": mode,
        "clusterCIDR": PODS,
        "hostnameOverride": NAME,
        "clientConnection": {"kubeconfig": f"{folder}/kube-proxy.kubeconfig"},
        "conntrack": {"maxPerCore": 0, "min": 0},  # otherwise it changes machine-wide kernel settings
        "oomScoreAdj": 0,
    }
