"""Check that the agent has the permissions it needs in a cluster, and suggest an RBAC rule for each missing one."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from simian_army.core.fault_options import FaultOptions, Permission
from simian_army.core.model.entities import GRANTED, NOTE, Evidence, Selector
from simian_army.core.util.errors import Gone, PlatformError, SimianError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.discovery import Catalog
from simian_army.platforms.kubernetes.api.errors import decode_object, grant
from simian_army.platforms.kubernetes.api.kinds import (
    ARGO_ROLLOUT,
    EVENT,
    GAME_DAY,
    KINDS,
    NAMESPACE,
    POLICY_REPORTS,
    RESOURCES,
    REVIEW,
    RULES_REVIEW,
    Kind,
    find_kind,
)
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.records.policy_reports import served_kinds
from simian_army.platforms.kubernetes.rights.permissions import (
    Grant,
    PermissionNeeds,
    permissions_for,
    with_subresource,
)

WILDCARDS = frozenset("*?[!")

AT_ONCE = 8
"""The maximum number of concurrent requests. With many configured namespaces, there may be thousands to send."""

_WITHOUT = {
    "events": "no Kubernetes Events are created for faults",
    "pods": "reports will not show the exit codes of evicted pods",
    "services": "workloads that call an affected Service are not monitored, and no test requests are sent",
    "configmaps": "clients of an affected Service are not monitored if they reference it only through a ConfigMap",
    "ingresses": "workloads that call an affected Service through its Ingress host are not found",
    "httproutes": "Envoy Gateway's counters of real requests are not used",
    "grpcroutes": "Envoy Gateway's counters of real requests are not used",
    "endpointslices": "only selectors show which pods serve a Service, and a Service without one has no known callers",
    "limitranges": "conformity rules cannot tell whether a namespace gives containers default requests",
    "list events": "some causes of failures, and preemptions by replacement pods, are not detected",
    "get configmaps": "a rollback cannot check that the ConfigMaps required by the earlier revision still exist",
}
"""The consequence of each missing optional permission. Keys are a resource, or a verb and a resource."""


class Checks(Value):
    """The checks that ``simian check`` runs against one cluster."""

    client: KubernetesClient

    def version(self) -> Evidence:
        """Check that the API server responds."""
        call = Call("get", path="/version")
        try:
            answer = decode_object(self.client.host, call, self.client.read(call))
        except SimianError as error:
            return Evidence(holds=False, detail=str(error))
        return Evidence(holds=True, detail=f"{self.client.host} is reachable: Kubernetes {answer.get('gitVersion')}")

    def namespaces(self, patterns: Iterable[str]) -> Iterator[Evidence]:
        """Report each configured namespace that does not exist. Wildcard patterns are skipped."""
        names = sorted({pattern for pattern in patterns if not WILDCARDS & set(pattern)})
        with ThreadPoolExecutor(AT_ONCE, "namespaces") as pool:
            for name, is_missing in zip(names, pool.map(self._is_missing, names), strict=True):
                if is_missing:
                    fix = "check the name in platforms.kubernetes.namespaces and in each monkey's `select` section"
                    yield Evidence(holds=False, detail=f"namespace {name} does not exist: {fix}")

    def _is_missing(self, namespace: str) -> bool:
        """Return True if the API server confirms that the namespace does not exist.

        Return False on any other error, which the permission checks report separately.
        """
        try:
            self.client.read(Call("get", NAMESPACE, name=namespace, partial=True))
        except Gone:
            return True
        except SimianError:
            return False
        return False

    def optional_kinds(self, selectors: Iterable[Selector]) -> Iterator[Evidence]:
        """Report whether the CRD is installed for each custom resource kind that the selectors target.

        The check fails only if all of these CRDs are missing.
        """
        selected = dict.fromkeys(KINDS.get(selector.kind) for selector in selectors)
        kinds = [kind for kind in selected if kind and kind.optional]
        missing = [kind for kind in kinds if not self._is_installed(kind)]
        for kind in kinds:
            name = f"{kind.plural}.{kind.group}/{kind.version}"
            if kind not in missing:
                yield Evidence(holds=True, detail=f"the CRD {name} is installed")
            elif len(missing) < len(kinds):
                yield Evidence(
                    holds=True,
                    detail=f"the CRD {name} is not installed, so monkeys cannot target resources of that kind",
                )
            else:
                fix = "install the CRD, or choose another fault"
                yield Evidence(
                    holds=False,
                    detail=f"the CRD {name} is not installed, so monkeys cannot target resources of that kind; {fix}",
                )

    def _is_installed(self, kind: Kind) -> bool:
        """Return whether the API server serves this resource kind.

        If the request fails, return True and leave the permission checks to report the error.
        """
        try:
            served = self.client.read_object(Call("get", path=f"/apis/{kind.group}/{kind.version}")) or {}
        except SimianError:
            return True
        return any(resource.get("kind") == kind.name for resource in served.get("resources") or ())

    def policy_reports(self, catalog: Catalog) -> Evidence:
        """Check that the cluster serves a policy report API."""
        try:
            kind = next(served_kinds(catalog), None)
        except SimianError as error:
            return Evidence(
                holds=False, detail=f"cannot determine which policy report APIs the cluster serves: {error}"
            )
        if kind:
            return Evidence(holds=True, detail=f"the API {kind.plural}.{kind.group} is installed")
        names = " nor ".join(f"{kind.plural}.{kind.group}" for kind in POLICY_REPORTS)
        fix = "install Kyverno, or just its CustomResourceDefinitions"
        return Evidence(holds=False, detail=f"neither {names} is installed, so there are no policy reports; {fix}")

    def game_days(self) -> Evidence:
        """Check that the GameDay CRD is installed."""
        name = f"{GAME_DAY.plural}.{GAME_DAY.group}"
        if self._is_installed(GAME_DAY):
            return Evidence(holds=True, detail=f"the CRD {name} is installed")
        fix = f"set gameDays.enabled=true in the Helm chart, or apply the output of `{simian('rbac')}`"
        return Evidence(holds=False, detail=f"the CRD {name} is not installed, so no GameDay can be created; {fix}")

    def permissions(self, wants: PermissionNeeds) -> Iterator[Evidence]:
        """Check each permission that the agent needs, in each namespace.

        A missing optional permission is reported but does not fail the check. Permissions for custom resources that are
        not installed are skipped, as are ``watch`` permissions that are only an optimisation.
        """
        known: list[Selector] = []
        for selector in wants.finds:
            try:
                find_kind(selector.kind)
            except PlatformError as error:
                yield Evidence(holds=False, detail=str(error))
                continue
            known.append(selector)
        unserved = set(self._unserved_groups())
        reads_rollouts = wants.settings.rollouts or any(selector.kind == "rollout" for selector in known)
        if reads_rollouts and not self._is_installed(ARGO_ROLLOUT):  # Argo CD has the same group
            unserved.add(ARGO_ROLLOUT.group)
        wants = replace(wants, finds=tuple(known))
        required = permissions_for("agent", replace(wants, callers=False, references=False, optional=False))
        offered = permissions_for("agent", wants)
        optional = {permission for permission in offered if permission not in required or permission.verb == "watch"}
        needed = [
            permission
            for permission in dict.fromkeys((*required, *offered))
            if permission.group not in unserved
            and (permission.verb != "watch" or (permission.resource == "pods" and wants.kinds))
        ]
        namespaces = list(dict.fromkeys(permission.scope for permission in needed if permission.scope))
        with ThreadPoolExecutor(AT_ONCE, "permissions") as pool:
            rules = dict(zip(namespaces, pool.map(self._rules, namespaces), strict=True))
            yield from pool.map(lambda each: self._check(each, rules.get(each.scope, ()), optional), needed)

    def preemption(self, wants: PermissionNeeds) -> Iterator[Evidence]:
        """Report if the ``preemption`` guard cannot check faults on pods, because reads are confined to namespaces."""
        if wants.wide or not any(FaultOptions.of(kind).replaces_pods for kind in wants.kinds):
            return
        if GRANTED not in self._check(Grant("", "", "pods", "list"), (), ()).facts:
            detail = (
                "may not list pods in the whole cluster, so a replacement pod with a priority may preempt a pod that "
                "has not opted in, and that is not detected: set platforms.kubernetes.read_all_namespaces to true"
            )
            yield Evidence(holds=True, detail=detail, facts={NOTE: True})

    def missing(self, scope: str, needed: Sequence[Permission], everywhere: Sequence[Permission]) -> list[str]:
        """Return the ``needed`` permissions that the agent lacks in the namespace ``scope``, such as ``list pods``.

        A permission that is also listed in ``everywhere`` must be granted cluster-wide.
        """
        rules = self._rules(scope)
        missing = list[str]()
        for verb, group, resource, sub in needed:
            where = "" if (verb, group, resource, sub) in everywhere else scope
            permission = Grant(where, group, with_subresource(resource, sub), verb)
            if GRANTED not in self._check(permission, rules if where else (), ()).facts:
                missing.append(f"{verb} {permission.resource}")
        return missing

    def _unserved_groups(self) -> Collection[str]:
        """Return the third-party API groups that are not installed, and therefore need no permissions."""
        try:
            served = Catalog(self.client).groups()
        except SimianError:
            return ()
        return {kind.group for kind in RESOURCES.values() if kind.optional and kind.group not in served}

    def _rules(self, namespace: str) -> Sequence[Mapping[str, Any]]:
        """Fetch our RBAC rules for a namespace in one request. Return no rules if the server's list is incomplete."""
        review = {"apiVersion": RULES_REVIEW.api_version, "kind": RULES_REVIEW.name, "spec": {"namespace": namespace}}
        call = Call("create", RULES_REVIEW, body=review)
        try:
            status = decode_object(self.client.host, call, self.client.read(call)).get("status") or {}
        except SimianError:
            return ()
        return () if status.get("incomplete", True) else status.get("resourceRules") or ()

    def _check(self, permission: Grant, rules: Sequence[Mapping[str, Any]], optional: Collection[Grant]) -> Evidence:
        """Check whether the agent has a permission. If none of ``rules`` grants it, query the API server."""
        scope, group, resource, verb, name = permission
        plural, _, sub = resource.partition("/")
        action = f"{verb} {resource}{name and f' {name}'} {f'in {scope}' if scope else 'in the whole cluster'}"
        is_granted = Evidence(holds=True, detail=f"may {action}", facts={GRANTED: action})
        if any(_grants(rule, permission) for rule in rules):
            return is_granted
        options = {
            "verb": verb,
            "group": group,
            "resource": plural,
            "subresource": sub,
            "namespace": scope,
            "name": name,
        }
        review: dict[str, Any] = {
            "apiVersion": REVIEW.api_version,
            "kind": REVIEW.name,
            "spec": {"resourceAttributes": {key: value for key, value in options.items() if value}},
        }
        call = Call("create", REVIEW, body=review)
        advice = grant(Call(verb, Kind(group, "", plural, ""), scope, name, sub), only=name)
        try:
            answer = decode_object(self.client.host, call, self.client.read(call))
        except SimianError as error:
            return Evidence(holds=False, detail=f"cannot verify permission to {action}: {error}")
        if at(answer, "status.allowed") is True:
            return is_granted
        is_optional = (resource, verb) == (EVENT.plural, "create") or permission in optional
        if is_optional and at(answer, "status.allowed") is False:
            detail = f"may not {action}, so {_WITHOUT.get(f'{verb} {resource}') or _WITHOUT[resource]}: {advice}"
            return Evidence(holds=True, detail=detail, facts={NOTE: True})
        return Evidence(holds=False, detail=f"may not {action}: {advice}")


def _grants(rule: Mapping[str, Any], permission: Grant) -> bool:
    """Return whether an RBAC rule grants the permission, taking ``*`` wildcards into account."""
    names = rule.get("resourceNames") or ()
    parts = {"verbs": permission.verb, "apiGroups": permission.group, "resources": permission.resource}
    return all({value, "*"} & set(rule.get(key) or ()) for key, value in parts.items()) and (
        not names or permission.name in names
    )
