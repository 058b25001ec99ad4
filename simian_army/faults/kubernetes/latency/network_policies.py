"""Check that, under the NetworkPolicies, the proxy pods would neither cut a client off nor expose a restricted port."""

from collections.abc import Callable, Iterator, Sequence

from simian_army.core.model.callers import callers_of
from simian_army.core.model.entities import Fault, Json
from simian_army.core.model.kubernetes.label_selectors import Labels
from simian_army.core.plugins.ports.kubernetes import KubernetesProxyPodPort
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.values import Value, replace
from simian_army.faults.kubernetes.common.created_object import MANAGED
from simian_army.faults.kubernetes.common.objects import value_at
from simian_army.faults.kubernetes.latency.policy_rules import (
    ALL_SOURCES,
    NAMESPACE_NAME,
    Namespace,
    Port,
    Rules,
    format_peers,
)
from simian_army.faults.kubernetes.latency.proxy_manifests import pod_labels

PROXIES = ",".join(f"{key}={value}" for key, value in MANAGED.items())
"""The label by which policies should select the proxy pods, formatted for messages."""

_HIDDEN = "a caller's namespace"
"""Replaces the name of a namespace that the author of a GameDay object must not see."""


class PolicyCheck(Value):
    """Finds the problems that NetworkPolicies would cause for a latency fault. Each message includes a fix.

    ``home`` is the namespace of the Service and its proxy pods, and ``others`` are the known callers' other namespaces.
    """

    home: Namespace
    others: Sequence[Namespace]
    proxy_labels: Labels
    hides_others: bool

    def service_problems(self, backend_labels: Labels, port: Port) -> list[str]:
        """Return the problems with proxying one port of the Service's pods that have these labels."""
        return _collect(
            self._compare_sources(backend_labels, port),
            self._check_proxy_connections(backend_labels, port),
            self._check_egress(port, "the Service's pods", lambda rules: rules.allows_pod(self.home, backend_labels)),
        )

    def host_problems(self, port: Port) -> list[str]:
        """Return the problems with proxying one port of an external host."""
        return _collect(
            self._check_host_clients(port), self._check_egress(port, "the external host", Rules.has_ip_block)
        )

    def _compare_sources(self, backend_labels: Labels, port: Port) -> Iterator[str]:
        ingress = self.home.rules("ingress", port)
        backend = ingress.for_pod(backend_labels)
        proxies = ingress.for_pod(self.proxy_labels)

        if cut_off := proxies.missing(backend.peers()):
            sources = "all sources" if backend.is_open() else format_peers(cut_off)
            yield (
                f"{proxies} would cut off clients that may reach port {port.number} of the Service's pods: "
                f"allow ingress to pods labelled {PROXIES} on that port from {sources}"
            )

        # One policy may serve the proxy pods of several Services, so it may list more sources than this backend's.
        opens_port = any(not proxies.missing([source]) for source in backend.missing(ALL_SOURCES))
        if opens_port and not backend.is_open():
            change = f"limit {proxies} to" if proxies.policies else "add a NetworkPolicy with"
            yield (
                f"{backend} restricts access to port {port.number} of the Service's pods, but clients could bypass it "
                f"through the proxy pods: {change} the same ingress rules for pods labelled {PROXIES}"
            )

    def _check_proxy_connections(self, backend_labels: Labels, port: Port) -> Iterator[str]:
        ingress = self.home.rules("ingress", port)
        backend = ingress.for_pod(backend_labels)
        if not self._allows_proxies(backend):
            yield (
                f"{backend} blocks traffic from the proxy pods to the Service's pods{_ip_block_hint(backend)}: "
                f"allow ingress from pods labelled {PROXIES}"
            )

        egress = self.home.rules("egress", port).for_pod(self.proxy_labels)
        if not egress.allows_pod(self.home, backend_labels):
            yield (
                f"{egress} prevents proxy pods from connecting to the pods behind the Service{_ip_block_hint(egress)}: "
                f"allow this egress traffic for pods labelled {PROXIES}"
            )

        # The proxy pods send their probes through the Service, which routes back to them during the fault.
        for rules in (ingress.for_pod(self.proxy_labels), egress):
            if not self._allows_proxies(rules):
                yield (
                    f"{rules} prevents proxy pods from connecting to each other{_ip_block_hint(rules)}, so they cannot "
                    f"measure the fault's effect: allow {rules.direction} traffic between pods labelled {PROXIES}"
                )

    def _check_host_clients(self, port: Port) -> Iterator[str]:
        proxies = self.home.rules("ingress", port).for_pod(self.proxy_labels)
        for namespace in (self.home, *self.others):
            if not proxies.allows_pod(namespace, {}):
                name = _HIDDEN if self._is_hidden(namespace) else namespace.name
                yield (
                    f"{proxies} prevents clients from connecting to the proxy pods: "
                    f"allow ingress from all pods in {name} to pods labelled {PROXIES}"
                )

    def _check_egress(self, port: Port, upstream: str, allows_upstream: Callable[[Rules], bool]) -> Iterator[str]:
        """Check each policy that lets clients reach the upstream. This also covers clients that are not known."""
        for namespace in (self.home, *self.others):
            egress = namespace.rules("egress", port)
            for policy in egress.policies:
                rules = replace(egress, policies=[policy])
                if not allows_upstream(rules) or self._allows_proxies(egress.for_all_pods_of(policy)):
                    continue
                name = f"a NetworkPolicy in {_HIDDEN}" if self._is_hidden(namespace) else f"{rules} in {namespace.name}"
                yield (
                    f"{name} allows egress to {upstream}, but not to the proxy pods: "
                    f"also allow egress to pods labelled {PROXIES} in {self.home.name}"
                )

    def _allows_proxies(self, rules: Rules) -> bool:
        return rules.allows_pod(self.home, self.proxy_labels)

    def _is_hidden(self, namespace: Namespace) -> bool:
        return self.hides_others and namespace is not self.home


def read_policies(port: KubernetesProxyPodPort, fault: Fault, selector: Labels) -> PolicyCheck:
    """Read the policies in the namespaces of the Service and its known callers. ``selector`` is the proxy pods'.

    Raises:
        Refused, PlatformError: a namespace or its policies cannot be read.
    """
    callers = callers_of(fault.target)
    hides_others = any(caller.is_hidden for caller in callers)
    home = _read_namespace(port, fault.target.scope)
    names = {caller.workload.namespace for caller in callers} - {home.name}
    try:
        others = [_read_namespace(port, name) for name in sorted(names)]
    except PlatformError as error:
        if hides_others:
            raise Refused(f"{fault.target}: cannot read the NetworkPolicies in {_HIDDEN}") from error
        raise
    return PolicyCheck(home, others, pod_labels(selector, port.proxy_pod_settings()), hides_others)


def _read_namespace(port: KubernetesProxyPodPort, name: str) -> Namespace:
    namespace: Json = port.find_by_name("namespace", "", name) or {}
    labels = value_at(namespace, ("metadata", "labels")) or {}
    return Namespace(name, {**labels, NAMESPACE_NAME: name}, port.list_namespace("networkpolicy", name))


def _collect(*checks: Iterator[str]) -> list[str]:
    try:
        return [problem for check in checks for problem in check]
    except ValueError:  # the API server accepts some CIDRs that Python rejects, such as 010.0.0.0/8
        return ["a NetworkPolicy has a selector or CIDR that cannot be evaluated; check for leading zeros in addresses"]


def _ip_block_hint(rules: Rules) -> str:
    return " (some network plugins, such as Cilium, never apply ipBlock rules to pods)" if rules.has_ip_block() else ""
