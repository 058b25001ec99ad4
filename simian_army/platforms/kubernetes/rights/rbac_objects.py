"""Generate the roles for service accounts and for operators, for `simian rbac`."""

from collections.abc import Iterator, Sequence
from typing import Any

from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.rights.permissions import Grant, Program

RBAC = "rbac.authorization.k8s.io"
OPERATOR_ROLE = "simian-army-operator"
LABELS = {"app.kubernetes.io/name": "simian-army", "app.kubernetes.io/managed-by": "simian-army"}


class Account(Value):
    """A service account, and the program that uses it: the agent, the watchdog or ``simian leave``."""

    program: Program
    namespace: str
    name: str


def account_objects(account: Account, grants: Sequence[Grant]) -> Iterator[dict[str, Any]]:
    """Yield a service account with its roles and their bindings."""
    yield {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": _metadata(account.name, account.namespace)}
    subject = {"kind": "ServiceAccount", "name": account.name, "namespace": account.namespace}
    yield from _bound_roles(account.name, account.namespace, subject, grants)


def operator_objects(group: str, home: str, halt_namespace: str, halt_configmap: str) -> list[dict[str, Any]]:
    """Return the Roles and bindings that let a group use ``kubectl simian`` with the agent in namespace ``home``."""
    grants = [
        Grant(home, "", "pods", "get"),
        Grant(home, "", "pods", "list"),
        # kubectl opens a WebSocket with `get`, and the older SPDY connection with `create`
        Grant(home, "", "pods/exec", "get"),
        Grant(home, "", "pods/exec", "create"),
        Grant(home, "", "pods/portforward", "get"),
        Grant(home, "", "pods/portforward", "create"),
        # the Lease names the leader's pod
        Grant(home, "coordination.k8s.io", "leases", "list"),
        # the chart's configuration has the console's port and the halt ConfigMap's name
        Grant(home, "", "configmaps", "list"),
        # to halt while no agent is running; RBAC cannot limit `create` to one name
        Grant(halt_namespace, "", "configmaps", "create"),
        Grant(halt_namespace, "", "configmaps", "get", halt_configmap),
        Grant(halt_namespace, "", "configmaps", "patch", halt_configmap),
    ]
    subject = {"apiGroup": RBAC, "kind": "Group", "name": group}
    return list(_bound_roles(OPERATOR_ROLE, home, subject, grants))


def cluster_role(name: str, rules: Sequence[dict[str, Any]]) -> dict[str, Any]:
    """Return a ClusterRole without a binding."""
    return {"apiVersion": f"{RBAC}/v1", "kind": "ClusterRole", "metadata": _metadata(name, ""), "rules": list(rules)}


def _bound_roles(name: str, home: str, subject: dict[str, str], grants: Sequence[Grant]) -> Iterator[dict[str, Any]]:
    for scope in dict.fromkeys(grant.scope for grant in grants):
        kind = "Role" if scope else "ClusterRole"
        # a ClusterRole has no namespace, so its name must contain it
        metadata = _metadata(name if scope else f"{home}-{name}", scope)
        rules = list(_rules([grant for grant in grants if grant.scope == scope]))
        yield {"apiVersion": f"{RBAC}/v1", "kind": kind, "metadata": metadata, "rules": rules}
        yield {
            "apiVersion": f"{RBAC}/v1",
            "kind": f"{kind}Binding",
            "metadata": metadata,
            "roleRef": {"apiGroup": RBAC, "kind": kind, "name": metadata["name"]},
            "subjects": [dict(subject)],
        }


def _metadata(name: str, namespace: str) -> dict[str, Any]:
    return {"name": name, **({"namespace": namespace} if namespace else {}), "labels": dict(LABELS)}


def _rules(grants: Sequence[Grant]) -> Iterator[dict[str, Any]]:
    """Combine individual permissions into RBAC rules.

    Resources share a rule if they have the same API group and verbs. Permissions on named objects get separate rules
    for each resource, with ``resourceNames``.
    """
    verbs: dict[tuple[str, str, str], list[str]] = {}
    for grant in grants:
        verbs.setdefault((grant.group, grant.resource, grant.name), []).append(grant.verb)
    rules: dict[tuple[str, str, tuple[str, ...]], list[str]] = {}
    for (group, resource, name), granted in verbs.items():
        key = (group, resource if name else "", tuple(sorted(granted)))
        rules.setdefault(key, []).append(name or resource)
    for (group, resource, granted_verbs), names in rules.items():
        subject = {"resources": [resource], "resourceNames": names} if resource else {"resources": names}
        yield {"apiGroups": [group], **subject, "verbs": list(granted_verbs)}
