"""The nftables rules that select and count a pod's packets, and that cannot outlast the injector.

If the injector dies, the kernel deletes the table, which belongs to the injector's socket. If it freezes, the elements
of the set ``lease`` expire, and the rules match nothing.
"""

import ctypes
import json
import socket
from collections.abc import Collection
from typing import Any

from simian_army.injector.messages import InjectorError
from simian_army.injector.qdisc import DELAYED_CLASS

TABLE = "inet simian_army"

_NETLINK_NETFILTER = 12
_JSON_OUTPUT = 1 << 4
_FAMILIES = {"ip": "ipv4_addr", "ip6": "ipv6_addr"}
_EVERY_ADDRESS = ("0.0.0.0/0", "::/0")
# Both hooks are on the network's side of NAT, so they see the original ports even if a sidecar redirects them.
_INBOUND = "type filter hook prerouting priority -350; iif lo accept"
_OUTBOUND = "type filter hook postrouting priority 200; oif lo accept"


class Rules:
    """Our table in the current network namespace. Only one injector at a time can own it.

    This calls libnftables, because a table that the `nft` command owned would disappear as soon as the command exits.
    """

    def __init__(self) -> None:
        try:  # libnftables would exit the process if it could not open this socket
            socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER).close()
        except OSError as error:
            raise _missing_nftables(error) from error
        self._library = ctypes.CDLL("libnftables.so.1")
        self._library.nft_ctx_new.restype = ctypes.c_void_p
        self._library.nft_ctx_get_output_buffer.restype = ctypes.c_char_p
        self._library.nft_ctx_get_error_buffer.restype = ctypes.c_char_p
        self._context = ctypes.c_void_p(self._library.nft_ctx_new(0))
        self._library.nft_ctx_buffer_output(self._context)
        self._library.nft_ctx_buffer_error(self._context)

    def create(self) -> None:
        """Create the table, which affects no packets until ``renew`` is called."""
        try:
            is_taken = f"table {TABLE}" in self._run("list tables")
            if not is_taken:
                self._run(f"create table {TABLE} {{ flags owner; }}")
        except InjectorError as error:
            raise _missing_nftables(error) from error
        if is_taken:
            raise InjectorError("another injector is active in the pod")

        self._run(f"add set {TABLE} lease {{ type nf_proto; flags timeout; }}")
        self._run(f"add counter {TABLE} affected")
        for family, address_type in _FAMILIES.items():
            self._run(f"add set {TABLE} clients_{family} {{ type {address_type}; flags dynamic; size 4096; }}")

    def delay(self, ports: Collection[int], exempt: Collection[str]) -> None:
        """Send the TCP replies from these ports to the qdisc's delayed class, except for handshakes."""
        rules = [_OUTBOUND, *_exemptions("daddr", exempt), "tcp flags syn accept"]
        for port in ports:
            rules += _note_clients(f"tcp sport {port}", "daddr")
            rules.append(f"tcp sport {port} counter name affected meta priority set {DELAYED_CLASS}")
        self._add_chain("outbound", rules)

    def drop(self, ports: Collection[int], exempt: Collection[str]) -> None:
        """Drop all packets. The peers of ``ports`` are clients, and the others are dependencies."""
        inbound = [_INBOUND, *_exemptions("saddr", exempt)]
        outbound = [_OUTBOUND, *_exemptions("daddr", exempt)]
        for port in ports:
            inbound += _note_clients(f"meta l4proto {{ tcp, udp }} th dport {port}", "saddr")
            outbound += _note_clients(f"meta l4proto {{ tcp, udp }} th sport {port}", "daddr")  # subscribers only read
        # The kernel's own chatter, such as router solicitations, would count as an effect on an idle pod.
        drop = ["meta l4proto { tcp, udp, sctp } counter name affected", "drop"]
        self._add_chain("inbound", [*inbound, *drop])
        self._add_chain("outbound", [*outbound, *drop])

    def cut(self, port: int, networks: Collection[str], served_ports: Collection[int], exempt: Collection[str]) -> None:
        """Drop the traffic to a port of these networks, except on connections to the pod's own TCP ``served_ports``.

        Only the responses are dropped for UDP. Dropping a DNS query would fail the lookup immediately with a local
        error, whereas a silent server makes it wait. TCP is dropped in both directions, so that no new statement
        reaches a database and takes locks there.
        """
        inbound = [_INBOUND, *_exemptions("saddr", exempt), *(f"tcp dport {each} accept" for each in served_ports)]
        outbound = [_OUTBOUND, *_exemptions("daddr", exempt), *(f"tcp sport {each} accept" for each in served_ports)]
        drop = "counter name affected drop"
        for network in networks or _EVERY_ADDRESS:
            inbound.append(f"{_family(network)} saddr {network} meta l4proto {{ tcp, udp }} th sport {port} {drop}")
            outbound.append(f"{_family(network)} daddr {network} tcp dport {port} {drop}")
        self._add_chain("inbound", inbound)
        self._add_chain("outbound", outbound)

    def renew(self, seconds: float) -> None:
        """Apply the rules for this long. On Linux 6.1, adding an element again would not extend its timeout."""
        timeout = f"timeout {max(10, round(seconds * 1000))}ms"  # less than a jiffy could mean no timeout
        self._run(f"flush set {TABLE} lease; add element {TABLE} lease {{ ipv4 {timeout}, ipv6 {timeout} }}")

    def suspend(self) -> None:
        """Stop affecting packets."""
        self._run(f"flush set {TABLE} lease")

    def packets(self) -> int:
        """Return how many packets have been delayed or dropped."""
        return int(self._read("counter", "affected")["packets"])

    def clients(self) -> list[str]:
        """Return the addresses of the clients whose packets have been delayed or dropped."""
        return [address for family in _FAMILIES for address in self._read("set", f"clients_{family}").get("elem", ())]

    def _add_chain(self, name: str, rules: Collection[str]) -> None:
        self._run("\n".join([f"table {TABLE} {{ flags owner; chain {name} {{", *rules, "}", "}"]))

    def _read(self, kind: str, name: str) -> Any:
        return json.loads(self._run(f"list {kind} {TABLE} {name}", _JSON_OUTPUT))["nftables"][-1][kind]

    def _run(self, commands: str, flags: int = 0) -> str:
        """Run commands in one transaction, and return their output."""
        self._library.nft_ctx_output_set_flags(self._context, flags)
        has_failed = self._library.nft_run_cmd_from_buffer(self._context, commands.encode())
        output: bytes = self._library.nft_ctx_get_output_buffer(self._context)
        errors: bytes = self._library.nft_ctx_get_error_buffer(self._context)
        if has_failed:
            raise InjectorError("nftables: " + errors.decode().partition("\n")[0])
        return output.decode()


def _missing_nftables(cause: Exception) -> InjectorError:
    return InjectorError(f"the kernel lacks the module nf_tables, or is older than Linux 5.12 ({cause})")


def _exemptions(peer: str, addresses: Collection[str]) -> list[str]:
    return [
        "meta nfproto != @lease accept",
        "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept",  # like ARP, which the kubelet's probes need
        *(f"{_family(address)} {peer} {address} accept" for address in addresses),
    ]


def _family(address: str) -> str:
    return "ip6" if ":" in address else "ip"


def _note_clients(match: str, peer: str) -> list[str]:
    return [f"{match} add @clients_{family} {{ {family} {peer} }}" for family in _FAMILIES]
