"""Enforce RBAC rules on the embedded cluster, which otherwise allows everything."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import NamedTuple

import pytest

from simian_army.embedded.kube import server
from simian_army.embedded.kube.errors import ApiError
from simian_army.embedded.kube.request import Request
from tests.stories.shop import Json, Shop

Roles = Mapping[str, Sequence[Json]]

READ = ["get", "list", "watch"]
WRITE = [*READ, "create", "update", "patch", "delete"]
VERBS = {"POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}


def rule(group: str, resources: str, verbs: Sequence[str]) -> Json:
    return {"apiGroups": [group], "resources": resources.split(), "verbs": verbs}


EDIT = [
    rule("", "pods services configmaps secrets events persistentvolumeclaims serviceaccounts", WRITE),
    rule("", "pods/log namespaces limitranges resourcequotas endpoints", READ),
    rule("apps", "deployments replicasets statefulsets daemonsets", WRITE),
    rule("batch", "jobs cronjobs", WRITE),
    rule("autoscaling", "horizontalpodautoscalers", WRITE),
    rule("policy", "poddisruptionbudgets", WRITE),
    rule("networking.k8s.io", "ingresses networkpolicies", WRITE),
    rule("discovery.k8s.io", "endpointslices", READ),
]
"""A subset of the built-in ClusterRole ``edit``."""

DEVELOPER: Roles = {"shop": EDIT}

PRIORITY_CLASS_API = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "priorityclasses.scheduling.k8s.io"},
    "spec": {
        "group": "scheduling.k8s.io",
        "scope": "Cluster",
        "names": {"plural": "priorityclasses", "kind": "PriorityClass"},
        "versions": [{"name": "v1", "served": True, "storage": True}],
    },
}
"""Real clusters have this API built in. Without it, a client would never find out that it may not list the classes."""


class Access(NamedTuple):
    """The attributes of a request that RBAC decides on."""

    verb: str
    group: str
    resource: str
    namespace: str = ""
    name: str = ""


@contextmanager
def restricted_to(shop: Shop, roles: Roles) -> Iterator[None]:
    """Allow HTTP clients only these rules, by namespace; ``""`` is cluster-wide. ``shop`` stays the administrator."""
    if not shop.server.cluster.kinds.named("PriorityClass"):
        shop.create(PRIORITY_CLASS_API)
    answer = shop.server.answer
    watch = server.watch

    def restricted_answer(request: Request) -> tuple[int, Json | str]:
        if "host" not in request.headers or not (access := _access_of(request)):
            return answer(request)
        if access.group == "authorization.k8s.io":
            return 201, {**request.object(), "status": _review(roles, request.object()["spec"])}
        try:
            _authorize(roles, access)
        except ApiError as error:
            return error.code, error.status()
        return answer(request)

    def restricted_watch(cluster, where, *more):
        _authorize(roles, Access("watch", where.resource.group, where.resource.plural, where.namespace))
        return watch(cluster, where, *more)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(shop.server, "answer", restricted_answer)
        patch.setattr(server, "watch", restricted_watch)
        yield


def _rules(roles: Roles, namespace: str) -> list[Json]:
    return [*roles.get("", ()), *roles.get(namespace, ())]


def _allows(roles: Roles, access: Access) -> bool:
    return any(
        access.verb in each["verbs"]
        and access.group in each["apiGroups"]
        and access.resource in each["resources"]
        and access.name in each.get("resourceNames", [access.name])
        for each in _rules(roles, access.namespace)
    )


def _authorize(roles: Roles, access: Access) -> None:
    if not _allows(roles, access):
        raise ApiError(403, "Forbidden", f"{access.resource} is forbidden: the user cannot {access.verb} it", {})


def _review(roles: Roles, spec: Json) -> Json:
    """Return the status of a SelfSubjectAccessReview or SelfSubjectRulesReview."""
    if wanted := spec.get("resourceAttributes"):
        resource = "/".join(filter(None, (wanted["resource"], wanted.get("subresource"))))
        place = (wanted.get("namespace", ""), wanted.get("name", ""))
        return {"allowed": _allows(roles, Access(wanted["verb"], wanted.get("group", ""), resource, *place))}
    return {"resourceRules": _rules(roles, spec["namespace"]), "incomplete": False}


def _access_of(request: Request) -> Access | None:
    """Return None for discovery. As in a real server, the resource need not exist, and a namespace is its own scope."""
    steps = request.path.strip("/").split("/")
    group, rest = ("", steps[2:]) if steps[0] == "api" else ("".join(steps[1:2]), steps[3:])
    if not rest:
        return None
    namespace = "".join(rest[1:2]) if rest[0] == "namespaces" else ""
    plural, name, sub = [*(rest[2:] if namespace and rest[2:] else rest), "", ""][:3]
    verb = VERBS.get(request.method) or ("get" if name else "list")
    return Access(verb, group, f"{plural}/{sub}" if sub else plural, namespace, name)
