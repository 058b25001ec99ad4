"""Evicted pods that are never replaced, because something changed while the old pods kept running."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from simian_army.core.evidence.causes import CauseCode
from tests.real.harness.release import POLL
from tests.real.monkeys.model import CPU_REQUEST, FRONTEND, Case, Fixture, Scenario, chaos
from tests.real.monkeys.workloads import delete_pod
from tools.cluster.api import ApiSaidError
from tools.cluster.node import container, pod_spec
from tools.cluster.node_config import MACHINES
from tools.cluster.plane import CORE
from tools.cluster.waiting import until
from tools.weaknesses.images import image_name
from tools.weaknesses.manifests import deployment, resolver
from tools.weaknesses.services import Service
from tools.weaknesses.testbed import Testbed

Change = Callable[[Testbed], None]

_NODE = MACHINES[0]
_WEB = Service("go", replicas=2)
_EVICTION = chaos("pod-evict", "web-*", traffic=True)

# No other scenario requests this resource, so taking it away disturbs none.
_GPU = "example.com/gpu"
_WITH_GPU = replace(_WEB, container={"resources": {**CPU_REQUEST["resources"], "limits": {_GPU: "1"}}})

_REGISTRY = "127.0.0.1:5000"
"""On the loopback of the nodes' own network namespace."""
_IMAGE = f"{_REGISTRY}/shop/web:1.4"
_FROM_REGISTRY = replace(_WEB, container={"image": _IMAGE, "imagePullPolicy": "IfNotPresent"})

_ADMISSION = "/apis/admissionregistration.k8s.io/v1"
_POLICY = "require-team"

# A slow init container causes no Warning event, and is none of the causes that a run can name.
_MIGRATION = {**container("migrate", "sh", "-c", "sleep ${WAIT:-0}"), "envFrom": [{"configMapRef": {"name": FRONTEND}}]}
_WITH_MIGRATION = replace(_WEB, pod={"initContainers": [_MIGRATION]})

_NEIGHBOURS = {
    "web-api": replace(_WEB, replicas=1, container={"image": "simian.local/absent:1"}),
    "web-5d8f7c9b6": replace(_WEB, replicas=1, pod={"nodeSelector": {"disk": "ssd"}}),  # named like a ReplicaSet
    "web-2": replace(_WEB, replicas=1, pod={"hostPID": True}),  # Pod Security rejects it
    "webhook": replace(_WEB, replicas=1, files={"absent": ""}),  # its ConfigMap is never created
}


def _set_gpus(testbed: Testbed, count: int) -> None:
    gpus = {_GPU: str(count)}
    testbed.node.admin.patch(f"{CORE}/nodes/{_NODE.name}/status", {"status": {"capacity": gpus, "allocatable": gpus}})


@contextmanager
def _two_gpus(testbed: Testbed) -> Iterator[None]:
    _set_gpus(testbed, 2)
    yield


def _lose_gpu(testbed: Testbed) -> None:
    _set_gpus(testbed, 1)


def _add_quota(testbed: Testbed) -> None:
    admin = testbed.node.admin
    quotas = f"{testbed.objects}/resourcequotas"
    admin.create(quotas, {"metadata": {"name": "team"}, "spec": {"hard": {"pods": "1"}}})
    until("the quota's usage", lambda: admin.get(f"{quotas}/team")["status"].get("used"))


@contextmanager
def _team_policy(testbed: Testbed) -> Iterator[None]:
    """Provide a policy that requires the label ``team``. It has no effect until it is bound."""
    pods = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    validation = {"expression": "'team' in object.metadata.labels", "message": "every pod needs the label team"}
    spec = {"matchConstraints": {"resourceRules": [pods]}, "validations": [validation]}
    admin = testbed.node.admin
    admin.create(f"{_ADMISSION}/validatingadmissionpolicies", {"metadata": {"name": _POLICY}, "spec": spec})
    try:
        yield
    finally:
        admin.delete(f"{_ADMISSION}/validatingadmissionpolicybindings/{_POLICY}")
        admin.delete(f"{_ADMISSION}/validatingadmissionpolicies/{_POLICY}")


def _enforce_team_policy(testbed: Testbed) -> None:
    namespace = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": testbed.namespace}}}
    spec = {"policyName": _POLICY, "validationActions": ["Deny"], "matchResources": namespace}
    admin = testbed.node.admin
    admin.create(f"{_ADMISSION}/validatingadmissionpolicybindings", {"metadata": {"name": _POLICY}, "spec": spec})
    pod = {"metadata": {"name": "trial", "labels": {"app": "trial"}}, "spec": pod_spec(container("app"))}

    def is_enforced() -> bool:
        try:
            admin.create(f"{testbed.objects}/pods?dryRun=All", pod)
        except ApiSaidError as error:
            return _POLICY in str(error)
        return False

    until("the policy to be enforced", is_enforced, every=POLL)


def _manage_images(testbed: Testbed, *words: str) -> None:
    testbed.node.run("ctr", f"--address={_NODE.socket}", "--namespace=k8s.io", "images", *words)


@contextmanager
def _empty_registry(testbed: Testbed) -> Iterator[None]:
    """Provide a registry that responds with 404 to every request, and a node that has cached one of its images."""
    testbed.load(_WEB.runtime)
    _manage_images(testbed, "tag", image_name(_WEB.runtime), _IMAGE)
    folder = testbed.node.folder / "registry"
    folder.mkdir()
    server = ("busybox", "httpd", "-f", "-p", _REGISTRY, "-h", str(folder))
    with testbed.node.running("registry", "env", "--default-signal=INT", *server):  # a background job ignores SIGINT
        yield


def _remove_cached_image(testbed: Testbed) -> None:
    _manage_images(testbed, "remove", _IMAGE)


def _delete(path: str) -> Change:
    return lambda testbed: testbed.node.admin.delete(f"{testbed.objects}/{path}")


def _configure(**variables: str) -> Change:
    """Return a change of the frontend's variables, which only new pods read."""

    def change(testbed: Testbed) -> None:
        testbed.node.admin.patch(f"{testbed.objects}/configmaps/{FRONTEND}", {"data": variables})

    return change


_stall_migration = _configure(WAIT="3600")


def _wait_for_warnings(testbed: Testbed, *reasons: str) -> None:
    def have_occurred() -> bool:
        events = testbed.node.admin.items(f"{testbed.objects}/events?fieldSelector=type=Warning")
        return {event["reason"] for event in events}.issuperset(reasons)

    until(f"the events {', '.join(reasons)}", have_occurred, every=POLL)


def _add_failing_neighbours(testbed: Testbed) -> None:
    admin = testbed.node.admin
    for name, service in _NEIGHBOURS.items():
        admin.create(f"{testbed.objects}/configmaps", {"metadata": {"name": name}})
        admin.create(testbed.deployments, deployment(name, service, resolver(testbed.namespace)))
    _wait_for_warnings(testbed, "ErrImageNeverPull", "FailedScheduling", "FailedCreate", "FailedMount")


def _exceed_quota_briefly(testbed: Testbed) -> None:
    """Leave Warning events on the frontend's own ReplicaSet, from a problem that is fixed before the fault."""
    _add_quota(testbed)
    delete_pod(testbed)
    _wait_for_warnings(testbed, "FailedCreate")
    testbed.node.admin.delete(f"{testbed.objects}/resourcequotas/team")
    testbed.wait_for_rollout(FRONTEND)
    _stall_migration(testbed)


def _scenario(
    name: str, cause: CauseCode, web: Service, before: Change, *fixtures: Fixture, during: Change | None = None
) -> Scenario:
    case = Case(
        "evict", "weak", _EVICTION, ["failed"], "nothing", failed=["web"], causes=[cause], before=before, during=during
    )
    if web is _WITH_MIGRATION:
        case = replace(case, mentions=["init container migrate"])
    return Scenario(name, {"web": web}, [case], fixtures, needs="nothing", rate=2)


SCENARIOS = (
    _scenario("old-events", CauseCode.UNKNOWN, _WITH_MIGRATION, _exceed_quota_briefly),
    _scenario("neighbours", CauseCode.UNKNOWN, _WITH_MIGRATION, _stall_migration, during=_add_failing_neighbours),
    _scenario("no-room", CauseCode.NO_ROOM, _WITH_GPU, _lose_gpu, _two_gpus),
    _scenario("quota", CauseCode.QUOTA, _WEB, _add_quota),
    _scenario("admission", CauseCode.ADMISSION, _WEB, _enforce_team_policy, _team_policy),
    _scenario("no-image", CauseCode.MISSING_IMAGE, _FROM_REGISTRY, _remove_cached_image, _empty_registry),
    _scenario("no-secret", CauseCode.MISSING_CONFIG, replace(_WEB, secret={"TOKEN": "1"}), _delete("secrets/web")),
    _scenario(
        "no-config-map", CauseCode.MISSING_CONFIG, replace(_WEB, files={"a": ""}), _delete("configmaps/web-files")
    ),
    _scenario("crash-loop", CauseCode.CRASH_LOOP, _WEB, _configure(FLAW="checks-redis-at-start")),
    _scenario("never-ready", CauseCode.READINESS_PROBE, _WEB, _configure(WARM_UP="3600")),
)
