"""Manage a fault's proxy pods: start them, send them heartbeats, end the fault, and read their measurements."""

import threading
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any

import msgspec

from simian_army.core.model.entities import Fault, Json, Mark, Target
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.model.kubernetes.rules import parse_quantity
from simian_army.core.model.marks import CREATED_FOR, created_object_name, to_text
from simian_army.core.model.targets import OPT_OUT
from simian_army.core.plugins.ports.kubernetes import KubernetesNearPort, KubernetesProxyPodPort
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.errors import PlatformError, Refused, SimianError
from simian_army.core.util.values import Value, replace
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.created_object import MANAGED
from simian_army.faults.kubernetes.common.objects import is_terminating, items_at, value_at
from simian_army.faults.kubernetes.common.pods import is_ready, pod_user
from simian_army.faults.kubernetes.latency.proxy_manifests import (
    CONTROLLER,
    COUNT,
    TAKEN_LABELS,
    ProxyPodPlan,
    deployment,
    disruption_budget,
    pod_of,
    spec_of,
)
from simian_army.platforms.kubernetes.objects.pod_states import waiting_reason
from simian_army.sidecar.proxy_pod.ending import parse_time
from simian_army.sidecar.proxy_pod.messages import CONFIRMED, DELAY_UNTIL, ENDING, ProxiedPort, ProxySpec, ProxyStatus

LABEL = "simian-army/proxies"
"""The fallback label key for selecting proxy pods.

Proxy pods normally reuse the label keys of the target Service's selector. This key is used if that is not possible.
"""

PERMISSIONS_TO_END = (*allow("list,patch", "pods"), *allow("get", "pods/log"))
PERMISSIONS = (
    *PERMISSIONS_TO_END,
    *allow("create", "pods"),
    *allow("create", "poddisruptionbudgets.policy"),
    *allow("get,create", "deployments.apps"),
    *allow("list", "resourcequotas"),
)
"""The permissions that the agent needs to run proxy pods. The pods themselves need no API access.

Ending a fault requires only the subset in ``PERMISSIONS_TO_END``.
"""

READY_WITHIN = 60.0
"""The maximum time to wait for both proxy pods to become ready, in seconds.

A node may have to pull the image first, but a pod that cannot start should not use up the whole hold.
"""

LAST_MEASUREMENT = 10.0
"""Seconds to wait for the final latency measurement after a fault ends."""

REVERT_SECONDS = 5.0
"""How long a revert may take to reach all connections, in seconds.

In this time, kube-proxy must pick up the restored Service, and the kubelet must notify the proxy pods. If the fault's
deadline arrives first, the proxy pods end the fault themselves, which may close connections.
"""

_LAST_SECONDS = 2.0  # with less time than this left, injecting the fault is pointless
# seconds between polls of starting pods
_FIRST_PAUSE = 0.05
_LONGEST_PAUSE = 1.0


_statuses = create_decoder(ProxyStatus)


class Reports(Value):
    """The combined status of a fault's proxy pods.

    ``problem`` is the error message if a pod's status could not be read. ``awaited`` is True while we are waiting for
    the final latency measurement. ``delay_until`` is when deferred toxics end, once they have been requested.
    ``are_notified`` is True if every pod has been told that the fault has ended.
    """

    ready: int = 0
    spec: ProxySpec | None = None
    statuses: tuple[ProxyStatus, ...] = ()
    problem: str = ""
    awaited: bool = False
    delay_until: datetime | None = None
    are_notified: bool = False

    @property
    def is_waiting(self) -> bool:
        """True if the fault's toxics are deferred, and a proxy pod has not applied them yet."""
        if self.spec is None or self.spec.deferred is None:
            return False
        return self.delay_until is None or any(status.state == "waiting" for status in self.statuses)


def new_selector(fault: Fault, now: datetime, keys: Iterable[str] = ()) -> dict[str, str]:
    """Return a Service selector that sends traffic to a new fault's proxy pods.

    Each fault uses a unique label value to avoid selecting an earlier fault's proxy pods, which can linger for minutes.

    The new selector reuses the original selector's label keys (``keys``), so that the Service can safely be redeployed
    during the fault. `kubectl apply`, Helm 3 and Argo CD merge selectors instead of replacing them. With the same keys,
    a redeployment simply restores the original values. A new key would be left behind, and the Service would match no
    pods.
    """
    value = f"{created_object_name(fault)}-{int(now.timestamp()):x}"
    return dict.fromkeys([key for key in keys if key not in TAKEN_LABELS] or [LABEL], value)


class ProxyPods(Value):
    """Manages the toxiproxy pods through which a latency fault routes traffic. They run in the target's namespace."""

    port: KubernetesProxyPodPort
    fault: Fault
    selector: Mapping[str, str]

    def try_start(self, tolerations: Sequence[Json]) -> None:
        """Check with a dry run that the server would accept the pods, and that they are within quota.

        Raises:
            Refused: the pods would be rejected, or the fault's duration is too short for them to start.
        """
        if (hold := self.fault.hold.total_seconds()) <= REVERT_SECONDS + _LAST_SECONDS:
            problem = "which does not leave enough time to start the proxy pods and revert the fault"
            raise Refused(f"{self.fault.target}: `hold` is {hold:g} s, {problem}; set `hold` to at least 30s")
        metadata = {**self._place(created_object_name(self.fault)), "annotations": {}}
        spec = ProxySpec((ProxiedPort("any", 1024, ""),), (), until=self.port.clock.now(), seconds=0)
        manifest = self._deployment(metadata, ProxyPodPlan(spec, {}, tolerations=tolerations))
        self.port.try_create("deployment", manifest)
        pod = pod_of(manifest)  # limits and many policies apply only to pods, which the controller creates later
        self.port.try_create("pod", pod)
        expect_room(self.port, self.fault.target.scope, pod["spec"], COUNT)

    def start(self, owner: Json, mark: Mark, plan: ProxyPodPlan) -> None:
        """Create the pods and wait until all are ready. Kubernetes deletes them when ``owner`` is deleted.

        Raises:
            Refused: the pods are not ready within a minute; the caller must delete ``owner``.
        """
        metadata = self._metadata(owner, mark)
        self.port.create("poddisruptionbudget", disruption_budget(metadata, self.selector))
        self.port.create("deployment", self._deployment(metadata, plan))
        end = mark.deadline - timedelta(seconds=REVERT_SECONDS)
        left = (end - self.port.clock.now()).total_seconds() - _LAST_SECONDS
        self._wait_until_ready(str(metadata["name"]), max(0, min(READY_WITHIN, left)))
        if self.port.clock.now() >= end:
            raise Refused(f"{self.fault.target}: the fault's deadline passed before the proxy pods were ready")

    def confirm(self) -> None:
        """Send a heartbeat to the pods, which end the fault if the heartbeats stop.

        Raises:
            SimianError: a pod could not be annotated.
        """
        pods = self._pods()
        errors = self._annotate(CONFIRMED, pods)
        if until := _delay_until(pods):  # a replacement for a lost proxy pod does not know of the delay yet
            errors += self._annotate(DELAY_UNTIL, [pod for pod in pods if not _annotation(pod, DELAY_UNTIL)], until)
        if errors:
            raise errors[0]

    def start_delay(self, until: datetime) -> None:
        """Make the pods apply their deferred toxics until this time.

        Raises:
            SimianError: a pod could not be annotated.
        """
        if errors := self._annotate(DELAY_UNTIL, self._pods(), until):
            raise errors[0]

    def names(self) -> set[str]:
        """Return the names of the pods that still exist, including terminating ones."""
        return {pod["metadata"]["name"] for pod in self._all_pods()}

    def read(self) -> Reports:
        """Return the pods' current status reports."""
        return self._read(self._pods())

    def end(self, mark: Mark) -> Reports:
        """Notify the proxy pods that the Service has stopped routing to them, and return their status reports.

        Each pod is notified only once. Another process may be reverting the same fault and may already have deleted the
        pods, so reports are collected from terminating pods too.
        """
        pods = [pod for pod in self._all_pods() if _annotation(pod, CREATED_FOR) == to_text(mark)]
        to_notify = [pod for pod in pods if not _annotation(pod, ENDING) and not is_terminating(pod)]
        errors = self._annotate(ENDING, to_notify)
        reports = self._read(pods)
        # A pod that was notified long ago and has not measured since never will.
        is_recent = len(errors) < len(to_notify) or any(self._is_recent(_annotation(pod, ENDING)) for pod in pods)
        measuring = any(status.before and not status.after for status in reports.statuses)
        return replace(reports, awaited=is_recent and measuring, are_notified=not errors)

    def _deployment(self, metadata: Json, plan: ProxyPodPlan) -> dict[str, Any]:
        plan = replace(plan, user=pod_user(self.port, self.fault.target.scope))
        return deployment(metadata, self.selector, plan, self.port.proxy_pod_settings())

    def _metadata(self, owner: Json, mark: Mark) -> dict[str, Any]:
        # includes part of the owner's uid, because an earlier fault's pods may still exist
        uid = str(owner["metadata"]["uid"])
        name = created_object_name(self.fault)
        reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": owner["metadata"]["name"]}
        return {
            **self._place(f"{name}-{uid[:5]}"),
            "annotations": {CREATED_FOR: to_text(mark)},
            "ownerReferences": [{**reference, "uid": uid}],
        }

    def _place(self, name: str) -> dict[str, Any]:
        labels = {**MANAGED, **self.selector, OPT_OUT: "true"}
        return {"name": name, "namespace": self.fault.target.scope, "labels": labels}

    def _wait_until_ready(self, name: str, seconds: float) -> None:
        clock = self.port.clock
        pause = _FIRST_PAUSE
        deadline = clock.monotonic() + seconds
        while True:
            if reason := self.port.reason_to_stop():
                raise Refused(f"{self.fault.target}: proxy pod startup was cancelled: {reason}")
            pods = [pod for pod in self._pods() if str(pod["metadata"]["name"]).startswith(f"{name}-")]
            if sum(map(is_ready, pods)) >= COUNT:
                return
            if clock.monotonic() >= deadline:
                problems = "; ".join(dict.fromkeys(self._problems(name, pods))) or "the cause is unknown"
                ready = f"{sum(map(is_ready, pods))} of {COUNT} proxy pods were ready after {seconds:.0f} s"
                raise Refused(f"{self.fault.target}: {ready}: {problems}")
            clock.wait(threading.Event(), pause)
            pause = min(2 * pause, _LONGEST_PAUSE)

    def _problems(self, name: str, pods: Sequence[Json]) -> Iterator[str]:
        """Yield the reasons why the proxy pods are not ready, as reported by Kubernetes or by the pods themselves."""
        if len(pods) < COUNT:
            made: Json = {}
            with suppress(SimianError):  # without permission to read it, the other problems are still useful
                made = self.port.find_by_name("deployment", self.fault.target.scope, name) or {}
            conditions = items_at(made, ("status", "conditions"))
            yield from (str(found.get("message")) for found in conditions if found.get("type") == "ReplicaFailure")
        for pod in pods:
            if not is_ready(pod):
                reports = self._read([pod])
                yield waiting_reason(pod) or "".join(status.why for status in reports.statuses) or reports.problem

    def _pods(self) -> list[dict[str, Any]]:
        return [pod for pod in self._all_pods() if not is_terminating(pod)]

    def _all_pods(self) -> Sequence[dict[str, Any]]:
        if not self.selector:  # an empty selector would match every pod in the namespace
            return ()
        query = selector_to_query({"matchLabels": self.selector})
        return self.port.list_namespace("pod", self.fault.target.scope, query)

    def _read(self, pods: Sequence[Json]) -> Reports:
        statuses = list[ProxyStatus]()
        problem = ""
        for pod in pods:
            try:
                line = self.port.last_log_line(_target(pod), CONTROLLER)
            except PlatformError as error:
                problem = str(error)
                continue
            with suppress(msgspec.DecodeError):  # nothing is logged yet
                statuses.append(_statuses.decode(line))
        specs = filter(None, map(spec_of, pods))
        ready = sum(map(is_ready, pods))
        return Reports(ready, next(specs, None), tuple(statuses), problem, delay_until=_delay_until(pods))

    def _annotate(self, annotation: str, pods: Sequence[Json], time: datetime | None = None) -> list[SimianError]:
        """Annotate each pod with a time, by default the current one, and return any errors."""
        value = time.isoformat() if time else self.port.clock.now().isoformat(timespec="seconds")
        path = f"/metadata/annotations/{annotation.replace('/', '~1')}"
        operation = {"op": "add", "path": path, "value": value}
        results = self.port.patch_all([(_target(pod), [operation]) for pod in pods]) if pods else ()
        return [result for result in results if isinstance(result, SimianError)]

    def _is_recent(self, time: str) -> bool:
        """Return whether a pod that was notified of the fault's end at ``time`` may still be measuring latency.

        After the notification, a pod has ``LAST_MEASUREMENT`` seconds to report its final measurement.
        """
        notified = parse_time(time)
        return notified is not None and 0 <= (self.port.clock.now() - notified).total_seconds() < LAST_MEASUREMENT


def _annotation(pod: Json, name: str) -> str:
    return str(value_at(pod, ("metadata", "annotations", name)) or "")


def _delay_until(pods: Sequence[Json]) -> datetime | None:
    times = [parse_time(_annotation(pod, DELAY_UNTIL)) for pod in pods]
    return min(filter(None, times), default=None)


def _target(pod: Json) -> Target:
    metadata = pod["metadata"]
    return Target(
        platform="kubernetes",
        kind="pod",
        id=metadata["uid"],
        name=metadata["name"],
        scope=metadata["namespace"],
        group="",
        created=None,
        labels={},
    )


_OTHER_PODS = frozenset({"BestEffort", "Terminating"})
"""Quota scopes that never match the proxy pods, which have resource requests and no deadline."""


def expect_room(port: KubernetesNearPort, namespace: str, spec: Json, count: int) -> None:
    """Check that the namespace's ResourceQuotas leave room for ``count`` more pods with this spec.

    Every container in ``spec`` must set requests and limits.

    A dry run of the Deployment is not enough, because the API server enforces these quotas only when it creates the
    pods. Quotas for priority classes are ignored, because the pods' class is not known until they are created.

    Raises:
        Refused: a quota would be exceeded. The message names each such quota.
    """
    needed = {name: amount * count for name, amount in _needs(spec).items()}
    problems = [
        problem for quota in port.list_namespace("resourcequota", namespace) for problem in _problems(quota, needed)
    ]
    if problems:
        advice = "raise the quota or free up resources"
        raise Refused(f"{namespace} has insufficient quota for {count} proxy pods: {'; '.join(problems)}; {advice}")


def _problems(quota: Json, needed: dict[str, Decimal]) -> Iterator[str]:
    if value_at(quota, ("spec", "scopeSelector")) or not _OTHER_PODS.isdisjoint(
        value_at(quota, ("spec", "scopes")) or ()
    ):
        return
    limits = value_at(quota, ("status", "hard")) or {}
    used = value_at(quota, ("status", "used")) or {}
    for name, limit in limits.items():
        if name in needed and parse_quantity(used.get(name, "0")) + needed[name] > parse_quantity(limit):
            yield f"ResourceQuota {quota['metadata']['name']}: {used.get(name, 0)} of {limit} {name} are used"


def _needs(spec: Json) -> dict[str, Decimal]:
    """Return one pod's quota usage, by resource name."""
    needs = defaultdict[str, Decimal](Decimal)
    needs["pods"] = needs["count/pods"] = Decimal(1)
    for container in (*items_at(spec, ("initContainers",)), *items_at(spec, ("containers",))):
        for kind, prefixes in (("requests", ("", "requests.")), ("limits", ("limits.",))):
            for resource, amount in (value_at(container, ("resources", kind)) or {}).items():
                for prefix in prefixes:
                    needs[f"{prefix}{resource}"] += parse_quantity(amount)
    return needs
