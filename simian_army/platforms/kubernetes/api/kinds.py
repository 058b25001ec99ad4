"""The kinds of Kubernetes object that we use, and their paths on the API server."""

from urllib.parse import quote

from simian_army.core.model.entities import Json
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value

PLATFORM = "kubernetes"

AUTOSCALER_STATUS = "cluster-autoscaler-status"
"""The ConfigMap that the Cluster Autoscaler maintains in kube-system."""


class Kind(Value):
    """A Kubernetes API resource type. ``group`` is empty for the core group.

    ``optional`` kinds are third-party custom resources, whose CRDs may not be installed.
    """

    group: str
    version: str
    plural: str
    name: str
    namespaced: bool = True
    optional: bool = False

    def path(self, scope: str = "", name: str = "", sub: str = "") -> str:
        """Return the API path for a collection, an object or a subresource.

        An empty ``scope`` means all namespaces.
        """
        root = f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"
        middle = f"/namespaces/{quote(scope, safe='')}" if self.namespaced and scope else ""
        tail = "".join(f"/{quote(part, safe='')}" for part in (name, sub) if part)
        return f"{root}{middle}/{self.plural}{tail}"

    @property
    def api_version(self) -> str:
        """The ``apiVersion`` of this kind's objects, such as ``apps/v1``."""
        return f"{self.group}/{self.version}" if self.group else self.version


def group_of(obj: Json) -> str:
    """Return the API group of an object; empty for the core group."""
    return str(obj.get("apiVersion")).rpartition("/")[0]


POD = Kind("", "v1", "pods", "Pod")
NODE = Kind("", "v1", "nodes", "Node", namespaced=False)
NAMESPACE = Kind("", "v1", "namespaces", "Namespace", namespaced=False)
BUDGET = Kind("policy", "v1", "poddisruptionbudgets", "PodDisruptionBudget")
AUTOSCALER = Kind("autoscaling", "v2", "horizontalpodautoscalers", "HorizontalPodAutoscaler")
SERVICE = Kind("", "v1", "services", "Service")
CONFIGMAP = Kind("", "v1", "configmaps", "ConfigMap")
EVENT = Kind("", "v1", "events", "Event")
SECRET = Kind("", "v1", "secrets", "Secret")
VOLUME = Kind("", "v1", "persistentvolumes", "PersistentVolume", namespaced=False)
LEASE = Kind("coordination.k8s.io", "v1", "leases", "Lease")
VALIDATING = Kind(
    "admissionregistration.k8s.io",
    "v1",
    "validatingwebhookconfigurations",
    "ValidatingWebhookConfiguration",
    namespaced=False,
)
MUTATING = Kind(
    "admissionregistration.k8s.io",
    "v1",
    "mutatingwebhookconfigurations",
    "MutatingWebhookConfiguration",
    namespaced=False,
)
API_SERVICE = Kind("apiregistration.k8s.io", "v1", "apiservices", "APIService", namespaced=False)
CRD = Kind("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition", namespaced=False)
ARGO_ROLLOUT = Kind("argoproj.io", "v1alpha1", "rollouts", "Rollout", optional=True)
GAME_DAY = Kind("simian-army.io", "v1alpha1", "gamedays", "GameDay")
REVIEW = Kind("authorization.k8s.io", "v1", "selfsubjectaccessreviews", "SelfSubjectAccessReview", namespaced=False)
RULES_REVIEW = Kind("authorization.k8s.io", "v1", "selfsubjectrulesreviews", "SelfSubjectRulesReview", namespaced=False)

KINDS = {
    kind.name.lower(): kind
    for kind in (
        POD,
        NODE,
        NAMESPACE,
        Kind("apps", "v1", "deployments", "Deployment"),
        Kind("apps", "v1", "replicasets", "ReplicaSet"),
        Kind("apps", "v1", "statefulsets", "StatefulSet"),
        Kind("apps", "v1", "daemonsets", "DaemonSet"),
        Kind("batch", "v1", "jobs", "Job"),
        Kind("batch", "v1", "cronjobs", "CronJob"),
        SERVICE,
        CONFIGMAP,
        SECRET,
        AUTOSCALER,
        Kind("networking.istio.io", "v1", "virtualservices", "VirtualService", optional=True),
        Kind("gateway.envoyproxy.io", "v1alpha1", "backendtrafficpolicies", "BackendTrafficPolicy", optional=True),
    )
}
"""The kinds that faults can target, by the name that selectors use."""

CREATED = {
    "networkpolicy": Kind("networking.k8s.io", "v1", "networkpolicies", "NetworkPolicy"),
    "poddisruptionbudget": BUDGET,
}
"""The kinds that faults create but cannot target."""

READ = {
    "controllerrevision": Kind("apps", "v1", "controllerrevisions", "ControllerRevision"),
    "endpointslice": Kind("discovery.k8s.io", "v1", "endpointslices", "EndpointSlice"),
    "event": EVENT,
    "limitrange": Kind("", "v1", "limitranges", "LimitRange"),
    "persistentvolumeclaim": Kind("", "v1", "persistentvolumeclaims", "PersistentVolumeClaim"),
    "resourcequota": Kind("", "v1", "resourcequotas", "ResourceQuota"),
    "httproute": Kind("gateway.networking.k8s.io", "v1", "httproutes", "HTTPRoute", optional=True),
    "grpcroute": Kind("gateway.networking.k8s.io", "v1", "grpcroutes", "GRPCRoute", optional=True),
    "rollout": ARGO_ROLLOUT,
}
"""Additional kinds that Simian Army reads, keyed by their lower-case name."""

_SERVICE_USERS = (
    Kind("networking.k8s.io", "v1", "ingresses", "Ingress"),
    Kind("elbv2.k8s.aws", "v1beta1", "targetgroupbindings", "TargetGroupBinding", optional=True),
    Kind("eks.amazonaws.com", "v1", "targetgroupbindings", "TargetGroupBinding", optional=True),
    Kind("networking.gke.io", "v1beta1", "networkendpointgroupbindings", "NetworkEndpointGroupBinding", optional=True),
    Kind("networking.istio.io", "v1", "destinationrules", "DestinationRule", optional=True),
    Kind("projectcontour.io", "v1", "httpproxies", "HTTPProxy", optional=True),
    Kind("route.openshift.io", "v1", "routes", "Route", optional=True),
    Kind("traefik.io", "v1alpha1", "ingressroutes", "IngressRoute", optional=True),
    Kind("traefik.io", "v1alpha1", "traefikservices", "TraefikService", optional=True),
    Kind("monitoring.coreos.com", "v1", "servicemonitors", "ServiceMonitor", optional=True),
    Kind("azmonitoring.coreos.com", "v1", "servicemonitors", "ServiceMonitor", optional=True),
    Kind("operator.victoriametrics.com", "v1beta1", "vmservicescrapes", "VMServiceScrape", optional=True),
)
"""The kinds that route traffic to pods through a Service's endpoints. Simian Army never modifies them."""

_FOR_TEST_PODS = (
    MUTATING,
    Kind("vpcresources.k8s.aws", "v1beta1", "securitygrouppolicies", "SecurityGroupPolicy", optional=True),
    Kind("scheduling.k8s.io", "v1", "priorityclasses", "PriorityClass", namespaced=False, optional=True),
    Kind("security.istio.io", "v1", "authorizationpolicies", "AuthorizationPolicy", optional=True),
    Kind("security.istio.io", "v1", "peerauthentications", "PeerAuthentication", optional=True),
    # Linkerd's kinds have different versions, so the group's preferred version may lack this one.
    Kind("policy.linkerd.io", "v1beta1", "servers", "Server", optional=True),
    Kind("cilium.io", "v2", "ciliumnetworkpolicies", "CiliumNetworkPolicy", optional=True),
    Kind(
        "cilium.io",
        "v2",
        "ciliumclusterwidenetworkpolicies",
        "CiliumClusterwideNetworkPolicy",
        namespaced=False,
        optional=True,
    ),
    Kind("crd.projectcalico.org", "v1", "networkpolicies", "NetworkPolicy", optional=True),
    Kind(
        "crd.projectcalico.org", "v1", "globalnetworkpolicies", "GlobalNetworkPolicy", namespaced=False, optional=True
    ),
    Kind(
        "policy.networking.k8s.io",
        "v1alpha1",
        "adminnetworkpolicies",
        "AdminNetworkPolicy",
        namespaced=False,
        optional=True,
    ),
)
"""The kinds that a resilience test reads in order to design its pod, and to explain why the pod is not admitted."""

RESOURCES = {
    f"{kind.plural}.{kind.group}": kind
    for kind in (*KINDS.values(), *READ.values(), *_SERVICE_USERS, *_FOR_TEST_PODS)
    if kind.group
}
"""Kinds, keyed by their resource name in RBAC and ``kubectl``, such as ``ingresses.networking.k8s.io``."""

POLICY_REPORTS = (
    Kind("wgpolicyk8s.io", "v1alpha2", "policyreports", "PolicyReport", optional=True),
    Kind("openreports.io", "v1alpha1", "reports", "Report", optional=True),
)
"""The policy report kinds used by Kyverno and other tools. The fields that we use are the same in each.

Simian Army writes its own reports using the first of these kinds that is installed in the cluster.
"""


MAKERS = frozenset({"deployment", "replicaset", "statefulset", "daemonset", "job", "cronjob"})
"""The kinds of workload that create pods.

These objects are fetched in full, not just as metadata, because an opt-in or opt-out label may be in the pod template.
"""

PDB = "pdb"
HPA = "hpa"
FLOORS = {PDB: BUDGET, HPA: AUTOSCALER}
"""Maps the ``pdb`` and ``hpa`` options of ``safety.quorum`` to the Kubernetes kinds that they refer to."""

WEBHOOKS = {
    VALIDATING: "validating webhook",
    MUTATING: "mutating webhook",
    API_SERVICE: "API service",
    CRD: "conversion of",
}
"""Display names for the kinds of object that make the API server call a Service.

In messages, the display name is followed by the object's name, as in "validating webhook NAME".
"""


def find_kind(name: str) -> Kind:
    """Look up a kind by the name that selectors or RBAC rules use for it.

    Raises:
        PlatformError: the kind is unknown.
    """
    kind = KINDS.get(name) or CREATED.get(name) or READ.get(name) or RESOURCES.get(name)
    if kind is None:
        raise PlatformError(f"kubernetes: unknown target kind {name!r}; known kinds: {', '.join(sorted(KINDS))}")
    return kind
