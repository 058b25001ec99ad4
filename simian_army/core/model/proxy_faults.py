"""The faults that route a Service through proxy pods, and what the ledger records about their callers."""

from collections.abc import Callable
from datetime import datetime
from typing import Protocol

from simian_army.core.model.entities import Evidence, Fault, Mark
from simian_army.core.util.values import Value

PROXY_POD_FAULTS = ("service-latency", "dependency-latency")

RESTART_FAULT = "pod-evict"
"""The fault that restarts a caller's pods."""

RESTART_USE = "chaos"
"""The kind of monkey whose opt-in a restart needs."""

RESTART_ADVICE = "set `restart_callers: true` or --restart-callers, so that connection pools connect through the proxy"
RESTARTED_ADVICE = "check that the callers can be restarted, and that their measured routes use the Service"


class ProxyPodFault(Protocol):
    """The methods that ``PROXY_POD_FAULTS`` have in addition to those of ``FaultKind``.

    If ``Fault.restart_limit`` is set, ``inject`` only redirects the Service. The engine then calls ``start_delay``,
    ``restore`` and finally ``revert``, which is also safe to call at any earlier point.
    """

    def wait_for_switch(self, fault: Fault, stop: Callable[[], bool]) -> None:
        """Wait until the Service's latest change has reached kube-proxy or DNS, or until ``stop`` returns True."""

    def observe_redirection(self, fault: Fault) -> Evidence:
        """Check that the Service still points to the proxy pods."""

    def start_delay(self, fault: Fault, until: datetime) -> None:
        """Make the proxy pods add the delay, including to their open connections, until this time."""

    def is_delaying(self, fault: Fault) -> bool:
        """Return True unless a proxy pod is known to be still waiting for the delay."""

    def restore(self, fault: Fault, mark: Mark) -> Evidence:
        """Restore the Service and remove the delay, but keep the proxy pods."""

    def source_addresses(self, fault: Fault) -> frozenset[str]:
        """Return the IP addresses that the proxy pods have seen connections from during the delay."""

    def has_proxy_pods(self, fault: Fault) -> bool:
        """Return True while any proxy pod exists, even a terminating one."""


class Errors(Value):
    """The number of failed requests before the delay, during it, and after it until the proxy pods are gone."""

    before: int = 0
    during: int = 0
    after: int = 0

    def __add__(self, other: Errors) -> Errors:
        return Errors(self.before + other.before, self.during + other.during, self.after + other.after)


class CallerExposure(Value):
    """The effect of a fault's delay on one caller, or on an HTTP probe with a configured URL.

    - ``name``: the workload, such as ``shop/Deployment/cart``, or the probe's name.
    - ``measured``: it received test requests. ``requests``: the number of those during the delay.
    - ``before_ms``, ``during_ms``: its median response times; None if no response arrived.
    - ``used_proxy``: the proxy pods saw a connection from one of its pods.
    """

    name: str
    exposed: bool = False
    measured: bool = False
    requests: int = 0
    before_ms: float | None = None
    during_ms: float | None = None
    errors: Errors = Errors()
    used_proxy: bool = False
    is_probe: bool = False
