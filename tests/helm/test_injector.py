"""The injectors' namespace exists only if it is configured, and admits only the pods that the agent creates."""

from functools import partial

import pytest
import yaml

from simian_army.core.evidence.packets import InjectorSettings
from simian_army.faults.kubernetes.packets.manifest import injector_pod_spec
from simian_army.injector.messages import InjectorSpec
from tests.helm.chart import CHART, FULL, HOME, RELEASE, WHO, config_of, granted, of_kind, offered
from tools.cluster.api import ApiSaidError
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow
NAMESPACE = "injectors"
ADMISSION = "admissionregistration.k8s.io/v1"
POLICIES = {
    "ValidatingAdmissionPolicy": f"/apis/{ADMISSION}/validatingadmissionpolicies",
    "ValidatingAdmissionPolicyBinding": f"/apis/{ADMISSION}/validatingadmissionpolicybindings",
}
PODS = f"/api/v1/namespaces/{NAMESPACE}/pods"
COMMAND = {"exec": {"command": ["true"]}}
POD_CHANGES = [
    *({field: True} for field in ("hostPID", "hostIPC", "hostNetwork")),
    {"initContainers": [{"name": "other", "image": "army:1"}]},
    {"volumes": [{"name": "netns", "hostPath": {"path": "/other"}}]},
    {"activeDeadlineSeconds": None},
    {"activeDeadlineSeconds": 3601},
    {"priorityClassName": "system-node-critical"},
    {"resourceClaims": [{"name": "gpu", "resourceClaimName": "gpu"}]},
    {"resources": {"requests": {"cpu": "64"}}},
    {"securityContext": {"appArmorProfile": {"type": "Unconfined"}}},
    {"securityContext": {"seLinuxOptions": {"type": "spc_t"}}},
]
CONTAINER_CHANGES = [
    *({probe: COMMAND} for probe in ("livenessProbe", "readinessProbe", "startupProbe")),
    {"image": "other:1"},
    {"command": ["python3"]},
    {"env": [{"name": "A", "value": "b"}]},
    {"envFrom": [{"configMapRef": {"name": "other"}}]},
    {"lifecycle": {"postStart": COMMAND}},
    {"terminationMessagePath": "/other"},
    {"ports": [{"containerPort": 80, "hostPort": 80}]},
    {"volumeMounts": [{"name": "netns", "mountPath": "/netns"}]},
    {"resources": {"requests": {"cpu": "1m", "memory": "0"}}},
    {"resources": {"requests": {"cpu": "0", "memory": "1Gi"}}},
    {"resources": {"requests": {"cpu": "0", "memory": "0"}, "limits": {"example.com/gpu": "1"}}},
]
SECURITY_CHANGES = [
    # Our API server rejects `privileged: true` before any policy sees it.
    {"capabilities": {"drop": ["ALL"], "add": ["SYS_PTRACE"]}},
    {"readOnlyRootFilesystem": False},
    {"allowPrivilegeEscalation": None},
    {"seccompProfile": None},
    {"seccompProfile": {"type": "Unconfined"}},
    {"appArmorProfile": {"type": "Unconfined"}},
    {"seLinuxOptions": {"type": "spc_t"}},
]
UNCONFINED = {"container.apparmor.security.beta.kubernetes.io/injector": "unconfined"}
WIDER_SETTINGS = {"selinux_type": "spc_t", "apparmor_unconfined": True, "cpu_millicores": 100}


def values(namespace=NAMESPACE, **settings):
    cluster = {"namespaces": ["shop"], "injector": {"namespace": namespace, **settings}}
    return {"image": {"repository": "army", "tag": "1"}, "config": {"platforms": {"kubernetes": cluster}}}


def render(helm, namespace=NAMESPACE, **settings):
    options = (
        "-f",
        str(helm.values(values(namespace, **settings))),
        f"--api-versions={ADMISSION}/ValidatingAdmissionPolicy",
    )
    done = helm.run("template", RELEASE, str(CHART), "-n", HOME, *options)
    return list(filter(None, yaml.safe_load_all(done.stdout)))


def pod(pod_change=(), container_change=(), security_change=(), **settings):
    spec = injector_pod_spec(InjectorSpec("10.1.0.2", (), 0, 0, 45), "no-node", "army:1", InjectorSettings(**settings))
    spec.update(pod_change)
    spec["containers"][0].update(container_change)
    spec["containers"][0]["securityContext"].update(security_change)
    return {"metadata": {"name": "injector"}, "spec": spec}


def test_setting_needs_admission_policies_and_its_own_namespace(helm):
    assert "privileged" not in str(of_kind(helm.template({}), "Namespace"))
    assert "ValidatingAdmissionPolicy" in helm.refused(values())
    assert render(helm, "shop") == render(helm, HOME) == []


def test_only_the_agent_may_create_injectors(helm):
    objects = render(helm)
    grants = {who: granted(objects, f"{FULL}-{who}") for who in WHO}
    assert grants == offered(config_of(objects, helm.folder))
    assert [who for who in WHO if (NAMESPACE, "", "pods", "", "create") in grants[who]] == ["agent"]


def test_policy_admits_only_the_agents_pod(helm, real_cluster, request):
    admin = real_cluster.admin
    real_cluster.namespace(NAMESPACE)
    request.addfinalizer(lambda: real_cluster.remove_namespace(NAMESPACE))
    for policy in of_kind(render(helm), *POLICIES):
        path = POLICIES[policy["kind"]]
        admin.create(path, policy)
        request.addfinalizer(partial(admin.delete, f"{path}/{policy['metadata']['name']}"))

    def is_denied(body, method="POST", path=f"{PODS}?dryRun=All"):
        try:
            admin.raw(method, path, body)
        except ApiSaidError as error:
            return "ValidatingAdmissionPolicy" in str(error)
        return False

    until("the policy to apply", lambda: is_denied(pod({"hostPID": True})))
    assert [change for change in POD_CHANGES if not is_denied(pod(change))] == []
    assert [change for change in CONTAINER_CHANGES if not is_denied(pod({}, change))] == []
    assert [change for change in SECURITY_CHANGES if not is_denied(pod({}, {}, change))] == []
    assert is_denied(pod() | {"metadata": {"name": "injector", "annotations": UNCONFINED}})

    created = admin.create(PODS, pod({"nodeName": None, "schedulerName": "none"}))
    created["spec"]["ephemeralContainers"] = [{"name": "debug", "image": "army:1"}]
    assert is_denied(created, "PUT", f"{PODS}/injector/ephemeralcontainers")
    until("exec to be denied", lambda: is_denied(None, path=f"{PODS}/injector/exec?command=true&stdout=true"))

    wider, _ = of_kind(render(helm, **WIDER_SETTINGS), "ValidatingAdmissionPolicy")
    admin.patch(f"{POLICIES[wider['kind']]}/{wider['metadata']['name']}", {"spec": wider["spec"]})
    until("the settings to apply", lambda: not is_denied(pod(**WIDER_SETTINGS)))
    admin.create(f"{PODS}?dryRun=All", pod(**WIDER_SETTINGS) | {"metadata": {"name": "wider"}})
