"""A namespace on a real cluster with a target for every fault, and a release limited to the chart's permissions."""

import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from simian_army.agent.client import AgentClient
from simian_army.app.context import open_context, read_config
from simian_army.app.watchdog_process import run_watchdog
from simian_army.config.compared_settings import compared_settings
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.faults.kubernetes.latency.proxy_pods import READY_WITHIN
from simian_army.platforms.kubernetes.api.kinds import find_kind
from simian_army.recovery.watchdog.service import WatchdogService
from tests.helm.chart import FULL, HOME, WHO, Atom, Obj, granted, of_kind, refused, unused
from tools.cluster import world
from tools.cluster.fleet import Fleet
from tools.cluster.plane import Cluster
from tools.cluster.process import Part
from tools.cluster.waiting import BUSY, until
from tools.command import Done, run_simian

SPACE = "granted"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
HOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
ROLE = "role-test"
ZONE = "topology.kubernetes.io/zone"
NODES = [f"{SPACE}-{number}" for number in range(1, 7)]
CHAINS = 4  # more than are read one by one
CONTAINER = {"name": "app", "image": "example.invalid/app:1"}


@dataclass(frozen=True)
class Shop:
    """The namespace, and the folder with the configuration that the chart rendered."""

    cluster: Cluster
    folder: Path

    @property
    def config(self) -> Path:
        return self.folder / "simian.yaml"

    def install(self, objects: list[Obj]) -> None:
        """Create the Roles and bindings of a release, and write its configuration for processes outside the cluster."""
        (found,) = of_kind(objects, "ConfigMap")
        text = found["data"]["simian.yaml"].replace("context: in-cluster", f"context: {self.cluster.context}")
        self.config.write_text(text.replace("/var/lib/simian-army", str(self.folder)))
        for one in of_kind(objects, "Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding"):
            space = one["metadata"].get("namespace")
            path = f"{RBAC}/namespaces/{space}" if space else RBAC
            self.cluster.admin.create(f"{path}/{one['kind'].lower()}s", one)

    def kubeconfig(self, account: str) -> str:
        """Return the kubeconfig of the agent, the watchdog or the leaver."""
        api = self.cluster.service_account(HOME, f"{FULL}-{account}")
        return str(self.cluster.kubeconfig_with(self.folder / f"{account}.kubeconfig", api))

    def simian(self, account: str, *words: str) -> Done:
        """Run ``simian WORDS`` with that account; the caller looks at the exit code."""
        return run_simian(*words, "-c", str(self.config), cwd=self.folder, KUBECONFIG=self.kubeconfig(account))

    @contextmanager
    def agent(self) -> Iterator[Part]:
        """Run the agent as a process of its own."""
        part = Fleet(self.folder, Path(self.kubeconfig("agent"))).start()
        try:
            leases = f"/apis/coordination.k8s.io/v1/namespaces/{HOME}/leases"
            holder = f"/{part.pid}/"
            until("the agent to lead", lambda: holder in str(list(self.cluster.admin.items(leases))))
            yield part
        finally:
            part.stop()

    @contextmanager
    def watchdog(self) -> Iterator[WatchdogService]:
        """Run the watchdog in a thread."""
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("KUBECONFIG", self.kubeconfig("watchdog"))
            with run_watchdog(read_config(self.config), until_idle=False) as watchdog:
                patch.undo()
                thread = threading.Thread(target=watchdog.run, daemon=True)
                thread.start()
                try:
                    yield watchdog
                finally:
                    watchdog.stopping.set()
                    thread.join()

    def inject(self, monkeys: Iterable[str], *, without_effect: Iterable[str] = ()) -> None:
        """Have the agent run each monkey once. Its fault must take effect, unless it is one ``without_effect``."""
        loaded = read_config(self.config)
        with open_context(loaded) as context:
            settings = compared_settings(loaded).digests
            client = AgentClient(context.ledger, context.event_factory, context.clock, settings)
            for monkey in monkeys:
                request = client.request("once", monkey)

                def answer(request: AuditEvent = request) -> list[AuditEvent]:
                    return [one for one in client.answers(request) if one.phase in (Phase.CLOSED, Phase.SKIPPED)]

                (done,) = until(f"{monkey} to run", answer, READY_WITHIN + BUSY)
                events = list(context.ledger.query(run=done.run))
                assert done.phase is Phase.CLOSED and done.data.get("code", 0) == 0, (monkey, events, self.logs())
                targets = {one.target for one in events if one.phase is Phase.INJECTED}
                effect = Phase.NO_EFFECT if monkey in without_effect else Phase.OBSERVED

                def affected(run: str = done.run, effect: Phase = effect) -> set[str]:
                    return {one.target for one in context.ledger.query(run=run) if one.phase is effect}

                until(f"the effect of {monkey}", lambda targets=targets, seen=affected: seen() == targets)  # type: ignore[misc]

    def marked(self) -> list[str]:
        """Return the names of all objects with the label of a held fault."""
        core = ("pods", "configmaps", "secrets", "services")
        paths = [f"/api/v1/namespaces/{SPACE}/{kind}" for kind in core]
        for group, kind in (("apps", "deployments"), ("apps", "statefulsets"), ("batch", "jobs")):
            paths.append(f"/apis/{group}/v1/namespaces/{SPACE}/{kind}")
        paths += [f"/apis/networking.k8s.io/v1/namespaces/{SPACE}/networkpolicies", "/api/v1/nodes"]
        paths += [find_kind(kind).path(SPACE) for kind in ("virtualservice", "backendtrafficpolicy")]
        return [name for path in paths for name in self._names(f"{path}?labelSelector=simian-army/held")]

    def records(self) -> list[str]:
        """Return the names of the records of held faults."""
        return self._names(f"/api/v1/namespaces/{HOME}/secrets?labelSelector=simian-army/record")

    def leftovers(self) -> list[str]:
        """Return the names of everything that faults, agents and watchdogs might leave."""
        paths = [f"/api/v1/namespaces/{space}/{kind}" for space in (HOME, SPACE) for kind in ("configmaps", "secrets")]
        paths += [f"/apis/coordination.k8s.io/v1/namespaces/{HOME}/leases"]
        paths += [f"/apis/networking.k8s.io/v1/namespaces/{SPACE}/networkpolicies"]
        return [name for path in paths for name in self._names(path)]

    def _names(self, path: str) -> list[str]:
        return [one["metadata"]["name"] for one in self.cluster.admin.items(path)]

    def unused(self, objects: list[Obj], since: int, account: str) -> set[Atom]:
        """Return the rights that an account was granted and did not use; a call that was refused fails the test.

        Only planned runs need ``watch``, and these here are requested.
        """
        user = f"system:serviceaccount:{HOME}:{FULL}-{account}"
        calls = [call for call in self.cluster.calls(since) if call.user == user]
        assert refused(calls) == []
        rights = {atom for atom in granted(objects, f"{FULL}-{account}") if atom[4] != "watch"}
        return unused(rights, calls)

    def logs(self) -> str:
        return Fleet(self.folder, self.folder).logs()


@contextmanager
def open_shop(cluster: Cluster, folder: Path) -> Iterator[Shop]:
    """Create the namespace with its nodes and targets, and delete all of it in the end."""
    for name in (HOME, SPACE):
        cluster.namespace(name, {"simian-army/chaos": "enabled"} if name == SPACE else {})
    try:
        for name in NODES:
            cluster.admin.create("/api/v1/nodes", world.node(name, {ROLE: SPACE, ZONE: name}))
        for path, obj in _targets():
            cluster.admin.create(path, obj)
        for number in range(CHAINS):
            _chain(cluster, number)
        until("all pods to run", lambda: _all_run(cluster), 90)
        (replicas,) = cluster.admin.items(f"/apis/apps/v1/namespaces/{SPACE}/replicasets?labelSelector=app=tall-0")
        # its owners are read one by one, since no other Secret has any
        secret = {"metadata": {"name": "creds", "ownerReferences": [_owner("ReplicaSet", replicas)]}}
        cluster.admin.create(f"/api/v1/namespaces/{SPACE}/secrets", {**secret, "stringData": {"a": "canary-7"}})
        yield Shop(cluster, folder)
    finally:
        cluster.admin.delete(f"{HOOKS}/{SPACE}")
        for account in WHO:
            for kind in ("clusterroles", "clusterrolebindings"):
                cluster.admin.delete(f"{RBAC}/{kind}/{HOME}-{FULL}-{account}")
        cluster.remove_namespace(HOME)
        cluster.remove_namespace(SPACE, wait=True)
        for name in NODES:  # last: pods on a node that is gone stay for most of a minute
            cluster.admin.delete(f"/api/v1/nodes/{name}")


def _targets() -> Iterator[tuple[str, Obj]]:
    core = f"/api/v1/namespaces/{SPACE}"
    apps = f"/apis/apps/v1/namespaces/{SPACE}"
    yield f"{apps}/deployments", workload("Deployment", "web", replicas=4)
    yield f"{apps}/statefulsets", workload("StatefulSet", "db", replicas=3, serviceName="db")
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claims = [{"metadata": {"name": "data"}, "spec": claim}]  # conformity lists volumes only if a workload uses some
    yield f"{apps}/statefulsets", workload("StatefulSet", "archive", replicas=0, volumeClaimTemplates=claims)
    yield f"{apps}/daemonsets", workload("DaemonSet", "logs")
    yield f"{core}/configmaps", {"kind": "ConfigMap", "metadata": {"name": "conf"}, "data": {"a": "1"}}
    alias = {"type": "ExternalName", "externalName": "bank.example"}
    yield f"{core}/services", {"kind": "Service", "metadata": {"name": "bank"}, "spec": alias}
    mail = {"type": "ExternalName", "externalName": "mail.example"}
    yield f"{core}/services", {"kind": "Service", "metadata": {"name": "mail"}, "spec": mail}
    front = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
    yield f"{core}/services", {"kind": "Service", "metadata": {"name": "front"}, "spec": front}
    manual = {"ports": [{"port": 5432}]}  # EndpointSlices are listed only if selectors leave a doubt
    yield f"{core}/services", {"kind": "Service", "metadata": {"name": "primary"}, "spec": manual}
    called = {"selector": {"app": "hook"}, "ports": [{"port": 443}]}
    yield f"{core}/services", {"kind": "Service", "metadata": {"name": "hook"}, "spec": called}
    client = {"service": {"namespace": SPACE, "name": "hook"}}
    hook = {"name": "hook.shop.example", "clientConfig": client, "sideEffects": "None", "rules": []}
    hook |= {"admissionReviewVersions": ["v1"], "failurePolicy": "Ignore"}
    yield HOOKS, {"kind": "ValidatingWebhookConfiguration", "metadata": {"name": SPACE}, "webhooks": [hook]}
    nowhere = {"nodeSelector": {ROLE: "nowhere"}, "restartPolicy": "Never", "containers": [CONTAINER]}
    job = {"completions": 2, "template": {"metadata": {"labels": {"app": "work"}}, "spec": nowhere}}
    yield f"/apis/batch/v1/namespaces/{SPACE}/jobs", {"kind": "Job", "metadata": {"name": "work"}, "spec": job}


def workload(kind: str, name: str, **more: Any) -> Obj:
    """Return a workload whose pods run on the nodes of the shop."""
    spec = {"nodeSelector": {ROLE: SPACE}, "containers": [CONTAINER], "terminationGracePeriodSeconds": 1}
    template = {"metadata": {"labels": {"app": name}}, "spec": spec}
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template, **more}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def _chain(cluster: Cluster, number: int) -> None:
    """Create a pod whose owners, one above the other, are of every kind that makes pods."""
    name = f"tall-{number}"
    template: Obj = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [CONTAINER]}}
    pods = {"selector": {"matchLabels": {"app": name}}, "template": template}
    once = {"metadata": {"labels": {"app": "none"}}, "spec": {"restartPolicy": "Never", "containers": [CONTAINER]}}
    job = {"suspend": True, "template": once}
    nowhere = {**template, "spec": {**template["spec"], "nodeSelector": {ROLE: "nowhere"}}}
    owners: list[Obj] = []
    for group, kind, spec in (
        ("batch", "CronJob", {"schedule": "0 0 1 1 *", "suspend": True, "jobTemplate": {"spec": job}}),
        ("batch", "Job", job),
        ("apps", "DaemonSet", {**pods, "template": nowhere}),
        ("apps", "StatefulSet", {**pods, "replicas": 0, "serviceName": "none"}),
        ("apps", "Deployment", {**pods, "replicas": 1}),
    ):
        body = {"kind": kind, "metadata": {"name": name, "ownerReferences": owners}, "spec": spec}
        path = f"/apis/{group}/v1/namespaces/{SPACE}/{kind.lower()}s"
        owners = [_owner(kind, cluster.admin.create(path, {"apiVersion": f"{group}/v1", **body}), group)]


def _owner(kind: str, obj: Obj, group: str = "apps") -> Obj:
    about = {key: obj["metadata"][key] for key in ("name", "uid")}
    return {"apiVersion": f"{group}/v1", "kind": kind, "controller": True, **about}


def _all_run(cluster: Cluster) -> bool:
    pods = [pod for pod in cluster.pods(SPACE) if pod["metadata"]["labels"].get("app") != "work"]
    return len(pods) >= 4 + 3 + len(NODES) + CHAINS and all(pod["status"].get("phase") == "Running" for pod in pods)
