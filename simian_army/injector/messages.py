"""An injector's argument, and the status that it reports in its log."""

from ipaddress import ip_address
from typing import Annotated, Literal

from msgspec import Meta, Struct

from simian_army.core.evidence.packets import parse_network

COMMAND = ("/usr/bin/python3", "-I", "-m", "simian_army.injector")
"""The chart's admission policy allows only this command."""

NAMESPACES = "/netns"
"""Where the injector pod mounts the node's folder of network namespaces."""

LEASE = 5.0
"""The kernel ends the fault this many seconds after the injector last renewed it.

The lease is renewed every second, so a brief stall does not end the fault. With a longer lease, the fault would
outlast a frozen injector for longer.
"""

LONGEST_SECONDS = 3000
"""The longest fault. It leaves time to start and to clean up, since the admission policy limits a pod to an hour."""

LONGEST_DELAY_MS = 10_000
"""A revert has to wait for the delayed packets, and a halt should not take much longer than this."""

State = Literal["active", "expired", "stopped", "pod gone", "failed"]


class InjectorSpec(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One pod's fault. Its values end up in nftables rules, so decoding accepts only numbers and IP addresses.

    - ``address``: identifies the pod.
    - ``exempt``: the addresses and CIDRs whose packets are left alone, besides its gateways and link-local addresses.
    - ``start_by``, ``until``: the Unix times after which the fault must not begin, and at which it ends.
    - ``seconds``: the longest that it may last, in case the node's clock is wrong.
    - ``delay_ms``: the delay of TCP replies from ``ports``; 0 to drop packets instead.
    - ``to_port``: drop only the traffic to this port of ``networks``, or of any address if there are none. Gateways
      and link-local addresses are then not exempt.

    Defaults are omitted, so that an older image accepts the faults that it knows, and refuses the others.
    """

    address: str
    exempt: tuple[str, ...]
    start_by: float
    until: float
    seconds: Annotated[float, Meta(gt=0, le=LONGEST_SECONDS)]
    delay_ms: Annotated[int, Meta(ge=0, le=LONGEST_DELAY_MS)] = 0
    ports: tuple[Annotated[int, Meta(ge=1, le=65535)], ...] = ()
    to_port: Annotated[int, Meta(ge=0, le=65535)] = 0
    networks: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        ip_address(self.address)
        for address in (self.address, *self.exempt, *self.networks):
            parse_network(address)


class InjectorStatus(Struct, frozen=True):
    """One line of the log, written at the Unix time ``at``.

    - ``clients``: the addresses that felt the fault.
    - ``since``: the Unix time at which the fault began. Older images do not report it.
    """

    state: State
    at: float
    packets: int = 0
    clients: tuple[str, ...] = ()
    problem: str = ""
    since: float = 0.0


class InjectorError(Exception):
    """The injector cannot begin or continue its fault."""
