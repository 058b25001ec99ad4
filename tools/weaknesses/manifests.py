"""The Deployment of a service under test."""

from tools.cluster.api import Obj
from tools.cluster.node import container, pod_spec
from tools.cluster.node_init import ADDRESS
from tools.weaknesses.images import image_name
from tools.weaknesses.services import LIVENESS_FAILURES, LIVENESS_PERIOD, Service


def resolver(namespace: str) -> Obj:
    """Return the resolver settings that a kubelet with cluster DNS gives every pod of a namespace."""
    return {
        "nameservers": [ADDRESS],
        "searches": [f"{namespace}.svc.cluster.local", "svc.cluster.local", "cluster.local"],
        "options": [{"name": "ndots", "value": "5"}],
    }


def deployment(name: str, service: Service, dns: Obj) -> Obj:
    """Return a Deployment that has opted in to tests, and whose pods Pod Security *restricted* admits."""
    labels = {"app": name}
    base = _container(name, service)
    app = {**base, "ports": [{"containerPort": service.port}], **_probes_and_hook(service), **service.container}
    pod = {**pod_spec(app), "terminationGracePeriodSeconds": service.grace_period}
    if service.files:
        pod["volumes"].append({"name": "config", "configMap": {"name": f"{name}-files"}})
    if service.init:
        pod["initContainers"] = [{**base, "name": "init", "command": list(service.init)}]
    template = {"metadata": {"labels": labels}, "spec": {**pod, "dnsPolicy": "None", "dnsConfig": dns, **service.pod}}
    return {
        "metadata": {
            "name": name,
            "labels": {"simian-army/resilience": "enabled"},
            "annotations": {"simian-army/test-env": "{}"},
        },
        "spec": {"replicas": service.replicas, "selector": {"matchLabels": labels}, "template": template},
    }


def probe_path(service: Service, probe: str) -> str:
    """Return the path of a probe such as ``livenessProbe``, or an empty string if it is not an HTTP probe."""
    fields = {**_probes_and_hook(service), **service.container}
    return str(fields.get(probe, {}).get("httpGet", {}).get("path", ""))


def probe_options(service: Service) -> list[str]:
    """Return the options of ``simian test`` that name the HTTP probes, for a test without the manifest."""
    paths = {f"--{probe}": probe_path(service, f"{probe}Probe") for probe in ("liveness", "readiness")}
    return [word for option, path in paths.items() if path for word in (option, path)]


def _container(name: str, service: Service) -> Obj:
    own = {"FLAW": service.flaw, "REDIS": service.redis, "HTTPS": "1" if service.https else ""}
    variables = {key: value for key, value in own.items() if value} | dict(service.env)
    sources = ("configMapRef", "secretRef") if service.secret else ("configMapRef",)
    base = {
        **container("app", *service.command),
        "image": image_name(service.runtime),
        "env": [{"name": key, "value": value} for key, value in variables.items()],
        "envFrom": [{source: {"name": name}} for source in sources],
        # On a busy machine, a container without a request starves. A node's 250 pods must fit on two cores.
        "resources": {"requests": {"cpu": "3m"}},
    }
    if service.files:
        base["volumeMounts"].append({"name": "config", "mountPath": "/config"})
    return base


def _probes_and_hook(service: Service) -> Obj:
    fields: Obj = {}
    if service.readiness_path:
        fields["readinessProbe"] = _probe(service, service.readiness_path, period=2, failures=3)
    if service.pre_stop:
        fields["lifecycle"] = {"preStop": {"sleep": {"seconds": 6}}}
    if service.liveness_path:
        fields["livenessProbe"] = _probe(service, service.liveness_path, LIVENESS_PERIOD, LIVENESS_FAILURES)
        if service.startup_probe:
            fields["startupProbe"] = _probe(service, "/healthz", period=2, failures=60)
    return fields


def _probe(service: Service, path: str, period: int, failures: int) -> Obj:
    port = {"port": service.port}
    request = {"path": path, "scheme": "HTTPS" if service.https else "HTTP", **port}
    action = {"httpGet": request} if service.is_http else {"tcpSocket": port}
    return {**action, "periodSeconds": period, "failureThreshold": failures, "timeoutSeconds": 3}
