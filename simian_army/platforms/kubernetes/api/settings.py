"""The settings for one Kubernetes cluster."""

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from msgspec import field

from simian_army.core.evidence.packets import InjectorSettings
from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.plugins.ports.kubernetes import HOG_IMAGE, ProxyPodSettings
from simian_army.core.util.amounts import Amount
from simian_army.core.util.values import Value

NAMESPACE_FILE = Path("/var/run/secrets/kubernetes.io/serviceaccount/namespace")
"""The file from which a pod can read its own namespace."""

IN_CLUSTER = "in-cluster"
"""The context name that selects the cluster in which this process runs, using the pod's service account."""

SANDBOX = "simian-sandbox"
"""The context of `simian sandbox`. Only the sandbox's kubeconfig has it, so it cannot reach a real cluster."""

KUBE_SYSTEM = "kube-system"
"""The namespace whose UID normally identifies a cluster."""


class OwnNames(Value):
    """Where to find Simian Army's own objects in the cluster. A field is empty if there is no such object.

    - ``lease``: the namespace of the Lease.
    - ``halt``, ``configmap``: the namespace and name of the halt ConfigMap.
    - ``creates_halt``: True if the agent creates that ConfigMap for a halt that the ledger cannot take.
    - ``records``: the namespace of the watchdog's fault records.
    - ``home``, ``deployments``: the namespace and names of Simian Army's Deployments.
    """

    fleet: str = ""
    lease: str = ""
    halt: str = ""
    records: str = ""
    home: str = ""
    configmap: str = ""
    deployments: tuple[str, ...] = ()
    creates_halt: bool = False


class ObjectDefaults(Value):
    """Metadata added to every object that we create. ``pull_secrets`` names the image pull Secrets for our pods."""

    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    pull_secrets: tuple[str, ...] = ()

    def add_to(self, obj: Json) -> Json:
        """Return the object with these defaults applied, including in its pod template. Existing values are kept."""
        metadata = dict(obj.get("metadata") or {})
        spec = obj.get("spec") or {}
        for key, texts in (("labels", self.labels), ("annotations", self.annotations)):
            if texts:
                metadata[key] = {**texts, **(metadata.get(key) or {})}
        if "template" in spec:
            spec = {**spec, "template": self.add_to(spec["template"])}
        if self.pull_secrets and "containers" in spec:
            listed = spec.get("imagePullSecrets") or []
            missing = [{"name": name} for name in self.pull_secrets if {"name": name} not in listed]
            spec = {**spec, "imagePullSecrets": [*listed, *missing]}
        return {**obj, "metadata": metadata, **({"spec": spec} if spec else {})}


PAGE_SIZE = 500
"""The default page size for lists."""


class ClusterSettings(Value):
    """Settings for one cluster. Set ``context`` (a name in the kubeconfig, or ``in-cluster``) or ``url``, not both.

    - ``url``: an API server to connect to without credentials; neither the kubeconfig nor the environment is read.
    - ``cluster_network``: whether this machine is on the cluster's network, although it uses a kubeconfig.
    - ``namespaces``: glob patterns for the namespaces to use. A leading ``!`` excludes the matching namespaces.
    - ``timeout``: the request timeout in seconds. ``page_size``: the number of objects per page of a list.
    - ``keep``: how many pods of a workload must stay ready.
    - ``floors``: which objects set a workload's minimum pod count: ``pdb``, ``hpa``, both or neither (see
      disruption_budgets.py).
    - ``zones``: whether guards need the zones and regions of pods, which requires listing nodes.
    - ``marked``: kinds of object that faults may mark with a label and annotations, besides nodes and pods.
    - ``exec``: whether faults may run commands in containers.
    - ``search_configmaps``: whether to search ConfigMaps for Service names. If None, only resilience tests do so.
    - ``read_all_namespaces``: whether pods may be read outside ``namespaces``, whichever faults are used.
    - ``proxy_pods``, ``injector``, ``hog_image``: how faults run proxy pods, injector pods and hogs.
    - ``webhooks``: whether guards need the Services that the API server itself calls.
    - ``pressure``: whether guards need to read node conditions.
    - ``rollouts``: whether to monitor rollouts for regressions. ``rollback``: whether harmful rollouts may be rolled
      back.
    - ``revisions``: whether earlier revisions of workloads are read.
    - ``reports``: whether findings are written as PolicyReport objects.
    - ``summaries``: whether a summary is published in each namespace.
    - ``policies``: whether guards read the policy reports of other tools.
    - ``counts_routes``: whether counters of real requests may name the Gateway API's routes.
    - ``game_days``: whether GameDay resources are read.
    - ``own``: the names of Simian Army's own objects.
    - ``owners``: the API group and resource name of each custom resource that owns workloads.
    - ``own_defaults``: the metadata added to every object that we create.
    - ``uid_namespace``: the namespace whose UID identifies the cluster.
    - ``is_personal``: whether the settings are for one user's tests, which mark no nodes.
    - ``fleet`` and ``key``: the fleet's name and secret key, which are used to sign the annotations that record faults.
    """

    context: str = ""
    url: str = ""
    embedded: bool = False
    cluster_network: bool = False
    namespaces: tuple[str, ...] = ("*",)
    page_size: int = PAGE_SIZE
    timeout: float = 10.0
    keep: Amount = Amount(1)
    floors: tuple[str, ...] = ()
    zones: bool = False
    marked: tuple[str, ...] = ()
    own_defaults: ObjectDefaults = field(default_factory=ObjectDefaults)
    exec: bool = False
    search_configmaps: bool | None = None
    read_all_namespaces: bool = False
    proxy_pods: ProxyPodSettings = field(default_factory=ProxyPodSettings)
    injector: InjectorSettings = field(default_factory=InjectorSettings)
    hog_image: str = HOG_IMAGE
    resilience: ResilienceSettings = field(default_factory=ResilienceSettings)
    webhooks: bool = False
    pressure: bool = False
    rollouts: bool = False
    rollback: bool = False
    reports: bool = False
    revisions: bool = False
    summaries: bool = False
    policies: bool = False
    counts_routes: bool = False
    game_days: bool = False
    own: OwnNames = field(default_factory=OwnNames)
    owners: tuple[tuple[str, str], ...] = ()
    uid_namespace: str = KUBE_SYSTEM
    is_personal: bool = False
    fleet: str = ""
    key: bytes = b""
    is_restricted: bool = False

    @property
    def is_simulated(self) -> bool:
        """True for an embedded cluster, and for the sandbox's, which is configured like a real one."""
        return self.embedded or self.context == SANDBOX

    @property
    def is_on_cluster_network(self) -> bool:
        """True if the addresses of Services and pods lead to them from this process."""
        return self.context == IN_CLUSTER or self.cluster_network

    __repr__ = object.__repr__  # the default repr would reveal the key


def summary_name(fleet: str) -> str:
    """Return the name of the ConfigMap with a namespace's summary. Two fleets may manage the same namespace."""
    return f"simian-army-summary-{fleet}"


def own_namespace() -> str:
    """Return this pod's namespace, or an empty string outside a cluster.

    The namespace comes from ``SIMIAN_NAMESPACE`` if it is set, and otherwise from the service account's namespace file.
    """
    with suppress(OSError):
        return os.environ.get("SIMIAN_NAMESPACE", "") or NAMESPACE_FILE.read_text().strip()
    return ""
