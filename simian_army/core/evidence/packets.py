"""The settings of injector pods, and what their packet counters show."""

from ipaddress import ip_network

from simian_army.core.util.values import Value

NETNS_PATH = "/var/run/netns"
"""Where containerd and CRI-O store the pods' network namespaces."""

INTERRUPTED = "interrupted"
"""The key in ``Evidence.facts`` that is true if an injector was killed, froze or vanished."""


def parse_network(text: str) -> str:
    """Return an IP address or CIDR as a CIDR that is safe to use in an nftables rule, or raise ``ValueError``."""
    if "%" in text:  # `ipaddress` accepts any text as an IPv6 zone
        raise ValueError(f"{text!r} is not a plain IP address")
    return str(ip_network(text, strict=False))


class InjectorSettings(Value):
    """The keys of ``platforms.kubernetes.injector``. Packet faults are off unless ``namespace`` is set."""

    namespace: str = ""
    netns_path: str = NETNS_PATH
    selinux_type: str = ""
    apparmor_unconfined: bool = False
    exempt: tuple[str, ...] = ()
    cpu_millicores: int = 0
    outbound_ports: tuple[int, ...] = ()


class PacketCounters(Value):
    """The result of a fault kind's ``read_counters`` method.

    - ``clients``: the IP addresses whose packets were delayed or dropped.
    - ``escaped``: the backends that the fault does not reach. ``share``: the share of them all that it does.
    - ``service``: the name of the Service in front of the affected pods, if there is one.
    - ``since``: the Unix time at which the first injector became active; None if none has.
    - ``is_optional``: the workload's owner has declared the dependency that is cut off optional.
    - ``note``: why such a declaration was ignored.
    """

    packets: int = 0
    clients: frozenset[str] = frozenset()
    escaped: tuple[str, ...] = ()
    share: float = 1.0
    service: str = ""
    since: float | None = None
    is_optional: bool = False
    note: str = ""


class UndeclaredCaller(Value):
    """A workload that only the counters revealed, and the annotation's value that would declare its dependency."""

    name: str
    dependencies: str = ""


class PacketEvidence(Value, omit_defaults=True):
    """The counters' totals for one fault.

    - ``callers``: the workloads behind their addresses.
    - ``since``: the Unix time at which the first injector became active; None if none was seen to.
    - ``unidentified``: some addresses for which no pod was found.
    - ``is_interrupted``: an injector was killed, froze or vanished, so it may not have cleaned up.
    - ``is_optional``, ``note``: see ``PacketCounters``.
    """

    packets: int = 0
    callers: tuple[str, ...] = ()
    undeclared: tuple[UndeclaredCaller, ...] = ()
    escaped: tuple[str, ...] = ()
    since: float | None = None
    unidentified: tuple[str, ...] = ()
    is_interrupted: bool = False
    is_optional: bool = False
    note: str = ""
